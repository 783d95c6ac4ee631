//! Applies the cluster setting `client.trusted_proxies`.
//!
//! A sealed node cannot read the cluster settings, so each node keeps a plaintext copy of this one in its data
//! directory. The copy counts only until the node is unsealed.

use std::net::IpAddr;
use std::path::PathBuf;

use anyhow::{Context, bail};
use files::Access;
use net::TrustedProxies;
use state::SettingKey;

use crate::config::Config;

/// Starts the listeners' list from the copy.
pub(crate) fn load_copy(config: &Config) {
    match read_copy(config) {
        _ if is_overridden(config) => {}
        Ok(proxies) => config.client.trusted_proxies.replace_with(&proxies),
        Err(error) => tracing::warn!(error = format!("{error:#}"), "trusting no proxy until the node is unsealed"),
    }
}

/// Applies the list to new connections, and updates the copy. Blocks.
pub(super) fn install(config: &Config, proxies: &TrustedProxies) -> anyhow::Result<()> {
    config.client.trusted_proxies.replace_with(proxies);
    // A wrong list must not outlive its removal from the configuration file.
    let networks = if is_overridden(config) { Vec::new() } else { proxies.to_strings() };
    if read_copy(config).is_ok_and(|copy| copy.to_strings() == networks) {
        return Ok(());
    }
    files::replace(&path(config), Access::Private, networks.join("\n").as_bytes()).context("[client] trusted_proxies")
}

/// Rejects a list that contains the caller, who could then no longer connect to correct it.
pub(super) fn check_lockout(proxies: &TrustedProxies, caller: Option<IpAddr>) -> anyhow::Result<()> {
    if let Some(address) = caller.filter(|address| proxies.contains(*address)) {
        bail!(
            "client.trusted_proxies would lock you out, because this request comes from {address}, and nodes refuse a \
             listed address that sends no PROXY protocol header. List only the load balancer's own source address, \
             and connect to a node directly from another one"
        );
    }
    Ok(())
}

fn is_overridden(config: &Config) -> bool {
    config.shared.iter().any(|(key, _)| *key == SettingKey::TRUSTED_PROXIES)
}

fn path(config: &Config) -> PathBuf {
    config.node.data_dir.join("trusted-proxies")
}

fn read_copy(config: &Config) -> anyhow::Result<TrustedProxies> {
    let path = path(config);
    if !path.try_exists()? {
        return Ok(TrustedProxies::default());
    }
    let text = files::read_text(&path)?;
    TrustedProxies::parse(&text.lines().collect::<Vec<_>>()).with_context(|| format!("{} is damaged", path.display()))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;
    use crate::config::example_in;

    fn proxies(network: &str) -> TrustedProxies {
        TrustedProxies::parse(&[network]).unwrap()
    }

    fn start_sealed(dir: &Path, is_in_file: bool) -> Config {
        let mut config = example_in(dir);
        fs::create_dir_all(&config.node.data_dir).unwrap();
        if is_in_file {
            config.shared.push((SettingKey::TRUSTED_PROXIES, toml::Value::Array(Vec::new())));
        }
        load_copy(&config);
        config
    }

    #[test]
    fn sealed_node_uses_the_last_list_unless_its_file_has_one() {
        let dir = tempfile::tempdir().unwrap();
        let trusted = |is_in_file| start_sealed(dir.path(), is_in_file).client.trusted_proxies.to_strings();
        install(&start_sealed(dir.path(), false), &proxies("10.0.0.9")).unwrap();
        assert_eq!(trusted(false), ["10.0.0.9/32"]);
        assert!(trusted(true).is_empty());

        install(&start_sealed(dir.path(), true), &proxies("10.0.0.0/8")).unwrap();
        assert!(trusted(false).is_empty());
    }

    #[test]
    fn damaged_copy_trusts_nobody_and_is_rewritten() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(path(&start_sealed(dir.path(), false)), "10.0.0.9/32\n10.0.").unwrap();
        let config = start_sealed(dir.path(), false);
        assert!(config.client.trusted_proxies.to_strings().is_empty());
        install(&config, &TrustedProxies::default()).unwrap();
        assert!(read_copy(&config).unwrap().to_strings().is_empty());
    }
}
