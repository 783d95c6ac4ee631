//! Man pages, generated from the command tree. `cargo xtask dist` packages them.

use std::fs;
use std::path::Path;

use anyhow::Context;
use clap::{ArgAction, Command};
use clap_mangen::Man;
use clap_mangen::roff::{Roff, roman};
use cli::connection::HEADING;

use super::{help, tree};

/// Writes one page per visible command, such as `conclave-secret-get.1`, into `dir`.
pub(crate) fn write(dir: &Path) -> anyhow::Result<()> {
    fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
    // Avoid `help::command()`, because clap_mangen omits the descriptions of options that `-h` hides.
    let mut root = tree().disable_help_subcommand(true);
    root.build();
    write_tree(&root, "", dir)
}

fn write_tree(command: &Command, words: &str, dir: &Path) -> anyhow::Result<()> {
    let man = Man::new(command.clone().override_usage(synopsis(command)))
        .source(concat!("Conclave ", env!("CARGO_PKG_VERSION")))
        .manual("Conclave");
    // roff would drop an empty date and shift the other header fields.
    let man = man.date("\"\"");
    // Disable hyphenation, which would split flags and variable names across lines.
    let mut page = b".nr HY 0\n.nh\n".to_vec();
    man.render(&mut page)?;
    page.extend(examples_section(help::examples(words)).into_bytes());
    let path = dir.join(man.get_filename());
    fs::write(&path, page).with_context(|| format!("cannot write {}", path.display()))?;

    for subcommand in command.get_subcommands().filter(|subcommand| !subcommand.is_hide_set()) {
        write_tree(subcommand, format!("{words} {}", subcommand.get_name()).trim_start(), dir)?;
    }
    Ok(())
}

/// Returns the usage line with the command's own options spelled out. clap_mangen's synopsis would omit their values.
fn synopsis(command: &Command) -> String {
    let usage = command.clone().render_usage().to_string();
    let is_shown = |long: &str| usage.split([' ', '<', '>', '|']).any(|word| word.strip_prefix("--") == Some(long));
    let mut options = String::new();
    for option in command.get_arguments() {
        let is_general = option.get_help_heading() == Some(HEADING) || matches!(option.get_action(), ArgAction::Help);
        if !is_general && !option.is_hide_set() && option.get_long().is_some_and(|long| !is_shown(long)) {
            options += &format!("[{option}] ");
        }
    }
    usage.trim_start_matches("Usage:").replace("[OPTIONS]", &format!("{options}[OPTIONS]"))
}

fn examples_section(examples: &[&str]) -> String {
    if examples.is_empty() {
        return String::new();
    }
    let mut roff = Roff::new();
    // No-fill mode keeps the line breaks.
    roff.control("SH", ["EXAMPLES"]).control("nf", []);
    for line in examples.iter().flat_map(|example| example.lines()) {
        roff.text([roman(line)]);
    }
    roff.control("fi", []).render()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count_visible(command: &Command) -> usize {
        1 + command.get_subcommands().filter(|command| !command.is_hide_set()).map(count_visible).sum::<usize>()
    }

    #[test]
    fn every_visible_command_has_its_own_page() {
        let dir = tempfile::tempdir().unwrap();
        write(dir.path()).unwrap();
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), count_visible(&tree()));
        let page = fs::read_to_string(dir.path().join("conclave-secret-get.1")).unwrap();
        for expected in [".SH SYNOPSIS", "CONCLAVE_ENDPOINTS", ".SH EXAMPLES", "conclave secret get prod/db"] {
            assert!(page.contains(expected), "no {expected} in {page}");
        }
        let synopsis = page.split(".SH ").find(|section| section.starts_with("SYNOPSIS")).unwrap();
        assert!(synopsis.contains("field <KEY>]") && synopsis.contains("<SECRET_ID>"), "{synopsis}");
    }
}
