//! Prompts for the passphrases and shares that a request to a node needs.

use clap::{ArgAction, Args};
use proto::cluster::v1 as pb;
use proto::cluster::v1::credential::Credential;

use super::nodes::Nodes;
use crate::prompt::{self, ShareReader};

/// Credentials that the operator enters at a prompt or passes on stdin, one per line: the passphrase, then the shares,
/// then any new passphrase. Once enough shares have been entered, an empty line ends the list of shares.
#[derive(Clone, Copy, Debug, Default, Args)]
pub struct AttendedArgs {
    /// Prompt for a passphrase; repeat the option to enter two passphrases.
    #[arg(long, action = ArgAction::Count)]
    pub with_passphrase: u8,
    /// Prompt for unseal shares, one at a time.
    #[arg(long)]
    pub with_shares: bool,
}

/// How many share sets to prompt for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShareSets {
    /// Any one provider's set, which is enough to unwrap the root key.
    OneSet,
    /// Every provider's set.
    EachSet,
}

/// Prompts for the passphrases and shares that the options ask for.
pub async fn credentials(
    nodes: &Nodes,
    attended: AttendedArgs,
    wanted: ShareSets,
) -> anyhow::Result<Vec<pb::Credential>> {
    let mut credentials = Vec::new();
    for _ in 0..attended.with_passphrase {
        credentials.push(credential(Credential::Passphrase(std::mem::take(&mut *prompt::passphrase()?))));
    }
    if attended.with_shares {
        let providers = nodes.providers().await?;
        let sets = providers.iter().filter(|provider| provider.kind() == pb::ProviderKind::Shamir).count();
        let sets = if wanted == ShareSets::EachSet { sets.max(1) } else { 1 };
        let mut shares = ShareReader::of(providers.iter().map(|provider| provider.id.as_str()));
        while !shares.has_complete_sets(sets)
            && let Some(mut share) = shares.read_share()?
        {
            credentials.push(credential(Credential::Share(std::mem::take(&mut *share))));
        }
    }
    Ok(credentials)
}

pub fn credential(credential: Credential) -> pb::Credential {
    pb::Credential { credential: Some(credential) }
}
