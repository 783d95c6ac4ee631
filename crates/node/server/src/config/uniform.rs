//! The settings that only a node's file can set, but that should be the same on all nodes.

use std::time::Duration;

use super::{Config, Durable};

impl Config {
    /// Returns the value in effect for each of [`state::KeyScope::UNIFORM`], in TOML syntax. Omits the keys of a
    /// disabled console.
    pub(crate) fn uniform_values(&self) -> Vec<(&'static str, String)> {
        let keys = &self.keys;
        let timing = self.raft.timing();
        let millis = |duration: Duration| duration.as_millis().to_string();
        let durable = match self.audit.durable {
            Durable::Disk => "\"disk\"",
            Durable::TwoMachines => "\"two-machines\"",
        };
        let mut values = vec![
            ("audit.durable", durable.to_owned()),
            ("keys.barrier_term_days", keys.barrier_term_days.to_string()),
            ("keys.barrier_term_grace_hours", keys.barrier_term_grace_hours.to_string()),
            ("keys.barrier_term_records", keys.barrier_term_records.to_string()),
            ("raft.election_max_ms", millis(timing.election_max)),
            ("raft.election_min_ms", millis(timing.election_min)),
            ("raft.heartbeat_ms", millis(timing.heartbeat)),
            ("rotation.allow_loopback", self.rotation.allow_loopback.to_string()),
            ("tls.certificate_lifetime_s", self.tls.certificate_lifetime_s.to_string()),
        ];
        if let Some(console) = &self.console {
            values.push(("console.idle_minutes", (console.times().idle.as_secs() / 60).to_string()));
            values.push(("console.session_hours", (console.times().whole.as_secs() / 3_600).to_string()));
        }
        values
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use state::KeyScope;

    use crate::config::{Config, example_with};

    /// Lists the keys below `prefix`, which the parser reveals when it rejects an unknown one.
    fn keys(prefix: &str) -> Vec<String> {
        let error = toml::from_str::<Config>(&format!("{prefix}unknown = 0")).unwrap_err();
        match error.message().strip_prefix("unknown field `unknown`") {
            Some(expected) => {
                expected.split('`').skip(1).step_by(2).flat_map(|field| keys(&format!("{prefix}{field}."))).collect()
            }
            None => vec![prefix.trim_end_matches('.').to_owned()],
        }
    }

    #[test]
    fn every_configuration_key_has_a_scope() {
        let mut keys = keys("");
        assert!(keys.iter().any(|key| key == "notify.smtp.from"), "{keys:?}");
        keys.retain(|key| KeyScope::of(key).is_none());
        assert!(keys.is_empty(), "classify {keys:?} in `state::KeyScope`");
    }

    #[test]
    fn every_uniform_key_is_reported() {
        let values = example_with("[console]\nlisten = '127.0.0.1:7402'").unwrap().uniform_values();
        let reported: BTreeSet<_> = values.iter().map(|(key, _)| key).collect();
        assert_eq!(reported, KeyScope::UNIFORM.iter().collect());
    }
}
