//! Joins an existing cluster with a token that the node creates for itself.
//!
//! The node authenticates as an IAM user, so its requests are audited and an administrator can revoke the credential.
//! As in any join, the node must also prove that it has the keyfile and that it listens on the token's host.

use std::time::Duration;

use cli::output::Output;
use client::Client;
use client::join_tokens::{
    CreateJoinTokenRequest, JoinTokenStatus, ListJoinTokensRequest, ListJoinTokensResponse, RevokeJoinTokenRequest,
};
use service::JoinToken;
use state::JoinStage;
use types::NodeId;

use super::address;
use super::record::ClusterRecord;
use crate::install::args::{JoinArgs, NodeArgs};
use crate::install::join::install_only;
use crate::provision::args::ProvisionArgs;

/// How long a restarting node waits for the membership. The whole cluster may be down.
const MEMBERSHIP_TIMEOUT: Duration = Duration::from_secs(2);
const TOKEN_TTL: Duration = Duration::from_secs(600);
/// The stages in which a token can be redeemed, for the first time or again.
const REDEEMABLE: [JoinStage; 2] = [JoinStage::Unused, JoinStage::Starting];
/// The stages in which a token's node may still become a member.
const PENDING: [JoinStage; 4] = [JoinStage::Unused, JoinStage::Starting, JoinStage::CatchingUp, JoinStage::Promoting];

pub(super) struct Enrollment<'a> {
    args: &'a ProvisionArgs,
    node: &'a NodeArgs,
    output: Output,
    /// Reused after a failed attempt, because every token consumes a node ID.
    token: Option<JoinToken>,
}

impl<'a> Enrollment<'a> {
    pub(super) const fn new(args: &'a ProvisionArgs, node: &'a NodeArgs, output: Output) -> Self {
        Self { args, node, output, token: None }
    }

    /// Returns `true` only if a quorum reports that `id` is neither a member nor joining.
    pub(super) async fn was_removed(&self, record: &ClusterRecord, id: NodeId) -> bool {
        let Ok(client) = self.client(record) else { return false };
        let tokens = client.with_deadline(MEMBERSHIP_TIMEOUT).join_tokens();
        let Ok(listed) = Box::pin(tokens.list_join_tokens(ListJoinTokensRequest {})).await else { return false };
        listed.cluster_id == record.id.to_string()
            && !listed.members.iter().any(|member| member.id == id.0)
            && !listed.tokens.iter().any(|token| token.id == id.0 && is_in(token, &PENDING))
    }

    /// Writes a new node to the volume. The leader adds it once it runs.
    pub(super) async fn join(&mut self, record: &ClusterRecord) -> anyhow::Result<()> {
        let client = self.client(record)?;
        let listed = client.join_tokens().list_join_tokens(ListJoinTokensRequest {}).await?;
        anyhow::ensure!(
            listed.cluster_id == record.id.to_string(),
            "the peers are in cluster {}. Check that --peer \
            and --cluster-store refer to the same cluster",
            listed.cluster_id
        );
        let is_redeemable =
            |own: &JoinToken| listed.tokens.iter().any(|token| token.id == own.node.0 && is_in(token, &REDEEMABLE));
        let token = match self.token.take().filter(is_redeemable) {
            Some(token) => token,
            None => Box::pin(self.create_token(&client, &listed)).await?,
        };
        let args = JoinArgs::with_external_keyfile(self.node.clone(), self.args.private_keyfile.clone());
        let installed = Box::pin(install_only(&args, &token, self.output)).await;
        self.token = Some(token);
        installed
    }

    async fn create_token(&self, client: &Client, listed: &ListJoinTokensResponse) -> anyhow::Result<JoinToken> {
        let host = self.args.host();
        let tokens = client.join_tokens();
        // An unfinished join on this host belongs to a process or a volume that no longer exists.
        for token in listed.tokens.iter().filter(|token| token.hosts.first().is_some_and(|first| first == host)) {
            if is_in(token, &PENDING) {
                tokens.revoke_join_token(RevokeJoinTokenRequest { id: token.id }).await?;
            }
            let may_be_member = [JoinStage::Starting, JoinStage::CatchingUp, JoinStage::Promoting, JoinStage::Revoking];
            anyhow::ensure!(
                !is_in(token, &may_be_member),
                "the unfinished join of node {} is being canceled",
                token.id
            );
        }
        let own_address = address(host, self.node.client_port);
        let request = CreateJoinTokenRequest {
            hosts: self.args.hosts.clone(),
            ttl_seconds: Some(TOKEN_TTL.as_secs()),
            replaces: listed.members.iter().find(|member| member.client_address == own_address).map(|member| member.id),
            highest_issued_id: None,
            standby: false,
        };
        let created = tokens.create_join_token(request).await?;
        JoinToken::parse(&created.token).map_err(anyhow::Error::msg)
    }

    fn client(&self, record: &ClusterRecord) -> anyhow::Result<Client> {
        let others = self.args.peers.iter().filter(|peer| peer.as_str() != self.args.host());
        let endpoints: Vec<String> = others.map(|peer| address(peer, self.node.client_port)).collect();
        anyhow::ensure!(!endpoints.is_empty(), "it has no other node. Restore this volume from a backup");
        let builder = Client::builder().endpoints(endpoints).ca_pem(&record.ca).region(record.region.as_str());
        let builder =
            builder.access_key(record.access_key_id.as_str(), record.secret_access_key.as_str(), None::<&str>);
        Ok(builder.connect()?)
    }
}

fn is_in(token: &JoinTokenStatus, stages: &[JoinStage]) -> bool {
    stages.iter().any(|stage| token.status == stage.name())
}
