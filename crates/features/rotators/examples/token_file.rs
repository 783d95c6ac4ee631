//! A custom rotator that rotates a token that an application reads from a file.
//!
//! ```sh
//! conclave rotator create token-file --grpc-url http://127.0.0.1:7500
//! cargo run -p rotators --example token_file -- 127.0.0.1:7500 /run/app/token
//! ```
//!
//! Like any client, it reads and writes the secret with the identity in `CONCLAVE_CERT` and `CONCLAVE_KEY`. Grant that
//! identity access to this secret only.
#![expect(clippy::print_stdout, reason = "reports the listening address")]

use std::path::PathBuf;

use client::{Client, ErrorCode, GetRandomPassword, GetSecretValue, PutSecretValue, UpdateSecretVersionStage};
use proto::rotator::v1::rotator_server::{Rotator, RotatorServer};
use proto::rotator::v1::{RotateRequest, RotateResponse, Step};
use proto::tonic::transport::Server;
use proto::tonic::{Request, Response, Status, async_trait};
use tokio::net::TcpListener;
use tokio_stream::wrappers::TcpListenerStream;

struct TokenFile {
    client: Client,
    path: PathBuf,
}

#[async_trait]
impl Rotator for TokenFile {
    async fn rotate(&self, request: Request<RotateRequest>) -> Result<Response<RotateResponse>, Status> {
        let request = request.into_inner();
        let (secret, version) = (request.secret_id.as_str(), request.client_request_token.as_str());
        let done = match request.step() {
            Step::CreateSecret => self.create(secret, version).await,
            Step::SetSecret => self.set(secret, version).await,
            Step::TestSecret => self.test(secret, version).await,
            Step::FinishSecret => self.finish(secret, version).await,
            Step::Unspecified => return Err(Status::invalid_argument("the step is unspecified")),
        };
        // Conclave stores the status code with the secret, but not the message.
        done.map(|()| Response::new(RotateResponse {})).map_err(|error| Status::failed_precondition(error.to_string()))
    }
}

type Done = Result<(), Box<dyn std::error::Error + Send + Sync>>;

impl TokenFile {
    /// Steps can be repeated, so this first checks whether the version already has a value.
    async fn create(&self, secret: &str, version: &str) -> Done {
        match self.client.get_secret_value(GetSecretValue::new(secret).version_id(version)).await {
            Ok(_) => return Ok(()),
            Err(error) if error.code() == Some(ErrorCode::ResourceNotFound) => {}
            Err(error) => return Err(error.into()),
        }
        let token = self.client.get_random_password(GetRandomPassword::default().exclude_punctuation()).await?;
        let put = PutSecretValue::new(secret, token).client_request_token(version).version_stage("AWSPENDING");
        self.client.put_secret_value(put).await?;
        Ok(())
    }

    /// Replaces the file atomically: a reader sees either the old token or the new one.
    async fn set(&self, secret: &str, version: &str) -> Done {
        let token = self.client.get_secret_value(GetSecretValue::new(secret).version_id(version)).await?;
        let new = self.path.with_extension("new");
        std::fs::write(&new, token.value.expose_bytes())?;
        std::fs::rename(new, &self.path)?;
        Ok(())
    }

    async fn test(&self, secret: &str, version: &str) -> Done {
        let token = self.client.get_secret_value(GetSecretValue::new(secret).version_id(version)).await?;
        if std::fs::read(&self.path)? != token.value.expose_bytes() {
            return Err("the file contains a different token".into());
        }
        Ok(())
    }

    async fn finish(&self, secret: &str, version: &str) -> Done {
        let current = self.client.get_secret_value(secret).await?.version_id;
        if current != version {
            let label = UpdateSecretVersionStage::new(secret, "AWSCURRENT");
            let moved = label.move_to_version_id(version).remove_from_version_id(current);
            self.client.update_secret_version_stage(moved).await?;
        }
        Ok(())
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut arguments = std::env::args().skip(1);
    let (Some(address), Some(path)) = (arguments.next(), arguments.next()) else {
        return Err("usage: token_file ADDRESS FILE".into());
    };
    let service = TokenFile { client: Client::from_env()?, path: path.into() };
    let listener = TcpListener::bind(&address).await?;
    println!("listening on {}", listener.local_addr()?);
    Server::builder()
        .add_service(RotatorServer::new(service))
        .serve_with_incoming(TcpListenerStream::new(listener))
        .await?;
    Ok(())
}
