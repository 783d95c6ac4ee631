//! The manual's table of contents. It sets the order of the pages, and takes their titles from them.

use std::fs;

use testkit::provision::source_root;

use super::Page;

const INTRODUCTION: &str = "\
New users should start with the [quickstart](getting-started/quickstart.md). If a cluster is failing, go to
[Troubleshooting](operations/troubleshooting.md).

The manual is also one HTML file, which works offline and which your browser can search. `conclave manual --out FILE`
writes it, the packages install it as `/usr/share/doc/conclave/manual.html`, and the console serves it at `/manual`, even
while sealed and without a sign-in. There, a path in square brackets names a file under `/usr/share/doc/conclave` or in the
source tree.";

/// Each part's heading, directory and pages.
const PARTS: &[(&str, &str, &str)] = &[
    ("Getting started", "getting-started/", "quickstart service team install containers helm air-gap clients"),
    ("Concepts", "concepts/", "comparison architecture guarantees security glossary"),
    (
        "Guides",
        "guides/",
        "daily-work secrets programs migration agent keys access-control rotation grpc console sso kubernetes alarms \
         fault-tolerance",
    ),
    (
        "Operations",
        "operations/",
        "load-balancer kubernetes membership certificates sealing keyring monitoring health audit audit-sinks backups \
         recovery drills standby-site troubleshooting incidents upgrades",
    ),
    (
        "Reference for developers",
        "reference/",
        "exit-codes input-formats secrets environments programs clients access privileges authentication rotation \
         databases alarms console aws-compatibility grpc chaos",
    ),
    (
        "Reference for operators",
        "reference/",
        "configuration limits files sizing nodes network cryptography revocation alerts failures \
         backups audit audit-format",
    ),
    (
        "Lists",
        "reference/generated/",
        "cli exit-codes configuration-keys agent-keys limits health-checks metrics audit-events operations errors chaos",
    ),
    ("Releases", "", "changelog reference/platforms reference/release-builds reference/benchmarks"),
];

pub(super) fn page() -> Page {
    let mut text = format!("This manual describes Conclave {}. {INTRODUCTION}\n", env!("CARGO_PKG_VERSION"));
    for (heading, directory, pages) in PARTS {
        text.push_str(&format!("\n## {heading}\n\n"));
        for name in pages.split(' ') {
            let path = format!("{directory}{name}.md");
            let page = fs::read_to_string(source_root().join("deploy/docs").join(&path)).expect(&path);
            let title = page.lines().find_map(|line| line.strip_prefix("# ")).expect(&path);
            text.push_str(&format!("* [{title}]({path})\n"));
        }
    }
    ("Conclave manual", text)
}
