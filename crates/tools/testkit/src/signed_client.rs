//! An HTTPS client for the AWS API. It uses AWS's own SigV4 signer and lets tests modify a request before or after
//! signing.

use std::fmt;
use std::sync::Arc;
use std::time::SystemTime;

use anyhow::{Context, Result, ensure};
use aws_credential_types::Credentials;
use aws_sigv4::http_request::{SignableBody, SignableRequest, SigningSettings, sign};
use aws_sigv4::sign::v4;
use bytes::Bytes;
use http::{HeaderMap, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use parking_lot::{Mutex, MutexGuard};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use tokio::net::TcpStream;
use tokio::task::JoinHandle;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::pki_types::ServerName;

const CONTENT_TYPE: &str = "application/x-amz-json-1.1";
const FORM: &str = "application/x-www-form-urlencoded";

/// A client for one node's AWS API. Like the AWS SDKs, it reuses connections.
#[derive(Clone)]
pub struct SignedClient {
    address: String,
    tls: Arc<ClientConfig>,
    /// The connection pool, shared with all clones and derived clients.
    idle: Arc<Mutex<Vec<SignedConnection>>>,
    access_key_id: String,
    secret_access_key: String,
    session_token: Option<String>,
    region: String,
    service: AwsService,
}

#[derive(Clone, Copy, Debug)]
struct AwsService {
    signing_name: &'static str,
    target_prefix: &'static str,
    /// The API version sent in Query protocol requests.
    version: &'static str,
}

const SECRETS_MANAGER: AwsService =
    AwsService { signing_name: "secretsmanager", target_prefix: "secretsmanager", version: "" };
const STS: AwsService = AwsService { signing_name: "sts", target_prefix: "", version: "2011-06-15" };
const KMS: AwsService = AwsService { signing_name: "kms", target_prefix: "TrentService", version: "" };
const CLOUDWATCH: AwsService = AwsService { signing_name: "monitoring", target_prefix: "", version: "2010-08-01" };
const SNS: AwsService = AwsService { signing_name: "sns", target_prefix: "", version: "2010-03-31" };
const CLOUDTRAIL: AwsService =
    AwsService { signing_name: "cloudtrail", target_prefix: "CloudTrail_20131101", version: "" };
const LOGS: AwsService = AwsService { signing_name: "logs", target_prefix: "Logs_20140328", version: "" };

impl fmt::Debug for SignedClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SignedClient({})", self.address)
    }
}

const IAM: AwsService = AwsService { signing_name: "iam", target_prefix: "", version: "2010-05-08" };

#[derive(Clone, Debug)]
pub struct AwsResponse {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: String,
}

impl AwsResponse {
    /// Returns the response if it is a success, and otherwise an error with its status and body.
    pub fn success(self) -> Result<Self> {
        ensure!(self.status.is_success(), "{}: {}", self.status, self.body);
        Ok(self)
    }

    /// Parses the body as JSON. An empty body yields null.
    pub fn json(&self) -> Result<Value> {
        if self.body.is_empty() {
            return Ok(Value::Null);
        }
        serde_json::from_str(&self.body).with_context(|| format!("the response is not JSON: {:?}", self.body))
    }

    /// Returns the text of the first XML element called `name`.
    pub fn element(&self, name: &str) -> Result<&str> {
        let text = self.body.split_once(&format!("<{name}>")).and_then(|(_, rest)| rest.split_once('<'));
        text.map(|(text, _)| text).with_context(|| format!("no {name} element in {:?}", self.body))
    }

    /// Returns the error code that SDKs read from the body, or an empty string on success.
    pub fn error_code(&self) -> String {
        self.json().ok().and_then(|body| body["__type"].as_str().map(str::to_owned)).unwrap_or_default()
    }
}

impl SignedClient {
    /// Creates a client for the node at `address` (`host:port`) that trusts the PEM-encoded CA certificate `ca`.
    pub fn new(address: &str, ca: &str, access_key_id: &str, secret_access_key: &str, region: &str) -> Result<Self> {
        let mut tls = ClientConfig::clone(&*net::tls::client_config(ca, None)?);
        tls.alpn_protocols = vec![b"http/1.1".to_vec()];
        Ok(Self {
            address: address.to_owned(),
            tls: Arc::new(tls),
            idle: Arc::default(),
            access_key_id: access_key_id.to_owned(),
            secret_access_key: secret_access_key.to_owned(),
            session_token: None,
            region: region.to_owned(),
            service: SECRETS_MANAGER,
        })
    }

    #[must_use]
    pub fn with_key(&self, access_key_id: &str, secret_access_key: &str) -> Self {
        let id = access_key_id.to_owned();
        let secret = secret_access_key.to_owned();
        Self { access_key_id: id, secret_access_key: secret, session_token: None, ..self.clone() }
    }

    #[must_use]
    pub fn with_session(&self, access_key_id: &str, secret_access_key: &str, token: &str) -> Self {
        Self { session_token: Some(token.to_owned()), ..self.with_key(access_key_id, secret_access_key) }
    }

    #[must_use]
    pub fn with_secret(&self, secret_access_key: &str) -> Self {
        self.with_key(&self.access_key_id, secret_access_key)
    }

    #[must_use]
    pub fn in_region(&self, region: &str) -> Self {
        Self { region: region.to_owned(), ..self.clone() }
    }

    #[must_use]
    pub fn kms(&self) -> Self {
        Self { service: KMS, ..self.clone() }
    }

    #[must_use]
    pub fn for_iam(&self) -> Self {
        Self { service: IAM, region: "us-east-1".to_owned(), ..self.clone() }
    }

    #[must_use]
    pub fn for_sts(&self) -> Self {
        Self { service: STS, ..self.clone() }
    }

    #[must_use]
    pub fn for_cloudwatch(&self) -> Self {
        Self { service: CLOUDWATCH, ..self.clone() }
    }

    #[must_use]
    pub fn for_sns(&self) -> Self {
        Self { service: SNS, ..self.clone() }
    }

    /// Returns a client for the service with this signing name.
    pub fn for_service(&self, name: &str) -> Option<Self> {
        let services = [SECRETS_MANAGER, KMS, IAM, STS, CLOUDTRAIL, CLOUDWATCH, SNS, LOGS];
        Some(Self { service: services.into_iter().find(|service| service.signing_name == name)?, ..self.clone() })
    }

    /// Returns whether the client's service uses the Query protocol instead of JSON.
    pub const fn uses_forms(&self) -> bool {
        self.service.target_prefix.is_empty()
    }

    #[must_use]
    pub fn for_logs(&self) -> Self {
        Self { service: LOGS, ..self.clone() }
    }

    /// Calls a JSON operation of the client's service, which is Secrets Manager by default.
    ///
    /// # Errors
    /// Fails only if no response arrives. An error response is returned as `Ok`.
    pub async fn call(&self, operation: &str, body: &Value) -> Result<AwsResponse> {
        let request = self.request(operation, &body.to_string());
        self.send(self.sign(request, SystemTime::now())?).await
    }

    /// Calls an IAM operation. The response is XML, and an error response is returned as `Ok`.
    pub async fn iam(&self, action: &str, parameters: &[(&str, &str)]) -> Result<AwsResponse> {
        self.for_iam().query(action, parameters).await
    }

    /// Calls an STS operation. The response is XML, and an error response is returned as `Ok`.
    pub async fn sts(&self, action: &str, parameters: &[(&str, &str)]) -> Result<AwsResponse> {
        self.for_sts().query(action, parameters).await
    }

    /// Calls a CloudWatch operation. The response is XML, and an error response is returned as `Ok`.
    pub async fn cloudwatch(&self, action: &str, parameters: &[(&str, &str)]) -> Result<AwsResponse> {
        self.for_cloudwatch().query(action, parameters).await
    }

    /// Calls an SNS operation. The response is XML, and an error response is returned as `Ok`.
    pub async fn sns(&self, action: &str, parameters: &[(&str, &str)]) -> Result<AwsResponse> {
        self.for_sns().query(action, parameters).await
    }

    /// Subscribes a webhook to `topic`, creating the topic if necessary. Returns the topic ARN.
    pub async fn subscribe(&self, topic: &str, url: &str, attributes: &[(&str, &str)]) -> Result<String> {
        let arn = self.sns("CreateTopic", &[("Name", topic)]).await?.element("TopicArn")?.to_owned();
        let entries = (1..).zip(attributes).flat_map(|(number, (key, value))| {
            [(format!("Attributes.entry.{number}.key"), *key), (format!("Attributes.entry.{number}.value"), *value)]
        });
        let entries: Vec<_> = entries.collect();
        let mut parameters = vec![("TopicArn", arn.as_str()), ("Protocol", "https"), ("Endpoint", url)];
        parameters.extend(entries.iter().map(|(name, value)| (name.as_str(), *value)));
        self.sns("Subscribe", &parameters).await?.success()?;
        Ok(arn)
    }

    async fn query(&self, action: &str, parameters: &[(&str, &str)]) -> Result<AwsResponse> {
        self.send(self.sign(self.query_request(action, parameters), SystemTime::now())?).await
    }

    /// Builds an unsigned Query protocol request for the client's service.
    pub fn query_request(&self, action: &str, parameters: &[(&str, &str)]) -> Request<Bytes> {
        let always = [("Version", self.service.version), ("Action", action)];
        let encoded = |text| utf8_percent_encode(text, NON_ALPHANUMERIC);
        let pairs =
            always.iter().chain(parameters).map(|(name, value)| format!("{}={}", encoded(name), encoded(value)));
        self.form(action, &pairs.collect::<Vec<_>>().join("&"))
    }

    /// Builds an unsigned request with `form` as its verbatim body.
    pub fn form(&self, action: &str, form: &str) -> Request<Bytes> {
        let mut request = self.request(action, form);
        request.headers_mut().remove("x-amz-target");
        request.headers_mut().insert("content-type", http::HeaderValue::from_static(FORM));
        request
    }

    /// Builds an unsigned JSON protocol request.
    pub fn request(&self, operation: &str, body: &str) -> Request<Bytes> {
        let mut request = Request::new(Bytes::copy_from_slice(body.as_bytes()));
        *request.method_mut() = http::Method::POST;
        let headers = request.headers_mut();
        let mut set = |name: &'static str, value: &str| {
            if let Ok(value) = http::HeaderValue::from_bytes(value.as_bytes()) {
                headers.insert(name, value);
            }
        };
        set("host", &self.address);
        set("content-type", CONTENT_TYPE);
        set("x-amz-target", &format!("{}.{operation}", self.service.target_prefix));
        request
    }

    /// Signs a request with `time` as the signing time.
    pub fn sign(&self, mut request: Request<Bytes>, time: SystemTime) -> Result<Request<Bytes>> {
        let credentials =
            Credentials::new(&self.access_key_id, &self.secret_access_key, self.session_token.clone(), None, "test");
        let identity = credentials.into();
        let params = v4::SigningParams::builder()
            .identity(&identity)
            .region(&self.region)
            .name(self.service.signing_name)
            .time(time)
            .settings(SigningSettings::default())
            .build()?;
        let headers = request.headers().iter().filter_map(|(name, value)| Some((name.as_str(), value.to_str().ok()?)));
        let uri = format!("https://{}/", self.address);
        let signable =
            SignableRequest::new(request.method().as_str(), uri, headers, SignableBody::Bytes(request.body()))?;
        let (instructions, _) = sign(signable, &params.into())?.into_parts();
        instructions.apply_to_request_http1x(&mut request);
        Ok(request)
    }

    /// Sends a request unmodified over a pooled HTTP/1.1 connection.
    pub async fn send(&self, request: Request<Bytes>) -> Result<AwsResponse> {
        let mut request = request.map(Full::new);
        loop {
            let kept = self.idle().pop();
            let Some(mut connection) = kept else {
                let mut connection = self.connect().await?;
                connection.sender.ready().await?;
                let reply = read(connection.sender.send_request(request).await?).await?;
                self.idle().push(connection);
                return Ok(reply);
            };
            // The node may have closed the idle connection. An unsent request is retried on another one.
            if connection.sender.ready().await.is_err() {
                continue;
            }
            match connection.sender.try_send_request(request).await {
                Ok(response) => {
                    let reply = read(response).await?;
                    self.idle().push(connection);
                    return Ok(reply);
                }
                Err(mut error) => match error.take_message() {
                    Some(unsent) => request = unsent,
                    None => return Err(error.into_error().into()),
                },
            }
        }
    }

    fn idle(&self) -> MutexGuard<'_, Vec<SignedConnection>> {
        self.idle.lock()
    }

    /// Opens a persistent connection outside the pool.
    pub async fn connect(&self) -> Result<SignedConnection> {
        let (host, _) = self.address.rsplit_once(':').context("the address has no port")?;
        let socket = TcpStream::connect(&self.address).await?;
        socket.set_nodelay(true)?;
        let name = ServerName::try_from(host.to_owned())?;
        let stream = TlsConnector::from(self.tls.clone()).connect(name, socket).await?;
        let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        Ok(SignedConnection { sender, connection: tokio::spawn(connection) })
    }
}

/// An open connection to the AWS API, closed on drop.
#[derive(Debug)]
pub struct SignedConnection {
    sender: http1::SendRequest<Full<Bytes>>,
    connection: JoinHandle<hyper::Result<()>>,
}

impl SignedConnection {
    /// Returns whether the connection is still open. Nodes close idle connections.
    pub fn is_open(&self) -> bool {
        !self.sender.is_closed()
    }

    /// Sends a request unmodified over HTTP/1.1.
    ///
    /// # Errors
    /// Fails if no response arrives, which leaves the connection unusable.
    pub async fn send(&mut self, request: Request<Bytes>) -> Result<AwsResponse> {
        self.sender.ready().await?;
        read(self.sender.send_request(request.map(Full::new)).await?).await
    }
}

impl Drop for SignedConnection {
    fn drop(&mut self) {
        self.connection.abort();
    }
}

async fn read(response: Response<hyper::body::Incoming>) -> Result<AwsResponse> {
    let (parts, body) = response.into_parts();
    let body = body.collect().await?.to_bytes();
    Ok(AwsResponse { status: parts.status, headers: parts.headers, body: String::from_utf8_lossy(&body).into_owned() })
}
