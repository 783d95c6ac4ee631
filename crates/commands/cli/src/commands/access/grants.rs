//! `conclave access grant`, `revoke` and `list`.

use std::collections::BTreeMap;
use std::time::Duration;

use access::granted::Granted;
use client::Client;
use client::access::{
    GrantAccessRequest, GrantTemporaryAccessRequest, ListAccessGrantsRequest, ListPathAccessRequest, PathAccess,
    RevokeAccessGrantRequest, RevokeAccessRequest,
};
use proto::from_wire_time;
use serde_json::{Value, json};
use types::{ErrorCode, Timestamp};

use super::args::GrantSelection;
use crate::output::format::format_timestamp;
use crate::output::{Output, Table, note, stdio, warn};

pub(super) async fn grant(
    client: &Client,
    paths: Vec<String>,
    identity_name: String,
    write: bool,
    output: Output,
) -> anyhow::Result<()> {
    let request = GrantAccessRequest { identity_name, secret_paths: paths.clone(), write };
    let response = client.access().grant_access(request).await?;
    let outcome = Outcome {
        identity: response.identity_name,
        unchanged: response.unchanged_paths,
        warnings: response.warnings,
        expiration: None,
    };
    outcome.print(&paths, write, output)
}

pub(super) async fn grant_for(
    client: &Client,
    paths: Vec<String>,
    identity_name: String,
    write: bool,
    duration: Duration,
    output: Output,
) -> anyhow::Result<()> {
    let duration_seconds = duration.as_secs().try_into()?;
    let request = GrantTemporaryAccessRequest { identity_name, secret_paths: paths.clone(), write, duration_seconds };
    let response = client.access().grant_temporary_access(request).await?;
    let expiration = response.expiration.as_ref().and_then(from_wire_time);
    let outcome = Outcome {
        identity: response.identity_name,
        unchanged: response.unchanged_paths,
        warnings: response.warnings,
        expiration,
    };
    outcome.print(&paths, write, output)
}

/// The response to a permanent or temporary grant.
struct Outcome {
    identity: String,
    unchanged: Vec<String>,
    warnings: Vec<String>,
    expiration: Option<Timestamp>,
}

impl Outcome {
    fn print(&self, paths: &[String], write: bool, output: Output) -> anyhow::Result<()> {
        let identity = &self.identity;
        let (unchanged, granted): (Vec<_>, Vec<_>) = paths.iter().partition(|path| self.unchanged.contains(path));
        let json = json!({
            "identity": identity,
            "access": level_name(write),
            "granted": granted,
            "unchanged": unchanged,
            "warnings": self.warnings,
        });
        output.print(&with_expiration(json, self.expiration), |out| {
            let access = if write { "read and write" } else { "read" };
            let until = until(self.expiration);
            let as_long = if self.expiration.is_some() { " for at least that long" } else { "" };
            for path in &granted {
                writeln!(out, "Granted {identity} {access} access to {path}{until}")?;
            }
            unchanged
                .iter()
                .try_for_each(|path| writeln!(out, "{identity} already has {access} access to {path}{as_long}"))
        })?;
        self.warnings.iter().for_each(|warning| warn(warning));
        Ok(())
    }
}

pub(super) async fn revoke(
    client: &Client,
    paths: Vec<String>,
    identity_name: String,
    only: &GrantSelection,
    output: Output,
) -> anyhow::Result<()> {
    let write = (only.read || only.write).then_some(only.write);
    let temporary = (only.temporary || only.permanent).then_some(only.temporary);
    let secret_paths = paths.clone();
    let (identity, unchanged_paths, warnings) = if write.is_none() && temporary.is_none() {
        let response = client.access().revoke_access(RevokeAccessRequest { identity_name, secret_paths }).await?;
        (response.identity_name, response.unchanged_paths, response.warnings)
    } else {
        let request = RevokeAccessGrantRequest { identity_name, secret_paths, write, temporary };
        let response = client.access().revoke_access_grant(request).await?;
        (response.identity_name, response.unchanged_paths, response.warnings)
    };
    let duration = temporary.map(|temporary| if temporary { "temporary " } else { "permanent " });
    let level = write.map(|write| format!("{} ", level_name(write)));
    let kind = format!("{}{}", duration.unwrap_or_default(), level.unwrap_or_default());
    let selected = if kind.is_empty() { String::new() } else { format!("the {kind}grant of ") };
    let (unchanged, revoked): (Vec<_>, Vec<_>) = paths.iter().partition(|path| unchanged_paths.contains(path));
    let json = json!({ "identity": identity, "revoked": revoked, "unchanged": unchanged, "warnings": warnings });
    let printed = output.print(&json, |out| {
        revoked.iter().try_for_each(|path| writeln!(out, "Revoked {selected}{path} from {identity}"))?;
        unchanged.iter().try_for_each(|path| writeln!(out, "{identity} has no {kind}grant of {path}"))
    });
    // A closed pipe must not hide the verdict.
    anyhow::ensure!(warnings.is_empty(), "access has not ended:\n  {}", warnings.join("\n  "));
    printed
}

pub(super) async fn list(client: &Client, output: Output) -> anyhow::Result<()> {
    let mut grants = BTreeMap::<_, Granted>::new();
    let mut marker = None;
    loop {
        let page = client.access().list_access_grants(ListAccessGrantsRequest { marker }).await?;
        for policy in &page.policies {
            let read = policy.read_paths.iter().map(|path| (path, false, None));
            let write = policy.write_paths.iter().map(|path| (path, true, None));
            let temporary = policy.temporary_grants.iter().map(|grant| {
                (&grant.secret_path, grant.access == "write", grant.expiration.as_ref().and_then(from_wire_time))
            });
            for (path, write, expiration) in read.chain(write).chain(temporary) {
                for identity in &policy.identity_names {
                    grants.entry((path.clone(), identity.clone())).or_default().add(write, expiration);
                }
            }
        }
        marker = page.marker;
        if marker.is_none() {
            break;
        }
    }
    let mut rows = Vec::new();
    let mut json = Vec::new();
    for ((path, identity), granted) in grants {
        for (write, expiration) in granted.levels() {
            let access = level_name(write);
            json.push(with_expiration(json!({ "path": path, "identity": identity, "access": access }), expiration));
            rows.push([path.clone(), identity.clone(), format!("{access}{}", until(expiration))]);
        }
    }
    output.print_table(
        &json!({ "grants": json }),
        || Table::new(["PATH", "WHO", "ACCESS"]).with(&rows),
        |out| rows.iter().try_for_each(|row| stdio::write_fields(out, row)),
    )?;
    if output.is_human_readable() {
        note("other policies can also allow access. `conclave access list PATH` includes them");
    }
    Ok(())
}

pub(super) async fn list_path(client: &Client, path: String, output: Output) -> anyhow::Result<()> {
    let entries = client.access().list_path_access(ListPathAccessRequest { secret_path: path.clone() }).await?.entries;
    let is_missing = |error: client::Error| error.code() == Some(ErrorCode::ResourceNotFound);
    if !path.ends_with('/') && client.describe_secret(&path).await.is_err_and(is_missing) {
        warn(&format!("no secret is named {path} in this region. For a folder, add a trailing slash"));
    }
    let json = entries.iter().map(|entry| {
        let json = json!({
            "identity": entry.identity_name,
            "access": entry.access,
            "partial": entry.partial,
            "conditions": entry.conditions,
            "reason": entry.reason,
            "through_roles": entry.through_roles,
        });
        with_expiration(json, entry.expiration.as_ref().and_then(from_wire_time))
    });
    let is_same_row = |one: &PathAccess, next: &PathAccess| {
        one.identity_name == next.identity_name && source(one) == source(next) && limits(one) == limits(next)
    };
    let row = |same: &[PathAccess]| {
        let levels: Vec<_> = same.iter().map(|entry| entry.access.as_str()).collect();
        [same[0].identity_name.clone(), levels.join(", ") + &limits(&same[0]), source(&same[0])]
    };
    let rows: Vec<_> = entries.chunk_by(is_same_row).map(row).collect();
    output.print_table(
        &json!({ "path": path, "entries": json.collect::<Vec<_>>() }),
        || Table::new(["WHO", "ACCESS", "THROUGH"]).with(&rows),
        |out| rows.iter().try_for_each(|row| stdio::write_fields(out, row)),
    )
}

fn source(entry: &PathAccess) -> String {
    [entry.through_roles.as_slice(), std::slice::from_ref(&entry.reason)].concat().join(", ")
}

fn limits(entry: &PathAccess) -> String {
    let extent = if entry.partial { " (some secrets)" } else { "" };
    let extent = format!("{extent}{}", until(entry.expiration.as_ref().and_then(from_wire_time)));
    if entry.conditions.is_empty() { extent } else { format!("{extent} if {}", entry.conditions.join(", ")) }
}

const fn level_name(write: bool) -> &'static str {
    if write { "write" } else { "read" }
}

fn until(expiration: Option<Timestamp>) -> String {
    expiration.map(|end| format!(" until {}", format_timestamp(end))).unwrap_or_default()
}

fn with_expiration(mut json: Value, expiration: Option<Timestamp>) -> Value {
    if let Some(end) = expiration {
        json["expiration"] = format_timestamp(end).into();
    }
    json
}
