//! The secrets, roles and identity provider that the clients share.

use std::convert::Infallible;
use std::fs;
use std::future::ready;
use std::sync::Arc;

use anyhow::{Context, Result};
use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use client::Client;
use jiff::Timestamp;
use proto::Method;
use proto::identity::v1::{
    AssumeRoleWithWebIdentityRequest, AssumeRoleWithWebIdentityResponse, CreateOidcProviderRequest,
    CreateOidcProviderResponse, RevokeRoleSessionsRequest,
};
use serde_json::json;
use tokio_rustls::rustls::client::Resumption;

use super::FleetArgs;
use super::failures::Failures;
use crate::load::clients::grpc::{Call, GrpcConnection, decode};
use crate::load::clients::{Credentials, Operation, Target, etcd};
use crate::load::dataset::{Dataset, FAMILY_SIZE, Sequence};
use crate::load::driver::Driver;
use crate::load::systems::{Api, Conclave, NODES, System};

const SECRETS: usize = 5_000;
const VALUE_BYTES: usize = 256;
const ROLES: usize = 200;
/// The cluster stores this issuer's keys, and never contacts it.
const ISSUER: &str = "kubernetes.invalid";
const AUDIENCE: &str = "conclave";
const TOKEN_SECONDS: i64 = 3_600;
/// The region in the credential scope of every gRPC call.
const SIGNING_REGION: &str = "us-east-1";

pub(super) struct Site {
    /// The nodes, with the clients' TLS settings.
    pub(super) clients: Target,
    /// The nodes, with an administrator's certificate.
    pub(super) operator: Target,
    pub(super) dataset: Dataset,
    pub(super) failures: Failures,
    pub(super) uses_boto3: bool,
    /// `None` for etcd.
    pub(super) provider: Option<Provider>,
}

impl Site {
    pub(super) async fn create(system: &System, args: &FleetArgs, clients: usize) -> Result<Self> {
        let operator = without_resumption(system.target(Api::Grpc).await?);
        let dataset = Dataset::new(SECRETS.min(clients * FAMILY_SIZE), VALUE_BYTES);
        let driver = Driver::new(operator.clone(), system.pids()?, &dataset);
        // The first read of each secret also sets its last-accessed date.
        for operation in [Operation::Create, Operation::Get] {
            driver.prepare(operation, &Sequence::shuffled(dataset.secrets)).await?;
        }
        let mut site = Self {
            clients: operator.clone(),
            operator,
            dataset,
            failures: Failures::default(),
            uses_boto3: args.boto3,
            provider: None,
        };
        if let Some(conclave) = system.conclave() {
            site.clients.tls = without_resumption(conclave.https()?).tls;
            site.provider = Some(Box::pin(Provider::create(conclave, ROLES.min(clients))).await?);
        }
        Ok(site)
    }

    pub(super) fn revocation(&self, node: usize) -> Result<Call> {
        let role_name = revoked_role(node);
        match self.provider {
            Some(_) => Call::new(RevokeRoleSessionsRequest::PATH, &RevokeRoleSessionsRequest { role_name }),
            None => etcd::put(role_name, String::new()),
        }
    }
}

/// An identity provider and the roles that trust it.
pub(super) struct Provider {
    key: Ed25519KeyPair,
    /// The cluster's CA certificate.
    ca: Vec<u8>,
    role_arns: Vec<String>,
    revoked_role_arns: Vec<String>,
}

impl Provider {
    async fn create(conclave: &Conclave, roles: usize) -> Result<Self> {
        let key = Ed25519KeyPair::generate()?;
        let public = URL_SAFE_NO_PAD.encode(key.public_key());
        let request = CreateOidcProviderRequest {
            url: format!("https://{ISSUER}"),
            client_id_list: vec![AUDIENCE.to_owned()],
            keys: Some(json!({ "keys": [{ "kty": "OKP", "kid": "one", "crv": "Ed25519", "x": public }] }).to_string()),
            ..CreateOidcProviderRequest::default()
        };
        let target = conclave.grpc()?;
        let connection = GrpcConnection::open(&target.addresses[0], target.tls).await?;
        let response = connection.send(Call::new(CreateOidcProviderRequest::PATH, &request)?)?.unary().await?;
        let arn = decode::<CreateOidcProviderResponse>(&response)?.open_id_connect_provider_arn;

        let mut revoked_role_arns = Vec::new();
        for node in 0..NODES {
            revoked_role_arns.push(create_role(conclave, &revoked_role(node), &arn).await?);
        }
        let mut role_arns = Vec::new();
        for role in 0..roles {
            role_arns.push(create_role(conclave, &service_name(role), &arn).await?);
        }
        let ca = fs::read(conclave.cluster.variable("CONCLAVE_CA")?)?;
        Ok(Self { key, ca, role_arns, revoked_role_arns })
    }

    /// Returns the library's client for a pod. Behind a load balancer, all `addresses` are the same.
    pub(super) fn client(&self, addresses: &[String], client: usize) -> Result<Client> {
        let mut endpoints = addresses.to_vec();
        endpoints.dedup();
        let role = client % self.role_arns.len();
        let token = self.token(&service_name(role), client);
        let source = move || ready(Ok::<_, Infallible>(token.clone()));
        let builder = Client::builder().endpoints(endpoints).ca_pem(&self.ca);
        Ok(builder.web_identity_from(&self.role_arns[role], format!("pod-{client}"), source).connect()?)
    }

    /// Returns the call with which a client gets its session.
    pub(super) fn session_call(&self, client: usize) -> Result<Call> {
        let role = client % self.role_arns.len();
        self.assume_role_call(&service_name(role), &self.role_arns[role], client)
    }

    /// Returns the call for a session that [`Site::revocation`] revokes.
    pub(super) fn revocable_session_call(&self, node: usize) -> Result<Call> {
        self.assume_role_call(&revoked_role(node), &self.revoked_role_arns[node], node)
    }

    fn token(&self, subject: &str, client: usize) -> String {
        let claims = json!({
            "iss": format!("https://{ISSUER}"),
            "sub": subject,
            "aud": AUDIENCE,
            "jti": client.to_string(),
            "exp": Timestamp::now().as_second() + TOKEN_SECONDS,
        });
        let parts = [json!({ "alg": "EdDSA", "kid": "one" }), claims];
        let signed = parts.map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(self.key.sign(signed.as_bytes())))
    }

    fn assume_role_call(&self, subject: &str, role_arn: &str, client: usize) -> Result<Call> {
        let request = AssumeRoleWithWebIdentityRequest {
            role_arn: role_arn.to_owned(),
            role_session_name: format!("pod-{client}"),
            web_identity_token: self.token(subject, client),
            policy_arns: Vec::new(),
            policy: None,
            duration_seconds: None,
        };
        Call::new(AssumeRoleWithWebIdentityRequest::PATH, &request)
    }
}

/// Decodes the response to a session call.
pub(super) fn session(frame: &[u8]) -> Result<Credentials> {
    let response: AssumeRoleWithWebIdentityResponse = decode(frame)?;
    let issued = response.credentials.as_ref().context("the response has no credentials")?;
    Ok(Credentials {
        access_key_id: issued.access_key_id.clone(),
        secret_access_key: issued.secret_access_key.clone(),
        session_token: Some(issued.session_token.clone()),
        region: SIGNING_REGION.to_owned(),
    })
}

/// Returns a role that no client uses. Each node has one, because their revocations can overlap.
fn revoked_role(node: usize) -> String {
    format!("revoked-{node}")
}

fn service_name(role: usize) -> String {
    format!("service-{role}")
}

/// Creates a role for the subject of the same name, and returns its ARN.
async fn create_role(conclave: &Conclave, name: &str, provider_arn: &str) -> Result<String> {
    let root = conclave.cluster.signed(conclave.cluster.ids()?[0])?;
    let document = |statement| json!({ "Version": "2012-10-17", "Statement": statement }).to_string();
    let trust = document(json!({
        "Effect": "Allow",
        "Action": "sts:AssumeRoleWithWebIdentity",
        "Principal": { "Federated": provider_arn },
        "Condition": { "StringEquals": { format!("{ISSUER}:sub"): name } },
    }));
    let role = root.iam("CreateRole", &[("RoleName", name), ("AssumeRolePolicyDocument", &trust)]).await?.success()?;
    let policy = document(json!({
        "Effect": "Allow",
        "Action": ["secretsmanager:GetSecretValue", "secretsmanager:DescribeSecret"],
        "Resource": "arn:aws:secretsmanager:*:*:secret:bench/*",
    }));
    let parameters = [("RoleName", name), ("PolicyName", "secrets"), ("PolicyDocument", &policy)];
    root.iam("PutRolePolicy", &parameters).await?.success()?;
    Ok(role.element("Arn")?.to_owned())
}

/// Real clients are separate processes, which cannot resume each other's TLS sessions.
fn without_resumption(mut target: Target) -> Target {
    Arc::make_mut(&mut target.tls).resumption = Resumption::disabled();
    target
}
