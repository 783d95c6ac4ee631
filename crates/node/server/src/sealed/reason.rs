//! Why a node is sealed.

use super::{Config, SEALED_BY_OPERATOR, keyring, providers};

pub(super) struct SealReason {
    /// For root and the log. It may contain paths, provider IDs and the errors of an HSM.
    pub(super) detail: String,
    /// For every client, because a sealed node cannot authenticate an operator's login. Consists of fixed phrases.
    pub(super) summary: String,
}

impl SealReason {
    pub(super) fn new(detail: String, config: &Config) -> Self {
        let summary = if detail == SEALED_BY_OPERATOR { detail.clone() } else { summarize(config) };
        Self { detail, summary }
    }
}

fn summarize(config: &Config) -> String {
    let Ok(keyring) = keyring(config) else { return "its keyring is missing or unusable".to_owned() };
    let keyfile = providers::keyfile(&config.keys).map(|keyfile| match keyfile {
        Ok(_) => "its keyfile or its keyring is wrong or outdated",
        Err(_) => "its keyfile is missing or unusable",
    });
    let causes = [
        providers::awaited_input(&keyring),
        keyfile,
        config.keys.pkcs11.is_some().then_some("its HSM has not unsealed it"),
        config.keys.peer_unseal.then_some("no peer has unsealed it"),
    ];
    let causes: Vec<&str> = causes.into_iter().flatten().collect();
    if causes.is_empty() { "it has no unseal provider configured".to_owned() } else { causes.join("; ") }
}
