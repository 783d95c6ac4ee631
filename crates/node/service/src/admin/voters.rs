//! SetVoters.

use std::collections::BTreeSet;

use api::cluster::SetVotersInput;
use types::{ApiError, Namespace, NodeId, Principal};

use super::cluster::{VotersOutput, membership_error};
use crate::pipeline::authorize::{Action, Authorized};
use crate::pipeline::macros::{no_resource, use_case};
use crate::service::Service;
use crate::service::administration::Administration;

/// Maximum number of voters in a request.
const MAX_VOTERS: usize = 32;

#[derive(Debug)]
pub(crate) struct SetVotersRequest {
    voters: BTreeSet<NodeId>,
}

no_resource!(SetVotersRequest);

use_case! {
    /// Makes the given members the voters, and all other members standbys. Idempotent.
    ///
    /// Fails with InvalidRequest during a join, or if one of the nodes is not ready to vote.
    SetVoters(SetVotersInput => SetVotersRequest) -> VotersOutput = parse_set_voters, action = AddNode;
}

fn parse_set_voters(input: SetVotersInput, _: &Namespace) -> Result<SetVotersRequest, ApiError> {
    let listed = input.voters.unwrap_or_default();
    if !(1..=MAX_VOTERS).contains(&listed.len()) {
        return Err(ApiError::validation(format_args!("Specify 1 to {MAX_VOTERS} voters.")));
    }
    let mut voters = BTreeSet::new();
    for voter in listed {
        let id = NodeId(voter.id.unwrap_or_default().cast_unsigned());
        // A repeated node is probably a typo, and would leave fewer voters than intended.
        if !voters.insert(id) {
            return Err(ApiError::validation(format_args!("Node {id} is listed more than once.")));
        }
    }
    Ok(SetVotersRequest { voters })
}

impl Administration for SetVoters {
    const ALSO_REQUIRES: Option<Action> = Some(Action::RemoveNode);
    const EVENT_NAME: Option<&'static str> = Some("SetVoters");

    fn subject(request: &SetVotersRequest) -> Option<String> {
        let voters: Vec<String> = request.voters.iter().map(ToString::to_string).collect();
        Some(format!("voters {}", voters.join(", ")))
    }

    async fn perform(
        request: Authorized<'_, SetVotersRequest>,
        service: &Service,
        _: &Principal,
    ) -> Result<VotersOutput, ApiError> {
        let voters = service.replica().set_voters(&request.voters).await.map_err(membership_error)?;
        Ok(VotersOutput { voters: voters.into_iter().collect() })
    }
}

#[cfg(test)]
mod tests {
    use api::cluster::VoterInput;
    use types::Region;

    use super::*;

    fn is_valid(ids: impl IntoIterator<Item = i64>) -> bool {
        let voters = Some(ids.into_iter().map(|id| VoterInput { id: Some(id) }).collect());
        let region = Region::parse("us-east-1").unwrap();
        let namespace = Namespace { account: "123456789012".parse().unwrap(), region };
        parse_set_voters(SetVotersInput { voters }, &namespace).is_ok()
    }

    #[test]
    fn voters_are_distinct_and_bounded() {
        assert!(is_valid([4, 5, 6]));
        assert!(!is_valid([4, 5, 5]));
        assert!(!is_valid([]));
        assert!(!is_valid(1..=33));
    }
}
