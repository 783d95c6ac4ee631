//! Writes software bills of materials in the CycloneDX 1.5 format.

use std::fs;

use anyhow::{Context, Result};
use serde_json::{Value, json};

use super::image::base::SystemPackage;
use super::inventory::{Crate, Inventory};
use super::release::{ARCH, Release, VERSION};

const STANDARD_LIBRARY: &str = "rust-std";

pub(super) fn file_name() -> String {
    format!("conclave-{VERSION}-{ARCH}.cdx.json")
}

pub(super) fn write_for_binary(inventory: &Inventory, release: &Release) -> Result<()> {
    Ok(fs::write(release.out.join(file_name()), document(inventory, Vec::new(), release)?)?)
}

pub(super) fn write_for_image(inventory: &Inventory, packages: &[SystemPackage], release: &Release) -> Result<()> {
    let system = fs::read_to_string("/etc/os-release")?;
    let field = |name: &str| {
        let value = system.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('='));
        value.map(|value| value.trim_matches('"')).with_context(|| format!("/etc/os-release has no {name}"))
    };
    let vendor = field("ID")?;
    let release_number = field("VERSION_ID")?;
    let component = |SystemPackage { name, version, architecture }: &SystemPackage| {
        let purl =
            format!("pkg:deb/{vendor}/{name}@{}?arch={architecture}&distro={vendor}-{release_number}", escape(version));
        json!({ "type": "library", "bom-ref": format!("deb:{name}"), "name": name, "version": version, "purl": purl })
    };
    let name = format!("conclave-{VERSION}-image-{ARCH}.cdx.json");
    let components = packages.iter().map(component).collect();
    Ok(fs::write(release.out.join(name), document(inventory, components, release)?)?)
}

/// Returns the SBOM of a binary. `others` are its dependencies that are not crates, except for the standard library.
pub(super) fn document(inventory: &Inventory, mut others: Vec<Value>, release: &Release) -> Result<String> {
    others.push(json!({
        "type": "library",
        "bom-ref": STANDARD_LIBRARY,
        "name": STANDARD_LIBRARY,
        "version": inventory.rust_version,
        "licenses": [{ "expression": "MIT OR Apache-2.0" }],
    }));
    let mut application = Value::Null;
    let mut components = Vec::new();
    let mut dependencies = Vec::new();
    for linked in &inventory.crates {
        let mut depends_on: Vec<Value> = linked.dependencies.iter().map(|id| json!(id)).collect();
        if linked.package.name == "conclave" {
            application = component(linked)?;
            application["type"] = json!("application");
            depends_on.extend(others.iter().map(|other| other["bom-ref"].clone()));
        } else {
            components.push(component(linked)?);
        }
        dependencies.push(json!({ "ref": linked.id, "dependsOn": depends_on }));
    }
    components.extend(others);
    let sbom = json!({
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": { "timestamp": release.version.rfc_3339, "component": application },
        "components": components,
        "dependencies": dependencies,
    });
    Ok(format!("{sbom:#}\n"))
}

fn component(linked: &Crate) -> Result<Value> {
    let name = linked.package.name.as_str();
    let version = linked.package.version.to_string();
    let mut component = json!({
        "type": "library",
        "bom-ref": linked.id,
        "name": name,
        "version": version,
        "licenses": [{ "expression": linked.license()? }],
    });
    // Workspace crates get no package URL, because unrelated crates on crates.io have the same names.
    if linked.is_third_party() {
        component["purl"] = json!(format!("pkg:cargo/{name}@{}", escape(&version)));
    }
    if let Some(checksum) = &linked.checksum {
        component["hashes"] = json!([{ "alg": "SHA-256", "content": checksum }]);
    }
    if let Some(repository) = &linked.package.repository {
        component["externalReferences"] = json!([{ "type": "vcs", "url": repository }]);
    }
    Ok(component)
}

/// Escapes a version for a package URL.
fn escape(version: &str) -> String {
    version.replace('+', "%2B")
}
