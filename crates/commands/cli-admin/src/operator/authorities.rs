//! Manages the CAs in the operator directory, which issue certificates for new nodes and clients.
//!
//! A pending CA is stored next to the current one until the cluster has accepted it, so an interrupted rotation resumes
//! with the same CA.
//!
//! Clients trust `client-ca.pem`, its copy `ca.pem`, or `server-ca.pem`. During a server CA rotation, each has both CAs.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use anyhow::Context;
use cli::input;
use cli::operator_dir::{OperatorDir, authority};
use files::validity::date;
use files::{Access, read_text};
use net::pki::{self, CertificateAuthority, PkiError, SERVER_CA_NAME};
use state::AuthorityRole;
use types::report::Usage;

use super::RebuiltFiles;

/// Name of the CA that signs node certificates.
pub(super) const NODE_CA: &str = "conclave node CA";

/// The certificate authorities in an operator directory.
#[derive(Debug)]
pub(crate) struct Authorities(OperatorDir);

impl Authorities {
    /// Locates the CAs in `dir` or, by default, in the directory that contains the trusted CA file `ca`.
    ///
    /// # Errors
    /// Returns [`Usage`] if that is not an operator directory.
    pub(crate) fn find(dir: Option<PathBuf>, ca: Option<&Path>) -> Result<Self, Usage> {
        let dir = dir.or_else(|| Some(ca?.parent()?.to_owned()));
        let operator = dir.map(OperatorDir).filter(|operator| operator.cluster().exists());
        let none = || {
            let text = "--dir must be the directory that `conclave operator init` created for this cluster. If it is \
                        lost, see `conclave operator rebuild`";
            Usage(text.to_owned())
        };
        operator.map(Self).ok_or_else(none)
    }

    pub(crate) const fn operator(&self) -> &OperatorDir {
        &self.0
    }

    /// Returns the CA that currently issues certificates. Creates a pending server CA if the directory has no server CA
    /// yet.
    pub(crate) fn current(&self, role: AuthorityRole) -> anyhow::Result<CertificateAuthority> {
        let [certificate, key] = self.files(role);
        if role == AuthorityRole::Server && !key.exists() {
            return self.next(role, SystemTime::now());
        }
        authority(&certificate, &key)
    }

    /// Checks that the directory contains the cluster's CA, which `of_cluster` gives in PEM format. If an interrupted
    /// import or rotation left that CA pending, installs it and returns `true`.
    ///
    /// # Errors
    /// Fails if the CAs differ. The error identifies both.
    pub(crate) fn reconcile(&self, role: AuthorityRole, of_cluster: &str) -> anyhow::Result<bool> {
        if self.install_if_pending(role, of_cluster)? {
            return Ok(true);
        }
        let [certificate, _] = self.files(role);
        let own = certificate.exists().then(|| input::read_certificates(&certificate)).transpose()?;
        if own.as_ref().is_some_and(|own| pki::have_same_key(own, of_cluster)) {
            return Ok(false);
        }
        let own = own.map_or_else(|| "does not exist".to_owned(), |own| format!("is {}", pki::describe(&own)));
        let name = role.name();
        let dir = self.0.0.display();
        anyhow::bail!(
            "the cluster already has the {name} CA {}, but {} {own}. Use the operator directory that has the \
             cluster's CA, or install a new CA in both the cluster and this directory with `conclave cluster \
             authority rotate {name} --dir {dir}`. Nothing was changed",
            pki::describe(of_cluster),
            certificate.display(),
        )
    }

    /// Installs the pending CA if the cluster has already accepted it, and returns whether it did.
    pub(crate) fn install_if_pending(&self, role: AuthorityRole, of_cluster: &str) -> anyhow::Result<bool> {
        match self.pending(role)? {
            Some(pending) if pki::have_same_key(pending.to_pem().0, of_cluster) => {
                self.install(role, &pending).map(|()| true)
            }
            _ => Ok(false),
        }
    }

    fn pending(&self, role: AuthorityRole) -> anyhow::Result<Option<CertificateAuthority>> {
        let [certificate, key] = self.files(role).map(|file| pending_path(&file));
        certificate.try_exists()?.then(|| authority(&certificate, &key)).transpose()
    }

    /// Adds the pending server CA to both CA files, creating it if necessary. Returns its certificate.
    pub(crate) fn publish_server_ca(&self, now: SystemTime) -> anyhow::Result<String> {
        let root = pki::certificates(self.next(AuthorityRole::Server, now)?.to_pem().0)?.swap_remove(0);
        for path in [self.0.server_ca(), self.0.client_ca()] {
            if path.try_exists()? && !has_key(&read_bundle(&path)?, &root) {
                append(&path, &root)?;
            }
        }
        Ok(root)
    }

    /// Returns the pending server CA if [`Self::publish_server_ca`] has completed, so that clients can know it.
    pub(crate) fn published_server_ca(&self) -> anyhow::Result<Option<CertificateAuthority>> {
        let bundle = read_bundle(&self.0.client_ca())?;
        Ok(self.pending(AuthorityRole::Server)?.filter(|pending| has_key(&bundle, pending.to_pem().0)))
    }

    /// Returns the pending CA, creating it if necessary. [`Self::install`] makes it the current one.
    pub(crate) fn next(&self, role: AuthorityRole, now: SystemTime) -> anyhow::Result<CertificateAuthority> {
        if let Some(pending) = self.pending(role)? {
            return Ok(pending);
        }
        let [certificate, key] = self.files(role).map(|file| pending_path(&file));
        let created = self.generate(role, now)?;
        let (certificate_pem, key_pem) = created.to_pem();
        files::replace(&key, Access::Private, key_pem.expose_secret().as_bytes())?;
        files::replace(&certificate, Access::Public, certificate_pem.as_bytes())?;
        Ok(created)
    }

    fn generate(&self, role: AuthorityRole, now: SystemTime) -> anyhow::Result<CertificateAuthority> {
        let name = |kind: &str| format!("{kind} {}", date(now));
        if role == AuthorityRole::Node {
            return Ok(CertificateAuthority::create(&name(NODE_CA), now)?);
        }
        let create = || CertificateAuthority::create_for_servers(&name(SERVER_CA_NAME), now);
        let clients = authority(&self.0.client_ca(), &self.0.client_ca_key())?;
        match create()?.cross_signed_by(&clients, now) {
            Err(PkiError::CannotCrossSign) => Ok(create()?),
            vouched => Ok(vouched?),
        }
    }

    /// Makes `taken` the directory's current CA, once the cluster has accepted it.
    pub(crate) fn install(&self, role: AuthorityRole, taken: &CertificateAuthority) -> anyhow::Result<()> {
        let [certificate, key] = self.files(role);
        if pending_path(&certificate).exists() {
            let (certificate_pem, key_pem) = taken.to_pem();
            let mut former = if role == AuthorityRole::Server { read_bundle(&certificate)? } else { Vec::new() };
            former.retain(|known| !pki::have_same_key(known, certificate_pem));
            let bundle = certificate_pem.to_owned() + &former.concat();
            files::replace(&key, Access::Private, key_pem.expose_secret().as_bytes())?;
            files::replace(&certificate, Access::Public, bundle.as_bytes())?;
            files::remove(&pending_path(&certificate))?;
            files::remove(&pending_path(&key))?;
        }
        if role == AuthorityRole::Server { self.add_to_client_bundle(taken.to_pem().0) } else { Ok(()) }
    }

    /// Appends a server CA to `client-ca.pem` unless a CA in that file has already signed it.
    fn add_to_client_bundle(&self, server_ca: &str) -> anyhow::Result<()> {
        let known = read_text(&self.0.client_ca())?;
        let is_known = |authority: &String| pki::is_signed_by(authority, &known);
        if pki::certificates(server_ca)?.iter().any(is_known) {
            return Ok(());
        }
        append(&self.0.client_ca(), server_ca)?;
        self.0.write_ca().map(drop)
    }

    /// Removes the predecessors of the server CA `current` from both CA files. `former` is the one that the cluster has
    /// just dropped, which `server-ca.pem` lacks if an older release began the rotation.
    pub(crate) fn remove_dropped(&self, current: &str, former: Option<String>) -> anyhow::Result<()> {
        let listed = read_bundle(&self.0.server_ca())?;
        if !listed.first().is_some_and(|first| pki::have_same_key(first, current)) {
            // The directory is outdated, and its first CA must still match its key.
            return remove(&self.0.client_ca(), former.as_slice());
        }
        let mut kept = read_bundle(&pending_path(&self.0.server_ca()))?;
        kept.push(current.to_owned());
        let is_dropped = |known: &String| pki::names_server_ca(known) && !has_key(&kept, known);
        let dropped: Vec<_> = listed.into_iter().filter(is_dropped).chain(former).collect();
        // `server-ca.pem` comes last, because a repeated run finds the dropped CAs there.
        remove(&self.0.client_ca(), &dropped)?;
        remove(&self.0.server_ca(), &dropped)
    }

    /// Rewrites `client-ca.pem` so that it trusts `server_ca` directly and no longer trusts the server CAs cross-signed
    /// by the client CA. Future server CAs are not cross-signed. Returns the path of the file.
    pub(crate) fn trust_only(&self, server_ca: &str) -> anyhow::Result<PathBuf> {
        let path = self.0.client_ca();
        let mut bundle = pki::certificates(&input::read_certificates(&path)?)?;
        if pki::may_sign_authorities(&bundle[0])? {
            bundle[0] = authority(&path, &self.0.client_ca_key())?.restricted_to_clients()?;
            bundle.retain(|known| !pki::have_same_key(known, server_ca));
            bundle.push(pki::certificates(server_ca)?.swap_remove(0));
            files::replace(&path, Access::Public, bundle.concat().as_bytes())?;
        }
        Ok(path)
    }

    /// Returns the pending client CA, creating it if necessary. It cannot vouch for servers.
    pub(crate) fn next_client_ca(&self) -> anyhow::Result<CertificateAuthority> {
        let certificate = pending_path(&self.0.client_ca());
        let key = pending_path(&self.0.client_ca_key());
        if !certificate.try_exists()? {
            let created = RebuiltFiles::generate_client_ca()?;
            files::replace(&key, Access::Private, created.to_pem().1.expose_secret().as_bytes())?;
            files::replace(&certificate, Access::Public, created.restricted_to_clients()?.as_bytes())?;
        }
        authority(&certificate, &key)
    }

    /// Makes the pending client CA the current one, and returns the path of a copy of its predecessor's certificate.
    ///
    /// The predecessor also stays in `client-ca.pem`, so that a node issued from this directory accepts existing clients.
    pub(crate) fn install_client_ca(&self, next: &CertificateAuthority) -> anyhow::Result<PathBuf> {
        let (certificate, key) = next.to_pem();
        let mut others = read_bundle(&self.0.client_ca())?;
        others.retain(|known| !pki::have_same_key(known, certificate));
        let former = others.first().context("client-ca.pem does not contain the previous client CA")?;
        let digest = hex::encode(pki::key_digest(former).context("the previous client CA is unreadable")?);
        let copy = self.0.former_client_cas().join(format!("{digest:.16}.pem"));
        files::private_dir(&self.0.former_client_cas())?;
        files::replace(&copy, Access::Public, former.as_bytes())?;
        files::replace(&self.0.client_ca_key(), Access::Private, key.expose_secret().as_bytes())?;
        files::replace(&self.0.client_ca(), Access::Public, format!("{certificate}{}", others.concat()).as_bytes())?;
        files::remove(&pending_path(&self.0.client_ca()))?;
        files::remove(&pending_path(&self.0.client_ca_key()))?;
        Ok(copy)
    }

    /// Returns the certificate path and the key path.
    fn files(&self, role: AuthorityRole) -> [PathBuf; 2] {
        match role {
            AuthorityRole::Node => [self.0.node_ca(), self.0.node_ca_key()],
            AuthorityRole::Server => [self.0.server_ca(), self.0.server_ca_key()],
        }
    }
}

/// Returns the certificates in a file, or none if it does not exist.
fn read_bundle(path: &Path) -> anyhow::Result<Vec<String>> {
    if path.try_exists()? { Ok(pki::certificates(&input::read_certificates(path)?)?) } else { Ok(Vec::new()) }
}

fn has_key(bundle: &[String], certificate: &str) -> bool {
    bundle.iter().any(|known| pki::have_same_key(known, certificate))
}

fn append(path: &Path, certificate: &str) -> anyhow::Result<()> {
    // Other TLS libraries skip a certificate that starts on the same line where the previous one ends.
    let bundle = format!("{}\n{certificate}", read_text(path)?.trim_end());
    files::replace(path, Access::Public, bundle.as_bytes())
}

/// Removes every certificate of the `dropped` CAs from a file, unless that would leave it empty.
fn remove(path: &Path, dropped: &[String]) -> anyhow::Result<()> {
    let (removed, left): (Vec<_>, Vec<_>) = read_bundle(path)?.into_iter().partition(|known| has_key(dropped, known));
    if removed.is_empty() || left.is_empty() {
        return Ok(());
    }
    files::replace(path, Access::Public, left.concat().as_bytes())
}

/// Returns the path for a pending CA, which the cluster may not have accepted yet.
fn pending_path(file: &Path) -> PathBuf {
    let mut name = file.as_os_str().to_owned();
    name.push(".next");
    name.into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operator::issue_node::tests::operator;

    fn text(authority: &CertificateAuthority) -> String {
        authority.to_pem().0.to_owned()
    }

    #[test]
    fn pending_ca_is_reused_until_installed() {
        let temp = tempfile::tempdir().unwrap();
        let operator = operator(temp.path());
        let authorities = Authorities::find(None, Some(&operator.client_ca())).unwrap();
        let clients = read_text(&operator.client_ca()).unwrap();
        for role in [AuthorityRole::Node, AuthorityRole::Server] {
            let present = text(&authorities.current(role).unwrap());
            let next = authorities.next(role, SystemTime::now()).unwrap();
            assert_eq!(text(&authorities.next(role, SystemTime::now()).unwrap()), text(&next));
            assert_eq!(text(&authorities.current(role).unwrap()), present);
            authorities.install(role, &next).unwrap();
            assert_eq!(text(&authorities.current(role).unwrap()), text(&next));
            assert_ne!(text(&authorities.next(role, SystemTime::now()).unwrap()), text(&next));
        }
        assert_eq!(read_text(&operator.client_ca()).unwrap(), clients, "the client CA must not change");
        assert!(Authorities::find(None, Some(&temp.path().join("ca.pem"))).is_err());
    }

    #[test]
    fn standalone_server_ca_is_trusted_then_removed() {
        let temp = tempfile::tempdir().unwrap();
        let operator = operator(temp.path());
        let authorities = Authorities::find(Some(operator.0.clone()), None).unwrap();
        let before = read_text(&operator.client_ca()).unwrap();
        let alone = CertificateAuthority::create(SERVER_CA_NAME, SystemTime::now()).unwrap();
        for _ in 0..2 {
            authorities.install(AuthorityRole::Server, &alone).unwrap();
            assert_eq!(read_text(&operator.client_ca()).unwrap(), format!("{before}{}", text(&alone)));
        }
        let current = text(&authorities.current(AuthorityRole::Server).unwrap());
        authorities.remove_dropped(&current, Some(text(&alone))).unwrap();
        assert_eq!(read_text(&operator.client_ca()).unwrap(), before);
    }

    #[test]
    fn both_files_trust_both_cas_until_the_drop() {
        let temp = tempfile::tempdir().unwrap();
        let operator = operator(temp.path());
        let authorities = Authorities::find(Some(operator.0.clone()), None).unwrap();
        let trusted = |ca: &str| {
            let chain = pki::certificates(ca).unwrap();
            let bundles = [operator.client_ca(), operator.server_ca()].map(|path| read_text(&path).unwrap());
            bundles.map(|bundle| chain.iter().any(|link| pki::is_signed_by(link, &bundle)))
        };
        let role = AuthorityRole::Server;
        for _ in 0..3 {
            let old = text(&authorities.current(role).unwrap());
            authorities.next(role, SystemTime::now()).unwrap();
            assert!(authorities.published_server_ca().unwrap().is_none());
            let new = authorities.publish_server_ca(SystemTime::now()).unwrap();
            assert_eq!(authorities.publish_server_ca(SystemTime::now()).unwrap(), new);
            assert_eq!(text(&authorities.current(role).unwrap()), old);
            assert_eq!([trusted(&old), trusted(&new)], [[true; 2]; 2]);

            assert!(authorities.install_if_pending(role, &new).unwrap());
            assert_eq!([trusted(&old), trusted(&new)], [[true; 2]; 2]);

            authorities.remove_dropped(&new, None).unwrap();
            authorities.trust_only(&new).unwrap();
            assert_eq!([trusted(&pki::certificates(&old).unwrap()[0]), trusted(&new)], [[false; 2], [true; 2]]);
        }
    }

    #[test]
    fn interrupted_client_ca_rotation_resumes() {
        let temp = tempfile::tempdir().unwrap();
        let operator = operator(temp.path());
        let authorities = Authorities::find(Some(operator.0.clone()), None).unwrap();
        let old = read_text(&operator.client_ca()).unwrap();
        let new = text(&authorities.next_client_ca().unwrap());
        std::fs::write(operator.client_ca(), format!("{new}{old}")).unwrap();

        let former = authorities.install_client_ca(&authorities.next_client_ca().unwrap()).unwrap();
        assert_eq!(read_text(&former).unwrap(), old);
        assert_eq!(read_text(&operator.client_ca()).unwrap(), format!("{new}{old}"));
        assert_eq!(text(&authority(&operator.client_ca(), &operator.client_ca_key()).unwrap()), new);
        assert!(!pki::may_sign_authorities(&new).unwrap());
    }

    #[test]
    fn reconcile_compares_with_cluster_ca() {
        let temp = tempfile::tempdir().unwrap();
        let authorities = Authorities::find(Some(operator(temp.path()).0), None).unwrap();
        let role = AuthorityRole::Node;
        let first = text(&authorities.current(role).unwrap());
        assert!(!authorities.reconcile(role, &first).unwrap());

        let pending = text(&authorities.next(role, SystemTime::now()).unwrap());
        assert!(authorities.reconcile(role, &pending).unwrap());
        let error = authorities.reconcile(role, &first).unwrap_err().to_string();
        for part in [pki::describe(&first), pki::describe(&pending), "authority rotate node".to_owned()] {
            assert!(error.contains(&part), "{error}");
        }
    }
}
