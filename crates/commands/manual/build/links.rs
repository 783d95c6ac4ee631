//! Maps links between Markdown files to anchors within one document.

use crate::DIRECTORY;

/// Returns the anchor of a section, such as `operations/health/checks`, or of the page if `slug` is empty.
pub(crate) fn anchor(page: &str, slug: &str) -> String {
    let page = page.trim_start_matches(DIRECTORY).trim_end_matches(".md");
    if slug.is_empty() { page.to_owned() } else { format!("{page}/{slug}") }
}

/// Returns the fragment that GitHub derives from a heading, which is what the Markdown links use.
pub(crate) fn slug(heading: &str) -> String {
    let kept = heading.chars().filter(|character| character.is_alphanumeric() || " -_".contains(*character));
    kept.collect::<String>().to_lowercase().replace(' ', "-")
}

/// Resolves a relative path on `page`. An empty path refers to the page itself.
pub(crate) fn resolve(page: &str, path: &str) -> String {
    if path.is_empty() {
        return page.to_owned();
    }
    let mut components: Vec<&str> = page.split('/').collect();
    components.pop();
    for component in path.split('/').filter(|component| *component != ".") {
        if component == ".." {
            components.pop();
        } else {
            components.push(component);
        }
    }
    components.join("/")
}
