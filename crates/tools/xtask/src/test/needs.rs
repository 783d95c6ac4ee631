//! Parses the needs that a test declares, as in `#[ignore = "cluster, postgres, heavy"]`.
//!
//! They alone decide which tier runs the test, with which tools, and how nextest schedules it. `tests/README.md`
//! describes them for the authors of tests.

use anyhow::{Context, Result, ensure};

use super::subjects::{SUBJECTS, Subject};
use super::tools::TOOLS;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Need {
    /// The test runs the `conclave` binary.
    Cluster,
    /// The name of an entry in [`TOOLS`].
    Tool(&'static str),
    /// The test is a measurement, which is meaningless with a debug build.
    ReleaseBuild,
    /// The test also runs the binary of the previous release.
    PreviousRelease,
    /// `cargo xtask release-check python` repeats the test with other interpreters.
    PythonVersions,
    /// The test belongs to the default tier, whose cluster tests share one process and have no example programs.
    Essential,
    /// The test pins a document, a message or an exit code.
    Contract,
    /// The test is expensive, so CI runs it only after a change that can affect its subject.
    OnChange(&'static Subject),
    /// The test's tool is too large for CI, so only `cargo xtask release-check tools` and `--all` run it.
    ReleaseCheck,
    /// The test serves hundreds of clients within request deadlines, or a busy neighbor could depose its leader.
    Exclusive,
    /// The test generates continuous load, traces every sync or runs a browser.
    Heavy,
    /// The test takes long and mostly waits, so it must not be the last to start.
    Slow,
    /// The test can exceed the usual timeout.
    VerySlow,
    /// The test drives a browser or a third-party program, which can time out on a busy machine.
    Retry,
}

const KEYWORDS: [(&str, Need); 12] = [
    ("cluster", Need::Cluster),
    ("release-build", Need::ReleaseBuild),
    ("previous-release", Need::PreviousRelease),
    ("python-versions", Need::PythonVersions),
    ("essential", Need::Essential),
    ("contract", Need::Contract),
    ("release-check", Need::ReleaseCheck),
    ("exclusive", Need::Exclusive),
    ("heavy", Need::Heavy),
    ("slow", Need::Slow),
    ("very-slow", Need::VerySlow),
    ("retry", Need::Retry),
];

impl Need {
    pub(super) fn is_tool(&self) -> bool {
        matches!(self, Self::Tool(_))
    }

    pub(super) fn subject(&self) -> Option<&'static Subject> {
        if let Self::OnChange(subject) = self { Some(subject) } else { None }
    }
}

/// Parses a comma-separated list of needs, and rejects the combinations that no tier could honor.
pub(super) fn parse(list: &str) -> Result<Vec<Need>> {
    let needs: Vec<Need> = list.split(',').map(|word| parse_word(word.trim())).collect::<Result<_>>()?;
    let has_tool = needs.iter().any(Need::is_tool);
    ensure!(has_tool || needs.contains(&Need::Cluster), "it needs neither `cluster` nor a tool");
    ensure!(!(has_tool && needs.contains(&Need::Essential)), "an `essential` test cannot need a tool");
    if needs.iter().any(|need| need.subject().is_some()) {
        ensure!(has_tool, "`on-change` is only for tests that need a tool");
        ensure!(!needs.contains(&Need::Contract), "CI always runs a `contract` test, so it cannot have `on-change`");
    }
    Ok(needs)
}

fn parse_word(word: &str) -> Result<Need> {
    let need = vocabulary().find_map(|(name, need)| (name == word).then_some(need));
    need.with_context(|| {
        let names: Vec<String> = vocabulary().map(|(name, _)| name).collect();
        format!("{word:?} is not one of: {}", names.join(", "))
    })
}

/// Returns every need, with its spelling.
fn vocabulary() -> impl Iterator<Item = (String, Need)> {
    let keywords = KEYWORDS.into_iter().map(|(name, need)| (name.to_owned(), need));
    let tools = TOOLS.iter().map(|tool| (tool.name.to_owned(), Need::Tool(tool.name)));
    let subjects = SUBJECTS.iter().map(|subject| (format!("on-change={}", subject.name), Need::OnChange(subject)));
    keywords.chain(tools).chain(subjects)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::step::root;
    use crate::test::catalog::ignored_tests;

    #[test]
    fn list_has_keywords_and_tools() {
        assert_eq!(parse("cluster, postgres,heavy").unwrap(), [Need::Cluster, Need::Tool("postgres"), Need::Heavy]);
    }

    #[test]
    fn unknown_and_contradictory_needs_are_rejected() {
        for (list, expected) in [
            ("", r#""" is not one of"#),
            ("cluster, postgress", r#""postgress" is not one of"#),
            ("vault, on-change=nothing", r#""on-change=nothing" is not one of"#),
            ("heavy", "neither `cluster` nor a tool"),
            ("cluster, vault, essential", "cannot need a tool"),
            ("cluster, on-change=import", "only for tests that need a tool"),
            ("vault, contract, on-change=import", "cannot have `on-change`"),
        ] {
            let error = parse(list).unwrap_err().to_string();
            assert!(error.contains(expected), "{list}: {error}");
        }
    }

    #[test]
    fn every_need_is_declared_by_a_test() {
        let tests = ignored_tests().unwrap();
        for (name, need) in vocabulary() {
            assert!(tests.iter().any(|test| test.has(need)), "no test needs `{name}`, so delete it");
        }
    }

    #[test]
    fn every_keyword_is_documented() {
        let guide = fs::read_to_string(root().join("tests/README.md")).unwrap();
        for (name, _) in KEYWORDS {
            assert!(guide.contains(&format!("| `{name}` |")), "describe `{name}` in tests/README.md");
        }
    }
}
