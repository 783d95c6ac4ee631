//! `conclave rotator update`.

use std::path::Path;
use std::time::Duration;

use clap::{ArgGroup, Args, value_parser};
use client::{Client, RotatorDescription, RotatorKind};
use types::ErrorCode;
use types::report::Usage;

use super::generator::GeneratorArgs;
use crate::error::not_found;
use crate::input::read_certificates;

/// The options of which at least one is required.
const CHANGES: [&str; 13] = [
    "lambda_url",
    "grpc_url",
    "worker",
    "generate",
    "length",
    "allow_hosts",
    "allow_cidrs",
    "allow_users",
    "master_secrets",
    "rotator_ca",
    "tls_mode",
    "timeout",
    "at_once",
];

#[derive(Debug, Default, Args)]
#[command(group = ArgGroup::new("changes").required(true).multiple(true).args(CHANGES))]
pub(super) struct RotatorChanges {
    /// URL of the AWS Lambda rotation function.
    #[arg(long, value_name = "URL")]
    lambda_url: Option<String>,
    /// URL of the gRPC service.
    #[arg(long, value_name = "URL")]
    grpc_url: Option<String>,
    /// User or role that runs the steps with `conclave rotator serve`.
    #[arg(long, value_name = "NAME")]
    worker: Option<String>,
    #[command(flatten)]
    pub(super) generator: GeneratorArgs,
    /// Host that the rotator may connect to (repeatable).
    #[arg(long = "allow-host", value_name = "H")]
    allow_hosts: Option<Vec<String>>,
    /// Address range that the rotator may connect to (repeatable).
    #[arg(long = "allow-cidr", value_name = "C")]
    allow_cidrs: Option<Vec<String>>,
    /// User whose password the rotator may change (repeatable).
    #[arg(long = "allow-user", value_name = "U")]
    allow_users: Option<Vec<String>>,
    /// ARN of a secret that the rotator may use to change other users' passwords (repeatable).
    #[arg(long = "master-secret", value_name = "ARN")]
    master_secrets: Option<Vec<String>>,
    /// CA certificates for verifying the remote server (PEM). An empty value restores the default.
    #[arg(long, value_name = "FILE")]
    rotator_ca: Option<String>,
    /// Minimum TLS mode: disable, prefer, require, verify-ca or verify-full. An empty value restores the default.
    #[arg(long, value_name = "MODE")]
    tls_mode: Option<String>,
    /// Timeout for each rotation step, in seconds.
    #[arg(long, value_name = "SECONDS", value_parser = value_parser!(u64).range(1..))]
    timeout: Option<u64>,
    /// Maximum number of concurrent rotation steps.
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..))]
    at_once: Option<u32>,
}

/// Returns the updated rotator.
pub(super) async fn update(
    client: &Client,
    name: &str,
    mut changes: RotatorChanges,
    account: Option<&str>,
) -> anyhow::Result<RotatorDescription> {
    let Some(current) = super::find(client, name, account).await? else {
        let message = format!("The rotator {name} does not exist. See `conclave rotator list`.");
        return Err(not_found(ErrorCode::ResourceNotFound, message).into());
    };
    let mut updated = current.clone();
    if let Some(generator) = &mut updated.generator {
        std::mem::take(&mut changes.generator).apply_to(generator)?;
    }
    if let Some(worker) = changes.worker.take_if(|_| current.worker.is_some()) {
        updated.worker = Some(worker);
    }
    changes.apply_to_kind(updated.kind.as_mut())?;
    if let Some(path) = changes.rotator_ca {
        updated.ca = if path.is_empty() { None } else { Some(read_certificates(Path::new(&path))?) };
    }
    if let Some(mode) = changes.tls_mode {
        updated.tls_mode = (!mode.is_empty()).then_some(mode);
    }
    updated.timeout = changes.timeout.map_or(current.timeout, Duration::from_secs);
    updated.at_once = changes.at_once.unwrap_or(current.at_once);
    client.update_rotator(&current, &updated, account).await?;
    Ok(updated)
}

impl RotatorChanges {
    /// Consumes the options of the rotator's type, and rejects those of other types.
    fn apply_to_kind(&mut self, kind: Option<&mut RotatorKind>) -> Result<(), Usage> {
        match kind {
            Some(RotatorKind::BuiltIn { allow_hosts, allow_cidrs, allow_users, master_secrets, .. }) => {
                replace_list(allow_hosts, self.allow_hosts.take());
                replace_list(allow_cidrs, self.allow_cidrs.take());
                replace_list(allow_users, self.allow_users.take());
                replace_list(master_secrets, self.master_secrets.take());
            }
            Some(RotatorKind::Lambda { url }) => *url = self.lambda_url.take().unwrap_or_else(|| url.clone()),
            Some(RotatorKind::Grpc { url }) => *url = self.grpc_url.take().unwrap_or_else(|| url.clone()),
            None => {}
        }
        let unused = [
            ("--lambda-url", self.lambda_url.is_some()),
            ("--grpc-url", self.grpc_url.is_some()),
            ("--worker", self.worker.is_some()),
            ("--generate", self.generator.generate.is_some()),
            ("--length", self.generator.length.is_some()),
            ("--allow-host", self.allow_hosts.is_some()),
            ("--allow-cidr", self.allow_cidrs.is_some()),
            ("--allow-user", self.allow_users.is_some()),
            ("--master-secret", self.master_secrets.is_some()),
        ];
        match unused.into_iter().find(|(_, is_given)| *is_given) {
            Some((option, _)) => {
                Err(Usage(format!("{option} does not apply to this rotator, and its type cannot be changed")))
            }
            None => Ok(()),
        }
    }
}

fn replace_list(list: &mut Vec<String>, given: Option<Vec<String>>) {
    if let Some(given) = given {
        *list = given.into_iter().filter(|entry| !entry.is_empty()).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn postgres(host: &str, master_secrets: Vec<String>) -> RotatorKind {
        RotatorKind::BuiltIn {
            database: "postgres".into(),
            allow_hosts: vec![host.into()],
            allow_cidrs: Vec::new(),
            allow_users: vec!["app".into()],
            master_secrets,
        }
    }

    #[test]
    fn lists_are_replaced_cleared_or_kept() {
        let mut kind = postgres("old", vec!["arn".into()]);
        let mut changes = RotatorChanges {
            allow_hosts: Some(vec!["new".into()]),
            master_secrets: Some(vec![String::new()]),
            ..Default::default()
        };
        changes.apply_to_kind(Some(&mut kind)).unwrap();
        assert_eq!(kind, postgres("new", Vec::new()));
    }

    #[test]
    fn option_of_another_type_is_rejected() {
        let mut changes = RotatorChanges { grpc_url: Some("https://rotator".into()), ..Default::default() };
        assert!(changes.apply_to_kind(Some(&mut postgres("db", Vec::new()))).unwrap_err().0.contains("--grpc-url"));
    }
}
