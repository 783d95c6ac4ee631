//! MFA codes: TOTP (RFC 6238) with SHA-1, six digits and 30-second steps, as supported by all authenticator apps.

use key_service::{Barrier, SealedKind};
use state::{ChangeIdentity, Command, IdentityChange, IdentityRefusal, MfaChange, MfaDevice, Parent};
use totp_rs::{Algorithm, Builder, Totp};
use types::{ApiError, ErrorCode, Plaintext, Principal, Timestamp, UniqueId};
use zeroize::Zeroizing;

use super::validate::MfaCode;
use crate::pipeline::{Plan, RequestContext};

/// The length of a new seed, which is 64 characters in Base32.
const SEED_BYTES: usize = 40;
const DIGITS: u8 = 6;
const STEP_SECS: u64 = 30;
/// Allowed skew in time steps, relative to the device's known clock drift.
const SKEW: i64 = 1;
/// The largest clock drift, in time steps, that can be corrected by resynchronizing with two consecutive codes.
const MAX_DRIFT_STEPS: i64 = 20;

const WRONG_CODE: &str = "MultiFactorAuthentication failed with invalid MFA one time pass code. ";
const WRONG_DEVICE: &str = "MultiFactorAuthentication failed, unable to validate MFA code.  Please verify your MFA \
                            serial number is valid and associated with this user.";
const DEVICE_LOCKED: &str =
    "MultiFactorAuthentication failed: the device is temporarily locked after too many wrong codes. Try again later.";

pub(crate) fn generate_seed() -> Plaintext {
    Plaintext::copy_from(&*Zeroizing::new(key_service::random::<SEED_BYTES>()))
}

/// Encodes a seed for manual entry, as unpadded Base32 (RFC 4648).
pub(crate) fn base32(seed: &Plaintext) -> Plaintext {
    const ALPHABET: &[u8; 32] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
    // Allocate the exact size, so that no reallocation leaves a copy of the seed behind.
    let mut text = Vec::with_capacity((seed.len() * 8).div_ceil(5));
    let mut bits = 0_u32;
    let mut held = 0_u32;
    for byte in seed.expose_secret() {
        bits = bits << 8 | u32::from(*byte);
        held += 8;
        while held >= 5 {
            held -= 5;
            text.push(ALPHABET[(bits >> held & 31) as usize]);
        }
    }
    if held > 0 {
        text.push(ALPHABET[(bits << (5 - held) & 31) as usize]);
    }
    Plaintext::new(text)
}

/// Encrypts a seed for storage in the state.
pub(crate) fn seal_seed(barrier: &Barrier, serial: &str, seed: &Plaintext) -> std::sync::Arc<[u8]> {
    barrier.seal(SealedKind::MfaSeed, serial.as_bytes(), seed.expose_secret()).into()
}

/// Generates and verifies a device's codes.
pub(crate) struct Codes(Totp);

impl Codes {
    /// Decrypts a device's seed. Fails with InternalService if decryption fails.
    pub(crate) fn of(device: &MfaDevice, barrier: &Barrier) -> Result<Self, ApiError> {
        let seed = barrier.open(SealedKind::MfaSeed, device.serial.as_bytes(), &device.seed).map_err(|error| {
            tracing::error!(%error, device = device.uid, "failed to decrypt MFA device seed");
            ErrorCode::InternalService
        })?;
        Self::new(&seed)
    }

    fn new(seed: &[u8]) -> Result<Self, ApiError> {
        let builder = Builder::new().with_algorithm(Algorithm::SHA1).with_digits(DIGITS).with_step_duration(STEP_SECS);
        builder.with_secret(seed).build().map(Self).map_err(|_| ErrorCode::InternalService.into())
    }

    fn at(&self, step: u64) -> Option<u32> {
        self.0.generate(step.saturating_mul(STEP_SECS)).to_string().parse().ok()
    }

    /// Returns the time step of `code`, if the code is currently valid.
    fn step_of(&self, code: u32, drift: i64, now: Timestamp) -> Option<u64> {
        let present = step_at(now).saturating_add_signed(drift);
        // Compare every step, so that response timing does not reveal which one matched.
        let steps = (-SKEW..=SKEW).map(|away| present.saturating_add_signed(away));
        steps.filter(|step| self.at(*step) == Some(code)).fold(None, |_, step| Some(step))
    }

    /// Uses two consecutive codes to determine how far a device's clock is ahead. Returns the drift in time steps and
    /// the step of the second code.
    pub(crate) fn resync(&self, first: u32, second: u32, now: Timestamp) -> Option<(i64, u64)> {
        let nearest_first = (0..=MAX_DRIFT_STEPS).flat_map(|away| [away, -away]);
        let found = nearest_first.map(|away| (away, step_at(now).saturating_add_signed(away))).find(|(_, step)| {
            let before = step.checked_sub(1);
            before.and_then(|before| self.at(before)) == Some(first) && self.at(*step) == Some(second)
        });
        // A code that was entered slightly late does not indicate drift.
        found.map(|(away, step)| (if away.abs() <= SKEW { 0 } else { away }, step))
    }
}

fn step_at(now: Timestamp) -> u64 {
    now.as_millis() / 1_000 / STEP_SECS
}

/// Consumes the caller's MFA code, for either a role session or a session for the caller itself.
///
/// # Errors
/// AccessDenied if the device does not belong to the caller.
pub(crate) fn consume_code<T>(
    ctx: &RequestContext<'_>,
    given: &MfaCode,
    role: Option<UniqueId>,
) -> Result<Plan<T>, ApiError> {
    let Principal::User(user) = &ctx.principal else { return Err(denied(WRONG_DEVICE)) };
    let device = ctx.state().mfa_device(&given.serial);
    let device = device.filter(|device| device.enabled.is_some_and(|enabled| enabled.user == user.id));
    let device = device.ok_or_else(|| denied(WRONG_DEVICE))?;
    let codes = Codes::of(device, ctx.barrier)?;
    let command = |change| {
        let change = IdentityChange::ChangeMfaDevice { serial: device.serial.clone(), change };
        Command::ChangeIdentity(ChangeIdentity { account: user.account, change })
    };
    Ok(match codes.step_of(given.code, device.drift, ctx.clock.now()) {
        Some(step) => Plan::Propose(command(MfaChange::Use { step, role })),
        None => Plan::Refuse(command(MfaChange::Fail), denied(WRONG_CODE)),
    })
}

/// Returns the device as a session's parent, if it is enabled for the caller.
pub(crate) fn own_device(ctx: &RequestContext<'_>, serial: &str) -> Option<Parent> {
    let Principal::User(user) = &ctx.principal else { return None };
    let device = ctx.state().mfa_device(serial)?;
    let enabled = device.enabled.filter(|enabled| enabled.user == user.id)?;
    Some(Parent::MfaDevice { serial: device.serial.clone(), enabled_at: enabled.at })
}

/// Converts the rejection of a code into an API error.
pub(crate) fn refused(rejection: IdentityRefusal) -> ApiError {
    match rejection {
        IdentityRefusal::MfaCodeUsed => denied(WRONG_CODE),
        IdentityRefusal::MfaDeviceRests => denied(DEVICE_LOCKED),
        _ => ErrorCode::InternalService.into(),
    }
}

fn denied(text: &'static str) -> ApiError {
    ApiError::new(ErrorCode::AccessDenied, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SEED: &[u8] = b"12345678901234567890";

    fn at(seconds: u64) -> Timestamp {
        Timestamp::from_millis(seconds * 1_000)
    }

    /// Test vectors from RFC 6238, appendix B, truncated to the last six digits.
    #[test]
    fn codes_match_rfc_vectors() {
        let codes = Codes::new(SEED).unwrap();
        for (seconds, code) in [
            (59, 287_082),
            (1_111_111_109, 81_804),
            (1_111_111_111, 50_471),
            (1_234_567_890, 5_924),
            (2_000_000_000, 279_037),
            (20_000_000_000, 353_130),
        ] {
            assert_eq!(codes.at(seconds / 30), Some(code), "{seconds}");
            for late in [0, 30] {
                assert_eq!(codes.step_of(code, 0, at(seconds + late)), Some(seconds / 30));
            }
            assert_eq!(codes.step_of(code, 0, at(seconds + 60)), None);
            assert_eq!(codes.step_of(code, -5, at(seconds + 150)), Some(seconds / 30));
        }
    }

    #[test]
    fn consecutive_codes_reveal_clock_drift() {
        let codes = Codes::new(SEED).unwrap();
        let shown = |step: u64| codes.at(step).unwrap();
        let now = 1_700_000_010_u64;
        let present = now / 30;
        for (away, drift) in [(0, 0), (1, 0), (-1, 0), (5, 5), (-20, -20)] {
            let step = present.checked_add_signed(away).unwrap();
            assert_eq!(codes.resync(shown(step - 1), shown(step), at(now)), Some((drift, step)), "{away}");
        }
        assert_eq!(codes.resync(shown(present), shown(present), at(now)), None);
        assert_eq!(codes.resync(shown(present), shown(present - 1), at(now)), None);
        assert_eq!(codes.resync(shown(present + 40), shown(present + 41), at(now)), None);
    }

    /// Test vectors from RFC 4648, section 10, without padding.
    #[test]
    fn base32_matches_rfc_vectors() {
        for (bytes, text) in [
            ("", ""),
            ("f", "MY"),
            ("fo", "MZXQ"),
            ("foo", "MZXW6"),
            ("foob", "MZXW6YQ"),
            ("fooba", "MZXW6YTB"),
            ("foobar", "MZXW6YTBOI"),
        ] {
            assert_eq!(base32(&Plaintext::copy_from(bytes.as_bytes())).expose_secret(), text.as_bytes());
        }
    }

    #[test]
    fn seed_length_matches_aws() {
        let one = generate_seed();
        let other = generate_seed();
        let text = base32(&one);
        assert_eq!(text.len(), 64);
        assert!(text.expose_secret().iter().all(|byte| matches!(byte, b'A'..=b'Z' | b'2'..=b'7')));
        assert_ne!(one.expose_secret(), other.expose_secret());
    }
}
