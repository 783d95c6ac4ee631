//! `conclave secret diff`: compares two versions, secrets or folders.

mod folders;
mod keys;
mod report;

use clap::Args;
use client::Client;
use diff::folder::{Side, Status};
use diff::{Change, Part};
use inject::{Source, Version, fetch};
use serde_json::json;
use types::report::Usage;

use self::folders::Folder;
use self::keys::Keys;
use super::history::with_released_exit_code;
use crate::commands::connect;
use crate::connection::Connection;
use crate::error::{Different, Inconclusive};
use crate::output::{Output, Table};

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
    /// Report only the secrets and JSON keys that one side lacks, and ignore differing values. Exits 6 if
    /// values in another format, such as dotenv or YAML, differ.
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
    if args.keys_only {
        return Box::pin(compare_keys(&client, &args, output)).await;
    }
    let [before, after] = Box::pin(fetch_both(&args, async |source| text(&client, source).await)).await?;
    print_changes(&diff::between(&before, &after), true, &args, output)
}

async fn compare_keys(client: &Client, args: &DiffArgs, output: Output) -> anyhow::Result<()> {
    let [before, after] = fetch_both(args, async |source| Keys::of(client, source).await).await?;
    let mut changes = Vec::new();
    let mut is_complete = true;
    for finding in before.compare(&after, client).await? {
        let (Some(location), Status::OnlyIn(side)) = (finding.key, finding.status) else {
            is_complete = false;
            continue;
        };
        let before = (side == Side::First).then(Part::default);
        let after = (side == Side::Second).then(Part::default);
        changes.push(Change { location, before, after, before_type: "", after_type: "" });
    }
    // A closed stdout must not let a deployment pass.
    let printed = print_changes(&changes, is_complete, args, output);
    if is_complete {
        return printed;
    }
    Err(anyhow::Error::new(Inconclusive).context(format!("cannot compare the keys: {}", keys::HIDDEN)))
}

/// Fetches two versions of a secret, or the current versions of two secrets.
async fn fetch_both<T>(args: &DiffArgs, fetch: impl AsyncFn(&Source) -> anyhow::Result<T>) -> anyhow::Result<[T; 2]> {
    let own = |version| Source { secret_id: args.secret_id.clone(), version: Some(version) };
    let (from, to) = match args.others.as_slice() {
        [] => (own(Version::Label("AWSPREVIOUS".to_owned())), Source::current(&args.secret_id)),
        [other] => (Source::current(&args.secret_id), Source::current(other)),
        [from, to, ..] => (own(from.parse().map_err(Usage)?), own(to.parse().map_err(Usage)?)),
    };
    let explain = |error: anyhow::Error, Source { secret_id, version }: &Source| match args.others.len() {
        // A caller with a grant for the folder gets a denial rather than "not found", so every error has the advice.
        1 => error
            .context(format!("cannot read the secret {secret_id} (to compare folders, end both names with a slash)")),
        _ => with_released_exit_code(error, version.as_ref()),
    };
    let before = fetch(&from).await.map_err(|error| explain(error, &from))?;
    let after = fetch(&to).await.map_err(|error| explain(error, &to))?;
    Ok([before, after])
}

/// Fetches a value as text, hex-encoding binary values.
async fn text(client: &Client, source: &Source) -> anyhow::Result<Part> {
    let value = fetch::read(client, source).await?.value;
    Ok(value.expose_str().map_or_else(|| hex::encode(value.expose_bytes()), str::to_owned).into())
}

fn print_changes(changes: &[Change], is_complete: bool, args: &DiffArgs, output: Output) -> anyhow::Result<()> {
    let DiffArgs { reveal, exit_code, .. } = *args;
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
    let printed = output
        .print(&json!({ "Changes": json.collect::<Vec<_>>(), "Complete": is_complete }), |out| table.write_rows(out));
    if exit_code && !changes.is_empty() { Err(Different.into()) } else { printed }
}
