//! `conclave access remove`.

use std::io::{self, Write};

use access::exposure::{ExposedSecret, SignIn};
use access::subjects::{self, Subject};
use client::Client;
use client::access::{RemoveIdentityRequest, RemoveIdentityResponse};
use serde_json::{Value, json};
use types::ErrorCode;

use super::args::RemoveArgs;
use super::members;
use super::reads::{self, KnownSecrets};
use crate::commands::audit::ClusterTrail;
use crate::commands::iam::sessions::subject;
use crate::error::{Incomplete, with_hint};
use crate::output::{Output, Table, stdio, warn};
use crate::{prompt, repeat};

/// How many subjects a hint names.
const HINTED_SUBJECTS: usize = 10;

pub(super) async fn remove(client: &Client, args: RemoveArgs, output: Output) -> anyhow::Result<()> {
    match args.provider.zip(args.subject) {
        Some((provider, subject)) => remove_subject(client, &Subject { provider, subject }, output).await,
        None => remove_identity(client, &args.name.unwrap_or_default(), args.yes, output).await,
    }
}

async fn remove_identity(client: &Client, name: &str, yes: bool, output: Output) -> anyhow::Result<()> {
    // The preview also fixes the identity's kind and age, which a retried removal may no longer report.
    let request = RemoveIdentityRequest { identity_name: name.to_owned(), dry_run: true };
    let preview = match client.access().remove_identity(request).await {
        Err(error) if error.code() == Some(ErrorCode::NoSuchEntity) => {
            return Err(name_subjects(client, name, error.into()).await);
        }
        preview => preview?,
    };
    if preview.create_date.is_some() && !yes {
        confirm(&preview)?;
    }
    let identity = &preview.identity_name;
    let removed: Vec<&str> = preview.items.iter().map(|item| item.description.as_str()).collect();
    if let Some(group) = identity.strip_prefix("group/") {
        let members = members::list(client, group).await;
        delete(client, &preview, output).await?;
        let found = members::search(client, members).await;
        let sessions = found.as_ref().map_or(&[][..], |found| &found.sessions);
        let mut json = to_json(identity, &removed, &KnownSecrets::default());
        json["surviving_sessions"] = json!(sessions);
        let printed = output.print(&json, |out| members::write_sessions(out, sessions));
        return members::verdict(found).and(printed);
    }
    delete(client, &preview, output).await?;
    let known = reads::of_identity(client, &preview).await;
    let printed = output.print(&to_json(identity, &removed, &known), |out| write_known(out, identity, &known));
    known.verdict().and(printed)
}

/// Needs no confirmation, because it deletes nothing.
async fn remove_subject(client: &Client, removed: &Subject, output: Output) -> anyhow::Result<()> {
    let confirmed = match Box::pin(subject::revoke(client, &removed.provider, &removed.subject)).await {
        Err(error) if !error.is::<Incomplete>() => return Err(error),
        result => result.map(drop),
    };
    let identity = format!("subject/{}", removed.subject);
    let shown = stdio::escape(&identity).to_string();
    if output != Output::Json {
        let mut out = stdio::stdout();
        writeln!(out, "Revoked the sessions of {shown}")?;
        out.flush()?;
    }
    warn(
        "the person must also be disabled at the provider, or they can sign in again. If they have a user too, run \
         `conclave access remove NAME`",
    );
    let known = reads::of_subject(client, removed).await;
    let mut json = to_json(&identity, &[], &known);
    json["provider"] = json!(removed.provider);
    json["subject"] = json!(removed.subject);
    let printed = output.print(&json, |out| write_known(out, &shown, &known));
    confirmed.and(known.verdict()).and(printed)
}

/// Deletes the identity, and reports that at once, because the search that follows can take long.
async fn delete(client: &Client, preview: &RemoveIdentityResponse, output: Output) -> anyhow::Result<()> {
    let identity = &preview.identity_name;
    // The name may have passed to someone else since the preview, or may do so before a retry.
    let identity_name = format!("{identity}:{}", preview.id);
    client.access().remove_identity(RemoveIdentityRequest { identity_name, dry_run: false }).await?;
    if output == Output::Json {
        return Ok(());
    }
    let mut out = stdio::stdout();
    match (preview.create_date.is_some(), identity.starts_with("group/")) {
        (true, true) => writeln!(out, "Removed {identity}")?,
        (true, false) => writeln!(out, "Removed {identity} and revoked its sessions")?,
        (false, _) => writeln!(out, "{identity} was already deleted. Its sessions are revoked")?,
    }
    for item in &preview.items {
        writeln!(out, "  {}", item.description)?;
    }
    Ok(out.flush()?)
}

/// Adds a hint to the error about a missing identity if someone has signed in under its name.
async fn name_subjects(client: &Client, given: &str, error: anyhow::Error) -> anyhow::Error {
    let name = given.strip_prefix("user/").unwrap_or(given);
    if name.contains('/') {
        return error;
    }
    let hint = match subjects::named(&mut ClusterTrail::new(client), name).await {
        Ok(subjects) if subjects.is_empty() => return error,
        Ok(subjects) => {
            let quote = |subject: &Subject| format!("`{}`", stdio::escape(&subject.removal_command()));
            let commands: Vec<String> = subjects.iter().take(HINTED_SUBJECTS).map(quote).collect();
            format!("someone has signed in under this name through an identity provider. Run {}", commands.join(" or "))
        }
        Err(_) => "for a person who uses single sign-on, pass --provider and --subject".to_owned(),
    };
    with_hint(error, hint)
}

fn confirm(preview: &RemoveIdentityResponse) -> anyhow::Result<()> {
    let identity = &preview.identity_name;
    let (_, name) = identity.split_once('/').unwrap_or_default();
    let items: String = preview.items.iter().map(|item| format!("\n  {}", stdio::escape(&item.description))).collect();
    prompt::confirm(&format!("Permanently remove {identity}?{items}"), name)
}

fn to_json(identity: &str, removed: &[&str], known: &KnownSecrets) -> Value {
    json!({
        "identity": identity,
        "removed": removed,
        "secrets_to_change": known.exposure.secrets,
        "secrets_to_review": known.exposure.changed,
        "sign_ins": known.exposure.sign_ins,
        "complete": known.is_complete,
    })
}

fn write_known(out: &mut dyn Write, identity: &str, known: &KnownSecrets) -> io::Result<()> {
    let KnownSecrets { exposure, is_complete, .. } = known;
    if !exposure.sign_ins.is_empty() {
        writeln!(out, "These subjects have signed in under this name, and count as {identity} below.")?;
        writeln!(out, "Disable the person at the provider too:")?;
        write_sign_ins(out, &exposure.sign_ins)?;
    }
    if !exposure.secrets.is_empty() {
        writeln!(out, "Change these secrets. {identity} knows values that are still in use:")?;
        write_secrets(out, &exposure.secrets)?;
        write_commands(out, &exposure.secrets)?;
    }
    if !exposure.changed.is_empty() {
        writeln!(out, "Review these secrets. The old values that {identity} knows may still be valid elsewhere:")?;
        write_secrets(out, &exposure.changed)?;
    }
    if !exposure.secrets.is_empty() || !exposure.changed.is_empty() {
        writeln!(out, "Copies that others have made of these secrets are not listed.")?;
    } else if *is_complete {
        writeln!(out, "{identity} has neither read nor written the value of any secret.")?;
    }
    Ok(())
}

fn write_sign_ins(out: &mut dyn Write, sign_ins: &[SignIn]) -> io::Result<()> {
    let rows = sign_ins.iter().map(|SignIn { subject, live }| {
        let sessions = if *live { "still valid" } else { "expired or revoked" };
        [subject.subject.clone(), subject.provider.clone(), sessions.to_owned()]
    });
    Table::new(["SUBJECT", "PROVIDER", "SESSIONS"]).with(rows).write(out)
}

fn write_commands(out: &mut dyn Write, secrets: &[ExposedSecret]) -> io::Result<()> {
    let mut commands = secrets.iter().flat_map(|secret| &secret.commands).peekable();
    if commands.peek().is_some() {
        writeln!(out, "These commands revoke known credentials, even if consumers still use them.")?;
        writeln!(out, "Run them, and then repeat this command to see what remains:")?;
    }
    let cluster = repeat::cluster_options();
    commands.try_for_each(|command| writeln!(out, "  {command}{cluster}"))
}

fn write_secrets(out: &mut dyn Write, secrets: &[ExposedSecret]) -> io::Result<()> {
    let rows = secrets.iter().map(|secret| {
        let mark = match secret {
            ExposedSecret { deleted: true, .. } => " (deleted)",
            ExposedSecret { certain: false, .. } => " (may have changed)",
            _ => "",
        };
        [format!("{}{mark}", secret.name), secret.region.clone(), secret.last_seen.clone(), secret.remark()]
    });
    Table::new(["SECRET", "REGION", "LAST SEEN", "KNOWN"]).with(rows).write(out)
}
