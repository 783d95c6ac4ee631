//! Browser tests of the secrets list, its bulk actions and the key pages.

use testkit::Cluster;

use super::in_browser;

#[ignore = "cluster, python, node, chromium, heavy, retry, on-change=console"]
#[test]
fn browser_list_combines_filters_and_undoes_bulk_actions() {
    in_browser(Cluster::start(1).unwrap(), "list.cjs", &[]);
}

#[ignore = "cluster, python, node, chromium, heavy, retry, on-change=console"]
#[test]
fn browser_confirms_key_changes_with_least_privilege() {
    in_browser(Cluster::start(1).unwrap(), "keys.cjs", &[]);
}
