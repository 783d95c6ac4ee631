//! Copies a folder, or what a destination lacks. Every copy is checked before the first one is written.

use anyhow::{Context, Error, ensure};
use client::Client;
use inject::listing::{Filter, Listing, covers};
use secret_copy::{Change, Failure, OnExisting, Pair, Plan, Step, Written};
use serde_json::{Value, json};
use types::format::{counted, grouped};
use types::report::Usage;

use super::store::ClusterStore;
use super::{CopyArgs, warn_about_schedule_and_replicas};
use crate::commands::connect;
use crate::connection::Connection;
use crate::error::with_hint;
use crate::output::{Output, stdio};

/// All values of a folder are in memory at once.
const MAX_SECRETS: usize = 10_000;

pub(super) async fn copy(args: &CopyArgs, connection: &Connection, output: Output) -> anyhow::Result<()> {
    let client = connect(connection)?;
    let pairs = Box::pin(pairs(&client, args)).await?;
    let from = ClusterStore::new(&client, Vec::new());
    let names = pairs.iter().map(|pair| pair.destination.clone()).collect();
    let to = ClusterStore::new(&connect(&args.destination_connection(connection))?, names);
    let on_existing = match (args.overwrite, args.only_missing) {
        (true, _) => OnExisting::Overwrite { force: args.force },
        (_, true) => OnExisting::AddMissing { only: None, accepts_other_key: false },
        _ => OnExisting::Refuse,
    };

    let progress = to.track("Checking", pairs.len());
    let plan = Plan::check::<Error>(&from, &to, &pairs, &args.target(), &on_existing).await;
    drop(progress);
    let plan = plan.map_err(|failure| explain(failure, 0))?;

    let progress = to.track("Copying", plan.steps().iter().filter(|step| step.writes()).count());
    let outcome = plan.run::<Error>(&from, &to).await;
    drop(progress);

    let written = outcome.written.iter().map(|(step, written)| (*step, Some(written)));
    let mut rows: Vec<_> = plan.steps().iter().filter(|step| !step.writes()).map(|step| (step, None)).collect();
    rows.extend(written);
    rows.sort_by_key(|&(step, _)| step.destination.as_str());
    let secrets: Vec<Value> = rows.iter().map(|(step, written)| to_json(step, *written)).collect();
    let printed = output.print(&json!({ "Secrets": secrets }), |out| {
        for (step, _) in &rows {
            writeln!(out, "{}: {}", step.destination, stdio::escape(&summary(&step.change)))?;
        }
        Ok(())
    });
    for (step, _) in &outcome.written {
        warn_about_schedule_and_replicas(&step.source.secret);
    }
    match outcome.failure {
        Some(failure) if outcome.written.is_empty() || args.overwrite => Err(explain(failure, outcome.written.len())),
        Some(failure) => {
            let hint = "remove the cause, and pass --only-missing to copy the rest".to_owned();
            Err(with_hint(explain(failure, outcome.written.len()), hint))
        }
        None => printed,
    }
}

async fn pairs(client: &Client, args: &CopyArgs) -> anyhow::Result<Vec<Pair>> {
    let from = args.secret_id.as_str();
    if !args.is_folder() {
        let source = client.describe_secret(from).await.with_context(|| format!("cannot read {from}"))?.name;
        return Ok(vec![Pair { destination: args.name_of_copy(&source), source }]);
    }
    let to = args.destination.as_deref().unwrap_or(from);
    if !to.ends_with('/') {
        return Err(Usage(format!("a folder can be copied only into a folder: pass {to}/")).into());
    }
    if args.version.is_some() {
        return Err(Usage("--version applies to one secret, not to a folder".to_owned()).into());
    }
    let cannot_list = || format!("cannot list the secrets in {from}");
    let mut listing = Listing::open(client, Filter::prefix(from)).await.with_context(cannot_list)?;
    ensure!(
        !listing.is_limited() || covers(client, from).await,
        "you have access to only a part of {from}, so its copy could be incomplete. Copy a subfolder or one secret"
    );
    let mut pairs = Vec::new();
    while let Some(page) = listing.next_page().await.with_context(cannot_list)? {
        let names = page.iter().map(|secret| secret.name()).filter(|name| name.starts_with(from));
        pairs.extend(names.map(|name| Pair::between_folders(name, from, to)));
        ensure!(
            pairs.len() <= MAX_SECRETS,
            "{from} has more than {} secrets. Copy one subfolder at a time",
            grouped(MAX_SECRETS as u64)
        );
    }
    ensure!(!pairs.is_empty(), "there are no secrets in {from}; see `conclave secret list`");
    Ok(pairs)
}

fn explain(Failure { pair, error }: Failure<Error>, written: usize) -> Error {
    let done = match written {
        0 => "no secret was copied".to_owned(),
        count => format!("stopped after {}", counted(count, "secret")),
    };
    error.context(format!("{done}: cannot copy {} to {}", pair.source, pair.destination))
}

fn summary(change: &Change) -> String {
    let keys = |keys: &[String]| format!("{}: {}", counted(keys.len(), "key"), keys.join(", "));
    match change {
        Change::Create => "created".to_owned(),
        Change::FirstValue => "stored its first value".to_owned(),
        Change::Replace { removed: None } => "replaced; any keys that it lost cannot be listed".to_owned(),
        Change::Replace { removed: Some(removed) } if removed.is_empty() => "replaced".to_owned(),
        Change::Replace { removed: Some(removed) } => format!("replaced, which removed {}", keys(removed)),
        Change::AddKeys(added) => format!("added {}", keys(added)),
        Change::None => "unchanged".to_owned(),
        Change::Skip(reason) => format!("unchanged, because {reason}"),
    }
}

fn to_json(step: &Step, written: Option<&Written>) -> Value {
    let mut json = match &step.change {
        Change::Create => json!({ "Action": "created" }),
        Change::FirstValue => json!({ "Action": "updated" }),
        Change::Replace { removed } => json!({ "Action": "replaced", "RemovedKeys": removed }),
        Change::AddKeys(added) => json!({ "Action": "updated", "AddedKeys": added }),
        Change::None => json!({ "Action": "unchanged" }),
        Change::Skip(reason) => json!({ "Action": "skipped", "Reason": reason }),
    };
    json["Source"] = json!(step.source.secret.name);
    json["Name"] = json!(step.destination);
    if let Some(written) = written {
        json["ARN"] = json!(written.arn);
        json["VersionId"] = json!(written.version);
    }
    json
}
