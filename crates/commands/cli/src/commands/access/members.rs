//! The role sessions of a removed group's members, which the removal leaves valid.

use std::collections::BTreeSet;
use std::io::{self, Write};

use access::group::unexpired_sessions;
use client::Client;
use client::identity::{GetGroupRequest, User};
use futures_util::{StreamExt, TryStreamExt, stream};
use serde::Serialize;

use crate::commands::audit::{ClusterTrail, Coverage, MAX_SEARCHES};
use crate::error::Incomplete;
use crate::output::format::format_timestamp;
use crate::output::{Table, progress};
use crate::period;

#[derive(Serialize)]
pub(super) struct SurvivingSession {
    arn: String,
    user: String,
    expires: String,
}

pub(super) struct Found {
    pub(super) sessions: Vec<SurvivingSession>,
    is_complete: bool,
}

pub(super) async fn list(client: &Client, group: &str) -> anyhow::Result<Vec<User>> {
    let mut pages = client.list(GetGroupRequest { group_name: group.to_owned(), marker: None, max_items: None });
    let mut members = Vec::new();
    while let Some(member) = pages.next().await.transpose()? {
        members.push(member);
    }
    Ok(members)
}

/// Fails if a session may still have access that the group led to.
pub(super) fn verdict(found: anyhow::Result<Found>) -> anyhow::Result<()> {
    let incomplete = |reason: String| {
        Incomplete(format!(
            "the group was removed, but {reason}. Revoke a member's sessions with `conclave iam revoke-sessions \
             --user-name USER`"
        ))
    };
    let found = found.map_err(|error| incomplete(format!("its members' role sessions cannot be listed: {error:#}")))?;
    let command = |session: &SurvivingSession| format!("conclave iam revoke-sessions --user-name {}", session.user);
    let commands: BTreeSet<_> = found.sessions.iter().map(command).collect();
    anyhow::ensure!(
        commands.is_empty(),
        "the group was removed, but its members still have role sessions. To end them, run:\n  {}",
        Vec::from_iter(commands).join("\n  ")
    );
    anyhow::ensure!(found.is_complete, incomplete("its members may have role sessions".to_owned()));
    Ok(())
}

pub(super) fn write_sessions(out: &mut dyn Write, sessions: &[SurvivingSession]) -> io::Result<()> {
    if sessions.is_empty() {
        return Ok(());
    }
    writeln!(out, "These role sessions of its members have not expired, and the removal has not revoked them:")?;
    let rows = sessions.iter().map(|session| [session.arn.clone(), session.user.clone(), session.expires.clone()]);
    Table::new(["SESSION", "USER", "EXPIRES BY"]).with(rows).write(out)
}

pub(super) async fn search(client: &Client, members: anyhow::Result<Vec<User>>) -> anyhow::Result<Found> {
    let searches = stream::iter(members?).map(|member| async move {
        let mut trail = ClusterTrail::new(client);
        let unexpired = unexpired_sessions(&mut trail, &member.user_name, &member.user_id, period::now()).await?;
        anyhow::Ok((member, unexpired, trail.coverage))
    });
    let found: Vec<_> =
        progress::tracked("Searching", " members", searches.buffered(MAX_SEARCHES)).try_collect().await?;

    let mut coverage = Coverage::default();
    let mut sessions = Vec::new();
    for (member, unexpired, searched) in found {
        for (arn, expiry) in unexpired {
            sessions.push(SurvivingSession { arn, user: member.user_name.clone(), expires: format_timestamp(expiry) });
        }
        let created = member.create_date.as_ref().and_then(proto::from_wire_time).unwrap_or_default();
        coverage.add_since(searched, created);
    }
    Ok(Found { sessions, is_complete: coverage.report(None) })
}
