//! The role sessions of a removed group's members, which the removal leaves valid.

use std::io::{self, Write};

use access::group::unexpired_sessions;
use client::Client;
use client::identity::{GetGroupRequest, User};
use serde::Serialize;

use crate::commands::audit::{ClusterTrail, Coverage};
use crate::output::format::format_timestamp;
use crate::output::{Table, warn};
use crate::period;

#[derive(Serialize)]
pub(super) struct SurvivingSession {
    arn: String,
    user: String,
    expires: String,
}

pub(super) async fn list(client: &Client, group: &str) -> anyhow::Result<Vec<User>> {
    let mut pages = client.list(GetGroupRequest { group_name: group.to_owned(), marker: None, max_items: None });
    let mut members = Vec::new();
    while let Some(member) = pages.next().await.transpose()? {
        members.push(member);
    }
    Ok(members)
}

/// Warns if sessions may be missing. The removal has succeeded, so a failure is only a warning.
pub(super) async fn surviving_sessions(client: &Client, members: anyhow::Result<Vec<User>>) -> Vec<SurvivingSession> {
    warn(
        "the members and their role sessions remain. Revoke a member's sessions with `conclave iam revoke-sessions \
         --user-name USER`, and see their reads with `conclave secret access`",
    );
    search(client, members).await.unwrap_or_else(|error| {
        warn(&format!("cannot list the members' role sessions: {error:#}"));
        Vec::new()
    })
}

pub(super) fn write_sessions(out: &mut dyn Write, sessions: &[SurvivingSession]) -> io::Result<()> {
    if sessions.is_empty() {
        return Ok(());
    }
    writeln!(out, "These role sessions of its members have not expired, and the removal has not revoked them:")?;
    let rows = sessions.iter().map(|session| [session.arn.clone(), session.user.clone(), session.expires.clone()]);
    Table::new(["SESSION", "USER", "EXPIRES BY"]).with(rows).write(out)
}

async fn search(client: &Client, members: anyhow::Result<Vec<User>>) -> anyhow::Result<Vec<SurvivingSession>> {
    let mut trail = ClusterTrail::new(client);
    let mut coverage = Coverage::default();
    let mut sessions = Vec::new();
    for member in members? {
        for (arn, expiry) in unexpired_sessions(&mut trail, &member.user_name, &member.user_id, period::now()).await? {
            sessions.push(SurvivingSession { arn, user: member.user_name.clone(), expires: format_timestamp(expiry) });
        }
        let created = member.create_date.as_ref().and_then(proto::from_wire_time).unwrap_or_default();
        coverage.add_since(std::mem::take(&mut trail.coverage), created);
    }
    coverage.report(None);
    Ok(sessions)
}
