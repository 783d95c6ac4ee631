//! Renders one Markdown page as an article.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine};
use pulldown_cmark::{Event, HeadingLevel, Options, Parser, Tag, TagEnd, html};

use crate::{DIRECTORY, Result, links, read};

/// The first column headings of the tables whose rows get anchors, such as `check-disk`, and their pages. Alerts and
/// health findings link to these anchors, which stay the same when pages are reorganized.
const ANCHORED_TABLES: [(&str, &str); 2] =
    [("Check", "reference/generated/health-checks.md"), ("Alert", "reference/alerts.md")];

pub(crate) fn render(path: &str, markdown: &str) -> Result<String> {
    let events = events(markdown);
    let mut page = Page { path, ..Page::default() };
    let rewritten: Result<Vec<_>> = (0..events.len()).map(|position| page.rewrite(&events[position..])).collect();
    let mut body = String::new();
    html::push_html(&mut body, rewritten?.into_iter());
    let outline = format!(r#"</h1><p class="outline">{}</p>"#, page.outline.join(" "));
    Ok(format!("<article id=\"{}\">\n{}</article>\n", links::anchor(path, ""), body.replacen("</h1>", &outline, 1)))
}

pub(crate) fn events(markdown: &str) -> Vec<Event<'_>> {
    Parser::new_ext(markdown, Options::ENABLE_TABLES | Options::ENABLE_TASKLISTS).collect()
}

/// Returns the plain text of the element that starts with the first event.
pub(crate) fn text(events: &[Event<'_>]) -> String {
    let Some(Event::Start(tag)) = events.first() else { return String::new() };
    let end = Event::End(tag.to_end());
    let fragments = events.iter().take_while(|event| **event != end).filter_map(|event| match event {
        Event::Text(text) | Event::Code(text) => Some(&**text),
        _ => None,
    });
    fragments.collect()
}

/// Escapes the content of an element.
pub(crate) fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}

#[derive(Default)]
struct Page<'a> {
    path: &'a str,
    /// A link to each top-level section.
    outline: Vec<String>,
    /// How often each heading has appeared.
    slugs: BTreeMap<String, usize>,
    /// The anchor prefix for the rows of the current table.
    row_prefix: Option<String>,
    /// The HTML that closes the current link.
    link_end: String,
}

impl Page<'_> {
    /// Returns the replacement for the first of `events`.
    fn rewrite<'e>(&mut self, events: &[Event<'e>]) -> Result<Event<'e>> {
        let html = match &events[0] {
            Event::Start(Tag::Heading { level, .. }) => self.start_heading(*level, &text(events)),
            Event::End(TagEnd::Heading(level)) => format!("</a></{level}>\n"),
            Event::Start(Tag::Link { dest_url, .. }) => self.start_link(dest_url),
            Event::End(TagEnd::Link) => self.link_end.clone(),
            Event::Start(Tag::Image { link_type, dest_url, title, id }) => {
                let image = BASE64_STANDARD.encode(read(&links::resolve(self.path, dest_url))?);
                let dest_url = format!("data:image/png;base64,{image}").into();
                return Ok(Event::Start(Tag::Image {
                    link_type: *link_type,
                    dest_url,
                    title: title.clone(),
                    id: id.clone(),
                }));
            }
            Event::Start(Tag::TableHead) => {
                let heading = text(&events[1..]);
                let is_anchored =
                    ANCHORED_TABLES.contains(&(heading.as_str(), self.path.trim_start_matches(DIRECTORY)));
                self.row_prefix = is_anchored.then(|| heading.to_lowercase());
                return Ok(events[0].clone());
            }
            Event::Start(Tag::TableRow) => match &self.row_prefix {
                Some(prefix) => format!(r#"<tr id="{prefix}-{}">"#, text(&events[1..])),
                None => return Ok(events[0].clone()),
            },
            // A placeholder such as <NAME> is text, not a tag.
            Event::InlineHtml(source) => escape(source),
            // A paragraph on one line lets `grep` find any phrase.
            Event::SoftBreak => return Ok(Event::Text(" ".into())),
            event => return Ok(event.clone()),
        };
        Ok(Event::Html(html.into()))
    }

    fn start_heading(&mut self, level: HeadingLevel, title: &str) -> String {
        // The title stays in view while the page scrolls, so its anchor is on the article.
        if level == HeadingLevel::H1 {
            return format!(r##"<h1><a href="#{}">"##, links::anchor(self.path, ""));
        }
        let mut slug = links::slug(title);
        let earlier = self.slugs.entry(slug.clone()).or_default();
        if *earlier > 0 {
            slug = format!("{slug}-{earlier}");
        }
        *earlier += 1;
        let anchor = links::anchor(self.path, &slug);
        let link = format!(r##"<a href="#{anchor}">"##);
        if level == HeadingLevel::H2 {
            self.outline.push(format!("{link}{}</a>", escape(title)));
        }
        format!(r#"<{level} id="{anchor}">{link}"#)
    }

    /// Opens a link. A target outside the manual may be unreachable, so the link names it instead.
    fn start_link(&mut self, url: &str) -> String {
        let (path, slug) = url.split_once('#').unwrap_or((url, ""));
        let target = if url.contains("://") { url.to_owned() } else { links::resolve(self.path, path) };
        if target.starts_with(DIRECTORY) {
            self.link_end = String::from("</a>");
            format!(r##"<a href="#{}">"##, links::anchor(&target, slug))
        } else {
            self.link_end = format!(r#" <span class="dim">[{}]</span>"#, escape(&target));
            String::new()
        }
    }
}
