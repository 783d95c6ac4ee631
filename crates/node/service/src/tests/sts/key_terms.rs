//! An old barrier key cannot issue tokens or tickets, and a routine rotation disturbs no session.

use std::sync::Arc;
use std::time::Duration;

use key_service::{Barrier, Keyfile, Keyring, RootKey};
use state::{Command, Level, SetKeyring};
use types::{ClusterId, ErrorCode, Plaintext, Principal, Timestamp};

use crate::pipeline::authenticate::session::{
    Claims, ConsoleAttributes, Origin, Purpose, open_payload, seal, seal_payload, seal_with_origin,
};
use crate::pipeline::caller::{Caller, Credential};
use crate::pipeline::throttle::ServiceLimits;
use crate::secrets::messages::{CreateSecretInput, ListSecretsInput};
use crate::secrets::{CreateSecret, ListSecrets};
use crate::tests::support::world::{START, Signed, World, account, caller, text, token};

const SECRET: &[u8] = b"a secret access key";
const LONGEST_SESSION: Duration = Duration::from_hours(36);

struct Site {
    world: World,
    keyring: Keyring,
    root: RootKey,
    /// A copy of the first term.
    stolen: Barrier,
}

impl Site {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let keyfile = Keyfile::create(dir.path().join("keyfile")).unwrap();
        let (keyring, unsealed) = Keyring::create(ClusterId([1; 16]), &[&keyfile], START).unwrap();
        let stolen = unsealed.barrier.up_to(1).unwrap();
        let world = World::with_barrier(ServiceLimits::default(), Arc::new(unsealed.barrier));
        Self { world, keyring, root: unsealed.root, stolen }
    }

    fn now(&self) -> Timestamp {
        self.world.pipeline.clock.latest()
    }

    /// Installs a term with this date, and returns the command that publishes it.
    fn add_term(&mut self, created: Timestamp, revoke_sessions: bool) -> Command {
        self.world.barrier.adopt(&self.keyring.add_term(&self.root, created).unwrap());
        let term = self.keyring.newest_term();
        Command::SetKeyring(SetKeyring {
            revision: (term - 1).into(),
            sealed: self.keyring.encode().into(),
            terms: [].into(),
            retires: false,
            revokes_tokens_before: revoke_sessions.then_some(term),
        })
    }

    fn rotate(&mut self, revoke_sessions: bool) {
        let command = self.add_term(self.now(), revoke_sessions);
        self.world.cluster.lock().commit(command).unwrap();
    }

    /// Issues an STS token, a login token and a console cookie for root.
    fn sessions(&self, barrier: &Barrier) -> [Caller; 3] {
        let index = self.world.cluster.lock().next_index() - 1;
        let expires = self.now().plus(LONGEST_SESSION);
        let claims = Claims { expires, ..Claims::new(&Principal::Root(account()), index, self.now()).unwrap() };
        let attributes = ConsoleAttributes { idle_expires: expires, person: None };
        let claims = Claims { secret: Plaintext::new(Origin::new(index, Vec::new()).to_bytes()), ..claims };
        let cookie = claims.ticket(barrier, &self.world.state(), Purpose::Cookie, attributes).unwrap();
        let claims = Claims { secret: Plaintext::copy_from(SECRET), ..claims };
        let signed = |(token, _)| {
            let id = claims.access_key.clone();
            Credential::Signature(Arc::new(Signed { id, secret: SECRET.to_vec(), token: Some(token) }))
        };
        let login = seal_with_origin(barrier, None, &claims, &Origin::new(index, Vec::new()));
        [signed(seal(barrier, None, &claims)), signed(login), Credential::Console(cookie)]
            .map(|credential| caller(credential, "us-east-1"))
    }

    async fn assert_result(&self, sessions: &[Caller], expected: Result<(), ErrorCode>) {
        for (number, session) in sessions.iter().enumerate() {
            let listed = self.world.pipeline.read::<ListSecrets>(session, ListSecretsInput::default()).await;
            assert_eq!(listed.map(drop).map_err(|error| error.code), expected, "session {number}");
        }
    }

    /// Issues every format of token and ticket under `barrier`, and uses it.
    async fn assert_issues(&self, barrier: &Barrier, expected: Result<(), ErrorCode>) {
        self.assert_result(&self.sessions(barrier), expected).await;
        let state = self.world.state();
        let ticket = seal_payload(barrier, &state, Purpose::SsoGrant, &true).unwrap();
        let opened: Option<bool> =
            open_payload(&self.world.barrier, &state, Purpose::SsoGrant, ticket.expose_secret(), self.now());
        assert_eq!(opened.is_some(), expected.is_ok());
    }
}

#[tokio::test]
async fn routine_rotations_disturb_no_session() {
    let mut site = Site::new();
    site.world.pass_days(90);
    let sessions = site.sessions(&site.world.barrier);
    site.rotate(false);
    site.rotate(false);
    site.world.pass_minutes(36 * 60 - 1);
    site.assert_result(&sessions, Ok(())).await;
}

#[tokio::test]
async fn superseded_term_expires_even_for_cached_tokens() {
    let mut site = Site::new();
    site.rotate(false);
    site.world.pass_hours(36);
    let cached = site.sessions(&site.stolen);
    site.assert_result(&cached, Ok(())).await;
    site.rotate(false);
    site.world.pass_hours(2);
    site.assert_result(&cached, Err(ErrorCode::ExpiredToken)).await;
    site.assert_issues(&site.stolen, Err(ErrorCode::ExpiredToken)).await;
    site.assert_issues(&site.world.barrier.up_to(2).unwrap(), Ok(())).await;
}

#[tokio::test]
async fn misdated_term_does_not_prolong_its_predecessor() {
    let mut site = Site::new();
    let command = site.add_term(START.plus_days(3_650), false);
    site.world.cluster.lock().commit(command).unwrap();
    site.world.pass_hours(38);
    site.assert_issues(&site.stolen, Err(ErrorCode::ExpiredToken)).await;
}

#[tokio::test]
async fn revocation_rejects_older_terms_at_once() {
    let mut site = Site::new();
    site.assert_issues(&site.stolen, Ok(())).await;
    let before = site.world.state();
    let command = site.add_term(site.now(), true);
    let issued_meanwhile = site.sessions(&site.world.barrier);
    site.assert_result(&issued_meanwhile, Ok(())).await;
    site.world.cluster.lock().commit(command).unwrap();
    assert!(!site.world.state().is_authorization_unchanged(&before), "stale reads and watches must notice");

    site.rotate(false);
    site.assert_result(&issued_meanwhile, Err(ErrorCode::ExpiredToken)).await;
    site.assert_issues(&site.stolen, Err(ErrorCode::ExpiredToken)).await;
    site.assert_issues(&site.world.barrier, Ok(())).await;
}

#[tokio::test]
async fn session_under_a_lost_term_is_expired_only_after_a_restore() {
    let mut site = Site::new();
    let lost = site.keyring.add_term(&site.root, START).unwrap();
    let [tokens @ .., _cookie] = site.sessions(&lost);
    site.assert_result(&tokens, Err(ErrorCode::UnrecognizedClient)).await;
    site.world.cluster.lock().start_epoch();
    site.assert_result(&tokens, Err(ErrorCode::ExpiredToken)).await;
}

#[tokio::test]
async fn session_under_a_retired_term_is_expired() {
    let mut site = Site::new();
    let [tokens @ .., _cookie] = site.sessions(&site.stolen);
    site.rotate(false);
    site.world.barrier.retire_before(2);
    site.assert_result(&tokens, Err(ErrorCode::ExpiredToken)).await;
}

#[tokio::test]
async fn revocation_stops_writes_in_flight_only_from_sessions() {
    let mut site = Site::new();
    let [session, ..] = site.sessions(&site.stolen);
    for (caller, expected) in
        [(session, Err(ErrorCode::ExpiredToken)), (site.world.caller.with_fresh_deadline(), Ok(()))]
    {
        let command = site.add_term(site.now(), true);
        site.world.before_next_proposal(|cluster| drop(cluster.commit(command).unwrap()));
        let input =
            CreateSecretInput { name: text("db"), client_request_token: Some(token("a")), ..Default::default() };
        let created = site.world.pipeline.write::<CreateSecret>(&caller, input).await;
        assert_eq!(created.map(drop).map_err(|error| error.code), expected);
    }
}

#[test]
fn revocation_blocked_an_old_revert_until_its_sessions_expired() {
    let mut site = Site::new();
    site.rotate(true);
    site.world.pass_hours(36);
    assert!(site.world.set_level(Level(4)).is_err());
    site.world.pass_hours(2);
    site.world.set_level(Level(4)).unwrap();
    assert_eq!(site.world.state().token_revocation(), None);
    let command = site.add_term(site.now(), true);
    assert!(site.world.cluster.lock().commit(command).is_err());
}
