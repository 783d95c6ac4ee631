//! `--revoke-credentials`: revokes the credentials of the restored state, and reports which ones.

use std::io::{self, Write};

use serde_json::{Value, json};
use state::{CredentialKind, Holder, RevokedCredential, State};
use types::format::counted;
use types::report::Usage;

/// The result of revoking all credentials.
pub(crate) struct Revoked {
    credentials: Vec<RevokedCredential>,
    /// The URIs of the root certificates that stay bound, starting with the first account's.
    kept: Vec<String>,
}

impl Revoked {
    /// Revokes all credentials except one root certificate per account, chosen from `preferred` where possible.
    ///
    /// # Errors
    /// Returns [`Usage`] if a preferred certificate cannot be kept.
    pub(crate) fn apply(state: &mut State, preferred: &[String]) -> Result<Self, Usage> {
        let mut bindings = state.recovery_bindings(preferred);
        bindings.sort_by_key(|binding| !matches!(binding.holder, Holder::Root(id) if state.is_first_account(id)));
        let kept: Vec<String> = bindings.iter().map(|binding| binding.name.text().to_string()).collect();
        if let Some(uri) = preferred.iter().find(|uri| !kept.contains(uri)) {
            return Err(Usage(format!(
                "cannot keep {uri}: it must be bound to a root user in the backup, and only one certificate can be \
                 kept per account"
            )));
        }
        Ok(Self { credentials: state.revoke_credentials(&bindings), kept })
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
        json!({ "credentials": credentials, "kept_root_certificates": self.kept })
    }

    pub(crate) fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        let count = |kind: &CredentialKind| {
            counted(self.credentials.iter().filter(|credential| credential.kind == *kind).count(), noun(*kind))
        };
        let counts: Vec<_> = CredentialKind::ALL.iter().filter(|kind| kind.is_stored()).map(count).collect();
        writeln!(out, "revoked       {}, and all sessions", counts.join(", "))?;
        match &self.kept[..] {
            [] => Ok(()),
            [first] => writeln!(out, "still valid   root certificate {first}"),
            [first, ..] => writeln!(out, "still valid   root certificate {first}, and one for each other account"),
        }
    }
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
