//! Backups of the whole cluster, for its operators.

use std::fmt;
use std::time::Duration;

use futures_util::StreamExt;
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
use crate::fate::{BestFailure, Fate, Repeat, ended};
use crate::link::{Link, Messages, streaming};
use crate::messages::services;

const PATH: &str = "/conclave.cluster.v1.Backups/CreateBackup";
/// Time for a node to begin a backup. A leader asks its followers first, one after the other.
const OPENING: Duration = Duration::from_secs(40);

services! {
    /// Scheduled backups of a cluster.
    Backups as backups {
        /// The schedule, and what has become of it.
        Read describe_backups(DescribeBackupsRequest) -> DescribeBackupsResponse;
        /// The backups in the place of the schedule.
        Read list_backups(ListBackupsRequest) -> ListBackupsResponse;
        /// The keyring of today for an older backup.
        Read rewrap_backup(RewrapBackupRequest) -> RewrapBackupResponse;
        /// Has the cluster make backups by itself.
        Harmless set_backup_schedule(SetBackupScheduleRequest) -> SetBackupScheduleResponse;
        /// Ends that.
        Harmless remove_backup_schedule(RemoveBackupScheduleRequest) -> RemoveBackupScheduleResponse;
    }
}

/// A backup on its way here: the pieces of a file. It is encrypted, and opens with what opens the cluster now.
pub struct Backup {
    secrets: u64,
    next: Option<Bytes>,
    messages: Messages,
    /// Address of the node that gives it.
    endpoint: String,
}

impl fmt::Debug for Backup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Backup({} secrets from {})", self.secrets, self.endpoint)
    }
}

impl Backup {
    /// Number of the secrets in it.
    pub const fn secrets(&self) -> u64 {
        self.secrets
    }

    /// The next piece of the file; `None` at its end. The node gives a reader up that takes nothing for a minute.
    ///
    /// # Errors
    /// [`Error`] when the backup breaks off. The file is of no use then.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        if let Some(piece) = self.next.take() {
            return Ok(Some(piece));
        }
        let Some(message) = self.messages.next().await else { return Ok(None) };
        match message.and_then(decoded) {
            Ok(message) => Ok(Some(message.piece)),
            Err(status) => {
                let error = AttemptError { endpoint: self.endpoint.clone(), why: Why::of(&status) };
                Err(ended(error, false, Fate::of(&status)))
            }
        }
    }
}

impl Client {
    /// Begins a backup of the whole cluster, with everything that was acknowledged before this call.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn create_backup(&self) -> Result<Backup, Error> {
        let cluster = &self.cluster;
        let held = cluster.prove(None, Instant::now() + OPENING).await?;
        let first = cluster.endpoints.preferred();
        let mut failed = Error::Incomplete("node to ask");
        let mut best = BestFailure::default();
        for position in first..first + cluster.endpoints.count() {
            let endpoint = cluster.endpoints.at(position);
            let message = Bytes::from(pb::CreateBackupRequest {}.encode_to_vec());
            let request = cluster.request(endpoint, PATH, message, Repeat::Read, &held);
            failed = match timeout(OPENING, begin(endpoint.link.clone(), request, &endpoint.address)).await {
                Ok(Ok(backup)) => return Ok(backup),
                Ok(Err(status)) => {
                    let (error, fate) = (endpoint.failed(&status), Fate::of(&status));
                    if fate == Fate::Refused {
                        return Err(ended(error, false, fate));
                    }
                    let (error, fate) = best.record(error, fate);
                    ended(error, false, fate)
                }
                Err(_) => Error::DeadlineExceeded(best.record(endpoint.error(Why::NoAnswer), Fate::NotDone).0),
            };
            cluster.endpoints.avoid(position);
        }
        Err(failed)
    }
}

/// Waits for the first piece, so that another node can be asked if there is none.
async fn begin(link: Link, request: Request<Bytes>, endpoint: &str) -> Result<Backup, Status> {
    let mut messages = streaming(link, PATH, request).await?;
    let first = messages.next().await.ok_or_else(|| Status::unavailable("the backup is empty"))?;
    let pb::CreateBackupResponse { secrets, piece } = first.and_then(decoded)?;
    Ok(Backup { secrets, next: Some(piece), messages, endpoint: endpoint.to_owned() })
}

fn decoded(message: Bytes) -> Result<pb::CreateBackupResponse, Status> {
    let message = pb::CreateBackupResponse::decode(message);
    message.map_err(|error| Status::data_loss(format!("The message cannot be decoded: {error}")))
}
