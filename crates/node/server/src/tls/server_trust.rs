//! Keeps the CA files current that clients on a node's machine use to verify the nodes.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use files::Access;
use net::pki;
use service::client_cas::Keys;

/// Updates the server CAs in the client CA file at `path`, and writes `ca.pem` next to it.
///
/// `rotated` holds the trusted server CAs, or is empty if the cluster still has its first. `certificate` is this node's.
pub(super) fn update(path: &Path, rotated: &str, certificate: &str) -> anyhow::Result<()> {
    // The key identifies an operator directory, which the command line maintains.
    if path.with_extension("key").exists() {
        return Ok(());
    }
    let mut servers = pki::certificates(rotated).unwrap_or_default();
    // Leave out the cross-certificates, whose issuer OpenSSL would look for.
    servers.dedup_by(|next, first| pki::have_same_key(next, first));
    let old = files::read_text(path)?;
    let new = with_server_cas(&old, &servers)?;
    // The original client CA vouches for dropped server CAs, so it is left out where possible.
    let bundle = if pki::is_signed_by(certificate, rotated) { servers.concat() } else { new.clone() };
    files::write_ca_file(path, &bundle)?;
    // A link, a read-only file and another user's file are managed by someone else.
    let file = fs::symlink_metadata(path)?;
    let is_own = file.is_file() && !file.permissions().readonly() && file.uid() == files::ownership::effective_uid();
    if new != old && is_own {
        files::replace(path, Access::Public, new.as_bytes())?;
    }
    Ok(())
}

/// Replaces the generated server CAs in a file's text. Never changes which clients it admits.
fn with_server_cas(text: &str, servers: &[String]) -> anyhow::Result<String> {
    let present = pki::certificates(text)?;
    let current = Keys::of(servers);
    let is_dropped = |ca: &&String| {
        !servers.is_empty() && pki::names_server_ca(ca) && !pki::may_sign_clients(ca) && !current.contains(ca)
    };
    let mut text = present.iter().filter(is_dropped).fold(text.to_owned(), |text, ca| text.replace(ca, ""));
    for ca in servers.iter().filter(|ca| !present.contains(ca) && !pki::may_sign_clients(ca)) {
        text = format!("{}\n{ca}", text.trim_end());
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use net::pki::{CertificateAuthority, SERVER_CA_NAME};

    use super::*;

    #[test]
    fn files_follow_rotations_and_keep_what_the_site_wrote() {
        let dir = tempfile::tempdir().unwrap();
        let now = SystemTime::now();
        let [path, ca_file] = ["client-ca.pem", "ca.pem"].map(|name| dir.path().join(name));
        let own = format!("# Ours\n{}", CertificateAuthority::create("clients", now).unwrap().to_pem().0);
        fs::write(&path, &own).unwrap();
        for _ in 0..2 {
            let servers = CertificateAuthority::create_for_servers(SERVER_CA_NAME, now).unwrap();
            let pem = servers.to_pem().0;
            update(&path, pem, &servers.issue_server(&["node".to_owned()], now).unwrap().certificate).unwrap();
            assert_eq!(fs::read_to_string(&path).unwrap(), format!("{own}{pem}"));
            assert_eq!(pki::certificates(&fs::read_to_string(&ca_file).unwrap()).unwrap(), [pem]);
        }
        fs::write(&ca_file, &own).unwrap();
        update(&path, "", "").unwrap();
        assert_eq!(fs::read_to_string(&ca_file).unwrap(), own);
    }
}
