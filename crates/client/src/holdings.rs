//! The versions of secrets that a client's users have applied, which its watches report to the cluster.
//!
//! Each user of a value, such as a cached handle or a rendered file, has a [`Holder`]. A version is reported as held once
//! all holders of its secret agree on it. This module is shared with the commands, and is not part of the stable API.

use std::collections::{BTreeMap, HashSet};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use proto::secrets::v1::WatchSecretsRequest;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use types::limits::{HELD_VERSIONS, REQUEST_BODY_BYTES};

use crate::client::Client;
use crate::secrets::{CURRENT, Secret};
use crate::watch::partial_arn;

/// Minimum interval between the reports of one watch.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// An upper bound on the size of an entry in a request, besides its text.
const ENTRY_OVERHEAD_BYTES: usize = 16;
/// An upper bound on the size of a request, besides its secrets and versions.
const REQUEST_OVERHEAD_BYTES: usize = 1 << 10;

static NEXT_RECENCY: AtomicU64 = AtomicU64::new(1);

/// A version of a secret, without its value.
#[derive(Clone, Debug)]
pub struct HeldVersion {
    arn: Arc<str>,
    /// `None` if the version is unknown.
    id: Option<Arc<str>>,
    /// Orders versions by when they were seen to be current. Zero if this one was not.
    recency: u64,
}

impl HeldVersion {
    /// Returns the version of a value that has just been read.
    pub fn of(secret: &Secret) -> Self {
        let version = Self::current(&secret.arn, &secret.version_id);
        if secret.has_label(CURRENT) { version } else { Self { recency: 0, ..version } }
    }

    /// Returns a version that has just been seen to be current.
    pub fn current(arn: &str, version_id: &str) -> Self {
        Self { arn: arn.into(), id: Some(version_id.into()), recency: NEXT_RECENCY.fetch_add(1, Ordering::Relaxed) }
    }

    /// Returns a placeholder that keeps the secret out of the report.
    pub fn unknown(arn: &str) -> Self {
        Self { arn: arn.into(), id: None, recency: 0 }
    }

    fn is_same(&self, other: &Self) -> bool {
        self.recency == other.recency && self.id == other.id
    }
}

/// The versions that are held, by ARN. A version appears once for each of its holders.
type Ledger = BTreeMap<Arc<str>, Vec<HeldVersion>>;

/// What all holders of one client hold. Clones share the same state.
#[derive(Clone, Default)]
pub struct Holdings(watch::Sender<Ledger>);

impl Holdings {
    /// Returns a holder that holds nothing yet.
    pub fn holder(&self) -> Holder {
        Holder { holdings: self.clone(), applied: Vec::new(), applying: Vec::new(), registered: Vec::new() }
    }

    /// Replaces one holder's versions, and wakes the watches if that changes the report.
    fn replace(&self, old: &[HeldVersion], new: &[HeldVersion]) {
        self.0.send_if_modified(|ledger| {
            let report = |ledger: &Ledger| -> Vec<_> {
                old.iter().chain(new).map(|version| reported(ledger.get(&version.arn)?).cloned()).collect()
            };
            let before = report(ledger);
            for version in new {
                ledger.entry(version.arn.clone()).or_default().push(version.clone());
            }
            for version in old {
                let Some(held) = ledger.get_mut(&version.arn) else { continue };
                if let Some(position) = held.iter().position(|other| other.is_same(version)) {
                    held.swap_remove(position);
                }
                if held.is_empty() {
                    ledger.remove(&version.arn);
                }
            }
            report(ledger) != before
        });
    }
}

impl fmt::Debug for Holdings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Holdings").finish_non_exhaustive()
    }
}

/// One user of secret values. Dropping it releases its versions.
#[derive(Debug)]
pub struct Holder {
    holdings: Holdings,
    applied: Vec<HeldVersion>,
    applying: Vec<HeldVersion>,
    /// This holder's part of the ledger.
    registered: Vec<HeldVersion>,
}

impl Holder {
    /// Records that exactly these versions are in use.
    pub fn hold(&mut self, versions: Vec<HeldVersion>) {
        self.applied = versions;
        self.applying.clear();
        self.register(self.applied.clone());
    }

    /// Records that these versions are being applied. A secret of which nothing has been applied is unknown meanwhile.
    pub fn start_applying(&mut self, versions: Vec<HeldVersion>) {
        self.applying = versions;
        let known: HashSet<&str> = self.applied.iter().map(|version| &*version.arn).collect();
        let applying = self.applying.iter().map(|version| match known.contains(&*version.arn) {
            true => version.clone(),
            false => HeldVersion::unknown(&version.arn),
        });
        let versions = applying.chain(self.applied.iter().cloned()).collect();
        self.register(versions);
    }

    /// Records that the versions from the last [`Self::start_applying`] are in use, and no others.
    pub fn finish_applying(&mut self) {
        self.applied.clone_from(&self.applying);
        self.register(self.applied.clone());
    }

    fn register(&mut self, versions: Vec<HeldVersion>) {
        self.holdings.replace(&self.registered, &versions);
        self.registered = versions;
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        self.register(Vec::new());
    }
}

impl Client {
    /// Returns a client for secrets that the caller also watches. Its reads are marked `watching`, and its watches
    /// report [`Self::holdings`]. The cluster then ignores those reads, so use it only while a watch covers them.
    #[doc(hidden)]
    #[must_use]
    pub fn watching(&self) -> Self {
        Self { cluster: Arc::new(self.cluster.with_watching(true)), cache: self.cache.clone() }
    }

    /// Returns the versions that this client's users hold.
    #[doc(hidden)]
    pub fn holdings(&self) -> &Holdings {
        &self.cluster.instance.holdings
    }
}

/// Keeps the `held_versions` of one watch up to date.
pub(crate) struct Reporter {
    ledger: watch::Receiver<Ledger>,
    /// True if the ledger has changed since `checked`.
    has_changed: bool,
    checked: Instant,
}

impl Reporter {
    pub(crate) fn new(holdings: &Holdings) -> Self {
        Self { ledger: holdings.0.subscribe(), has_changed: false, checked: Instant::now() }
    }

    /// Waits until the request's report is outdated, and another one may be sent. This method is cancel safe.
    pub(crate) async fn wait_until_due(&mut self, request: &WatchSecretsRequest) {
        loop {
            if !self.has_changed && self.ledger.changed().await.is_err() {
                return std::future::pending().await;
            }
            self.has_changed = true;
            sleep_until(self.checked + REPORT_INTERVAL).await;
            let report = self.report(request);
            let is_sent = |(arn, version): &(String, String)| request.held_versions.get(arn) == Some(version);
            if report.len() != request.held_versions.len() || !report.iter().all(is_sent) {
                return;
            }
        }
    }

    /// Returns the ARN and version of each held secret that the request watches, as far as they fit into it.
    pub(crate) fn report(&mut self, request: &WatchSecretsRequest) -> Vec<(String, String)> {
        self.has_changed = false;
        self.checked = Instant::now();
        let ids: HashSet<&str> = request.secret_ids.iter().map(String::as_str).collect();
        let is_watched = |arn: &str| {
            let name = partial_arn(arn).split_once(":secret:").map_or("", |(_, name)| name);
            [arn, partial_arn(arn), name].iter().any(|id| ids.contains(id))
                || request.name_prefixes.iter().any(|prefix| name.starts_with(prefix))
        };
        let watched = request.secret_ids.iter().chain(&request.name_prefixes);
        let mut bytes = REQUEST_OVERHEAD_BYTES + watched.map(|id| ENTRY_OVERHEAD_BYTES + id.len()).sum::<usize>();
        let mut report = Vec::new();
        for (arn, held) in self.ledger.borrow_and_update().iter().filter(|(arn, _)| is_watched(arn)) {
            let Some(version) = reported(held) else { continue };
            bytes += ENTRY_OVERHEAD_BYTES + arn.len() + version.len();
            if bytes > REQUEST_BODY_BYTES || report.len() == HELD_VERSIONS {
                break;
            }
            report.push((arn.to_string(), version.to_string()));
        }
        report
    }
}

/// Returns the version to report for a secret: an outdated one if any holder has one, and `None` if any is unknown.
fn reported(held: &[HeldVersion]) -> Option<&Arc<str>> {
    if held.iter().any(|version| version.id.is_none()) {
        return None;
    }
    let newest = held.iter().max_by_key(|version| version.recency)?;
    let outdated = held.iter().filter(|version| version.id != newest.id).min_by_key(|version| version.recency);
    outdated.unwrap_or(newest).id.as_ref()
}

#[cfg(test)]
mod tests {
    use super::*;

    const ARN: &str = "arn:aws:secretsmanager:us-east-1:123456789012:secret:prod/db-AbCdEf";

    fn version(id: &str) -> Vec<HeldVersion> {
        vec![HeldVersion::current(ARN, id)]
    }

    fn report(holdings: &Holdings) -> Option<String> {
        let request = WatchSecretsRequest { name_prefixes: vec!["prod/".to_owned()], ..Default::default() };
        Reporter::new(holdings).report(&request).pop().map(|(_, version)| version)
    }

    #[test]
    fn version_is_reported_once_all_holders_have_applied_it() {
        let holdings = Holdings::default();
        let mut fast = holdings.holder();
        let mut slow = holdings.holder();
        fast.hold(version("1"));
        slow.start_applying(version("1"));
        assert_eq!(report(&holdings), None);
        slow.finish_applying();
        assert_eq!(report(&holdings).unwrap(), "1");

        fast.hold(version("2"));
        slow.start_applying(version("2"));
        assert_eq!(report(&holdings).unwrap(), "1");
        slow.finish_applying();
        assert_eq!(report(&holdings).unwrap(), "2");

        // After a rollback, the later version is the outdated one.
        fast.hold(version("1"));
        assert_eq!(report(&holdings).unwrap(), "2");
        drop(slow);
        assert_eq!(report(&holdings).unwrap(), "1");
    }

    #[test]
    fn report_has_only_watched_secrets_and_fits_into_a_request() {
        use proto::prost::Message;

        let holdings = Holdings::default();
        let mut holder = holdings.holder();
        let numbered = |number| HeldVersion::current(&ARN.replace("db", &format!("{number:0200}")), "1");
        holder.hold((0..HELD_VERSIONS).map(numbered).chain(version("1")).collect());
        let mut reporter = Reporter::new(&holdings);
        for id in ["prod/db", partial_arn(ARN), ARN] {
            let request = WatchSecretsRequest { secret_ids: vec![id.to_owned()], ..Default::default() };
            assert_eq!(reporter.report(&request), [(ARN.to_owned(), "1".to_owned())], "{id}");
        }

        let mut request = WatchSecretsRequest { name_prefixes: vec![String::new()], ..Default::default() };
        request.held_versions = reporter.report(&request).into_iter().collect();
        assert!((REQUEST_BODY_BYTES / 2..REQUEST_BODY_BYTES).contains(&request.encoded_len()));
    }
}
