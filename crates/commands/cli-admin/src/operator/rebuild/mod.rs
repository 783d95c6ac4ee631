//! `conclave operator rebuild`: recreates a lost operator directory from a stopped node.
//!
//! Whoever has a node's data and an unseal provider can already read everything in it, so this grants nothing new. The
//! client CA's key existed only in the lost directory, and is replaced.

mod client_cas;
pub(super) mod contents;

use std::io::{self, Write};
use std::sync::Arc;

use anyhow::Context;
use audit::{Kind, Record, Trail, Value};
use cli::operator_dir::OperatorDir;
use cli::output::{Output, warn};
use consensus::{AuthorityError, Clock, OpenedAuthority, RecoveryDir, StoredNode};
use files::Access;
use key_service::{Barrier, Keyfile, Keyring, SealedKind};
use net::pki::{self, CertificateAuthority};
use serde_json::json;
use server::{AUDIT_DIR, StoppedNode, SystemClock};
use state::{AuthorityRole, Levels, State};
use types::AccountId;
use types::report::Usage;
use types::shell::{path_text, quoted};
use zeroize::Zeroizing;

use crate::backup::keyring::unseal_node;
use crate::data_dir::scratch;
use crate::install::directories::Owner;
use crate::operator::{Credentials, RebuildArgs, RebuiltFiles, StagedDir};

const ACTION: &str = audit::SystemEvent::RebuildOperatorDirectory.action();

pub(crate) fn run(args: &RebuildArgs, output: Output) -> anyhow::Result<()> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(Box::pin(rebuild(args, output)))
}

async fn rebuild(args: &RebuildArgs, output: Output) -> anyhow::Result<()> {
    let node = StoppedNode::load(&args.config)?;
    let out = OperatorDir(std::path::absolute(&args.out)?);
    if out.0.starts_with(node.data_dir()) {
        return Err(Usage("--out must be outside the node's data directory".to_owned()).into());
    }
    let data = RecoveryDir::lock(node.data_dir())?;
    consensus::check_data_dir(node.data_dir(), node.cluster(), node.id(), Levels::SUPPORTED)
        .context("this node cannot start, so use another one")?;
    let staged = StagedDir::begin(&out)?;
    let keyring = node.keyring()?;
    let barrier = Arc::new(unseal(args, &node, &keyring, &out)?);
    let stored = data.read(&barrier, scratch()?.path())?;
    let account = stored.state.cluster().context("the cluster was never bootstrapped")?.account;
    let former_cas = client_cas::former(&node, &stored.state)?;
    let source = Source { node, keyring, barrier, stored, account, former_cas };

    let client_ca = RebuiltFiles::generate_client_ca()?;
    // No key leaves the state without an audit record.
    source.record(client_ca.to_pem().0).await?;
    source.write(args, &out, &client_ca)?;
    source.trust(client_ca.to_pem().0)?;
    // The file may be on a read-only mount, and only a sealed node depends on it.
    let appended = client_cas::append(source.node.client_ca_file(), client_ca.to_pem().0);
    staged.commit()?;

    let json = json!({
        "cluster_id": source.node.cluster().to_string(),
        "account_id": account.to_string(),
        "node": source.node.id().0,
        "out": out.0,
        "env": out.env(),
        "keyfile": Some(out.keyfile()).filter(|keyfile| keyfile.exists()),
    });
    output.print(&json, |text| write_result(text, &source, &out))?;
    appended.context("the directory was rebuilt, but you must append its client-ca.pem to the node's CA file yourself")
}

/// Unseals the keyring, and copies the keyfile into `out` if there is a working one.
fn unseal(args: &RebuildArgs, node: &StoppedNode, keyring: &Keyring, out: &OperatorDir) -> anyhow::Result<Barrier> {
    let mut providers = args.unseal.providers(keyring)?;
    // Root must not load a PKCS#11 library that the node's user has chosen.
    if !args.unseal.has_provider()? && !Owner::of(node.data_dir()).is_other_user() {
        let (configured, failures) = node.providers();
        providers = configured;
        for failure in failures.iter() {
            warn(failure);
        }
    }
    if let Some(path) = args.unseal.keyfile().or(node.keyfile()).filter(|path| path.is_file()) {
        let key = std::fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
        files::create(&out.keyfile(), Access::Private, &Zeroizing::new(key))?;
        // A keyfile must belong to its user, so root can open only the copy.
        match Keyfile::open(out.keyfile()).ok().filter(|copy| keyring.unseal(&[copy]).is_ok()) {
            Some(copy) => providers.push(Box::new(copy)),
            None => {
                warn(&format!("{} does not unseal the keyring, and was not copied", path.display()));
                files::remove(&out.keyfile())?;
            }
        }
    }
    unseal_node(keyring, &providers)
}

/// An unsealed, stopped node.
struct Source {
    node: StoppedNode,
    keyring: Keyring,
    barrier: Arc<Barrier>,
    stored: StoredNode,
    account: AccountId,
    former_cas: Vec<String>,
}

impl Source {
    /// Returns the barrier key terms that the node will have when it starts. Its log may introduce newer ones.
    fn startup_barrier(&self) -> anyhow::Result<Barrier> {
        Ok(self.barrier.up_to(self.keyring.newest_term())?)
    }

    async fn record(&self, client_ca: &str) -> anyhow::Result<()> {
        let fingerprints = pki::fingerprints_and_subjects(client_ca).into_iter();
        let record = Record {
            region: self.node.regions(&self.stored.state).into_iter().next().unwrap_or_default(),
            account: Some(self.account),
            details: fingerprints.map(|(digest, _)| ("clientCaFingerprint".to_owned(), Value::Text(digest))).collect(),
            ..Record::new(SystemClock.now(), Kind::Service, ACTION.to_owned())
        };
        let trail = self.node.open_trail(Arc::new(self.startup_barrier()?)).await?;
        let recorded = trail.add(record).durable().await.context("cannot write to the audit trail");
        drop(trail);
        Owner::of(self.node.data_dir()).take_recursively(&self.node.data_dir().join(AUDIT_DIR))?;
        recorded
    }

    fn write(&self, args: &RebuildArgs, out: &OperatorDir, client_ca: &CertificateAuthority) -> anyhow::Result<()> {
        let state = &self.stored.state;
        let node_ca = self.open_ca(AuthorityRole::Node)?;
        let server_ca = self.open_ca(AuthorityRole::Server)?;
        // Prefer the URI that `operator issue-root` uses.
        let uris = server::root_certificate_uris(state);
        let usual = net::ClientIdentity::root(self.node.cluster(), self.account);
        let root_uri = uris.iter().find(|uri| ***uri == *usual.uri()).or(uris.first());
        let names = |id| state.certificates_of(id).iter().flat_map(|it| &it.hosts).map(ToString::to_string).collect();
        let membership = self.stored.prior_membership()?;
        let files = RebuiltFiles {
            account: self.account,
            regions: self.node.regions(state),
            keyring: &self.keyring,
            token: args.unseal.pkcs11()?.or_else(|| self.node.pkcs11().cloned()),
            node_ca: node_ca.as_ref().map(OpenedAuthority::authority),
            server_ca: server_ca.as_ref().map(OpenedAuthority::authority),
            server_trust: client_cas::server_trust(&self.node, &self.former_cas, state)?,
            former_client_cas: &self.former_cas,
            root_uri: root_uri.context("no certificate URI is bound to root")?,
            credentials: root_access_key(state, &self.barrier, self.account)?,
            members: membership.members().map(|(id, member)| (id, member.client_address.clone(), names(id))).collect(),
        };
        files.write(out, client_ca)
    }

    fn open_ca(&self, role: AuthorityRole) -> anyhow::Result<Option<OpenedAuthority>> {
        match OpenedAuthority::open(&self.stored.state, &self.barrier, role) {
            Err(missing @ AuthorityError::None(_)) => {
                warn(&format!("{missing}, so the directory has none either"));
                Ok(None)
            }
            opened => Ok(Some(opened?)),
        }
    }

    fn trust(&self, client_ca: &str) -> anyhow::Result<()> {
        let mut bundle = client_ca.to_owned();
        // Nodes that are issued from the rebuilt directory will not have the former CAs in their files.
        if !self.stored.state.client_authorities().filled {
            bundle += &self.former_cas.concat();
        }
        let queued = self.node.queue_client_cas(&self.startup_barrier()?, &bundle)?;
        Owner::of(self.node.data_dir()).take_recursively(&queued)
    }
}

/// Decrypts root's newest active access key, if it has one.
fn root_access_key(state: &State, barrier: &Barrier, account: AccountId) -> anyhow::Result<Option<Credentials>> {
    let owner = state::Owner::Root(account);
    let newest = state.access_keys_of(&owner).filter(|key| key.active).max_by_key(|key| key.created);
    let Some(key) = newest else { return Ok(None) };
    let secret = barrier.open(SealedKind::AccessKeySecret, key.id.as_str().as_bytes(), &key.secret)?;
    let secret_access_key = Zeroizing::new(str::from_utf8(&secret)?.to_owned());
    Ok(Some(Credentials { access_key_id: key.id.clone(), secret_access_key }))
}

fn write_result(out: &mut dyn Write, source: &Source, dir: &OperatorDir) -> io::Result<()> {
    let node = &source.node;
    writeln!(out, "Rebuilt the operator directory of cluster {} in {}.", node.cluster(), dir.0.display())?;
    writeln!(out, "It has a new client CA. Existing credentials still work, including those in the lost directory.")?;
    writeln!(out)?;
    writeln!(out, "Next:")?;
    writeln!(out, "  1. Start node {}, and run: . {}", node.id(), quoted(&path_text(&dir.env())))?;
    writeln!(out, "  2. Unseal it if necessary, and run: conclave cluster health")?;
    let nodes = match source.stored.state.level() >= server::SAVED_CLIENT_CAS_SINCE {
        true => "a node that is sealed or stopped now",
        false => "any other node at this cluster version",
    };
    writeln!(out, "To unseal {nodes}, first append {} to its tls/client-ca.pem.", dir.client_ca().display())?;
    writeln!(out, "If the directory may have been stolen, see \"Rebuild a lost operator directory\" in the manual.")
}
