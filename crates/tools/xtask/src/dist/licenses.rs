//! Collects the licenses and notices of the third-party code in the binary.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs;
use std::path::Path;

use anyhow::{Context, Result};

use super::archive;
use super::inventory::{Crate, Inventory};
use super::release::VERSION;

pub(super) const FILE_NAME: &str = "THIRD-PARTY-LICENSES.txt";
/// Prefixes of the names of license files, in lowercase.
const NAMES: [&str; 6] = ["license", "licence", "unlicense", "copying", "copyright", "notice"];

pub(super) fn text(inventory: &Inventory) -> Result<String> {
    let mut notices = format!(
        "Third-party software in Conclave {VERSION}

The binary contains the Rust {} standard library (MIT OR Apache-2.0, copyright The Rust Project
Contributors) and the crates below. Their source code is available from https://crates.io.
The license files of these crates follow the list. A crate that is published without a license file
is covered by the standard text of the license that it declares.
",
        inventory.rust_version
    );
    // Many crates ship identical texts.
    let mut texts = BTreeMap::<String, Vec<String>>::new();
    for linked in inventory.crates.iter().filter(|linked| linked.is_third_party()) {
        writeln!(notices, "\n{}\n    License: {}", linked.id, linked.license()?)?;
        linked.package.authors.iter().try_for_each(|author| writeln!(notices, "    Author: {author}"))?;
        linked.package.repository.iter().try_for_each(|url| writeln!(notices, "    Repository: {url}"))?;
        for (file, text) in license_files(linked)? {
            texts.entry(text).or_default().push(format!("{}: {file}", linked.id));
        }
    }
    let rule = "=".repeat(100);
    for (text, files) in texts {
        writeln!(notices, "\n{rule}\n{}\n{rule}\n\n{text}", files.join("\n"))?;
    }
    Ok(notices)
}

/// Returns the paths and texts of a crate's license files. Subdirectories hold those of bundled C libraries.
fn license_files(linked: &Crate) -> Result<Vec<(String, String)>> {
    let directory = linked.package.manifest_path.parent().context("a manifest has no parent")?.as_std_path();
    let read = |file: &Path| {
        let bytes = fs::read(directory.join(file))?;
        Ok((file.display().to_string(), String::from_utf8_lossy(&bytes).replace('\r', "").trim_end().to_owned()))
    };
    archive::files(directory)?.iter().filter(|file| is_license(file)).map(|file| read(file)).collect()
}

fn is_license(file: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    NAMES.iter().any(|prefix| name.starts_with(prefix)) && !name.ends_with(".rs")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn license_files_are_recognized() {
        for file in ["LICENSE-MIT", "NOTICE.txt", "zstd/COPYING", "License.md"] {
            assert!(is_license(Path::new(file)), "{file}");
        }
        assert!(!is_license(Path::new("src/notice.rs")) && !is_license(Path::new("README.md")));
    }
}
