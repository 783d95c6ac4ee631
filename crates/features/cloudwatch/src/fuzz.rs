//! Targets for `tests/fuzz`. They check that any input a parser accepts can be evaluated without a panic.

use state::{AlarmState, NoticeText};
use types::{AccountId, Namespace, Region, Steps};

use crate::{FilterPolicy, Pattern, Rule, Text};

/// Parses the first line as a filter pattern, and matches the rest against it.
pub fn filter_pattern(input: &[u8]) {
    let input = String::from_utf8_lossy(input);
    let (pattern, event) = input.split_once('\n').unwrap_or((&input, ""));
    let _either = Pattern::parse(pattern).map(|pattern| pattern.check_against_records());
    if let Some(pattern) = Pattern::parse_stored(pattern) {
        let _either = pattern.matches(&Text::new(event), &Steps::default());
    }
}

/// Parses an alarm rule, and evaluates it with all children in the same state.
///
/// # Panics
/// If the evaluation of a single rule exceeds a request's budget.
pub fn alarm_rule(input: &[u8]) {
    let account = AccountId::from_number(123_456_789_012).expect("twelve digits");
    let home = Namespace { account, region: Region::parse("us-east-1").expect("a valid region") };
    if let Ok(rule) = Rule::parse(&String::from_utf8_lossy(input), &home) {
        for state in [None, Some(AlarmState::Ok), Some(AlarmState::Alarm)] {
            assert!(rule.holds(&vec![state; rule.children().len()], &Steps::default()).is_ok());
        }
        let _either = rule.contradiction(&Steps::default());
    }
}

/// Parses the first line as a filter policy, and matches the rest against it as a message body.
pub fn filter_policy(input: &[u8]) {
    let input = String::from_utf8_lossy(input);
    let (policy, message) = input.split_once('\n').unwrap_or((&input, ""));
    if let Some(policy) = FilterPolicy::parse_stored(policy) {
        let notice = NoticeText { id: "".into(), subject: None, message: message.into(), attributes: Vec::new() };
        for filters_body in [true, false] {
            let _either = policy.matches_message(&notice, filters_body, &Steps::default());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    #[test]
    fn corpora_are_evaluated_or_rejected() {
        let run = |corpus: &str, target: fn(&[u8])| {
            let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/fuzz/corpus").join(corpus);
            let files: Vec<_> = fs::read_dir(directory).unwrap().collect();
            assert!(!files.is_empty());
            for file in files {
                target(&fs::read(file.unwrap().path()).unwrap());
            }
        };
        run("filter_pattern", super::filter_pattern);
        run("alarm_rule", super::alarm_rule);
        run("filter_policy", super::filter_policy);
    }
}
