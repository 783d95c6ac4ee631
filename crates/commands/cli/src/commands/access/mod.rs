//! `conclave access`: people, services and their grants, without writing policies.

pub mod args;
mod certificate;
mod created;
mod grants;
mod job;
mod members;
mod person;
mod provider;
mod reads;
mod remove;
mod service;
mod settings;

use types::ErrorCode;

use self::args::AccessCommand;
use super::{block_on, connect};
use crate::connection::Connection;
use crate::error::{has_hint, with_hint};
use crate::output::Output;

pub fn run(command: AccessCommand, connection: &Connection, output: Output) -> anyhow::Result<()> {
    block_on(Box::pin(execute(command, connection, output))).map_err(add_advice)
}

async fn execute(command: AccessCommand, connection: &Connection, output: Output) -> anyhow::Result<()> {
    match command {
        AccessCommand::AddPerson(args) => Box::pin(person::add(&args, connection, output)).await,
        AccessCommand::AddService(args) => Box::pin(service::add(&args, connection, output)).await,
        AccessCommand::Grant { paths, to, write, duration: Some(duration) } => {
            grants::grant_for(&connect(connection)?, paths, to, write, duration, output).await
        }
        AccessCommand::Grant { paths, to, write, duration: None } => {
            grants::grant(&connect(connection)?, paths, to, write, output).await
        }
        AccessCommand::Revoke { paths, from, only } => {
            grants::revoke(&connect(connection)?, paths, from, &only, output).await
        }
        AccessCommand::List { path: None } => grants::list(&connect(connection)?, output).await,
        AccessCommand::List { path: Some(path) } => grants::list_path(&connect(connection)?, path, output).await,
        AccessCommand::Remove(args) => Box::pin(remove::remove(&connect(connection)?, args, output)).await,
    }
}

fn add_advice(error: anyhow::Error) -> anyhow::Error {
    match error.downcast_ref().and_then(client::Error::code) {
        Some(ErrorCode::EntityAlreadyExists) if !has_hint(&error) => with_hint(
            error,
            "to replace a credential, use `conclave iam update-login-profile` or `create-access-key`. To join a group, \
             use `conclave iam add-user-to-group`"
                .to_owned(),
        ),
        _ => error,
    }
}
