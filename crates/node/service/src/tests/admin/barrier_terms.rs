//! Tests of barrier key term rotation, by age and by record count, and of term retirement. They use the real keyring
//! and scripted members.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use consensus::{Holdings, NoQuorum, Proposal, ProposeError, Published, Receipt, StaleState};
use key_service::{Barrier, KeyMaterial, Keyfile, Keyring, RootKeyProvider, TermBounds, record_term};
use parking_lot::Mutex;
use state::SealedKey;
use tempfile::TempDir;
use types::{ClusterId, NodeId, Timestamp};

use crate::admin::barrier_terms::{ChangedTerms, KeyringEditor, Members, TermMaintenance, Terms, TermsHealth};
use crate::iam::messages::{
    CreateOpenIDConnectProviderInput, UpdateOpenIDConnectProviderSignInInput,
    UpdateOpenIDConnectProviderTokenReviewInput,
};
use crate::iam::{
    CreateOpenIDConnectProvider, UpdateOpenIDConnectProviderSignIn, UpdateOpenIDConnectProviderTokenReview,
};
use crate::kms::messages::CreateKeyInput;
use crate::kms::{CreateKey, GenerateMac, Sign};
use crate::pipeline::Pipeline;
use crate::pipeline::consistency::RelaxedReads;
use crate::pipeline::encryption::SecretValue;
use crate::pipeline::replicated::Replicated;
use crate::pipeline::throttle::ServiceLimits;
use crate::secrets::GetSecretValue;
use crate::startup::new_pipeline;
use crate::tests::kms::signing;
use crate::tests::support::world::{
    ACCESS_KEY, ACCESS_KEY_SECRET, Cluster, START, World, account, bytes, caller, region, signed, text,
};

const CLUSTER: ClusterId = ClusterId([1; 16]);

/// Three members, with this node as leader.
#[derive(Clone)]
struct Nodes {
    cluster: Arc<Cluster>,
    barrier: Arc<Barrier>,
    holdings: Arc<Mutex<BTreeMap<NodeId, Result<Holdings, String>>>>,
    /// The members that were compacted, in order.
    compacted: Arc<Mutex<Vec<NodeId>>>,
    /// 0 while another node is leader.
    raft_term: Arc<AtomicU64>,
}

impl Nodes {
    fn change(&self, id: u64, change: impl FnOnce(&mut Holdings)) {
        change(self.holdings.lock().get_mut(&NodeId(id)).unwrap().as_mut().unwrap());
    }
}

impl Replicated for Nodes {
    fn local_state(&self) -> Arc<Published> {
        self.cluster.local_state()
    }

    fn leading_term(&self) -> Option<u64> {
        self.raft_term_if_leader()
    }

    async fn read_barrier(&self, deadline: Instant) -> Result<Arc<Published>, NoQuorum> {
        self.cluster.read_barrier(deadline).await
    }

    async fn read_stale(&self, max_age: Duration, deadline: Instant) -> Result<StaleState, NoQuorum> {
        self.cluster.read_stale(max_age, deadline).await
    }

    fn agreed_time(&self) -> Option<Timestamp> {
        self.cluster.agreed_time()
    }

    async fn propose(&self, proposal: Proposal, deadline: Instant) -> Result<Receipt, ProposeError> {
        self.cluster.propose(proposal, deadline).await
    }
}

impl Members for Nodes {
    fn raft_term_if_leader(&self) -> Option<u64> {
        Some(self.raft_term.load(Ordering::Relaxed)).filter(|term| *term > 0)
    }

    async fn holdings(&self) -> BTreeMap<NodeId, Result<Holdings, String>> {
        self.holdings.lock().clone()
    }

    async fn compact(&self, member: NodeId) -> Result<(), String> {
        self.compacted.lock().push(member);
        let active = self.barrier.active_term();
        let purged = self.cluster.local_state().applied_index;
        self.change(member.0, |holdings| (holdings.oldest_term, holdings.purged) = (active, purged));
        Ok(())
    }
}

/// A node's keyring, with its keyfile.
struct KeyfileKeyring {
    _dir: TempDir,
    keyfile: Keyfile,
    first: Keyring,
    is_attended: AtomicBool,
}

impl KeyfileKeyring {
    fn keyring(&self, current: Option<&state::Keyring>) -> Keyring {
        current.map_or_else(|| self.first.clone(), |current| Keyring::decode(&current.sealed).unwrap())
    }
}

impl KeyringEditor for KeyfileKeyring {
    fn terms(&self, current: Option<&state::Keyring>) -> Result<Terms, String> {
        let keyring = self.keyring(current);
        let newest = keyring.newest_term();
        Ok(Terms { oldest: keyring.oldest_term(), newest, created: keyring.term_created(newest) })
    }

    fn rotate(&self, current: Option<&state::Keyring>) -> Result<ChangedTerms, String> {
        if self.is_attended.load(Ordering::Relaxed) {
            return Err("no provider opens the root key by itself".to_owned());
        }
        let mut keyring = self.keyring(current);
        let providers: [&dyn RootKeyProvider; 1] = [&self.keyfile];
        let unsealed = keyring.unseal(&providers).unwrap();
        let newer = keyring.add_term(&unsealed.root, START).unwrap();
        let chain = current.map_or(&[][..], |current| &current.terms);
        Ok(ChangedTerms { terms: unsealed.barrier.extend_chain(chain, &newer), sealed: keyring.encode() })
    }

    fn retire(&self, current: Option<&state::Keyring>, oldest: u32) -> Result<ChangedTerms, String> {
        let mut keyring = self.keyring(current);
        keyring.retire_terms_before(oldest);
        let chain = current.map_or(&[][..], |current| &current.terms);
        Ok(ChangedTerms { terms: Barrier::trim_chain(chain, oldest).unwrap(), sealed: keyring.encode() })
    }
}

struct Leader {
    world: World,
    nodes: Nodes,
    pipeline: Pipeline<Nodes>,
    keyring_editor: Arc<KeyfileKeyring>,
    health: Arc<TermsHealth>,
    turns: TermMaintenance,
}

impl Leader {
    fn new(bounds: TermBounds) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let keyfile = Keyfile::create(dir.path().join("keyfile")).unwrap();
        let (first, unsealed) = Keyring::create(CLUSTER, &[&keyfile], START).unwrap();
        let world = World::with_barrier(ServiceLimits::default(), Arc::new(unsealed.barrier));
        let keyring_editor =
            Arc::new(KeyfileKeyring { _dir: dir, keyfile, first, is_attended: AtomicBool::new(false) });
        let holdings = Holdings {
            applied: 1,
            log_from: 1,
            purged: 0,
            state_from: 0,
            active_term: 1,
            oldest_term: 1,
            sealed_records: 10,
            is_receiving: false,
            set_aside: 0,
        };
        let nodes = Nodes {
            cluster: world.cluster.clone(),
            barrier: world.barrier.clone(),
            holdings: Arc::new(Mutex::new((1..=3).map(|id| (NodeId(id), Ok(holdings))).collect())),
            compacted: Arc::default(),
            raft_term: Arc::new(AtomicU64::new(3)),
        };
        let pipeline = new_pipeline(
            nodes.clone(),
            world.barrier.clone(),
            vec![region("us-east-1")],
            world.pipeline.clock.clone(),
            world.records.clone(),
            ServiceLimits::default(),
            RelaxedReads::default(),
        );
        let health = Arc::<TermsHealth>::default();
        let turns = TermMaintenance::new(keyring_editor.clone(), bounds, Some(Duration::ZERO), health.clone());
        Self { world, nodes, pipeline, keyring_editor, health, turns }
    }

    /// Runs one iteration, after which every responsive node has loaded the applied keyring.
    async fn turn(&mut self) -> bool {
        let has_more_work = self.turns.tick(&self.pipeline).await;
        self.settle();
        has_more_work
    }

    fn settle(&self) {
        if let Some(current) = self.world.state().keyring() {
            self.world.barrier.admit_chain(&current.terms).unwrap();
            self.world.barrier.retire_before(self.keyring_editor.keyring(Some(current)).oldest_term());
        }
        let active = self.world.barrier.active_term();
        for holdings in self.nodes.holdings.lock().values_mut().flatten() {
            holdings.sealed_records = if holdings.active_term == active { holdings.sealed_records } else { 0 };
            holdings.active_term = active;
        }
    }

    fn terms(&self) -> Terms {
        self.keyring_editor.terms(self.world.state().keyring().map(Arc::as_ref)).unwrap()
    }

    fn oldest_and_newest(&self) -> (u32, u32) {
        let terms = self.terms();
        (terms.oldest, terms.newest)
    }

    /// Returns the barrier key terms that encrypt the keys in the state.
    fn terms_of_keys(&self) -> Vec<u32> {
        let state = self.world.state();
        let term = |(key, sealed): (SealedKey, &Arc<[u8]>)| match key {
            SealedKey::Material { .. } => KeyMaterial::sealing_term(sealed).unwrap(),
            _ => record_term(sealed).unwrap(),
        };
        let mut terms: Vec<u32> = state.sealed_keys().map(term).collect();
        terms.dedup();
        terms
    }
}

/// Creates an identity provider with an encrypted review credential and an encrypted client secret.
async fn review_tokens(world: &World) {
    let provider = CreateOpenIDConnectProviderInput { url: text("https://idp.example"), ..Default::default() };
    let created = world.write::<CreateOpenIDConnectProvider>(provider).await.unwrap();
    let sign_in = UpdateOpenIDConnectProviderSignInInput {
        open_id_connect_provider_arn: Some(created.open_id_connect_provider_arn.clone()),
        client_id: text("conclave"),
        client_secret: bytes("client secret"),
        ..Default::default()
    };
    world.write::<UpdateOpenIDConnectProviderSignIn>(sign_in).await.unwrap();
    let review = UpdateOpenIDConnectProviderTokenReviewInput {
        open_id_connect_provider_arn: Some(created.open_id_connect_provider_arn),
        server: text("https://k8s.example:6443"),
        server_credential: bytes("credential"),
        authorities: None,
    };
    world.write::<UpdateOpenIDConnectProviderTokenReview>(review).await.unwrap();
}

#[tokio::test]
async fn old_term_is_rotated_and_retired_without_data_loss() {
    let mut leader = Leader::new(TermBounds::default());
    leader.world.create("app", Some("value")).await.unwrap();
    leader.world.write::<CreateKey>(CreateKeyInput::default()).await.unwrap();
    let rsa = signing::create(&leader.world, "RSA_2048").await;
    let hmac = signing::create(&leader.world, "HMAC_512").await;
    let signature = signing::sign(&leader.world, &rsa).await;
    let mac = signing::mac(&leader.world, &hmac).await;
    review_tokens(&leader.world).await;
    leader.world.pass_days(89);
    assert!(!leader.turn().await);
    assert_eq!(leader.oldest_and_newest(), (1, 1));

    leader.world.pass_days(1);
    assert!(leader.turn().await);
    assert_eq!((leader.oldest_and_newest(), leader.world.barrier.active_term()), ((1, 2), 2));
    assert_eq!(leader.terms_of_keys(), [1]);

    // The test keyring sets the creation time of every new term to `START`, so disable the age limit from here on.
    leader.turns = TermMaintenance::new(
        leader.keyring_editor.clone(),
        TermBounds { age: Duration::MAX, ..TermBounds::default() },
        Some(Duration::ZERO),
        leader.health.clone(),
    );
    let mut turns = 0;
    while leader.turn().await {
        turns += 1;
        assert!(turns < 20, "maintenance does not terminate");
    }
    assert_eq!((leader.oldest_and_newest(), leader.world.barrier.terms()), ((2, 2), vec![2]));
    assert_eq!(leader.terms_of_keys(), [2]);
    assert_eq!(*leader.nodes.compacted.lock(), [1, 2, 3].map(NodeId));
    assert!(leader.world.state().keyring().unwrap().retired_at > 0);
    // Both the secret access key that verifies the signature and the key material that decrypts the value were
    // re-encrypted.
    let by_key = caller(signed(ACCESS_KEY, ACCESS_KEY_SECRET), "us-east-1");
    let input = crate::secrets::messages::GetSecretValueInput {
        secret_id: Some("app".to_owned()),
        version_id: None,
        version_stage: None,
    };
    let read = leader.pipeline.read::<GetSecretValue>(&by_key, input).await.unwrap().output;
    assert!(matches!(&read.value, SecretValue::String(value) if value.expose_secret() == b"value"));
    // The leader's pipeline has cached neither key, and both algorithms are deterministic.
    let signed = leader.pipeline.read::<Sign>(&by_key, signing::sign_input(&rsa)).await.unwrap().output;
    assert_eq!(signed.signature.expose_secret(), signature.unwrap());
    let generated = leader.pipeline.read::<GenerateMac>(&by_key, signing::mac_input(&hmac)).await.unwrap().output;
    assert_eq!(generated.mac.expose_secret(), mac.unwrap());
    assert!(!leader.turn().await, "there is nothing more to do");
    assert_eq!(account(), leader.world.state().cluster().unwrap().account);
}

#[tokio::test]
async fn term_rotates_at_record_limit() {
    let mut leader = Leader::new(TermBounds { records: 1_000, ..TermBounds::default() });
    for (id, records) in [(1, 600), (2, 200), (3, 199)] {
        leader.nodes.change(id, |holdings| holdings.sealed_records = records);
    }
    leader.turn().await;
    assert_eq!(leader.oldest_and_newest(), (1, 1));
    leader.nodes.change(3, |holdings| holdings.sealed_records = 200);
    leader.turn().await;
    assert_eq!(leader.oldest_and_newest(), (1, 2));
    leader.turn().await;
    assert_eq!(leader.terms().newest, 2, "usage of the first term does not count toward the second");
}

#[tokio::test]
async fn unresponsive_member_counts_as_busiest() {
    let mut leader = Leader::new(TermBounds { records: 1_000, ..TermBounds::default() });
    leader.nodes.change(1, |holdings| holdings.sealed_records = 495);
    leader.nodes.change(2, |holdings| holdings.sealed_records = 9);
    leader.nodes.holdings.lock().insert(NodeId(3), Err("no answer".to_owned()));
    leader.turn().await;
    assert_eq!(leader.oldest_and_newest(), (1, 1));
    leader.nodes.change(1, |holdings| holdings.sealed_records = 496);
    leader.turn().await;
    assert_eq!(leader.oldest_and_newest(), (1, 2));
}

#[tokio::test]
async fn blocked_rotation_is_reported_until_done() {
    let mut leader = Leader::new(TermBounds::default());
    leader.keyring_editor.is_attended.store(true, Ordering::Relaxed);
    leader.turn().await;
    assert!(!leader.health.is_overdue());
    leader.world.pass_days(90);
    let proposals = leader.world.cluster.lock().proposals;
    assert!(!leader.turn().await);
    assert!(leader.health.is_overdue());
    assert_eq!(leader.world.cluster.lock().proposals, proposals);
    // Only the current leader reports it.
    leader.nodes.raft_term.store(0, Ordering::Relaxed);
    assert!(!leader.turn().await);
    assert!(!leader.health.is_overdue());
    leader.nodes.raft_term.store(5, Ordering::Relaxed);
    leader.turn().await;
    assert!(leader.health.is_overdue());
    leader.keyring_editor.is_attended.store(false, Ordering::Relaxed);
    leader.turn().await;
    assert_eq!((leader.health.is_overdue(), leader.terms().newest), (false, 2));
}

/// Returns a leader with two terms in its keyring. Nothing in its state is encrypted under the first term.
async fn with_two_terms() -> Leader {
    let mut leader = Leader::new(TermBounds { records: 15, age: Duration::MAX });
    assert!(leader.turn().await);
    assert!(leader.turn().await);
    assert_eq!((leader.oldest_and_newest(), leader.terms_of_keys()), ((1, 2), vec![2]));
    assert!(leader.nodes.compacted.lock().is_empty());
    leader
}

/// Alters a member's report.
type ReportOverride = dyn Fn(&Holdings) -> Result<Holdings, String>;

#[tokio::test]
async fn term_is_kept_while_member_may_need_it() {
    let silent = |_: &Holdings| Err("no answer".to_owned());
    let behind = |holdings: &Holdings| Ok(Holdings { active_term: 1, ..*holdings });
    let cases: [&ReportOverride; 2] = [&silent, &behind];
    for case in cases {
        let mut leader = with_two_terms().await;
        for _ in 0..8 {
            let reports = leader.nodes.holdings.lock()[&NodeId(2)].clone();
            if let Ok(holdings) = reports {
                leader.nodes.holdings.lock().insert(NodeId(2), case(&holdings));
            }
            // Calling `turn` here would make the member load the new term.
            assert!(!leader.turns.tick(&leader.pipeline).await);
        }
        assert_eq!(leader.oldest_and_newest(), (1, 2));
        assert!(leader.nodes.compacted.lock().is_empty());
    }
}

#[tokio::test]
async fn term_is_kept_until_its_sessions_expire() {
    let mut leader = with_two_terms().await;
    let keyring_editor = leader.keyring_editor.clone();
    let health = leader.health.clone();
    let longest = Duration::from_secs(129_600);
    leader.turns = TermMaintenance::new(
        keyring_editor,
        TermBounds { age: Duration::MAX, ..TermBounds::default() },
        Some(longest),
        health,
    );
    leader.world.pass_days(1);
    assert!(!leader.turn().await);
    assert!(leader.nodes.compacted.lock().is_empty());
    leader.world.pass_days(1);
    while leader.turn().await {}
    assert_eq!(leader.oldest_and_newest(), (2, 2));
}

#[tokio::test]
async fn retirement_ignores_reports_predating_term_switch() {
    let mut leader = with_two_terms().await;
    for id in 1..=3 {
        leader.nodes.change(id, |holdings| holdings.oldest_term = 2);
    }
    assert!(leader.turn().await, "an index is taken");
    assert_eq!(leader.oldest_and_newest(), (1, 2));
    // Their logs start before the index, so members may still send each other older entries.
    for id in 1..=3 {
        assert!(leader.turn().await);
        assert_eq!(leader.nodes.compacted.lock().last(), Some(&NodeId(id)));
    }
    // A snapshot in flight may be older still.
    leader.nodes.change(3, |holdings| holdings.is_receiving = true);
    assert!(leader.turn().await);
    assert_eq!((leader.oldest_and_newest(), leader.nodes.compacted.lock().len()), ((1, 2), 4));
    leader.nodes.change(3, |holdings| holdings.is_receiving = false);
    leader.turn().await;
    assert_eq!(leader.oldest_and_newest(), (2, 2));
}

#[tokio::test]
async fn deposed_leader_restarts_retirement() {
    let mut leader = with_two_terms().await;
    assert!(leader.turn().await, "an index is taken");
    for _ in 0..3 {
        leader.turn().await;
    }
    leader.nodes.raft_term.store(4, Ordering::Relaxed);
    assert!(leader.turn().await);
    assert_eq!(leader.oldest_and_newest(), (1, 2), "it records its own index first");
    leader.nodes.raft_term.store(0, Ordering::Relaxed);
    assert!(!leader.turn().await);
    leader.nodes.raft_term.store(4, Ordering::Relaxed);
    assert!(leader.turn().await);
    assert_eq!(leader.oldest_and_newest(), (1, 2));
    let mut turns = 0;
    while leader.turn().await {
        turns += 1;
        assert!(turns < 10);
    }
    assert_eq!(leader.oldest_and_newest(), (2, 2));
}

#[tokio::test]
async fn concurrent_keyring_change_is_not_overwritten() {
    let mut leader = Leader::new(TermBounds { records: 15, ..TermBounds::default() });
    let keyring_editor = leader.keyring_editor.clone();
    leader.world.before_next_proposal(move |replication| {
        let ChangedTerms { sealed, terms } = keyring_editor.rotate(None).unwrap();
        let set = state::SetKeyring {
            revision: 1,
            sealed: sealed.into(),
            terms: terms.into(),
            retires: false,
            revokes_tokens_before: None,
        };
        replication.commit(state::Command::SetKeyring(set)).unwrap();
    });
    assert!(!leader.turn().await, "a conflict");
    assert_eq!((leader.oldest_and_newest(), leader.world.state().keyring().unwrap().revision), ((1, 2), 1));
}
