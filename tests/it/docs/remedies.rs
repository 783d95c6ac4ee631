//! Runs the commands of all health findings and alert remedies with an operator's login, unless their text says that
//! they need root or an administrator.

use std::collections::BTreeSet;
use std::fs;

use regex::Regex;
use testkit::provision::source_root;
use testkit::{Cluster, Program};

use crate::operations::health_fixes::coverage::printed_commands;
use crate::support::health::succeed;
use crate::support::operator_login::log_in_as_operator;

/// Commands that are restricted like those of [`health::required_caller`], but that no finding prints.
const RESTRICTED: &[&str] = &[
    "access grant",
    "alarm put",
    "iam oidc-provider set-keys",
    "iam revoke-sessions",
    "operator issue-root",
    "operator rotate-root",
    "rotator test",
    "secret restore",
    "secret set",
];

/// Commands that use no login.
const LOCAL: &[&str] = &["backup check", "init", "join", "server"];

/// What to run for a command that the text abbreviates, or that would not exit.
const SUBSTITUTES: &[(&str, &str)] = &[
    ("audit", "audit lookup"),
    ("audit tail", "audit lookup"),
    ("audit tail --all-accounts", "audit lookup --all-accounts"),
    ("cluster set-quota", "cluster set-quota stored-bytes 100000000"),
    ("policy explain", "policy explain --principal anna --action secretsmanager:GetSecretValue --resource prod/db"),
    ("policy lint", "policy lint --from-file policy.json"),
    ("policy replay", "policy replay --policy new.json --user billing --since 30d"),
];

/// Values for placeholders, in the order of replacement.
const VALUES: &[(&str, &str)] = &[
    ("--region {}", "--region us-east-1"),
    ("--status {}", "--status failing"),
    ("--since {} --until {}", "--since 2h --until 1h"),
    ("set-quota {} BYTES", "set-quota stored-bytes {}"),
    ("stored-bytes {}", "stored-bytes 100000000"),
    ("{}", "99"),
    ("remove-node 99", "remove-node 99 --yes"),
    ("NAME", "prod/db"),
    ("prod/app", "prod/db"),
    ("my-twitter-api-key", "prod/db"),
    ("DIR", "$HOME"),
    ("KEY_ID", "AKIAIOSFODNN7EXAMPLE"),
    ("ARN", "arn:aws:iam::123456789012:oidc-provider/example.com"),
    ("2027-", "2020-"),
];

/// Commands that are authorized, but may then fail on the test's cluster, with a part of their output.
const EXPECTED_FAILURES: &[(&str, &str)] = &[
    ("audit lookup --since 2020", "covers only the last 90 days"),
    ("cluster health", "unhealthy"),
    ("cluster join-token revoke", "no join token"),
    ("cluster transfer-leader", "no other voter"),
    ("policy replay", "was not tested"),
];

/// Changes the cluster's quotas and backup schedule.
pub(crate) fn follow_as_operator(cluster: &Cluster) {
    let home = tempfile::tempdir().unwrap();
    let policy =
        r#"{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "kms:ListKeys", "Resource": "*"}}"#;
    for (user, file) in [("anna", "policy.json"), ("billing", "new.json")] {
        succeed(cluster.conclave(["iam", "create-user", user]));
        fs::write(home.path().join(file), policy).unwrap();
    }
    succeed(cluster.conclave(["secret", "create", "prod/db"]).stdin("value"));
    let operator = log_in_as_operator(cluster, home.path(), cluster.variable("CONCLAVE_ENDPOINTS").unwrap());
    assert!(operator.args(["secret", "get", "prod/db"]).run().unwrap().stderr.contains("explicit deny"));

    let mut commands = printed_commands();
    commands.extend(remedies().iter().flat_map(|text| commands_in(text)));
    commands.retain(|command| !is_restricted(command));
    let arguments = commands.iter().filter_map(|command| command.strip_prefix("conclave "));
    let runnable: BTreeSet<String> = arguments.filter(|it| !starts_with_any(it, LOCAL)).map(complete).collect();
    assert!(runnable.len() > 30, "commands were overlooked: {runnable:#?}");
    let shell = Program::new("/bin/sh", home.path()).in_directory(home.path());
    let shell = shell.envs([("PATH", cluster.provision().binary().parent().unwrap())]);
    // In this order, the backup schedule is set before it is listed.
    let failures: Vec<String> = runnable.iter().rev().filter_map(|it| failure(shell.clone(), it)).collect();
    assert!(failures.is_empty(), "the operator cannot run these:\n{}", failures.join("\n"));
}

#[test]
fn remedies_say_when_an_operator_cannot_follow_them() {
    let names_caller = Regex::new(r"(?i)as\s+root|an\s+administrator|operator\s+directory").unwrap();
    let silent = remedies().into_iter().filter(|text| !names_caller.is_match(text));
    let restricted: Vec<String> = silent.flat_map(|text| commands_in(&text)).filter(|it| is_restricted(it)).collect();
    assert!(restricted.is_empty(), "say \"as root\" or \"as an administrator\" for {restricted:#?}");
}

fn failure(shell: Program, arguments: &str) -> Option<String> {
    let ended = shell.args(["-c", &format!("conclave {arguments}")]).run().unwrap();
    let output = format!("{}{}", ended.stdout, ended.stderr);
    let is_expected =
        EXPECTED_FAILURES.iter().any(|(start, part)| arguments.starts_with(start) && output.contains(part));
    let has_passed = (ended.code == Some(0) || is_expected) && !ended.stderr.contains("not authorized");
    (!has_passed).then(|| format!("$ conclave {arguments}\n{output}"))
}

fn is_restricted(command: &str) -> bool {
    health::required_caller(&command.replace("{}", "")).is_some()
        || starts_with_any(command.trim_start_matches("conclave "), RESTRICTED)
}

fn starts_with_any(arguments: &str, commands: &[&str]) -> bool {
    commands.iter().any(|command| arguments.starts_with(command))
}

fn complete(arguments: &str) -> String {
    let arguments = SUBSTITUTES.iter().find(|(shown, _)| *shown == arguments).map_or(arguments, |(_, run)| run);
    VALUES.iter().fold(arguments.to_owned(), |text, (placeholder, value)| text.replace(placeholder, value))
}

/// Returns each alert's summary, its row in the manual, and the sections that the row links to.
fn remedies() -> Vec<String> {
    let mut texts = summaries();
    let link = Regex::new(r"\]\(([^)#]*)#?([^)]*)\)").unwrap();
    for row in page("alerts.md").lines().filter(|line| line.starts_with("| `Conclave")) {
        texts.push(row.to_owned());
        for (_, [file, anchor]) in link.captures_iter(row).map(|found| found.extract()) {
            // A link to a whole page is background reading.
            if !anchor.is_empty() {
                texts.push(section(if file.is_empty() { "alerts.md" } else { file }, anchor));
            }
        }
    }
    texts
}

/// Returns the summaries of the alert rules, with their commands in backticks.
fn summaries() -> Vec<String> {
    let rules = one_line(&fs::read_to_string(source_root().join("deploy/observability/rules.yml")).unwrap());
    let command = Regex::new(r"(conclave [a-z].*?)(\.|,| to | for )").unwrap();
    rules.split("- alert:").skip(1).map(|alert| command.replace_all(alert, "`$1`$2").into_owned()).collect()
}

fn page(file: &str) -> String {
    fs::read_to_string(source_root().join("deploy/docs/reference").join(file)).unwrap()
}

fn section(file: &str, anchor: &str) -> String {
    let letters = |text: &str| text.to_lowercase().replace(|c: char| !c.is_alphanumeric(), "");
    let page = page(file);
    let found = page.split("\n##").find(|section| letters(section.lines().next().unwrap()) == letters(anchor));
    found.unwrap_or_else(|| panic!("{file} has no section {anchor}")).to_owned()
}

/// Returns the commands in backticks and in code blocks.
fn commands_in(text: &str) -> Vec<String> {
    let command = Regex::new(r"(?m)`(conclave\s[^`]+)`|^ *(?:\$ )?(conclave [^#\n]+)").unwrap();
    command.captures_iter(&text.replace("\\\n", "")).map(|found| one_line(found.extract::<1>().1[0])).collect()
}

fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}
