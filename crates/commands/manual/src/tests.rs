//! Checks the rendered document, and the links to it from alerts and health findings.

use std::collections::BTreeSet;

use health::Check;

use crate::HTML;

const RULES: &str = include_str!("../../../../deploy/observability/rules.yml");
const INSTALLED: &str = "file:///usr/share/doc/conclave/manual.html";
const RELEASED_ANCHORS: &str = include_str!("released-anchors.txt");
/// The headings that released messages tell the reader to look up.
const QUOTED_HEADINGS: &[&str] = &[
    "Certificates",
    "Change node addresses",
    "Rebuild a lost operator directory",
    "Recover from a compromise",
    "Recover records from an old disk",
    "Replace a node",
    "The leader has lost writes",
    "Two histories",
    "Verify the trail",
];

/// Returns the values of an attribute in all tags.
fn attributes(name: &str) -> Vec<&'static str> {
    let start = format!(" {name}=\"");
    let tags = HTML.split('<').filter_map(|rest| Some(rest.split_once('>')?.0));
    tags.filter_map(|tag| tag.split_once(&start)?.1.split('"').next()).collect()
}

fn anchors(prefix: &str) -> BTreeSet<&'static str> {
    attributes("id").into_iter().filter_map(|id| id.strip_prefix(prefix)).collect()
}

fn row(anchor: &str) -> &'static str {
    let (_, rest) = HTML.split_once(&format!(r#"<tr id="{anchor}">"#)).expect(anchor);
    rest.split_once("</tr>").unwrap().0
}

#[test]
fn every_link_has_exactly_one_target() {
    let targets = anchors("");
    assert_eq!(targets.len(), attributes("id").len());
    assert!(targets.contains("operations/troubleshooting/quorum-is-lost"));
    let mut broken = attributes("href");
    broken.retain(|url| *url != "data:," && !url.strip_prefix('#').is_some_and(|anchor| targets.contains(anchor)));
    assert!(broken.is_empty(), "{broken:#?}");
}

#[test]
fn released_anchors_still_exist() {
    let targets = anchors("");
    let released = RELEASED_ANCHORS.lines().filter(|line| !line.starts_with('#'));
    let missing: Vec<_> = released.filter(|anchor| !targets.contains(anchor)).collect();
    assert!(missing.is_empty(), "{missing:#?}");
}

#[test]
fn quoted_headings_still_exist() {
    for heading in QUOTED_HEADINGS {
        assert!(HTML.contains(&format!(">{heading}</a></h")), "{heading}");
    }
}

#[test]
fn stylesheet_can_mark_every_page_in_the_contents() {
    assert!(HTML.contains(":target-current") && !HTML.contains(".targeted-entry"));
    // The first article is the table of contents itself.
    for article in HTML.split(r#"<article id=""#).skip(2) {
        let (id, _) = article.split_once('"').unwrap();
        assert!(HTML.contains(&format!(".side [href='#{id}']")), "{id}");
    }
}

#[test]
fn document_loads_nothing() {
    let images = attributes("src");
    // The prefix ends with the PNG signature.
    assert!(!images.is_empty() && images.iter().all(|url| url.starts_with("data:image/png;base64,iVBORw0KGgo")));
    let (head, _) = HTML.split_once("</style>").unwrap();
    assert!(head.split("url(").skip(1).all(|rest| rest.starts_with("\"data:")));
    assert!(!head.contains("@import") && !HTML.contains("<script"));
}

#[test]
fn every_health_check_has_a_row_that_links_to_its_remedy() {
    let checks: BTreeSet<_> = Check::ALL.iter().map(|check| check.name()).collect();
    assert_eq!(anchors("check-"), checks);
    for check in checks {
        let (_, remedy) = row(&format!("check-{check}")).rsplit_once("<td>").unwrap();
        assert!(remedy.contains("<a href="), "{check}");
    }
}

#[test]
fn every_alert_links_to_its_row() {
    let mut alerts = BTreeSet::new();
    for rule in RULES.split("- alert: ").skip(1) {
        let name = rule.lines().next().unwrap();
        let anchor = format!("alert-{name}");
        let linked = if name == "ConclaveUnhealthy" { "check-{{ $labels.check }}" } else { &anchor };
        assert!(rule.contains(&format!("runbook_url: {INSTALLED}#{linked}\n")), "{name}");
        let severity = rule.split_once("{severity: ").unwrap().1.split_once('}').unwrap().0;
        assert!(row(&anchor).contains(&format!("<td>{severity}</td>")), "{name}");
        assert!(row(&anchor).contains("<a href="), "{name}");
        alerts.insert(name);
    }
    assert_eq!(anchors("alert-"), alerts);
}
