use consensus::Published;
use state::Versions;
use types::{Region, SecretArn, Timestamp, VersionId};

use super::*;
use crate::secrets::messages::WatchSecretsInput;
use crate::secrets::watch::capacity::WATCH_BYTES;
use crate::secrets::watch::request::WatchRequest;

fn home() -> Namespace {
    Namespace { account: "123456789012".parse().unwrap(), region: Region::parse("us-east-1").unwrap() }
}

fn name(text: &str) -> SecretName {
    SecretName::parse(text).unwrap()
}

fn secret(uid: u64, text: &str) -> Arc<Secret> {
    Arc::new(Secret {
        uid: SecretUid(uid),
        namespace: home(),
        name: name(text),
        arn: SecretArn::new(&home(), &name(text), "a1B2c3"),
        create_token: VersionId::parse(&"1".repeat(32)).unwrap(),
        details: Arc::default(),
        created: Timestamp::ZERO,
        last_changed: Timestamp::ZERO,
        last_accessed: None,
        rotation: None,
        versions: Versions::default(),
        labels: state::Labels::default(),
        next_part: 0,
        changed_at: 0,
        value_changed_at: 0,
    })
}

fn at(index: u64) -> Arc<Published> {
    Arc::new(Published::new(State::default(), index))
}

fn principal(number: u64) -> Principal {
    Principal::Root(types::AccountId::from_number(number).unwrap())
}

fn join(watchers: &Arc<Watchers>, topics: Vec<Topic>) -> WatcherRegistration {
    let topics = topics.into_iter().map(|topic| (home(), topic)).collect();
    watchers.join(at(1), &principal(1), topics, 0).unwrap().0
}

/// Returns the UIDs of the marked secrets, and whether everything is marked.
fn marked(registration: &WatcherRegistration) -> (Vec<u64>, bool) {
    let marks = registration.take().marks;
    (marks.secrets.iter().map(|uid| uid.0).collect(), marks.all)
}

#[test]
fn only_matching_names_and_prefixes_are_marked() {
    let watchers = Arc::<Watchers>::default();
    let by_name = join(&watchers, vec![Topic::Name(name("prod/db")), Topic::Name(name("new"))]);
    let by_prefix = join(&watchers, vec![Topic::Prefix("prod/".to_owned()), Topic::Prefix("prod/d".to_owned())]);
    let by_all = join(&watchers, vec![Topic::Prefix(String::new())]);
    for registration in [&by_name, &by_prefix, &by_all] {
        assert_eq!(marked(registration), (vec![], true), "a new watcher must check every secret");
    }
    let changed = [secret(1, "prod/db"), secret(2, "prod/web"), secret(3, "prod"), secret(4, "new")];
    watchers.mark(at(2), Some(&changed));
    watchers.mark(at(3), Some(&changed[..1]));
    assert_eq!(by_name.followed().applied_index, 3);
    assert_eq!(marked(&by_name), (vec![1, 4], false));
    assert_eq!(marked(&by_prefix), (vec![1, 2], false));
    assert_eq!(marked(&by_all), (vec![1, 2, 3, 4], false));
    assert_eq!(marked(&by_all), (vec![], false), "marks are taken once");
    watchers.mark_all();
    assert_eq!(marked(&by_prefix), (vec![], true));
}

#[test]
fn mark_overflow_marks_everything() {
    let watchers = Arc::<Watchers>::default();
    let registration = join(&watchers, vec![Topic::Prefix(String::new())]);
    registration.take();
    let changed: Vec<_> = (0..=limits::WATCH_PENDING_CHANGES as u64).map(|uid| secret(uid, "a")).collect();
    watchers.mark(at(2), Some(&changed[1..]));
    assert_eq!(marked(&registration).0.len(), limits::WATCH_PENDING_CHANGES);
    watchers.mark(at(3), Some(&changed));
    assert_eq!(marked(&registration), (vec![], true));
    watchers.mark(at(4), None);
    assert_eq!(marked(&registration), (vec![], true));
}

#[test]
fn repeated_writes_coalesce_into_one_mark() {
    const WRITES: u64 = 2_000;
    const WRITES_A_LOOK: u64 = 200;
    let watchers = Arc::<Watchers>::default();
    let registration = join(&watchers, vec![Topic::Name(name("prod/db")), Topic::Prefix("prod/".to_owned())]);
    registration.take();
    let changed = [secret(1, "prod/db")];
    let mut earlier = Vec::new();
    for write in 1..=WRITES {
        let state = at(1 + write);
        earlier.push(Arc::downgrade(&state));
        watchers.mark(state, Some(&changed));
        if write % WRITES_A_LOOK == 0 {
            assert_eq!(marked(&registration), (vec![1], false));
            assert_eq!(registration.followed().applied_index, 1 + write);
        }
    }
    assert_eq!(marked(&registration), (vec![], false));
    let kept = earlier.iter().filter(|state| state.strong_count() > 0).count();
    assert_eq!(kept, 1, "only the newest state is kept");
}

#[test]
fn barrier_confirms_only_once_state_catches_up() {
    let watchers = Arc::<Watchers>::default();
    let registration = join(&watchers, vec![Topic::Prefix(String::new())]);
    watchers.confirm(5);
    assert!(!registration.take().is_confirmed);
    watchers.mark(at(4), Some(&[]));
    assert!(!registration.take().is_confirmed);
    watchers.mark(at(5), Some(&[]));
    assert!(registration.take().is_confirmed);
    assert!(!registration.take().is_confirmed);
}

fn user(account: u64, letter: u8) -> Principal {
    Principal::User(Arc::new(types::UserPrincipal {
        account: types::AccountId::from_number(account).unwrap(),
        id: types::UniqueId::new(types::IdentityKind::User, [letter; 17]),
        name: types::UserName::parse(&char::from(letter).to_string()).unwrap(),
        path: types::IamPath::root(),
    }))
}

fn open(watchers: &Arc<Watchers>, principal: &Principal, bytes: usize) -> Result<WatcherRegistration, ErrorCode> {
    let joined = watchers.join(at(1), principal, vec![(home(), Topic::Name(name("a")))], bytes);
    joined.map(|(registration, _)| registration).map_err(|error| error.code)
}

fn fill(watchers: &Arc<Watchers>, principal: &Principal, bytes: usize) -> Vec<WatcherRegistration> {
    std::iter::from_fn(|| open(watchers, principal, bytes).ok()).collect()
}

#[test]
fn usage_follows_the_nearest_limit() {
    let watchers = Arc::<Watchers>::default();
    let small = fill(&watchers, &user(1, b'A'), 0);
    let slots = watchers.usage().slots;
    assert_eq!((slots.used, slots.limit), (small.len(), small.len()));
    drop(small);
    let _large = fill(&watchers, &user(1, b'A'), 1 << 20);
    let bytes = watchers.usage().bytes;
    assert_eq!(bytes.used, bytes.limit);
}

#[test]
fn one_node_holds_a_fleet_without_a_warning() {
    let input = WatchSecretsInput {
        secret_ids: (0..10).map(|number| format!("{number:0100}")).collect(),
        ..WatchSecretsInput::default()
    };
    let header_bytes = 256;
    let bytes = WatchRequest::parse(input, &home()).unwrap().bytes() + header_bytes;
    let watchers = Arc::<Watchers>::default();
    let mut fleet: Vec<_> = (0..5_000).map(|_| open(&watchers, &user(1, b'A'), bytes).unwrap()).collect();
    for watch in fleet.iter_mut() {
        watch.reservation.track(10).unwrap();
    }
    let usage = watchers.usage();
    for pool in [usage.slots, usage.bytes, usage.secrets] {
        assert!(pool.used * 100 < pool.limit * 80, "{usage:?}");
    }
}

#[test]
fn one_account_cannot_take_all_slots() {
    let watchers = Arc::<Watchers>::default();
    let registrations = b"AB".map(|letter| fill(&watchers, &user(1, letter), 0));
    assert_eq!(registrations[0].len(), limits::WATCHES_PER_PRINCIPAL);
    assert_eq!(open(&watchers, &user(1, b'A'), 0).err(), Some(ErrorCode::Throttling));
    assert_eq!(open(&watchers, &user(1, b'C'), 0).err(), Some(ErrorCode::ServiceUnavailable));
    assert!(open(&watchers, &principal(2), 0).is_ok());
    assert!(watchers.keep_following());
    drop(registrations);
    assert!(!watchers.keep_following());
    let inner = watchers.lock();
    assert!(inner.capacity.is_unused() && inner.topics.is_empty() && inner.shares.is_empty());
}

#[test]
fn one_principal_or_account_cannot_take_all_memory() {
    const BYTES: usize = 1 << 20;
    let watchers = Arc::<Watchers>::default();
    let registrations = b"ABC".map(|letter| fill(&watchers, &user(1, letter), BYTES));
    assert!(!registrations[1].is_empty() && registrations.iter().flatten().count() * BYTES < WATCH_BYTES);
    assert_eq!(open(&watchers, &user(1, b'D'), BYTES).err(), Some(ErrorCode::Throttling));
    assert!(open(&watchers, &principal(2), BYTES).is_ok());
}

#[test]
fn one_account_cannot_track_all_secrets() {
    let watchers = Arc::<Watchers>::default();
    let [mut greedy, mut other] = [1, 2].map(|account| open(&watchers, &principal(account), 0).unwrap());
    assert_eq!(greedy.reservation.track(limits::WATCHED_SECRETS).unwrap_err().code, ErrorCode::ServiceUnavailable);
    greedy.reservation.track(limits::WATCHED_SECRETS / 10 * 9).unwrap();
    other.reservation.track(1_000).unwrap();
    assert!(other.reservation.track(limits::WATCHED_SECRETS / 2).is_err());
    greedy.reservation.track(1).unwrap();
    other.reservation.track(limits::WATCHED_SECRETS / 2).unwrap();
}

#[test]
fn memory_exhaustion_marks_everything() {
    let watchers = Arc::<Watchers>::default();
    let registration = join(&watchers, vec![Topic::Prefix(String::new())]);
    registration.take();
    let _flood = [1 << 20, 1 << 10].map(|bytes| b"AB".map(|letter| fill(&watchers, &user(1, letter), bytes)));
    let changed: Vec<_> = (0..MARKS_PER_CHARGE as u64).map(|uid| secret(uid, "b")).collect();
    watchers.mark(at(2), Some(&changed));
    assert_eq!(marked(&registration), (vec![], true));
}
