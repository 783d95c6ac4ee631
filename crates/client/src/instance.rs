//! A client's identity as a consumer of secrets, which it states in its user agent.

use std::sync::LazyLock;

use parking_lot::Mutex;
use types::user_agent::{HOST_CHARS, INSTANCE_PREFIX, is_host_char};

use crate::failover::random;
use crate::holdings::Holdings;

const PRODUCT: &str = concat!("conclave-rust/", env!("CARGO_PKG_VERSION"));
const UNKNOWN_HOST: &str = "unknown";

static HOST: LazyLock<String> = LazyLock::new(|| sanitized(&host_name().unwrap_or_default()));

/// The clients that share a cache.
#[derive(Default)]
pub(crate) struct Instance {
    /// The user agent, and the ID of the process that it was generated for.
    user_agent: Mutex<Option<(u32, String)>>,
    pub(crate) holdings: Holdings,
}

impl Instance {
    /// Returns the product and `instance/HOST:PID:RANDOM`. A forked process is another instance.
    pub(crate) fn user_agent(&self) -> String {
        let pid = std::process::id();
        let generate = || format!("{PRODUCT} {INSTANCE_PREFIX}{}:{pid}:{:08x}{:08x}", *HOST, random(), random());
        let mut cached = self.user_agent.lock();
        cached.take_if(|(owner, _)| *owner != pid);
        cached.get_or_insert_with(|| (pid, generate())).1.clone()
    }
}

#[cfg(unix)]
fn host_name() -> Option<String> {
    platform::net::host_name()
}

#[cfg(not(unix))]
fn host_name() -> Option<String> {
    std::env::var("COMPUTERNAME").ok()
}

fn sanitized(host: &str) -> String {
    let valid = |character| if is_host_char(character) { character } else { '_' };
    match host.trim() {
        "" => UNKNOWN_HOST.to_owned(),
        host => host.chars().take(HOST_CHARS).map(valid).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_agent_names_this_process_and_is_renewed_after_a_fork() {
        let instance = Instance::default();
        let first = instance.user_agent();
        assert_eq!(types::user_agent::Instance::in_user_agent(&first).unwrap().pid, std::process::id());
        assert_eq!(instance.user_agent(), first);

        instance.user_agent.lock().as_mut().unwrap().0 += 1;
        assert_ne!(instance.user_agent(), first);
    }

    #[test]
    fn any_host_name_becomes_valid() {
        assert_eq!(sanitized("Zoë's Mac:1\n"), "Zo__s_Mac_1");
        assert_eq!(sanitized(""), UNKNOWN_HOST);
        assert_eq!(sanitized(&"h".repeat(1_000)).len(), HOST_CHARS);
    }
}
