//! `conclave key`: KMS key management and cryptographic operations.

pub mod args;
mod create;
mod dependents;
mod hints;
mod shredding;
mod signing;

use std::collections::HashMap;
use std::io::{self, Write};

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use client::keys::{
    Alias, CreateGrant, Decrypt, Encrypt, GenerateDataKey, Grant, KeyEntry, KeyMetadata, KeyRotation, Keys,
    ListAliases, ListGrants, ListKeyRotations, ListKeys, ListResourceTags, ReEncrypt,
};
use client::{Client, SecretValue};
use futures_util::future::join_all;
use serde_json::{Value, json};
use types::report::Usage;

use self::args::{AliasCommand, GrantCommand, KeyCommand, KeyPolicyCommand, SingleKeyArgs};
use self::dependents::{confirm_deletion, warn_while_disabled};
use super::secret::policy;
use super::{block_on, connect, connect_for};
use crate::connection::Connection;
use crate::connection::freshness::FreshnessArgs;
use crate::error::with_denial_hint;
use crate::input::read_ciphertext;
use crate::input::value::{self, ValueArgs};
use crate::output::format::{date, format_seconds};
use crate::output::value::print_value;
use crate::output::{Output, Table, stdio};
use crate::values::parse_key_value;

/// The number of keys that `key list` describes concurrently.
const DESCRIBE_BATCH: usize = 16;

/// Runs a key command. JSON output uses the field names of the AWS API, with RFC 3339 dates.
pub fn run(command: KeyCommand, connection: &Connection, output: Output) -> anyhow::Result<()> {
    let hints = hints::Hints::of(&command, connection);
    execute(command, connection, output).map_err(|error| with_denial_hint(hints.add_to(error)))
}

fn execute(command: KeyCommand, connection: &Connection, output: Output) -> anyhow::Result<()> {
    block_on(Box::pin(async move {
        match command {
            KeyCommand::Create(args) => {
                let key = create::create(args, connection).await?;
                output.print(&json!({ "KeyMetadata": metadata_json(&key) }), |out| writeln!(out, "{}", key.arn))
            }
            KeyCommand::Describe { key_id, freshness } => {
                let key = keys_for(connection, freshness)?.describe_key(key_id).await?;
                output.print(&json!({ "KeyMetadata": metadata_json(&key) }), |out| describe(out, &key))
            }
            KeyCommand::List { freshness } => list(&connect_for(connection, freshness)?, output).await,
            KeyCommand::SetDescription { key_id, description } => {
                keys(connection)?.update_key_description(key_id, description).await?;
                done(output)
            }
            KeyCommand::Enable(SingleKeyArgs { key_id }) => {
                keys(connection)?.enable_key(key_id).await?;
                done(output)
            }
            KeyCommand::Disable(SingleKeyArgs { key_id }) => {
                let keys = keys(connection)?;
                keys.disable_key(&key_id).await?;
                warn_while_disabled(&keys, &key_id).await;
                done(output)
            }
            KeyCommand::ScheduleDeletion { key_id, pending_window_in_days, yes } => {
                let keys = keys(connection)?;
                if !yes {
                    confirm_deletion(&keys, &key_id).await?;
                }
                let scheduled = keys.schedule_key_deletion(&key_id, pending_window_in_days).await?;
                let json = json!({
                    "KeyId": scheduled.key_id,
                    "DeletionDate": date(scheduled.deletion_date),
                    "KeyState": "PendingDeletion",
                    "PendingWindowInDays": scheduled.pending_window_in_days,
                });
                let date = format_seconds(scheduled.deletion_date);
                output.print(&json, |out| writeln!(out, "{}: deletion date {date}", scheduled.key_id))
            }
            KeyCommand::ShredStatus { key_id, compact } => {
                let client = connect(connection)?;
                shredding::print(&client, &client.shred_status(&key_id, compact).await?, output).await
            }
            KeyCommand::CancelDeletion(SingleKeyArgs { key_id }) => {
                let keys = keys(connection)?;
                let arn = keys.cancel_key_deletion(&key_id).await?;
                warn_while_disabled(&keys, &key_id).await;
                print_key_id(&arn, output)
            }
            KeyCommand::Rotate(SingleKeyArgs { key_id }) => {
                print_key_id(&keys(connection)?.rotate_key_on_demand(key_id).await?, output)
            }
            KeyCommand::EnableRotation { key_id, rotation_period_in_days } => {
                keys(connection)?.enable_key_rotation(key_id, rotation_period_in_days).await?;
                done(output)
            }
            KeyCommand::DisableRotation(SingleKeyArgs { key_id }) => {
                keys(connection)?.disable_key_rotation(key_id).await?;
                done(output)
            }
            KeyCommand::RotationStatus { key_id, freshness } => {
                rotation_status(&keys_for(connection, freshness)?, key_id, output).await
            }
            KeyCommand::Rotations { key_id, freshness } => {
                rotations(&connect_for(connection, freshness)?, &key_id, output).await
            }
            KeyCommand::Alias(command) => alias(command, connection, output).await,
            KeyCommand::Policy(command) => policy(command, connection, output).await,
            KeyCommand::Grant(command) => grant(command, connection, output).await,
            KeyCommand::Tag { key_id, tags } => {
                let tags = tags.iter().map(|tag| parse_key_value(tag)).collect::<anyhow::Result<Vec<_>>>()?;
                keys(connection)?.tag_resource(key_id, tags).await?;
                done(output)
            }
            KeyCommand::Untag { key_id, tag_keys } => {
                keys(connection)?.untag_resource(key_id, tag_keys).await?;
                done(output)
            }
            KeyCommand::Tags { key_id, freshness } => {
                let client = connect_for(connection, freshness)?;
                let tags = client.list(ListResourceTags::new(key_id)).all().await?;
                let json = tags.iter().map(|(key, value)| json!({ "TagKey": key, "TagValue": value }));
                output.print(&json!({ "Tags": json.collect::<Value>() }), |out| {
                    tags.iter().try_for_each(|(key, value)| writeln!(out, "{key}={value}"))
                })
            }
            KeyCommand::Encrypt { key_id, from_file, refused, context } => {
                let plaintext =
                    value::read(&ValueArgs { from_file, binary: true, exact: false, trim: false, refused })?;
                let mut request = Encrypt::new(key_id, SecretValue::binary(plaintext.expose_secret()));
                for (key, value) in context_pairs(&context.context)? {
                    request = request.context(key, value);
                }
                let encrypted = keys(connection)?.encrypt(request).await?;
                let blob = BASE64.encode(&encrypted.ciphertext_blob);
                let json = json!({ "CiphertextBlob": blob, "KeyId": encrypted.key_id });
                output.print(&json, |out| writeln!(out, "{blob}"))
            }
            KeyCommand::Decrypt { key_id, ciphertext, context } => {
                let mut request = Decrypt::new(read_ciphertext(ciphertext.from_file.as_deref())?);
                for (key, value) in context_pairs(&context.context)? {
                    request = request.context(key, value);
                }
                if let Some(key_id) = key_id {
                    request = request.key_id(key_id);
                }
                let decrypted = keys(connection)?.decrypt(request).await?;
                match output {
                    Output::Text | Output::Table | Output::Csv => print_value(&decrypted.plaintext),
                    Output::Json => output.print(
                        &json!({
                            "KeyId": decrypted.key_id,
                            "Plaintext": BASE64.encode(decrypted.plaintext.expose_bytes()),
                            "KeyMaterialId": decrypted.key_material_id,
                        }),
                        |_| Ok(()),
                    ),
                }
            }
            KeyCommand::ReEncrypt {
                destination_key_id,
                source_key_id,
                ciphertext,
                source_context,
                destination_context,
            } => {
                let mut request = ReEncrypt::new(read_ciphertext(ciphertext.from_file.as_deref())?, destination_key_id);
                for (key, value) in context_pairs(&source_context)? {
                    request = request.source_context(key, value);
                }
                for (key, value) in context_pairs(&destination_context)? {
                    request = request.destination_context(key, value);
                }
                if let Some(key_id) = source_key_id {
                    request = request.source_key_id(key_id);
                }
                let reencrypted = keys(connection)?.re_encrypt(request).await?;
                let blob = BASE64.encode(&reencrypted.ciphertext_blob);
                let json = json!({
                    "CiphertextBlob": blob,
                    "SourceKeyId": reencrypted.source_key_id,
                    "KeyId": reencrypted.key_id,
                    "SourceKeyMaterialId": reencrypted.source_key_material_id,
                    "DestinationKeyMaterialId": reencrypted.destination_key_material_id,
                });
                output.print(&json, |out| writeln!(out, "{blob}"))
            }
            KeyCommand::GenerateDataKey { key_id, key_spec, number_of_bytes, without_plaintext, context } => {
                let mut request = GenerateDataKey::new(key_id);
                if let Some(key_spec) = key_spec {
                    request = request.key_spec(key_spec);
                }
                if let Some(number_of_bytes) = number_of_bytes {
                    request = request.number_of_bytes(number_of_bytes);
                }
                for (key, value) in context_pairs(&context.context)? {
                    request = request.context(key, value);
                }
                data_key(&keys(connection)?, request, without_plaintext || output != Output::Json, output).await
            }
            KeyCommand::Sign { message } => signing::sign(&keys(connection)?, message, output).await,
            KeyCommand::Verify { message, signature_file } => {
                signing::verify(&keys(connection)?, message, &signature_file, output).await
            }
            KeyCommand::PublicKey { key_id } => signing::public_key(&keys(connection)?, key_id, output).await,
        }
    }))
}

fn keys(connection: &Connection) -> anyhow::Result<Keys> {
    Ok(connect(connection)?.keys())
}

fn keys_for(connection: &Connection, freshness: FreshnessArgs) -> anyhow::Result<Keys> {
    Ok(connect_for(connection, freshness)?.keys())
}

/// Reports success by printing `{}` in JSON mode and nothing in text mode.
fn done(output: Output) -> anyhow::Result<()> {
    output.print(&json!({}), |_| Ok(()))
}

fn print_key_id(key_id: &str, output: Output) -> anyhow::Result<()> {
    output.print(&json!({ "KeyId": key_id }), |out| writeln!(out, "{key_id}"))
}

/// Parses `KEY=VALUE` encryption context entries, rejecting duplicate keys.
fn context_pairs(texts: &[String]) -> anyhow::Result<Vec<(&str, &str)>> {
    let mut pairs: Vec<(&str, &str)> = Vec::new();
    for text in texts {
        let pair = text
            .split_once('=')
            .ok_or_else(|| Usage(format!("invalid encryption context {text}: expected KEY=VALUE")))?;
        if pairs.iter().any(|(key, _)| *key == pair.0) {
            return Err(Usage(format!("the encryption context has more than one value for {}", pair.0)).into());
        }
        pairs.push(pair);
    }
    Ok(pairs)
}

async fn list(client: &Client, output: Output) -> anyhow::Result<()> {
    let entries = client.list(ListKeys::default()).all().await?;
    let json = entries.iter().map(|key| json!({ "KeyId": key.key_id, "KeyArn": key.key_arn })).collect::<Value>();
    let mut aliases = Vec::new();
    let mut specs = HashMap::new();
    if output.is_human_readable() {
        // The caller may be allowed to list keys but not aliases.
        aliases = client.list(ListAliases::default()).all().await.unwrap_or_default();
        specs = key_specs(&client.keys(), &entries).await;
    }
    let aliases_of = |key_id: &str| {
        let of_key = aliases.iter().filter(|alias| alias.target_key_id.as_deref() == Some(key_id));
        of_key.map(|alias| alias.alias_name.as_str()).collect::<Vec<_>>().join(", ")
    };
    let spec_of = |key_id: &str| specs.get(key_id).map_or("unknown", String::as_str).to_owned();
    let row = |key: &KeyEntry| [key.key_id.clone(), spec_of(&key.key_id), aliases_of(&key.key_id)];
    output.print_table(
        &json!({ "Keys": json }),
        || Table::new(["KEY", "SPEC", "ALIASES"]).with(entries.iter().map(row)),
        |out| entries.iter().try_for_each(|key| writeln!(out, "{}", key.key_id)),
    )
}

/// Returns the specs that the caller can look up, by key ID. Gives up when a whole batch fails, so that a caller without
/// `kms:DescribeKey` does not fill the audit trail with denials.
async fn key_specs(keys: &Keys, entries: &[KeyEntry]) -> HashMap<String, String> {
    let mut specs = HashMap::new();
    for batch in entries.chunks(DESCRIBE_BATCH) {
        let described = join_all(batch.iter().map(|key| keys.describe_key(&key.key_id))).await;
        if described.iter().all(Result::is_err) {
            break;
        }
        specs.extend(described.into_iter().flatten().map(|key| (key.key_id, key.key_spec)));
    }
    specs
}

async fn data_key(keys: &Keys, request: GenerateDataKey, sealed: bool, output: Output) -> anyhow::Result<()> {
    if sealed {
        let key = keys.generate_data_key_without_plaintext(request).await?;
        let blob = BASE64.encode(&key.ciphertext_blob);
        let json = json!({ "CiphertextBlob": blob, "KeyId": key.key_id, "KeyMaterialId": key.key_material_id });
        return output.print(&json, |out| writeln!(out, "{blob}"));
    }
    let key = keys.generate_data_key(request).await?;
    let json = json!({
        "CiphertextBlob": BASE64.encode(&key.ciphertext_blob),
        "Plaintext": BASE64.encode(key.plaintext.expose_bytes()),
        "KeyId": key.key_id,
        "KeyMaterialId": key.key_material_id,
    });
    output.print(&json, |_| Ok(()))
}

async fn rotation_status(keys: &Keys, key_id: String, output: Output) -> anyhow::Result<()> {
    let status = keys.get_key_rotation_status(key_id).await?;
    let mut json = json!({ "KeyId": status.key_id, "KeyRotationEnabled": status.key_rotation_enabled });
    if let Some(days) = status.rotation_period_in_days {
        json["RotationPeriodInDays"] = json!(days);
    }
    if let Some(next) = status.next_rotation_date {
        json["NextRotationDate"] = json!(date(next));
    }
    output.print(&json, |out| match (status.rotation_period_in_days, status.next_rotation_date) {
        (Some(days), Some(next)) => writeln!(out, "every {days} days, next {}", format_seconds(next)),
        _ => writeln!(out, "off"),
    })
}

async fn rotations(client: &Client, key_id: &str, output: Output) -> anyhow::Result<()> {
    let rotations = client.list(ListKeyRotations::new(key_id)).all().await?;
    let json = rotations.iter().map(rotation_json).collect::<Value>();
    output.print(&json!({ "Rotations": json }), |out| {
        rotations.iter().try_for_each(|rotation| {
            let at = rotation.rotation_date.map(format_seconds).unwrap_or_default();
            let line = format!(
                "{} {} {at} {}",
                rotation.key_material_id,
                rotation.key_material_state.as_deref().unwrap_or_default(),
                rotation.rotation_type.as_deref().unwrap_or_default(),
            );
            writeln!(out, "{}", line.trim_end())
        })
    })
}

fn rotation_json(rotation: &KeyRotation) -> Value {
    let mut json = json!({ "KeyMaterialId": rotation.key_material_id });
    if let Some(state) = &rotation.key_material_state {
        json["KeyMaterialState"] = json!(state);
    }
    if let Some(at) = rotation.rotation_date {
        json["RotationDate"] = json!(date(at));
    }
    if let Some(kind) = &rotation.rotation_type {
        json["RotationType"] = json!(kind);
    }
    json
}

async fn alias(command: AliasCommand, connection: &Connection, output: Output) -> anyhow::Result<()> {
    match command {
        AliasCommand::Create { alias_name, target_key_id } => {
            keys(connection)?.create_alias(alias_name, target_key_id).await?;
            done(output)
        }
        AliasCommand::Update { alias_name, target_key_id } => {
            keys(connection)?.update_alias(alias_name, target_key_id).await?;
            done(output)
        }
        AliasCommand::Delete { alias_name } => {
            keys(connection)?.delete_alias(alias_name).await?;
            done(output)
        }
        AliasCommand::List { key_id, freshness } => {
            let client = connect_for(connection, freshness)?;
            let mut request = ListAliases::default();
            if let Some(key_id) = key_id {
                request = request.key_id(key_id);
            }
            let aliases = client.list(request).all().await?;
            let json = aliases.iter().map(alias_json).collect::<Value>();
            output.print(&json!({ "Aliases": json }), |out| {
                aliases.iter().try_for_each(|alias| {
                    let key = alias.target_key_id.as_deref().unwrap_or_default();
                    writeln!(out, "{} {key}", alias.alias_name)
                })
            })
        }
    }
}

fn alias_json(alias: &Alias) -> Value {
    let mut json = json!({ "AliasName": alias.alias_name, "AliasArn": alias.alias_arn });
    if let Some(key) = &alias.target_key_id {
        json["TargetKeyId"] = json!(key);
    }
    if let Some(at) = alias.creation_date {
        json["CreationDate"] = json!(date(at));
    }
    if let Some(at) = alias.last_updated_date {
        json["LastUpdatedDate"] = json!(date(at));
    }
    json
}

async fn policy(command: KeyPolicyCommand, connection: &Connection, output: Output) -> anyhow::Result<()> {
    match command {
        KeyPolicyCommand::Put { key_id, bypass_policy_lockout_safety_check, document } => {
            let policy = policy::read(&document)?;
            keys(connection)?.put_key_policy(key_id, policy, bypass_policy_lockout_safety_check).await?;
            done(output)
        }
        KeyPolicyCommand::Reset(_) => unreachable!("`cli-admin` runs this command"),
        KeyPolicyCommand::Get { key_id } => {
            let policy = keys(connection)?.get_key_policy(key_id).await?;
            output
                .print(&json!({ "Policy": policy, "PolicyName": "default" }), |out| stdio::write_document(out, &policy))
        }
    }
}

async fn grant(command: GrantCommand, connection: &Connection, output: Output) -> anyhow::Result<()> {
    match command {
        GrantCommand::Create {
            key_id,
            grantee_principal,
            operations,
            retiring_principal,
            name,
            context_subset,
            context_equals,
        } => {
            let mut request = CreateGrant::new(key_id, grantee_principal, operations);
            if let Some(principal) = retiring_principal {
                request = request.retiring_principal(principal);
            }
            if let Some(name) = name {
                request = request.name(name);
            }
            for (key, value) in context_pairs(&context_subset)? {
                request = request.context_subset(key, value);
            }
            for (key, value) in context_pairs(&context_equals)? {
                request = request.context_equals(key, value);
            }
            let created = keys(connection)?.create_grant(request).await?;
            let json = json!({ "GrantId": created.grant_id, "GrantToken": created.grant_token });
            output.print(&json, |out| {
                writeln!(out, "id     {}", created.grant_id)?;
                writeln!(out, "token  {}", created.grant_token)
            })
        }
        GrantCommand::List { key_id, grantee_principal, freshness } => {
            let client = connect_for(connection, freshness)?;
            let mut request = ListGrants::new(key_id);
            if let Some(principal) = grantee_principal {
                request = request.grantee_principal(principal);
            }
            let grants = client.list(request).all().await?;
            let json = grants.iter().map(grant_json).collect::<Value>();
            output.print(&json!({ "Grants": json }), |out| {
                grants.iter().try_for_each(|grant| {
                    writeln!(out, "{} {} {}", grant.grant_id, grant.grantee_principal, grant.operations.join(","))
                })
            })
        }
        GrantCommand::Revoke { key_id, grant_id } => {
            keys(connection)?.revoke_grant(key_id, grant_id).await?;
            done(output)
        }
        GrantCommand::Retire { grant_token, key_id, grant_id } => {
            let keys = keys(connection)?;
            match (grant_token, key_id, grant_id) {
                (Some(token), _, _) => keys.retire_grant(token).await?,
                (None, Some(key_id), Some(grant_id)) => keys.retire_grant_of(key_id, grant_id).await?,
                _ => {
                    return Err(
                        Usage("specify the grant with --grant-token, or with --key-id and --grant-id".into()).into()
                    );
                }
            };
            done(output)
        }
    }
}

fn grant_json(grant: &Grant) -> Value {
    let mut json = json!({
        "KeyId": grant.key_id,
        "GrantId": grant.grant_id,
        "GranteePrincipal": grant.grantee_principal,
        "Operations": grant.operations,
    });
    if let Some(name) = &grant.name {
        json["Name"] = json!(name);
    }
    if let Some(principal) = &grant.retiring_principal {
        json["RetiringPrincipal"] = json!(principal);
    }
    if let Some(at) = grant.creation_date {
        json["CreationDate"] = json!(date(at));
    }
    if let Some(context) = &grant.context_subset {
        json["Constraints"]["EncryptionContextSubset"] = json!(context);
    }
    if let Some(context) = &grant.context_equals {
        json["Constraints"]["EncryptionContextEquals"] = json!(context);
    }
    json
}

fn describe(out: &mut dyn Write, key: &KeyMetadata) -> io::Result<()> {
    writeln!(out, "id           {}", key.key_id)?;
    writeln!(out, "arn          {}", key.arn)?;
    if !key.description.is_empty() {
        writeln!(out, "description  {}", key.description)?;
    }
    writeln!(out, "spec         {}", key.key_spec)?;
    writeln!(out, "usage        {}", key.key_usage)?;
    for algorithms in [&key.signing_algorithms, &key.mac_algorithms] {
        if !algorithms.is_empty() {
            writeln!(out, "algorithms   {}", algorithms.join(", "))?;
        }
    }
    writeln!(out, "state        {}", key.key_state)?;
    writeln!(out, "manager      {}", key.key_manager)?;
    writeln!(out, "created      {}", format_seconds(key.creation_date))?;
    if let Some(deletion) = key.deletion_date {
        writeln!(out, "deletion     {}", format_seconds(deletion))?;
    }
    if let Some(material) = &key.current_key_material_id {
        writeln!(out, "material     {material}")?;
    }
    Ok(())
}

fn metadata_json(key: &KeyMetadata) -> Value {
    let mut json = json!({
        "AWSAccountId": key.aws_account_id,
        "KeyId": key.key_id,
        "Arn": key.arn,
        "CreationDate": date(key.creation_date),
        "Enabled": key.enabled,
        "Description": key.description,
        "KeyUsage": key.key_usage,
        "KeyState": key.key_state,
        "Origin": key.origin,
        "KeyManager": key.key_manager,
        "KeySpec": key.key_spec,
    });
    if let Some(deletion) = key.deletion_date {
        json["DeletionDate"] = json!(date(deletion));
    }
    if let Some(material) = &key.current_key_material_id {
        json["CurrentKeyMaterialId"] = json!(material);
    }
    for (field, algorithms) in [("SigningAlgorithms", &key.signing_algorithms), ("MacAlgorithms", &key.mac_algorithms)]
    {
        if !algorithms.is_empty() {
            json[field] = json!(algorithms);
        }
    }
    json
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::parse;

    fn parsed(arguments: &[&str]) -> Option<KeyCommand> {
        parse(arguments).ok()
    }

    #[test]
    fn plaintext_argument_is_rejected() {
        for arguments in [&["encrypt", "k", "hunter2"][..], &["encrypt", "k", "--value", "hunter2"]] {
            let Some(KeyCommand::Encrypt { from_file, refused, .. }) = parsed(arguments) else { panic!() };
            let refused =
                value::read(&ValueArgs { from_file, binary: true, exact: false, trim: false, refused }).unwrap_err();
            assert!(refused.is::<Usage>() && !format!("{refused:#}").contains("hunter2"));
        }
    }

    #[test]
    fn invalid_option_combinations_are_rejected() {
        for arguments in [
            &["generate-data-key", "k", "--key-spec", "AES_128", "--number-of-bytes", "7"][..],
            &["grant", "create", "k", "--grantee-principal", "p"],
            &["grant", "retire"],
            &["grant", "retire", "--grant-id", "g"],
            &["grant", "retire", "--grant-token", "t", "--grant-id", "g", "--key-id", "k"],
            &["create", "--bypass-policy-lockout-safety-check"],
            &["create", "--key-spec", "SM2"],
            &["create", "--alias", "release"],
            &["create", "--alias", "alias/aws/release"],
            &["sign", "k", "--algorithm", "HMAC_SHA_256"],
            &["verify", "k", "--from-file", "app.tar"],
            &["tag", "k"],
        ] {
            assert!(parsed(arguments).is_none(), "{arguments:?}");
        }
        assert!(parsed(&["grant", "retire", "--grant-token", "t"]).is_some());
        assert!(parsed(&["grant", "retire", "--grant-id", "g", "--key-id", "k"]).is_some());
    }
}
