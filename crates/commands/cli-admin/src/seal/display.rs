//! Output formatting for seal status, keyrings and unseal shares.

use std::io::{self, Write};

use cli::error::Incomplete;
use cli::output::Output;
use key_service::Share;
use proto::cluster::v1 as pb;
use serde_json::{Value, json};
use tonic::Status;

/// Prints new unseal shares, which cannot be shown again, with advice on distributing them.
pub(crate) fn write_shares(out: &mut dyn Write, shares: &[&str]) -> io::Result<()> {
    let Some(first) = shares.first() else { return Ok(()) };
    let (threshold, count) =
        Share::parse(first).map_or((0, shares.len()), |share| (share.threshold(), share.count().into()));
    writeln!(out, "unseal shares (shown only once); any {threshold} of these {count} unseal a node.")?;
    writeln!(out, "Give each share to a different person:")?;
    for (share, number) in shares.iter().zip(1..) {
        writeln!(out, "  Share {number}:")?;
        writeln!(out, "    {share}")?;
    }
    Ok(())
}

pub(super) fn changed(changed: &pb::ChangeKeyringResponse, output: Output) -> anyhow::Result<()> {
    print_change(changed, output)?;
    ensure_complete(changed)
}

pub(super) fn print_change(changed: &pb::ChangeKeyringResponse, output: Output) -> anyhow::Result<()> {
    let providers: Vec<Value> = changed.providers.iter().map(provider_json).collect();
    let json = json!({
        "revision": changed.revision,
        "barrier_term": changed.barrier_term,
        "providers": providers,
        "shares": changed.shares,
        "kept_backups": changed.kept_backups,
        "need_old_providers": changed.need_old_providers.iter().map(retained_json).collect::<Vec<_>>(),
        "lack_new_providers": changed.lack_new_providers.iter().map(retained_json).collect::<Vec<_>>(),
        "pending_members": changed.pending_members.iter().map(pending_json).collect::<Vec<_>>(),
        "sessions_revoked": changed.sessions_revoked,
        "uncompacted_members": changed.uncompacted_members.iter().map(pending_json).collect::<Vec<_>>(),
    });
    output.print(&json, |out| {
        writeln!(out, "keyring {}, barrier key term {}", changed.revision, changed.barrier_term)?;
        changed.providers.iter().try_for_each(|provider| writeln!(out, "  {}", provider_text(provider)))?;
        write_shares(out, &changed.shares.iter().map(String::as_str).collect::<Vec<_>>())?;
        if changed.sessions_revoked {
            writeln!(out, "revoked all sessions in all accounts")?;
        }
        write_retained_backups(out, changed)
    })
}

/// Fails with [`Incomplete`] if a member still has the old keys.
fn ensure_complete(changed: &pb::ChangeKeyringResponse) -> anyhow::Result<()> {
    let mut gaps = Vec::new();
    for pb::PendingMember { id, reason } in &changed.uncompacted_members {
        gaps.push(format!(
            "the log of node {id} may still hold the new barrier key encrypted with the old one: {reason}. If the node \
             is down, run the command again when it is back"
        ));
    }
    for pb::PendingMember { id, reason } in &changed.pending_members {
        gaps.push(format!(
            "node {id} has not stored the new keyring, because {reason}. It unseals with its old keyring until it has \
             caught up. Before you destroy an old key or shares, check that `conclave cluster health` reports no problem \
             for it"
        ));
    }
    anyhow::ensure!(gaps.is_empty(), Incomplete(format!("the keyring was changed, but:\n  {}", gaps.join("\n  "))));
    Ok(())
}

fn pending_json(member: &pb::PendingMember) -> Value {
    json!({ "id": member.id, "reason": member.reason })
}

fn retained_json(retained: &pb::KeptBackups) -> Value {
    json!({ "backups": retained.count, "opens_with": retained.opens_with })
}

/// Lists the retained backups that at least one provider in the new keyring cannot decrypt.
fn write_retained_backups(out: &mut dyn Write, changed: &pb::ChangeKeyringResponse) -> io::Result<()> {
    if changed.kept_backups == 0 {
        return Ok(());
    }
    if changed.need_old_providers.is_empty() && changed.lack_new_providers.is_empty() {
        return writeln!(
            out,
            "the {} scheduled backups can be decrypted with the same providers as before",
            changed.kept_backups
        );
    }
    for retained in changed.need_old_providers.iter().chain(&changed.lack_new_providers) {
        writeln!(out, "{} scheduled backups can be decrypted only with {}", retained.count, retained.opens_with)?;
    }
    writeln!(
        out,
        "keep those keys until the backups expire, or rewrap each backup with this keyring: conclave backup rewrap \
         FILE"
    )
}

pub(super) fn reports(reports: &[pb::ProviderReport], output: Output) -> anyhow::Result<()> {
    let name = |report: &pb::ProviderReport| report.provider.clone().unwrap_or_default();
    let json: Vec<Value> = reports
        .iter()
        .map(|report| {
            let mut json = provider_json(&name(report));
            json["opens"] = report.error.is_empty().into();
            json["error"] = none_if_empty(&report.error);
            json
        })
        .collect();
    output.print(&json!({ "providers": json }), |out| {
        reports.iter().try_for_each(|report| {
            let rendered = if report.error.is_empty() { "unwraps the root key" } else { report.error.as_str() };
            writeln!(out, "{}: {rendered}", provider_text(&name(report)))
        })
    })
}

pub(super) fn write_status(out: &mut dyn Write, address: &str, status: &pb::SealStatusResponse) -> io::Result<()> {
    let pb::SealStatusResponse { node, shares_given, shares_needed, .. } = status;
    if !status.sealed {
        return writeln!(out, "{address}: node {node} is not sealed");
    }
    if *shares_given > 0 {
        return writeln!(out, "{address}: node {node} is sealed, {shares_given} of {shares_needed} shares entered");
    }
    let reason = if status.why.is_empty() { String::new() } else { format!(": {}", status.why) };
    writeln!(out, "{address}: node {node} is sealed{reason}")
}

pub(super) fn status_json(address: &str, status: Result<&pb::SealStatusResponse, &Status>) -> Value {
    let status = match status {
        Ok(status) => status,
        Err(error) => return json!({ "endpoint": address, "reachable": false, "error": error.message() }),
    };
    json!({
        "endpoint": address,
        "reachable": true,
        "id": status.node,
        "sealed": status.sealed,
        "providers": status.providers.iter().map(provider_json).collect::<Vec<_>>(),
        "barrier_term": status.barrier_term,
        "shares_given": status.shares_given,
        "shares_needed": status.shares_needed,
        "peer_unseal": status.peer_unseal,
        "why": none_if_empty(&status.why),
    })
}

pub(super) fn none_if_empty(text: &str) -> Value {
    if text.is_empty() { Value::Null } else { text.into() }
}

pub(super) fn provider_json(provider: &pb::Provider) -> Value {
    let mut json = json!({ "kind": kind(provider), "id": provider.id });
    if let (Some(needed), Some(total)) = (provider.shares_needed, provider.shares) {
        json["shares_needed"] = needed.into();
        json["shares"] = total.into();
    }
    if let Some(added) = added(provider) {
        json["added"] = added.to_string().into();
    }
    json
}

pub(super) fn provider_text(provider: &pb::Provider) -> String {
    let mut text = format!("{} {}", kind(provider), provider.id);
    if let (Some(needed), Some(total)) = (provider.shares_needed, provider.shares) {
        text += &format!(", {needed} of {total} shares");
    }
    if let Some(added) = added(provider) {
        text += &format!(", added {}", added.strftime("%Y-%m-%dT%H:%M:%SZ"));
    }
    text
}

fn added(provider: &pb::Provider) -> Option<jiff::Timestamp> {
    jiff::Timestamp::from_millisecond(i64::try_from(provider.added_ms?).ok()?).ok()
}

fn kind(provider: &pb::Provider) -> &'static str {
    match provider.kind() {
        pb::ProviderKind::Keyfile => "keyfile",
        pb::ProviderKind::Passphrase => "passphrase",
        pb::ProviderKind::Shamir => "shamir",
        pb::ProviderKind::Pkcs11 => "pkcs11",
        pb::ProviderKind::Unspecified => "unknown",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_backups_needing_other_providers() {
        let rendered = |need_old_providers, lack_new_providers| {
            let revision = 2;
            let barrier_term = 1;
            let kept_backups = 30;
            let providers = Vec::new();
            let shares = Vec::new();
            let changed = pb::ChangeKeyringResponse {
                revision,
                barrier_term,
                providers,
                shares,
                kept_backups,
                need_old_providers,
                lack_new_providers,
                pending_members: Vec::new(),
                sessions_revoked: false,
                uncompacted_members: Vec::new(),
            };
            let mut out = Vec::new();
            write_retained_backups(&mut out, &changed).unwrap();
            String::from_utf8(out).unwrap()
        };
        assert!(
            rendered(Vec::new(), Vec::new())
                .starts_with("the 30 scheduled backups can be decrypted with the same providers")
        );
        let old = || vec![pb::KeptBackups { count: 12, opens_with: "keyfile 9f3a".to_owned() }];
        for rendered in [rendered(old(), Vec::new()), rendered(Vec::new(), old())] {
            assert!(
                rendered.starts_with("12 scheduled backups can be decrypted only with keyfile 9f3a\nkeep those keys"),
                "{rendered}"
            );
        }
    }

    #[test]
    fn share_sets_show_threshold_and_date() {
        let shares = pb::Provider {
            kind: pb::ProviderKind::Shamir.into(),
            id: "shamir-1".to_owned(),
            shares_needed: Some(3),
            shares: Some(5),
            added_ms: Some(1_700_000_000_000),
        };
        assert_eq!(provider_text(&shares), "shamir shamir-1, 3 of 5 shares, added 2023-11-14T22:13:20Z");
        assert_eq!(provider_json(&shares)["added"], "2023-11-14T22:13:20Z");
        // Old keyrings do not record when a provider was added.
        let keyfile = pb::Provider { kind: pb::ProviderKind::Keyfile.into(), id: "k".to_owned(), ..Default::default() };
        assert_eq!(provider_text(&keyfile), "keyfile k");
        assert_eq!(provider_json(&keyfile), json!({ "kind": "keyfile", "id": "k" }));
    }
}
