//! `conclave secret diff`: compares two versions, secrets or folders.

mod folders;
mod report;

use anyhow::Context;
use clap::Args;
use client::Client;
use diff::{Change, KeyChanges, Part};
use inject::json::JsonObject;
use inject::{Source, Version, fetch};
use serde_json::json;
use types::report::Usage;

use self::folders::Folder;
use super::history::with_released_exit_code;
use crate::commands::connect;
use crate::connection::Connection;
use crate::error::Different;
use crate::output::{Output, Table, warn};

#[derive(Debug, Args)]
pub struct DiffArgs {
    /// Secret name or ARN, or a folder that ends with `/`.
    pub(super) secret_id: String,
    /// Two versions to compare (numbers, IDs or staging labels), or a second secret or folder to compare with [default:
    /// the previous and current versions].
    #[arg(value_name = "FROM TO | OTHER", num_args = 0..=2)]
    pub(super) others: Vec<String>,
    /// Show the secret values, which are hidden by default. Not available for folders.
    #[arg(long)]
    reveal: bool,
    /// Report only the secrets and JSON keys that one side lacks, and ignore differing values.
    #[arg(long, conflicts_with = "reveal")]
    keys_only: bool,
    /// Exit 3 if there are differences.
    #[arg(long)]
    exit_code: bool,
}

pub(super) async fn run(args: DiffArgs, connection: &Connection, output: Output) -> anyhow::Result<()> {
    let client = connect(connection)?;
    if let [other] = args.others.as_slice()
        && args.secret_id.ends_with('/')
        && other.ends_with('/')
    {
        let first = Folder::list(&client, &args.secret_id).await?;
        let second = Folder::list(&client, other).await?;
        if !(first.is_one_secret() && second.is_one_secret()) {
            anyhow::ensure!(!args.reveal, Usage("--reveal is not available for folders: name two secrets".to_owned()));
            let rows = Box::pin(folders::compare(&client, &first, &second, args.keys_only)).await?;
            return report::finish(&first, &second, &rows, args.exit_code, output);
        }
    }
    let [before, after] = Box::pin(read_both(&client, &args)).await?;
    let changes = if args.keys_only { added_and_removed(&before, &after) } else { diff::between(&before, &after) };
    print_changes(&changes, args.reveal, args.exit_code, output)
}

/// Reads two versions of a secret, or the current values of two secrets.
async fn read_both(client: &Client, args: &DiffArgs) -> anyhow::Result<[Part; 2]> {
    let own = |version| Source { secret_id: args.secret_id.clone(), version: Some(version) };
    let (from, to) = match args.others.as_slice() {
        [] => (own(Version::Label("AWSPREVIOUS".to_owned())), Source::current(&args.secret_id)),
        [other] => return Ok([current_text(client, &args.secret_id).await?, current_text(client, other).await?]),
        [from, to, ..] => (own(from.parse().map_err(Usage)?), own(to.parse().map_err(Usage)?)),
    };
    Ok([text(client, from).await?, text(client, to).await?])
}

/// Reads one of two secrets. An error says which.
async fn current_text(client: &Client, secret_id: &str) -> anyhow::Result<Part> {
    // A caller with a grant for the folder gets a denial rather than "not found", so every error has the advice.
    let context = || format!("cannot read the secret {secret_id} (to compare folders, end both names with a slash)");
    text(client, Source::current(secret_id)).await.with_context(context)
}

fn added_and_removed(before: &str, after: &str) -> Vec<Change> {
    if has_hidden_keys(before) || has_hidden_keys(after) {
        warn("a value looks like a dotenv file or invalid JSON, so its keys are not compared");
    }
    let change = |location, before, after| Change { location, before, after, before_type: "", after_type: "" };
    let keys = KeyChanges::between(before, after);
    let added = keys.added.into_iter().map(|key| change(key, None, Some(Part::default())));
    let removed = keys.removed.into_iter().map(|key| change(key, Some(Part::default()), None));
    added.chain(removed).collect()
}

/// Returns whether a person would see keys in a value that is compared as plain text.
pub(super) fn has_hidden_keys(text: &str) -> bool {
    env_file::looks_like_dotenv(text) || JsonObject::detect(text).is_err()
}

/// Fetches a value as text, hex-encoding binary values.
async fn text(client: &Client, source: Source) -> anyhow::Result<Part> {
    let read = fetch::read(client, &source).await;
    let value = read.map_err(|error| with_released_exit_code(error, source.version.as_ref()))?.value;
    Ok(value.expose_str().map_or_else(|| hex::encode(value.expose_bytes()), str::to_owned).into())
}

fn print_changes(changes: &[Change], reveal: bool, exit_code: bool, output: Output) -> anyhow::Result<()> {
    let shown = |part: &Option<Part>| part.as_ref().filter(|_| reveal).map(|part| part.to_string());
    let json = changes.iter().map(|change| {
        json!({ "Place": change.location, "Change": change.kind().1, "Before": shown(&change.before), "After": shown(&change.after) })
    });
    let row = |change: &Change| {
        let (sign, word) = change.kind();
        let parts: Vec<_> =
            [&change.before, &change.after].into_iter().filter_map(shown).map(|part| json!(part).to_string()).collect();
        [format!("{sign} {}", change.location), if reveal { parts.join(" -> ") } else { word.to_owned() }]
    };
    let table = Table::new([""; 2]).with(changes.iter().map(row));
    // A closed stdout must not hide a difference.
    let printed = output.print(&json!({ "Changes": json.collect::<Vec<_>>() }), |out| table.write_rows(out));
    if exit_code && !changes.is_empty() { Err(Different.into()) } else { printed }
}
