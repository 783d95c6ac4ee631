//! Tickets: the cookies of the console, and the links that begin a session there.
//!
//! A ticket has the claims of a session, as a token of STS has. But a token travels in headers and URLs and proves
//! nothing alone, while a ticket is the whole proof. So each of the three is sealed in its own way, and none is good as
//! another.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use key_service::{Barrier, SealedKind};
use state::{Lineage, State};
use types::{ApiError, ErrorCode, Plaintext, Principal, Timestamp};
use zeroize::Zeroizing;

use super::credentials::draw_id;
use super::{Claims, Holder, Session, name_of};

/// Bytes of a ticket. Browsers keep cookies of 4,096 with their names and attributes.
const TICKET_BYTES: usize = 3_800;
const TOO_LARGE: &str = "The policies and tags of this session are too large for the console.";

/// The use of a ticket.
#[derive(Clone, Copy)]
pub(crate) enum Purpose {
    Cookie = 1,
    Link = 2,
}

/// The terms that a session of the console has beside its claims.
#[derive(Clone, Copy)]
pub(crate) struct ConsoleTerms {
    /// End of this ticket. A click gets the browser a later one.
    pub(crate) idle_ends: Timestamp,
    /// True if the session was begun with a password, and ends with it.
    pub(crate) by_password: bool,
}

impl Session {
    /// Opens a ticket; `None` if this cluster has not issued it for that purpose.
    pub(crate) fn of_ticket(barrier: &Barrier, state: &State, purpose: Purpose, ticket: &Plaintext) -> Option<Self> {
        Self::open_ticket(barrier, state.lineage(), purpose, ticket)
    }

    pub(super) fn open_ticket(
        barrier: &Barrier,
        lineage: Option<Lineage>,
        purpose: Purpose,
        ticket: &Plaintext,
    ) -> Option<Self> {
        let sealed =
            URL_SAFE_NO_PAD.decode(Some(ticket.expose_secret()).filter(|text| text.len() <= TICKET_BYTES)?).ok()?;
        let opened = barrier.open(SealedKind::ConsoleTicket, &name(lineage, purpose), &sealed).ok()?;
        let (idle_ends, rest) = opened.split_first_chunk()?;
        let (by_password, claims) = rest.split_first()?;
        let terms = ConsoleTerms {
            idle_ends: Timestamp::from_millis(u64::from_le_bytes(*idle_ends)),
            by_password: *by_password == 1,
        };
        Self::of(Claims::decode(claims)?, Some(terms))
    }

    /// Returns whether a session of the console was signed out of, or has lost its password.
    pub(crate) fn was_signed_out(&self, state: &State) -> bool {
        let Some(terms) = self.console else { return false };
        let has_password = || match &self.holder {
            Holder::User(user) => state.login_profile(user).is_some_and(|profile| profile.changed_at <= self.begun_on),
            Holder::Root | Holder::Role { .. } => false,
        };
        state.has_ended_session(&self.access_key) || terms.by_password && !has_password()
    }
}

impl Claims {
    /// The claims of a new session for a proved principal. If that is in a session, the new one has its limits and
    /// ends no later. The caller sets `begun_on`.
    pub(crate) fn continuing(
        principal: &Principal,
        session: Option<&Session>,
        now: Timestamp,
    ) -> Result<Self, ApiError> {
        let (account, holder) = match principal {
            Principal::Root(account) => (*account, Holder::Root),
            Principal::User(user) => (user.account, Holder::User(user.id)),
            Principal::Session(of) => (of.account, Holder::Role { role: of.role, session: of.session.clone() }),
            Principal::System => return Err(ErrorCode::InternalService.into()),
        };
        let before = session.map(|session| &session.claims);
        Ok(Self {
            access_key: draw_id(account)?,
            // Nothing is signed in such a session.
            secret: Plaintext::new(Vec::new()),
            account,
            holder,
            begun_on: 0,
            // A policy that revokes sessions by their age must find this one as old as its source.
            begun: before.map_or(now, |before| before.begun),
            ends: before.map_or(Timestamp::from_millis(u64::MAX), |before| before.ends),
            mfa: before.and_then(|before| before.mfa),
            certificate: before.and_then(|before| before.certificate.clone()),
            source_identity: before.and_then(|before| before.source_identity.clone()),
            tags: before.map(|before| before.tags.clone()).unwrap_or_default(),
            transitive: before.map(|before| before.transitive.clone()).unwrap_or_default(),
            policy: before.and_then(|before| before.policy.clone()),
            policies: before.map(|before| before.policies.clone()).unwrap_or_default(),
            federation: before.and_then(|before| before.federation.clone()),
        })
    }

    /// Seals a ticket.
    ///
    /// # Errors
    /// PackedPolicyTooLarge.
    pub(crate) fn ticket(
        &self,
        barrier: &Barrier,
        state: &State,
        purpose: Purpose,
        terms: ConsoleTerms,
    ) -> Result<Plaintext, ApiError> {
        let ends = terms.idle_ends.as_millis().to_le_bytes();
        let bytes = Zeroizing::new([&ends[..], &[u8::from(terms.by_password)], &self.encode()].concat());
        let sealed = barrier.seal(SealedKind::ConsoleTicket, &name(state.lineage(), purpose), &bytes);
        let ticket = Plaintext::new(URL_SAFE_NO_PAD.encode(sealed).into_bytes());
        if ticket.len() <= TICKET_BYTES {
            Ok(ticket)
        } else {
            Err(ApiError::new(ErrorCode::PackedPolicyTooLarge, TOO_LARGE))
        }
    }
}

fn name(lineage: Option<Lineage>, purpose: Purpose) -> Vec<u8> {
    [&[purpose as u8], name_of(lineage.as_ref())].concat()
}
