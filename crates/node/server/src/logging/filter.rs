//! Parses the log filter strictly. A misspelled level would otherwise be taken as a module name and silence all
//! logging.

use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;
use types::edit_distance::edit_distance;
use types::report::Usage;

const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];
/// Level names from other logging systems, and their equivalents.
const LOOKALIKES: [(&str, &str); 13] = [
    ("warning", "warn"),
    ("warnings", "warn"),
    ("err", "error"),
    ("errors", "error"),
    ("fatal", "error"),
    ("critical", "error"),
    ("notice", "info"),
    ("information", "info"),
    ("verbose", "debug"),
    ("all", "trace"),
    ("none", "off"),
    ("quiet", "off"),
    ("silent", "off"),
];

/// Parses the configured filter.
///
/// # Errors
/// Returns [`Usage`] with the invalid word.
pub(crate) fn parse(text: &str) -> Result<EnvFilter, Usage> {
    let refused = |reason: String| Usage(format!("[log] filter `{text}`: {reason}"));
    text.split(',').map(str::trim).try_for_each(check_word).map_err(refused)?;
    let directives: Vec<String> = text.split(',').map(str::trim).map(at_most_debug).collect();
    EnvFilter::try_new(directives.join(",")).map_err(|error| refused(error.to_string()))
}

/// Lowers a `trace` directive to `debug`. Release builds compile out `trace` events, and the library would print a
/// warning about that.
fn at_most_debug(directive: &str) -> String {
    let level_of = |text: &str| text.parse::<LevelFilter>().ok();
    match directive.rsplit_once('=').filter(|(_, level)| !level.contains(']')) {
        Some((target, level)) if level.is_empty() || level_of(level) == Some(LevelFilter::TRACE) => {
            format!("{target}=debug")
        }
        None if level_of(directive) == Some(LevelFilter::TRACE) => "debug".to_owned(),
        // A module without a level enables all levels.
        None if level_of(directive).is_none() => format!("{directive}=debug"),
        _ => directive.to_owned(),
    }
}

fn check_word(word: &str) -> Result<(), String> {
    // The library's parser already rejects invalid levels in more complex directives.
    let is_plain = !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte));
    let small = word.to_ascii_lowercase();
    let is_level = LEVELS.contains(&small.as_str()) || small.parse::<u8>().is_ok_and(|number| number <= 5);
    if !is_plain || is_level {
        return Ok(());
    }
    if let Some((_, level)) = LOOKALIKES.iter().find(|(lookalike, _)| *lookalike == small) {
        return Err(format!("unknown level {word}: use {level}"));
    }
    // Any other word is taken as a module name.
    if LEVELS.iter().any(|level| edit_distance(&small, level) == 1) || small.parse::<u64>().is_ok() {
        return Err(format!(
            "unknown level {word}: use one of {}; for a module of that name, write `{word}=debug`",
            LEVELS.join(", ")
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trace_is_lowered_to_debug() {
        for text in ["trace", "TRACE", "5", "info,h2=trace", "h2=", "info,consensus", "[span{id=1}]", "[span]=trace"] {
            let filter = parse(text).unwrap().to_string();
            assert!(filter.contains("debug") && !filter.contains("trace"), "{text}: {filter}");
        }
        assert_eq!(parse("warn,net=info").unwrap().max_level_hint(), Some(LevelFilter::INFO));
    }

    #[test]
    fn unknown_level_is_rejected_with_suggestion() {
        for text in [
            "info",
            "WARN",
            "off",
            "0",
            "info,openraft=error",
            "consensus",
            "hyper",
            "h2,info",
            "service::door",
            "[span]=debug",
            "",
        ] {
            parse(text).unwrap_or_else(|error| panic!("{text}: {error}"));
        }
        for (text, why) in [
            ("warning", "unknown level warning: use warn"),
            ("Verbose", "unknown level Verbose: use debug"),
            ("info,critical", "unknown level critical: use error"),
            ("inof", "unknown level inof: use one of off, error, warn, info, debug, trace"),
            ("7", "unknown level 7"),
            ("info,,==", "[log] filter `info,,==`"),
            ("info,consensus=warning", "[log] filter"),
        ] {
            let rejected = parse(text).expect_err(text).to_string();
            assert!(rejected.contains(why), "{rejected}");
        }
    }
}
