//! The expected results, parsed from the table in the manual. This file only maps the table's terms to credentials.

use std::fs;
use std::sync::LazyLock;

use state::{CredentialKind as Kind, Revocation};
use testkit::provision::source_root;

pub(super) static ROWS: LazyLock<Vec<Row>> = LazyLock::new(|| {
    let page = fs::read_to_string(source_root().join("deploy/docs/reference/revocation.md")).unwrap();
    let header = "| Operation | Credential | Itself | Sign-ins | STS sessions | Their join tokens |";
    page.lines()
        .skip_while(|line| *line != header)
        .skip(2)
        .take_while(|line| !line.is_empty())
        .flat_map(parse)
        .collect()
});

/// The effect of one operation on one credential.
#[derive(Debug)]
pub(super) struct Row {
    pub(super) revocation: Revocation,
    kinds: &'static [Kind],
    is_root: bool,
    /// Whether each column says "revoked". `None` for an empty cell.
    cells: Vec<Option<bool>>,
}

/// Returns whether the manual says that the last credential of `chain` is revoked, or `None` if no row applies.
pub(super) fn revokes(revocation: Revocation, chain: &[Kind], is_root: bool) -> Option<bool> {
    ROWS.iter().filter(|row| row.revocation == revocation).filter_map(|row| row.revokes(chain, is_root)).max()
}

/// The kinds that are always a role's.
pub(super) const ROLE_SESSIONS: &[Kind] =
    &[Kind::RoleSession, Kind::WebIdentitySession, Kind::SsoSession, Kind::SwitchedRole];
const LOGINS: &[Kind] = &[Kind::PasswordSession, Kind::SsoSession];
const TICKETS: &[Kind] = &[Kind::ConsoleLink, Kind::ConsoleSession, Kind::SteppedUpSession, Kind::SwitchedRole];

impl Row {
    pub(super) fn revokes(&self, chain: &[Kind], is_root: bool) -> Option<bool> {
        let mut matches = (0..chain.len()).filter(|at| self.is_root == is_root && self.kinds.contains(&chain[*at]));
        // The test revokes the first role of a chain, but signs out of the last ticket.
        let at = if self.kinds == TICKETS { matches.next_back() } else { matches.next() }?;
        let is_login = chain.iter().any(|kind| LOGINS.contains(kind));
        let column = match &chain[at + 1..] {
            [] => 0,
            [Kind::UserSession | Kind::RoleSession | Kind::WebIdentitySession, rest @ ..] if !is_login => {
                if rest.ends_with(&[Kind::JoinToken]) { 3 } else { 2 }
            }
            _ => 1,
        };
        self.cells[column]
    }
}

fn parse(line: &str) -> Vec<Row> {
    let fields: Vec<_> = line.trim_matches('|').split('|').map(str::trim).collect();
    let verdict = |cell: &&str| match *cell {
        "revoked" => Some(true),
        "**valid**" => Some(false),
        "" => None,
        other => panic!("unknown result {other:?}"),
    };
    let mut rows = Vec::new();
    for revocation in fields[0].split(", ").map(operation) {
        for name in fields[1].split(", ") {
            let of_root = name.strip_prefix("root's ");
            let kinds = credential(of_root.unwrap_or(name));
            let cells = fields[2..].iter().map(verdict).collect();
            rows.push(Row { revocation, kinds, is_root: of_root.is_some(), cells });
        }
    }
    rows
}

fn operation(name: &str) -> Revocation {
    match name.trim_matches('`') {
        "update-access-key --status Inactive" => Revocation::DeactivateAccessKey,
        "delete-access-key" => Revocation::DeleteAccessKey,
        "update-login-profile" => Revocation::ChangePassword,
        "delete-login-profile" => Revocation::DeletePassword,
        "unbind-certificate" => Revocation::UnbindCertificate,
        "mfa disable" => Revocation::DeactivateMfaDevice,
        "oidc-provider remove-client-id" => Revocation::RemoveClientId,
        "oidc-provider delete" => Revocation::DeleteIdentityProvider,
        "Disabling single sign-on" => Revocation::DisableSso,
        "revoke-sessions --subject" => Revocation::RevokeSubjectSessions,
        "revoke-sessions --user-name" => Revocation::RevokeUserSessions,
        "revoke-sessions --role-name" => Revocation::RevokeRoleSessions,
        "aws iam delete-user" => Revocation::DeleteUser,
        "aws iam delete-role" => Revocation::DeleteRole,
        "conclave logout" | "Signing out or using a link" => Revocation::SignOut,
        "conclave account close" => Revocation::CloseAccount,
        other => panic!("unknown operation {other:?}"),
    }
}

fn credential(name: &str) -> &'static [Kind] {
    match name {
        "access key" => &[Kind::AccessKey],
        "password" => &[Kind::Password],
        "certificate" => &[Kind::Certificate],
        "MFA device" => &[Kind::MfaDevice],
        "web identity token" => &[Kind::WebIdentityToken],
        "provider account" => &[Kind::SsoIdentity],
        "`GetSessionToken` session" => &[Kind::UserSession],
        "console session that entered a code later" => &[Kind::SteppedUpSession],
        "role session" => ROLE_SESSIONS,
        "login" => LOGINS,
        "console session or link" => TICKETS,
        other => panic!("unknown credential {other:?}"),
    }
}
