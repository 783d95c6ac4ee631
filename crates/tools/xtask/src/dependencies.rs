//! Checks the dependencies between workspace crates, and confines some libraries to specific crates.
//!
//! Dev-dependencies are not checked: tests may use anything.

use std::collections::BTreeSet;

use cargo_metadata::{DependencyKind, Package};

use crate::step::{Step, metadata, root};

/// The directories of `crates/`, from the top. A crate may use only its own group and those below it.
const GROUPS: &[&str] =
    &["tools", "conclave", "commands", "client", "node", "features", "replication", "security", "base"];

/// The crates that each crate may depend on. Every crate may use `types`, `tasks`, `atomic-file` and `platform`, and
/// the crates in [`UNRESTRICTED`] may use anything.
const ALLOWED_DEPENDENCIES: &[(&str, &[&str])] = &[
    ("types", &[]),
    ("api", &[]),
    ("policy", &[]),
    ("state", &["policy"]),
    ("key-service", &[]),
    ("proto", &[]),
    ("dial", &[]),
    ("net", &["dial"]),
    ("storage", &["state", "key-service"]),
    ("consensus", &["state", "storage", "proto", "net"]),
    ("rotation", &[]),
    ("rotators", &["rotation", "proto", "dial", "net"]),
    ("audit-event", &[]),
    ("audit", &["audit-event", "key-service", "storage", "proto"]),
    ("cloudwatch", &["state", "audit"]),
    ("backup-store", &["key-service", "state", "storage", "net"]),
    (
        "service",
        &[
            "api",
            "policy",
            "state",
            "key-service",
            "proto",
            "dial",
            "diff",
            "expiry",
            "net",
            "storage",
            "consensus",
            "rotation",
            "rotators",
            "audit",
            "backup-store",
            "cloudwatch",
            "health",
        ],
    ),
    ("grpc", &["api", "audit", "service", "proto", "net"]),
    ("aws", &["api", "audit", "service", "proto", "net"]),
    ("access", &["audit-event", "policy"]),
    ("diff", &[]),
    ("env-file", &[]),
    ("expiry", &[]),
    ("secret-copy", &["diff", "expiry", "policy"]),
    ("inject", &["client", "env-file", "files"]),
    ("import", &["client", "diff", "env-file", "expiry", "inject", "net", "policy"]),
    ("health", &[]),
    ("manual", &[]),
    ("version", &[]),
    ("files", &["net"]),
    ("tasks", &[]),
    ("allocator", &[]),
    ("atomic-file", &[]),
    ("platform", &[]),
    ("worst-case", &[]),
    ("console", &["access", "api", "service", "net", "diff", "env-file", "expiry", "secret-copy"]),
    ("client", &["proto", "dial"]),
    ("agent", &["client", "files", "inject", "net"]),
    ("chaos", &["client", "files", "net", "proto"]),
    (
        "server",
        &[
            "allocator",
            "api",
            "version",
            "files",
            "state",
            "key-service",
            "audit",
            "proto",
            "net",
            "storage",
            "consensus",
            "rotators",
            "service",
            "grpc",
            "aws",
            "console",
            "health",
        ],
    ),
    (
        "cli",
        &[
            "files",
            "policy",
            "audit-event",
            "proto",
            "net",
            "access",
            "agent",
            "client",
            "diff",
            "env-file",
            "expiry",
            "import",
            "inject",
            "secret-copy",
        ],
    ),
    (
        "cli-admin",
        &[
            "version",
            "files",
            "state",
            "key-service",
            "audit",
            "backup-store",
            "proto",
            "net",
            "storage",
            "client",
            "health",
            "consensus",
            "service",
            "chaos",
            "cli",
            "server",
        ],
    ),
];

/// The composition root, and the crates for tests and development.
const UNRESTRICTED: &[&str] = &["bench", "conclave", "rust-clients", "testkit", "xtask", "tests"];

/// Libraries, and the only crates that may depend on them directly.
const CONFINED: &[(&str, &[&str])] = &[
    ("openraft", &["consensus"]),
    ("sled", &["storage"]),
    ("prost", &["proto", "grpc", "consensus", "storage", "audit", "bench"]),
    ("prost-types", &["proto", "grpc", "consensus", "storage"]),
];

/// What only a node needs. The client must not link any of it, even indirectly.
const NODE_ONLY: &[&str] = &[
    "allocator",
    "argon2",
    "audit",
    "backup-store",
    "cli-admin",
    "consensus",
    "cryptoki",
    "key-service",
    "manual",
    "openraft",
    "rotators",
    "server",
    "service",
    "sled",
    "state",
    "storage",
    "zstd",
];

/// Returns the names of a package's dependencies, excluding dev-dependencies.
fn dependency_names(package: &Package) -> impl Iterator<Item = &str> {
    let built = package.dependencies.iter().filter(|dependency| dependency.kind != DependencyKind::Development);
    built.map(|dependency| dependency.name.as_str())
}

/// Returns the position of a package's group in [`GROUPS`], or `None` if the package is outside `crates/`.
fn layer(package: &Package) -> Option<usize> {
    let group = package.manifest_path.strip_prefix(root().join("crates")).ok()?.iter().next()?;
    Some(GROUPS.iter().position(|known| *known == group).unwrap_or_else(|| panic!("{group} is not a known group")))
}

#[test]
fn groups_use_only_lower_groups() {
    let metadata = metadata().unwrap();
    let mut wrong = Vec::new();
    for package in &metadata.packages {
        let is_used = |other: &&Package| dependency_names(package).any(|name| name == other.name.as_str());
        for other in metadata.packages.iter().filter(is_used) {
            if layer(other) < layer(package) {
                wrong.push(format!("{} -> {}", package.name, other.name));
            }
        }
    }
    assert!(wrong.is_empty(), "dependencies on a higher group: {wrong:#?}");
}

#[test]
fn crate_dependencies_are_allowed() {
    let metadata = metadata().unwrap();
    let ours: BTreeSet<&str> = metadata.packages.iter().map(|package| package.name.as_str()).collect();
    let mut wrong = Vec::new();
    for package in &metadata.packages {
        let name = package.name.as_str();
        if UNRESTRICTED.contains(&name) {
            continue;
        }
        let Some((_, may_use)) = ALLOWED_DEPENDENCIES.iter().find(|(known, _)| *known == name) else {
            wrong.push(format!("{name} is not in the table"));
            continue;
        };
        for other in dependency_names(package).filter(|other| ours.contains(other)) {
            if !["types", "tasks", "atomic-file", "platform"].contains(&other) && !may_use.contains(&other) {
                wrong.push(format!("{name} -> {other}"));
            }
        }
    }
    assert!(wrong.is_empty(), "dependencies that are not in the table: {wrong:#?}");
}

#[test]
fn confined_libraries_stay_in_their_crates() {
    let mut wrong = Vec::new();
    for package in &metadata().unwrap().packages {
        for (library, may_name) in CONFINED {
            let name = package.name.as_str();
            if dependency_names(package).any(|other| other == *library) && !may_name.contains(&name) {
                wrong.push(format!("{name} -> {library}"));
            }
        }
    }
    assert!(wrong.is_empty(), "libraries used outside their allowed crates: {wrong:#?}");
}

#[test]
fn client_links_nothing_of_a_node() {
    let client = ["--package=conclave", "--no-default-features"];
    let tree = Step::cargo("tree").args(["tree", "--locked", "--edges=normal", "--prefix=none"]).args(client);
    let tree = tree.output().unwrap();
    let linked: BTreeSet<&str> = tree.lines().filter_map(|line| line.split(' ').next()).collect();
    assert!(linked.contains("cli"), "{tree}");

    let wrong: Vec<_> = NODE_ONLY.iter().filter(|name| linked.contains(**name)).collect();
    assert!(wrong.is_empty(), "the client links {wrong:?}");
}

#[test]
fn crate_names_match_directories() {
    for package in &metadata().unwrap().packages {
        let dir = package.manifest_path.parent().unwrap().file_name().unwrap();
        assert_eq!(package.name.as_str(), dir, "{}", package.manifest_path);
    }
}
