//! Keeps the model complete: a new way to issue credentials fails here until it has a [`Way`].

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde_json::json;

use super::credentials::Way;
use super::site::{GROUP, Identity, Kind, Site};
use crate::SignIn;
use crate::pipeline::caller::Credential;
use crate::sign_in::Proof;
use crate::tests::sign_in::sso::provider::Provider;

/// The functions through which every access key, session and ticket is created.
const ISSUING_CALLS: [&str; 8] = [
    "generate_secret_access_key(",
    "generate_session_key_id(",
    "Claims::new(",
    "Derived::from_caller(",
    "issue_session(",
    "issue_to_caller(",
    "NewAccessKey::generate(",
    ".ticket(",
];

/// The files that mention those functions, each with the number of mentions and the ways that exercise them.
const ISSUERS: &[(&str, usize, &[Way])] = &[
    // The root of a tenant cannot be removed.
    ("admin/accounts.rs", 1, &[]),
    // A join token cannot call the API.
    ("admin/join/use_cases.rs", 1, &[]),
    ("iam/validate/access_keys.rs", 3, &[Way::AccessKey, Way::ServiceKey]),
    ("pipeline/authenticate/session/access_key_id.rs", 1, &[Way::AssumeRole]),
    ("pipeline/authenticate/session/derive.rs", 2, &[Way::ConsoleKey]),
    ("sign_in/password_session.rs", 1, &[Way::PasswordLogin]),
    // This ticket never leaves the node.
    ("sign_in/permissions.rs", 1, &[]),
    ("sign_in/session.rs", 7, &[Way::ConsolePassword, Way::ConsoleKey, Way::ConsoleLink, Way::SwitchRole]),
    ("sign_in/sso/callback.rs", 1, &[Way::SsoConsole, Way::SsoDevice]),
    ("sign_in/sso/device.rs", 1, &[Way::SsoDevice]),
    ("sign_in/sso/grant.rs", 2, &[Way::SsoConsole, Way::SsoDevice]),
    ("sign_in/step_up.rs", 2, &[Way::StepUp, Way::Enrolment]),
    ("sts/credentials.rs", 6, &[Way::SessionToken, Way::AssumeRole, Way::WebIdentity]),
    ("sts/operations.rs", 2, &[Way::SessionToken, Way::AssumeRole]),
    ("sts/web_identity/mod.rs", 1, &[Way::WebIdentity]),
];

/// Does not compile if the service accepts a new kind of credential, sign-in or proof.
#[expect(dead_code, reason = "only the exhaustive matches matter")]
const fn ways_of(credential: &Credential, sign_in: &SignIn, proof: &Proof<'_>) -> [Way; 3] {
    let presented = match credential {
        Credential::Certificate(_) => Way::Certificate,
        Credential::CertificateWithSession { .. } => Way::AssumeRole,
        Credential::Nothing => Way::WebIdentity,
        Credential::Signature(_) => Way::AccessKey,
        Credential::Console(_) => Way::ConsoleKey,
    };
    let signed_in = match sign_in {
        SignIn::Password { .. } => Way::ConsolePassword,
        SignIn::AccessKey { .. } => Way::ConsoleKey,
        SignIn::Role { .. } => Way::SwitchRole,
        SignIn::Link(_) => Way::ConsoleLink,
    };
    let proven = match proof {
        Proof::Code(_) => Way::StepUp,
        Proof::Enrolment(_) => Way::Enrolment,
    };
    [presented, signed_in, proven]
}

#[test]
fn model_knows_every_issuer_of_credentials() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut found = BTreeMap::new();
    count_issuing_calls(&root, &root, &mut found);

    let known: BTreeMap<_, _> = ISSUERS.iter().map(|&(file, count, _)| (file.to_owned(), count)).collect();
    assert_eq!(found, known, "teach the model the new way to obtain a credential, and then update ISSUERS");
}

/// The model ignores refusals, so a way that always failed would otherwise go unnoticed.
#[tokio::test]
async fn every_way_yields_a_credential_that_reads() {
    let mut site = Box::pin(Site::new(1, Provider::start("none").await)).await;
    let everything = [json!({"Effect": "Allow", "Action": "*", "Resource": "*"})];
    for identity in site.principals().into_iter().chain([Identity::new(0, Kind::Group, GROUP)]) {
        site.put_policy(&identity, "random", &everything).await;
    }
    for _ in 0..10 {
        site.create_any_secret().await;
    }

    for &way in Way::ALL {
        assert!(Box::pin(reads_by(&mut site, way)).await, "{way:?}");
    }
    assert_eq!(site.violations, [""; 0]);
}

async fn reads_by(site: &mut Site, way: Way) -> bool {
    for _ in 0..50 {
        let Some(held) = Box::pin(site.obtain(0, way)).await else { continue };
        for secret in 0..site.secrets.len() {
            if Box::pin(site.read(0, &held, secret)).await {
                return true;
            }
        }
    }
    false
}

fn count_issuing_calls(root: &Path, path: &Path, found: &mut BTreeMap<String, usize>) {
    if path.file_stem().is_some_and(|name| name == "tests") {
        return;
    }
    if path.is_dir() {
        for entry in fs::read_dir(path).unwrap() {
            count_issuing_calls(root, &entry.unwrap().path(), found);
        }
        return;
    }
    let source = fs::read_to_string(path).unwrap_or_default();
    let code = source.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let is_whole_name = |at: usize, call: &str| call.starts_with('.') || !code[..at].ends_with(char::is_alphanumeric);
    let mentions = |call| code.match_indices(call).filter(|(at, _)| is_whole_name(*at, call)).count();
    let count = ISSUING_CALLS.into_iter().map(mentions).sum();
    if count > 0 {
        found.insert(path.strip_prefix(root).unwrap().to_string_lossy().replace('\\', "/"), count);
    }
}
