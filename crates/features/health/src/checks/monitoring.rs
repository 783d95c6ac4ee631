//! Checks that something scrapes every node's metrics regularly. This is only an item of the production checklist.

use types::format::node_list;

use crate::facts::{ClusterFacts, NodeReport};
use crate::finding::{Check, Finding};

/// The number of consecutive scrapes that distinguishes monitoring from a manual request.
pub const REGULAR_SCRAPES: usize = 3;
/// Prometheus treats samples that are older than this many seconds as stale.
const MAX_INTERVAL_S: u64 = 300;
/// The number of intervals after which the next scrape is overdue.
const MISSED_INTERVALS: u64 = 3;

const SET_UP: &str = "Copy prometheus.yml and rules.yml from /usr/share/doc/conclave/deploy/observability, put the \
                      cluster's ca.pem beside them, list the nodes as targets, and start Prometheus on a machine that \
                      is not a trusted proxy";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scraping {
    Regular,
    Irregular,
    Absent,
}

pub(super) fn checklist(facts: &ClusterFacts) -> Vec<Finding> {
    let nodes = |wanted| {
        let ids: Vec<_> = facts.reports().filter(|(_, report)| scraping(report) == wanted).map(|(id, _)| id).collect();
        (!ids.is_empty()).then(|| node_list(ids))
    };
    let mut findings = Vec::new();
    if let Some(nodes) = nodes(Scraping::Absent) {
        let message = format!("nothing has scraped /metrics of {nodes} in the last five minutes");
        findings.push(Finding::problem(Check::Monitoring, message, SET_UP));
    }
    if let Some(nodes) = nodes(Scraping::Irregular) {
        let message = format!("/metrics of {nodes} has been requested, but is not being scraped regularly");
        let action = format!("{SET_UP}. If it is already running, wait for its next {REGULAR_SCRAPES} scrapes");
        findings.push(Finding::unknown(Check::Monitoring, message, action));
    }
    findings
}

fn scraping(report: &NodeReport) -> Scraping {
    let ages = &report.scrape_ages_s;
    let Some(&latest) = ages.first().filter(|age| **age <= MAX_INTERVAL_S) else { return Scraping::Absent };
    let intervals = ages.iter().zip(ages.iter().skip(1)).map(|(newer, older)| older.saturating_sub(*newer));
    let longest = intervals.max().unwrap_or_default();
    let is_regular = ages.len() >= REGULAR_SCRAPES && longest <= MAX_INTERVAL_S && latest <= MISSED_INTERVALS * longest;
    if is_regular { Scraping::Regular } else { Scraping::Irregular }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_continuing_series_of_scrapes_is_monitoring() {
        for (ages, expected) in [
            (&[][..], Scraping::Absent),
            (&[301, 316, 331], Scraping::Absent),
            (&[1], Scraping::Irregular),
            (&[1, 16], Scraping::Irregular),
            (&[1, 3_600, 7_200], Scraping::Irregular),
            (&[60, 75, 90], Scraping::Irregular),
            (&[14, 29, 44], Scraping::Regular),
            // A single scrape has failed.
            (&[29, 44, 59], Scraping::Regular),
            (&[119, 239, 359], Scraping::Regular),
        ] {
            let report = NodeReport { scrape_ages_s: ages.to_vec(), ..NodeReport::default() };
            assert_eq!(scraping(&report), expected, "{ages:?}");
        }
    }
}
