//! A preloaded AWS CLI, for tests that run many commands.

use std::collections::BTreeMap;

use anyhow::Result;
use parking_lot::Mutex;
use serde_json::json;

use crate::cluster::Cluster;
use crate::interactive::JsonLinesProcess;
use crate::process::ProcessOutput;
use crate::provision::source_root;

/// The AWS CLI, loaded once. Each command runs in a fork of the loaded process, because loading takes longer than most
/// commands. [`Cluster::aws`] starts the CLI the way users do.
#[derive(Debug)]
pub struct AwsCli(Mutex<JsonLinesProcess>);

impl AwsCli {
    /// Loads the CLI with the cluster's environment. Fails if the CLI is not provisioned.
    pub fn start(cluster: &Cluster) -> Result<Self> {
        let script = source_root().join("tests/clients/python/aws_cli.py").display().to_string();
        Ok(Self(Mutex::new(JsonLinesProcess::start(&cluster.python(&[&script])?)?)))
    }

    /// Runs `aws ARGUMENTS` with additional environment variables.
    ///
    /// # Errors
    /// Fails only if the preloaded process has exited. The command's own exit status is in the result.
    pub fn run(&self, arguments: &[&str], variables: &[(&str, &str)]) -> Result<ProcessOutput> {
        let variables: BTreeMap<&str, &str> = variables.iter().copied().collect();
        let question = json!({"arguments": arguments, "variables": variables});
        let response = self.0.lock().call(&question)?;
        let text = |member: &str| response[member].as_str().unwrap_or_default().to_owned();
        Ok(ProcessOutput {
            command: format!("aws {}", arguments.join(" ")),
            code: response["status"].as_i64().and_then(|status| i32::try_from(status).ok()),
            stdout: text("stdout"),
            stderr: text("stderr"),
        })
    }
}
