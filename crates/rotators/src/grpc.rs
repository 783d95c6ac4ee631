//! The client for custom rotators that implement `conclave.rotator.v1`.

use std::io;
use std::sync::Arc;

use http::Uri;
use hyper_util::rt::TokioIo;
use proto::rotator::v1::rotator_client::RotatorClient;
use proto::rotator::v1::{self as wire_format, RotateRequest};
use rotation::{Failure, Invocation, RotationFuture, Rotator, Step, Store};
use tonic::Status;
use tonic::transport::{Channel, Endpoint};

use crate::config::{InvalidConfig, parse_url};
use crate::connection::{self, Roots};
use crate::egress::RotatorEgress;
use crate::lambda::rotation_token;

/// A rotator that calls a gRPC service.
#[derive(Debug)]
pub(crate) struct Service {
    url: Uri,
    channel: Channel,
}

impl Service {
    pub(crate) fn new(url: &str, roots: &Roots, callees: Arc<dyn RotatorEgress>) -> Result<Self, InvalidConfig> {
        let url = parse_url(url)?;
        let tls = Arc::new(roots.tls(&[b"h2"])?);
        // tonic rejects `https` unless it handles TLS itself, so dial `http` and set the real URL as the origin.
        let authority = url.authority().map_or("", |authority| authority.as_str());
        let dialled = Uri::builder().scheme("http").authority(authority).path_and_query("/").build();
        let dialled = dialled.map_err(|_| InvalidConfig::Url("its host or port is missing or invalid"))?;
        let dialling = url.clone();
        let endpoint = Endpoint::from(dialled).origin(url.clone());
        let channel = endpoint.connect_with_connector_lazy(tower::service_fn(move |_: Uri| {
            let (url, tls, callees) = (dialling.clone(), tls.clone(), callees.clone());
            async move { connection::connect(&url, &tls, &*callees).await.map(TokioIo::new).map_err(io::Error::other) }
        }));
        Ok(Self { url, channel })
    }
}

impl Rotator for Service {
    fn invoke<'a>(&'a self, invocation: &'a Invocation, _: &'a dyn Store) -> RotationFuture<'a, ()> {
        let request = RotateRequest {
            step: to_wire_step(invocation.step).into(),
            secret_id: invocation.secret.to_string(),
            client_request_token: invocation.token.to_string(),
            rotation_token: rotation_token(invocation),
        };
        Box::pin(async move {
            let response = RotatorClient::new(self.channel.clone()).rotate(request).await;
            // Drop the status message, which may reveal what the service tried. It belongs in the service's own log.
            let failed =
                |status: Status| Failure::new(format_args!("the service at {} answered {:?}", self.url, status.code()));
            response.map(drop).map_err(failed)
        })
    }
}

const fn to_wire_step(step: Step) -> wire_format::Step {
    match step {
        Step::CreateSecret => wire_format::Step::CreateSecret,
        Step::SetSecret => wire_format::Step::SetSecret,
        Step::TestSecret => wire_format::Step::TestSecret,
        Step::FinishSecret => wire_format::Step::FinishSecret,
    }
}
