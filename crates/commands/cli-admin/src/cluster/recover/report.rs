//! The output of `conclave cluster recover`: the plan, and the result of applying it.

use std::io::{self, Write};

use backup_store::BackupName;
use cli::output::Output;
use consensus::{Finding, Obstacle, RecoveryPlan, StoredNode, SurveyedMember};
use serde_json::{Value, json};
use server::StoppedNode;
use state::State;
use types::Timestamp;
use types::format::counted;

use super::backups::BackupCheck;
use super::next_steps::{self, Layout};
use crate::cluster::recover::args::RecoverArgs;
use crate::restore::revocation::Revoked;

pub(super) fn print_plan(
    stored: &StoredNode,
    plan: &RecoveryPlan,
    backups: &BackupCheck,
    code: u32,
    revoked: Option<&Revoked>,
    output: Output,
) -> anyhow::Result<()> {
    let obstacle = plan.obstacle();
    let last = stored.head.last;
    let code = obstacle.is_none().then(|| RecoverArgs::format_code(code));
    let is_newer = |member: &SurveyedMember| matches!(&member.finding, Finding::Survivor(other) if other.last > last);
    let is_undecided = matches!(obstacle, Some(Obstacle::LaterEpoch(..) | Obstacle::Sealed(_) | Obstacle::Unknown(..)));
    let json = json!({
        "node": stored.node.0,
        "epoch": stored.state.epoch(),
        "last_log_term": last.term,
        "last_log_index": last.index,
        "committed_index": stored.committed,
        "last_write": date(stored.state.time()),
        "was_leader": last.leader == stored.node,
        "secrets": stored.state.secret_count(),
        "members": plan.members.iter().map(member_json).collect::<Vec<_>>(),
        "best_survivor": !is_undecided && !plan.members.iter().any(is_newer),
        "backups": backups.json(),
        "damage": stored.loss,
        "may_lose_writes": !plan.has_every_acknowledged_write(),
        "revoked": revoked.map(Revoked::json),
        "obstacle": obstacle.as_ref().map(ToString::to_string),
        "code": code,
    });
    output.print(&json, |out| {
        let node = stored.node;
        let secrets = counted(stored.state.secret_count(), "secret");
        writeln!(
            out,
            "{:<13} this node: log term {}, index {}; {secrets}",
            format!("node {node}"),
            last.term,
            last.index
        )?;
        for member in &plan.members {
            let role = match member.is_voter {
                true => "",
                false if service::is_standby(&stored.state, member.id) => " (standby)",
                false => " (learner)",
            };
            writeln!(out, "{:<13} {}{role}: {}", format!("node {}", member.id), member.address, describe(member))?;
        }
        let Some(code) = &code else { return Ok(()) };
        writeln!(
            out,
            "survivor      no member that responds has a newer log. Start any other survivors to compare them"
        )?;
        write_losses(stored, plan, revoked, out)?;
        backups.write(out)?;
        writeln!(out, "afterwards    node {node} is the only member; other machines must join it")?;
        writeln!(out, "              all sessions are revoked, and rotations and scheduled deletions are paused")?;
        write_fencing_limit(out)?;
        writeln!(out, "warning       never rehearse on a real standby or voter: after `cluster resume`, this node")?;
        writeln!(
            out,
            "              shuts down every old node that it reaches. To practice: `conclave restore --drill`"
        )?;
        writeln!(out, "to recover, run the same command with --apply {code}")
    })
}

fn write_losses(
    stored: &StoredNode,
    plan: &RecoveryPlan,
    revoked: Option<&Revoked>,
    out: &mut dyn Write,
) -> io::Result<()> {
    let last = stored.head.last;
    let time = date(stored.state.time());
    if let Some(loss) = &stored.loss {
        writeln!(out, "salvaged      {loss}")?;
    }
    let is_complete = plan.has_every_acknowledged_write();
    if is_complete {
        writeln!(out, "lost          no acknowledged write is missing: every possible quorum includes a survivor")?;
    } else {
        writeln!(out, "may be lost   writes that were acknowledged after this node's last log entry, at {time}")?;
        if last.leader == stored.node {
            writeln!(
                out,
                "              this node was the leader then, but the missing nodes may have elected another"
            )?;
        }
    }
    if last.index > stored.committed {
        let first = stored.committed + 1;
        let last = last.index;
        writeln!(
            out,
            "kept          log entries {first} to {last}, which were not known to be committed: a write that timed out may appear"
        )?;
    }
    if !is_complete {
        if revoked.is_none() {
            writeln!(
                out,
                "not known     credentials revoked after {time} will work again. To revoke all: --revoke-credentials"
            )?;
        }
        writeln!(out, "not known     grants, policies and KMS keys return to their state at {time}")?;
        writeln!(out, "              --revoke-credentials does not cover grants and policies: repeat those changes")?;
    }
    revoked.map_or(Ok(()), |revoked| revoked.write(out))
}

/// Warns about the cases that fencing cannot cover.
fn write_fencing_limit(out: &mut dyn Write) -> io::Result<()> {
    writeln!(
        out,
        "warning       a majority of the old nodes that runs while it cannot reach the new cluster will accept"
    )?;
    writeln!(out, "              writes, and those writes will be lost. Keep the old nodes stopped")
}

fn describe(member: &SurveyedMember) -> String {
    match &member.finding {
        Finding::Unreachable(reason) => format!("not responding ({reason})"),
        Finding::LaterEpoch { epoch, .. } => format!("belongs to a cluster that replaced this one on {epoch}"),
        Finding::Sealed => "sealed".to_owned(),
        Finding::NoData => "running without usable data".to_owned(),
        Finding::Unknown(reason) => format!("running, but its log is unknown ({reason})"),
        Finding::Survivor(survivor) => {
            let other =
                if survivor.node == member.id { String::new() } else { format!("now node {}, ", survivor.node) };
            let quorum = if survivor.has_quorum { "has a quorum" } else { "no quorum" };
            format!("{other}log term {}, index {}; {quorum}", survivor.last.term, survivor.last.index)
        }
    }
}

fn member_json(member: &SurveyedMember) -> Value {
    let (status, last) = match &member.finding {
        Finding::Unreachable(_) => ("unreachable", None),
        Finding::LaterEpoch { .. } => ("later_epoch", None),
        Finding::Sealed => ("sealed", None),
        Finding::NoData => ("no_data", None),
        Finding::Unknown(_) => ("unknown", None),
        Finding::Survivor(survivor) => ("survivor", Some(survivor.last)),
    };
    json!({
        "id": member.id.0,
        "address": member.address,
        "voter": member.is_voter,
        "status": status,
        "detail": describe(member),
        "last_log_term": last.map(|last| last.term),
        "last_log_index": last.map(|last| last.index),
    })
}

/// Prints the result. `state` is the first state of the new epoch.
pub(super) fn print_result(
    args: &RecoverArgs,
    node: &StoppedNode,
    state: &State,
    layout: &Layout,
    revoked: Option<&Revoked>,
    output: Output,
) -> anyhow::Result<()> {
    let id = node.id();
    let epoch = state.epoch();
    let index = state.last_restore().map_or(0, |restore| restore.parent_index);
    let steps = next_steps::list(args, node, layout)?;
    let json = json!({
        "code": args.apply.map(RecoverArgs::format_code),
        "recovered": { "cluster_id": node.cluster().to_string(), "epoch": epoch, "node": id.0, "last_log_index": index },
        "next_steps": steps,
        "revoked": revoked.map(Revoked::json),
    });
    output.print(&json, |out| {
        let cluster = BackupName::short(node.cluster());
        writeln!(out, "node {id} is now the only member of cluster {cluster}")?;
        revoked.iter().try_for_each(|revoked| revoked.write(out))?;
        write_fencing_limit(out)?;
        next_steps::write(&steps, out)
    })
}

pub(super) fn date(at: Timestamp) -> String {
    jiff::Timestamp::from_second((at.as_millis() / 1_000).cast_signed()).unwrap_or_default().to_string()
}
