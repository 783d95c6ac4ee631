//! Browser tests of a secret's page and its editors.

use testkit::Cluster;

use super::in_browser;

#[ignore = "cluster, python, node, chromium, heavy, retry, on-change=console"]
#[test]
fn secret_page_needs_only_the_permissions_of_its_task() {
    in_browser(Cluster::start(1).unwrap(), "secret_page.cjs", &[]);
}

#[ignore = "cluster, python, node, chromium, heavy, retry, on-change=console"]
#[test]
fn editor_neither_loses_nor_alters_input() {
    in_browser(Cluster::start(3).unwrap(), "secret_editor.cjs", &[]);
}

#[ignore = "cluster, python, node, chromium, heavy, retry, on-change=console"]
#[test]
fn concurrent_edits_are_merged() {
    in_browser(Cluster::start(1).unwrap(), "concurrent_edits.cjs", &[]);
}
