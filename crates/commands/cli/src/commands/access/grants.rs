//! `conclave access grant`, `revoke` and `list`.

use std::collections::BTreeMap;

use client::Client;
use client::access::{
    GrantAccessRequest, ListAccessGrantsRequest, ListPathAccessRequest, PathAccess, RevokeAccessRequest,
};
use serde_json::json;
use types::ErrorCode;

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
    let identity = &response.identity_name;
    let access = if write { "write" } else { "read" };
    let (unchanged, granted): (Vec<_>, Vec<_>) = paths.iter().partition(|path| response.unchanged_paths.contains(path));
    let json = json!({
        "identity": identity,
        "access": access,
        "granted": granted,
        "unchanged": unchanged,
        "warnings": response.warnings,
    });
    output.print(&json, |out| {
        let access = if write { "read and write" } else { "read" };
        granted.iter().try_for_each(|path| writeln!(out, "Granted {identity} {access} access to {path}"))?;
        unchanged.iter().try_for_each(|path| writeln!(out, "{identity} already has {access} access to {path}"))
    })?;
    response.warnings.iter().for_each(|warning| warn(warning));
    Ok(())
}

pub(super) async fn revoke(
    client: &Client,
    paths: Vec<String>,
    identity_name: String,
    output: Output,
) -> anyhow::Result<()> {
    let request = RevokeAccessRequest { identity_name, secret_paths: paths.clone() };
    let response = client.access().revoke_access(request).await?;
    let identity = &response.identity_name;
    let (unchanged, revoked): (Vec<_>, Vec<_>) = paths.iter().partition(|path| response.unchanged_paths.contains(path));
    let json =
        json!({ "identity": identity, "revoked": revoked, "unchanged": unchanged, "warnings": response.warnings });
    output.print(&json, |out| revoked.iter().try_for_each(|path| writeln!(out, "Revoked {path} from {identity}")))?;
    for path in unchanged {
        let advice = if path.ends_with('/') { "" } else { " For a folder, add a trailing slash." };
        warn(&format!("{identity} has no grant of exactly {path} to revoke.{advice} See `conclave access list`"));
    }
    response.warnings.iter().for_each(|warning| warn(warning));
    Ok(())
}

pub(super) async fn list(client: &Client, output: Output) -> anyhow::Result<()> {
    let mut grants = BTreeMap::new();
    let mut marker = None;
    loop {
        let page = client.access().list_access_grants(ListAccessGrantsRequest { marker }).await?;
        for policy in &page.policies {
            for identity in &policy.identity_names {
                for path in &policy.read_paths {
                    grants.entry((path.clone(), identity.clone())).or_insert("read");
                }
                for path in &policy.write_paths {
                    grants.insert((path.clone(), identity.clone()), "write");
                }
            }
        }
        marker = page.marker;
        if marker.is_none() {
            break;
        }
    }
    let rows: Vec<_> =
        grants.into_iter().map(|((path, identity), access)| [path, identity, access.to_owned()]).collect();
    let json =
        rows.iter().map(|[path, identity, access]| json!({ "path": path, "identity": identity, "access": access }));
    output.print_table(
        &json!({ "grants": json.collect::<Vec<_>>() }),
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
        json!({
            "identity": entry.identity_name,
            "access": entry.access,
            "partial": entry.partial,
            "conditions": entry.conditions,
            "reason": entry.reason,
        })
    });
    let is_same_row = |one: &PathAccess, next: &PathAccess| {
        one.identity_name == next.identity_name && one.reason == next.reason && limits(one) == limits(next)
    };
    let row = |same: &[PathAccess]| {
        let levels: Vec<_> = same.iter().map(|entry| entry.access.as_str()).collect();
        [same[0].identity_name.clone(), levels.join(", ") + &limits(&same[0]), same[0].reason.clone()]
    };
    let rows: Vec<_> = entries.chunk_by(is_same_row).map(row).collect();
    output.print_table(
        &json!({ "path": path, "entries": json.collect::<Vec<_>>() }),
        || Table::new(["WHO", "ACCESS", "THROUGH"]).with(&rows),
        |out| rows.iter().try_for_each(|row| stdio::write_fields(out, row)),
    )
}

fn limits(entry: &PathAccess) -> String {
    let extent = if entry.partial { " (some secrets)" } else { "" };
    if entry.conditions.is_empty() { extent.to_owned() } else { format!("{extent} if {}", entry.conditions.join(", ")) }
}
