//! gRPC server reflection, which lets tools such as `grpcurl` discover the API. The guard admits only authenticated
//! callers.

use proto::FILE_DESCRIPTOR_SET;
use proto::tonic::service::Routes;
use tonic_reflection::server::{Builder, Error};

/// Path prefix shared by both versions of the reflection service.
pub(crate) const PATH_PREFIX: &str = "/grpc.reflection.";

/// Adds both versions of the reflection service, since older tools support only v1alpha.
pub(crate) fn add_services(routes: Routes) -> Routes {
    let added = || -> Result<Routes, Error> {
        let builder = || Builder::configure().register_encoded_file_descriptor_set(FILE_DESCRIPTOR_SET);
        Ok(routes.clone().add_service(builder().build_v1()?).add_service(builder().build_v1alpha()?))
    };
    added().unwrap_or_else(|error| {
        tracing::error!(%error, "failed to set up gRPC server reflection");
        routes
    })
}
