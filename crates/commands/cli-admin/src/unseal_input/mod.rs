//! Prompts for the passphrases and shares that a request to a node needs.

mod passphrase;
mod shares;

use cli::connection::nodes::Nodes;
pub(crate) use cli::prompt::AttendedArgs;
use proto::cluster::v1 as pb;
use proto::cluster::v1::credential::Credential;

pub(crate) use self::passphrase::{new_passphrase, passphrase};
pub(crate) use self::shares::ShareReader;

/// How many share sets to prompt for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ShareSets {
    /// Any one provider's set, which is enough to unwrap the root key.
    OneSet,
    /// Every provider's set.
    EachSet,
}

/// Prompts for the passphrases and shares that the options ask for.
pub(crate) async fn credentials(
    nodes: &Nodes,
    attended: AttendedArgs,
    wanted: ShareSets,
) -> anyhow::Result<Vec<pb::Credential>> {
    let mut credentials = Vec::new();
    for _ in 0..attended.with_passphrase {
        credentials.push(credential(Credential::Passphrase(std::mem::take(&mut *passphrase()?))));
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

pub(crate) fn credential(credential: Credential) -> pb::Credential {
    pb::Credential { credential: Some(credential) }
}
