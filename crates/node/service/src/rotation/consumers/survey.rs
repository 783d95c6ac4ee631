//! Collects the evidence about a secret's consumers from all members and from the audit trail.

use std::ops::{ControlFlow, RangeInclusive};
use std::sync::Arc;
use std::time::Duration;

use audit::{ActorKind, Attribute, Record, Search, Trail, Value};
use proto::raft::v1::{LocalWatchersRequest, LocalWatchersResponse};
use state::{RotationTask, Secret, State, Version};
use tokio::time::{Instant, timeout_at};
use types::{AccountId, NodeId, SecretArn, SecretName, StagingLabel, Timestamp, VersionId, limits, user_agent};

use super::evidence::{self, ClientKey, Consumer, ConsumerState, Evidence};
use crate::pipeline::RequestContext;
use crate::pipeline::audit::WATCH_CLOSED;
use crate::pipeline::replicated::MemberWatchers;
use crate::rotation::status::primary_of;
use crate::secrets::watch::{Holders, INTERRUPTED_FOR};

/// How far back reads count by default.
const MAX_DEFAULT_AGE: Duration = Duration::from_hours(90 * 24);
/// The time that clients get to reconnect to a restarted node.
const RECONNECT_TIME: Duration = Duration::from_secs(60);
/// The time for all searches of the trail. A request must also be able to report that it ran out.
const SEARCH_TIME: Duration = Duration::from_secs(6);
/// How far apart the clocks of two nodes can be. A node adopts the quorum's time once its own is five seconds off.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(10);
const BATCH_RECORDS: usize = 1_000;
const MAX_TRAIL_GAPS: usize = 20;

/// How much of the evidence a caller needs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Depth {
    Everything,
    /// Only whether the report is complete and all consumers are current.
    UntilFirstDoubt,
    /// Only the consumers that watch.
    Watches,
}

pub(crate) struct Report {
    pub(crate) current: Option<VersionId>,
    pub(crate) since: Timestamp,
    /// Worst first.
    pub(crate) consumers: Vec<Consumer>,
    pub(crate) gaps: Vec<Gap>,
}

/// A reason why consumers may be missing from a report.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Gap {
    pub(crate) cause: &'static str,
    pub(crate) description: String,
}

impl Report {
    pub(crate) fn is_all_current(&self) -> bool {
        self.gaps.is_empty() && self.count(ConsumerState::Current) == self.consumers.len()
    }

    pub(crate) fn count(&self, state: ConsumerState) -> usize {
        self.consumers.iter().filter(|consumer| consumer.state == state).count()
    }
}

impl Gap {
    pub(super) fn too_many() -> Self {
        Self { cause: "too-many", description: "the secret has too many consumers to list them all".to_owned() }
    }

    fn of_trail(description: String) -> Self {
        Self { cause: "trail", description }
    }
}

/// One inquiry into a secret's consumers. It borrows nothing, so it can outlive the state from which it was planned.
pub(crate) struct Survey {
    current: Option<VersionId>,
    now: Timestamp,
    members: MemberWatchers,
    /// The members that have ever been restarted. The others cannot have lost a watch.
    restarted: Vec<NodeId>,
    /// The clients of a restored cluster have lost their watches with the original nodes.
    is_restored: bool,
    reads: Reads,
}

/// The records of a secret's reads.
struct Reads {
    trail: Arc<dyn Trail>,
    account: AccountId,
    arn: SecretArn,
    name: SecretName,
    since: Timestamp,
    /// The version whose creation determines `since`. A node whose clock is behind dates its reads earlier than that.
    previous: Option<VersionId>,
    deadline: Instant,
    /// The callers that have rotated the secret under their own identity, and when.
    rotators: Vec<(String, RangeInclusive<Timestamp>)>,
}

impl Survey {
    /// Plans a survey. Reads before `since` are ignored; it defaults to the creation of the previous version.
    pub(crate) fn new(secret: &Secret, since: Option<Timestamp>, ctx: &RequestContext<'_>) -> Self {
        let state = ctx.state();
        let primary = primary_of(secret, state);
        let now = ctx.clock.now();
        let previous = previous_version(primary, state);
        let created = previous.map_or(primary.created, |version| version.created);
        let request = LocalWatchersRequest { secrets: state.regional_copies(secret).map(|copy| copy.uid.0).collect() };
        let own = ctx.extension::<Arc<Holders>>().watchers(&request.secrets, now);
        let has_restarted = |node: &NodeId| state.node_boot(*node).is_some_and(|known| known.boot.counter > 1);
        Self {
            current: secret.version_with_label(&StagingLabel::Current).cloned(),
            now,
            members: ctx.members.watchers(request, own),
            restarted: state.nodes().filter(has_restarted).collect(),
            is_restored: state.last_restore().is_some(),
            reads: Reads {
                trail: ctx.recording.trail.clone(),
                account: secret.namespace.account,
                arn: secret.arn.clone(),
                name: secret.name.clone(),
                since: since.unwrap_or_else(|| created.max(earlier_by(now, MAX_DEFAULT_AGE))),
                previous: previous.filter(|_| since.is_none()).map(|version| version.id.clone()),
                deadline: Instant::now() + SEARCH_TIME,
                rotators: rotation_functions(primary, state, now),
            },
        }
    }

    pub(crate) async fn run(self, depth: Depth) -> Report {
        let Self { current, now, members, restarted, is_restored, reads } = self;
        let mut evidence = Evidence::new(current.clone());
        let mut gaps = Vec::new();
        let mut lost_at = None;
        for (node, response) in members.await {
            match response {
                Ok(Some(LocalWatchersResponse { watchers, truncated, uptime_ms })) => {
                    let uptime = (is_restored || restarted.contains(&node)).then(|| Duration::from_millis(uptime_ms));
                    if uptime.is_some_and(|uptime| uptime < RECONNECT_TIME) {
                        let description =
                            format!("node {node} has just restarted, and clients may still be reconnecting");
                        gaps.push(Gap { cause: "restarted", description });
                    }
                    if uptime.is_some_and(|uptime| uptime < INTERRUPTED_FOR) {
                        lost_at = lost_at.max(Some(earlier_by(now, Duration::from_millis(uptime_ms))));
                    }
                    if truncated {
                        gaps.push(Gap::too_many());
                    }
                    for watcher in watchers {
                        evidence.add_watch(watcher);
                    }
                }
                Ok(None) => {
                    let description = format!("node {node} runs a release that cannot list its watches");
                    gaps.push(Gap { cause: "too-old", description });
                    lost_at = Some(now);
                }
                Err(_) => {
                    gaps.push(Gap {
                        cause: "unreachable",
                        description: format!("node {node} did not list its watches"),
                    });
                    lost_at = Some(now);
                }
            }
        }
        let needs_reads = match depth {
            Depth::Everything => true,
            Depth::UntilFirstDoubt => {
                gaps.is_empty() && evidence.consumers().iter().all(|consumer| consumer.state != ConsumerState::Old)
            }
            Depth::Watches => lost_at.is_some(),
        };
        if needs_reads {
            gaps.extend(reads.add_to(&mut evidence, lost_at).await);
        }
        gaps.extend(reads.add_departures(&mut evidence).await);

        let mut consumers = evidence.consumers();
        if consumers.len() > limits::CONSUMERS {
            consumers.truncate(limits::CONSUMERS);
            gaps.push(Gap::too_many());
        }
        gaps.dedup();
        Report { current, since: reads.since, consumers, gaps }
    }

    /// Returns whether `consumer` has read the secret since the survey's start time, or may have.
    pub(crate) async fn has_read_again(self, consumer: &Consumer) -> bool {
        let key = ClientKey::of(consumer);
        let mut is_found = false;
        let reads = &self.reads;
        let visit = |record: Record| {
            is_found = record.time > consumer.last_seen && ClientKey::of(&evidence::reader(&record)) == key;
            if is_found { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };
        let gaps = reads.search(Attribute::ReadAttempt, earlier_by(reads.since, CLOCK_TOLERANCE), visit).await;
        is_found || !gaps.is_empty()
    }
}

impl Reads {
    async fn add_to(&self, evidence: &mut Evidence, lost_at: Option<Timestamp>) -> Vec<Gap> {
        let mut is_full = false;
        let visit = |record: Record| {
            let is_in_period = record.time >= self.since
                || self.previous.as_ref().is_some_and(|id| record.version_id.as_deref() == Some(id.as_str()));
            if is_in_period && record.is_read_of(self.arn.as_str()) && !self.is_by_rotator(&record) {
                evidence.add_read(&record, lost_at);
            }
            // Instances that have exited take part in the evidence, but not in the report.
            is_full = evidence.client_count() > 10 * limits::CONSUMERS;
            if is_full { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };
        let from = if self.previous.is_some() { earlier_by(self.since, CLOCK_TOLERANCE) } else { self.since };
        let mut gaps = self.search(Attribute::ReadAttempt, from, visit).await;
        gaps.extend(is_full.then(Gap::too_many));
        gaps
    }

    async fn add_departures(&self, evidence: &mut Evidence) -> Vec<Gap> {
        let Some(from) = evidence.earliest_relevant_departure() else { return Vec::new() };
        let visit = |record: Record| {
            let detail = |key: &str| record.details.iter().find(|(name, _)| name == key).map(|(_, value)| value);
            if let (Some(Value::Text(principal)), Some(Value::Text(instance))) =
                (detail("principal"), detail("instance"))
            {
                let key = ClientKey::new(principal, Some(instance), None);
                evidence.add_departure(&key, record.time, record.applied_index.unwrap_or_default());
            }
            ControlFlow::Continue(())
        };
        self.search(Attribute::EventName(WATCH_CLOSED.to_owned()), from, visit).await
    }

    /// Visits the secret's records that have `attribute`, newest first. Returns why records may be missing.
    async fn search(
        &self,
        attribute: Attribute,
        from: Timestamp,
        mut visit: impl FnMut(Record) -> ControlFlow<()>,
    ) -> Vec<Gap> {
        let mut search = Search {
            account: Some(self.account),
            region: None,
            // A secret has the same name in every region.
            attributes: vec![Attribute::ResourceName(self.name.to_string()), attribute],
            from,
            until: Timestamp::from_millis(u64::MAX),
            before: None,
            limit: BATCH_RECORDS,
        };
        let read = async {
            let mut gaps = self.trail.gaps(search.account, search.from..=search.until).await?;
            loop {
                let mut page = self.trail.find(&search).await?;
                gaps.append(&mut page.skipped);
                search.before = page.next;
                let flow = page.records.into_iter().try_for_each(|located| visit(located.record));
                if flow.is_break() || search.before.is_none() {
                    return Ok::<_, audit::Unavailable>(gaps);
                }
                tokio::task::yield_now().await;
            }
        };
        match timeout_at(self.deadline, read).await {
            Ok(Ok(gaps)) => gaps.iter().take(MAX_TRAIL_GAPS).map(|gap| Gap::of_trail(gap.to_string())).collect(),
            Ok(Err(error)) => vec![Gap::of_trail(format!("the audit trail cannot be read: {error}"))],
            Err(_) => vec![Gap::of_trail("the period has too many reads to search them all".to_owned())],
        }
    }

    /// Returns whether a value was read only to replace it, or by the cluster itself, which caches nothing.
    fn is_by_rotator(&self, record: &Record) -> bool {
        record.actor.kind == ActorKind::Service
            || record.user_agent.as_deref().is_some_and(|agent| user_agent::has_word(agent, user_agent::ROTATING))
            || self.rotators.iter().any(|(name, period)| period.contains(&record.time) && *name == record.caller_name())
    }
}

/// Returns the oldest version that consumers should be leaving or, if the secret has had only one, that version.
fn previous_version<'a>(secret: &'a Secret, state: &State) -> Option<&'a Version> {
    let retiring = state.retirement(secret.uid).filter(|retirement| retirement.is_outstanding());
    let labelled = [StagingLabel::Previous, StagingLabel::Current].map(|label| secret.version_with_label(&label));
    let ids = labelled.into_iter().flatten().chain(retiring.map(|retirement| &retirement.version));
    ids.filter_map(|id| secret.version(id)).map(|entry| &*entry.version).min_by_key(|version| version.created)
}

fn earlier_by(time: Timestamp, duration: Duration) -> Timestamp {
    Timestamp::from_millis(time.as_millis().saturating_sub(duration.as_millis().try_into().unwrap_or(u64::MAX)))
}

/// Returns the authors of the versions that a Lambda function or gRPC service has created, each with its rotation's
/// period. Such a rotator reads like any other client.
fn rotation_functions(secret: &Secret, state: &State, now: Timestamp) -> Vec<(String, RangeInclusive<Timestamp>)> {
    let rotator = secret.rotation.as_ref().and_then(|rotation| state.rotator(&secret.namespace, &rotation.function));
    if rotator.is_none_or(|rotator| rotator.settings.kind.always_retires()) {
        return Vec::new();
    }
    let jobs = state.past_rotations(secret.uid).iter().chain(state.rotation_job(secret.uid).map(Arc::as_ref));
    let authored = jobs.filter(|job| job.task == RotationTask::Rotate).filter_map(|job| {
        let version = &secret.version(&job.token).filter(|entry| entry.version.is_from_client())?.version;
        Some((version.author.as_deref()?.to_owned(), job.began..=job.ended.map_or(now, |(at, _)| at)))
    });
    authored.collect()
}
