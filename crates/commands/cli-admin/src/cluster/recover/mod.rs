//! `conclave cluster recover`: turns a stopped survivor of a cluster that has lost its quorum into a single-node cluster.
//!
//! The new epoch starts as it does after a [restore](crate::restore), but from the survivor's whole log instead of a
//! backup. The node keeps its ID, configuration, certificates, keyring and audit trail.
//!
//! The epoch's lineage ID ends with the plan's code. This is how a repeated command recognizes that it has succeeded.

pub(crate) mod args;
mod audit_trail;
mod backups;
mod next_steps;
mod report;

use std::sync::Arc;

use anyhow::{Context, bail, ensure};
use cli::output::progress::Progress;
use cli::output::{Output, warn};
use consensus::{Clock, RecoveryDir, RecoveryPlan, StoredNode, Surveyor};
use key_service::{Barrier, Keyring, RootKeyProvider};
use serde::{Deserialize, Serialize};
use server::{AUDIT_DIR, StoppedNode, SystemClock};
use state::{Levels, Lineage, RestoreParams, State};

use self::backups::BackupCheck;
use self::next_steps::Layout;
use crate::backup::keyring::unseal_node;
use crate::cluster::recover::args::RecoverArgs;
use crate::data_dir::scratch;
use crate::install::directories::Owner;
use crate::restore::first_node::key_chain;
use crate::restore::revocation::Revoked;

/// Prints the plan, or applies it.
pub(crate) async fn run(args: RecoverArgs, output: Output) -> anyhow::Result<()> {
    let node = StoppedNode::load(&args.config)?;
    // Only the node's user can use its keyfile and PIN file. Key material that root supplies is read as root.
    let owner = Owner::of(node.data_dir());
    if owner.is_other_user() && !args.unseal.has_provider()? {
        return Err(owner.rerun_command());
    }
    let dir = RecoveryDir::lock(node.data_dir())?;
    if let Some(note) = dir.pending_note()? {
        let note = serde_json::from_str(&note).context("cannot read the note of the interrupted recovery")?;
        return resume(&args, &node, dir, &note, output).await;
    }
    consensus::check_data_dir(node.data_dir(), node.cluster(), node.id(), Levels::SUPPORTED).context(
        "this node cannot be recovered, but `conclave backup create --from-data-dir` may be able to read its data",
    )?;
    let keys = Keys::unseal(&args, &node)?;
    let progress = Progress::start();
    progress.phase("reading the log");
    let stored = dir.read(&keys.barrier, scratch()?.path())?;
    let options = options_code(&args);
    if let Some((applied_plan, applied_options)) = applied_codes(&stored)
        && args.apply.is_some_and(|code| [0, options, applied_options].contains(&(code ^ applied_plan)))
    {
        drop(progress);
        ensure!(
            options == 0 || options == applied_options,
            "this plan has already been applied with other options, so nothing was revoked. Start the node and \
             revoke the credentials with `conclave iam`, or restore a new backup with --revoke-credentials"
        );
        warn("this plan has already been applied, so nothing was changed");
        return report::print_result(&args, &node, &stored.state, &Layout::default(), None, output);
    }
    progress.phase("asking the other members");
    let surveyor = Surveyor::new(keys.barrier.clone(), node.dialer()?, &stored.state);
    let plan = RecoveryPlan::survey(&stored, &surveyor, node.dial()).await;
    let mut state = next_epoch(&stored, &keys, plan.code(), options)?;
    let revoked = args.revoke_credentials.then(|| revoke(&args, &node, &stored, &mut state)).transpose()?;
    let Some(code) = args.apply else {
        progress.phase("looking for a newer backup");
        let backups = BackupCheck::run(&stored, &keys.barrier).await;
        drop(progress);
        report::print_plan(&stored, &plan, &backups, plan.code() ^ options, revoked.as_ref(), output)?;
        return plan.obstacle().map_or(Ok(()), |obstacle| Err(obstacle.into()));
    };
    ensure_unchanged(&plan, code, options)?;
    progress.phase("writing the recovered state");
    let members = stored.prior_membership()?.members().map(|(id, _)| id.0).collect();
    let note =
        Note { code, members, revoked_credentials: revoked.as_ref().map(Revoked::count), layout: Layout::of(&stored)? };
    // The keyring file must be able to open the checkpoint. The node installs a newer keyring from it at startup.
    let barrier = Arc::new(keys.barrier.up_to(keys.keyring.newest_term())?);
    let staged = dir.stage(&stored, node.member(), &barrier, &state, &serde_json::to_string(&note)?)?;
    Owner::of(node.data_dir()).take_recursively(&staged)?;
    dir.commit()?;
    complete(&node, dir, barrier, &state, &note).await?;
    drop(progress);
    report::print_result(&args, &node, &state, &note.layout, revoked.as_ref(), output)
}

fn revoke(args: &RecoverArgs, node: &StoppedNode, stored: &StoredNode, state: &mut State) -> anyhow::Result<Revoked> {
    let mut known = node.client_cas()?;
    known.extend(service::client_cas::trusted(&stored.state).into_iter().map(|ca| ca.certificate));
    Revoked::apply(state, &args.kept_root_certificates, known, &args.kept_client_cas)
}

/// What a committed recovery needs in order to be completed after a crash.
#[derive(Serialize, Deserialize)]
struct Note {
    code: u32,
    /// The number of credentials, with `--revoke-credentials`.
    revoked_credentials: Option<usize>,
    #[serde(default)]
    layout: Layout,
    /// The members before the recovery.
    #[serde(default)]
    members: Vec<u64>,
}

/// An encoded keyring and its key chain, as the state stores them.
type KeyringAndChain = (Arc<[u8]>, Arc<[u8]>);

/// The node's keyring file and the providers that unsealed it.
struct Keys {
    keyring: Keyring,
    providers: Vec<Box<dyn RootKeyProvider>>,
    barrier: Arc<Barrier>,
}

impl Keys {
    fn unseal(args: &RecoverArgs, node: &StoppedNode) -> anyhow::Result<Self> {
        let keyring = node.keyring()?;
        let (mut providers, failures) = node.providers();
        providers.extend(args.unseal.providers(&keyring)?);
        let barrier =
            unseal_node(&keyring, &providers).inspect_err(|_| failures.iter().for_each(|failure| warn(failure)))?;
        Ok(Self { keyring, providers, barrier: Arc::new(barrier) })
    }

    /// Returns the keyring and the key chain for the new epoch, or `None` if the cluster has never changed its keyring.
    fn for_next_epoch(&self, state: &State) -> anyhow::Result<Option<KeyringAndChain>> {
        let of_state = state.keyring().map(|keyring| Keyring::decode(&keyring.sealed)).transpose()?;
        let newest_term = of_state.as_ref().map_or(1, Keyring::newest_term);
        // A peer may have unsealed this node with a keyring that its log does not contain yet.
        if self.keyring.newest_term() > newest_term {
            return Ok(Some((self.keyring.encode().into(), key_chain(&self.keyring, &self.barrier)?.into())));
        }
        if let Some(keyring) = of_state.filter(|keyring| *keyring != self.keyring) {
            unseal_node(&keyring, &self.providers)
                .context("the log ends with a new keyring, which must be unsealed too")?;
        }
        Ok(state.keyring().map(|keyring| (keyring.sealed.clone(), keyring.terms.clone())))
    }
}

/// Returns a checksum of the options that revoke credentials, or 0 without them. It is mixed into the printed code, so
/// that the options cannot be forgotten when the plan is applied.
fn options_code(args: &RecoverArgs) -> u32 {
    let mut kept = args.kept_root_certificates.clone();
    kept.extend(args.kept_client_cas.iter().map(|name| name.display().to_string()));
    kept.sort();
    if args.revoke_credentials { crc32c::crc32c(format!("revoke {}", kept.join(" ")).as_bytes()) } else { 0 }
}

fn next_epoch(stored: &StoredNode, keys: &Keys, code: u32, options: u32) -> anyhow::Result<State> {
    let mut lineage: [u8; 16] = key_service::random();
    lineage[8..12].copy_from_slice(&options.to_be_bytes());
    lineage[12..].copy_from_slice(&code.to_be_bytes());
    let mut former = stored.prior_membership()?.former();
    former.retain(|member| member.node != stored.node);
    let params = RestoreParams {
        lineage: Lineage(lineage),
        at: SystemClock.now(),
        from_index: stored.head.last.index,
        last_epoch: stored.state.epoch(),
        last_index: stored.head.last.index,
        level: stored.state.level(),
        former,
        keyring: keys.for_next_epoch(&stored.state)?,
    };
    stored.state.clone().start_recovered_epoch(params).context("the cluster was never bootstrapped")
}

/// Returns the codes of the plan and the options that the node resulted from, unless another node has joined it since.
fn applied_codes(stored: &StoredNode) -> Option<(u32, u32)> {
    let lineage = stored.state.lineage()?;
    let [.., options, plan] = lineage.0.as_chunks().0 else { return None };
    let is_alone = stored.prior_membership().is_ok_and(|membership| membership.members().count() == 1);
    is_alone.then_some((u32::from_be_bytes(*plan), u32::from_be_bytes(*options)))
}

fn ensure_unchanged(plan: &RecoveryPlan, code: u32, options: u32) -> anyhow::Result<()> {
    if let Some(obstacle) = plan.obstacle() {
        bail!("nothing was changed: {obstacle}");
    }
    // Revocation may be added to a plan, but not removed from it.
    ensure!(
        code == plan.code() || code == plan.code() ^ options,
        "nothing was changed: the code does not match the current plan. It is mistyped, a log has grown, other \
         members respond now, or the plan's --revoke-credentials or a --keep option is missing. \
         Run the command without --apply to see the plan"
    );
    Ok(())
}

/// Completes a recovery that was interrupted after its commit point.
async fn resume(
    args: &RecoverArgs,
    node: &StoppedNode,
    dir: RecoveryDir,
    note: &Note,
    output: Output,
) -> anyhow::Result<()> {
    let revokes = note.revoked_credentials.is_some();
    ensure!(
        args.apply == Some(note.code) && args.revoke_credentials == revokes,
        "a recovery of this node was interrupted. To complete it, run the command with `--apply {}{}`",
        RecoverArgs::format_code(note.code),
        if revokes { " --revoke-credentials" } else { "" }
    );
    let keys = Keys::unseal(args, node)?;
    dir.install()?;
    let state = dir.read(&keys.barrier, scratch()?.path())?.state;
    let barrier = Arc::new(keys.barrier.up_to(keys.keyring.newest_term())?);
    complete(node, dir, barrier, &state, note).await?;
    report::print_result(args, node, &state, &note.layout, None, output)
}

/// Runs the steps after the commit point. Each of them is idempotent.
async fn complete(
    node: &StoppedNode,
    dir: RecoveryDir,
    barrier: Arc<Barrier>,
    state: &State,
    note: &Note,
) -> anyhow::Result<()> {
    let steps = async move {
        dir.install()?;
        if note.revoked_credentials.is_some() {
            node.discard_queued_client_cas()?;
        }
        server::record_epoch(node.data_dir(), node.id(), state)?;
        audit_trail::record(node, barrier, state, &note.members, note.revoked_credentials).await?;
        let owner = Owner::of(node.data_dir());
        owner.take_recursively(&node.peers_file())?;
        owner.take_recursively(&node.data_dir().join(AUDIT_DIR))?;
        anyhow::Ok(dir.finish()?)
    };
    steps.await.context("the recovery is incomplete: fix the problem and run the same command again")
}
