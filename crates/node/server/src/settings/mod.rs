//! Applies the cluster settings to this node, and reports the result to its peers.
//!
//! A section that appears in the node's configuration file replaces the cluster's section as a whole. Sections are never
//! merged, so an API caller cannot combine a local credential with another destination.
//!
//! A setting that cannot be applied never stops the node. It is logged, reported and retried.

mod addresses;
mod component;
mod notes;
pub(crate) mod proxies;
mod report;
#[cfg(test)]
mod tests;

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use audit::{NodeTrail, RetentionLimits};
use consensus::{AccessChanges, SettingsReport};
use key_service::Barrier;
use service::{Destinations, NotifySettings, RotationSettings, Service, SettingValues};
use state::{Settings, State};
use tokio::sync::watch;

use self::component::{Component, Input, Loaded, Loader};
use crate::audit::sinks::{Confinement, SinksHandle};
use crate::config::Config;
use crate::config::shared::Shared;

/// Interval between retries of failed settings, and between refreshes of the report.
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);
/// Interval between checks while a change is in progress.
const SETTLE_INTERVAL: Duration = Duration::from_millis(200);

/// Applies the settings in the local state, and then follows their changes. The components must already be running with
/// the settings of the configuration file. `ports` are this node's ports that are not in the cluster membership.
///
/// Returns the grace period before old barrier key terms are retired, which follows the settings too.
pub(crate) fn start(
    config: &Arc<Config>,
    config_file: &Path,
    service: &Service,
    barrier: Arc<Barrier>,
    trail: Arc<NodeTrail>,
    sinks: SinksHandle,
    ports: Vec<u16>,
) -> watch::Receiver<Option<Duration>> {
    let confinement = Confinement::new(&config.node.data_dir, config_file);
    let loader = Arc::new(Loader { config: config.clone(), confinement, ports });
    let validator = loader.clone();
    service.start_settings(Box::new(move |values, section, caller| {
        validator.validate(values, section, caller).map_err(|error| format!("{error:#}"))
    }));
    let slots = Component::ALL.map(|component| {
        let installed = component.input(&config.shared, &SettingValues::default()).ok();
        // The trail deletes nothing until its retention is installed, and the listeners start with a copy of the proxies.
        let installed = installed.filter(|_| !matches!(component, Component::AuditRetention | Component::Client));
        Slot { component, installed, is_checked: false, problems: Vec::new() }
    });
    let (term_grace, current_grace) = watch::channel(config.keys.term_grace(config.keys.retire_barrier_terms));
    let node = Node { service: service.clone(), trail, sinks, term_grace, loader };
    let address_problem = addresses::publish(service.replica().clone(), config.clone());
    let mut applier =
        Applier { node, address_problem, barrier, slots, seen: None, is_settled: false, started: Instant::now() };
    applier.refresh();
    let replica = service.replica();
    replica.supervisor().isolated().spawn("cluster settings", follow(applier, replica.access_changes()));
    current_grace
}

/// Returns the audit retention according to the file and a state that may be outdated, or `None` if it is invalid.
pub(crate) fn audit_retention(config: &Config, state: &State, barrier: &Barrier) -> Option<RetentionLimits> {
    let input = Component::AuditRetention.input(&config.shared, &SettingValues::open(state, barrier)).ok()?;
    Some(Shared::parse(&input).ok()?.audit.retention())
}

async fn follow(mut applier: Applier, mut changes: AccessChanges) {
    loop {
        let interval = if applier.is_settled { REFRESH_INTERVAL } else { SETTLE_INTERVAL };
        if tokio::time::timeout(interval, next_change(&mut changes, applier.seen.clone())).await == Ok(None) {
            return;
        }
        let refreshed = tasks::blocking(move || {
            applier.refresh();
            applier
        });
        let Ok(refreshed) = refreshed.await else { return };
        applier = refreshed;
    }
}

/// Waits until the settings differ from `seen`. Returns `None` if the state machine has stopped.
async fn next_change(changes: &mut AccessChanges, seen: Option<Arc<Settings>>) -> Option<()> {
    while changes.next().await?.state.settings() == seen.as_ref() {}
    Some(())
}

struct Applier {
    node: Node,
    address_problem: watch::Receiver<Option<String>>,
    barrier: Arc<Barrier>,
    slots: [Slot; Component::ALL.len()],
    seen: Option<Arc<Settings>>,
    is_settled: bool,
    started: Instant,
}

/// What this node has done with one component's settings.
struct Slot {
    component: Component,
    /// The settings that the component runs with, or `None` after a failure.
    installed: Option<Input>,
    is_checked: bool,
    problems: Vec<String>,
}

impl Applier {
    /// Applies whatever has changed, and publishes the report. Blocks.
    fn refresh(&mut self) {
        let replica = self.node.service.replica();
        let config = &self.node.loader.config;
        let has_caught_up = replica.has_caught_up();
        let state = &replica.local_state().state;
        let values = SettingValues::open(state, &self.barrier);
        let mut report = SettingsReport { settled: true, ..report::of_node(state, config) };
        for slot in &mut self.slots {
            let input = slot.component.input(&config.shared, &values);
            // A node that is replaying the log passes through old settings, and must not send records to their sinks.
            if slot.component.sink_name().is_some() && !has_caught_up && slot.installed.as_ref() != input.as_ref().ok()
            {
                report.settled = false;
                continue;
            }
            report.settings.extend(input.iter().flat_map(|input| report::settings(slot.component, input)));
            // Nor may it delete records under an old retention period.
            if slot.component == Component::AuditRetention && !has_caught_up {
                continue;
            }
            slot.update(input, &self.node);
            report.problems.extend(slot.problems.iter().cloned());
        }
        report.problems.extend(self.address_problem.borrow().clone());
        report.notes = notes::of_node(&self.node.trail, &self.node.sinks, self.started.elapsed());
        report.settled &= !self.node.sinks.is_switching();
        self.seen = state.settings().cloned();
        self.is_settled = report.settled;
        replica.publish_settings_report(report);
    }
}

impl Slot {
    fn update(&mut self, input: anyhow::Result<Input>, node: &Node) {
        let is_installed = self.installed.is_some() && self.installed.as_ref() == input.as_ref().ok();
        // The directory of a file sink can disappear at any time.
        if is_installed && self.is_checked && self.problems.is_empty() && self.component != Component::AuditFile {
            return;
        }
        let defects = input.and_then(|input| {
            let (loaded, defects) = node.loader.load(self.component, &input)?;
            if !is_installed {
                node.install(loaded)?;
                tracing::info!(section = self.component.name(), "applied cluster settings");
                self.installed = Some(input);
            }
            Ok(defects)
        });
        let defects = defects.unwrap_or_else(|error| {
            if !is_installed && self.installed.take().is_some() {
                node.fail_closed(self.component);
            }
            vec![error]
        });
        let problems: Vec<String> = defects.iter().map(|defect| format!("{defect:#}")).collect();
        // Startup has already logged the defects of the configuration file.
        if self.is_checked || !is_installed {
            for problem in problems.iter().filter(|problem| !self.problems.contains(problem)) {
                tracing::error!("cannot apply a setting: {problem}");
            }
        }
        self.problems = problems;
        self.is_checked = true;
    }
}

/// The running components.
struct Node {
    service: Service,
    trail: Arc<NodeTrail>,
    sinks: SinksHandle,
    term_grace: watch::Sender<Option<Duration>>,
    loader: Arc<Loader>,
}

impl Node {
    fn install(&self, loaded: Loaded) -> anyhow::Result<()> {
        let service = &self.service;
        let ports = self.loader.ports.clone();
        match loaded {
            Loaded::Retention(limits) => self.trail.enforce_retention(limits),
            Loaded::Sink(name, sink) => self.sinks.replace(name, sink)?,
            Loaded::Proxies(list) => proxies::install(&self.loader.config, &list)?,
            Loaded::TermGrace(grace) => self.term_grace.send_modify(|current| *current = grace),
            Loaded::Limits(limits) => service.set_limits(limits),
            Loaded::Reads(reads) => service.set_relaxed_reads(reads),
            Loaded::Notify(notify) => service.set_notify_settings(*notify, ports).map_err(anyhow::Error::msg)?,
            Loaded::Oidc(sources) => service.restrict_key_sources(sources, ports),
            Loaded::Rotation(settings) => service.set_rotation_settings(settings),
            Loaded::Usage(prices) => service.set_prices(prices),
        }
        Ok(())
    }

    /// Disables a component whose settings cannot be loaded. A sink keeps its cursor, and an allowlist allows nothing.
    fn fail_closed(&self, component: Component) {
        let loaded = match (component, component.sink_name()) {
            (_, Some(name)) => Loaded::Sink(name, None),
            (Component::Notify, _) => Loaded::Notify(Box::<NotifySettings>::default()),
            (Component::Oidc, _) => Loaded::Oidc(Destinations::deny_all()),
            (Component::Rotation, _) => {
                let destinations = Destinations::deny_all();
                let ports = self.loader.ports.clone();
                Loaded::Rotation(RotationSettings { destinations, ports, ..RotationSettings::default() })
            }
            _ => return,
        };
        if let Err(error) = self.install(loaded) {
            tracing::error!(section = component.name(), error = format!("{error:#}"), "cannot disable a section");
        }
    }
}
