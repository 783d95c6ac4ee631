//! Tickets: console cookies, sign-in links, and the state of a single sign-on in progress.
//!
//! A ticket holds session claims, like an STS token. However, a token is sent in headers and URLs and is not enough to
//! authenticate by itself, whereas a ticket is a bearer credential. Tokens, cookies and links are therefore encrypted
//! under different contexts, so that one cannot be used in place of another.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use key_service::{Barrier, SealedKind};
use serde::Serialize;
use serde::de::DeserializeOwned;
use state::{Lineage, State};
use types::{ApiError, ErrorCode, Plaintext, Timestamp, UniqueId, limits};
use zeroize::Zeroizing;

use super::{Claims, Holder, Origin, Session, decrypt, epoch_binding};

/// The maximum ticket size. Browsers limit a cookie to 4,096 bytes, including its name and attributes.
const TICKET_BYTES: usize = 3_800;
/// Combined with the [`Purpose`], the first byte of a ticket's associated data.
const CONTEXT: u8 = 0x10;
const TOO_LARGE: &str = "The policies and tags of this session are too large for the console. Use a session with fewer \
                         session policies or tags.";

#[derive(Clone, Copy)]
pub(crate) enum Purpose {
    Cookie = 1,
    Link = 2,
    /// The secrets of a single sign-on while the browser is at the identity provider.
    SsoFlow = 3,
    /// A person whom an identity provider has authenticated, before a role is chosen.
    SsoGrant = 4,
    /// What a command line presents to collect its credentials.
    DeviceCode = 5,
    /// A grant that is stored until a command line collects it.
    DeviceApproval = 6,
}

/// The attributes that a console session has in addition to its claims.
#[derive(Clone, Copy)]
pub(crate) struct ConsoleAttributes {
    /// When this ticket expires. User activity renews the ticket with a later deadline.
    pub(crate) idle_expires: Timestamp,
    /// The signed-in user. Revoking that user's sessions also revokes this one, even after a role switch.
    pub(crate) person: Option<SignedInUser>,
}

/// The user behind a console session.
#[derive(Clone, Copy)]
pub(crate) struct SignedInUser {
    pub(crate) user: UniqueId,
    /// The log index of the state when the user signed in.
    signed_in_on: u64,
    /// Whether the user signed in with a password. If so, the session is revoked along with that password.
    by_password: bool,
}

impl SignedInUser {
    /// Returns the user of a new session, or `None` for root and for roles.
    pub(crate) const fn of(claims: &Claims, by_password: bool) -> Option<Self> {
        let Holder::User(user) = claims.holder else { return None };
        Some(Self { user, signed_in_on: claims.begun_on, by_password })
    }
}

impl ConsoleAttributes {
    /// Encodes the idle deadline and the length of the user ID (0 if there is no user), followed by the user's ID, log
    /// index and password flag.
    fn encode(&self) -> Vec<u8> {
        let mut bytes = self.idle_expires.as_millis().to_le_bytes().to_vec();
        let id = self.person.as_ref().map_or("", |person| person.user.as_str());
        bytes.push(u8::try_from(id.len()).unwrap_or(u8::MAX));
        bytes.extend(id.as_bytes());
        if let Some(person) = &self.person {
            bytes.extend(person.signed_in_on.to_le_bytes());
            bytes.push(person.by_password.into());
        }
        bytes
    }

    /// Decodes the attributes and returns them with the remaining bytes.
    fn decode(bytes: &[u8]) -> Option<(Self, &[u8])> {
        let (idle_expires, rest) = bytes.split_first_chunk()?;
        let (length, rest) = rest.split_first()?;
        let idle_expires = Timestamp::from_millis(u64::from_le_bytes(*idle_expires));
        let (id, rest) = rest.split_at_checked((*length).into())?;
        if id.is_empty() {
            return Some((Self { idle_expires, person: None }, rest));
        }
        let (index, rest) = rest.split_first_chunk()?;
        let (by_password, rest) = rest.split_first()?;
        let user = UniqueId::parse(str::from_utf8(id).ok()?)?;
        let person = SignedInUser { user, signed_in_on: u64::from_le_bytes(*index), by_password: *by_password == 1 };
        Some((Self { idle_expires, person: Some(person) }, rest))
    }
}

impl Session {
    /// Decrypts a ticket. Returns `None` if this cluster did not issue it for `purpose`.
    pub(crate) fn of_ticket(barrier: &Barrier, state: &State, purpose: Purpose, ticket: &Plaintext) -> Option<Self> {
        let sealed =
            URL_SAFE_NO_PAD.decode(Some(ticket.expose_secret()).filter(|text| text.len() <= TICKET_BYTES)?).ok()?;
        let (opened, term) = decrypt(barrier, SealedKind::ConsoleTicket, &name(state.lineage(), purpose), &sealed)?;
        let (attributes, claims) = ConsoleAttributes::decode(&opened)?;
        let claims = Claims::decode(claims)?;
        let origin = Origin::decode(claims.secret.expose_secret())?;
        Some(Self { origin: Some(origin), ..Self::of(claims, term, Some(attributes))? })
    }
}

impl Claims {
    /// Encrypts the claims into a ticket.
    ///
    /// # Errors
    /// PackedPolicyTooLarge.
    pub(crate) fn ticket(
        &self,
        barrier: &Barrier,
        state: &State,
        purpose: Purpose,
        attributes: ConsoleAttributes,
    ) -> Result<Plaintext, ApiError> {
        let bytes = Zeroizing::new([&attributes.encode()[..], &self.encode()].concat());
        let sealed = barrier.seal(SealedKind::ConsoleTicket, &name(state.lineage(), purpose), &bytes);
        let ticket = Plaintext::new(URL_SAFE_NO_PAD.encode(sealed).into_bytes());
        if ticket.len() <= TICKET_BYTES {
            Ok(ticket)
        } else {
            Err(ApiError::new(ErrorCode::PackedPolicyTooLarge, TOO_LARGE))
        }
    }
}

/// Encrypts a ticket that holds `payload` instead of session claims.
pub(crate) fn seal_payload(
    barrier: &Barrier,
    state: &State,
    purpose: Purpose,
    payload: &impl Serialize,
) -> Result<Plaintext, ApiError> {
    let bytes = Zeroizing::new(serde_json::to_vec(payload).map_err(|_| ErrorCode::InternalService)?);
    let sealed = barrier.seal(SealedKind::ConsoleTicket, &name(state.lineage(), purpose), &bytes);
    Ok(Plaintext::new(URL_SAFE_NO_PAD.encode(sealed).into_bytes()))
}

/// Decrypts a ticket from [`seal_payload`]. Returns `None` if this cluster did not issue it for `purpose`, or no longer
/// accepts its barrier key term.
pub(crate) fn open_payload<T: DeserializeOwned>(
    barrier: &Barrier,
    state: &State,
    purpose: Purpose,
    ticket: &[u8],
    now: Timestamp,
) -> Option<T> {
    let sealed = URL_SAFE_NO_PAD.decode(Some(ticket).filter(|text| text.len() <= limits::SSO_TICKET_BYTES)?).ok()?;
    let context = name(state.lineage(), purpose);
    let (opened, term) = decrypt(barrier, SealedKind::ConsoleTicket, &context, &sealed)?;
    term.check(barrier, state, now).ok()?;
    serde_json::from_slice(&opened).ok()
}

/// Returns a ticket's associated data.
fn name(lineage: Option<Lineage>, purpose: Purpose) -> Vec<u8> {
    [&[CONTEXT | purpose as u8], epoch_binding(lineage.as_ref())].concat()
}
