//! Reads the table of contents: a heading for each part, and a list item with a link for each page.

use pulldown_cmark::{Event, HeadingLevel, Tag};

use crate::page::{escape, events, text};
use crate::{INDEX, links};

pub(crate) struct Part {
    /// HTML.
    pub(crate) title: String,
    pub(crate) entries: Vec<Entry>,
}

pub(crate) struct Entry {
    /// HTML.
    pub(crate) title: String,
    pub(crate) path: String,
}

pub(crate) fn parse(index: &str) -> Vec<Part> {
    let events = events(index);
    let mut parts = Vec::new();
    for position in 0..events.len() {
        match &events[position..] {
            rest @ [Event::Start(Tag::Heading { level: HeadingLevel::H2, .. }), ..] => {
                parts.push(Part { title: escape(&text(rest)), entries: Vec::new() });
            }
            rest @ [Event::Start(Tag::Item), Event::Start(Tag::Link { dest_url, .. }), ..] => {
                if let Some(part) = parts.last_mut() {
                    part.entries
                        .push(Entry { title: escape(&text(&rest[1..])), path: links::resolve(INDEX, dest_url) });
                }
            }
            _ => {}
        }
    }
    parts.retain(|part| !part.entries.is_empty());
    parts
}
