//! `conclave console`: sign-in links for the web console.

use std::process::Stdio;

use anyhow::Context;
use client::console::CreateConsoleLinkRequest;
use serde_json::json;

use super::{block_on, connect};
use crate::connection::Connection;
use crate::output::{Output, note};

/// Prints and opens a sign-in link, or prints the console's certificate fingerprint.
pub fn run(connection: &Connection, only_prints: bool, wants_fingerprint: bool, output: Output) -> anyhow::Result<()> {
    let created =
        block_on(async { Ok(connect(connection)?.console().create_console_link(CreateConsoleLinkRequest {}).await?) })?;
    if wants_fingerprint {
        let fingerprint = created
            .fingerprint
            .as_deref()
            .with_context(|| format!("the console at {} does not use TLS", created.url))?;
        return output
            .print(&json!({ "Url": created.url, "Fingerprint": fingerprint }), |out| writeln!(out, "{fingerprint}"));
    }
    let link = format!("{}/sign-in?token={}", created.url, created.token);
    output.print(&json!({ "Link": link, "Fingerprint": created.fingerprint }), |out| writeln!(out, "{link}"))?;
    if only_prints || output == Output::Json {
        return Ok(());
    }
    if let Some(fingerprint) = &created.fingerprint {
        note(&format!(
            "if the browser shows a warning, check that the certificate's SHA-256 fingerprint is {fingerprint}"
        ));
    }
    if !open_browser(&link) {
        note("cannot start a browser: open the link within 60 seconds");
    }
    Ok(())
}

/// Opens `link` with `BROWSER` or the desktop's default browser. Returns whether the browser started.
fn open_browser(link: &str) -> bool {
    let (opener, options) = platform::URL_OPENER;
    let (program, options) = match std::env::var_os("BROWSER").filter(|program| !program.is_empty()) {
        Some(browser) => (browser, &[][..]),
        None => (opener.into(), options),
    };
    let is_web = link.starts_with("https://") || link.starts_with("http://");
    is_web
        && platform::programs::command(&program, &[])
            .args(options)
            .arg(link)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .is_ok()
}
