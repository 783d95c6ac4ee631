//! A scripted mock node that serves gRPC over real TLS.

use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};

use futures_util::stream::poll_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use hyper_util::service::TowerToHyperService;
use proto::cluster::v1 as cluster_pb;
use proto::cluster::v1::cluster_server::{Cluster, ClusterServer};
use proto::prost_types::Timestamp;
use proto::secrets::v1 as pb;
use proto::secrets::v1::secrets_server::{Secrets, SecretsServer};
use proto::{REGION_METADATA, to_wire_error};
use rustls::pki_types::CertificateDer;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tonic::service::Routes;
use tonic::{Code, Request, Response, Status};
use types::ErrorCode;
use types::consistency::CONSISTENCY_HEADER;
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate};

use crate::pki::Pki;

pub(crate) const ARN: &str = "arn:aws:secretsmanager:us-east-1:123456789012:secret:prod/db-AbCdEf";
pub(crate) const CREATED: Timestamp = Timestamp { seconds: 1_727_176_691, nanos: 830_000_000 };

/// Returns an address that nothing listens on. The port stays bound, so that no other test can listen on it.
pub(crate) fn dead_address() -> SocketAddr {
    static TAKEN: Mutex<Vec<TcpSocket>> = Mutex::new(Vec::new());
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
    let address = socket.local_addr().unwrap();
    TAKEN.lock().unwrap().push(socket);
    address
}

/// A proxy that can silently drop all traffic to a node, as a firewall or a suspended process would.
pub(crate) struct BlackholeProxy {
    pub(crate) address: SocketAddr,
    cut: watch::Sender<bool>,
    _task: JoinSet<()>,
}

impl BlackholeProxy {
    pub(crate) async fn to(node: &Node) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let address = listener.local_addr().unwrap();
        let node = node.address;
        let cut = watch::Sender::new(false);
        let subscriber = cut.subscribe();
        let mut task = JoinSet::new();
        task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((mut near, _)) = listener.accept().await {
                let mut cut = subscriber.clone();
                connections.spawn(async move {
                    let mut far = TcpStream::connect(node).await.unwrap();
                    let is_cut = async { cut.wait_for(|cut| *cut).await.map(drop) };
                    tokio::select! {
                        biased;
                        _ = is_cut => std::future::pending().await,
                        _ = copy_bidirectional(&mut near, &mut far) => {}
                    }
                });
            }
        });
        Self { address, cut, _task: task }
    }

    pub(crate) fn cut(&self) {
        self.cut.send_replace(true);
    }
}

/// A node's scripted reaction to a call.
#[derive(Clone, Debug)]
pub(crate) enum Reaction {
    /// Return a Conclave error.
    Error(ErrorCode),
    /// Return a gRPC status without details.
    Bare(Code),
    /// Never respond.
    Hang,
    /// Simulate a crash.
    Crash,
}

/// A mock node that plays its scripted reactions in order, then responds normally.
pub(crate) struct Node {
    pub(crate) address: SocketAddr,
    script: Script,
    watches: tokio::sync::Mutex<mpsc::UnboundedReceiver<ServedWatch>>,
    _tasks: JoinSet<()>,
}

/// The server side of a watch, which stays open until `event_sender` is dropped.
pub(crate) struct ServedWatch {
    pub(crate) request: pb::WatchSecretsRequest,
    pub(crate) event_sender: mpsc::UnboundedSender<Result<pb::WatchSecretsResponse, Status>>,
}

#[derive(Clone)]
struct Script {
    left: Arc<Mutex<VecDeque<Reaction>>>,
    calls: Arc<Mutex<Vec<Call>>>,
    /// The URI in each connection's client certificate.
    callers: Arc<Mutex<Vec<String>>>,
    watches: mpsc::UnboundedSender<ServedWatch>,
    alive: watch::Sender<bool>,
}

/// A call that a node received.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Call {
    pub(crate) region: Option<String>,
    pub(crate) consistency: Option<String>,
    pub(crate) token: String,
    pub(crate) value: Option<String>,
}

impl Node {
    pub(crate) async fn start(pki: &Pki, script: impl IntoIterator<Item = Reaction>) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let address = listener.local_addr().unwrap();
        let acceptor = TlsAcceptor::from(Arc::new(pki.server_config()));
        let (begin_watch, watches) = mpsc::unbounded_channel();
        let script = Script {
            watches: begin_watch,
            callers: Arc::default(),
            left: Arc::new(Mutex::new(script.into_iter().collect())),
            calls: Arc::default(),
            alive: watch::Sender::new(true),
        };
        let routes = Routes::new(SecretsServer::new(script.clone()))
            .add_service(ClusterServer::new(script.clone()))
            .into_axum_router();
        let mut alive = script.alive.subscribe();
        let callers = script.callers.clone();
        let mut tasks = JoinSet::new();
        tasks.spawn(async move {
            let mut connections = JoinSet::new();
            loop {
                let socket = tokio::select! {
                    _ = alive.wait_for(|alive| !alive) => break,
                    accepted = listener.accept() => accepted.unwrap().0,
                };
                let acceptor = acceptor.clone();
                let routes = routes.clone();
                let callers = callers.clone();
                connections.spawn(async move {
                    let Ok(stream) = acceptor.accept(socket).await else { return };
                    let chain = stream.get_ref().1.peer_certificates().unwrap();
                    // Like a real node, reject a certificate without a URI.
                    let Some(caller) = uri(&chain[0]) else { return };
                    callers.lock().unwrap().push(caller);
                    let http = auto::Builder::new(TokioExecutor::new());
                    let _ended = http.serve_connection(TokioIo::new(stream), TowerToHyperService::new(routes)).await;
                });
            }
        });
        Self { address, script, watches: tokio::sync::Mutex::new(watches), _tasks: tasks }
    }

    /// Appends a reaction to the script.
    pub(crate) fn push_reaction(&self, reaction: Reaction) {
        self.script.left.lock().unwrap().push_back(reaction);
    }

    /// Returns the URI in each connection's client certificate.
    pub(crate) fn callers(&self) -> Vec<String> {
        self.script.callers.lock().unwrap().clone()
    }

    /// Waits for the next watch on this node.
    pub(crate) async fn next_watch(&self) -> ServedWatch {
        self.watches.lock().await.recv().await.unwrap()
    }

    pub(crate) fn calls(&self) -> Vec<Call> {
        self.script.calls.lock().unwrap().clone()
    }
}

impl Script {
    async fn next<M>(&self, request: &Request<M>, call: Call) -> Result<(), Status> {
        let metadata = |name| request.metadata().get(name).map(|value| value.to_str().unwrap().to_owned());
        let region = metadata(REGION_METADATA);
        let consistency = metadata(CONSISTENCY_HEADER);
        let id = {
            let mut calls = self.calls.lock().unwrap();
            calls.push(Call { region, consistency, ..call });
            format!("request-{}", calls.len())
        };
        let reaction = self.left.lock().unwrap().pop_front();
        match reaction {
            None => Ok(()),
            Some(Reaction::Error(code)) => Err(to_wire_error(&code.into(), &id)),
            Some(Reaction::Bare(code)) => Err(Status::new(code, "not from the cluster")),
            Some(Reaction::Hang) => std::future::pending().await,
            Some(Reaction::Crash) => {
                self.alive.send_replace(false);
                std::future::pending().await
            }
        }
    }
}

fn uri(certificate: &CertificateDer<'_>) -> Option<String> {
    let (_, certificate) = X509Certificate::from_der(certificate).unwrap();
    let names = certificate.subject_alternative_name().unwrap()?;
    names.value.general_names.iter().find_map(|name| match name {
        GeneralName::URI(uri) => Some((*uri).to_owned()),
        _ => None,
    })
}

fn in_sync(region: String, status_message: String) -> pb::ReplicationStatus {
    pb::ReplicationStatus {
        region,
        kms_key_id: "alias/aws/secretsmanager".to_owned(),
        status: "InSync".to_owned(),
        status_message,
        last_accessed_date: Some(Timestamp { seconds: 1_727_136_000, nanos: 0 }),
    }
}

#[tonic::async_trait]
impl Secrets for Script {
    type WatchSecretsStream = tonic::codegen::BoxStream<pb::WatchSecretsResponse>;

    async fn watch_secrets(
        &self,
        request: Request<pb::WatchSecretsRequest>,
    ) -> Result<Response<Self::WatchSecretsStream>, Status> {
        self.next(&request, Call::default()).await?;
        let (event_sender, mut event_receiver) = mpsc::unbounded_channel();
        self.watches.send(ServedWatch { request: request.into_inner(), event_sender }).unwrap();
        Ok(Response::new(Box::pin(poll_fn(move |cx| event_receiver.poll_recv(cx)))))
    }

    async fn rotate_secret(
        &self,
        request: Request<pb::RotateSecretRequest>,
    ) -> Result<Response<pb::RotateSecretResponse>, Status> {
        self.next(&request, Call::default()).await?;
        let pb::RotateSecretRequest { secret_id: name, client_request_token, .. } = request.into_inner();
        let version_id = Some(client_request_token);
        Ok(Response::new(pb::RotateSecretResponse { arn: ARN.to_owned(), name, version_id, applied_index: 7 }))
    }

    async fn cancel_rotate_secret(
        &self,
        request: Request<pb::CancelRotateSecretRequest>,
    ) -> Result<Response<pb::CancelRotateSecretResponse>, Status> {
        self.next(&request, Call::default()).await?;
        let arn = ARN.to_owned();
        let name = request.into_inner().secret_id;
        Ok(Response::new(pb::CancelRotateSecretResponse { arn, name, version_id: None, applied_index: 7 }))
    }

    async fn replicate_secret_to_regions(
        &self,
        request: Request<pb::ReplicateSecretToRegionsRequest>,
    ) -> Result<Response<pb::ReplicateSecretToRegionsResponse>, Status> {
        self.next(&request, Call::default()).await?;
        let pb::ReplicateSecretToRegionsRequest {
            secret_id, add_replica_regions, force_overwrite_replica_secret, ..
        } = request.into_inner();
        let status =
            |to: pb::ReplicaRegion| in_sync(to.region, format!("{secret_id} {force_overwrite_replica_secret}"));
        let replication_status = add_replica_regions.into_iter().map(status).collect();
        let response =
            pb::ReplicateSecretToRegionsResponse { arn: ARN.to_owned(), replication_status, applied_index: 7 };
        Ok(Response::new(response))
    }

    async fn remove_regions_from_replication(
        &self,
        request: Request<pb::RemoveRegionsFromReplicationRequest>,
    ) -> Result<Response<pb::RemoveRegionsFromReplicationResponse>, Status> {
        self.next(&request, Call::default()).await?;
        let left = |region| in_sync(format!("not {region}"), String::new());
        let replication_status = request.into_inner().remove_replica_regions.into_iter().map(left).collect();
        let response =
            pb::RemoveRegionsFromReplicationResponse { arn: ARN.to_owned(), replication_status, applied_index: 7 };
        Ok(Response::new(response))
    }

    async fn stop_replication_to_replica(
        &self,
        request: Request<pb::StopReplicationToReplicaRequest>,
    ) -> Result<Response<pb::StopReplicationToReplicaResponse>, Status> {
        self.next(&request, Call::default()).await?;
        let response = pb::StopReplicationToReplicaResponse { arn: request.into_inner().secret_id, applied_index: 7 };
        Ok(Response::new(response))
    }

    async fn associate_cross_account_replica(
        &self,
        request: Request<pb::AssociateCrossAccountReplicaRequest>,
    ) -> Result<Response<pb::AssociateCrossAccountReplicaResponse>, Status> {
        self.next(&request, Call::default()).await?;
        let response =
            pb::AssociateCrossAccountReplicaResponse { arn: ARN.to_owned(), applied_index: 7, ..Default::default() };
        Ok(Response::new(response))
    }

    async fn disassociate_cross_account_replica(
        &self,
        request: Request<pb::DisassociateCrossAccountReplicaRequest>,
    ) -> Result<Response<pb::DisassociateCrossAccountReplicaResponse>, Status> {
        self.next(&request, Call::default()).await?;
        let response =
            pb::DisassociateCrossAccountReplicaResponse { arn: ARN.to_owned(), applied_index: 7, ..Default::default() };
        Ok(Response::new(response))
    }

    async fn put_resource_policy(
        &self,
        request: Request<pb::PutResourcePolicyRequest>,
    ) -> Result<Response<pb::PutResourcePolicyResponse>, Status> {
        self.next(&request, Call::default()).await?;
        let arn = ARN.to_owned();
        let name = request.into_inner().secret_id;
        let policy_name = "default".to_owned();
        Ok(Response::new(pb::PutResourcePolicyResponse { arn, name, policy_name, applied_index: 7 }))
    }

    async fn get_resource_policy(
        &self,
        request: Request<pb::GetResourcePolicyRequest>,
    ) -> Result<Response<pb::GetResourcePolicyResponse>, Status> {
        self.next(&request, Call::default()).await?;
        Ok(Response::new(pb::GetResourcePolicyResponse {
            arn: ARN.to_owned(),
            name: "prod/db".to_owned(),
            resource_policy: (request.get_ref().secret_id != "bare").then(|| "{ }".to_owned()),
            policy_name: "default".to_owned(),
            applied_index: 7,
        }))
    }

    async fn delete_resource_policy(
        &self,
        request: Request<pb::DeleteResourcePolicyRequest>,
    ) -> Result<Response<pb::DeleteResourcePolicyResponse>, Status> {
        self.next(&request, Call::default()).await?;
        let arn = ARN.to_owned();
        let name = request.into_inner().secret_id;
        let policy_name = "default".to_owned();
        Ok(Response::new(pb::DeleteResourcePolicyResponse { arn, name, policy_name, applied_index: 7 }))
    }

    async fn validate_resource_policy(
        &self,
        request: Request<pb::ValidateResourcePolicyRequest>,
    ) -> Result<Response<pb::ValidateResourcePolicyResponse>, Status> {
        self.next(&request, Call::default()).await?;
        let pb::ValidateResourcePolicyRequest { secret_id, resource_policy } = request.into_inner();
        let finding = |check_name| pb::ValidationError { check_name, error_message: resource_policy.clone() };
        Ok(Response::new(pb::ValidateResourcePolicyResponse {
            policy_validation_passed: secret_id.is_none(),
            validation_errors: secret_id.map(finding).into_iter().collect(),
            applied_index: 7,
        }))
    }

    async fn list_resource_policies(
        &self,
        request: Request<pb::ListResourcePoliciesRequest>,
    ) -> Result<Response<pb::ListResourcePoliciesResponse>, Status> {
        self.next(&request, Call::default()).await?;
        let policy = pb::ResourcePolicySummary { policy_name: "default".to_owned() };
        Ok(Response::new(pb::ListResourcePoliciesResponse { resource_policies: vec![policy], ..Default::default() }))
    }

    async fn batch_get_secret_value(
        &self,
        request: Request<pb::BatchGetSecretValueRequest>,
    ) -> Result<Response<pb::BatchGetSecretValueResponse>, Status> {
        self.next(&request, Call::default()).await?;
        let mut response = pb::BatchGetSecretValueResponse { applied_index: 7, ..Default::default() };
        for secret_id in &request.get_ref().secret_id_list {
            if secret_id == "nothing" {
                let error_code = "ResourceNotFoundException".to_owned();
                let message = "It is not there.".to_owned();
                response.errors.push(pb::BatchError {
                    secret_id: secret_id.clone(),
                    error_code,
                    message,
                    reason: None,
                });
                continue;
            }
            let mut value = pb::GetSecretValueResponse::default();
            value.name.clone_from(secret_id);
            value.secret_string = Some("hunter2".to_owned());
            value.created_date = Some(CREATED);
            response.secret_values.push(value);
        }
        Ok(Response::new(response))
    }

    async fn create_secret(
        &self,
        request: Request<pb::CreateSecretRequest>,
    ) -> Result<Response<pb::CreateSecretResponse>, Status> {
        let message = request.get_ref();
        let call = Call {
            token: message.client_request_token.clone(),
            value: message.secret_string.clone(),
            ..Call::default()
        };
        self.next(&request, call).await?;
        Ok(Response::new(pb::CreateSecretResponse {
            arn: ARN.to_owned(),
            name: request.get_ref().name.clone(),
            version_id: Some(request.get_ref().client_request_token.clone()),
            replication_status: Vec::new(),
            applied_index: 7,
        }))
    }

    async fn get_secret_value(
        &self,
        request: Request<pb::GetSecretValueRequest>,
    ) -> Result<Response<pb::GetSecretValueResponse>, Status> {
        self.next(&request, Call::default()).await?;
        let mut response = pb::GetSecretValueResponse::default();
        response.arn = ARN.to_owned();
        response.name = request.get_ref().secret_id.clone();
        response.version_id = request.get_ref().version_id.clone().unwrap_or_default();
        response.version_stages = vec![request.get_ref().version_stage.clone().unwrap_or("AWSCURRENT".to_owned())];
        response.secret_string = Some("hunter2".to_owned());
        response.created_date = Some(CREATED);
        response.applied_index = 7;
        Ok(Response::new(response))
    }

    async fn put_secret_value(
        &self,
        request: Request<pb::PutSecretValueRequest>,
    ) -> Result<Response<pb::PutSecretValueResponse>, Status> {
        let message = request.get_ref();
        let call = Call {
            token: message.client_request_token.clone(),
            value: message.secret_string.clone(),
            ..Call::default()
        };
        self.next(&request, call).await?;
        let message = request.get_ref();
        let stages = message.version_stages.clone().map(|stages| stages.stages);
        Ok(Response::new(pb::PutSecretValueResponse {
            arn: ARN.to_owned(),
            name: message.secret_id.clone(),
            version_id: message.client_request_token.clone(),
            version_stages: stages.unwrap_or(vec!["AWSCURRENT".to_owned()]),
            applied_index: 7,
        }))
    }

    async fn describe_secret(
        &self,
        request: Request<pb::DescribeSecretRequest>,
    ) -> Result<Response<pb::DescribeSecretResponse>, Status> {
        self.next(&request, Call::default()).await?;
        let secret = (request.get_ref().secret_id != "nothing").then(|| entry(&request.get_ref().secret_id));
        Ok(Response::new(pb::DescribeSecretResponse { secret, applied_index: 7 }))
    }

    async fn list_secrets(
        &self,
        request: Request<pb::ListSecretsRequest>,
    ) -> Result<Response<pb::ListSecretsResponse>, Status> {
        self.next(&request, Call::default()).await?;
        let pb::ListSecretsRequest { filters, next_token, .. } = request.get_ref();
        // A numeric token is the number of remaining pages.
        let left = next_token.as_ref().and_then(|token| token.parse::<u32>().ok());
        Ok(Response::new(pb::ListSecretsResponse {
            secret_list: filters.iter().map(|filter| entry(&filter.values.join("+"))).collect(),
            next_token: match left {
                Some(left) => left.checked_sub(1).map(|left| left.to_string()),
                None => next_token.clone(),
            },
            applied_index: 7,
        }))
    }

    async fn delete_secret(
        &self,
        request: Request<pb::DeleteSecretRequest>,
    ) -> Result<Response<pb::DeleteSecretResponse>, Status> {
        self.next(&request, Call::default()).await?;
        Ok(Response::new(pb::DeleteSecretResponse {
            arn: ARN.to_owned(),
            name: format!("{:?}", request.get_ref().force_delete_without_recovery),
            deletion_date: Some(CREATED),
            dependents: Vec::new(),
            applied_index: 7,
        }))
    }

    async fn update_secret(
        &self,
        request: Request<pb::UpdateSecretRequest>,
    ) -> Result<Response<pb::UpdateSecretResponse>, Status> {
        let message = request.get_ref();
        let call = Call {
            token: message.client_request_token.clone(),
            value: message.secret_string.clone(),
            ..Call::default()
        };
        self.next(&request, call).await?;
        let message = request.get_ref();
        Ok(Response::new(pb::UpdateSecretResponse {
            arn: ARN.to_owned(),
            name: format!("{} {:?} {:?}", message.secret_id, message.description, message.kms_key_id),
            version_id: message.secret_string.as_ref().map(|_| message.client_request_token.clone()),
            applied_index: 7,
        }))
    }

    async fn update_secret_version_stage(
        &self,
        request: Request<pb::UpdateSecretVersionStageRequest>,
    ) -> Result<Response<pb::UpdateSecretVersionStageResponse>, Status> {
        self.next(&request, Call::default()).await?;
        let pb::UpdateSecretVersionStageRequest {
            secret_id,
            version_stage,
            remove_from_version_id,
            move_to_version_id,
            ..
        } = request.into_inner();
        Ok(Response::new(pb::UpdateSecretVersionStageResponse {
            arn: ARN.to_owned(),
            name: format!("{secret_id} {version_stage} {remove_from_version_id:?} {move_to_version_id:?}"),
            applied_index: 7,
        }))
    }

    async fn list_secret_version_ids(
        &self,
        request: Request<pb::ListSecretVersionIdsRequest>,
    ) -> Result<Response<pb::ListSecretVersionIdsResponse>, Status> {
        self.next(&request, Call::default()).await?;
        let message = request.into_inner();
        let stages = if message.include_deprecated { vec![] } else { vec!["AWSCURRENT".to_owned()] };
        Ok(Response::new(pb::ListSecretVersionIdsResponse {
            arn: ARN.to_owned(),
            name: message.secret_id,
            versions: vec![pb::VersionEntry {
                version_id: format!("{:?}", message.max_results),
                version_stages: stages,
                created_date: Some(CREATED),
                last_accessed_date: None,
                kms_key_ids: vec!["DefaultEncryptionKey".to_owned()],
            }],
            next_token: message.next_token,
            applied_index: 7,
        }))
    }

    async fn restore_secret(
        &self,
        request: Request<pb::RestoreSecretRequest>,
    ) -> Result<Response<pb::RestoreSecretResponse>, Status> {
        self.next(&request, Call::default()).await?;
        let name = request.into_inner().secret_id;
        Ok(Response::new(pb::RestoreSecretResponse { arn: ARN.to_owned(), name, applied_index: 7 }))
    }

    async fn tag_resource(
        &self,
        request: Request<pb::TagResourceRequest>,
    ) -> Result<Response<pb::TagResourceResponse>, Status> {
        self.next(&request, Call::default()).await?;
        Ok(Response::new(pb::TagResourceResponse { applied_index: request.get_ref().tags.len() as u64 }))
    }

    async fn untag_resource(
        &self,
        request: Request<pb::UntagResourceRequest>,
    ) -> Result<Response<pb::UntagResourceResponse>, Status> {
        self.next(&request, Call::default()).await?;
        Ok(Response::new(pb::UntagResourceResponse { applied_index: request.get_ref().tag_keys.len() as u64 }))
    }

    async fn get_random_password(
        &self,
        request: Request<pb::GetRandomPasswordRequest>,
    ) -> Result<Response<pb::GetRandomPasswordResponse>, Status> {
        self.next(&request, Call::default()).await?;
        let random_password = format!("{:?}", request.get_ref());
        Ok(Response::new(pb::GetRandomPasswordResponse { random_password, applied_index: 7 }))
    }
}

fn entry(name: &str) -> pb::SecretEntry {
    pb::SecretEntry {
        arn: ARN.to_owned(),
        name: name.to_owned(),
        tags: Some(pb::Tags { tags: vec![pb::Tag { key: "team".to_owned(), value: "pay".to_owned() }] }),
        created_date: Some(CREATED),
        last_changed_date: Some(CREATED),
        ..pb::SecretEntry::default()
    }
}

fn quota(name: &str, value: u64) -> cluster_pb::Quota {
    let name = name.to_owned();
    let description = "Things.".to_owned();
    cluster_pb::Quota { name, description, value, default_value: 4, lowest: 1, highest: 9, used: Some(3) }
}

#[tonic::async_trait]
impl Cluster for Script {
    async fn status(
        &self,
        request: Request<cluster_pb::StatusRequest>,
    ) -> Result<Response<cluster_pb::StatusResponse>, Status> {
        self.next(&request, Call::default()).await?;
        let facts = cluster_pb::NodeFacts { role: 99, term: 3, leader: Some(1), ..Default::default() };
        let node =
            |id, facts| cluster_pb::NodeStatus { id, address: format!("host-{id}:7401"), facts, ..Default::default() };
        let nodes = vec![node(1, Some(facts)), node(2, None)];
        let cluster_id = "c".to_owned();
        Ok(Response::new(cluster_pb::StatusResponse {
            cluster_id,
            nodes,
            held: true,
            drill: false,
            history_conflict: false,
            backups: None,
        }))
    }

    async fn checkpoint(
        &self,
        request: Request<cluster_pb::CheckpointRequest>,
    ) -> Result<Response<cluster_pb::CheckpointResponse>, Status> {
        use cluster_pb::node_checkpoint::Result;
        self.next(&request, Call::default()).await?;
        let node = |id, result| cluster_pb::NodeCheckpoint { id, result: Some(result) };
        let nodes = vec![node(1, Result::Checkpoint(7)), node(2, Result::Error("not reached".to_owned()))];
        Ok(Response::new(cluster_pb::CheckpointResponse { nodes }))
    }

    async fn digest(
        &self,
        request: Request<cluster_pb::DigestRequest>,
    ) -> Result<Response<cluster_pb::DigestResponse>, Status> {
        use cluster_pb::node_digest::Result;
        self.next(&request, Call::default()).await?;
        let node = |id, result| cluster_pb::NodeDigest { id, result: Some(result) };
        let state = cluster_pb::StateDigest { applied: 7, digest: vec![1; 32] };
        let nodes = vec![node(1, Result::State(state)), node(2, Result::Error("not reached".to_owned()))];
        Ok(Response::new(cluster_pb::DigestResponse { nodes }))
    }

    async fn verify_trail(
        &self,
        request: Request<cluster_pb::VerifyTrailRequest>,
    ) -> Result<Response<cluster_pb::VerifyTrailResponse>, Status> {
        self.next(&request, Call::default()).await?;
        let fault = cluster_pb::TrailFault { sequence: 7, after_ms: 9, what: "records are missing".to_owned() };
        let chain = cluster_pb::TrailChain { node: 2, first: 3, last: 6, anchors: 1, fault: Some(fault) };
        let whole = cluster_pb::NodeTrail { id: 1, chains: vec![chain], error: String::new() };
        let silent = cluster_pb::NodeTrail { id: 2, chains: Vec::new(), error: "not reached".to_owned() };
        let (node, next_token) = match request.into_inner().next_token {
            None => (silent, Some("more".to_owned())),
            Some(_) => (whole, None),
        };
        Ok(Response::new(cluster_pb::VerifyTrailResponse { nodes: vec![node], next_token, ..Default::default() }))
    }

    async fn list_trail_anchors(
        &self,
        request: Request<cluster_pb::ListTrailAnchorsRequest>,
    ) -> Result<Response<cluster_pb::ListTrailAnchorsResponse>, Status> {
        self.next(&request, Call::default()).await?;
        Ok(Response::new(cluster_pb::ListTrailAnchorsResponse { lines: vec!["anchor".to_owned()] }))
    }

    async fn add_node(
        &self,
        request: Request<cluster_pb::AddNodeRequest>,
    ) -> Result<Response<cluster_pb::AddNodeResponse>, Status> {
        self.next(&request, Call::default()).await?;
        Ok(Response::new(cluster_pb::AddNodeResponse { voters: vec![1, request.get_ref().id] }))
    }

    async fn remove_node(
        &self,
        request: Request<cluster_pb::RemoveNodeRequest>,
    ) -> Result<Response<cluster_pb::RemoveNodeResponse>, Status> {
        self.next(&request, Call::default()).await?;
        Ok(Response::new(cluster_pb::RemoveNodeResponse { voters: vec![1] }))
    }

    async fn set_voters(
        &self,
        request: Request<cluster_pb::SetVotersRequest>,
    ) -> Result<Response<cluster_pb::SetVotersResponse>, Status> {
        self.next(&request, Call::default()).await?;
        let voters = request.get_ref().voters.iter().map(|voter| voter.id).collect();
        Ok(Response::new(cluster_pb::SetVotersResponse { voters }))
    }

    async fn transfer_leader(
        &self,
        request: Request<cluster_pb::TransferLeaderRequest>,
    ) -> Result<Response<cluster_pb::TransferLeaderResponse>, Status> {
        self.next(&request, Call::default()).await?;
        Ok(Response::new(cluster_pb::TransferLeaderResponse { leader: request.get_ref().id.unwrap_or(3) }))
    }

    async fn upgrade_status(
        &self,
        request: Request<cluster_pb::UpgradeStatusRequest>,
    ) -> Result<Response<cluster_pb::UpgradeStatusResponse>, Status> {
        use cluster_pb::node_levels::Result;
        self.next(&request, Call::default()).await?;
        let levels = cluster_pb::KnownLevels { version: "0.9.1".to_owned(), oldest: 1, newest: 3, in_files: 2 };
        let node = |id, result| cluster_pb::NodeLevels { id, result: Some(result) };
        let nodes = vec![node(1, Result::Levels(levels)), node(2, Result::Error("not reached".to_owned()))];
        Ok(Response::new(cluster_pb::UpgradeStatusResponse { level: 2, held: false, rises_in_ms: Some(3_000), nodes }))
    }

    async fn hold_upgrade(
        &self,
        request: Request<cluster_pb::HoldUpgradeRequest>,
    ) -> Result<Response<cluster_pb::UpgradeStatusResponse>, Status> {
        self.next(&request, Call::default()).await?;
        Ok(Response::new(cluster_pb::UpgradeStatusResponse { level: 2, held: true, ..Default::default() }))
    }

    async fn finalize_upgrade(
        &self,
        request: Request<cluster_pb::FinalizeUpgradeRequest>,
    ) -> Result<Response<cluster_pb::UpgradeStatusResponse>, Status> {
        self.next(&request, Call::default()).await?;
        Ok(Response::new(cluster_pb::UpgradeStatusResponse { level: 3, ..Default::default() }))
    }

    async fn revert_upgrade(
        &self,
        request: Request<cluster_pb::RevertUpgradeRequest>,
    ) -> Result<Response<cluster_pb::UpgradeStatusResponse>, Status> {
        self.next(&request, Call::default()).await?;
        let level = request.get_ref().level - 1;
        Ok(Response::new(cluster_pb::UpgradeStatusResponse { level, held: true, ..Default::default() }))
    }

    async fn describe_hold(
        &self,
        request: Request<cluster_pb::DescribeHoldRequest>,
    ) -> Result<Response<cluster_pb::DescribeHoldResponse>, Status> {
        self.next(&request, Call::default()).await?;
        let due = vec![cluster_pb::DueDeletion { kind: "key".to_owned(), name: "k".to_owned(), due_ms: 9 }];
        let waits = cluster_pb::DescribeHoldResponse { held: true, epoch: 2, due, due_count: 5, ..Default::default() };
        Ok(Response::new(waits))
    }

    async fn try_rotations(
        &self,
        request: Request<cluster_pb::TryRotationsRequest>,
    ) -> Result<Response<cluster_pb::TryRotationsResponse>, Status> {
        self.next(&request, Call::default()).await?;
        let from = request.get_ref().from;
        let failures = vec![cluster_pb::FailedTrial {
            secret: format!("arn-{from}"),
            why: "no".to_owned(),
            password_rejected: from > 0,
        }];
        let next = (from == 0).then_some(17);
        Ok(Response::new(cluster_pb::TryRotationsResponse { tried: 2, failures, next, ..Default::default() }))
    }

    async fn resume(
        &self,
        request: Request<cluster_pb::ResumeRequest>,
    ) -> Result<Response<cluster_pb::DescribeHoldResponse>, Status> {
        self.next(&request, Call::default()).await?;
        let cluster_pb::ResumeRequest { epoch, rotate } = request.into_inner();
        let rotating = rotate.len() as u64;
        Ok(Response::new(cluster_pb::DescribeHoldResponse { epoch, rotating, ..Default::default() }))
    }

    async fn list_certificates(
        &self,
        request: Request<cluster_pb::ListCertificatesRequest>,
    ) -> Result<Response<cluster_pb::ListCertificatesResponse>, Status> {
        self.next(&request, Call::default()).await?;
        let certificate = cluster_pb::NodeCertificate {
            node: 2,
            kind: "server".to_owned(),
            ends_ms: 9,
            renews_ms: Some(6),
            path: "server.pem".to_owned(),
        };
        let authority = cluster_pb::AuthorityStatus {
            authority: "node".to_owned(),
            number: 2,
            certificate: "new".to_owned(),
            former: Some("old".to_owned()),
            waits_for: vec![3],
        };
        let client = cluster_pb::EndingClient { name: "spiffe://corp/billing".to_owned(), ends_ms: 7 };
        Ok(Response::new(cluster_pb::ListCertificatesResponse {
            certificates: vec![certificate],
            authorities: vec![authority],
            clients: vec![client],
            client_authorities: Vec::new(),
            applied_index: 5,
        }))
    }

    async fn set_authority(
        &self,
        request: Request<cluster_pb::SetAuthorityRequest>,
    ) -> Result<Response<cluster_pb::SetAuthorityResponse>, Status> {
        self.next(&request, Call::default()).await?;
        let given = request.get_ref();
        assert_eq!((given.authority.as_str(), given.certificate.as_str()), ("node", "certificate"));
        assert_eq!(given.private_key, b"key");
        Ok(Response::new(cluster_pb::SetAuthorityResponse::default()))
    }

    async fn drop_authority(
        &self,
        request: Request<cluster_pb::DropAuthorityRequest>,
    ) -> Result<Response<cluster_pb::DropAuthorityResponse>, Status> {
        self.next(&request, Call::default()).await?;
        assert_eq!(request.get_ref().authority, "server");
        Ok(Response::new(cluster_pb::DropAuthorityResponse::default()))
    }

    async fn set_client_authority(
        &self,
        request: Request<cluster_pb::SetClientAuthorityRequest>,
    ) -> Result<Response<cluster_pb::SetClientAuthorityResponse>, Status> {
        self.next(&request, Call::default()).await?;
        assert_eq!(
            *request.get_ref(),
            cluster_pb::SetClientAuthorityRequest { certificate: "ca".to_owned(), trusted: true }
        );
        Ok(Response::new(cluster_pb::SetClientAuthorityResponse::default()))
    }

    async fn shred_status(
        &self,
        request: Request<cluster_pb::ShredStatusRequest>,
    ) -> Result<Response<cluster_pb::ShredStatusResponse>, Status> {
        self.next(&request, Call::default()).await?;
        let key_id = request.get_ref().key_id.clone();
        let gone = Some(request.get_ref().compact);
        Ok(Response::new(cluster_pb::ShredStatusResponse { key_id, gone, ..Default::default() }))
    }

    async fn list_quotas(
        &self,
        request: Request<cluster_pb::ListQuotasRequest>,
    ) -> Result<Response<cluster_pb::ListQuotasResponse>, Status> {
        self.next(&request, Call::default()).await?;
        Ok(Response::new(cluster_pb::ListQuotasResponse { quotas: vec![quota("a-quota", 5)], applied_index: 8 }))
    }

    async fn repair_time(
        &self,
        request: Request<cluster_pb::RepairTimeRequest>,
    ) -> Result<Response<cluster_pb::RepairTimeResponse>, Status> {
        self.next(&request, Call::default()).await?;
        Ok(Response::new(cluster_pb::RepairTimeResponse { moved_back_ms: 7_000 }))
    }

    async fn set_quota(
        &self,
        request: Request<cluster_pb::SetQuotaRequest>,
    ) -> Result<Response<cluster_pb::SetQuotaResponse>, Status> {
        self.next(&request, Call::default()).await?;
        let cluster_pb::SetQuotaRequest { name, value } = request.get_ref();
        Ok(Response::new(cluster_pb::SetQuotaResponse { quota: Some(quota(name, *value)), applied_index: 9 }))
    }
}
