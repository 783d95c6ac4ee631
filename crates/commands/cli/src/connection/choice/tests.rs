use super::*;
use crate::connection::testing::{facts, options};

/// Returns the name of the chosen login, `shell`, or the error.
fn cluster(line: &str, variables: &str, file: &str, logins: &str) -> String {
    facts(variables, file, logins, |facts| match choose(&options(line), None, facts) {
        Ok(choice) => choice.source.login_name().unwrap_or("shell").to_owned(),
        Err(problem) => format!("error: {problem}"),
    })
}

#[test]
fn highest_source_chooses_the_cluster() {
    for (line, variables, file, logins, expected) in [
        ("--cluster a", "CONCLAVE_CLUSTER=b CONCLAVE_ENDPOINTS=x:1", "cluster = 'b'", "a b", "a"),
        ("--cluster a:1", "", "", "a b", "a"),
        ("--cluster a", "", "unreadable", "a b", "a"),
        ("--endpoints x:1", "CONCLAVE_CLUSTER=b", "cluster = 'b'", "a b", "shell"),
        ("", "CONCLAVE_CLUSTER=a", "cluster = 'b'", "a b", "a"),
        ("", "CONCLAVE_CLUSTER=a CONCLAVE_ENDPOINTS=x:1,https://A:1", "", "a b", "a"),
        ("", "CONCLAVE_CLUSTER=a aws=set", "", "a b", "a"),
        ("", "aws=set", "cluster = 'b'", "a b", "b"),
        ("", "CONCLAVE_ENDPOINTS=b:1", "cluster = 'b'", "a b", "b"),
        ("", "CONCLAVE_ENDPOINTS=x:1", "cluster = 'ci'", "a", "shell"),
        ("", "CONCLAVE_ENDPOINTS=x:1", "", "a", "shell"),
        ("", "aws=set", "", "a b", "shell"),
        ("", "CONCLAVE_CLUSTER= CONCLAVE_ENDPOINTS=", "environment = 'dev'", "a", "a"),
        ("", "", "", "", "shell"),
    ] {
        assert_eq!(cluster(line, variables, file, logins), expected, "{line} {variables} {file}");
    }
}

#[test]
fn unusable_source_never_falls_through() {
    for (line, variables, file, logins, expected) in [
        ("--cluster prdo", "CONCLAVE_ENDPOINTS=x:1", "", "prod", "did you mean prod?"),
        ("--cluster=", "CONCLAVE_ENDPOINTS=x:1", "", "a", "--cluster is empty"),
        ("--endpoints=", "", "", "a", "--endpoints is empty"),
        ("--cluster a --project x", "", "unreadable", "a", "unreadable"),
        ("", "CONCLAVE_CLUSTER=a CONCLAVE_ENDPOINTS=b:1", "", "a b", "CONCLAVE_CLUSTER names the cluster a at a:1"),
        ("", "CONCLAVE_CLUSTER=gone CONCLAVE_ENDPOINTS=a:1", "", "a", "no cluster named gone"),
        ("", "CONCLAVE_ENDPOINTS=b:1", "cluster = 'a'", "a b", ".conclave.toml names the cluster a at a:1"),
        ("", "CONCLAVE_ENDPOINTS=b:1", "cluster = 'corrupt'", "corrupt", "cannot parse"),
        ("", "aws=set", "cluster = 'acme'", "a", "with `--cluster acme` added"),
        ("", "CONCLAVE_ENDPOINTS=a:1", "unreadable", "a", "unreadable"),
        ("", "aws=invalid", "", "a", "AWS settings"),
        ("", "", "", "a b", "(a, b): select one with --cluster"),
    ] {
        let result = cluster(line, variables, file, logins);
        assert!(result.starts_with("error: "), "{line} {variables} {file}: {result}");
        assert!(result.contains(expected), "{result}");
    }
}

#[test]
fn aws_region_does_not_override_a_login() {
    for (line, variables, expected) in [
        ("", "AWS_REGION=us", None),
        ("", "CONCLAVE_REGION=us", Some("us")),
        ("--region eu", "CONCLAVE_REGION=us", Some("eu")),
        ("--cluster a", "CONCLAVE_REGION=us", None),
    ] {
        let choice = facts(variables, "", "a", |facts| choose(&options(line), None, facts)).unwrap();
        assert_eq!(choice.region.as_deref(), expected, "{line} {variables}");
    }
}

#[test]
fn highest_source_chooses_the_environment() {
    for (option, variables, file, expected) in [
        (Some("option"), "CONCLAVE_ENVIRONMENT=variable", "environment = 'file'", Some("option")),
        (None, "CONCLAVE_ENVIRONMENT=variable", "environment = 'file'", Some("variable")),
        (None, "CONCLAVE_ENVIRONMENT=", "environment = 'file'", Some("file")),
        (None, "", "", None),
    ] {
        let choice = facts(variables, file, "a", |facts| choose(&options(""), option, facts)).unwrap();
        assert_eq!(choice.environment.map(|it| it.name).as_deref(), expected);
    }
}
