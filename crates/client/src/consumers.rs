//! Reports which version of a secret each client holds.
//!
//! The report is a message of `conclave.rotations.v1`.

use std::time::SystemTime;

pub use proto::rotations::v1::{Consumer, ConsumerGap, ListSecretConsumersResponse};

use crate::client::Client;
use crate::error::Error;
use crate::retry::RetryPolicy;

impl Client {
    /// Lists a secret's consumers on all nodes. The report is complete if it has no gaps. Reads before `since` are
    /// ignored, which defaults to the creation of the previous version.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn list_secret_consumers(
        &self,
        secret_id: impl Into<String>,
        since: Option<SystemTime>,
    ) -> Result<ListSecretConsumersResponse, Error> {
        let message = proto::rotations::v1::ListSecretConsumersRequest {
            secret_id: secret_id.into(),
            start_time: since.map(Into::into),
        };
        self.cluster.call(RetryPolicy::Read, message).await
    }
}
