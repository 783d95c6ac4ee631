//! The AWS CLI, for tests with many commands.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use anyhow::Result;
use serde_json::json;

use crate::cluster::Cluster;
use crate::interactive::Dialog;
use crate::process::Finished;
use crate::provision::source_root;

/// The program, loaded once. Each command runs in a process that is forked from the loaded one, because loading takes
/// longer than most commands. [`Cluster::aws`] starts the program as people do.
#[derive(Debug)]
pub struct AwsCli(Mutex<Dialog>);

impl AwsCli {
    /// Loads the program, with the environment of a cluster.
    ///
    /// # Errors
    /// When it is not provisioned.
    pub fn start(cluster: &Cluster) -> Result<Self> {
        let script = source_root().join("tests/clients/python/aws_cli.py").display().to_string();
        Ok(Self(Mutex::new(Dialog::start(&cluster.python(&[&script])?)?)))
    }

    /// Runs `aws ARGUMENTS` with further variables.
    ///
    /// # Errors
    /// When the loaded program has ended; how the command ended is in the answer.
    pub fn run(&self, arguments: &[&str], variables: &[(&str, &str)]) -> Result<Finished> {
        let variables: BTreeMap<&str, &str> = variables.iter().copied().collect();
        let question = json!({"arguments": arguments, "variables": variables});
        let answer = self.0.lock().unwrap_or_else(PoisonError::into_inner).ask(&question)?;
        let text = |member: &str| answer[member].as_str().unwrap_or_default().to_owned();
        Ok(Finished {
            command: format!("aws {}", arguments.join(" ")),
            code: answer["status"].as_i64().and_then(|status| i32::try_from(status).ok()),
            stdout: text("stdout"),
            stderr: text("stderr"),
        })
    }
}
