//! Browser tests of the secrets list, its bulk actions and the key pages.

use testkit::Cluster;

use super::in_browser;

#[ignore = "needs `cargo xtask test`"]
#[test]
fn browser_list_combines_filters_and_undoes_bulk_actions() {
    in_browser(Cluster::start(1).unwrap(), "list.cjs", &[]);
}

#[ignore = "needs `cargo xtask test`"]
#[test]
fn browser_confirms_key_changes_with_least_privilege() {
    in_browser(Cluster::start(1).unwrap(), "keys.cjs", &[]);
}
