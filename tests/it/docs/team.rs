//! Runs the pages that set up a team and a service. Each person, service and CI job has a home directory of its own,
//! and none of root's variables.

use std::fs;
use std::path::Path;

use jiff::Timestamp;
use serde_json::json;
use testkit::{Cluster, tool};

use super::overrides::{DAILY_WORK_PAGE, TEAM, TEAM_PAGE};
use super::{bash, example, run_pages};
use crate::support::github_runner::{Stdout, run_step, serve_token};
use crate::support::token_signer::TokenSigner;

/// Shell functions for the steps that the pages describe in words.
const FUNCTIONS: &str = r#"
switch_to() {
    unset ${!CONCLAVE_@} ${!AWS_@} ${!XDG_@} SSL_CERT_FILE NODE_EXTRA_CA_CERTS
    export HOME=$homes/$1 AWS_EC2_METADATA_DISABLED=true
    mkdir -p ~ && cd
}
add_person() { conclave access add-person "$@" > $homes/invitation && cat $homes/invitation; }
printed_server() { grep -oP 'conclave login \K.*(?= --user)' $homes/invitation | tr -d '"'; }
type_passwords() { sed -n 's/^One-time password: //p' $homes/invitation; echo 'correct horse'; }
"#;

/// The heading of each CI job, and the issuer and subject of its token.
const JOBS: &[(&str, &str, &str)] = &[
    ("GitLab", "https://gitlab.example.com", "project_path:acme/shop:ref_type:branch:ref:main"),
    ("GitHub", "https://token.actions.githubusercontent.com", "repo:acme@123456/shop@789012:ref:refs/tags/v1"),
];

pub(super) fn follow_pages(cluster: &Cluster) {
    let dir = tempfile::tempdir().unwrap();
    let homes = dir.path().display();
    let signer = TokenSigner::new();
    fs::write(dir.path().join("jwks"), signer.jwks()).unwrap();
    fs::write(dir.path().join("compose.yaml"), example(DAILY_WORK_PAGE, "Use Compose", "yaml")).unwrap();
    let compose = tool("compose").unwrap().join("docker-compose");
    let setup = format!("homes={homes}; cluster={}{FUNCTIONS}", cluster.dir().display());
    run_pages(TEAM, |command| {
        let command = command
            .replace("conclave access add-person", "add_person")
            .replace("conclave login", "type_passwords | conclave login")
            .replace("secrets.example.com --ca-fingerprint sha256:4f0c...", "$(printed_server)")
            .replace("https://secrets.example.com:7400", cluster.variable("AWS_ENDPOINT_URL").unwrap())
            .replace("docker compose", compose.to_str().unwrap())
            // With stored keys, the nodes never contact an issuer.
            .replace("--issuer", "--jwks $homes/jwks --issuer")
            .replace("/home/", "$homes/")
            .replace("scp ", "mkdir $homes/orders && cp ")
            .replace("orders@app1.example.com:", "$homes/orders");
        format!("{setup}{command}")
    });

    for (heading, issuer, subject) in JOBS {
        let expires = Timestamp::now().as_second() + 3_600;
        let token = signer.sign(&json!({"iss": issuer, "sub": subject, "aud": "conclave", "exp": expires}));
        let expected = if *heading == "GitHub" { "***" } else { "prod-pw" };
        assert_eq!(run_job(cluster, heading, token, &dir.path().join("alex")).trim(), expected);
    }
}

/// Runs a job's script in `checkout` with its variables. Returns its log, which has the password that it received.
fn run_job(cluster: &Cluster, heading: &str, token: String, checkout: &Path) -> String {
    let job = example(TEAM_PAGE, heading, "yaml")
        .replace("./deploy.sh", "printenv DB_PASSWORD")
        .replace("secrets.example.com:7400", cluster.variable("CONCLAVE_ENDPOINTS").unwrap());
    let settings: Vec<_> =
        job.lines().filter_map(|line| line.trim_start_matches([' ', '-']).split_once(": ")).collect();
    let (_, script) = settings.iter().find(|(key, _)| ["run", "script"].contains(key)).unwrap();
    let variables = settings.iter().copied().filter(|(key, _)| key.starts_with("CONCLAVE_") || key.starts_with("AWS_"));
    let home = tempfile::tempdir().unwrap();
    let shell = bash(home.path()).in_directory(checkout).envs(variables).args(["-ec", script]);
    if heading == "GitHub" {
        return run_step(&shell.envs(serve_token(token)), Stdout::AtOnce).1;
    }
    assert!(job.contains("CONCLAVE_ID_TOKEN: { aud: conclave }"), "{job}");
    shell.envs([("GITLAB_CI", "true"), ("CONCLAVE_ID_TOKEN", &token)]).run().unwrap().success().unwrap()
}
