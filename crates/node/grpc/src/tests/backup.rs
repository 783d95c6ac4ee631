//! Tests of the `CreateBackup` stream.

use proto::cluster::v1::backups_client::BackupsClient;
use service::{BackupDownload, Caller};

use super::*;
use crate::backup::BackupSource;

impl BackupSource for Fake {
    async fn back_up(&self, caller: Caller) -> Result<BackupDownload, ApiError> {
        self.record_call(&caller, "a backup".to_owned(), &[])?;
        let end = Err(ApiError::new(ErrorCode::ServiceUnavailable, "The node has stopped."));
        let chunks = [Ok(Bytes::from_static(b"one")), Ok(Bytes::from(vec![7; 256 << 10])), end];
        Ok(BackupDownload { secrets: 3, chunks: stream::iter(chunks).boxed() })
    }
}

#[tokio::test]
async fn backup_streams_chunks_and_reports_failure() {
    let fake = Fake::new();
    let response = BackupsClient::new(app(&fake)).create_backup(cluster_pb::CreateBackupRequest {}).await.unwrap();
    let mut messages = response.into_inner();
    for expected in [3, 256 << 10] {
        let message = messages.message().await.unwrap().unwrap();
        assert_eq!((message.secrets, message.piece.len()), (3, expected));
    }
    let status = messages.message().await.unwrap_err();
    assert_eq!((status.code(), status.message()), (Code::Unavailable, "The node has stopped."));
    assert_eq!(fake.only_call().input, "a backup");
}
