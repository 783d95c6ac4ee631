//! Server reflection: tools such as `grpcurl` learn the API from the node. The guard lets in only callers that the
//! cluster knows.

use proto::DECLARATIONS;
use proto::tonic::service::Routes;
use tonic_reflection::server::{Builder, Error};

/// The beginning of the paths of both versions.
pub(crate) const PATHS: &str = "/grpc.reflection.";

/// Adds both versions of the service, as older tools know only the first.
pub(crate) fn added_to(routes: Routes) -> Routes {
    let added = || -> Result<Routes, Error> {
        let builder = || Builder::configure().register_encoded_file_descriptor_set(DECLARATIONS);
        Ok(routes.clone().add_service(builder().build_v1()?).add_service(builder().build_v1alpha()?))
    };
    added().unwrap_or_else(|error| {
        tracing::error!(%error, "the API cannot be shown by reflection");
        routes
    })
}
