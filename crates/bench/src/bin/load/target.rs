//! The systems under test and their clients.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::SystemTime;

use anyhow::{Context, Result, bail, ensure};
use proto::secrets::v1::secrets_client::SecretsClient;
use proto::secrets::v1::{Filter, ListSecretsRequest};
use serde_json::json;
use testkit::{Cluster, SignedClient, SignedConnection, requests};
use tonic::Code;
use tonic::transport::Channel;
use uuid::Uuid;

use crate::clusters::{Clusters, NODES};
use crate::driver::{Operation, scatter};
use crate::etcd::EtcdCluster;
use crate::etcd_client::EtcdClient;

/// Number of secrets that share a name prefix.
const FAMILY_SIZE: usize = 10;
const NO_LOOKUP: &str = "lookups are measured over Conclave's gRPC only";

/// One API of one cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Frontend {
    Grpc,
    Http,
    /// HTTP with temporary session credentials.
    Session,
    Etcd,
    /// gRPC against the other build.
    OtherGrpc,
    /// HTTP against the other build.
    OtherHttp,
}

impl Frontend {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Grpc => "conclave gRPC",
            Self::Http => "conclave HTTP+SigV4",
            Self::Session => "conclave HTTP+SigV4 in a session",
            Self::Etcd => "etcd",
            Self::OtherGrpc => "other build gRPC",
            Self::OtherHttp => "other build HTTP+SigV4",
        }
    }
}

/// A frontend, its server processes and one client per concurrent request. Connections stay open between runs.
#[derive(Debug)]
pub(crate) struct Contestant {
    pub(crate) front: Frontend,
    pub(crate) pids: Vec<u32>,
    pub(crate) ways: Vec<LoadClient>,
}

impl Contestant {
    /// Creates gRPC clients for Conclave. Each uses all connections round-robin, so that the nodes get equal load.
    pub(crate) fn grpc(clusters: &Clusters, clients: usize, connections: usize) -> Result<Self> {
        let ids = clusters.conclave.ids()?;
        let channel = |number: usize| clusters.conclave.secrets(ids[number % ids.len()]);
        let channels = (0..connection_count(clients, connections)).map(channel).collect::<Result<Vec<_>>>()?;
        let way = |client| {
            LoadClient::Grpc(GrpcLoadClient { round: RoundRobin::new(&channels, client), arns: Arc::default() })
        };
        let ways = (0..clients).map(way).collect();
        Ok(Self { front: Frontend::Grpc, pids: clusters.conclave_pids()?, ways })
    }

    /// Creates HTTP/1.1 clients with SigV4 for Conclave. A connection carries one request at a time, so each client has
    /// its own.
    pub(crate) async fn http(cluster: &Cluster, pids: Vec<u32>, clients: usize) -> Result<Self> {
        let ids = cluster.ids()?;
        let mut ways = Vec::new();
        for client in 0..clients {
            let signer = cluster.signed(ids[client % ids.len()])?;
            let connection = signer.connect().await?;
            ways.push(LoadClient::Http(HttpLoadClient { signer, connection: Some(connection) }));
        }
        Ok(Self { front: Frontend::Http, pids, ways })
    }

    /// Creates HTTP clients that use session credentials, obtained with the root access key.
    pub(crate) async fn session(cluster: &Cluster, pids: Vec<u32>, clients: usize) -> Result<Self> {
        let started = cluster.signed(cluster.ids()?[0])?.sts("GetSessionToken", &[]).await?;
        let (id, secret) = (started.element("AccessKeyId")?, started.element("SecretAccessKey")?);
        let token = started.element("SessionToken")?;
        let mut contestant = Self::http(cluster, pids, clients).await?;
        for way in &mut contestant.ways {
            if let LoadClient::Http(way) = way {
                way.signer = way.signer.with_session(id, secret, token);
            }
        }
        contestant.front = Frontend::Session;
        Ok(contestant)
    }

    /// Marks this contestant as belonging to the other build.
    pub(crate) fn into_other_build(mut self) -> Self {
        self.front = if self.front == Frontend::Grpc { Frontend::OtherGrpc } else { Frontend::OtherHttp };
        self
    }

    /// Gives the gRPC clients the ARN of each secret.
    pub(crate) fn with_arns(mut self, arns: &Arc<[String]>) -> Self {
        for way in &mut self.ways {
            if let LoadClient::Grpc(way) = way {
                way.arns = arns.clone();
            }
        }
        self
    }

    /// Creates etcd clients with the same connection layout as Conclave's gRPC clients.
    pub(crate) fn etcd(cluster: &EtcdCluster, clients: usize, connections: usize) -> Result<Self> {
        let channels = (0..connection_count(clients, connections))
            .map(|number| cluster.client(number))
            .collect::<Result<Vec<_>>>()?;
        let ways = (0..clients).map(|client| LoadClient::Etcd(RoundRobin::new(&channels, client))).collect();
        Ok(Self { front: Frontend::Etcd, pids: cluster.pids(), ways })
    }
}

/// Returns the number of connections to open for `clients` clients.
fn connection_count(clients: usize, connections: usize) -> usize {
    connections.min(clients).max(NODES)
}

/// One client of a cluster.
#[derive(Debug)]
pub(crate) enum LoadClient {
    Grpc(GrpcLoadClient),
    Http(HttpLoadClient),
    Etcd(RoundRobin<EtcdClient>),
}

impl LoadClient {
    /// Creates a client with a single gRPC connection to Conclave.
    pub(crate) fn grpc(client: SecretsClient<Channel>) -> Self {
        Self::Grpc(GrpcLoadClient { round: RoundRobin::new(&[client], 0), arns: Arc::default() })
    }

    /// Creates a client with a single connection to etcd.
    pub(crate) fn etcd(client: EtcdClient) -> Self {
        Self::Etcd(RoundRobin::new(&[client], 0))
    }

    /// Sends a request and fails unless the response reports success.
    pub(crate) async fn send(&mut self, operation: Operation, secret: usize, value: &Arc<str>) -> Result<()> {
        let name = name(secret);
        match self {
            Self::Grpc(way) => way.send(operation, secret, value).await,
            Self::Http(way) => way.send(operation, &name, value).await,
            Self::Etcd(round) => match operation {
                Operation::Create | Operation::Put => Ok(round.next_connection().put(name, value.clone()).await?),
                Operation::Get => Ok(round.next_connection().get(name).await?),
                Operation::GetByArn | Operation::ListByPrefix => bail!(NO_LOOKUP),
            },
        }
    }
}

#[derive(Debug)]
pub(crate) struct RoundRobin<C> {
    connections: Vec<C>,
    next: usize,
}

impl<C: Clone> RoundRobin<C> {
    fn new(connections: &[C], first: usize) -> Self {
        Self { connections: connections.to_vec(), next: first }
    }

    fn next_connection(&mut self) -> &mut C {
        let turn = self.next % self.connections.len();
        self.next += 1;
        &mut self.connections[turn]
    }
}

#[derive(Debug)]
pub(crate) struct GrpcLoadClient {
    round: RoundRobin<SecretsClient<Channel>>,
    /// Indexed by secret number. Empty unless secrets are looked up by ARN.
    arns: Arc<[String]>,
}

impl GrpcLoadClient {
    async fn send(&mut self, operation: Operation, secret: usize, value: &str) -> Result<()> {
        let (name, client) = (name(secret), self.round.next_connection());
        match operation {
            Operation::Create => match client.create_secret(requests::create_secret(&name, &token(), value)).await {
                // An earlier attempt succeeded, but its response was lost.
                Err(status) if status.code() == Code::AlreadyExists => {}
                created => drop(created?),
            },
            Operation::Put => drop(client.put_secret_value(requests::put_secret_value(&name, &token(), value)).await?),
            Operation::Get => get(client, &name, value).await?,
            Operation::GetByArn => {
                let arn = self.arns.get(secret).context("the secret's ARN is unknown")?;
                get(client, arn, value).await?;
            }
            Operation::ListByPrefix => {
                let found = client.list_secrets(list_by_prefix(&family(secret))).await?.into_inner();
                let (first, listed) = (secret - secret % FAMILY_SIZE, found.secret_list.len());
                ensure!(found.next_token.is_none(), "a listing of {FAMILY_SIZE} secrets has a second page");
                ensure!(
                    listed == FAMILY_SIZE.min(self.arns.len() - first),
                    "unexpected number of secrets listed: {listed}"
                );
            }
        }
        Ok(())
    }
}

async fn get(client: &mut SecretsClient<Channel>, id: &str, value: &str) -> Result<()> {
    let found = client.get_secret_value(requests::secret_value(id, None)).await?.into_inner();
    ensure!(found.secret_string.as_deref().map(str::len) == Some(value.len()), "the response has the wrong value");
    Ok(())
}

/// Builds a ListSecrets request for a name prefix, in the default sort order.
fn list_by_prefix(prefix: &str) -> ListSecretsRequest {
    let filter = Filter { key: "name".to_owned(), values: vec![prefix.to_owned()] };
    ListSecretsRequest { filters: vec![filter], ..ListSecretsRequest::default() }
}

#[derive(Debug)]
pub(crate) struct HttpLoadClient {
    signer: SignedClient,
    /// `None` after a request that got no response.
    connection: Option<SignedConnection>,
}

impl HttpLoadClient {
    async fn send(&mut self, operation: Operation, name: &str, value: &str) -> Result<()> {
        let (operation, body) = match operation {
            Operation::Create => {
                ("CreateSecret", json!({"Name": name, "SecretString": value, "ClientRequestToken": token()}))
            }
            Operation::Put => {
                ("PutSecretValue", json!({"SecretId": name, "SecretString": value, "ClientRequestToken": token()}))
            }
            Operation::Get => ("GetSecretValue", json!({"SecretId": name})),
            Operation::GetByArn | Operation::ListByPrefix => bail!(NO_LOOKUP),
        };
        let request = self.signer.sign(self.signer.request(operation, &body.to_string()), SystemTime::now())?;
        let mut connection = match self.connection.take().filter(SignedConnection::is_open) {
            Some(connection) => connection,
            None => self.signer.connect().await?,
        };
        let response = connection.send(request).await?;
        self.connection = Some(connection);
        ensure!(response.status.is_success(), "{}: {}", response.status, response.body);
        Ok(())
    }
}

/// Returns a secret's name. Secrets are grouped into families, each with its own pseudorandom name prefix.
fn name(secret: usize) -> String {
    format!("{}{}", family(secret), secret % FAMILY_SIZE)
}

/// Returns the name prefix that is unique to a secret's family.
fn family(secret: usize) -> String {
    format!("bench/{:016x}/", scatter((secret / FAMILY_SIZE) as u64))
}

/// Returns the ARNs of the first `secrets` secrets, indexed by number. Fails if one is missing.
pub(crate) async fn arns(cluster: &Cluster, secrets: usize) -> Result<Arc<[String]>> {
    let mut client = cluster.secrets(cluster.ids()?[0])?;
    let mut by_name = HashMap::new();
    let mut request = ListSecretsRequest::default();
    loop {
        let page = client.list_secrets(request.clone()).await?.into_inner();
        by_name.extend(page.secret_list.into_iter().map(|secret| (secret.name, secret.arn)));
        request.next_token = page.next_token;
        if request.next_token.is_none() {
            break;
        }
    }
    let arns = (0..secrets).map(|secret| by_name.remove(&name(secret))).collect::<Option<Vec<_>>>();
    Ok(arns.context("a secret is missing from the listing")?.into())
}

/// Generates a ClientRequestToken, as the SDKs do.
fn token() -> String {
    Uuid::new_v4().to_string()
}
