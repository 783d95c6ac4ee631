//! Joins the pages in `deploy/docs` into `manual.html`, in the order of their table of contents.

mod contents;
mod links;
mod page;

use std::error::Error;
use std::fmt::Write as _;
use std::path::Path;
use std::{env, fs};

/// The manual's directory. All paths in this script are relative to the repository root.
const DIRECTORY: &str = "deploy/docs/";
const INDEX: &str = "deploy/docs/README.md";
const STYLES: &str = concat!(include_str!("../../../node/console/assets/console.css"), include_str!("manual.css"));

type Result<T> = std::result::Result<T, Box<dyn Error>>;

fn main() -> Result<()> {
    let index = read_text(INDEX)?;
    let mut navigation = String::new();
    let mut targeted_entries = Vec::new();
    let mut pages = page::render(INDEX, &index)?;
    for part in contents::parse(&index) {
        writeln!(navigation, "<div><p>{}</p>", part.title)?;
        for entry in part.entries {
            let id = links::anchor(&entry.path, "");
            writeln!(navigation, r##"<a href="#{id}">{}</a>"##, entry.title)?;
            targeted_entries.push(format!("body:has([id='{id}']:target, [id='{id}'] :target) .side [href='#{id}']"));
            pages += &page::render(&entry.path, &read_text(&entry.path)?)?;
        }
        writeln!(navigation, "</div>")?;
    }
    let html = format!(
        include_str!("layout.html"),
        version = env!("CARGO_PKG_VERSION"),
        styles = STYLES.replace(".targeted-entry", &targeted_entries.join(",\n")),
        navigation = navigation,
        pages = pages,
    );
    Ok(fs::write(Path::new(&env::var("OUT_DIR")?).join("manual.html"), html)?)
}

/// Reads a file, and tells Cargo to run this script again when the file changes.
#[allow(clippy::print_stdout, reason = "Cargo reads instructions from standard output")]
fn read(path: &str) -> Result<Vec<u8>> {
    println!("cargo::rerun-if-changed=../../../{path}");
    fs::read(Path::new("../../..").join(path)).map_err(|error| format!("cannot read {path}: {error}").into())
}

fn read_text(path: &str) -> Result<String> {
    String::from_utf8(read(path)?).map_err(|_| format!("{path} is not UTF-8").into())
}
