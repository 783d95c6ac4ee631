//! Reads the times of the tests from nextest's JUnit report.

use std::time::Duration;

use anyhow::Result;
use xmlparser::{Token, Tokenizer};

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct TestTime {
    pub(super) binary: String,
    pub(super) name: String,
    pub(super) time: Duration,
}

pub(super) fn test_times(report: &str) -> Result<Vec<TestTime>> {
    let mut tests: Vec<TestTime> = Vec::new();
    let mut is_in_test = false;
    for token in Tokenizer::from(report) {
        match (token?, tests.last_mut()) {
            (Token::ElementStart { local, .. }, _) => {
                is_in_test = local.as_str() == "testcase";
                if is_in_test {
                    tests.push(TestTime::default());
                }
            }
            (Token::Attribute { local, value, .. }, Some(test)) if is_in_test => match local.as_str() {
                "classname" => test.binary = value.to_string(),
                "name" => test.name = value.to_string(),
                "time" => test.time = Duration::try_from_secs_f64(value.parse()?)?,
                _ => {}
            },
            _ => {}
        }
    }
    Ok(tests)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_of_suites_and_failed_attempts_are_ignored() {
        let report = r#"<?xml version="1.0" encoding="UTF-8"?>
            <testsuites name="nextest-run" time="9.0">
                <testsuite name="state">
                    <testcase name="a::b" classname="state" time="1.500"><flakyFailure time="7.0"/></testcase>
                </testsuite>
                <testsuite name="empty" time="0.5"></testsuite>
            </testsuites>"#;

        let expected = TestTime { binary: "state".into(), name: "a::b".into(), time: Duration::from_millis(1_500) };
        assert_eq!(test_times(report).unwrap(), [expected]);
    }
}
