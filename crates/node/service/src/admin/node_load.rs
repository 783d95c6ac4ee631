//! This node's load over the last 24 hours, for charts. Samples are kept only in memory and are lost on restart.

use std::collections::VecDeque;
use std::time::Duration;

use api::console::DescribeNodeLoadInput;
use api::responses;
use parking_lot::Mutex;
use types::{ApiError, Namespace, NodeId, Principal, Timestamp};

use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::{no_resource, use_case};
use crate::pipeline::validate::Constraints;
use crate::service::Service;
use crate::service::administration::Administration;

/// Number of samples retained (one day's worth), and maximum number in a response.
const RETAINED_SAMPLES: usize = 24 * 60 * 6;
const MAX_RESPONSE_SAMPLES: usize = 120;

/// A node's load over a ten-second interval.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct LoadSample {
    /// End of the interval.
    pub time: Timestamp,
    /// Requests per second.
    pub requests: f64,
    /// Denied or failed requests per second.
    pub refusals: f64,
    /// Mean request latency.
    pub request_ms: f64,
    /// Raft log entries per second.
    pub log_entries: f64,
    /// Mean disk sync latency.
    pub sync_ms: f64,
    /// File system usage.
    pub disk_percent: f64,
}

#[derive(Default)]
pub(crate) struct Load(Mutex<VecDeque<LoadSample>>);

impl Service {
    /// Records the load of the last ten seconds.
    pub fn record_load(&self, sample: LoadSample) {
        let mut samples = self.pipeline.extension::<Load>().0.lock();
        if samples.len() == RETAINED_SAMPLES {
            samples.pop_front();
        }
        samples.push_back(sample);
    }
}

use_case! {
    /// Returns this node's load history. Like the cluster status, it works without a quorum.
    DescribeNodeLoad(DescribeNodeLoadInput => Span) -> NodeLoad = parse, action = DescribeCluster;
}

pub(crate) struct Span(Duration);

no_resource!(Span);

fn parse(input: DescribeNodeLoadInput, _: &Namespace) -> Result<Span, ApiError> {
    let mut constraints = Constraints::default();
    let hours = constraints.number("hours", input.hours, 1..=24).unwrap_or(1);
    constraints.finish().map(|()| Span(Duration::from_hours(hours.unsigned_abs())))
}

impl Administration for DescribeNodeLoad {
    const WITHOUT_QUORUM: bool = true;
    const CONTACTS_PEERS: bool = false;

    async fn perform(span: Authorized<'_, Span>, service: &Service, _: &Principal) -> Result<NodeLoad, ApiError> {
        let samples = service.pipeline.extension::<Load>().0.lock();
        let now = service.pipeline.clock.now();
        let recent: Vec<&LoadSample> = samples.iter().filter(|sample| now.since(sample.time) <= span.0).collect();
        let samples = recent.chunks(recent.len().div_ceil(MAX_RESPONSE_SAMPLES).max(1)).map(mean).collect();
        Ok(NodeLoad { node: service.replica().id(), samples })
    }
}

fn mean(samples: &[&LoadSample]) -> LoadSample {
    let of = |metric: fn(&LoadSample) -> f64| {
        samples.iter().map(|sample| metric(sample)).sum::<f64>() / samples.len() as f64
    };
    LoadSample {
        time: samples.last().map(|last| last.time).unwrap_or_default(),
        requests: of(|sample| sample.requests),
        refusals: of(|sample| sample.refusals),
        request_ms: of(|sample| sample.request_ms),
        log_entries: of(|sample| sample.log_entries),
        sync_ms: of(|sample| sample.sync_ms),
        disk_percent: of(|sample| sample.disk_percent),
    }
}

pub(crate) struct NodeLoad {
    node: NodeId,
    samples: Vec<LoadSample>,
}

responses! {
    NodeLoad: |load| {
        "Node": load.node,
        "Samples": load.samples,
    }
    LoadSample: |sample| {
        "Time": sample.time,
        "Requests": sample.requests,
        "Refusals": sample.refusals,
        "RequestMs": sample.request_ms,
        "LogEntries": sample.log_entries,
        "SyncMs": sample.sync_ms,
        "DiskPercent": sample.disk_percent,
    }
}
