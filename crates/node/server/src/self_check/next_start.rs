//! Repeats the startup validation while the node runs, to find out whether it would come back after a restart.
//!
//! Unlike `server --check`, this never unseals the keyring. A running node must not hold the root key, and if every node
//! tried a wrong PIN, a shared token would lock. A keyfile is identified by its fingerprint instead.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;

use ::health::{NextStart, Unsealing};
use anyhow::{Context, ensure};
use key_service::{Keyring, ProviderKind, RootKeyProvider};
use tasks::Spawner;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{oneshot, watch};
use tokio::time::timeout;

use crate::config::{Config, Keys};
use crate::listeners::bind;
use crate::logging::{THREAD_IS_MUTED, filter};
use crate::options::Options;
use crate::seal::{keyring, providers};
use crate::sealed;
use crate::startup::check::ports;
use crate::startup::validation::Prepared;
use crate::tls::known_peers;

const CHECK_INTERVAL: Duration = Duration::from_secs(15);
/// The delay before a failure is checked again. Files that are being replaced are briefly inconsistent.
const CONFIRMATION_DELAY: Duration = Duration::from_millis(500);
/// How long a check may take. Each name lookup can take many seconds if the DNS servers are down.
const CHECK_TIMEOUT: Duration = Duration::from_mins(5);

/// Runs the check periodically and on SIGHUP, until the receiver is dropped.
pub(crate) fn watch(
    running: &Arc<Config>,
    args: &Options,
    spawner: &Spawner,
) -> io::Result<watch::Receiver<Option<NextStart>>> {
    let running = running.clone();
    let args = Options { rejoin: false, ..args.clone() };
    let mut hangup = signal(SignalKind::hangup())?;
    let (latest, receiver) = watch::channel(None);
    spawner.spawn("startup check", async move {
        while !latest.is_closed() {
            let mut pending = spawn_check(running.clone(), args.clone());
            let result = match timeout(CHECK_TIMEOUT, &mut pending).await {
                Ok(result) => result,
                Err(_) => {
                    latest.send_replace(Some(failed(
                        "the startup check timed out reading its files or resolving its \
                        peers' host names"
                            .to_owned(),
                    )));
                    pending.await
                }
            };
            latest.send_replace(Some(result.unwrap_or_else(|_| failed("the startup check could not run".to_owned()))));
            let _either = timeout(CHECK_INTERVAL, hangup.recv()).await;
        }
    });
    Ok(receiver)
}

/// Uses its own thread, because shutdown waits for the blocking pool, and a dead mount blocks indefinitely.
fn spawn_check(running: Arc<Config>, args: Options) -> oneshot::Receiver<NextStart> {
    let (sender, receiver) = oneshot::channel();
    // A failure to spawn drops the sender, which the receiver reports.
    let _detached = std::thread::Builder::new().name("next-start".to_owned()).spawn(move || {
        THREAD_IS_MUTED.set(true);
        let run = || check(&running, &args).unwrap_or_else(|error| failed(format!("{error:#}")));
        let mut result = run();
        if result != (NextStart { unsealing: result.unsealing, ..NextStart::default() }) {
            std::thread::sleep(CONFIRMATION_DELAY);
            result = run();
        }
        let _stopped = sender.send(result);
    });
    receiver
}

fn failed(reason: String) -> NextStart {
    NextStart { failure: Some(reason), ..NextStart::default() }
}

/// # Errors
/// Returns the reason why the node would not start.
fn check(running: &Config, args: &Options) -> anyhow::Result<NextStart> {
    let config = Config::load(&args.config)?;
    filter::parse(&config.log.filter)?;
    let Prepared { config, defects, .. } = Prepared::load(config, args)?;
    let data_dir = &config.node.data_dir;
    ensure!(consensus::level_of_data(data_dir)?.is_some(), "{} does not contain this node's data", data_dir.display());
    providers::must_be_private(&config.keys)?;
    check_ports(running, &config)?;
    let (unsealing, provider_failures) = match keyring::peers_should_replace(&config.keys) {
        Some(reason) => (Unsealing::NeedsPeer, vec![reason]),
        None => unsealing(&config.keys, &sealed::keyring(&config)?),
    };
    let token = config.keys.pkcs11.as_ref().and_then(|token| token.provider().ok());
    let is_untested = token.is_some_and(|token| token.check_files().is_ok() && token.has_untested_pin());
    Ok(NextStart {
        failure: None,
        defects: defects.iter().map(|defect| format!("{defect:#}")).collect(),
        unsealing,
        provider_failures,
        untested_pin: is_untested.then(|| running.client.advertise.clone()),
        unresolved: unresolved_peers(&config),
    })
}

fn check_ports(running: &Config, next: &Config) -> anyhow::Result<()> {
    ports(next).into_iter().try_for_each(|(name, address)| {
        // For a port that this process holds, check only that the IP address is still local.
        let is_held = ports(running).iter().any(|(_, held)| held.port() == address.port());
        bind(if is_held { SocketAddr::new(address.ip(), 0) } else { address }).map(drop).context(name)
    })
}

/// Returns how the node would be unsealed, and the errors of its configured providers.
fn unsealing(keys: &Keys, keyring: &Keyring) -> (Unsealing, Vec<String>) {
    let results = check_providers(keys, keyring);
    let failures: Vec<String> = results.iter().filter_map(|it| Some(format!("{:#}", it.as_ref().err()?))).collect();
    let mut attended = keyring.providers().map(|name| name.kind.is_attended());
    // A recovery passphrase is no substitute for a broken keyfile: the node is meant to start without an operator.
    let expects_operator = if results.is_empty() { attended.any(|it| it) } else { attended.all(|it| it) };
    if results.iter().any(Result::is_ok) {
        (Unsealing::Works, failures)
    } else if expects_operator {
        let has_passphrase = keyring.providers().any(|name| name.kind == ProviderKind::Passphrase);
        (if has_passphrase { Unsealing::NeedsPassphrase } else { Unsealing::NeedsShares }, failures)
    } else if keys.peer_unseal {
        (Unsealing::NeedsPeer, failures)
    } else if failures.is_empty() {
        (Unsealing::Fails, vec!["[keys] names no keyfile or PKCS#11 token".to_owned()])
    } else {
        (Unsealing::Fails, failures)
    }
}

fn check_providers(keys: &Keys, keyring: &Keyring) -> Vec<anyhow::Result<()>> {
    let is_known = |provider: &dyn RootKeyProvider| keyring.providers().any(|name| name.identifies(provider));
    let keyfile = providers::keyfile(keys).map(|keyfile| {
        let keyfile = keyfile?;
        let path = keyfile.path().display();
        ensure!(is_known(&keyfile), "{path} is the wrong keyfile: the keyring has no provider {}", keyfile.id());
        Ok(())
    });
    let token = keys.pkcs11.as_ref().map(|token| {
        let token = token.provider()?;
        ensure!(is_known(&token), "[keys.pkcs11]: the keyring has no provider {}", token.id());
        token.check_files().context("[keys.pkcs11]")
    });
    keyfile.into_iter().chain(token).collect()
}

fn unresolved_peers(config: &Config) -> BTreeMap<u64, String> {
    let peers = known_peers::read(&config.node.data_dir, &config.peer.dial).members.into_iter();
    let unresolved = peers.filter(|(id, address)| *id != config.node.id && address.to_socket_addrs().is_err());
    unresolved.map(|(id, address)| (id.0, address)).collect()
}

#[cfg(test)]
mod tests {
    use key_service::{Keyfile, Shamir};
    use types::{ClusterId, Timestamp};

    use super::*;
    use crate::config::example_in;

    #[test]
    fn unsealing_depends_on_the_keyring_and_the_configured_keyfile() {
        let dir = tempfile::tempdir().unwrap();
        let [keyfile, _] = ["right", "wrong"].map(|name| Keyfile::create(dir.path().join(name)).unwrap());
        let (shamir, _) = Shamir::generate(2, 3).unwrap();
        let create =
            |with: &[&dyn RootKeyProvider]| Keyring::create(ClusterId([1; 16]), with, Timestamp::ZERO).unwrap().0;
        let unattended = create(&[&keyfile]);
        let attended = create(&[&shamir]);
        let both = create(&[&keyfile, &shamir]);
        for (keyring, configured, peer_unseal, expected, cause) in [
            (&unattended, Some("right"), false, Unsealing::Works, ""),
            (&unattended, Some("wrong"), false, Unsealing::Fails, "wrong keyfile"),
            (&unattended, Some("missing"), false, Unsealing::Fails, "No such file"),
            (&unattended, None, false, Unsealing::Fails, "no keyfile"),
            (&unattended, None, true, Unsealing::NeedsPeer, ""),
            (&attended, None, false, Unsealing::NeedsShares, ""),
            (&attended, Some("right"), false, Unsealing::NeedsShares, "wrong keyfile"),
            (&both, None, false, Unsealing::NeedsShares, ""),
            (&both, Some("missing"), false, Unsealing::Fails, "No such file"),
        ] {
            let keyfile = configured.map(|name| dir.path().join(name));
            let (found, failures) = unsealing(&Keys { keyfile, peer_unseal, ..example_in(dir.path()).keys }, keyring);
            assert_eq!((found, failures.is_empty()), (expected, cause.is_empty()), "{configured:?}: {failures:?}");
            assert!(failures.concat().contains(cause), "{failures:?}");
        }
    }
}
