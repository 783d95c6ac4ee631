//! `conclave secret edit`: edits a value, and saves it only on top of the version that the user saw.

use std::io::{self, Write};

use anyhow::{Context, anyhow, bail, ensure};
use clap::Args;
use client::{Client, SecretVersion};
use diff::Followed;
use inject::json::JsonObject;
use platform::stop;
use tokio::sync::oneshot;
use types::limits;
use types::shell::{path_text, quoted};

use super::editor::Draft;
use super::set::{Base, ensure_not_rotated};
use super::{expires, finish_put};
use crate::commands::connect;
use crate::connection::Connection;
use crate::output::{Output, note, stdio, warn};
use crate::prompt;

#[derive(Debug, Args)]
pub struct EditArgs {
    /// Secret name or ARN.
    pub(super) secret_id: String,
    /// Save without asking for confirmation, even if another key still contains a value that you have changed.
    #[arg(long)]
    yes: bool,
    /// Edit the secret even if rotation is enabled. This does not change the password in the database.
    #[arg(long)]
    force: bool,
    /// Allow the temporary file to be on disk if no memory-backed directory is available.
    #[arg(long)]
    on_disk: bool,
}

pub(super) async fn edit(args: EditArgs, connection: &Connection, output: Output) -> anyhow::Result<()> {
    let client = connect(connection)?;
    // The cluster checks this too, but only after the user has typed the change.
    if !args.force
        && let Ok(secret) = client.describe_secret(&args.secret_id).await
    {
        ensure_not_rotated(&secret)?;
    }
    let base = Base::read(&client, &args.secret_id).await?;
    let text = base.text()?.unwrap_or_default();
    // From here on, no signal may end the process before the draft is wiped.
    let mut terminate = stop::terminate()?;
    let mut hangup = stop::hangup()?;
    let _quit = stop::quit()?;
    let _interrupt = stop::interrupt()?;
    let is_json = JsonObject::parse(text).is_ok();
    let draft = Draft::create(text, is_json, args.on_disk)?;
    let confirms = !args.yes && prompt::is_interactive();
    let mut session = Session { client, base, draft, is_json, confirms, args };
    let saved = tokio::select! {
        saved = Box::pin(session.run()) => saved?,
        _ = terminate.recv() => bail!("interrupted"),
        _ = hangup.recv() => bail!("interrupted"),
    };
    match saved {
        Some(version) => finish_put(&session.client, &version, expires::Change::Keep, output).await,
        None => {
            note("No changes. If the editor returned immediately, make it wait, as in VISUAL='code --wait'.");
            session.base.print_unchanged(output)
        }
    }
}

struct Session {
    client: Client,
    base: Base,
    draft: Draft,
    /// Whether the result must be a JSON object, because the original was one.
    is_json: bool,
    confirms: bool,
    args: EditArgs,
}

impl Session {
    /// Returns the new version, or `None` if the value is unchanged.
    async fn run(&mut self) -> anyhow::Result<Option<SecretVersion>> {
        loop {
            self.draft.open_editor().await?;
            let problem = match self.validated_text() {
                Ok(edit) if *edit.text == self.base_text() => return Ok(None),
                Ok(edit) if self.confirms && !self.confirm(&edit).await? => continue,
                Ok(edit) => match self.save(&edit.text).await {
                    Ok(version) => return Ok(Some(version)),
                    Err(error) => error,
                },
                Err(error) => error,
            };
            if !prompt::is_interactive() {
                return Err(self.keep_draft(problem));
            }
            warn(&stdio::escape(&format!("{problem:#}")));
            match ask("[e]dit again, [k]eep the file and exit, or [d]iscard the edit? ", "ekd").await {
                Ok('e') => self.confirms = true,
                Ok('d') => bail!("you discarded the edit; nothing was saved"),
                _ => return Err(self.keep_draft(problem)),
            }
        }
    }

    fn base_text(&self) -> &str {
        self.base.text().ok().flatten().unwrap_or_default()
    }

    fn validated_text(&self) -> anyhow::Result<Followed> {
        let text = self.draft.read(self.base_text())?;
        ensure!(!text.is_empty() || self.base.current.is_none(), "the value is empty");
        ensure!(text.len() <= limits::SECRET_VALUE_BYTES, "the value exceeds {} bytes", limits::SECRET_VALUE_BYTES);
        if self.is_json {
            JsonObject::parse(&text).context("the value cannot be saved")?;
        }
        let edit = diff::follow_changes(self.base_text(), &text, "");
        if let Some(copy) = edit.copies.first().filter(|_| !self.confirms && !self.args.yes) {
            bail!("{copy}. Change it too, or pass --yes to keep it");
        }
        Ok(edit)
    }

    /// Returns true to save, and false to edit again.
    async fn confirm(&self, edit: &Followed) -> anyhow::Result<bool> {
        show_changes(self.base_text(), &edit.text);
        for copy in &edit.copies {
            note(&format!("! {}", stdio::escape(&copy.to_string())));
        }
        match ask("Save? [y]es, [e]dit again, [n]o: ", "yen").await? {
            'n' => bail!("you discarded the edit; nothing was saved"),
            choice => Ok(choice == 'y'),
        }
    }

    /// Saves the text. After a conflict, the other client's version becomes the base for the next attempt.
    async fn save(&mut self, text: &str) -> anyhow::Result<SecretVersion> {
        if let Some(version) = self.base.replace(&self.client, text, self.args.force).await? {
            return Ok(version);
        }
        let newer = Base::read(&self.client, &self.base.arn).await?;
        note("Changes by another client, which your edit does not include:");
        show_changes(self.base_text(), newer.text().ok().flatten().unwrap_or_default());
        self.base = newer;
        let version = self.base.current.as_ref().map_or("none", |current| &current.version_id);
        bail!("{} has changed since you began, to version {version}; nothing was saved", self.base.name)
    }

    /// Leaves a draft that could not be saved in place, so that the user's work is not lost.
    fn keep_draft(&mut self, problem: anyhow::Error) -> anyhow::Error {
        if !self.draft.path().metadata().is_ok_and(|metadata| metadata.len() > 0) {
            return problem;
        }
        self.draft.keep();
        let name = quoted(&self.base.name);
        let path = quoted(&path_text(self.draft.path()));
        note(&format!(
            "Your edit is in {path}. Save it with `conclave secret put {name} --from-file {path}`, then delete its \
             directory."
        ));
        problem
    }
}

/// Lists the keys or lines that differ, without their values.
fn show_changes(before: &str, after: &str) {
    for change in diff::between(before, after) {
        let (sign, word) = change.kind();
        note(&format!("{sign} {}  {word}", stdio::escape(&change.location)));
    }
}

/// Asks until the reply starts with one of `choices`. Fails on Ctrl-C and at the end of input.
async fn ask(question: &str, choices: &str) -> anyhow::Result<char> {
    let mut interrupt = stop::interrupt()?;
    loop {
        stdio::stderr().write_all(question.as_bytes())?;
        let (sender, receiver) = oneshot::channel();
        // Unlike a blocking task, a thread that is still waiting for input does not delay the exit.
        std::thread::spawn(move || sender.send(io::stdin().lines().next()));
        let reply = tokio::select! {
            reply = receiver => reply?,
            _ = interrupt.recv() => None,
        };
        let reply = reply.ok_or_else(|| anyhow!("interrupted; nothing was saved"))??.trim().to_lowercase();
        if let Some(choice) = reply.chars().next().filter(|choice| choices.contains(*choice)) {
            return Ok(choice);
        }
    }
}
