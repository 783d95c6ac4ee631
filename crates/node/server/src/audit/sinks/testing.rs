//! Fixtures for the tests of sinks.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use audit::{Kind, NodeTrail, Record, Trail, TrailOptions};
use key_service::Barrier;
use net::pki::CertificateAuthority;
use net::tls::{ServerTls, client_port_server_config};
use storage::space::Reserve;
use tempfile::TempDir;
use types::{ClusterId, NodeId, Timestamp};

use super::feed::Feed;

const NOW: Timestamp = Timestamp::from_millis(1_700_000_000_500);

/// An audit trail in a temporary data directory.
pub(super) struct TestTrail {
    pub(super) trail: Arc<NodeTrail>,
    dir: TempDir,
}

impl TestTrail {
    pub(super) fn new() -> Self {
        let options = TrailOptions {
            segment_bytes: 1 << 20,
            log_bytes: u64::MAX,
            archive_bytes: u64::MAX,
            days: 90,
            region: String::new(),
            now: || NOW,
            retention_now: None,
            supervisor: tasks::Supervisor::default(),
            reserve: Reserve::default(),
        };
        let dir = tempfile::tempdir().unwrap();
        let barrier = Arc::new(Barrier::ephemeral(ClusterId([7; 16])));
        Self { trail: Arc::new(NodeTrail::open(dir.path().join("audit"), NodeId(1), barrier, options).unwrap()), dir }
    }

    pub(super) fn dir(&self) -> &Path {
        self.dir.path()
    }

    pub(super) fn cursor_file(&self) -> PathBuf {
        self.dir().join("cursor")
    }

    /// Opens a feed at the saved cursor, as a restarted node does.
    pub(super) fn feed(&self) -> Feed {
        Feed::open("test", self.trail.clone(), self.cursor_file())
    }

    /// Adds a record that is padded with `padding` bytes.
    pub(super) async fn add(&self, request_id: &str, padding: usize) {
        let record = Record::new(NOW, Kind::Call, "secretsmanager:GetSecretValue".to_owned());
        let record = Record { request_id: request_id.to_owned(), user_agent: Some("x".repeat(padding)), ..record };
        self.trail.add(record).durable().await.unwrap();
    }

    /// Adds small records and returns their request IDs.
    pub(super) async fn add_many(&self, prefix: &str, count: usize) -> Vec<String> {
        let ids: Vec<String> = (0..count).map(|number| format!("{prefix}-{number:03}")).collect();
        for id in &ids {
            self.add(id, 0).await;
        }
        ids
    }

    /// Writes a private file and returns its path.
    pub(super) fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.dir().join(name);
        fs::write(&path, text).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
        path
    }
}

/// Creates a CA, and a server configuration for 127.0.0.1 that rejects client certificates from other CAs.
pub(super) fn server_tls() -> (CertificateAuthority, ServerTls) {
    let ca = CertificateAuthority::create("receiver", SystemTime::now()).unwrap();
    let own = ca.issue_server(&["127.0.0.1".to_owned()], SystemTime::now()).unwrap();
    let tls = client_port_server_config(ca.to_pem().0, &own.certificate, &own.key).unwrap();
    (ca, tls)
}

/// Extracts the request IDs from lines of JSON.
pub(super) fn request_ids(lines: &str) -> Vec<String> {
    let id = |line| serde_json::from_str::<serde_json::Value>(line).unwrap()["requestID"].as_str().unwrap().to_owned();
    lines.lines().map(id).collect()
}
