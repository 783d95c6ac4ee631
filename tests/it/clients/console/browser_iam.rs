//! Browser tests of the pages for users, groups, roles, policies and accounts.

use testkit::Cluster;

use super::in_browser;

#[ignore = "cluster, python, node, chromium, heavy, retry, on-change=console"]
#[test]
fn browser_manages_identities_and_confirms_removals() {
    in_browser(Cluster::start(1).unwrap(), "identities.cjs", &[]);
}

#[ignore = "cluster, python, node, chromium, heavy, retry, on-change=console"]
#[test]
fn browser_lints_policies_and_keeps_concurrent_edits() {
    in_browser(Cluster::start(1).unwrap(), "policies.cjs", &[]);
}
