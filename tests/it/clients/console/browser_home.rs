//! Browser tests of the home page, the navigation and the user's own session.

use testkit::Cluster;

use super::in_browser;

#[ignore = "cluster, python, node, chromium, heavy, retry, on-change=console"]
#[test]
fn browser_personas_finish_their_tasks_without_dead_ends() {
    in_browser(Cluster::start(1).unwrap(), "personas.cjs", &[]);
}

#[ignore = "cluster, python, node, chromium, heavy, retry, on-change=console"]
#[test]
fn browser_manages_own_credentials_and_resends_failed_forms() {
    in_browser(Cluster::start(3).unwrap(), "session.cjs", &[]);
}

#[ignore = "cluster, python, node, chromium, heavy, retry, on-change=console"]
#[test]
fn browser_forms_apply_only_to_what_they_showed() {
    in_browser(Cluster::start_with_faults(1).unwrap(), "stale_forms.cjs", &[]);
}
