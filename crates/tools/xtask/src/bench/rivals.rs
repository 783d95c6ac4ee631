//! Installs etcd and Vault for the load generator.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use super::options::Options;
use crate::provision::{sources, unpack_from_release};
use crate::step::{exists, target};

const WITHOUT_ETCD: &str = "--without-etcd";
const WITHOUT_VAULT: &str = "--without-vault";
const ETCD: &str = "--etcd";
const VAULT: &str = "--vault";

/// Returns the load generator's options for the products that the run needs and that `options` do not already name.
pub(super) fn provide(options: &Options) -> Result<Vec<OsString>> {
    let target = target()?;
    let mut provided = provide_etcd(options)?;
    // A quick run has no HTTPS measurements unless it selects its own.
    if !options.has(&[VAULT, WITHOUT_VAULT]) && (!options.has(&["--quick"]) || options.has(&["--measure"])) {
        let vault =
            vault(&target).with_context(|| format!("cannot install Vault; pass {VAULT} BINARY or {WITHOUT_VAULT}"))?;
        provided.extend([VAULT.into(), vault.into()]);
    }
    Ok(provided)
}

/// Like [`provide`], for a benchmark that does not measure Vault.
pub(super) fn provide_etcd(options: &Options) -> Result<Vec<OsString>> {
    if options.has(&[ETCD, WITHOUT_ETCD]) {
        return Ok(Vec::new());
    }
    let etcd =
        etcd(&target()?).with_context(|| format!("cannot install etcd; pass {ETCD} BINARY or {WITHOUT_ETCD}"))?;
    Ok(vec![ETCD.into(), etcd.into()])
}

/// Returns the etcd binary on `PATH`. If there is none, unpacks Debian 13's, which also runs on Debian 12.
fn etcd(target: &Path) -> Result<PathBuf> {
    if exists("etcd", "--version") {
        return Ok("etcd".into());
    }
    Ok(unpack_from_release(target, "trixie", "etcd-server")?.join("usr/bin/etcd"))
}

/// Returns the Vault binary on `PATH`. If there is none, installs the one that the tests use.
fn vault(target: &Path) -> Result<PathBuf> {
    if exists("vault", "--version") { Ok("vault".into()) } else { sources::VAULT.install(target) }
}
