//! `junit.xml`: one test case for each guarantee, and one for the user's command.
//!
//! An inconclusive guarantee is an `error`, because CI systems count a skipped test as a pass.

use std::io::{self, Write};

use super::{Report, Verdict};

#[derive(Debug)]
struct Case<'a> {
    name: &'a str,
    verdict: Verdict,
    message: &'a str,
    details: String,
}

pub(super) fn write(report: &Report, out: &mut impl Write) -> io::Result<()> {
    let cases = cases(report);
    let count = |verdict| cases.iter().filter(|case| case.verdict == verdict).count();
    let tests = cases.len();
    let failures = count(Verdict::Violated);
    let errors = count(Verdict::Inconclusive);
    let time = report.run.duration.as_secs_f64();
    let totals = format!(r#"tests="{tests}" failures="{failures}" errors="{errors}" time="{time:.3}""#);
    writeln!(out, r#"<?xml version="1.0" encoding="UTF-8"?>"#)?;
    writeln!(out, "<testsuites {totals}>")?;
    writeln!(out, r#"  <testsuite name="conclave chaos {}" {totals}>"#, escape(&report.run.mode))?;
    for case in &cases {
        let message = escape(case.message);
        let details = escape(&case.details);
        writeln!(out, r#"    <testcase classname="conclave.chaos" name="{}">"#, escape(case.name))?;
        let element = if case.verdict == Verdict::Violated { "failure" } else { "error" };
        let kind = case.verdict;
        match case.verdict {
            Verdict::Held => writeln!(out, "      <system-out>{message}</system-out>")?,
            _ => writeln!(out, r#"      <{element} type="{kind}" message="{message}">{details}</{element}>"#)?,
        }
        writeln!(out, "    </testcase>")?;
    }
    writeln!(out, "  </testsuite>\n</testsuites>")
}

fn cases(report: &Report) -> Vec<Case<'_>> {
    let guarantees = report.guarantees.iter().map(|guarantee| {
        let lines = [&guarantee.summary].into_iter().chain(&guarantee.evidence).chain(&report.run.replay);
        let details = lines.map(String::as_str).collect::<Vec<_>>().join("\n");
        Case { name: &guarantee.name, verdict: guarantee.verdict, message: &guarantee.summary, details }
    });
    let nothing = report.guarantees.is_empty().then(|| Case {
        name: "guarantees",
        verdict: Verdict::Inconclusive,
        message: "No guarantee was checked.",
        details: String::new(),
    });
    let command = report.command.as_ref().map(|command| Case {
        name: "command",
        verdict: if command.succeeded() { Verdict::Held } else { Verdict::Violated },
        message: &command.description,
        details: command.command.clone(),
    });
    guarantees.chain(nothing).chain(command).collect()
}

/// Escapes markup, and replaces the characters that XML does not allow.
fn escape(text: &str) -> String {
    let is_forbidden = |c: char| c.is_control() && c != '\n' || matches!(c, '\u{fffe}' | '\u{ffff}');
    let text = text.replace(is_forbidden, "\u{fffd}");
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}
