//! A long-running boto3 program as a developer deploys it: a web identity, a read grant and the SDK's default retries.

use std::collections::BTreeMap;
use std::fs;

use jiff::Timestamp;
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::{JsonLinesProcess, Program, tool};

use super::python::script;
use super::token_signer::TokenSigner;

/// The cluster stores this issuer's keys, and never contacts it.
const ISSUER: &str = "https://pods.invalid";

/// The role and the token that pods share.
pub(crate) struct ServiceAccount {
    program: Program,
    _home: TempDir,
}

impl ServiceAccount {
    /// Creates a role that may read `secret`. `access` is an administrator's `conclave access` command.
    pub(crate) fn create(access: &Program, secret: &str, environment: &BTreeMap<String, String>) -> Self {
        let home = tempfile::tempdir().unwrap();
        let signer = TokenSigner::new();
        let jwks = home.path().join("jwks");
        fs::write(&jwks, signer.jwks()).unwrap();
        let add = access.clone().args(["add-service", "pod", "--issuer", ISSUER, "--subject", "pod", "--jwks"]);
        let added = add.args([jwks]).args(["--output", "json"]).run().unwrap().json().unwrap();
        access.clone().args(["grant", secret, "--to", "pod"]).run().unwrap().success().unwrap();

        let expires = Timestamp::now().as_second() + 3_600;
        let claims = json!({"iss": ISSUER, "sub": "pod", "aud": added["audience"], "exp": expires});
        let token = home.path().join("token");
        fs::write(&token, signer.sign(&claims)).unwrap();
        let program = Program::new(tool("python").unwrap(), home.path()).args([script("read_on_demand.py")]).envs([
            ("AWS_ROLE_ARN", added["environment"]["AWS_ROLE_ARN"].as_str().unwrap()),
            ("AWS_WEB_IDENTITY_TOKEN_FILE", token.to_str().unwrap()),
            ("AWS_CA_BUNDLE", &environment["AWS_CA_BUNDLE"]),
            ("AWS_DEFAULT_REGION", &environment["AWS_REGION"]),
            ("AWS_EC2_METADATA_DISABLED", "true"),
        ]);
        Self { program, _home: home }
    }

    /// Starts a pod that connects to `address`, and has `name` in its user agent.
    pub(crate) fn start_pod(&self, name: &str, address: &str) -> Pod {
        let endpoints = ["AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_STS"].map(|key| (key, format!("https://{address}")));
        let program = self.program.clone().envs(endpoints).envs([("AWS_SDK_UA_APP_ID", name)]);
        Pod(JsonLinesProcess::start(&program).unwrap())
    }
}

pub(crate) struct Pod(JsonLinesProcess);

impl Pod {
    /// Returns the secret's value, or an object with the `error`.
    pub(crate) fn read(&mut self, secret: &str) -> Value {
        self.0.call(&json!(secret)).unwrap()
    }
}
