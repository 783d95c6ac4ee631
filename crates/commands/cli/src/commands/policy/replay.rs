//! `conclave policy replay`: evaluates recorded calls against a new policy.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::Args;
use client::Client;
use client::audit::ReplayPolicyRequest;
use proto::{from_wire_time, to_wire_time};
use serde_json::json;
use types::format::counted;

use crate::commands::audit::{Coverage, SearchProgress};
use crate::commands::connect;
use crate::connection::Connection;
use crate::error::Incomplete;
use crate::input::read_policy;
use crate::output::{Output, Table, note, stdio};
use crate::period::{self, AgeOrTime};

/// Selects the recorded calls to replay against a policy.
#[derive(Debug, Args)]
pub struct ReplayArgs {
    /// Policy file, or `-` for stdin.
    #[arg(long = "policy", value_name = "FILE")]
    pub(crate) document: PathBuf,
    /// Replay only calls by this user or role session.
    #[arg(long, value_name = "NAME")]
    pub(crate) user: Option<String>,
    /// Replay only calls since this age or time, such as 12h, 2w or 2027-01-02.
    #[arg(long, value_name = "AGE|TIME", default_value = "30d")]
    pub(crate) since: AgeOrTime,
}

/// The sum of a replay's pages.
#[derive(Default)]
struct Totals {
    /// The number of calls by principal, action, resource and new decision.
    changed: BTreeMap<[String; 4], u64>,
    replayed: u64,
    denied: u64,
    unknown: u64,
    missing_keys: Vec<String>,
}

/// Reports the calls that a policy would decide differently if it were each caller's only policy.
pub(crate) async fn replay(args: ReplayArgs, connection: &Connection, output: Output) -> anyhow::Result<()> {
    period::announce_until_now(Some(args.since))?;
    let request = ReplayPolicyRequest {
        policy_document: read_policy(Some(&args.document))?,
        user: args.user,
        start_time: Some(to_wire_time(args.since.start(period::now()))),
        next_token: None,
    };
    let client = connect(connection)?;
    let mut coverage = Coverage::default();
    let totals = Totals::fetch(&client, request, &mut coverage).await?;
    let has_all_calls = coverage.report(Some(args.since.age(period::now())));
    let doubt = totals.doubt(has_all_calls);
    let Totals { changed, replayed, denied, .. } = totals;
    let json = changed.iter().map(|([principal, action, resource, would_be], calls)| {
        json!({ "principal": principal, "action": action, "resource": resource, "calls": calls, "would_be": would_be })
    });
    let cells = |([principal, action, resource, would_be], calls): (&[String; 4], &u64)| {
        [would_be, principal, action, resource, &calls.to_string()].map(String::clone)
    };
    let printed = output.print_table(
        &json!({
            "replayed": replayed,
            "complete": doubt.is_none(),
            "gaps": coverage.gaps_json(),
            "changed": json.collect::<Vec<_>>(),
        }),
        || Table::new(["WOULD BE", "PRINCIPAL", "ACTION", "RESOURCE", "CALLS"]).with(changed.iter().map(cells)),
        |out| changed.iter().try_for_each(|entry| stdio::write_fields(out, &cells(entry))),
    );
    let calls = counted(replayed, "call");
    let caveat = doubt.as_ref().map(|doubt| format!("; {doubt}")).unwrap_or_default();
    anyhow::ensure!(denied == 0, "the policy would deny {denied} of {calls} that were previously allowed{caveat}");
    anyhow::ensure!(doubt.is_none(), Incomplete(format!("{calls} replayed{caveat}")));
    if output != Output::Json {
        note(&format!("{calls} replayed; no allowed call would be denied"));
    }
    printed
}

impl Totals {
    async fn fetch(client: &Client, mut request: ReplayPolicyRequest, coverage: &mut Coverage) -> anyhow::Result<Self> {
        let mut totals = Self::default();
        let mut progress = SearchProgress::start();
        loop {
            let page = client.audit().replay_policy(request.clone()).await?;
            coverage.add(page.covered_days, &page.gaps);
            for change in page.changes {
                let would_be = if change.would_be_allowed { "allowed" } else { "denied" };
                let key = [change.principal, change.action, change.resource, would_be.to_owned()];
                *totals.changed.entry(key).or_default() += change.calls;
            }
            totals.replayed += page.replayed_calls;
            totals.denied += page.denied_calls;
            totals.unknown += page.unknown_calls;
            totals.missing_keys = page.missing_context_keys;
            request.next_token = page.next_token;
            if request.next_token.is_none() {
                return Ok(totals);
            }
            progress.show(totals.changed.len(), "difference", page.reached_time.as_ref().and_then(from_wire_time));
        }
    }

    /// Returns the reason why the replay proves less than it should.
    fn doubt(&self, has_all_calls: bool) -> Option<String> {
        if !self.missing_keys.is_empty() {
            let keys = self.missing_keys.join(", ");
            Some(format!("audit records do not include {keys}, so the result is unknown for calls that depend on them"))
        } else if self.unknown > 0 {
            let calls = counted(self.unknown, "other call");
            Some(format!(
                "{calls} cannot be replayed. Records from before release 0.8.0 do not list the permissions that a call \
                 needed: use a later --since"
            ))
        } else if self.replayed == 0 {
            Some("the policy was not tested. Check --user and --since. Root's calls are not replayed".to_owned())
        } else if !has_all_calls {
            Some("the audit trail may lack other calls".to_owned())
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_clear_needs_every_call_and_its_context() {
        let one_call = || Totals { replayed: 1, ..Totals::default() };
        assert_eq!(one_call().doubt(true), None);
        assert!(one_call().doubt(false).is_some());
        assert!(Totals::default().doubt(true).is_some());
        assert!(Totals { unknown: 1, ..one_call() }.doubt(true).is_some());
        assert!(Totals { missing_keys: vec!["aws:SourceVpc".to_owned()], ..one_call() }.doubt(true).is_some());
    }
}
