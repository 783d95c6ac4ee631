//! Browser tests of the overview, alarms, the CA download, the audit trail and the cluster page.

use testkit::{Cluster, tool};

use super::in_browser;

#[ignore = "cluster, python, node, chromium, slow, retry, on-change=console"]
#[test]
fn browser_creates_alarms_and_shows_them_on_the_overview() {
    in_browser(Cluster::start(1).unwrap(), "alarms.cjs", &[]);
}

#[ignore = "cluster, python, node, chromium, heavy, retry, on-change=console"]
#[test]
fn browser_edits_alarms_and_follows_them_in_all_regions() {
    in_browser(Cluster::start(1).unwrap(), "alarm_changes.cjs", &[]);
}

#[ignore = "cluster, python, node, chromium, heavy, retry, on-change=console"]
#[test]
fn browser_searches_and_exports_the_audit_trail() {
    in_browser(Cluster::start(1).unwrap(), "audit.cjs", &[]);
}

#[ignore = "cluster, python, node, chromium, heavy, retry, on-change=console"]
#[test]
fn browser_overview_reports_only_what_it_could_read() {
    in_browser(Cluster::start(3).unwrap(), "overview.cjs", &[]);
}

#[ignore = "cluster, python, node, chromium, libreoffice, heavy, release-check"]
#[test]
fn csv_exports_stay_text_in_spreadsheets() {
    let soffice = tool("libreoffice").unwrap();
    assert_eq!(in_browser(Cluster::start(1).unwrap(), "spreadsheets.cjs", &[soffice.to_str().unwrap()])["exports"], 4);
}
