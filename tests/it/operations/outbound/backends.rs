//! The least that each protocol needs for a feature to deliver its request. Other tests cover the protocols.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use anyhow::Result;
use axum::Router;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http::{HeaderMap, Method, StatusCode, Uri};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use crate::support::proxy::listen;
use crate::support::token_signer::TokenSigner;

pub(super) const BUCKET: &str = "backups";

/// An identity provider, a bucket, Vault, Secrets Manager, and a receiver for everything else, in plain HTTP.
pub(super) struct HttpBackend {
    pub(super) address: SocketAddr,
    pub(super) signer: TokenSigner,
    issuer: String,
    objects: Mutex<BTreeMap<String, Bytes>>,
}

impl HttpBackend {
    pub(super) fn start(issuer: String) -> Result<Arc<Self>> {
        let listener = listen()?;
        let address = listener.local_addr()?;
        let signer = TokenSigner::new();
        let backend = Arc::new(Self { address, signer, issuer, objects: Mutex::default() });
        tokio::spawn(axum::serve(listener, Router::new().fallback(respond).with_state(backend.clone())).into_future());
        Ok(backend)
    }

    fn object(&self, method: &Method, path: &str, body: Bytes) -> Response {
        let mut objects = self.objects.lock().unwrap();
        let object = match *method {
            Method::PUT => {
                objects.insert(path.to_owned(), body);
                Some(Bytes::new())
            }
            Method::DELETE => objects.remove(path).map(|_| Bytes::new()),
            _ => objects.get(path).cloned(),
        };
        object.map_or(StatusCode::NOT_FOUND.into_response(), |object| ([("etag", "\"1\"")], object).into_response())
    }
}

async fn respond(
    State(backend): State<Arc<HttpBackend>>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let issuer = &backend.issuer;
    let document = match uri.path().trim_matches('/') {
        ".well-known/openid-configuration" => json!({"issuer": issuer, "jwks_uri": format!("{issuer}/keys")}),
        "keys" => return backend.signer.jwks().into_response(),
        "v1/sys/internal/ui/mounts/secret" => json!({"data": {"path": "secret/", "type": "kv", "accessor": "kv_1"}}),
        "v1/secret" => json!({"data": {"keys": ["from-vault"]}}),
        "v1/secret/from-vault" => json!({"data": {"password": "imported"}}),
        BUCKET => return "<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>".into_response(),
        path if path.starts_with(BUCKET) => return backend.object(&method, path, body),
        _ if headers.contains_key("x-amz-target") => aws_secret(),
        _ => json!({}),
    };
    document.to_string().into_response()
}

/// Returns a document with the response fields of every Secrets Manager operation that an import uses.
fn aws_secret() -> Value {
    let version = "11111111-2222-3333-4444-555555555555";
    let stages = ["AWSCURRENT"];
    let mut secret = json!({
        "Name": "from-aws", "ARN": "arn:aws:secretsmanager:us-east-1:111122223333:secret:from-aws-AbCdEf",
        "SecretString": "imported", "VersionId": version, "VersionStages": stages, "CreatedDate": 1,
        "SecretVersionsToStages": {version: stages}, "VersionIdsToStages": {version: stages},
    });
    let list = json!([secret]);
    secret["SecretList"] = list.clone();
    secret["Versions"] = list;
    secret
}

pub(super) async fn accept_ssl_request(socket: &mut TcpStream) -> Result<()> {
    socket.read_exact(&mut [0; 8]).await?;
    Ok(socket.write_all(b"S").await?)
}

pub(super) async fn offer_starttls(socket: &mut TcpStream) -> Result<()> {
    let mut socket = BufReader::new(socket);
    for reply in ["220 ready\r\n", "250-hello\r\n250 STARTTLS\r\n"] {
        socket.write_all(reply.as_bytes()).await?;
        socket.read_line(&mut String::new()).await?;
    }
    Ok(socket.write_all(b"220 go ahead\r\n").await?)
}

pub(super) async fn accept_mail(client: impl AsyncRead + AsyncWrite + Unpin, must_greet: bool) -> Result<()> {
    let mut client = BufReader::new(client);
    let mut line = String::new();
    let mut is_data = false;
    if must_greet {
        client.write_all(b"220 ready\r\n").await?;
    }
    while client.read_line(&mut line).await? > 0 {
        let reply = match line.split_whitespace().next() {
            _ if is_data && line != ".\r\n" => "",
            Some("EHLO") => "250-hello\r\n250 AUTH PLAIN\r\n",
            Some("AUTH") => "235 authenticated\r\n",
            Some("DATA") => "354 continue\r\n",
            _ => "250 ok\r\n",
        };
        is_data = reply.is_empty() || reply.starts_with("354");
        client.write_all(reply.as_bytes()).await?;
        line.clear();
    }
    Ok(())
}
