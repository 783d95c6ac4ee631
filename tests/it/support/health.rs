//! Follows the advice of `conclave cluster health`: waits for a finding, runs its command as printed, and sees it clear.

use std::path::Path;

use regex::Regex;
use serde_json::Value;
use testkit::{Cluster, Program, WAIT_TIMEOUT, until};

/// Builds a bare `conclave` command from any fixture.
pub(crate) const NO_ARGUMENTS: [&str; 0] = [];

/// Holds a `conclave` command with connection settings and no arguments.
#[derive(Clone)]
pub(crate) struct Health(pub(crate) Program);

impl Health {
    pub(crate) fn of(cluster: &Cluster) -> Self {
        Self(cluster.conclave(NO_ARGUMENTS).in_directory(cluster.dir()))
    }

    /// Runs the checks once, and asserts that the exit code matches the findings.
    pub(crate) fn findings(&self) -> Vec<Value> {
        findings(&self.0.clone().args(["cluster", "health", "--output", "json"]))
    }

    /// Waits for a finding of `check` whose message contains `text`.
    #[track_caller]
    pub(crate) fn expect(&self, check: &str, text: &str) -> Finding {
        self.expect_with(&[], check, text)
    }

    /// Like [`Self::expect`], with more options for `cluster health`.
    #[track_caller]
    pub(crate) fn expect_with(&self, options: &'static [&str], check: &str, text: &str) -> Finding {
        let json = self.wait(options, &format!("`{check}`: {text}"), |all| {
            all.iter().find(|it| matches(it, check, text)).cloned()
        });
        Finding { health: self.clone(), options, json, text: text.to_owned(), has_cleared: false }
    }

    #[track_caller]
    fn wait<T>(&self, options: &[&str], what: &str, select: impl Fn(&[Value]) -> Option<T>) -> T {
        let mut last = Vec::new();
        let selected = until(what, WAIT_TIMEOUT, || {
            last = findings(&self.0.clone().args(["cluster", "health", "--output", "json"]).args(options));
            Ok(select(&last))
        });
        selected.map_err(|error| error.context(Value::from(last))).unwrap()
    }
}

/// Dropping a finding without calling [`Self::clears`] fails the test.
pub(crate) struct Finding {
    pub(crate) json: Value,
    health: Health,
    options: &'static [&'static str],
    text: String,
    has_cleared: bool,
}

impl Finding {
    /// Returns the printed command that matches `template`, in which `{}` stands for any text.
    ///
    /// `source` names the file in `crates/features/health/src/checks` that prints the command. Both arguments must be literals,
    /// because the coverage test reads them.
    #[track_caller]
    pub(crate) fn printed(&self, source: &str, template: &str) -> Printed {
        let pattern = template.split("{}").map(regex::escape).collect::<Vec<_>>().join(".*");
        let pattern = Regex::new(&format!("^{pattern}$")).unwrap();
        let in_action = self.json["action"].as_str().unwrap().split('`');
        let line = self.json["command"].as_str().into_iter().chain(in_action).find(|line| pattern.is_match(line));
        let Some(line) = line else { panic!("{source} does not print `{template}`: {}", self.json) };
        Printed { conclave: self.health.0.clone(), line: line.to_owned() }
    }

    /// Waits until the cluster has a quorum and no longer reports the finding.
    #[track_caller]
    pub(crate) fn clears(mut self) {
        let check = self.json["check"].as_str().unwrap();
        let remains = |it: &Value| it["check"] == "quorum" || matches(it, check, &self.text);
        self.health.wait(self.options, &format!("`{check}` to clear"), |all| (!all.iter().any(remains)).then_some(()));
        self.has_cleared = true;
    }
}

impl Drop for Finding {
    fn drop(&mut self) {
        assert!(self.has_cleared || std::thread::panicking(), "the test never saw this finding clear: {}", self.json);
    }
}

/// A command line from a finding.
#[must_use]
pub(crate) struct Printed {
    conclave: Program,
    line: String,
}

impl Printed {
    /// Replaces a placeholder.
    pub(crate) fn with(self, placeholder: &str, value: impl AsRef<Path>) -> Self {
        Self { line: self.line.replace(placeholder, value.as_ref().to_str().unwrap()), ..self }
    }

    /// Returns the command, with its words split by a real shell.
    pub(crate) fn program(self) -> Program {
        let script = format!("printf '%s\\n' {}", self.line.strip_prefix("conclave ").unwrap());
        self.conclave.args(succeed(Program::new("/bin/sh", Path::new("/")).args(["-c", &script])).lines())
    }

    /// Runs the command, and returns its output.
    #[track_caller]
    pub(crate) fn run(self) -> String {
        succeed(self.program())
    }

    /// Performs the equivalent of a command that needs systemd, which does not manage the nodes of a test.
    pub(crate) fn emulate(self, equivalent: impl FnOnce()) {
        assert!(!self.line.starts_with("conclave "), "run `{}` itself", self.line);
        equivalent();
    }
}

/// Runs `cluster health --output json`, and asserts that its exit code matches its findings.
pub(crate) fn findings(health: &Program) -> Vec<Value> {
    let output = health.run().unwrap();
    let report: Value = serde_json::from_str(&output.stdout).unwrap_or_else(|_| panic!("{}", output.stderr));
    let findings = report["findings"].as_array().unwrap().clone();
    let has_unknown_item = report["unknown"].as_array().is_some_and(|items| !items.is_empty());
    let healthy = !has_unknown_item && findings.iter().all(|finding| finding["severity"] != "problem");
    assert_eq!((output.code, report["healthy"].as_bool()), (Some(i32::from(!healthy)), Some(healthy)), "{report}");
    findings
}

/// Requests a node's metrics once.
pub(crate) fn scrape(home: &Path, address: &str, ca: &Path) {
    let url = format!("https://{address}/metrics");
    succeed(Program::new("/usr/bin/curl", home).args(["-fsS", &url, "--cacert"]).args([ca]));
}

#[track_caller]
pub(crate) fn succeed(program: Program) -> String {
    program.run().unwrap().ignoring_audit_gaps().success().unwrap()
}

fn matches(finding: &Value, check: &str, text: &str) -> bool {
    finding["check"] == check && finding["message"].as_str().unwrap().contains(text)
}
