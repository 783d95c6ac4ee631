//! Lists the tests that need a cluster or a tool, which declare their needs in `#[ignore]`.
//!
//! The tests are read from the source, because the tools that a filter selects must be known before the build starts.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use super::needs::{self, Need};
use crate::source_tree::source_files;
use crate::step::root;

/// The package with the tests that start `conclave` processes.
pub(super) const CLUSTER_TESTS: &str = "tests";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Test {
    pub(super) package: String,
    /// The path of the function within its test binary.
    pub(super) name: String,
    /// Its source file, relative to the workspace root.
    pub(super) file: PathBuf,
    pub(super) needs: Vec<Need>,
}

impl Test {
    pub(super) fn has(&self, need: Need) -> bool {
        self.needs.contains(&need)
    }
}

/// Returns the ignored tests in the integration test directories of all packages.
pub(super) fn ignored_tests() -> Result<Vec<Test>> {
    let mut tests = Vec::new();
    for file in source_files()? {
        let Some((package, modules)) = locate(&file) else { continue };
        for (function, attribute) in ignored_functions(&fs::read_to_string(root().join(&file))?) {
            let needs = declared_needs(package, attribute).with_context(|| {
                format!("{}: {function} has invalid needs (see \"Needs\" in tests/README.md)", file.display())
            })?;
            let name = [&modules[..], &[function]].concat().join("::");
            tests.push(Test { package: package.to_owned(), name, file: file.clone(), needs });
        }
    }
    Ok(tests)
}

/// Returns the package and the module path of a file, if it belongs to an integration test.
fn locate(file: &Path) -> Option<(&str, Vec<&str>)> {
    let parts: Vec<&str> = file.to_str()?.strip_suffix(".rs")?.split('/').collect();
    let (package, in_tests) = match parts.as_slice() {
        ["tests", rest @ ..] if rest.first() == Some(&"it") => (CLUSTER_TESTS, rest),
        ["crates", package, "tests", rest @ ..] => (*package, rest),
        ["crates", _group, package, "tests", rest @ ..] if *package != "src" => (*package, rest),
        _ => return None,
    };
    let modules = match in_tests {
        [_binary] => &[][..],
        ["it", modules @ ..] | modules => modules,
    };
    Some((package, modules.iter().copied().filter(|module| !["main", "mod"].contains(module)).collect()))
}

/// Returns the name of each top-level function that has an `#[ignore]` attribute, and the attribute's text after
/// `ignore`.
fn ignored_functions(source: &str) -> impl Iterator<Item = (&str, &str)> {
    source.split("\n#[ignore").skip(1).filter_map(|rest| {
        let (attribute, rest) = rest.split_once(']')?;
        let (function, _) = rest.split_once("fn ")?.1.split_once('(')?;
        Some((function, attribute))
    })
}

fn declared_needs(package: &str, attribute: &str) -> Result<Vec<Need>> {
    let list = attribute.split('"').nth(1).context(r#"list them, as in #[ignore = "cluster"]"#)?;
    let needs = needs::parse(list)?;
    if package == CLUSTER_TESTS {
        ensure!(needs.contains(&Need::Cluster), "every ignored test in tests/it needs `cluster`");
    } else {
        ensure!(!needs.contains(&Need::Essential), "only a test in tests/it can be `essential`");
        ensure!(!needs.contains(&Need::Contract), "only a test in tests/it can be a `contract`");
    }
    Ok(needs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn module_path_follows_the_file() {
        let locate =
            |file| locate(Path::new(file)).map(|(package, modules)| format!("{package}/{}", modules.join("::")));
        assert_eq!(locate("tests/it/aws/model/mod.rs").unwrap(), "tests/aws::model");
        assert_eq!(locate("crates/features/rotators/tests/it/mysql.rs").unwrap(), "rotators/mysql");
        assert_eq!(locate("crates/security/key-service/tests/softhsm.rs").unwrap(), "key-service/");
        assert_eq!(locate("crates/security/key-service/tests/hardware/mod.rs").unwrap(), "key-service/hardware");
        assert_eq!(locate("crates/client/tests/it/readme.rs").unwrap(), "client/readme");
        assert_eq!(locate("crates/replication/state/src/lib.rs"), None);
        assert_eq!(locate("crates/client/src/tests/mod.rs"), None);
    }

    #[test]
    fn attribute_must_declare_needs() {
        let declared = |attribute: &str| {
            let source = format!("\n{attribute}\n#[tokio::test]\nasync fn example() {{}}");
            let (function, attribute) = ignored_functions(&source).next().unwrap();
            assert_eq!(function, "example");
            declared_needs(CLUSTER_TESTS, attribute).map_err(|error| error.to_string())
        };
        assert_eq!(declared(r#"#[ignore = "cluster, jq"]"#).unwrap(), [Need::Cluster, Need::Tool("jq")]);
        assert!(declared("#[ignore]").unwrap_err().contains("list them"));
        assert!(declared(r#"#[ignore = "jq"]"#).unwrap_err().contains("needs `cluster`"));
    }

    #[test]
    fn catalog_has_every_ignored_test() {
        // This test needs no cluster or tool. It is ignored only so that its reason is printed.
        let notice = Path::new("crates/conclave/src/workspace_tests.rs");
        for file in
            source_files().unwrap().iter().filter(|file| file.extension() == Some("rs".as_ref()) && *file != notice)
        {
            let source = fs::read_to_string(root().join(file)).unwrap();
            let attributes = source.lines().filter(|line| line.trim_start().starts_with("#[ignore")).count();
            let listed = locate(file).map_or(0, |_| ignored_functions(&source).count());
            assert_eq!(listed, attributes, "{file:?}: only top-level integration tests can be ignored");
        }
    }
}
