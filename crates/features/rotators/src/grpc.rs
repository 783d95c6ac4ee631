//! The client for custom rotators that implement `conclave.rotator.v1`.

use std::error::Error;

use http::Uri;
use hyper_util::rt::TokioIo;
use proto::rotator::v1::rotator_client::RotatorClient;
use proto::rotator::v1::{self as wire_format, RotateRequest};
use rotation::{Failure, Invocation, RotationFuture, Rotator, Step, Store};
use tonic::Status;
use tonic::transport::{Channel, Endpoint};

use crate::config::InvalidConfig;
use crate::diagnosis::Cause;
use crate::lambda::{CANNOT_RETIRE, rotation_token};

/// A rotator that calls a gRPC service.
#[derive(Debug)]
pub(crate) struct Service {
    url: Uri,
    channel: Channel,
}

impl Service {
    pub(crate) fn new(server: crate::endpoint::Endpoint) -> Result<Self, InvalidConfig> {
        let url = server.url.clone();
        // tonic rejects `https` unless it handles TLS itself, so dial `http` and set the real URL as the origin.
        let authority = url.authority().map_or("", |authority| authority.as_str());
        let dialled = Uri::builder().scheme("http").authority(authority).path_and_query("/").build();
        let dialled = dialled.map_err(|_| InvalidConfig::Url("its host or port is missing or invalid"))?;
        let endpoint = Endpoint::from(dialled).origin(url.clone());
        let channel = endpoint.connect_with_connector_lazy(tower::service_fn(move |_: Uri| {
            let server = server.clone();
            async move { server.connect_http2().await.map(TokioIo::new) }
        }));
        Ok(Self { url, channel })
    }

    /// Describes an error. The status message may reveal what the service tried, so it is kept apart.
    fn failure(&self, status: &Status) -> Failure {
        // Only a status that was caused by a transport error has a source.
        if let Some(error) = status.source() {
            return Cause::of(error).for_endpoint(&self.url);
        }
        Failure::new(format_args!(
            "the rotator at {} returned an error (gRPC status {:?}); see its own log for the cause",
            self.url,
            status.code()
        ))
        .with_rotator_message(status.message())
    }
}

impl Rotator for Service {
    fn invoke<'a>(&'a self, invocation: &'a Invocation, _: &'a dyn Store) -> RotationFuture<'a, ()> {
        Box::pin(async move {
            let request = RotateRequest {
                step: to_wire_step(invocation.step).ok_or_else(|| Failure::new(CANNOT_RETIRE))?.into(),
                secret_id: invocation.secret.to_string(),
                client_request_token: invocation.token.to_string(),
                rotation_token: rotation_token(invocation),
            };
            let response = RotatorClient::new(self.channel.clone()).rotate(request).await;
            response.map(drop).map_err(|status| self.failure(&status))
        })
    }
}

const fn to_wire_step(step: Step) -> Option<wire_format::Step> {
    Some(match step {
        Step::CreateSecret => wire_format::Step::CreateSecret,
        Step::SetSecret => wire_format::Step::SetSecret,
        Step::TestSecret => wire_format::Step::TestSecret,
        Step::FinishSecret => wire_format::Step::FinishSecret,
        Step::RetireSecret => return None,
    })
}
