//! Asks the configured endpoints and every member's client port, and combines the responses.

use std::collections::BTreeMap;
use std::time::Duration;

use ::health::endpoints::{self, History};
use ::health::production::Checklist;
use ::health::{Check, Endpoint, EndpointFailure, Finding, SealFacts};
use cli::commands::connect;
use cli::connection::Connection;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use proto::cluster::v1::{ProviderKind, SealStatusResponse};
use types::NodeId;

use super::view::{View, endpoint_failure, view};
use crate::cluster::join_tokens;
use crate::operator::members::pending_addresses;
use crate::seal;

/// Timeout for one endpoint. A node needs up to five seconds if there is no quorum and some members do not respond.
const TIMEOUT: Duration = Duration::from_secs(12);
/// How long to wait for the addresses of members that are down, where a node of another history may respond.
const GRACE_PERIOD: Duration = Duration::from_secs(1);
/// No more members are discovered beyond this number of endpoints.
const MAX_ENDPOINTS: usize = 64;

/// The endpoints, by address.
pub(super) struct Survey(BTreeMap<String, Target>);

#[derive(Default)]
struct Target {
    /// Whether the address is one of the configured endpoints.
    is_listed: bool,
    /// The member that advertises the address.
    member: Option<NodeId>,
    /// `None` while the request is in flight.
    response: Option<Response>,
    history: Option<History>,
}

enum Response {
    View(View),
    /// Includes the seal status if the node is sealed and has reported it.
    Failed(EndpointFailure, Option<SealStatusResponse>),
    /// An error that is not about the cluster's health, such as a denied request.
    Refused(anyhow::Error),
}

impl Survey {
    pub(super) async fn run(connection: &Connection) -> anyhow::Result<Self> {
        // Rejects unusable settings, including an empty list of endpoints.
        let client = connect(connection)?;
        let listed = connection.endpoints_and_ca()?.0.split(',').map(str::trim).filter(|address| !address.is_empty());
        let mut survey =
            Self(listed.map(|it| (it.to_owned(), Target { is_listed: true, ..Target::default() })).collect());
        let request = |address: String| async move { (Box::pin(ask(&address, connection)).await, address) };
        let mut pending: FuturesUnordered<_> = survey.0.keys().cloned().map(request).collect();
        while !survey.is_complete()
            && let Some((response, address)) = pending.next().await
        {
            for (id, address) in response.members() {
                if !survey.0.contains_key(&address) && survey.0.len() < MAX_ENDPOINTS {
                    survey.0.insert(address.clone(), Target::default());
                    pending.push(request(address.clone()));
                }
                survey.0.entry(address).and_modify(|target| target.member = Some(NodeId(id)));
            }
            let target = survey.0.entry(address).or_default();
            target.history = response.history();
            target.response = Some(response);
            survey.trust_best_membership();
        }
        let deadline = tokio::time::Instant::now() + GRACE_PERIOD;
        while let Ok(Some((response, address))) = tokio::time::timeout_at(deadline, pending.next()).await {
            survey.0.entry(address).or_default().history = response.history();
        }
        if survey.best().is_some_and(|best| best.has_quorum)
            && survey.0.values().any(Target::is_vacant)
            && let Some(listed) = join_tokens::fetch(&client).await
        {
            survey.omit_pending(&pending_addresses(&listed));
        }
        Ok(survey)
    }

    /// Returns the node whose findings are reported.
    pub(super) fn reporting_node(&self) -> Option<u64> {
        Some(self.best()?.node)
    }

    /// Returns that node's findings about the production checklist.
    pub(super) fn checklist(&self) -> Checklist {
        self.best().map(|best| best.checklist.clone()).unwrap_or_default()
    }

    /// Returns the configured endpoints and the members' client addresses.
    pub(super) fn endpoints(&self) -> impl Iterator<Item = (&String, Option<NodeId>)> {
        self.current().map(|(address, target)| (address, target.node()))
    }

    /// # Errors
    /// Returns a node's refusal if no other node has run the checks.
    pub(super) fn into_findings(mut self, is_client_expired: bool) -> anyhow::Result<Vec<Finding>> {
        let mut failed: Vec<Endpoint> =
            self.current().filter_map(|(address, target)| target.failure(address)).collect();
        let mut findings = if let Some(best) = self.best() {
            let is_direct = self.0.values().any(|target| target.is_listed && target.member.is_some());
            let unusable =
                failed.iter().filter_map(|endpoint| endpoints::unusable(endpoint, &best.findings, is_direct));
            best.findings.iter().cloned().chain(unusable).collect()
        } else {
            let is_refusal = |response: &mut Response| matches!(response, Response::Refused(_));
            if is_client_expired {
                // Nodes close the connection of such a client, which makes them look stopped.
                failed.retain(|it| matches!(it.failure, EndpointFailure::Sealed | EndpointFailure::Expired));
            } else if let Some(Response::Refused(error)) =
                self.0.values_mut().find_map(|it| it.response.take_if(is_refusal))
            {
                return Err(error);
            }
            endpoints::no_response(&failed)
        };
        self.0.values().filter_map(Target::responder).for_each(|node| endpoints::note_running(&mut findings, node));
        for finding in findings.iter_mut().filter(|finding| finding.is(Check::Sealed) || finding.is(Check::Join)) {
            let mut targets = self.0.iter().filter(|(_, target)| target.responder() == finding.node);
            if let Some(seal) = targets.find_map(|(address, target)| target.seal(address)) {
                *finding = ::health::explain_seal(finding, &seal);
            }
        }
        if !findings.iter().any(|finding| finding.is(Check::History)) {
            let histories =
                self.current().filter_map(|(address, target)| Some((address.as_str(), target.history.as_ref()?)));
            findings.extend(endpoints::mixed_histories(histories));
        }
        Ok(findings)
    }

    /// Prefers a configured endpoint, then production over a drill, and then a node that sees a quorum.
    fn best(&self) -> Option<&View> {
        let views = self.0.values().filter_map(|target| match &target.response {
            Some(Response::View(view)) => Some((target.is_listed, view)),
            _ => None,
        });
        let unreachable = |view: &View| view.findings.iter().filter(|finding| finding.is(Check::NodeDown)).count();
        let is_drill = |view: &View| view.history.as_ref().is_some_and(|history| history.is_drill);
        let rank =
            |(is_listed, view): &(bool, &View)| (!is_listed, is_drill(view), !view.has_quorum, unreachable(view));
        views.min_by_key(rank).map(|(_, view)| view)
    }

    /// Omits the hosts of join tokens, which `env` lists before a node runs there.
    fn omit_pending(&mut self, pending: &[String]) {
        self.0.retain(|address, target| !(target.is_vacant() && pending.contains(address)));
    }

    /// Discards the outdated memberships of sealed and isolated nodes.
    fn trust_best_membership(&mut self) {
        let Some(members) = self.best().map(|best| best.endpoints.clone()).filter(|it| !it.is_empty()) else { return };
        for (address, target) in &mut self.0 {
            // A replacement has a higher ID than the node whose address it takes over.
            target.member = members.iter().filter(|it| it.address == *address).map(|it| NodeId(it.node)).max();
        }
    }

    fn current(&self) -> impl Iterator<Item = (&String, &Target)> {
        self.0.iter().filter(|(_, target)| target.is_listed || target.member.is_some())
    }

    /// Returns whether the remaining requests would only time out on nodes that are known to be down.
    fn is_complete(&self) -> bool {
        let Some(best) = self.best() else { return false };
        self.current().filter(|(_, target)| target.response.is_none()).all(|(_, target)| {
            let is_sealed = best
                .findings
                .iter()
                .any(|finding| finding.is(Check::Sealed) && target.member.is_none_or(|id| finding.node == Some(id)));
            (best.has_quorum || !target.is_listed)
                && !is_sealed
                && endpoints::is_explained(&best.findings, target.member)
        })
    }
}

impl Target {
    /// Returns whether this is a configured endpoint that belongs to no member and does not respond.
    fn is_vacant(&self) -> bool {
        let is_unreachable = matches!(self.response, Some(Response::Failed(EndpointFailure::Unreachable(_), _)));
        self.is_listed && self.member.is_none() && is_unreachable
    }

    /// Returns the node that has identified itself at this address.
    fn responder(&self) -> Option<NodeId> {
        match self.response.as_ref()? {
            Response::View(view) => Some(NodeId(view.node)),
            Response::Failed(_, status) => status.as_ref().map(|status| NodeId(status.node)),
            Response::Refused(_) => None,
        }
    }

    fn node(&self) -> Option<NodeId> {
        self.responder().or(self.member)
    }

    fn failure(&self, address: &str) -> Option<Endpoint> {
        let failure = match self.response.as_ref()? {
            Response::View(_) => return None,
            Response::Failed(failure, _) => failure.clone(),
            Response::Refused(error) => EndpointFailure::Unavailable(format!("{error:#}")),
        };
        Some(Endpoint { address: address.to_owned(), node: self.node(), failure })
    }

    fn seal(&self, address: &str) -> Option<SealFacts> {
        let Some(Response::Failed(_, Some(status))) = &self.response else { return None };
        let has = |kind| status.providers.iter().any(|provider| provider.kind() == kind);
        (!status.why.is_empty()).then(|| SealFacts {
            address: address.to_owned(),
            reason: status.why.clone(),
            has_unattended: has(ProviderKind::Keyfile) || has(ProviderKind::Pkcs11),
            has_passphrase: has(ProviderKind::Passphrase),
            has_shares: has(ProviderKind::Shamir),
        })
    }
}

impl Response {
    fn history(&self) -> Option<History> {
        if let Self::View(view) = self { view.history.clone() } else { None }
    }

    fn members(&self) -> Vec<(u64, String)> {
        match self {
            Self::View(view) => view.endpoints.iter().map(|it| (it.node, it.address.clone())).collect(),
            Self::Failed(_, Some(status)) => status.members.iter().map(|it| (it.id, it.address.clone())).collect(),
            Self::Failed(_, None) | Self::Refused(_) => Vec::new(),
        }
    }
}

async fn ask(address: &str, connection: &Connection) -> Response {
    let client = match connect(&Connection { endpoints: Some(address.to_owned()), ..connection.clone() }) {
        Ok(client) => client.with_deadline(TIMEOUT),
        Err(error) => return Response::Failed(EndpointFailure::Unreachable(format!("{error:#}")), None),
    };
    match Box::pin(view(&client)).await.map_err(endpoint_failure) {
        Ok(view) => Response::View(view),
        Err(Ok(failure @ EndpointFailure::Sealed)) => {
            Response::Failed(failure, seal::status_at(address, connection).await.filter(|status| status.sealed))
        }
        Err(Ok(failure)) => Response::Failed(failure, None),
        Err(Err(refusal)) => Response::Refused(refusal.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_of_an_unused_token_is_omitted_unless_it_is_a_member() {
        let targets = [("new:1", None), ("replaced:1", Some(NodeId(2))), ("typo:1", None)].map(|(address, member)| {
            let response = Some(Response::Failed(EndpointFailure::Unreachable("refused".to_owned()), None));
            (address.to_owned(), Target { is_listed: true, member, response, history: None })
        });
        let mut survey = Survey(targets.into());
        survey.omit_pending(&["new:1".to_owned(), "replaced:1".to_owned()]);
        assert_eq!(Vec::from_iter(survey.0.keys()), ["replaced:1", "typo:1"]);
    }
}
