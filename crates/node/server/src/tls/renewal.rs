//! Reloads and renews a node's certificates without a restart.
//!
//! Each periodic check reloads files that an operator has changed, and renews any due certificates signed by a cluster
//! CA, using new keys. It also reports the certificates to the cluster, so that all nodes and operators can see them.
//!
//! The node signs its own certificates, since every unsealed node can decrypt the CA keys in the state. Renewing the
//! client port certificate needs no quorum, so a node has a valid one before clients can connect. A new peer port key
//! is pinned in the Raft log before its first use.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use anyhow::Context;
use consensus::{AccessChanges, Clock, Replica, trusted_authorities};
use files::validity::{date, seconds};
use net::pki::{self, CertificateAndKey};
use service::Service;
use service::client_cas::{self, Keys};
use state::{AuthorityRole, CertificateNote, Command, ExpiringClient, NodeCertificates, NoteCertificates, State};
use storage::repairs::{self, Component};
use tasks::Spawner;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Mutex;
use types::{Timestamp, limits};

use super::client_ca_audit::ClientCaAudit;
use super::client_trust::ClientTrust;
use super::expiry::{Certificate, Certificates, LastCheck, RenewalMethod};
use super::renewal_schedule::{RenewalSchedule, validity};
use super::requirements::Requirements;
use super::{Tls, TlsFiles, client_renewals, pem_bundle, server_trust};
use crate::clock::NodeClock;
use crate::config::Config;
use crate::tls::root_certificates;

/// The maximum interval between checks.
const MAX_CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The minimum number of checks per certificate lifetime, which matters for short-lived certificates.
const CHECKS_PER_LIFETIME: u32 = 36;
/// The timeout for applying a report. A report that times out is retried by the next check.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// How often a starting node checks whether it can send its first report.
const FIRST_REPORT_POLL: Duration = Duration::from_millis(20);

/// How often a node looks for a change in its [`Requirements`].
const REQUIREMENTS_POLL: Duration = Duration::from_millis(250);

const GENERATED_CLIENT_CA: &str = "CN=conclave client CA";

const ROTATE_CA_ADVICE: &str = "rotate it with `conclave cluster authority rotate`";
const ROTATE_CLIENT_CA_ADVICE: &str =
    "replace it with `conclave cluster client-ca rotate`, or add your own CA's successor";

/// Reloads, renews and reports a node's certificates.
pub(crate) struct CertificateRenewer {
    config: Arc<Config>,
    files: TlsFiles,
    /// `None` while the node is sealed.
    replica: Option<Replica>,
    certificates: Arc<Certificates>,
    /// As of the start of the last full check.
    checked: Requirements,
    /// `None` until the audit trail is open. The node reports nothing before then.
    audit: Option<ClientCaAudit>,
}

impl CertificateRenewer {
    /// Loads the node's certificates and CAs.
    pub(crate) fn read(config: &Arc<Config>) -> anyhow::Result<Self> {
        let files = TlsFiles::read(config)?;
        let config = config.clone();
        let mut renewer = Self {
            config,
            files,
            replica: None,
            certificates: Arc::default(),
            checked: Requirements::default(),
            audit: None,
        };
        // Unusable saved CAs must not prevent a start. The node's file then applies, and the next check logs the error.
        let _reported_later = renewer.trust_clients();
        renewer.publish(false)?;
        Ok(renewer)
    }

    pub(crate) fn tls(&self) -> &Tls {
        self.files.tls()
    }

    pub(crate) fn certificates(&self) -> &Arc<Certificates> {
        &self.certificates
    }

    /// Spawns a task that checks the certificates periodically, on SIGHUP, and when the cluster's requirements change.
    pub(crate) fn spawn(self, spawner: &Spawner) -> anyhow::Result<Arc<Mutex<Self>>> {
        let mut hangup = signal(SignalKind::hangup())?;
        let pause = (self.config.tls.certificate_lifetime() / CHECKS_PER_LIFETIME).min(MAX_CHECK_INTERVAL);
        let shared_renewer = Arc::new(Mutex::new(self));
        let working = shared_renewer.clone();
        spawner.spawn("certificate renewal", async move {
            loop {
                tokio::select! {
                    () = NodeClock::sleep_until_jump(pause) => {}
                    () = requirements_changed(&working) => {}
                    Some(()) = hangup.recv() => tracing::info!("received SIGHUP; reloading certificate files"),
                }
                let mut renewer = working.lock().await;
                let now = renewer.time(Clock::now);
                renewer.check(now).await;
                let replica = renewer.replica.clone();
                let certificates = renewer.certificates.clone();
                // A slow peer must not delay a change of the trusted client CAs, which needs this lock.
                drop(renewer);
                if let Some((seen, replica)) = certificates.seen_clients().zip(replica) {
                    client_renewals::fetch(seen, &replica, now).await;
                }
            }
        });
        Ok(shared_renewer)
    }

    /// Starts using the replicated state. On return, the client port has a valid certificate if the node can issue one,
    /// and trusts the correct client CAs.
    pub(crate) fn unseal(&mut self, replica: &Replica, now: SystemTime) -> Arc<Certificates> {
        self.replica = Some(replica.clone());
        let failures = self.check_locally(now);
        self.finish_check(failures);
        self.certificates.clone()
    }

    pub(crate) fn start_auditing(&mut self, service: &Service) {
        self.audit = Some(ClientCaAudit::new(Box::new(service.client_ca_file_recorder())));
    }

    /// Reads the node's clock. A node without a quorum cannot compare its system clock, so it has to believe it.
    fn time(&self, read: fn(&NodeClock) -> Timestamp) -> SystemTime {
        if self.replica.as_ref().is_some_and(Replica::has_quorum) {
            SystemTime::UNIX_EPOCH + Duration::from_millis(read(&NodeClock).as_millis())
        } else {
            SystemTime::now()
        }
    }

    async fn check(&mut self, now: SystemTime) {
        self.checked = self.requirements();
        let mut failures = self.check_locally(now);
        if let Some(replica) = self.replica.clone().filter(|replica| self.can_report(replica)) {
            let renewed = self.renew_for_peers(&replica, now).await;
            failures.extend(failure("cannot renew the peer port certificate", renewed));
            let reported = self.report(&replica, now).await;
            failures.extend(failure("cannot report this node's certificates to the cluster", reported));
        }
        self.finish_check(failures);
    }

    fn can_report(&self, replica: &Replica) -> bool {
        self.audit.is_some() && is_in_cluster(replica)
    }

    /// Runs the local steps and returns any errors.
    fn check_locally(&mut self, now: SystemTime) -> Vec<String> {
        let mut unusable = self.files.reload(now);
        unusable.extend(self.trust_clients().err());
        let server_cas = self.state().map(|state| trusted_authorities(&state, AuthorityRole::Server));
        unusable.extend(self.files.set_server_cas(server_cas.unwrap_or_default()).err());
        let reload_failed = !unusable.is_empty();
        let unusable = unusable.into_iter().map(Err);
        let mut failures: Vec<String> = unusable
            .filter_map(|error| failure("cannot load a changed file; keeping the previous version", error))
            .collect();
        for role in [AuthorityRole::Server, AuthorityRole::Node] {
            failures.extend(failure("cannot replace a damaged certificate", self.replace_if_damaged(role, now)));
        }
        let renewed = self.renew_for_clients(now);
        failures.extend(failure("cannot renew the client port certificate", renewed));
        failures.extend(failure("cannot update the certificate metrics", self.publish(reload_failed)));
        self.update_ca_files();
        failures
    }

    fn update_ca_files(&self) {
        let Some(replica) = &self.replica else { return };
        let path = &self.config.client.client_ca;
        // Log replay passes through older CAs.
        if !replica.has_caught_up() && path.with_file_name(files::CA_FILE).exists() {
            return;
        }
        let role = AuthorityRole::Server;
        let state = &replica.local_state().state;
        let is_rotated = state.authority(role).is_some_and(|authority| authority.number > 1);
        let rotated = if is_rotated { trusted_authorities(state, role) } else { String::new() };
        // The node itself does not need the update, and many sites mount the directory read-only.
        if let Err(error) = server_trust::update(path, &rotated, &self.files.key_pair_in_use(role).pair().certificate) {
            tracing::debug!("cannot update the CA files: {error:#}");
        }
    }

    /// Updates the set of client CAs that the client port trusts.
    fn trust_clients(&mut self) -> anyhow::Result<()> {
        let trust = match self.state() {
            Some(state) => ClientTrust::of(&state),
            None => root_certificates::client_trust(&self.config.keys.keyring, self.config.cluster.id),
        };
        self.files.set_client_cas(trust.apply(self.files.client_ca().clone()))
    }

    /// Publishes the result of a check, and logs each failure once.
    fn finish_check(&self, failures: Vec<String>) {
        let known = self.certificates.last_check().failures.clone();
        for failure in failures.iter().filter(|failure| !known.contains(failure)) {
            tracing::error!("{failure}");
        }
        let hosts =
            pki::hosts(&self.files.key_pair_in_use(AuthorityRole::Server).pair().certificate).unwrap_or_default();
        *self.certificates.last_check() =
            LastCheck { missing_hosts: self.requirements().missing_from(&hosts), failures };
    }

    fn requirements(&self) -> Requirements {
        self.replica.as_ref().map(|replica| Requirements::of(&replica.local_state().state)).unwrap_or_default()
    }

    fn state(&self) -> Option<State> {
        self.replica.as_ref().map(|replica| replica.local_state().state.clone())
    }

    fn renewal_schedule(&self, state: &State, role: AuthorityRole) -> anyhow::Result<RenewalSchedule> {
        RenewalSchedule::of(
            state,
            role,
            &self.files.key_pair_in_use(role).pair().certificate,
            self.config.tls.certificate_lifetime(),
        )
    }

    /// Issues a new certificate if the renewed one is damaged or lost. A new peer port key is used before it is pinned,
    /// because the node may be unable to reach its peers without it.
    fn replace_if_damaged(&mut self, role: AuthorityRole, now: SystemTime) -> anyhow::Result<()> {
        let Some(replica) = self.replica.clone() else { return Ok(()) };
        if !self.is_damaged(&replica.local_state().state, role, now)? {
            return Ok(());
        }
        let hosts = pki::hosts(&self.files.key_pair_in_use(role).configured().certificate)?;
        self.renew(role, replica.issue_certificate(role, &hosts, self.config.tls.certificate_lifetime(), now)?)?;
        repairs::record(Component::Certificate, format_args!("replaced the damaged {} certificate", role.name()));
        Ok(())
    }

    fn is_damaged(&self, state: &State, role: AuthorityRole, now: SystemTime) -> anyhow::Result<bool> {
        let used = self.files.key_pair_in_use(role);
        let dialer = &self.files.tls().dialer;
        if state.authority(role).is_none() {
            return Ok(false);
        }
        let RenewalSchedule { valid, authority, .. } = self.renewal_schedule(state, role)?;
        // At startup, the dialer may know newer CAs and pins than the state does.
        let (node_authorities, pins) = dialer.trusted();
        let is_unusable = if used.is_renewed() {
            authority == 0 && !pki::is_signed_by(&used.pair().certificate, &node_authorities)
        } else {
            // Peers reject an expired certificate whose key has been replaced, so the renewed one must have been lost.
            let key = dialer.own_key()?;
            let is_replaced = pins.get(&dialer.node()).is_some_and(|keys| !keys.contains(&key));
            role == AuthorityRole::Node && authority != 0 && *valid.end() < now && is_replaced
        };
        Ok(is_unusable || used.is_file_damaged())
    }

    fn renew_for_clients(&mut self, now: SystemTime) -> anyhow::Result<()> {
        let Some(replica) = self.replica.clone() else { return Ok(()) };
        let issued = self.issue_if_due(&replica, AuthorityRole::Server, now)?;
        issued.map_or(Ok(()), |issued| self.renew(AuthorityRole::Server, issued))
    }

    async fn renew_for_peers(&mut self, replica: &Replica, now: SystemTime) -> anyhow::Result<()> {
        let Some(issued) = self.issue_if_due(replica, AuthorityRole::Node, now)? else { return Ok(()) };
        let mut certificates = self.build_report(&replica.local_state().state, replica, now)?;
        certificates.keys.extend(pki::key_digest(&issued.certificate));
        self.send_report(replica, NoteCertificates::new(certificates)).await?;
        self.renew(AuthorityRole::Node, issued)
    }

    /// Issues a port's next certificate if renewal is due, or if it needs other host names.
    fn issue_if_due(
        &self,
        replica: &Replica,
        role: AuthorityRole,
        now: SystemTime,
    ) -> anyhow::Result<Option<CertificateAndKey>> {
        let schedule = self.renewal_schedule(&replica.local_state().state, role)?;
        if schedule.renews.is_none() && !(role == AuthorityRole::Server && self.has_outgrown_client_ca()?) {
            return Ok(None);
        }
        let current = pki::hosts(&self.files.key_pair_in_use(role).pair().certificate)?;
        let hosts = match role {
            AuthorityRole::Server => self.requirements().hosts(&self.config.client, &current),
            // Peers ignore host names.
            AuthorityRole::Node => current.clone(),
        };
        let canonical = |hosts: &[String]| hosts.iter().map(|host| pki::canonical_host(host)).collect::<BTreeSet<_>>();
        let settled = self.time(Clock::settled);
        if !schedule.is_due(settled) && schedule.valid.contains(&now) && canonical(&hosts) == canonical(&current) {
            return Ok(None);
        }
        // A jump that has not settled may be an error, so the certificate is valid at both times.
        let start = now.min(settled);
        let jump = Duration::from_secs(now.max(settled).duration_since(start).unwrap_or_default().as_secs());
        Ok(Some(replica.issue_certificate(role, &hosts, self.config.tls.certificate_lifetime() + jump, start)?))
    }

    /// The generated client CA may have signed the first certificate of a clone, so that existing CA files work. The node
    /// replaces it once it lacks a shared name, whose clients must trust the server CA for the other nodes anyway.
    fn has_outgrown_client_ca(&self) -> anyhow::Result<bool> {
        let certificate = &self.files.key_pair_in_use(AuthorityRole::Server).pair().certificate;
        let is_generated = |ca: &str| {
            pki::fingerprints_and_subjects(ca).iter().any(|(_, subject)| subject.starts_with(GENERATED_CLIENT_CA))
        };
        Ok(self.files.client_ca().iter().any(|ca| is_generated(ca) && pki::is_signed_by(certificate, ca))
            && self.state().is_some_and(|state| state.authority(AuthorityRole::Server).is_some())
            && !self.requirements().missing_from(&pki::hosts(certificate)?).is_empty())
    }

    fn renew(&mut self, role: AuthorityRole, issued: CertificateAndKey) -> anyhow::Result<()> {
        let until = date(*validity(&issued.certificate)?.end());
        self.files.renew(role, issued)?;
        tracing::info!(certificate = role.name(), until, "certificate renewed");
        Ok(())
    }

    /// Reports the certificates to the cluster if they have changed, and fills the list of client CAs once every voter
    /// has reported.
    async fn report(&mut self, replica: &Replica, now: SystemTime) -> anyhow::Result<()> {
        let state = replica.local_state().state.clone();
        let mut report = NoteCertificates::new(self.build_report(&state, replica, now)?);
        if state.cluster().is_none() {
            return Ok(());
        }
        if state.certificates_of(replica.id()).is_none_or(|known| **known != report.certificates) {
            self.send_report(replica, report.clone()).await?;
        }
        let state = replica.local_state().state.clone();
        let voters = replica.voter_ids();
        if Requirements::of(&state).awaits_client_cas && voters.iter().all(|id| state.certificates_of(*id).is_some()) {
            report.adopted_client_cas = client_cas::inherited(&state, |id| voters.contains(&id));
        }
        if report.adopted_client_cas.is_empty() { Ok(()) } else { self.send_report(replica, report).await }
    }

    async fn send_report(&mut self, replica: &Replica, report: NoteCertificates) -> anyhow::Result<()> {
        let audit = self.audit.as_mut().context("the audit trail is not open yet")?;
        audit.observe(replica, report.certificates.client_authorities.iter().cloned().collect()).await?;
        let receipt = replica.propose_as_system(Command::NoteCertificates(report), REPORT_TIMEOUT).await?;
        receipt.outcome.map(drop).map_err(|rejection| anyhow::anyhow!("the cluster rejected the report: {rejection:?}"))
    }

    fn build_report(&self, state: &State, replica: &Replica, now: SystemTime) -> anyhow::Result<NodeCertificates> {
        let peer = self.certificate_note(state, AuthorityRole::Node)?;
        let server = self.certificate_note(state, AuthorityRole::Server)?;
        let known = state.authority(AuthorityRole::Node).map(|known| known.certificate.clone());
        let certificate = &self.files.key_pair_in_use(AuthorityRole::Node).pair().certificate;
        let mut authorities = self.files.node_ca().iter().cloned().chain(known);
        let own_cas = Keys::of_cluster(state);
        let expiring = self.certificates.expiring_clients(now).into_iter().take(limits::EXPIRING_CLIENT_CERTIFICATES);
        let hosts = pki::hosts(&self.files.key_pair_in_use(AuthorityRole::Server).pair().certificate)?;
        Ok(NodeCertificates {
            node: replica.id(),
            hosts: hosts.into_iter().take(limits::REPORTED_HOSTS).map(Into::into).collect(),
            keys: vec![self.files.tls().dialer.own_key()?],
            peer,
            node_authority: authorities.find(|it| pki::is_signed_by(certificate, it)).unwrap_or_default(),
            server,
            client_authorities: self.files.client_ca().iter().filter(|ca| !own_cas.contains(ca)).cloned().collect(),
            clients: expiring.map(|it| ExpiringClient { name: it.uri, ends: timestamp(it.expires) }).collect(),
        })
    }

    fn certificate_note(&self, state: &State, role: AuthorityRole) -> anyhow::Result<CertificateNote> {
        let RenewalSchedule { valid, authority, renews } = self.renewal_schedule(state, role)?;
        let path = self.files.key_pair_in_use(role).pair().path.display().to_string();
        let ends = timestamp(*valid.end());
        let renews = renews.map(timestamp);
        Ok(CertificateNote { ends, renews, authority, path: path.into() })
    }

    /// Publishes the current certificates for expiry warnings and metrics.
    fn publish(&self, reload_failed: bool) -> anyhow::Result<()> {
        let state = self.state();
        let mut all = vec![
            self.monitored_certificate("server", state.as_ref(), AuthorityRole::Server)?,
            self.monitored_certificate("node", state.as_ref(), AuthorityRole::Node)?,
            last_to_expire(
                "client-ca",
                self.config.client.client_ca.clone(),
                &pem_bundle(self.files.trusted_client_cas()),
                ROTATE_CLIENT_CA_ADVICE,
            )?,
        ];
        let of_state = |role| state.as_ref().map(|state| trusted_authorities(state, role)).unwrap_or_default();
        let of_nodes = of_state(AuthorityRole::Node);
        let of_servers = of_state(AuthorityRole::Server);
        all.push(if of_nodes.is_empty() {
            // A rotation does not update the file, but the node has saved the cluster's CAs.
            let (saved, _) = self.files.tls().dialer.trusted();
            last_to_expire(
                "node-ca",
                self.config.peer.node_ca.clone(),
                &format!("{}{saved}", pem_bundle(self.files.node_ca())),
                ROTATE_CA_ADVICE,
            )?
        } else {
            last_to_expire("node-ca", "node CA".into(), &of_nodes, ROTATE_CA_ADVICE)?
        });
        if !of_servers.is_empty() {
            all.push(last_to_expire("server-ca", "server CA".into(), &of_servers, ROTATE_CA_ADVICE)?);
        }
        if let Some(console) = &self.files.console {
            let pair = console.pair();
            let valid = validity(&pair.certificate)?;
            all.push(Certificate { name: "console", path: pair.path.clone(), valid, care: RenewalMethod::Replace });
        }
        self.certificates.update(all, reload_failed);
        Ok(())
    }

    fn monitored_certificate(
        &self,
        name: &'static str,
        state: Option<&State>,
        role: AuthorityRole,
    ) -> anyhow::Result<Certificate> {
        let used = self.files.key_pair_in_use(role);
        let renews = match state {
            Some(state) => self.renewal_schedule(state, role)?.renews.is_some(),
            None => used.is_renewed(),
        };
        let path = used.pair().path.clone();
        let valid = validity(&used.pair().certificate)?;
        Ok(Certificate {
            name,
            path,
            valid,
            care: if renews { RenewalMethod::Automatic } else { RenewalMethod::Replace },
        })
    }
}

/// Waits until the requirements differ from those of the last check. A node that is replaying the log passes through
/// old requirements, which do not count.
async fn requirements_changed(renewer: &Mutex<CertificateRenewer>) {
    loop {
        tokio::time::sleep(REQUIREMENTS_POLL).await;
        let renewer = renewer.lock().await;
        if renewer.replica.as_ref().is_some_and(Replica::has_caught_up) && renewer.requirements() != renewer.checked {
            return;
        }
    }
}

/// Applies changes to the trusted client CAs as soon as the state changes, until the replica stops.
pub(crate) async fn watch_client_trust(renewer: Arc<Mutex<CertificateRenewer>>, mut changes: AccessChanges) {
    let first_report = tokio::time::timeout(MAX_CHECK_INTERVAL, report_early(renewer.clone()));
    let follow = async {
        while changes.next().await.is_some() {
            // The next periodic check logs any failure.
            let _reported_later = renewer.lock().await.trust_clients();
        }
    };
    let (_repeated_by_the_next_check, ()) = tokio::join!(first_report, follow);
}

/// Sends the node's first report without waiting for the first periodic check. Until a node has reported, backups do
/// not include the client CA and cannot be restored without a separate copy of that CA.
async fn report_early(renewer: Arc<Mutex<CertificateRenewer>>) {
    let Some(replica) = renewer.lock().await.replica.clone() else { return };
    while !renewer.lock().await.can_report(&replica) || replica.local_state().state.cluster().is_none() {
        tokio::time::sleep(FIRST_REPORT_POLL).await;
    }
    if replica.local_state().state.certificates_of(replica.id()).is_none()
        && let Err(error) = renewer.lock().await.report(&replica, SystemTime::now()).await
    {
        tracing::debug!("the first certificate report failed and will be retried: {error:#}");
    }
    // A new cluster gets its CAs a moment later. Until the next report, its certificates look like external ones.
    while replica.local_state().state.authority(AuthorityRole::Node).is_none() {
        tokio::time::sleep(FIRST_REPORT_POLL).await;
    }
    if let Err(error) = renewer.lock().await.report(&replica, SystemTime::now()).await {
        tracing::debug!("the second certificate report failed and will be retried: {error:#}");
    }
}

/// Returns the CA that expires last. The others are being phased out.
fn last_to_expire(
    name: &'static str,
    path: PathBuf,
    authorities: &str,
    advice: &'static str,
) -> anyhow::Result<Certificate> {
    let valid = pki::validities(authorities)?.into_iter().max_by_key(|valid| *valid.end());
    Ok(Certificate {
        name,
        path,
        valid: valid.context("no CA certificate found")?,
        care: RenewalMethod::RotateCa(advice),
    })
}

fn failure(what: &str, result: anyhow::Result<()>) -> Option<String> {
    result.err().map(|error| format!("{what}: {error:#}"))
}

/// Returns whether the node is a member of a cluster that has a quorum.
fn is_in_cluster(replica: &Replica) -> bool {
    replica.has_quorum() && replica.eviction_reason().is_none() && replica.members().contains_key(&replica.id())
}

fn timestamp(time: SystemTime) -> Timestamp {
    Timestamp::from_millis(seconds(time).saturating_mul(1_000))
}
