//! Generates the manual's tables of alerts and metrics, and tests that the committed pages are current.

use std::{env, fs};

use regex::{Captures, Regex};
use testkit::provision::source_root;
use testkit::{Cluster, WAIT_TIMEOUT, until_async};

const ALERTS: &str = "deploy/docs/reference/alerts.md";
const METRICS: &str = "deploy/docs/reference/generated/metrics.md";
const SEVERITIES: [&str; 3] = ["critical", "warning", "info"];
/// The end of a table's header. The generated rows follow it, up to the end of the page.
const HEADER_END: &str = "---|\n";

#[test]
fn alerts_table_is_current() {
    let page = read(ALERTS);
    let source = read("deploy/observability/rules.yml").split_whitespace().collect::<Vec<_>>().join(" ");
    let mut rules: Vec<&str> = source.split("- alert: ").skip(1).collect();
    rules.sort_by_key(|rule| SEVERITIES.iter().position(|known| *known == severity(rule)));
    assert_rows(ALERTS, rules.into_iter().map(|rule| alert_row(rule, &page)));
}

#[ignore = "cluster, contract"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metrics_table_is_current() {
    // Some metrics exist only with a sink, a backup, a standby or another voter.
    let home = tempfile::tempdir().unwrap();
    let sink = format!("{{ path = '{}' }}", home.path().join("audit.json").display());
    let cluster = Cluster::start_with(3, &[("CONCLAVE_AUDIT_FILE", &sink)]).unwrap();
    cluster.conclave(["cluster", "set-voters", "--yes", "1", "2"]).run().unwrap().success().unwrap();
    let schedule = cluster.conclave(["backup", "schedule", "set", "--every", "1h", "--to"]).args([home.path()]);
    schedule.run().unwrap().success().unwrap();
    cluster.signed(1).unwrap().iam("ListUsers", &[]).await.unwrap();

    let late = ["backup_age", "standby_lag", "health_problems", "peer_round_trip"];
    let scrape = until_async("all metrics", WAIT_TIMEOUT, async || {
        let (_, text) = cluster.get(1, "/metrics").await?;
        Ok(late.iter().all(|name| text.contains(name)).then_some(text))
    });
    let scrape = scrape.await.unwrap();
    let mut rows: Vec<String> = scrape.split("# HELP conclave_").skip(1).map(metric_row).collect();
    rows.sort();
    assert_rows(METRICS, rows);
}

/// Keeps the remedy from `page`, because it consists of links within the manual.
fn alert_row(rule: &str, page: &str) -> String {
    let (name, _) = rule.split_once(' ').unwrap();
    let first_sentence = capture(r"summary: (?:>- )?(.*?)\. ", rule).expect(name);
    let label = Regex::new(r"\{\{ \$labels\.(\w+) \}\}").unwrap();
    let meaning = label.replace_all(first_sentence, |found: &Captures<'_>| format!("`{}`", found[1].to_uppercase()));
    let delay = capture(r" for: (\w+)", rule).map(|delay| format!(" (after {delay})")).unwrap_or_default();
    let remedy = capture(&format!(r"\| `{name}` .*\| (.*) \|"), page).unwrap_or_default();
    format!("| `{name}` | {} | {meaning}{delay} | {remedy} |\n", severity(rule))
}

fn severity(rule: &str) -> &str {
    capture(r"severity: (\w+)", rule).expect(rule)
}

fn metric_row(family: &str) -> String {
    let mut lines = family.lines();
    let (name, help) = lines.next().unwrap().split_once(' ').unwrap();
    let (_, kind) = lines.next().unwrap().rsplit_once(' ').unwrap();
    // A histogram's last sample is its count, which has no bucket label.
    let sample = lines.next_back().unwrap();
    let label = Regex::new(r#"(\w+)=""#).unwrap();
    let labels: Vec<String> = label.captures_iter(sample).map(|found| format!("`{}`", &found[1])).collect();
    format!("| `{name}` | {kind} | {} | {} |\n", labels.join(", "), help.trim_end_matches('.'))
}

fn assert_rows(path: &str, rows: impl IntoIterator<Item = String>) {
    let committed = read(path);
    let (introduction, _) = committed.rsplit_once(HEADER_END).expect("a table");
    let page = format!("{introduction}{HEADER_END}{}", String::from_iter(rows));
    if env::var_os("UPDATE_GOLDEN").is_some() {
        fs::write(source_root().join(path), &page).unwrap();
    }
    assert_eq!(read(path), page, "{path} is out of date. Run this test with UPDATE_GOLDEN=1.");
}

fn capture<'a>(pattern: &str, text: &'a str) -> Option<&'a str> {
    Some(Regex::new(pattern).unwrap().captures(text)?.get(1)?.as_str())
}

fn read(path: &str) -> String {
    fs::read_to_string(source_root().join(path)).unwrap()
}
