//! Chooses where a restored node keeps its keyfile: as the options say, or else as the original cluster did.

use std::path::Path;

use anyhow::{Context, ensure};
use server::{CUSTOM_PROTECTION, PROTECTED_KEYFILE};
use types::report::Usage;

use super::args::RestoreArgs;
use crate::install::keyfile::KeyfileStore;
use crate::operator::KeyfileProtection;

const OVERRIDE: &str = "pass --protect-keyfile to choose another place, or --protect-keyfile none to store it with the \
                        configuration";

/// Returns the place for `keyfile`, or `None` if it needs no protection. `recorded` comes from the backup's header.
///
/// # Errors
/// Fails if this machine cannot protect the keyfile in that way.
pub(super) fn store(
    args: &RestoreArgs,
    recorded: Option<&str>,
    keyfile: Option<&Path>,
) -> anyhow::Result<Option<KeyfileStore>> {
    let node = args.node()?;
    ensure!(
        keyfile.is_some() || args.protect_keyfile.is_none(),
        Usage("--protect-keyfile requires --keyfile".to_owned())
    );
    let creates_lasting_node = args.specifies_node() && !args.rehearse;
    if args.protect_keyfile.is_some() || args.no_copy || keyfile.is_none() || !creates_lasting_node {
        return KeyfileStore::check(args.protect_keyfile.as_ref(), &node, keyfile);
    }
    ensure!(
        recorded != Some(CUSTOM_PROTECTION),
        "the original cluster keeps its keyfile off its data disks. Pass --no-copy to read it where it is; or {OVERRIDE}"
    );
    let protection = match recorded {
        Some(text) => Some(text.parse()?),
        None => protection_by_name(args)?,
    };
    KeyfileStore::check(protection.as_ref(), &node, keyfile)
        .with_context(|| format!("cannot protect the keyfile as the original cluster did ({OVERRIDE})"))
}

/// Covers the backups that record nothing: only `--protect-keyfile DIR` gives a keyfile this name.
fn protection_by_name(args: &RestoreArgs) -> anyhow::Result<Option<KeyfileProtection>> {
    let Some(path) = args.keyfile.as_ref().filter(|path| path.ends_with(PROTECTED_KEYFILE)) else { return Ok(None) };
    Ok(std::path::absolute(path)?.parent().map(|dir| KeyfileProtection::Directory(dir.to_owned())))
}
