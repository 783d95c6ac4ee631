//! `conclave join`: turns this machine into a node of an existing cluster.
//!
//! 1. Check the directories, disk and ports, fetch the keyring, and unseal it. Nothing has changed up to this point.
//! 2. Save a new node key, then redeem the token for that key. If the command is interrupted after this, the saved key
//!    lets it redeem the token again.
//! 3. Move a former node's files aside and write the new ones, which keep its settings.
//! 4. Start the node, and wait until it is a voter or a standby.

mod attempt;
mod former_settings;
pub(super) mod machine;
mod protocol;

use std::net::TcpListener;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context;
use cli::output::progress::report_progress;
use cli::output::{Output, warn};
use key_service::Keyring;
use net::LeafKey;
use net::pki::CertificateAndKey;
use proto::raft::v1 as pb;
use serde_json::json;
use server::{InheritedConfig, PROTECTED_KEYFILE, Placement};
use service::JoinToken;
use state::{JoinStage, Level};
use types::Reason;
use types::format::size;
use types::shell::quoted;
use zeroize::Zeroizing;

use self::attempt::Attempt;
use self::former_settings::FormerSettings;
use self::machine::Machine;
use self::protocol::{Cluster, Redemption};
use super::directories::Owner;
use super::keyfile::{KeyfileStore, report_source};
use super::systemd::Launcher;
use super::{bind_ports, existing};
use crate::install::args::{JoinArgs, NodeArgs};
use crate::local_node;
use crate::operator::{
    ConfiguredNode, ExternalKeyfile, ExternalKeys, KeyfileProtection, RestoredFiles, bracketed, write_adjusted,
};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How often to report that the join is still in the same stage.
const REPORT_INTERVAL: Duration = Duration::from_secs(15);
/// How long the leader may keep reporting a problem before the command stops waiting.
const PROBLEM_TIMEOUT: Duration = Duration::from_secs(60);

const NO_TOKEN: &str = "the join token is empty, and this machine has no node. If the cluster still lists this host, use \
                        `conclave cluster replace-node`, or `conclave cluster join-token revoke` for an unfinished join";

pub fn run(args: &JoinArgs, output: Output) -> anyhow::Result<()> {
    let node = args.node.resolve()?;
    let installed = if args.if_needed { existing::find(&node)? } else { None };
    let Some(text) = args.read_token()? else { return keep(&installed.context(NO_TOKEN)?, args, &node, output) };
    let token = JoinToken::parse(&text).map_err(anyhow::Error::msg)?;
    let joiner = Joiner { args, node: &node, token: &token, cluster: Cluster::new(&token), output };
    let runtime = tokio::runtime::Runtime::new()?;
    match installed {
        Some(found) if runtime.block_on(Box::pin(joiner.is_satisfied_by(&found)))? => keep(&found, args, &node, output),
        _ => runtime.block_on(Box::pin(joiner.join())),
    }
}

/// Keeps the installed node, whose join may have been interrupted after it was written.
fn keep(found: &ConfiguredNode, args: &JoinArgs, node: &NodeArgs, output: Output) -> anyhow::Result<()> {
    existing::ensure_matches(found, node, args.host.as_ref())?;
    if Attempt::is_saved_for(&node.dir, found.cluster, found.id)? {
        Machine::inspect(node, found.cluster, std::iter::empty())?.set_ownership()?;
        Attempt::remove(&node.dir)?;
    }
    existing::keep(found, node, output)
}

/// Redeems `token` and writes its node, without starting it.
pub(crate) async fn install_only(args: &JoinArgs, token: &JoinToken, output: Output) -> anyhow::Result<()> {
    let joiner = Joiner { args, node: &args.node, token, cluster: Cluster::new(token), output };
    let machine = Machine::inspect(&args.node, token.cluster, args.keyfile.as_deref().into_iter())?;
    Box::pin(joiner.install(&machine)).await?;
    machine.set_ownership()?;
    Attempt::remove(&args.node.dir)
}

struct Joiner<'a> {
    args: &'a JoinArgs,
    node: &'a NodeArgs,
    token: &'a JoinToken,
    cluster: Cluster<'a>,
    output: Output,
}

/// The node that the token admits.
#[derive(Default)]
struct Admitted {
    hosts: Vec<String>,
    replaces: Option<u64>,
    standby: bool,
    has_joined: bool,
    /// Whether this run has installed or started the node.
    changed: bool,
    inherited: InheritedConfig,
}

impl Joiner<'_> {
    async fn join(&self) -> anyhow::Result<()> {
        let pkcs11 = self.args.pkcs11()?;
        let secrets = [self.args.keyfile.as_deref(), pkcs11.as_ref().map(|token| token.pin_file.as_path())];
        let machine = Machine::inspect(self.node, self.token.cluster, secrets.into_iter().flatten())?;
        let mut admitted = match self.already_installed(&machine).await? {
            Some(admitted) => admitted,
            None => Box::pin(self.install(&machine)).await?,
        };
        machine.set_ownership()?;
        Attempt::remove(&self.node.dir)?;

        let launcher = Launcher::of(self.node);
        admitted.changed |= launcher.starts(self.node) && bind_ports(self.node).is_ok();
        let is_running = launcher.start(self.node)? || machine.is_running();
        let unseal_option = self.args.unseal_option()?.filter(|_| !admitted.has_joined);
        if is_running && !self.node.no_start && unseal_option.is_none() {
            self.wait_until_joined(&launcher).await?;
            admitted.has_joined = true;
        }
        self.print_result(&admitted, (!is_running).then(|| launcher.command()), unseal_option)
    }

    /// Returns whether the installed node is the token's own, or a member that the token does not replace.
    async fn is_satisfied_by(&self, found: &ConfiguredNode) -> anyhow::Result<bool> {
        if found.cluster != self.token.cluster {
            return Ok(false);
        }
        // The cluster forgets a used token after a day.
        if found.id == self.token.node {
            return Ok(true);
        }
        let offer = self.cluster.offer(&Attempt::resume_or_begin(&self.node.dir, self.token)?.key).await?;
        Ok(offer.members.contains(&found.id.0) && offer.replaces != Some(found.id.0))
    }

    /// Recognizes a repeated command whose earlier run has written the node.
    async fn already_installed(&self, machine: &Machine<'_>) -> anyhow::Result<Option<Admitted>> {
        if machine.configured_id() != Some(self.token.node) {
            return Ok(None);
        }
        let pb::JoinProgress { status, hosts, replaces, standby, .. } = self.cluster.progress().await?;
        // A node that was issued offline and never added can have the same ID.
        let is_redeemed = status != JoinStage::Unused.name() && status != "expired";
        Ok(is_redeemed.then(|| Admitted {
            hosts,
            replaces,
            standby,
            has_joined: status == JoinStage::Joined.name(),
            ..Admitted::default()
        }))
    }

    async fn install(&self, machine: &Machine<'_>) -> anyhow::Result<Admitted> {
        machine.ensure_stopped()?;
        let listener = bind_ports(self.node)?;
        let mut attempt = Attempt::resume_or_begin(&self.node.dir, self.token)?;
        let offer = self.cluster.offer(&attempt.key).await?;
        self.check_offer(&offer)?;
        if offer.drill {
            machine.ensure_unused_for_drill()?;
            self.report("this token joins a restore drill, not production");
        }
        machine.ensure_no_member(&offer)?;
        self.check_space(offer.audit_bytes)?;
        let keyring = Keyring::decode(&offer.keyring).context("the cluster sent an unreadable keyring")?;
        anyhow::ensure!(keyring.cluster() == self.token.cluster, "the keyring belongs to another cluster");
        let former_keys = match machine.configured_id() {
            Some(_) => Some(ExternalKeys::configured(&files::read_text(&self.node.config())?, &[&self.node.dir])?),
            None => FormerSettings::find(self.node, self.token.cluster)?.map(|it| it.external_keys()).transpose()?,
        };
        if let Some(store) = self.keyfile_store(former_keys.as_ref(), offer.inherited.as_ref())? {
            store.test_encryption()?;
        }
        let server_key = LeafKey::generate()?;
        let grant = self.redeem(machine, &attempt, &keyring, &server_key, listener).await?;
        self.report(&format!("redeemed the token for node {} of cluster {}", self.token.node, self.token.cluster));

        if attempt.has_cleared {
            machine.remove_partial_files()?;
        }
        for aside in machine.set_former_node_aside()? {
            self.report(&format!("moved the former node's files to {}", aside.display()));
        }
        attempt.mark_cleared()?;
        machine.create_dir(&self.node.data_dir)?;
        server::store_first_keyring(&self.node.data_dir.join("keyring"), &keyring, offer.keyring_revision)
            .context("cannot write the keyring")?;
        let inherited = self.write_node(&offer.hosts, grant, &attempt.key, &server_key)?;
        self.report_settings(&inherited);
        Ok(Admitted {
            hosts: offer.hosts,
            replaces: offer.replaces,
            standby: offer.standby,
            has_joined: false,
            changed: true,
            inherited,
        })
    }

    fn check_offer(&self, offer: &pb::JoinOffer) -> anyhow::Result<()> {
        if let Some(host) = self.args.host.as_ref().filter(|host| !offer.hosts.contains(host)) {
            anyhow::bail!(
                "the token is for {}, not {host}. Nothing was changed. Correct --host, or create a token for \
                this host with `conclave cluster join-token create`",
                offer.hosts.join(", ")
            );
        }
        anyhow::ensure!(
            (Level::FLOOR..=Level::NEWEST).contains(&Level(offer.level)),
            "this binary does not support cluster version {}. Install the release that the other nodes run",
            offer.level
        );
        Ok(())
    }

    /// Refuses to crowd a former node's audit trail. A disk that is merely small must not prevent a replacement.
    fn check_space(&self, archive_bytes: Option<u64>) -> anyhow::Result<()> {
        server::require_room_to_rejoin(&self.node.data_dir, archive_bytes)?;
        let reserve = local_node::reserve_of(&self.node.data_dir)?.unwrap_or_default();
        let space = reserve.budget(&self.node.data_dir).ok();
        let missing = space.zip(archive_bytes).map_or(0, |(space, bytes)| space.missing_for(bytes));
        if missing > 0 {
            warn(&format!("the disk lacks {} for the audit trail, so this node will evict records", size(missing)));
        }
        Ok(())
    }

    /// Returns where to store the keyfile, if the options, this machine's former node or the cluster's nodes ask for its
    /// protection, in that order.
    fn keyfile_store(
        &self,
        former: Option<&ExternalKeys>,
        inherited: Option<&pb::InheritedOptions>,
    ) -> anyhow::Result<Option<KeyfileStore>> {
        let keyfile = self.args.keyfile.as_deref();
        if keyfile.is_none() || self.args.no_copy || self.args.protect_keyfile.is_some() {
            return KeyfileStore::check(self.args.protect_keyfile.as_ref(), self.node, keyfile);
        }
        if let Some(former) = former {
            // The former credential may be missing, skip the TPM or depend on the firmware, so it is created again.
            let is_encrypted = former.keyfile == Some(ExternalKeyfile::Credential(PROTECTED_KEYFILE.to_owned()))
                && matches!(Launcher::of(self.node), Launcher::Systemd);
            return KeyfileStore::check(is_encrypted.then_some(&KeyfileProtection::Systemd), self.node, keyfile);
        }
        let Some(text) = inherited.and_then(|options| options.protect_keyfile.as_ref()) else { return Ok(None) };
        let store = text.parse().and_then(|protection| KeyfileStore::check(Some(&protection), self.node, keyfile));
        store.context("cannot protect the keyfile as the other nodes do (--protect-keyfile overrides their choice)")
    }

    /// Unseals the keyring and redeems the token. A definite rejection leaves nothing behind on this machine.
    async fn redeem(
        &self,
        machine: &Machine<'_>,
        attempt: &Attempt,
        keyring: &Keyring,
        server_key: &LeafKey,
        listener: TcpListener,
    ) -> anyhow::Result<pb::JoinGrant> {
        let barrier = self.args.unseal(keyring)?;
        self.report("verified the cluster's CA and unsealed its keyring");
        let is_new_dir = machine.create_dir(&self.node.dir)?;
        attempt.save()?;
        let redemption = Redemption { node: self.node, node_key: &attempt.key, server_key, barrier: &barrier };
        let failure = match self.cluster.redeem(&redemption, listener).await {
            Ok(grant) => return Ok(grant),
            Err(failure) => failure,
        };
        if failure.may_have_succeeded || attempt.is_resumed {
            anyhow::bail!("{failure}\nThe token may have been redeemed. To continue, run the same command again");
        }
        Attempt::remove(&self.node.dir)?;
        if is_new_dir {
            std::fs::remove_dir(&self.node.dir)?;
        }
        Err(failure.into())
    }

    fn write_node(
        &self,
        hosts: &[String],
        grant: pb::JoinGrant,
        node_key: &LeafKey,
        server_key: &LeafKey,
    ) -> anyhow::Result<InheritedConfig> {
        let pkcs11 = self.args.pkcs11()?;
        let former = FormerSettings::find(self.node, self.token.cluster)?;
        let given = ExternalKeys::in_place(self.args.keyfile.as_deref(), pkcs11.as_ref())?;
        let from_cluster = grant.inherited.filter(|_| former.is_none());
        let mut options = self.node.options(self.token.node, hosts)?;
        if from_cluster.as_ref().is_some_and(|member| member.peer_unseal) {
            options.peer_unseal = true;
            self.report("enabled peer unseal, as on the other nodes");
        }
        let former_keys = former.as_ref().map(FormerSettings::external_keys).transpose()?;
        let protected =
            self.keyfile_store(former_keys.as_ref(), from_cluster.as_ref())?.zip(self.args.keyfile.as_deref());
        let mut external = if self.args.no_copy { given.clone() } else { former_keys.unwrap_or_default() };
        if let Some((store, keyfile)) = &protected {
            store.store(keyfile)?;
            external.keyfile = Some(store.location());
        } else if self.args.protect_keyfile.is_some() {
            external.keyfile = None;
        }
        // The node's user can edit the former configuration, so only files on the command line may change their owner.
        if external == given {
            Owner::of(&self.node.data_dir).take_keys(&given)?;
        }
        ensure_in_place(given.keyfile_path(), external.keyfile_path())?;
        ensure_in_place(given.pin_file.as_deref(), external.pin_file.as_deref())?;
        let files = RestoredFiles {
            cluster: self.token.cluster,
            regions: grant.regions,
            node: &CertificateAndKey { certificate: grant.node_certificate, key: node_key.to_pem() },
            server: &CertificateAndKey { certificate: grant.server_certificate, key: server_key.to_pem() },
            node_ca: &grant.node_ca,
            client_ca: &grant.client_ca,
            keyfile: self.args.keyfile.as_deref(),
            token: pkcs11.as_ref(),
            external: &external,
        };
        let mut inherited = InheritedConfig::default();
        write_adjusted(&options, &files, |generated| {
            let Some(former) = &former else { return Ok(generated) };
            inherited = former.inherit(&generated)?;
            Ok(inherited.text.clone())
        })?;
        self.report_keys(&given, &external);
        if let Some((store, keyfile)) = protected {
            for copy in store.remove_former_copies(self.node, keyfile)? {
                self.report(&format!("deleted the former node's keyfile {}", copy.display()));
            }
        }
        let is_exposed =
            external.keyfile_path().is_some_and(|path| Placement::of(path, &self.node.data_dir) == Placement::DataDisk);
        if let Some(keyfile) = given.keyfile_path()
            && external.keyfile.is_some()
            && !is_exposed
        {
            report_source(keyfile, &self.node.dir, &self.node.data_dir)?;
        }
        Ok(inherited)
    }

    fn report_keys(&self, given: &ExternalKeys, external: &ExternalKeys) {
        if given.keyfile_path().is_some() {
            if let Some(ExternalKeyfile::Credential(name)) = &external.keyfile {
                self.report(&format!("the node reads the keyfile from the systemd credential {name}"));
            } else {
                self.report_location("keyfile", external.keyfile_path());
            }
        }
        if given.pin_file.is_some() {
            self.report_location("PIN", external.pin_file.as_deref());
        }
    }

    fn report_location(&self, secret: &str, external: Option<&Path>) {
        let Some(path) = external else {
            return self.report(&format!("stored the {secret} in {}", self.node.dir.display()));
        };
        self.report(&format!("the node reads the {secret} from {}", path.display()));
    }

    fn report_settings(&self, InheritedConfig { kept, dropped, .. }: &InheritedConfig) {
        if !kept.is_empty() {
            self.report(&format!("kept the former node's settings: {}", kept.join(", ")));
        }
        if !dropped.is_empty() && self.output != Output::Json {
            warn(&format!("these settings of the former node were not kept: {}", dropped.join(", ")));
        }
    }

    /// Reports the leader's progress until the node has joined. The join continues if this command is interrupted.
    async fn wait_until_joined(&self, launcher: &Launcher) -> anyhow::Result<()> {
        let began = Instant::now();
        let mut last_report = None;
        let mut last_healthy = began;
        loop {
            let pb::JoinProgress { status, mut problem, .. } = self.cluster.progress().await?;
            let copying = problem.take_if(|it| Reason::from_released_message(it) == Some(Reason::AuditCopyPending));
            let status = copying.unwrap_or(status);
            if status == JoinStage::Joined.name() {
                return Ok(());
            }
            launcher.ensure_not_failed()?;
            match &problem {
                Some(problem) if last_healthy.elapsed() > PROBLEM_TIMEOUT => anyhow::bail!(
                    "the join is stuck: {problem}. The leader keeps trying; see `conclave cluster join-token list`"
                ),
                Some(_) => {}
                None => last_healthy = Instant::now(),
            }
            let is_fresh = |(shown, at): &(String, Instant)| *shown == status && at.elapsed() < REPORT_INTERVAL;
            if !last_report.as_ref().is_some_and(is_fresh) {
                let node = self.token.node;
                let seconds = began.elapsed().as_secs();
                self.report(&format!("node {node}: {} ({seconds} s)", status.replace('-', " ")));
                last_report = Some((status, Instant::now()));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    fn report(&self, text: &str) {
        report_progress(self.output, text);
    }

    fn print_result(
        &self,
        admitted: &Admitted,
        start_command: Option<String>,
        unseal_option: Option<&str>,
    ) -> anyhow::Result<()> {
        let id = self.token.node;
        let cluster = self.token.cluster;
        let config = self.node.config();
        let endpoint =
            format!("{}:{}", bracketed(admitted.hosts.first().map_or("", String::as_str)), self.node.client_port);
        let unseal_command =
            unseal_option.map(|option| format!("conclave operator unseal {option} --endpoints {}", quoted(&endpoint)));
        let json = json!({
            "changed": admitted.changed,
            "cluster_id": cluster.to_string(),
            "node": id.0,
            "hosts": admitted.hosts,
            "replaces": admitted.replaces,
            "config": config,
            "data_dir": self.node.data_dir,
            "started": start_command.is_none(),
            "start_command": start_command,
            "unseal_command": unseal_command,
            "voter": admitted.has_joined && !admitted.standby,
            "standby": admitted.has_joined && admitted.standby,
            "kept_settings": admitted.inherited.kept,
            "dropped_settings": admitted.inherited.dropped,
        });
        let role = if admitted.standby { "standby" } else { "voter" };
        self.output.print(&json, |out| {
            if admitted.has_joined {
                let replaced = admitted.replaces.map(|old| format!(" in place of node {old}")).unwrap_or_default();
                writeln!(out, "Node {id} is a {role} of cluster {cluster}{replaced}.")?;
            } else {
                writeln!(out, "Node {id} of cluster {cluster} is configured in {}.", config.display())?;
                let action = if admitted.standby { "make it a standby" } else { "promote it to voter" };
                writeln!(out, "The leader will {action} once it is running and has caught up.")?;
            }
            if let Some(command) = &start_command {
                writeln!(out, "Start it with: {command}")?;
            }
            if let Some(command) = &unseal_command {
                writeln!(out, "It starts sealed. On a machine that has the operator's `env`, run: {command}")?;
            }
            Ok(())
        })
    }
}

/// Fails if the node would not find a key at the `external` location that it inherits from a former node.
fn ensure_in_place(given: Option<&Path>, external: Option<&Path>) -> anyhow::Result<()> {
    let Some((given, external)) = given.zip(external).filter(|(given, external)| given != external) else {
        return Ok(());
    };
    let read = |path: &Path| files::read_bytes(path).ok().map(Zeroizing::new);
    anyhow::ensure!(
        external.is_file() && read(external) == read(given),
        "the node would stay sealed, because {} is missing or differs from {}. Put a copy there, and run the same \
         command again",
        external.display(),
        given.display()
    );
    Ok(())
}
