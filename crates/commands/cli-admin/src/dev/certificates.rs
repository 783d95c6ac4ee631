//! Renews expiring certificates when a dev cluster is resumed.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use anyhow::Context;
use files::read_text;
use net::pki;
use types::{AccountId, NodeId};

use super::layout::Layout;
use crate::operator;

/// How long before expiry a certificate is renewed.
const RENEWAL_WINDOW: Duration = Duration::from_hours(30 * 24);

/// Renews the root and node certificates that have expired or will expire soon.
pub(super) fn renew(
    layout: &Layout,
    account: AccountId,
    nodes: impl IntoIterator<Item = NodeId>,
    now: SystemTime,
) -> anyhow::Result<()> {
    let operator = layout.operator();
    if expires_soon(&operator.root_certificate(), now)? {
        let created = layout.staging_dir();
        let issue = || operator::issue_root(&operator, account, &created);
        replace(issue, &created, &created, &operator.0, &["root"]).context("cannot renew the root certificate")?;
    }
    for id in nodes {
        let tls = layout.node(id).join("tls");
        if expires_soon(&tls.join("node.pem"), now)? || expires_soon(&tls.join("server.pem"), now)? {
            let created = layout.staging_dir();
            let issue = || operator::reissue_node(&operator, &created, id, Vec::new()).map(drop);
            let renewed = replace(issue, &created, &created.join("tls"), &tls, &["node", "server"]);
            renewed.with_context(|| format!("cannot renew the certificates of node {id}"))?;
        }
    }
    Ok(())
}

fn expires_soon(certificate: &Path, now: SystemTime) -> anyhow::Result<bool> {
    let validities = pki::validities(&read_text(certificate)?).with_context(|| certificate.display().to_string())?;
    Ok(validities.first().is_none_or(|valid| *valid.end() < now + RENEWAL_WINDOW))
}

/// Issues certificates in the directory `created` and moves them from `from` to `to`. Keys are moved first, so that
/// after a crash the old certificate is still in place and triggers renewal on the next start.
fn replace(
    issue: impl FnOnce() -> anyhow::Result<()>,
    created: &PathBuf,
    from: &Path,
    to: &Path,
    names: &[&str],
) -> anyhow::Result<()> {
    if created.exists() {
        std::fs::remove_dir_all(created)?;
    }
    issue()?;
    for extension in ["key", "pem"] {
        for name in names {
            let file = format!("{name}.{extension}");
            std::fs::rename(from.join(&file), to.join(&file))?;
        }
    }
    Ok(std::fs::remove_dir_all(created)?)
}

#[cfg(test)]
mod tests {
    use crate::operator::{Credentials, InitOptions, InitProvider, NodeAddresses, NodeOptions, Tuning};

    use super::*;

    #[test]
    fn certificates_are_renewed_only_near_expiry() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::open(dir.path()).unwrap();
        let account: AccountId = "123456789012".parse().unwrap();
        let regions = vec![types::Region::parse("us-east-1").unwrap()];
        let options =
            InitOptions { account, regions, credentials: Credentials::generate(), provider: InitProvider::Keyfile };
        operator::init(&layout.operator(), options).unwrap();
        let id = NodeId(2);
        files::private_dir(&layout.nodes()).unwrap();
        let listen = "127.0.0.1:1".parse().unwrap();
        let options = NodeOptions {
            id,
            hosts: vec!["127.0.0.1".to_owned()],
            addresses: NodeAddresses {
                client_listen: listen,
                client_advertise: "127.0.0.1:1".to_owned(),
                peer_listen: listen,
                peer_advertise: "127.0.0.1:2".to_owned(),
            },
            first: false,
            install_dir: layout.node(id),
            data_dir: layout.node(id).join("data"),
            tuning: Tuning::Shared,
            peer_unseal: true,
            console_port: None,
        };
        operator::issue_node(&layout.operator(), &layout.node(id), &options).unwrap();

        let tls = layout.node(id).join("tls");
        let pairs = [layout.operator().0.join("root"), tls.join("node"), tls.join("server")];
        let files = || {
            let names = pairs.iter().flat_map(|pair| [pair.with_extension("pem"), pair.with_extension("key")]);
            names.map(|file| read_text(&file).unwrap()).collect::<Vec<_>>()
        };
        let keyring = std::fs::read(layout.node(id).join("data/keyring")).unwrap();
        let before = files();
        let now = SystemTime::now();
        renew(&layout, account, [id], now + Duration::from_hours(300 * 24)).unwrap();
        assert_eq!(files(), before);
        renew(&layout, account, [id], now + Duration::from_hours(340 * 24)).unwrap();
        assert!(files().iter().zip(&before).all(|(new, old)| new != old));
        assert_eq!(std::fs::read(layout.node(id).join("data/keyring")).unwrap(), keyring);
        assert!(!layout.staging_dir().exists());
    }
}
