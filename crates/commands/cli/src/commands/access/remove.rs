//! `conclave access remove`.

use std::io::{self, Write};

use access::exposure::ExposedSecret;
use client::Client;
use client::access::{RemoveIdentityRequest, RemoveIdentityResponse};
use serde_json::json;
use types::report::Usage;

use super::reads::{self, Exposure};
use crate::output::{Output, Table, stdio, warn};
use crate::prompt;

pub(super) async fn remove(client: &Client, name: String, yes: bool, output: Output) -> anyhow::Result<()> {
    // The preview also fixes the identity's kind and age, which a retried removal may no longer report.
    let preview = client.access().remove_identity(RemoveIdentityRequest { identity_name: name, dry_run: true }).await?;
    let identity = &preview.identity_name;
    let exists = preview.create_date.is_some();
    if exists && !yes {
        confirm(&preview)?;
    }
    client.access().remove_identity(RemoveIdentityRequest { identity_name: identity.clone(), dry_run: false }).await?;
    let is_group = identity.starts_with("group/");
    // The search can take long, so report the removal first.
    if output != Output::Json {
        let mut out = stdio::stdout();
        match (exists, is_group) {
            (true, true) => writeln!(out, "Removed {identity}")?,
            (true, false) => writeln!(out, "Removed {identity} and revoked its sessions")?,
            (false, _) => writeln!(out, "{identity} was already deleted. Its sessions are revoked")?,
        }
        preview.items.iter().try_for_each(|item| writeln!(out, "  {}", item.description))?;
        out.flush()?;
    }
    let exposure = if is_group {
        warn("the members remain, and their reads are recorded under their own names. See `conclave secret access`");
        Exposure::default()
    } else {
        reads::known_secrets(client, &preview).await.unwrap_or_else(|error| {
            warn(&format!("cannot tell which secrets {identity} has read, because the audit search failed: {error:#}"));
            Exposure::default()
        })
    };
    let removed: Vec<_> = preview.items.iter().map(|item| &item.description).collect();
    let json = json!({
        "identity": identity,
        "removed": removed,
        "secrets_to_change": exposure.secrets,
        "secrets_to_review": exposure.changed,
        "complete": exposure.is_complete,
    });
    output.print(&json, |out| write_exposure(out, identity, &exposure))
}

fn confirm(preview: &RemoveIdentityResponse) -> anyhow::Result<()> {
    let identity = &preview.identity_name;
    if !prompt::is_interactive() {
        return Err(Usage(format!("removing {identity} cannot be undone: pass --yes to confirm")).into());
    }
    let (_, name) = identity.split_once('/').unwrap_or_default();
    let items: String = preview.items.iter().map(|item| format!("\n  {}", stdio::escape(&item.description))).collect();
    prompt::confirm(&format!("Permanently remove {identity}?{items}"), name)
}

fn write_exposure(out: &mut dyn Write, identity: &str, exposure: &Exposure) -> io::Result<()> {
    if !exposure.secrets.is_empty() {
        writeln!(out, "Change these secrets. {identity} has read or written their current values:")?;
        write_secrets(out, &exposure.secrets)?;
    }
    if !exposure.changed.is_empty() {
        writeln!(out, "Review these secrets. Their newer versions may have kept values that {identity} knows:")?;
        write_secrets(out, &exposure.changed)?;
    }
    if exposure.is_complete && exposure.secrets.is_empty() && exposure.changed.is_empty() {
        writeln!(out, "{identity} has neither read nor written the value of any existing secret.")?;
    }
    Ok(())
}

fn write_secrets(out: &mut dyn Write, secrets: &[ExposedSecret]) -> io::Result<()> {
    let rows = secrets.iter().map(|secret| {
        let name = if secret.certain { secret.name.clone() } else { format!("{} (may have changed)", secret.name) };
        [name, secret.region.clone(), secret.last_seen.clone()]
    });
    Table::new(["SECRET", "REGION", "LAST SEEN"]).with(rows).write(out)
}
