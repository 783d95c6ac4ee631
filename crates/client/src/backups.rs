//! Cluster backups, for operators.

use std::fmt;
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt};
use proto::cluster::v1 as pb;
use proto::prost::Message;
use proto::prost::bytes::Bytes;
use tokio::time::{Instant, timeout};
use tonic::{Request, Status};

pub use proto::cluster::v1::{
    BackupSchedule, BackupStatus, DescribeBackupsRequest, DescribeBackupsResponse, KeptBackups, ListBackupsRequest,
    ListBackupsResponse, ListedBackup, MadeBackup, RemoveBackupScheduleRequest, RemoveBackupScheduleResponse,
    RewrapBackupRequest, RewrapBackupResponse, SetBackupScheduleRequest, SetBackupScheduleResponse,
};

use crate::client::Client;
use crate::error::{AttemptError, Error, Why};
use crate::link::{MessageStream, Transport, streaming};
use crate::messages::services;
use crate::retry::{AttemptOutcome, BestFailure, RetryPolicy, final_error};

const PATH: &str = "/conclave.cluster.v1.Backups/CreateBackup";
/// Timeout for a node to start a backup. A leader first tries its followers, one at a time.
const START_TIMEOUT: Duration = Duration::from_secs(40);

services! {
    /// Client for scheduled backup operations.
    Backups as backups {
        /// Returns the backup schedule and its status.
        Read describe_backups(DescribeBackupsRequest) -> DescribeBackupsResponse;
        /// Lists the backups at the schedule's destination.
        Read list_backups(ListBackupsRequest) -> ListBackupsResponse;
        /// Returns an up-to-date keyring for an older backup, so that the current unseal providers can decrypt the
        /// backup.
        Read rewrap_backup(RewrapBackupRequest) -> RewrapBackupResponse;
        /// Sets the schedule for automatic backups.
        Idempotent set_backup_schedule(SetBackupScheduleRequest) -> SetBackupScheduleResponse;
        /// Removes the backup schedule.
        Idempotent remove_backup_schedule(RemoveBackupScheduleRequest) -> RemoveBackupScheduleResponse;
    }
}

/// A backup file that is being downloaded in chunks. The file is encrypted, and can be decrypted with the cluster's
/// current unseal providers.
pub struct Backup {
    secrets: u64,
    next: Option<Bytes>,
    messages: MessageStream,
    /// Address of the node that is sending the backup.
    endpoint: String,
}

impl fmt::Debug for Backup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Backup({} secrets from {})", self.secrets, self.endpoint)
    }
}

impl Backup {
    /// Returns the number of secrets in the backup.
    pub const fn secrets(&self) -> u64 {
        self.secrets
    }

    /// Returns the next chunk, or `None` at the end of the file. The node disconnects a client that reads nothing for a
    /// minute.
    ///
    /// # Errors
    /// Returns an [`Error`] if the download is interrupted. The partial file is unusable.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        if let Some(chunk) = self.next.take() {
            return Ok(Some(chunk));
        }
        let Some(message) = self.messages.next().await else { return Ok(None) };
        match message.and_then(decode_chunk) {
            Ok(message) => Ok(Some(message.piece)),
            Err(status) => {
                let error = AttemptError { endpoint: self.endpoint.clone(), why: Why::from_status(&status) };
                Err(final_error(error, false, AttemptOutcome::from_status(&status)))
            }
        }
    }
}

impl Client {
    /// Starts a backup of the whole cluster. It includes every write that was acknowledged before this call.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn create_backup(&self) -> Result<Backup, Error> {
        let cluster = &self.cluster;
        let held = cluster.credential(None, Instant::now() + START_TIMEOUT).await?;
        let first = cluster.endpoints.preferred();
        let mut failed = Error::Incomplete("available endpoint");
        let mut best = BestFailure::default();
        for position in first..first + cluster.endpoints.count() {
            let endpoint = cluster.endpoints.at(position);
            let message = Bytes::from(pb::CreateBackupRequest {}.encode_to_vec());
            let request = cluster.request(endpoint, PATH, message, RetryPolicy::Read, &held);
            failed =
                match timeout(START_TIMEOUT, start_download(endpoint.link.clone(), request, &endpoint.address)).await {
                    Ok(Ok(backup)) => return Ok(backup),
                    Ok(Err(status)) => {
                        let error = endpoint.status_error(&status);
                        let outcome = AttemptOutcome::from_status(&status);
                        if outcome == AttemptOutcome::Refused {
                            return Err(final_error(error, false, outcome));
                        }
                        let (error, outcome) = best.record(error, outcome);
                        final_error(error, false, outcome)
                    }
                    Err(_) => Error::DeadlineExceeded(
                        best.record(endpoint.error(Why::NoAnswer), AttemptOutcome::NotApplied).0,
                    ),
                };
            cluster.endpoints.avoid(position);
        }
        Err(failed)
    }
}

/// Starts the download and waits for the first chunk, so that the caller can fail over if it does not arrive.
async fn start_download(link: Transport, request: Request<Bytes>, endpoint: &str) -> Result<Backup, Status> {
    let (mut messages, liveness) = streaming(link, PATH, request).await?;
    let first = liveness.unless_silent(messages.try_next()).await?;
    let first = first.ok_or_else(|| Status::unavailable("the backup is empty"))?;
    let pb::CreateBackupResponse { secrets, piece } = decode_chunk(first)?;
    Ok(Backup { secrets, next: Some(piece), messages, endpoint: endpoint.to_owned() })
}

fn decode_chunk(message: Bytes) -> Result<pb::CreateBackupResponse, Status> {
    let message = pb::CreateBackupResponse::decode(message);
    message.map_err(|error| Status::data_loss(format!("Cannot decode the message: {error}")))
}
