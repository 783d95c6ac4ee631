//! `conclave console`.

use std::process::{Command, Stdio};

use anyhow::Context;
use client::console::CreateConsoleLinkRequest;
use serde_json::json;

use super::{block_on, connect};
use crate::connection::Connection;
use crate::output::{Output, note};

/// Prints a link that signs the caller in, and opens it; or prints the fingerprint of the console's certificate.
pub(crate) fn run(
    connection: &Connection,
    only_prints: bool,
    wants_fingerprint: bool,
    output: Output,
) -> anyhow::Result<()> {
    let made =
        block_on(async { Ok(connect(connection)?.console().create_console_link(CreateConsoleLinkRequest {}).await?) })?;
    if wants_fingerprint {
        let fingerprint =
            made.fingerprint.as_deref().with_context(|| format!("the console at {} has no TLS", made.url))?;
        return output
            .print(&json!({ "Url": made.url, "Fingerprint": fingerprint }), |out| writeln!(out, "{fingerprint}"));
    }
    let link = format!("{}/sign-in?token={}", made.url, made.token);
    output.print(&json!({ "Link": link, "Fingerprint": made.fingerprint }), |out| writeln!(out, "{link}"))?;
    if only_prints || output == Output::Json {
        return Ok(());
    }
    if let Some(fingerprint) = &made.fingerprint {
        note(&format!("if the browser asks: the SHA-256 of the certificate is {fingerprint}"));
    }
    if !opens(&link) {
        note("no browser could be started: open the link within 60 seconds");
    }
    Ok(())
}

/// Starts the browser of `BROWSER`, or else that of the desktop. Returns whether there is such a program.
fn opens(link: &str) -> bool {
    let program =
        std::env::var_os("BROWSER").filter(|program| !program.is_empty()).unwrap_or_else(|| "xdg-open".into());
    let is_web = link.starts_with("https://") || link.starts_with("http://");
    is_web
        && Command::new(program)
            .arg(link)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .is_ok()
}
