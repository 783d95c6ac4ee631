//! Keeps the certificates of a node good while it runs, without a restart.
//!
//! Each look does three things. Changed files of operators are taken. Certificates that an authority of the cluster has
//! signed are renewed in time, with new keys. And the cluster is told, so that all nodes and operators see it.
//!
//! The node signs its new certificates itself: every node that is not sealed can open the authorities in the state. A
//! certificate of the client port needs no quorum for that, so a node has a good one before clients can connect. The
//! key for the peer port is pinned in the log before its first use.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use anyhow::Context;
use consensus::{AccessChanges, Replica, trusted_authorities};
use files::validity::{date, seconds};
use net::pki::{self, Issued};
use state::{AuthorityRole, CertificateNote, Command, EndingClient, NodeCertificates, NoteCertificates, State};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Mutex;
use types::{Timestamp, limits};

use super::expiry::{Care, Certificate, Certificates};
use super::renewal_schedule::{Outlook, validity};
use super::{Authorities, Tls, TlsFiles, text};
use crate::config::Config;

/// The longest pause between two looks.
const LOOK_EVERY: Duration = Duration::from_secs(10);
/// Looks in the life of a certificate that does not last long.
const LOOKS: u32 = 36;
/// Time for a report to be applied; the next look makes it again.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// Interval at which a starting node checks whether it can send its first report.
const FIRST_REPORT_POLL: Duration = Duration::from_millis(20);

const ROTATE: &str = "`conclave cluster authority rotate` makes the next one";
const ADD: &str = "give the cluster the next one with `conclave cluster client-ca add`";

/// The certificates of a node, and all that keeps them good.
pub(crate) struct Keeper {
    config: Arc<Config>,
    files: TlsFiles,
    /// Absent while the node is sealed.
    replica: Option<Replica>,
    certificates: Arc<Certificates>,
    /// Failures of the last look, so that each is told once.
    failures: Vec<String>,
}

impl Keeper {
    /// Reads the certificates and authorities of a node.
    ///
    /// # Errors
    /// A file that cannot be used.
    pub(crate) fn read(config: &Arc<Config>) -> anyhow::Result<Self> {
        let (files, config) = (TlsFiles::read(config)?, config.clone());
        let keeper = Self { config, files, replica: None, certificates: Arc::default(), failures: Vec::new() };
        keeper.show(false)?;
        Ok(keeper)
    }

    pub(crate) fn tls(&self) -> &Tls {
        self.files.tls()
    }

    pub(crate) fn certificates(&self) -> &Arc<Certificates> {
        &self.certificates
    }

    /// Looks again and again from now on, and when SIGHUP comes.
    ///
    /// # Errors
    /// When the system does not let the process listen for the signal.
    pub(crate) fn work(self) -> anyhow::Result<Arc<Mutex<Self>>> {
        let mut hangup = signal(SignalKind::hangup())?;
        let pause = (self.config.tls.certificate_lifetime() / LOOKS).min(LOOK_EVERY);
        let keeper = Arc::new(Mutex::new(self));
        let working = keeper.clone();
        tokio::spawn(async move {
            loop {
                tokio::select! {
                    () = tokio::time::sleep(pause) => {}
                    Some(()) = hangup.recv() => tracing::info!("SIGHUP: the files of certificates are read again"),
                }
                working.lock().await.look(SystemTime::now()).await;
            }
        });
        Ok(keeper)
    }

    /// Goes by the state of the node from now on. On return the client port has a certificate that is in date, if the
    /// node can make one, and takes the clients that it should.
    pub(crate) fn unseal(&mut self, replica: &Replica, now: SystemTime) -> Arc<Certificates> {
        self.replica = Some(replica.clone());
        let failures = self.look_here(now);
        self.tell(failures);
        self.certificates.clone()
    }

    async fn look(&mut self, now: SystemTime) {
        let mut failures = self.look_here(now);
        if let Some(replica) = self.replica.clone().filter(is_in_cluster) {
            let renewed = self.renew_for_peers(&replica, now).await;
            failures.extend(failure("the certificate of the peer port is not renewed", renewed));
            let reported = self.report(&replica, now).await;
            failures.extend(failure("the cluster does not know the certificates of this node", reported));
        }
        self.tell(failures);
    }

    /// Does what needs no other node. Answers what has failed.
    fn look_here(&mut self, now: SystemTime) -> Vec<String> {
        let mut unusable = self.files.reload(now);
        unusable.extend(self.trust_clients().err());
        let reload_failed = !unusable.is_empty();
        let unusable = unusable.into_iter().map(Err);
        let mut failures: Vec<String> =
            unusable.filter_map(|error| failure("a file cannot be used, and the old one is", error)).collect();
        let renewed = self.renew_for_clients(now);
        failures.extend(failure("the certificate of the client port is not renewed", renewed));
        failures.extend(failure("the certificates cannot be shown", self.show(reload_failed)));
        failures
    }

    /// Has the client port take the clients that it should, and no others.
    fn trust_clients(&mut self) -> anyhow::Result<()> {
        let of_file = self.files.client_ca().clone();
        let trusted = match self.state() {
            Some(state) => without_removed(&state, of_clients(&state, state.client_authorities(of_file))),
            None => of_file,
        };
        self.files.trust_clients_of(trusted)
    }

    fn tell(&mut self, failures: Vec<String>) {
        for failure in failures.iter().filter(|failure| !self.failures.contains(failure)) {
            tracing::error!("{failure}");
        }
        self.failures = failures;
    }

    fn state(&self) -> Option<State> {
        self.replica.as_ref().map(|replica| replica.local_state().state.clone())
    }

    fn outlook(&self, state: &State, role: AuthorityRole) -> anyhow::Result<Outlook> {
        Outlook::of(state, role, &self.files.used(role).pair().certificate, self.config.tls.certificate_lifetime())
    }

    fn renew_for_clients(&mut self, now: SystemTime) -> anyhow::Result<()> {
        let Some(replica) = self.replica.clone() else { return Ok(()) };
        let issued = self.issue_if_due(&replica, AuthorityRole::Server, now)?;
        issued.map_or(Ok(()), |issued| self.renew(AuthorityRole::Server, issued))
    }

    async fn renew_for_peers(&mut self, replica: &Replica, now: SystemTime) -> anyhow::Result<()> {
        let Some(issued) = self.issue_if_due(replica, AuthorityRole::Node, now)? else { return Ok(()) };
        let mut certificates = self.made_report(&replica.local_state().state, replica, now)?;
        certificates.keys.extend(pki::key_digest(&issued.certificate));
        propose(replica, Command::NoteCertificates(NoteCertificates { certificates })).await?;
        self.renew(AuthorityRole::Node, issued)
    }

    /// Issues the next certificate of a port if it is time for it.
    fn issue_if_due(&self, replica: &Replica, role: AuthorityRole, now: SystemTime) -> anyhow::Result<Option<Issued>> {
        if !self.outlook(&replica.local_state().state, role)?.is_due(now) {
            return Ok(None);
        }
        let hosts = pki::hosts(&self.files.used(role).pair().certificate)?;
        Ok(Some(replica.issue_certificate(role, &hosts, self.config.tls.certificate_lifetime(), now)?))
    }

    fn renew(&mut self, role: AuthorityRole, issued: Issued) -> anyhow::Result<()> {
        let until = date(*validity(&issued.certificate)?.end());
        self.files.renew(role, issued)?;
        tracing::info!(certificate = role.name(), until, "the node has renewed a certificate");
        Ok(())
    }

    /// Tells the cluster of the certificates if something is new.
    async fn report(&self, replica: &Replica, now: SystemTime) -> anyhow::Result<()> {
        let state = replica.local_state().state.clone();
        let certificates = self.made_report(&state, replica, now)?;
        let is_known = state.certificates_of(replica.id()).is_some_and(|known| **known == certificates);
        let report = Command::NoteCertificates(NoteCertificates { certificates });
        if is_known || state.cluster().is_none() || state.must_allow(&report).is_err() {
            return Ok(());
        }
        propose(replica, report).await
    }

    fn made_report(&self, state: &State, replica: &Replica, now: SystemTime) -> anyhow::Result<NodeCertificates> {
        let (peer, server) = (self.note(state, AuthorityRole::Node)?, self.note(state, AuthorityRole::Server)?);
        let known = state.authority(AuthorityRole::Node).map(|known| known.certificate.clone());
        let certificate = &self.files.used(AuthorityRole::Node).pair().certificate;
        let mut authorities = self.files.node_ca().iter().cloned().chain(known);
        let client_authorities = of_clients(state, self.files.client_ca().clone());
        let ending = self.certificates.ending_clients(now).into_iter();
        Ok(NodeCertificates {
            node: replica.id(),
            keys: vec![self.files.tls().dialer.own_key()?],
            peer,
            node_authority: authorities.find(|it| pki::is_signed_by(certificate, it)).unwrap_or_default(),
            server,
            client_authorities: client_authorities.into_iter().take(limits::CLIENT_AUTHORITIES).collect(),
            clients: ending.map(|(name, ends)| EndingClient { name, ends: timestamp(ends) }).collect(),
        })
    }

    fn note(&self, state: &State, role: AuthorityRole) -> anyhow::Result<CertificateNote> {
        let Outlook { valid, authority, renews } = self.outlook(state, role)?;
        let path = self.files.used(role).pair().path.display().to_string();
        let (ends, renews) = (timestamp(*valid.end()), renews.map(timestamp));
        Ok(CertificateNote { ends, renews, authority, path: path.into() })
    }

    /// Has log and metrics tell of the certificates that are in use now.
    fn show(&self, reload_failed: bool) -> anyhow::Result<()> {
        let state = self.state();
        let mut all = vec![
            self.shown("server", state.as_ref(), AuthorityRole::Server)?,
            self.shown("node", state.as_ref(), AuthorityRole::Node)?,
            longest("client-ca", self.config.client.client_ca.clone(), &text(self.files.client_ca()), ADD)?,
        ];
        let of_state = |role| state.as_ref().map(|state| trusted_authorities(state, role)).unwrap_or_default();
        let (of_nodes, of_servers) = (of_state(AuthorityRole::Node), of_state(AuthorityRole::Server));
        all.push(if of_nodes.is_empty() {
            longest("node-ca", self.config.peer.node_ca.clone(), &text(self.files.node_ca()), ROTATE)?
        } else {
            longest("node-ca", "authority of nodes".into(), &of_nodes, ROTATE)?
        });
        if !of_servers.is_empty() {
            all.push(longest("server-ca", "authority of client ports".into(), &of_servers, ROTATE)?);
        }
        self.certificates.show(all, reload_failed);
        Ok(())
    }

    fn shown(&self, name: &'static str, state: Option<&State>, role: AuthorityRole) -> anyhow::Result<Certificate> {
        let used = self.files.used(role);
        let renews = match state {
            Some(state) => self.outlook(state, role)?.renews.is_some(),
            None => used.is_renewed(),
        };
        let (path, valid) = (used.pair().path.clone(), validity(&used.pair().certificate)?);
        Ok(Certificate { name, path, valid, care: if renews { Care::Own } else { Care::Replace } })
    }
}

/// Has the client port let go of clients as soon as the state says so, for as long as the replica runs.
pub(crate) async fn heed(keeper: Arc<Mutex<Keeper>>, mut changes: AccessChanges) {
    tokio::spawn(tokio::time::timeout(LOOK_EVERY, report_early(keeper.clone())));
    while changes.next().await.is_some() {
        // The next look tells of a failure.
        let _told_later = keeper.lock().await.trust_clients();
    }
}

/// Sends the node's first report without waiting for the first periodic check. Until a node has reported, backups lack
/// the client CA, and cannot be restored without a copy of it.
async fn report_early(keeper: Arc<Mutex<Keeper>>) {
    let Some(replica) = keeper.lock().await.replica.clone() else { return };
    while !is_in_cluster(&replica) || replica.local_state().state.cluster().is_none() {
        tokio::time::sleep(FIRST_REPORT_POLL).await;
    }
    if replica.local_state().state.certificates_of(replica.id()).is_none()
        && let Err(error) = keeper.lock().await.report(&replica, SystemTime::now()).await
    {
        tracing::debug!("the first certificate report failed and will be retried: {error:#}");
    }
    // A new cluster gets its CAs a moment later. Until the next report, its certificates look like external ones.
    while replica.local_state().state.authority(AuthorityRole::Node).is_none() {
        tokio::time::sleep(FIRST_REPORT_POLL).await;
    }
    if let Err(error) = keeper.lock().await.report(&replica, SystemTime::now()).await {
        tracing::debug!("the second certificate report failed and will be retried: {error:#}");
    }
}

/// The authority that stays longest: others are on their way out.
fn longest(name: &'static str, path: PathBuf, authorities: &str, advice: &'static str) -> anyhow::Result<Certificate> {
    let valid = pki::validities(authorities)?.into_iter().max_by_key(|valid| *valid.end());
    Ok(Certificate { name, path, valid: valid.context("there is no authority")?, care: Care::Follow(advice) })
}

fn failure(what: &str, result: anyhow::Result<()>) -> Option<String> {
    result.err().map(|error| format!("{what}: {error:#}"))
}

/// Returns whether the node can be heard by a cluster.
fn is_in_cluster(replica: &Replica) -> bool {
    replica.has_quorum() && replica.expelled().is_none() && replica.members().contains_key(&replica.id())
}

async fn propose(replica: &Replica, report: Command) -> anyhow::Result<()> {
    let receipt = replica.propose_own(report, REPORT_TIMEOUT).await?;
    receipt.outcome.map(drop).map_err(|refusal| anyhow::anyhow!("the cluster refuses the report: {refusal:?}"))
}

/// Leaves out the authorities of the cluster itself. They make no clients, whatever a file says: their keys are in the
/// state.
fn of_clients(state: &State, mut authorities: Authorities) -> Authorities {
    let own = [AuthorityRole::Node, AuthorityRole::Server].map(|role| trusted_authorities(state, role)).concat();
    let own = pki::certificates(&own).unwrap_or_default();
    authorities.retain(|authority| !own.iter().any(|own| pki::have_one_key(own, authority)));
    authorities
}

/// Leaves out the client CAs that were removed. They are matched by key, because a CA can have several certificates.
fn without_removed(state: &State, mut authorities: Authorities) -> Authorities {
    let removed = state.removed_client_authorities();
    authorities.retain(|authority| !removed.iter().any(|removed| pki::have_one_key(removed, authority)));
    authorities
}

fn timestamp(time: SystemTime) -> Timestamp {
    Timestamp::from_millis(seconds(time).saturating_mul(1_000))
}
