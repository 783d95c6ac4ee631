//! Presents credentials to one node, over the AWS API, gRPC or the console.

use std::fs;

use client::Client;
use client::sessions::GetCallerIdentityRequest;
use net::LeafKey;
use net::join::JoinConnection;
use proto::prost::Message;
use proto::raft::v1 as pb;
use serde_json::Value;
use testkit::signed_client::AwsResponse;
use testkit::{Cluster, SignedClient, WAIT_TIMEOUT};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::Mutex;
use tokio::time::timeout;
use types::{ClusterId, ErrorCode};

use crate::operations::join::tokens::decode;
use crate::support::mfa::Device;

/// The cookie of a single sign-on in progress.
const SSO_COOKIE: &str = "__Host-conclave-sso";
const SESSION_COOKIE: &str = "__Host-conclave=";

/// A long-term or temporary access key.
#[derive(Clone)]
pub(super) struct Key {
    pub(super) id: String,
    pub(super) secret: String,
    pub(super) token: Option<String>,
}

/// Everything that a client needs to present a credential.
#[derive(Clone)]
pub(super) enum Credential {
    Key(Key),
    Certificate { certificate: String, key: String },
    Password { account: String, user: String, password: String },
    Code(Key, Device),
    WebToken { role: String, token: String },
    SsoLogin { provider: String },
    Link(String),
    Cookie(String),
    JoinToken(String),
}

impl Credential {
    pub(super) const fn is_single_use(&self) -> bool {
        matches!(self, Self::Code(..) | Self::Link(_))
    }
}

pub(super) struct Node {
    pub(super) address: String,
    console: String,
    peer: String,
    ca: String,
    /// Signs as the root user of the first account.
    pub(super) signed: SignedClient,
}

impl Node {
    pub(super) fn new(cluster: &Cluster, address: String, console: String, peer: String) -> Self {
        let variable = |name| cluster.variable(name).unwrap();
        let ca = fs::read_to_string(variable("CONCLAVE_CA")).unwrap();
        let [id, secret, region] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_REGION"].map(variable);
        let signed = SignedClient::new(&address, &ca, id, secret, region).unwrap();
        Self { address, console, peer, ca, signed }
    }

    pub(super) fn all(cluster: &Cluster) -> Vec<Self> {
        let nodes: Vec<Value> = serde_json::from_slice(&fs::read(cluster.dir().join("nodes.json")).unwrap()).unwrap();
        let text = |node: &Value, name: &str| node[name].as_str().unwrap().to_owned();
        nodes
            .iter()
            .map(|node| {
                Self::new(cluster, text(node, "client_addr"), text(node, "console_addr"), text(node, "peer_addr"))
            })
            .collect()
    }

    /// Returns whether the node accepts a credential. Panics on any error other than a rejected credential.
    pub(super) async fn accepts(&self, credential: &Credential) -> bool {
        let response = match credential {
            Credential::Key(key) => self.signed_by(key).sts("GetCallerIdentity", &[]).await.unwrap(),
            Credential::Code(key, device) => {
                let parameters = [("SerialNumber", &*device.serial), ("TokenCode", &device.code())];
                self.signed_by(key).sts("GetSessionToken", &parameters).await.unwrap()
            }
            Credential::WebToken { role, token } => self.assume_with_web_identity(role, token).await,
            Credential::Certificate { .. } => {
                let result = self.client(credential).sessions().get_caller_identity(GetCallerIdentityRequest {}).await;
                let is_rejected = |error: &client::Error| error.code() == Some(ErrorCode::UnrecognizedClient);
                return result.inspect_err(|error| assert!(is_rejected(error), "{error}")).is_ok();
            }
            Credential::Password { .. } | Credential::SsoLogin { .. } | Credential::Link(_) => {
                return self.sign_in(credential).await.is_some();
            }
            Credential::JoinToken(token) => return self.accepts_join_token(token).await,
            Credential::Cookie(cookie) => {
                let (status, _) = self.request("GET /me", cookie, &[]).await;
                assert!([200, 303].contains(&status), "status {status}");
                return status == 200;
            }
        };
        // A session that a restore has ended is reported as expired, so that SDKs fetch a new one.
        let rejections = ["InvalidClientTokenId", "ExpiredToken", "InvalidIdentityToken", "AccessDenied"];
        let is_accepted = response.status.is_success();
        assert!(is_accepted || rejections.contains(&response.element("Code").unwrap()), "{}", response.body);
        is_accepted
    }

    /// Asks for the keyring, which is the first step of a join and does not use up the token.
    async fn accepts_join_token(&self, token: &str) -> bool {
        // A node accepts only a few join connections from one address.
        static TURN: Mutex<()> = Mutex::const_new(());
        let (_turn, token) = (TURN.lock().await, decode(token));
        let pins: Vec<[u8; 32]> = token.pins.iter().map(|pin| pin[..].try_into().unwrap()).collect();
        let mut connection =
            JoinConnection::open(&self.peer, ClusterId(token.cluster[..].try_into().unwrap()), &pins).await.unwrap();
        let key = LeafKey::generate().unwrap();
        let signature = key.sign(&[&b"conclave/join-proof/v1\x01"[..], &connection.binding()].concat()).unwrap();
        let proof = pb::JoinKeyProof { public_key: key.public_key().to_vec().into(), signature: signature.into() };
        let request = pb::JoinRequest {
            node: token.node,
            secret: token.secret.clone(),
            step: Some(pb::join_request::Step::Offer(proof)),
        };
        let response = pb::JoinResponse::decode(&connection.call(&request.encode_to_vec()).await.unwrap()[..]).unwrap();
        let pb::join_response::Result::Refusal(refusal) = response.result.unwrap() else { return true };
        assert!(!refusal.transient && refusal.message.contains("join token"), "{refusal:?}");
        false
    }

    pub(super) fn signed_by(&self, key: &Key) -> SignedClient {
        match &key.token {
            Some(token) => self.signed.with_session(&key.id, &key.secret, token),
            None => self.signed.with_key(&key.id, &key.secret),
        }
    }

    /// Builds a gRPC client that authenticates with an access key or a certificate.
    pub(super) fn client(&self, credential: &Credential) -> Client {
        let builder = Client::builder().endpoints([&*self.address]).ca_pem(&self.ca).deadline(WAIT_TIMEOUT);
        let builder = match credential {
            Credential::Key(key) | Credential::Code(key, _) => {
                builder.access_key(&key.id, &key.secret, key.token.as_ref())
            }
            Credential::Certificate { certificate, key } => builder.identity_pem(certificate, key),
            _ => panic!("gRPC does not accept this credential"),
        };
        builder.connect().unwrap()
    }

    pub(super) fn anonymous(&self) -> Client {
        Client::builder()
            .endpoints([&*self.address])
            .ca_pem(&self.ca)
            .deadline(WAIT_TIMEOUT)
            .anonymous()
            .connect()
            .unwrap()
    }

    pub(super) async fn assume_with_web_identity(&self, role: &str, token: &str) -> AwsResponse {
        let action = "AssumeRoleWithWebIdentity";
        let fields = [("RoleArn", role), ("RoleSessionName", "web"), ("WebIdentityToken", token)];
        let form = format!("Version=2011-06-15&Action={action}&{}", encode(&fields));
        self.signed.send(self.signed.form(action, &form)).await.unwrap()
    }

    /// Signs in to the console. Returns the cookie, or `None` if the credential is rejected.
    pub(super) async fn sign_in(&self, credential: &Credential) -> Option<String> {
        let post = async |fields: &[(&str, &str)]| self.request("POST /sign-in", "", fields).await;
        let with_key = async |key: &Key, code: &str| {
            let token = key.token.as_deref().unwrap_or_default();
            post(&[("do", "key"), ("id", &key.id), ("secret", &key.secret), ("token", token), ("code", code)]).await
        };
        let (status, cookie) = match credential {
            Credential::Key(key) => with_key(key, "").await,
            Credential::Code(key, device) => with_key(key, &device.code()).await,
            Credential::Password { account, user, password } => {
                post(&[("do", "password"), ("account", account), ("user", user), ("password", password)]).await
            }
            Credential::Link(token) => post(&[("do", "link"), ("token", token)]).await,
            Credential::SsoLogin { provider } => {
                let response = self.visit_provider(&[("provider", provider)]).await?;
                assert_eq!(status(&response), 200, "{response}");
                return session_cookie(&response);
            }
            _ => panic!("the console does not accept this credential"),
        };
        assert!([303, 400, 403].contains(&status), "status {status}");
        cookie
    }

    /// Signs in at the provider and enters a command line's code.
    pub(super) async fn approve_device(&self, provider: &str, role: &str, user_code: &str) {
        let page = self.visit_provider(&[("provider", provider), ("device", "1")]).await.unwrap();
        let grant = between(&page, r#"name="grant" value=""#, '"');
        let fields = [("grant", grant), ("role", role), ("code", user_code)];
        let response = self.exchange("POST /sign-in/device", "", &fields).await;
        assert_eq!(status(&response), 303, "{response}");
    }

    /// Starts single sign-on and returns the response to its callback, or `None` if the provider does not offer it.
    async fn visit_provider(&self, query: &[(&str, &str)]) -> Option<String> {
        let redirect = self.exchange(&format!("GET /sign-in/sso?{}", encode(query)), "", &[]).await;
        if status(&redirect) == 404 {
            return None;
        }
        let callback = [("state", between(&redirect, "&state=", '&')), ("code", between(&redirect, "&nonce=", '&'))];
        let cookie = format!("{SSO_COOKIE}={}", between(&redirect, &format!("{SSO_COOKIE}="), ';'));
        let path = between(&redirect, "%2Fsign-in", '&').replace("%2F", "/");
        Some(self.exchange(&format!("GET /sign-in{path}?{}", encode(&callback)), &cookie, &[]).await)
    }

    /// Sends `METHOD /path` to the console. Returns the status and the new cookie.
    pub(super) async fn request(&self, line: &str, cookie: &str, fields: &[(&str, &str)]) -> (u16, Option<String>) {
        let response = self.exchange(line, cookie, fields).await;
        (status(&response), session_cookie(&response))
    }

    async fn exchange(&self, line: &str, cookie: &str, fields: &[(&str, &str)]) -> String {
        let host = &self.console;
        let body = encode(fields);
        let request = format!(
            "{line} HTTP/1.1\r\nHost: {host}\r\nOrigin: http://{host}\r\nSec-Fetch-Site: same-origin\r\n\
             Cookie: {cookie}\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        let mut stream = TcpStream::connect(host).await.unwrap();
        let mut response = String::new();
        stream.write_all(request.as_bytes()).await.unwrap();
        timeout(WAIT_TIMEOUT, stream.read_to_string(&mut response)).await.unwrap().unwrap();
        response
    }
}

fn status(response: &str) -> u16 {
    response.split(' ').nth(1).unwrap().parse().unwrap()
}

fn session_cookie(response: &str) -> Option<String> {
    let mut cookies = response.lines().filter_map(|line| line.strip_prefix("set-cookie: ")?.split(';').next());
    cookies.find(|cookie| cookie.starts_with(SESSION_COOKIE)).map(str::to_owned)
}

fn between<'t>(text: &'t str, start: &str, end: char) -> &'t str {
    let (_, rest) = text.split_once(start).unwrap_or_else(|| panic!("no {start} in {text}"));
    rest.split(end).next().unwrap()
}

fn encode(fields: &[(&str, &str)]) -> String {
    let escape = |byte: u8| match byte.is_ascii_alphanumeric() {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    let pair = |(name, value): &(&str, &str)| format!("{name}={}", value.bytes().map(escape).collect::<String>());
    fields.iter().map(pair).collect::<Vec<_>>().join("&")
}
