//! `conclave secret`: reading, writing and managing secrets.

mod access;
pub mod args;
mod compare;
mod consumers;
mod copy;
mod delete;
mod edit;
mod editor;
pub(crate) mod expires;
mod hints;
mod history;
mod json;
mod keys;
mod list;
pub(crate) mod policy;
mod recover;
mod removed_keys;
mod replication;
pub(crate) mod rollback;
mod rotation;
mod set;
mod unused;
mod watch;

use std::io::{self, Write};
use std::pin::Pin;

use client::{
    ChangedSecret, Client, CreateSecret, CreatedSecret, GetRandomPassword, GetSecretValue, ListSecretVersionIds,
    PutSecretValue, Secret, SecretDescription, SecretValue, SecretVersion, UpdateSecret, UpdateSecretVersionStage,
};
use inject::{Source, fetch, variables};
use serde_json::{Value, json};
use types::Plaintext;
use types::report::Usage;

use self::args::{PasswordArgs, SecretCommand};
use self::expires::{Change, ExpiresArgs};
use self::json::{description_json, secret_json, version_json};
use super::{block_on, connect, connect_for};
use crate::connection::Connection;
use crate::error::{has_hint, with_denial_hint_for, with_hint};
use crate::input::json_field;
use crate::input::value::{self, ValueArgs};
use crate::output::format::{day, format_seconds};
use crate::output::value::print_value;
use crate::output::{Output, Table, warn};
use crate::values::parse_key_value;

const NOTHING_TO_CHANGE: &str = "nothing to update: specify --description, --kms-key-id, --expires or --from-file";
const EXPIRY_OF_OTHER_VERSION: &str = "--expires describes the current value, but this version will not be AWSCURRENT. \
                                       Set the date with `conclave secret update` once it is";

/// Runs a secret command. JSON output uses the field names of the AWS API, with RFC 3339 dates.
pub fn run(mut command: SecretCommand, connection: &Connection, output: Output) -> anyhow::Result<()> {
    command.split_key();
    let key_hint = hints::for_key_in_name(&command);
    let target = hints::Target::of(&command, connection);
    let need = hints::need_of(&command);
    block_on(async move {
        match (execute(command, connection, output).await, target) {
            (Err(error), Some(target)) => Err(hints::add_secret_hint(error, &target).await),
            (done, _) => done,
        }
    })
    .map_err(|error| match key_hint {
        Some(hint) if !has_hint(&error) => with_hint(error, hint),
        _ => with_denial_hint_for(error, need),
    })
}

fn execute(
    command: SecretCommand,
    connection: &Connection,
    output: Output,
) -> Pin<Box<dyn Future<Output = anyhow::Result<()>> + '_>> {
    Box::pin(async move {
        match command {
            SecretCommand::Create {
                name,
                description,
                kms_key_id,
                tags,
                replica_regions,
                no_value,
                expires,
                client_request_token,
                value,
            } => {
                let mut request = CreateSecret::new(&name).refuse_failed_replica();
                if let Some(description) = description {
                    request = request.description(description);
                }
                if let Some(kms_key_id) = kms_key_id {
                    request = request.kms_key_id(kms_key_id);
                }
                for tag in &tags {
                    let (key, value) = parse_key_value(tag)?;
                    if key == expiry::TAG && expires.is_given() {
                        return Err(Usage(format!("specify either --expires or --tag {key}, not both")).into());
                    }
                    expires::check_tag(key, value)?;
                    request = request.tag(key, value);
                }
                for region in replica_regions {
                    request = request.replica_region(region);
                }
                if let Some(token) = client_request_token {
                    request = request.client_request_token(token);
                }
                value::refuse_on_command_line(&value.refused)?;
                let value = if no_value { None } else { Some(read_whole_value(&name, &value, expires)?) };
                let change = expires.resolve(value.as_ref())?;
                if let Change::Set(date) = change {
                    request = request.tag(expiry::TAG, date.to_string());
                }
                if let Some(value) = value {
                    request = request.value(value);
                }
                create(&connect(connection)?, request, output).await?;
                change.report(output);
                Ok(())
            }
            SecretCommand::Get { secret_id, version: version @ Some(_), field, freshness, .. } => {
                let secret = fetch::read(&connect_for(connection, freshness)?, &Source { secret_id, version }).await?;
                print_secret(&secret, field.as_deref(), output)
            }
            SecretCommand::Get { secret_id, version: None, version_id, version_stage, field, freshness } => {
                let mut request = GetSecretValue::new(secret_id);
                if let Some(version_id) = version_id {
                    request = request.version_id(version_id);
                }
                if let Some(version_stage) = version_stage {
                    request = request.version_stage(version_stage);
                }
                let secret = connect_for(connection, freshness)?.get_secret_value(request).await?;
                print_secret(&secret, field.as_deref(), output)
            }
            SecretCommand::Put { secret_id, version_stages, force, client_request_token, expires, value } => {
                let is_current = version_stages.is_empty() || version_stages.iter().any(|label| label == "AWSCURRENT");
                if expires.is_given() && !is_current {
                    return Err(Usage(EXPIRY_OF_OTHER_VERSION.to_owned()).into());
                }
                let value = read_whole_value(&secret_id, &value, expires)?;
                let change = expires.resolve(Some(&value))?;
                let checked = is_current.then(|| removed_keys::text_to_check(&value));
                let mut request = PutSecretValue::new(&secret_id, value).refuse_if_rotating(!force);
                for label in version_stages {
                    request = request.version_stage(label);
                }
                if let Some(token) = client_request_token {
                    request = request.client_request_token(token);
                }
                let client = connect(connection)?;
                put(&client, request, change, output).await?;
                if let Some(text) = checked {
                    Box::pin(removed_keys::report(&client, &secret_id, &text)).await;
                }
                Ok(())
            }
            SecretCommand::Set(args) => Box::pin(set::set(args, connection, output)).await,
            SecretCommand::Edit(args) => Box::pin(edit::edit(args, connection, output)).await,
            SecretCommand::Copy(args) => Box::pin(copy::copy(args, connection, output)).await,
            SecretCommand::Describe { secret_id, freshness } => {
                let description = connect_for(connection, freshness)?.describe_secret(secret_id).await?;
                output.print(&description_json(&description), |out| describe(out, &description))
            }
            SecretCommand::List(args) => list::list(&connect_for(connection, args.freshness)?, &args, output).await,
            SecretCommand::Consumers(args) => Box::pin(consumers::run(&connect(connection)?, &args, output)).await,
            SecretCommand::Access { secret_id, since } => {
                access::access(&connect(connection)?, &secret_id, since, output).await
            }
            SecretCommand::History { secret_id } => history::list(&connect(connection)?, secret_id, output).await,
            SecretCommand::Diff(args) => Box::pin(compare::run(args, connection, output)).await,
            SecretCommand::Rollback(args) => Box::pin(rollback::run(args, connection, output)).await,
            SecretCommand::Undo(args) => Box::pin(rollback::undo(args, connection, output)).await,
            SecretCommand::Unused { days } => unused::unused(&connect(connection)?, days, output).await,
            SecretCommand::Watch { secret_ids, prefixes, after, values, metadata } => {
                let wanted = watch::WatchOptions { secret_ids, prefixes, after, values, metadata };
                watch::watch(&connect(connection)?, wanted, output).await
            }
            SecretCommand::Delete { secret_id, recovery_window_in_days, force, yes } => {
                let client = connect(connection)?;
                match force {
                    true => delete::force(&client, secret_id, yes, output).await,
                    false => delete::schedule(&client, secret_id, recovery_window_in_days, yes, output).await,
                }
            }
            SecretCommand::Update {
                secret_id,
                description,
                kms_key_id,
                from_file,
                binary,
                exact,
                trim,
                force,
                client_request_token,
                refused,
                expires,
            } => {
                value::refuse_on_command_line(&refused)?;
                let needs_update = description.is_some() || kms_key_id.is_some() || from_file.is_some();
                if !needs_update && !expires.is_given() {
                    return Err(Usage(NOTHING_TO_CHANGE.to_owned()).into());
                }
                let source = ValueArgs { from_file, binary, exact, trim, refused };
                let value =
                    source.from_file.is_some().then(|| read_whole_value(&secret_id, &source, expires)).transpose()?;
                let client = connect(connection)?;
                let change = if value.is_none() && expires.needs_value() {
                    let current = client.get_secret_value(GetSecretValue::new(&secret_id)).await?;
                    expires.resolve(Some(&current.value))?
                } else {
                    expires.resolve(value.as_ref())?
                };
                if !needs_update {
                    return update_expiry(&client, &secret_id, change, output).await;
                }
                let mut request = UpdateSecret::new(&secret_id).refuse_if_rotating(!force);
                if let Some(description) = description {
                    request = request.description(description);
                }
                if let Some(kms_key_id) = kms_key_id {
                    request = request.kms_key_id(kms_key_id);
                }
                let checked = value.as_ref().map(removed_keys::text_to_check);
                if let Some(value) = value {
                    request = request.value(value);
                }
                if let Some(token) = client_request_token {
                    request = request.client_request_token(token);
                }
                update(&client, request, change, output).await?;
                if let Some(text) = checked {
                    Box::pin(removed_keys::report(&client, &secret_id, &text)).await;
                }
                Ok(())
            }
            SecretCommand::Versions { secret_id, include_deprecated, freshness } => {
                versions(&connect_for(connection, freshness)?, &secret_id, include_deprecated, output).await
            }
            SecretCommand::Stage { secret_id, version_stage, move_to_version_id, remove_from_version_id, force } => {
                let client = connect(connection)?;
                let changes_value = version_stage == "AWSCURRENT";
                let mut request = UpdateSecretVersionStage::new(&secret_id, version_stage).refuse_if_rotating(!force);
                if let Some(version) = move_to_version_id {
                    request = request.move_to_version_id(history::version_id(&client, &secret_id, version).await?);
                }
                if let Some(version) = remove_from_version_id {
                    request = request.remove_from_version_id(history::version_id(&client, &secret_id, version).await?);
                }
                let changed = client.update_secret_version_stage(request).await?;
                print_changed(&changed, "label moved", output)?;
                if changes_value {
                    Box::pin(expires::remind(&client, &changed.arn, output)).await;
                }
                Ok(())
            }
            SecretCommand::Restore { secret_id } => {
                print_changed(&connect(connection)?.restore_secret(secret_id).await?, "restored", output)
            }
            SecretCommand::Recover(args) => Box::pin(recover::recover(&connect(connection)?, args, output)).await,
            SecretCommand::Tag { secret_id, tags } => {
                let tags = tags.iter().map(|tag| parse_key_value(tag)).collect::<anyhow::Result<Vec<_>>>()?;
                for (key, value) in &tags {
                    expires::check_tag(key, value)?;
                }
                connect(connection)?.tag_resource(secret_id.as_str(), tags).await?;
                output.print_done(&json!({}), &format!("{secret_id}: tagged"), "")
            }
            SecretCommand::Untag { secret_id, tag_keys } => {
                connect(connection)?.untag_resource(secret_id.as_str(), tag_keys).await?;
                output.print_done(&json!({}), &format!("{secret_id}: untagged"), "")
            }
            SecretCommand::Rotate { secret_id, rotation: args } => {
                rotation::rotate(&connect(connection)?, secret_id, args, output).await
            }
            SecretCommand::Rotation { secret_id, progress } => {
                rotation::progress(&connect(connection)?, secret_id, progress, output).await
            }
            SecretCommand::CancelRotate { secret_id } => {
                rotation::cancel(&connect(connection)?, secret_id, output).await
            }
            SecretCommand::Replicate { secret_id, regions, force_overwrite, yes } => {
                replication::replicate(&connect(connection)?, secret_id, regions, force_overwrite, yes, output).await
            }
            SecretCommand::RemoveRegions { secret_id, regions, yes } => {
                replication::remove(&connect(connection)?, secret_id, regions, yes, output).await
            }
            SecretCommand::StopReplication { secret_id, yes } => {
                replication::stop(&connect(connection)?, secret_id, yes, output).await
            }
            SecretCommand::Policy(command) => policy::run(command, connection, output).await,
            SecretCommand::RandomPassword { password } => {
                random_password(&connect(connection)?, password, output).await
            }
        }
    })
}

/// Reads a value that is to replace all of a secret, rather than one key.
fn read_whole_value(secret_id: &str, args: &ValueArgs, expires: ExpiresArgs) -> anyhow::Result<SecretValue> {
    let value = read_value(args).map_err(|error| expires.classify_read_error(error))?;
    if let Some(warning) = variables::dotenv_warning(secret_id, &value) {
        warn(&warning);
    }
    Ok(value)
}

fn read_value(args: &ValueArgs) -> anyhow::Result<SecretValue> {
    let bytes: Plaintext = value::read(args)?;
    if args.binary {
        return Ok(SecretValue::binary(bytes.expose_secret()));
    }
    let value = SecretValue::string_from_utf8(bytes.expose_secret())?;
    if let Some(warning) = value.expose_str().and_then(env_file::reference_warning) {
        warn(&format!("the value {warning}"));
    }
    Ok(value)
}

async fn create(client: &Client, request: CreateSecret, output: Output) -> anyhow::Result<()> {
    print_created(&client.create_secret(request).await?, output)
}

fn print_created(created: &CreatedSecret, output: Output) -> anyhow::Result<()> {
    let mut json = json!({ "ARN": created.arn, "Name": created.name });
    if let Some(version) = &created.version_id {
        json["VersionId"] = json!(version);
    }
    if !created.replication_status.is_empty() {
        json["ReplicationStatus"] = replication::statuses_json(&created.replication_status);
    }
    let is_for_a_person = output.is_human_readable();
    output.print(&json, |out| {
        if is_for_a_person {
            writeln!(out, "{}: created", created.name)?;
        } else {
            writeln!(out, "{}", created.arn)?;
        }
        for status in &created.replication_status {
            writeln!(out, "{} {}: {}", status.region, status.status, status.status_message)?;
        }
        Ok(())
    })?;
    replication::ensure_in_sync(&created.replication_status)
}

fn print_secret(secret: &Secret, field: Option<&str>, output: Output) -> anyhow::Result<()> {
    match (field, output) {
        (Some(field), Output::Json) => output.print(&json_field(&secret.name, &secret.value, field)?, |_| Ok(())),
        (Some(field), _) => {
            let raw = json_field(&secret.name, &secret.value, field)?.get();
            print_value(&SecretValue::string(serde_json::from_str::<String>(raw).unwrap_or_else(|_| raw.to_owned())))
        }
        (None, Output::Json) => print_secret_json(secret),
        (None, _) => print_value(&secret.value),
    }
}

fn print_secret_json(secret: &Secret) -> anyhow::Result<()> {
    Output::Json.print(&secret_json(secret), |_| Ok(()))
}

async fn put(client: &Client, request: PutSecretValue, change: Change, output: Output) -> anyhow::Result<()> {
    finish_put(client, &client.put_secret_value(request).await?, change, output).await
}

/// Prints a new version, and then changes or mentions the expiry date.
async fn finish_put(client: &Client, version: &SecretVersion, change: Change, output: Output) -> anyhow::Result<()> {
    // A closed stdout must not prevent the change.
    let printed = print_version(client, version, output).await;
    change.apply_after_write(client, &version.arn, output).await?;
    if change == Change::Keep {
        Box::pin(expires::remind(client, &version.arn, output)).await;
    }
    printed
}

async fn print_version(client: &Client, version: &SecretVersion, output: Output) -> anyhow::Result<()> {
    let json = json!({
        "ARN": version.arn,
        "Name": version.name,
        "VersionId": version.version_id,
        "VersionStages": version.version_stages,
    });
    let stages = version.version_stages.join(",");
    let id = &version.version_id;
    let number = if output.is_human_readable() { history::number(client, &version.arn, id).await } else { None };
    let shown = number.map_or_else(|| id.clone(), |number| format!("{number} ({id})"));
    output.print_done(
        &json,
        &format!("{}: saved as version {shown}, {stages}", version.name),
        &format!("{id} {stages}"),
    )
}

async fn update(client: &Client, request: UpdateSecret, change: Change, output: Output) -> anyhow::Result<()> {
    let updated = client.update_secret(request).await?;
    let mut json = json!({ "ARN": updated.arn, "Name": updated.name });
    if let Some(version) = &updated.version_id {
        json["VersionId"] = json!(version);
    }
    let sentence = match &updated.version_id {
        Some(version) => format!("{}: saved as version {version}", updated.name),
        None => format!("{}: updated", updated.name),
    };
    // A closed stdout must not prevent the change.
    let printed = output.print_done(&json, &sentence, updated.version_id.as_ref().unwrap_or(&updated.arn));
    change.apply_after_write(client, &updated.arn, output).await?;
    if change == Change::Keep && updated.version_id.is_some() {
        Box::pin(expires::remind(client, &updated.arn, output)).await;
    }
    printed
}

/// Changes only the tag, which needs no permission to update the secret.
async fn update_expiry(client: &Client, secret_id: &str, change: Change, output: Output) -> anyhow::Result<()> {
    change.apply(client, secret_id).await?;
    output.print_done(&json!({}), &format!("{secret_id}: updated"), "")?;
    change.report(output);
    Ok(())
}

fn print_changed(changed: &ChangedSecret, how: &str, output: Output) -> anyhow::Result<()> {
    let json = json!({ "ARN": changed.arn, "Name": changed.name });
    output.print_done(&json, &format!("{}: {how}", changed.name), &changed.arn)
}

/// Lists all versions in creation order. The number of versions per secret is small enough to buffer.
async fn versions(client: &Client, secret_id: &str, deprecated: bool, output: Output) -> anyhow::Result<()> {
    let mut versions = Vec::new();
    let mut next_token = None;
    let (arn, name) = loop {
        let mut request = ListSecretVersionIds::new(secret_id);
        if deprecated {
            request = request.include_deprecated();
        }
        if let Some(token) = next_token {
            request = request.next_token(token);
        }
        let page = client.list_secret_version_ids(request).await?;
        versions.extend(page.versions);
        next_token = page.next_token;
        if next_token.is_none() {
            break (page.arn, page.name);
        }
    };
    let json = versions.iter().map(version_json).collect::<Value>();
    let table = || {
        Table::new(["VERSION", "CREATED", "LABELS"]).with(versions.iter().map(|version| {
            [version.version_id.clone(), format_seconds(version.created_date), version.version_stages.join(", ")]
        }))
    };
    output.print_table(&json!({ "ARN": arn, "Name": name, "Versions": json }), table, |out| {
        for version in &versions {
            let line = format!(
                "{} {} {}",
                version.version_id,
                format_seconds(version.created_date),
                version.version_stages.join(",")
            );
            writeln!(out, "{}", line.trim_end())?;
        }
        Ok(())
    })
}

async fn random_password(client: &Client, args: PasswordArgs, output: Output) -> anyhow::Result<()> {
    let mut request = GetRandomPassword::default();
    if let Some(length) = args.password_length {
        request = request.password_length(length);
    }
    if let Some(characters) = args.exclude_characters {
        request = request.exclude_characters(characters);
    }
    if args.exclude_numbers {
        request = request.exclude_numbers();
    }
    if args.exclude_punctuation {
        request = request.exclude_punctuation();
    }
    if args.exclude_uppercase {
        request = request.exclude_uppercase();
    }
    if args.exclude_lowercase {
        request = request.exclude_lowercase();
    }
    if args.include_space {
        request = request.include_space();
    }
    if args.no_require_each_included_type {
        request = request.require_each_included_type(false);
    }
    let password = client.get_random_password(request).await?;
    match output {
        Output::Json => output.print(&json!({ "RandomPassword": password.expose_str() }), |_| Ok(())),
        Output::Text | Output::Table | Output::Csv => print_value(&password),
    }
}

fn describe(out: &mut dyn Write, secret: &SecretDescription) -> io::Result<()> {
    writeln!(out, "name         {}", secret.name)?;
    writeln!(out, "arn          {}", secret.arn)?;
    if let Some(description) = &secret.description {
        writeln!(out, "description  {description}")?;
    }
    writeln!(out, "key          {}", secret.kms_key_id.as_deref().unwrap_or("alias/aws/secretsmanager"))?;
    for (key, value) in secret.tags.iter().flatten() {
        writeln!(out, "tag          {key}={value}")?;
    }
    if let Some(expiry) = expires::of_secret(secret) {
        writeln!(out, "expires      {}", expires::summary(expiry))?;
    }
    writeln!(out, "created      {}", format_seconds(secret.created_date))?;
    writeln!(out, "changed      {}", format_seconds(secret.last_changed_date))?;
    if let Some(stored) = secret.value_date {
        writeln!(out, "value stored {}", format_seconds(stored))?;
    }
    writeln!(out, "last read    {}", secret.last_read_date.map_or_else(|| "never".to_owned(), day))?;
    for dependent in &secret.dependents {
        writeln!(out, "needed by    {dependent}")?;
    }
    if let Some(deleted) = secret.deleted_date {
        writeln!(out, "deletion     requested {}", format_seconds(deleted))?;
    }
    if let Some(region) = &secret.primary_region {
        writeln!(out, "primary      {region}")?;
    }
    for status in &secret.replication_status {
        writeln!(out, "replica      {} {}", status.region, status.status)?;
    }
    if !secret.statuses.is_empty() {
        writeln!(out, "status       {}", secret.statuses.join(", "))?;
    }
    if let Some(rotation) = &secret.rotation {
        let function = rotation.lambda_arn.as_deref().unwrap_or_default();
        writeln!(out, "rotation     {} {function}", if rotation.enabled { "on" } else { "off" })?;
    }
    if let Some(rotated) = secret.rotation.as_ref().and_then(|rotation| rotation.last_rotated_date) {
        writeln!(out, "rotated      {}", format_seconds(rotated))?;
    }
    if let Some(next) = secret.rotation.as_ref().and_then(|rotation| rotation.next_rotation_date) {
        writeln!(out, "next         {}", format_seconds(next))?;
    }
    for (version, stages) in &secret.version_ids_to_stages {
        writeln!(out, "version      {version} {}", stages.join(","))?;
    }
    Ok(())
}
