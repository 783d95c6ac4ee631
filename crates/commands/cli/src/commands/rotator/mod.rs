//! `conclave rotator`: managing, testing and serving rotators.

pub mod args;
mod generator;
mod serve;
mod update;

use std::time::Duration;

use client::{Client, CreateRotator, Generator, RotatorDescription, RotatorKind};
use serde_json::{Value, json};
use types::ErrorCode;
use types::format::counted;
use types::report::Usage;

use self::args::{NewRotator, RotatorArgs, RotatorCommand};
use super::{block_on, connect};
use crate::connection::{Connection, Environment};
use crate::output::format::date;
use crate::output::{Output, Table};
use crate::{input, prompt};

pub fn run(args: RotatorArgs, output: Output) -> anyhow::Result<()> {
    let RotatorArgs { mut command, connection: mut options } = args;
    match &mut command {
        RotatorCommand::Create { rotator, .. } => rotator.generator.claim_key(&mut options),
        RotatorCommand::Update { changes, .. } => changes.generator.claim_key(&mut options),
        _ => {}
    }
    let connection = &Connection::find(options, Environment::from_process());
    block_on(Box::pin(async move {
        match command {
            RotatorCommand::Create { name, rotator, account } => {
                let mut request = request(name, *rotator)?;
                if let Some(account) = account {
                    request = request.account_id(account);
                }
                let arn = connect(connection)?.create_rotator(request).await?;
                output.print(&json!({ "arn": arn }), |out| writeln!(out, "{arn}"))
            }
            RotatorCommand::Update { name, changes, account } => {
                let rotator = update::update(&connect(connection)?, &name, *changes, account.as_deref()).await?;
                let kind = describe(&rotator);
                output.print(&json!({ "arn": rotator.arn }), |out| writeln!(out, "updated {name}: {kind}"))
            }
            RotatorCommand::List { account } => list(&connect(connection)?, account.as_deref(), output).await,
            RotatorCommand::Test { name, secret_id } => {
                let failure = connect(connection)?.test_rotator(&name, &secret_id).await?;
                if let Some(failure) = &failure {
                    output.print(&json!({ "passed": false, "failure": failure }), |_| Ok(()))?;
                    anyhow::bail!("{failure}");
                }
                output.print(&json!({ "passed": true }), |out| writeln!(out, "{secret_id} passed the test of {name}"))
            }
            RotatorCommand::Serve { name, program } => Box::pin(serve::serve(connection, &name, program)).await,
            RotatorCommand::Delete { name, yes, account } => {
                let client = connect(connection)?;
                if !yes {
                    confirm_deletion(&client, &name, account.as_deref()).await?;
                }
                client.delete_rotator(&name, account.as_deref()).await?;
                output.print(&json!({ "name": name }), |_| Ok(()))
            }
        }
    }))
}

async fn find(client: &Client, name: &str, account: Option<&str>) -> Result<Option<RotatorDescription>, client::Error> {
    Ok(client.rotators(account).await?.into_iter().find(|rotator| rotator.name == name))
}

/// Asks unless the rotator is known to be unused.
async fn confirm_deletion(client: &Client, name: &str, account: Option<&str>) -> anyhow::Result<()> {
    let count = match find(client, name, account).await {
        Ok(rotator) => rotator.map_or(Some(0), |rotator| rotator.secret_count),
        // Deleting a rotator does not require permission to list them.
        Err(error) if error.code() == Some(ErrorCode::AccessDenied) => None,
        Err(error) => return Err(error.into()),
    };
    let question = match count {
        Some(0) => return Ok(()),
        Some(count) => format!(
            "{} will stop rotating without {name}. To change its settings, use `conclave rotator update` instead.",
            counted(count, "secret")
        ),
        None => format!("You may not check whether secrets use {name}. Any that do will stop rotating."),
    };
    prompt::confirm(&question, name)
}

fn request(name: String, new: NewRotator) -> anyhow::Result<CreateRotator> {
    let mut request = if let Some(generator) = new.generator.to_generator()? {
        CreateRotator::generator(name, generator)
    } else if let Some(worker) = new.worker {
        CreateRotator::worker(name, worker)
    } else if let Some(database) = new.builtin {
        let kind = RotatorKind::BuiltIn {
            database: database.name().to_owned(),
            allow_hosts: new.allow_hosts,
            allow_cidrs: new.allow_cidrs,
            allow_users: new.allow_users,
            master_secrets: new.master_secrets,
        };
        CreateRotator::new(name, kind)
    } else if let Some(url) = new.lambda_url {
        CreateRotator::new(name, RotatorKind::Lambda { url })
    } else if let Some(url) = new.grpc_url {
        CreateRotator::new(name, RotatorKind::Grpc { url })
    } else {
        let message = "specify a rotator type with --builtin, --worker, --generate, --lambda-url or --grpc-url";
        return Err(Usage(message.to_owned()).into());
    };
    if let Some(ca) = &new.rotator_ca {
        request = request.ca(input::read_certificates(ca)?);
    }
    if let Some(mode) = new.tls_mode {
        request = request.tls_mode(mode);
    }
    if let Some(seconds) = new.timeout {
        request = request.timeout(Duration::from_secs(seconds));
    }
    if let Some(steps) = new.at_once {
        request = request.at_once(steps);
    }
    Ok(request)
}

async fn list(client: &Client, account: Option<&str>, output: Output) -> anyhow::Result<()> {
    let rotators = client.rotators(account).await?;
    let json: Vec<Value> = rotators.iter().map(rotator_json).collect();
    output.print_table(
        &json!({ "rotators": json }),
        || {
            Table::new(["NAME", "ROTATES"])
                .with(rotators.iter().map(|rotator| [rotator.name.clone(), describe(rotator)]))
        },
        |out| rotators.iter().try_for_each(|rotator| writeln!(out, "{:<24} {}", rotator.name, describe(rotator))),
    )
}

fn describe(rotator: &RotatorDescription) -> String {
    if let Some(worker) = &rotator.worker {
        return format!("a program served by {worker}");
    }
    if let Some(Generator { format, length, key, .. }) = &rotator.generator {
        let length = length.map(|length| format!(" of {length} characters")).unwrap_or_default();
        let key = key.as_ref().map(|key| format!(" in the key {key}")).unwrap_or_default();
        return format!("generated {format} values{length}{key}");
    }
    rotator.kind.as_ref().map_or_else(|| "unknown to this node".to_owned(), describe_kind)
}

fn describe_kind(kind: &RotatorKind) -> String {
    match kind {
        RotatorKind::BuiltIn { database, allow_hosts, allow_cidrs, allow_users, master_secrets } => {
            let reach = [allow_hosts.as_slice(), allow_cidrs].concat().join(", ");
            let masters = if master_secrets.is_empty() { "" } else { ", with master secrets" };
            format!("{database} at {reach} for {}{masters}", allow_users.join(", "))
        }
        RotatorKind::Lambda { url } => format!("lambda at {url}"),
        RotatorKind::Grpc { url } => format!("grpc at {url}"),
    }
}

fn kind_json(rotator: &RotatorDescription) -> Option<Value> {
    if let Some(worker) = &rotator.worker {
        return Some(json!({ "worker": worker }));
    }
    if let Some(Generator { format, length, key, .. }) = &rotator.generator {
        return Some(json!({ "generate": format, "length": length, "key": key }));
    }
    rotator.kind.as_ref().map(|kind| match kind {
        RotatorKind::BuiltIn { database, allow_hosts, allow_cidrs, allow_users, master_secrets } => json!({
            "builtin": database,
            "allow_hosts": allow_hosts,
            "allow_cidrs": allow_cidrs,
            "allow_users": allow_users,
            "master_secrets": master_secrets,
        }),
        RotatorKind::Lambda { url } => json!({ "lambda_url": url }),
        RotatorKind::Grpc { url } => json!({ "grpc_url": url }),
    })
}

fn rotator_json(rotator: &RotatorDescription) -> Value {
    json!({
        "name": rotator.name,
        "arn": rotator.arn,
        "kind": kind_json(rotator),
        "has_ca": rotator.ca.is_some(),
        "tls_mode": rotator.tls_mode,
        "timeout_s": rotator.timeout.as_secs(),
        "at_once": rotator.at_once,
        "secret_count": rotator.secret_count,
        "created": date(rotator.created),
    })
}
