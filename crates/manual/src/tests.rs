//! Checks the rendered document, and the links to it from alerts and health findings.

use std::collections::BTreeSet;

use crate::HTML;

/// Returns the values of an attribute in all tags.
fn attributes(name: &str) -> Vec<&'static str> {
    let start = format!(" {name}=\"");
    let tags = HTML.split('<').filter_map(|rest| Some(rest.split_once('>')?.0));
    tags.filter_map(|tag| tag.split_once(&start)?.1.split('"').next()).collect()
}

fn anchors(prefix: &str) -> BTreeSet<&'static str> {
    attributes("id").into_iter().filter_map(|id| id.strip_prefix(prefix)).collect()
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
fn document_loads_nothing() {
    let images = attributes("src");
    // The prefix ends with the PNG signature.
    assert!(!images.is_empty() && images.iter().all(|url| url.starts_with("data:image/png;base64,iVBORw0KGgo")));
    let (head, _) = HTML.split_once("</style>").unwrap();
    assert!(head.split("url(").skip(1).all(|rest| rest.starts_with("\"data:")));
    assert!(!head.contains("@import") && !HTML.contains("<script"));
}
