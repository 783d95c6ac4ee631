//! Selects and loads the settings of each independently configured part of a node.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow};
use audit::RetentionLimits;
use net::TrustedProxies;
use service::{
    Destinations, MonitoringSettings, NotifySettings, Prices, RelaxedReads, RotationSettings, ServiceLimits,
    SettingValues,
};
use state::SettingKey;
use toml::Value;
use zeroize::Zeroizing;

use super::proxies;
use crate::audit::sinks::{Confinement, Sink};
use crate::config::Config;
use crate::config::shared::{RawValue, Shared};
use crate::startup::validation::notify_defects;

/// A part of the node whose settings are applied together. A failure in one does not affect the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Component {
    AuditRetention,
    AuditFile,
    AuditSyslog,
    AuditHttps,
    Client,
    Keys,
    Limits,
    Notify,
    Oidc,
    Reads,
    Rotation,
    Usage,
}

/// The values that a component should run with.
pub(super) type Input = Vec<(SettingKey, RawValue)>;

impl Component {
    pub(super) const ALL: [Self; 12] = [
        Self::AuditRetention,
        Self::AuditFile,
        Self::AuditSyslog,
        Self::AuditHttps,
        Self::Client,
        Self::Keys,
        Self::Limits,
        Self::Notify,
        Self::Oidc,
        Self::Reads,
        Self::Rotation,
        Self::Usage,
    ];

    /// Returns the section that contains the component's keys and subsections.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::AuditRetention => "audit",
            Self::AuditFile => "audit.file",
            Self::AuditSyslog => "audit.syslog",
            Self::AuditHttps => "audit.https",
            Self::Client => "client",
            Self::Keys => "keys",
            Self::Limits => "limits",
            Self::Notify => "notify",
            Self::Oidc => "oidc",
            Self::Reads => "reads",
            Self::Rotation => "rotation",
            Self::Usage => "usage",
        }
    }

    pub(super) fn sink_name(self) -> Option<&'static str> {
        self.name().strip_prefix("audit.")
    }

    pub(super) fn keys(self) -> impl Iterator<Item = SettingKey> {
        SettingKey::matching(self.name()).filter(move |key| self != Self::AuditRetention || key.is_audit_retention())
    }

    /// Takes each section from `file` if it has a key there, and from `cluster` otherwise. The retention keys are
    /// independent, so that a local size limit does not reset the cluster's retention period.
    pub(super) fn input(self, file: &[(SettingKey, Value)], cluster: &SettingValues) -> anyhow::Result<Input> {
        let mut input = Vec::new();
        for key in self.keys() {
            let overrides =
                |other: SettingKey| other == key || other.section() == key.section() && !key.is_audit_retention();
            let value = if file.iter().any(|(other, _)| overrides(*other)) {
                file.iter().find(|(other, _)| *other == key).map(|(_, value)| RawValue::File(value.clone()))
            } else {
                let stored = cluster.get(key).map_err(anyhow::Error::msg)?;
                stored.map(|text| RawValue::Cluster(Zeroizing::new(text.to_owned())))
            };
            input.extend(value.map(|value| (key, value)));
        }
        Ok(input)
    }
}

/// Settings that are ready to be installed.
pub(super) enum Loaded {
    Retention(RetentionLimits),
    Sink(&'static str, Option<Sink>),
    Proxies(TrustedProxies),
    TermGrace(Option<Duration>),
    Limits(ServiceLimits),
    Reads(RelaxedReads),
    Notify(Box<NotifySettings>),
    Oidc(Destinations),
    Rotation(RotationSettings),
    Usage(Prices),
}

/// The facts about this node that loading depends on.
pub(super) struct Loader {
    pub(super) config: Arc<Config>,
    pub(super) confinement: Confinement,
    pub(super) ports: Vec<u16>,
}

impl Loader {
    /// Loads a component's settings. Also returns their defects: problems that do not prevent installing them.
    pub(super) fn load(&self, component: Component, input: &Input) -> anyhow::Result<(Loaded, Vec<anyhow::Error>)> {
        let Shared { audit, mut rotation, oidc, notify, usage, limits, reads, client, keys } = Shared::parse(input)?;
        let sink = |sink: Option<Sink>| {
            let defects = sink.iter().filter_map(Sink::defect).collect();
            (Loaded::Sink(component.sink_name().unwrap_or_default(), sink), defects)
        };
        Ok(match component {
            Component::AuditRetention => (Loaded::Retention(audit.retention()), Vec::new()),
            Component::AuditFile => {
                let is_stored = input.iter().any(|(_, value)| matches!(value, RawValue::Cluster(_)));
                sink(audit.file.map(|file| Sink::file(&file, is_stored.then_some(&self.confinement))))
            }
            Component::AuditSyslog => {
                sink(audit.syslog.map(|server| Sink::syslog(&server, &self.config.peer.advertise)).transpose()?)
            }
            Component::AuditHttps => sink(audit.https.as_ref().map(Sink::https).transpose()?),
            Component::Client => (Loaded::Proxies(client.trusted_proxies), Vec::new()),
            Component::Keys => (Loaded::TermGrace(self.config.keys.term_grace(keys.retire_barrier_terms)), Vec::new()),
            Component::Limits => (Loaded::Limits(limits.service()), Vec::new()),
            Component::Reads => (Loaded::Reads(reads.relaxed()), Vec::new()),
            Component::Notify => {
                let load = || notify.settings().context("[notify]");
                let trial = MonitoringSettings { notify: load()?, ..MonitoringSettings::default() };
                trial.prepare().map_err(|reason| anyhow!("[notify.smtp] {reason}"))?;
                let settings = load()?;
                let defects = notify_defects(&settings).collect();
                (Loaded::Notify(Box::new(settings)), defects)
            }
            Component::Oidc => (Loaded::Oidc(oidc.key_sources()?), Vec::new()),
            Component::Rotation => {
                rotation.allow_loopback = self.config.rotation.allow_loopback;
                (Loaded::Rotation(rotation.settings(self.ports.clone())?), Vec::new())
            }
            Component::Usage => (Loaded::Usage(usage.prices()?), Vec::new()),
        })
    }

    /// Validates a section of the cluster settings, as a node without any overrides would load it.
    pub(super) fn validate(&self, values: &SettingValues, section: &str, caller: Option<IpAddr>) -> anyhow::Result<()> {
        let has_section = |component: &Component| component.keys().any(|key| key.section() == section);
        let Some(component) = Component::ALL.into_iter().find(has_section) else { return Ok(()) };
        let input = component.input(&[], values)?;
        if component == Component::AuditFile {
            // Whether the directory exists depends on the node, and each node reports that itself.
            let file = Shared::parse(&input)?.audit.file;
            return file.map_or(Ok(()), |file| self.confinement.validate(&file.path).context("[audit.file]"));
        }
        if component == Component::Client {
            return proxies::check_lockout(&Shared::parse(&input)?.client.trusted_proxies, caller);
        }
        self.load(component, &input)?.1.into_iter().next().map_or(Ok(()), Err)
    }
}
