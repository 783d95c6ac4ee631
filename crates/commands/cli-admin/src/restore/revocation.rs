//! `--revoke-credentials`: revokes the credentials of the restored state, and reports which ones.

use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::Arc;

use net::pki;
use serde_json::{Value, json};
use service::client_cas::Keys;
use state::{ClientAuthorities, CredentialKind, Holder, RevokedCredential, State};
use types::format::counted;
use types::report::Usage;

use crate::client_ca_names::{describe, resolve_first};

/// The result of revoking all credentials.
pub(crate) struct Revoked {
    credentials: Vec<RevokedCredential>,
    /// The URIs of the root certificates that stay bound, starting with the first account's.
    kept: Vec<String>,
    removed_cas: Vec<Arc<str>>,
    kept_cas: Vec<Arc<str>>,
}

impl Revoked {
    /// Revokes all credentials except one root certificate per account, chosen from `preferred` where possible.
    /// Also removes the `known_cas`, except for those that `named_cas` identifies by file or fingerprint.
    ///
    /// # Errors
    /// Returns [`Usage`] if a preferred certificate cannot be kept, or if it is unclear which CA to keep.
    pub(crate) fn apply(
        state: &mut State,
        preferred: &[String],
        mut known_cas: Vec<Arc<str>>,
        named_cas: &[PathBuf],
    ) -> anyhow::Result<Self> {
        let mut bindings = state.recovery_bindings(preferred);
        bindings.sort_by_key(|binding| !matches!(binding.holder, Holder::Root(id) if state.is_first_account(id)));
        let kept: Vec<String> = bindings.iter().map(|binding| binding.name.text().to_string()).collect();
        if let Some(uri) = preferred.iter().find(|uri| !kept.contains(uri)) {
            return Err(Usage(format!(
                "cannot keep {uri}: it must be bound to a root user in the backup, and only one certificate can be \
                 kept per account"
            ))
            .into());
        }
        let excluded = Keys::excluded(state);
        known_cas.retain(|ca| !excluded.contains(ca));
        known_cas.sort();
        known_cas.dedup();
        let kept_cas = choose_cas(state, &known_cas, named_cas)?;
        let kept_keys = Keys::of(&kept_cas);
        let removed_cas: Vec<_> = known_cas.into_iter().filter(|ca| !kept_keys.contains(ca)).collect();
        let earlier = state.client_authorities().refused.iter().filter(|ca| !kept_keys.contains(ca));
        state.set_client_authorities(ClientAuthorities {
            trusted: kept_cas.clone(),
            refused: earlier.chain(&removed_cas).cloned().collect(),
            adopted: Vec::new(),
            filled: state.level() >= ClientAuthorities::FILLED_SINCE,
        });
        Ok(Self { credentials: state.revoke_credentials(&bindings), kept, removed_cas, kept_cas })
    }

    pub(crate) fn count(&self) -> usize {
        self.credentials.len()
    }

    /// Lists every credential, so that an operator can re-enable the ones that are still trusted.
    pub(crate) fn json(&self) -> Value {
        let entry = |RevokedCredential { kind, name, owner }: &RevokedCredential| {
            let kind = noun(*kind).to_lowercase().replace(' ', "_");
            json!({ "kind": kind, "name": name.as_deref(), "owner": owner })
        };
        let credentials: Vec<_> = self.credentials.iter().map(entry).collect();
        let pems = |cas: &[Arc<str>]| cas.iter().map(ToString::to_string).collect::<Vec<_>>();
        json!({
            "credentials": credentials,
            "kept_root_certificates": self.kept,
            "client_cas": pems(&self.removed_cas),
            "kept_client_cas": pems(&self.kept_cas),
        })
    }

    pub(crate) fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        let count = |kind: &CredentialKind| {
            counted(self.credentials.iter().filter(|credential| credential.kind == *kind).count(), noun(*kind))
        };
        let counts: Vec<_> = CredentialKind::ALL.iter().filter(|kind| kind.is_stored()).map(count).collect();
        writeln!(out, "revoked       {}, and all sessions", counts.join(", "))?;
        self.removed_cas.iter().try_for_each(|ca| writeln!(out, "removed       client CA {}", describe(ca)))?;
        self.kept_cas.iter().try_for_each(|ca| writeln!(out, "still valid   client CA {}", describe(ca)))?;
        match &self.kept[..] {
            [] => Ok(()),
            [first] => writeln!(out, "still valid   root certificate {first}"),
            [first, ..] => writeln!(out, "still valid   root certificate {first}, and one for each other account"),
        }
    }
}

/// Returns the named CAs or, by default, the only one.
fn choose_cas(state: &State, known: &[Arc<str>], named: &[PathBuf]) -> anyhow::Result<Vec<Arc<str>>> {
    if named.is_empty() {
        if Keys::of(known).0.len() == 1 {
            return Ok(known.to_vec());
        }
        let choices: Vec<_> = known.iter().map(|ca| describe(ca)).collect();
        let message = format!(
            "name the client CAs that you still trust with --keep-client-ca, because each can issue root's \
             certificate. The cluster trusted {}",
            choices.join(", ")
        );
        return Err(Usage(message).into());
    }
    let choose = |name: &PathBuf| {
        let ca = resolve_first(name, known)?;
        if pki::require_ca(&ca).is_err() || Keys::of_cluster(state).contains(&ca) {
            return Err(Usage(format!("cannot keep {}: it is not a client CA", name.display())).into());
        }
        Ok(ca.into())
    };
    named.iter().map(choose).collect()
}

const fn noun(kind: CredentialKind) -> &'static str {
    match kind {
        CredentialKind::AccessKey => "access key",
        CredentialKind::Password => "password",
        CredentialKind::Certificate => "certificate binding",
        CredentialKind::MfaDevice => "MFA device",
        CredentialKind::WebIdentityToken => "OIDC client ID",
        CredentialKind::SsoIdentity => "SSO client",
        CredentialKind::JoinToken => "join token",
        CredentialKind::UserSession
        | CredentialKind::RoleSession
        | CredentialKind::WebIdentitySession
        | CredentialKind::PasswordSession
        | CredentialKind::SsoSession
        | CredentialKind::ConsoleLink
        | CredentialKind::ConsoleSession
        | CredentialKind::SteppedUpSession
        | CredentialKind::SwitchedRole => "session",
    }
}
