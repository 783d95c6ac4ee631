//! Times a revocation, and checks that it takes effect.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use testkit::requests;
use tokio::runtime::Builder;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::Instant;
use tonic::{Code, Status};

use super::failures::Failure;
use super::pod::{BACKOFF, DEADLINE, sleep_up_to, within};
use super::site::{Site, session};
use crate::load::clients::grpc::{Call, GrpcConnection};
use crate::load::clients::{Signer, Target, conclave};
use crate::load::dataset::name;

/// Revokes a role's sessions on `node` after `delay`. It has its own thread, so that the generator's queues do not count.
pub(super) fn start(site: Arc<Site>, node: usize, delay: Duration) -> JoinHandle<Result<Duration>> {
    spawn_blocking(move || {
        std::thread::sleep(delay);
        Builder::new_current_thread().enable_all().build()?.block_on(Box::pin(revoke(&site, node)))
    })
}

async fn revoke(site: &Site, node: usize) -> Result<Duration> {
    let mut read = None;
    if let Some(provider) = &site.provider {
        let session = session(&call(&site.clients, node, provider.revocable_session_call(node)?).await?)?;
        let signer = Signer::grpc(conclave::GET, &site.clients.addresses[node], &session)?;
        let signed = read.insert(Call::new(conclave::GET, &requests::secret_value(&name(0), None))?);
        signed.headers.extend(signer.sign(&signed.body)?);
        call(&site.clients, node, signed.clone()).await.context("the session did not work before its revocation")?;
    }

    let began = Instant::now();
    call(&site.operator, node, site.revocation(node)?).await?;
    let time = began.elapsed();

    if let Some(read) = read {
        let Err(error) = call(&site.clients, node, read).await else { bail!("the revoked session still works") };
        let code = error.downcast_ref::<Status>().map(Status::code);
        if !matches!(code, Some(Code::Unauthenticated | Code::PermissionDenied)) {
            return Err(error.context("cannot check the revoked session"));
        }
    }
    Ok(time)
}

/// Makes a call on a new connection, as the CLI does.
async fn call(target: &Target, node: usize, call: Call) -> Result<Vec<u8>> {
    let attempt = async || {
        let connection = GrpcConnection::open(&target.addresses[node], target.tls.clone()).await?;
        connection.send(call.clone())?.unary().await
    };
    let attempts = async {
        let mut retries = 0;
        loop {
            match attempt().await {
                Err(error) if Failure::of(&error) != Failure::Fatal => sleep_up_to(BACKOFF.delay(retries)).await,
                result => return result,
            }
            retries += 1;
        }
    };
    within(DEADLINE, Box::pin(attempts)).await
}
