//! Lists the crates that are linked into the binary, for the SBOM and the license notices.
//!
//! The list comes from `cargo tree`, which resolves features as a build of the binary does. `cargo metadata` would add
//! the features of the tests, and with them crates that are not shipped.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use cargo_metadata::{MetadataCommand, Package};

use super::release::RUST_TARGET;
use crate::step::{Step, root};

#[derive(Debug)]
pub(super) struct Inventory {
    /// Sorted by name and version.
    pub(super) crates: Vec<Crate>,
    /// The version of the compiler, and thus of the standard library.
    pub(super) rust_version: String,
}

#[derive(Debug)]
pub(super) struct Crate {
    pub(super) id: CrateId,
    pub(super) package: Package,
    /// The SHA-256 hash of the published archive. Workspace crates have none.
    pub(super) checksum: Option<String>,
    pub(super) dependencies: BTreeSet<CrateId>,
}

/// `name@version`.
pub(super) type CrateId = String;

impl Inventory {
    pub(super) fn of_binary() -> Result<Self> {
        Self::collect(RUST_TARGET, &[], Path::new("rustc"))
    }

    pub(super) fn of_client(platform: &str, rustc: &Path) -> Result<Self> {
        Self::collect(platform, &["--no-default-features"], rustc)
    }

    fn collect(platform: &str, features: &[&str], rustc: &Path) -> Result<Self> {
        let tree = Step::cargo("inventory")
            .args(["tree", "--locked", "--package", "conclave", "--edges", "normal,no-proc-macro"])
            .args(["--target", platform, "--prefix", "depth", "--color", "never"])
            .args(features)
            .output()?;
        let options = ["--locked", "--filter-platform", platform].map(String::from);
        let metadata = MetadataCommand::new().current_dir(root()).other_options(options).exec()?;
        let with_id = |package: Package| (format!("{}@{}", package.name, package.version), package);
        let mut packages: BTreeMap<_, _> = metadata.packages.into_iter().map(with_id).collect();
        let mut checksums = checksums()?;
        let describe = |(id, dependencies)| {
            let package = packages.remove(&id).with_context(|| format!("`cargo metadata` does not list {id}"))?;
            Ok(Crate { checksum: checksums.remove(&id), id, package, dependencies })
        };
        let crates = parse_tree(&tree)?.into_iter().map(describe).collect::<Result<_>>()?;
        let rustc = Step::new("inventory", rustc).args(["--version"]).output()?;
        Ok(Self { crates, rust_version: rustc.split(' ').nth(1).context("rustc printed no version")?.to_owned() })
    }
}

impl Crate {
    pub(super) fn is_third_party(&self) -> bool {
        self.package.source.is_some()
    }

    /// Returns the SPDX license expression. Older crates write `/` instead of `OR`.
    pub(super) fn license(&self) -> Result<String> {
        let license = self.package.license.as_ref().with_context(|| format!("{} declares no license", self.id))?;
        Ok(license.split('/').map(str::trim).collect::<Vec<_>>().join(" OR "))
    }
}

/// Parses lines such as `2bytes v1.12.2`, which start with their depth, into each crate's direct dependencies.
fn parse_tree(tree: &str) -> Result<BTreeMap<CrateId, BTreeSet<CrateId>>> {
    let mut crates = BTreeMap::<CrateId, BTreeSet<CrateId>>::new();
    let mut ancestors = Vec::<CrateId>::new();
    for line in tree.lines() {
        let (depth, id) = parse_line(line).with_context(|| format!("unexpected line from `cargo tree`: {line}"))?;
        ancestors.truncate(depth);
        if let Some(parent) = ancestors.last() {
            crates.entry(parent.clone()).or_default().insert(id.clone());
        }
        crates.entry(id.clone()).or_default();
        ancestors.push(id);
    }
    Ok(crates)
}

fn parse_line(line: &str) -> Option<(usize, CrateId)> {
    let (depth, rest) = line.split_at(line.find(|character: char| !character.is_ascii_digit())?);
    let mut words = rest.split(' ');
    Some((depth.parse().ok()?, format!("{}@{}", words.next()?, words.next()?.strip_prefix('v')?)))
}

fn checksums() -> Result<BTreeMap<CrateId, String>> {
    let lock: toml::Table = fs::read_to_string(root().join("Cargo.lock"))?.parse()?;
    let packages = lock.get("package").and_then(toml::Value::as_array).context("Cargo.lock lists no packages")?;
    let entry = |package: &toml::Value| {
        let field = |name| package.get(name)?.as_str();
        Some((format!("{}@{}", field("name")?, field("version")?), field("checksum")?.to_owned()))
    };
    Ok(packages.iter().filter_map(entry).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tree_yields_direct_dependencies() {
        let crates = parse_tree("0app v1.0.0 (/src)\n1h2 v0.4.0\n2bytes v1.1.0\n1net v1.0.0\n2h2 v0.4.0 (*)").unwrap();
        let dependencies = |id: &str| Vec::from_iter(crates[id].iter().map(String::as_str));
        assert_eq!(dependencies("app@1.0.0"), ["h2@0.4.0", "net@1.0.0"]);
        assert_eq!(dependencies("h2@0.4.0"), ["bytes@1.1.0"]);
        assert_eq!(dependencies("net@1.0.0"), ["h2@0.4.0"]);
        assert!(dependencies("bytes@1.1.0").is_empty());
        assert!(parse_tree("[build-dependencies]").is_err());
    }

    #[test]
    fn inventory_lists_only_shipped_crates() {
        let crates = Inventory::of_binary().unwrap().crates;
        let find = |name: &str| crates.iter().find(|linked| linked.package.name == name);
        assert!(find("openraft").unwrap().checksum.is_some() && !find("server").unwrap().is_third_party());
        for name in ["testkit", "aws-sigv4", "protox", "serde_derive"] {
            assert!(find(name).is_none(), "{name}");
        }
    }
}
