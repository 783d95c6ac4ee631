//! The PKCS#11 helper process. It loads the vendor library and serves requests until its pipe closes.

use std::ffi::OsStr;
use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use cryptoki::context::{CInitializeArgs, CInitializeFlags, Pkcs11};
use cryptoki::error::{Error, RvError};
use cryptoki::mechanism::Mechanism;
use cryptoki::mechanism::aead::GcmParams;
use cryptoki::object::{Attribute, AttributeType, KeyType, ObjectClass, ObjectHandle};
use cryptoki::session::{Session, UserType};
use cryptoki::slot::{Slot, TokenInfo};
use cryptoki::types::AuthPin;
use types::text::strip_byte_order_mark;
use zeroize::Zeroizing;

use super::protocol::{self, HelperResponse, Request};
use crate::encoding::put_prefixed;
use crate::keyfile;
use crate::memory::KEY_BYTES;
use crate::random;

const IV_BYTES: usize = 12;
const TAG_BITS: u64 = 128;
/// Size of an encrypted key, including its tag.
const SEALED_BYTES: usize = KEY_BYTES + 16;
/// The longest IV that any known token generates.
const MAX_IV_BYTES: usize = 16;
/// `CKR_AEAD_DECRYPT_FAILED` from PKCS#11 3.0.
const AEAD_DECRYPT_FAILED: std::ffi::c_ulong = 0x42;
/// Maximum size of a PIN file. Tokens limit PINs to a shorter length.
const MAX_PIN_BYTES: usize = 256;
const KEY_ID_BYTES: usize = 16;

/// Serves one provider over standard input and output, and returns when the pipe closes.
///
/// The process is made non-dumpable first. The library's output is redirected to standard error.
pub fn main() -> ExitCode {
    match serve() {
        Ok(()) => ExitCode::SUCCESS,
        Err(_) => ExitCode::FAILURE,
    }
}

fn serve() -> io::Result<()> {
    platform::hardening::protect_memory()?;
    let mut responses = File::from(rustix::io::fcntl_dupfd_cloexec(rustix::stdio::stdout(), 3)?);
    rustix::stdio::dup2_stdout(rustix::stdio::stderr())?;
    let mut requests = io::stdin().lock();
    let mut token = None;
    loop {
        let frame = match protocol::read_frame(&mut requests) {
            Ok(frame) => frame,
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(()),
            Err(error) => return Err(error),
        };
        let request = Request::decode(&frame).ok_or(io::ErrorKind::InvalidData)?;
        let response = handle_request(&mut token, &request).unwrap_or_else(|failure| failure.into_response());
        protocol::write_frame(&mut responses, &response.encode())?;
    }
}

fn handle_request(token: &mut Option<Token>, request: &Request<'_>) -> Result<HelperResponse, Failure> {
    if let Request::Open { module, token: label, key, pin_file, create } = *request {
        let location =
            KeyLocation { token: text(label)?, key: text(key)?, pin_file: OsStr::from_bytes(pin_file).into() };
        let library = load(OsStr::from_bytes(module).as_ref())?;
        let session = if create { location.create(&library)? } else { location.open(&library)? };
        *token = Some(Token { library, location, session: Some(session) });
        return Ok(HelperResponse::Done(Zeroizing::default()));
    }
    let token = token.as_mut().ok_or_else(|| Failure::message("no token is open"))?;
    match token.perform(request) {
        // The token was removed and reinserted, or it closed the session.
        Err(failure) if failure.is_session_error() => {
            token.session = None;
            token.perform(request)
        }
        response => response,
    }
}

fn text(bytes: &[u8]) -> Result<String, Failure> {
    String::from_utf8(bytes.to_vec()).map_err(|_| Failure::message("a label is not valid UTF-8"))
}

fn load(module: &Path) -> Result<Pkcs11, Failure> {
    let cannot = |error: Error| Failure::Message(format!("module {} cannot be loaded: {error}", module.display()));
    let library = Pkcs11::new(module).map_err(cannot)?;
    match library.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK)) {
        Ok(()) | Err(Error::Pkcs11(RvError::CryptokiAlreadyInitialized, _)) => Ok(library),
        Err(error) => Err(cannot(error)),
    }
}

struct Token {
    library: Pkcs11,
    location: KeyLocation,
    session: Option<(Session, ObjectHandle)>,
}

impl Token {
    fn perform(&mut self, request: &Request<'_>) -> Result<HelperResponse, Failure> {
        let (session, key) = match self.session.take() {
            Some(open) => open,
            None => self.location.open(&self.library)?,
        };
        let (session, key) = self.session.insert((session, key));
        let body = match *request {
            Request::Encrypt { aad, plaintext } => {
                let (iv, ciphertext) = encrypt(session, *key, aad, plaintext)?;
                let mut body = Vec::new();
                put_prefixed(&mut body, &iv);
                body.extend_from_slice(&ciphertext);
                Zeroizing::new(body)
            }
            Request::Decrypt { iv, aad, ciphertext } => decrypt(session, *key, iv, aad, ciphertext)?,
            Request::Check => {
                encrypt(session, *key, b"check", &random::bytes())?;
                Zeroizing::default()
            }
            Request::Open { .. } => return Err(Failure::message("a token is already open")),
        };
        Ok(HelperResponse::Done(body))
    }
}

/// Encrypts a key, verifies that the token can decrypt it, and returns the IV and ciphertext.
fn encrypt(
    session: &Session,
    key: ObjectHandle,
    aad: &[u8],
    plaintext: &[u8; KEY_BYTES],
) -> Result<(Vec<u8>, Vec<u8>), Failure> {
    let (iv, ciphertext) = match encrypt_with_iv(session, key, random::bytes(), aad, plaintext) {
        // A token that generates its own IVs may reject any IV that is not all zeros.
        Err(failure) if !failure.is_session_error() => {
            encrypt_with_iv(session, key, [0; IV_BYTES], aad, plaintext).map_err(|_| failure)?
        }
        encrypted => encrypted?,
    };
    match decrypt(session, key, &iv, aad, &ciphertext) {
        Ok(decrypted) if decrypted.as_slice() == plaintext => Ok((iv, ciphertext)),
        Ok(_) | Err(Failure::Refused) => Err(Failure::message(
            "the token cannot decrypt its own ciphertext; check that the key permits decryption, and that the token \
             and its library support AES-GCM with additional data",
        )),
        Err(failure) => Err(failure),
    }
}

fn encrypt_with_iv(
    session: &Session,
    key: ObjectHandle,
    mut iv: [u8; IV_BYTES],
    aad: &[u8],
    plaintext: &[u8; KEY_BYTES],
) -> Result<(Vec<u8>, Vec<u8>), Failure> {
    let mechanism = Mechanism::AesGcm(GcmParams::new(&mut iv, aad, TAG_BITS.into())?);
    let output = session.encrypt(&mechanism, key, plaintext)?;
    split_iv(&iv, output).ok_or_else(|| Failure::message("the token did not return the IV that it used"))
}

/// Splits the output into the IV and the ciphertext with its tag. A token that generates its own IV either overwrites
/// the supplied IV or appends its own to the ciphertext. An all-zero IV is only a placeholder and is rejected.
fn split_iv(iv: &[u8; IV_BYTES], mut output: Vec<u8>) -> Option<(Vec<u8>, Vec<u8>)> {
    if !(SEALED_BYTES..=SEALED_BYTES + MAX_IV_BYTES).contains(&output.len()) {
        return None;
    }
    let appended = output.split_off(SEALED_BYTES);
    let iv = if appended.is_empty() { iv.to_vec() } else { appended };
    iv.iter().any(|byte| *byte != 0).then_some((iv, output))
}

fn decrypt(
    session: &Session,
    key: ObjectHandle,
    iv: &[u8],
    aad: &[u8],
    ciphertext: &[u8],
) -> Result<Zeroizing<Vec<u8>>, Failure> {
    let mut iv = iv.to_vec();
    let mechanism = Mechanism::AesGcm(GcmParams::new(&mut iv, aad, TAG_BITS.into())?);
    match session.decrypt(&mechanism, key, ciphertext) {
        Ok(plaintext) => Ok(Zeroizing::new(plaintext)),
        // The errors that tokens return for a tag mismatch. SoftHSM returns `GeneralError`.
        Err(Error::Pkcs11(
            RvError::EncryptedDataInvalid
            | RvError::EncryptedDataLenRange
            | RvError::GeneralError
            | RvError::UnknownErrorCode(AEAD_DECRYPT_FAILED),
            _,
        )) => Err(Failure::Refused),
        Err(error) => Err(error.into()),
    }
}

/// Where the key is, and how to log in to its token.
struct KeyLocation {
    token: String,
    key: String,
    pin_file: PathBuf,
}

impl KeyLocation {
    /// Logs in and finds the key.
    fn open(&self, library: &Pkcs11) -> Result<(Session, ObjectHandle), Failure> {
        let (slot, token) = self.slot(library)?;
        let session = library.open_ro_session(slot)?;
        self.log_in(&token, &session)?;
        let key = self.find(&session)?;
        let key = key.ok_or(Failure::NoKey)?;
        for attribute in session.get_attributes(key, &[AttributeType::Sensitive, AttributeType::Extractable])? {
            if matches!(attribute, Attribute::Sensitive(false) | Attribute::Extractable(true)) {
                return Err(Failure::Message(format!(
                    "key {} can be extracted from the token; it must be sensitive and non-extractable",
                    self.key
                )));
            }
        }
        Ok((session, key))
    }

    /// Logs in and generates the key.
    fn create(&self, library: &Pkcs11) -> Result<(Session, ObjectHandle), Failure> {
        let (slot, token) = self.slot(library)?;
        let session = library.open_rw_session(slot)?;
        self.log_in(&token, &session)?;
        if self.find(&session)?.is_some() {
            return Err(Failure::Message(format!(
                "token {} already has a key with the label {}. Use that key instead of generating one, or choose \
                 another label",
                self.token, self.key
            )));
        }
        let template = [
            Attribute::Token(true),
            Attribute::Private(true),
            Attribute::Sensitive(true),
            Attribute::Extractable(false),
            Attribute::Encrypt(true),
            Attribute::Decrypt(true),
            Attribute::ValueLen((KEY_BYTES as u64).into()),
            Attribute::Label(self.key.clone().into_bytes()),
            Attribute::Id(random::bytes::<KEY_ID_BYTES>().to_vec()),
        ];
        let key = session.generate_key(&Mechanism::AesKeyGen, &template)?;
        Ok((session, key))
    }

    fn slot(&self, library: &Pkcs11) -> Result<(Slot, TokenInfo), Failure> {
        let mut found = None;
        let mut silent = None;
        for slot in library.get_slots_with_token()? {
            match library.get_token_info(slot) {
                Ok(token) if token.label().trim_end() == self.token => {
                    if found.replace((slot, token)).is_some() {
                        return Err(Failure::Message(format!(
                            "more than one token has the label {}. Give each token a \
                            unique label",
                            self.token
                        )));
                    }
                }
                Ok(_) => {}
                // The slot may belong to another application.
                Err(error) => silent = Some(error),
            }
        }
        found.ok_or_else(|| {
            let silent = silent.map(|error| format!(", and a slot could not be queried: {error}"));
            Failure::Message(format!("token {} was not found{}", self.token, silent.unwrap_or_default()))
        })
    }

    fn log_in(&self, token: &TokenInfo, session: &Session) -> Result<(), Failure> {
        // Each node that is configured with the same wrong PIN uses up one login attempt.
        if token.user_pin_final_try() {
            return Err(Failure::Message(format!(
                "one more wrong PIN would lock token {}, so no login was attempted. To reset the attempt counter, \
                 log in once with the correct PIN using the vendor's tool",
                self.token
            )));
        }
        let pin = self.pin()?;
        match session.login(UserType::User, Some(&pin)) {
            Ok(()) | Err(Error::Pkcs11(RvError::UserAlreadyLoggedIn, _)) => Ok(()),
            Err(Error::Pkcs11(
                RvError::PinIncorrect | RvError::PinInvalid | RvError::PinLenRange | RvError::PinLocked,
                _,
            )) => Err(Failure::PinRefused),
            Err(error) => Err(error.into()),
        }
    }

    fn pin(&self) -> Result<AuthPin, Failure> {
        let path = self.pin_file.display();
        let cannot =
            |reason: &dyn fmt::Display| Failure::Message(format!("the PIN cannot be read from {path}: {reason}"));
        let file =
            keyfile::open_checked(&self.pin_file, keyfile::FilePolicy::OwnerOnly).map_err(|error| cannot(&error))?;
        let mut bytes = Zeroizing::new(Vec::with_capacity(MAX_PIN_BYTES + 1));
        file.take(MAX_PIN_BYTES as u64 + 1).read_to_end(&mut bytes).map_err(|error| cannot(&error))?;
        Ok(AuthPin::new(parse_pin(&bytes).map_err(|reason| cannot(&reason))?.as_str().into()))
    }

    fn find(&self, session: &Session) -> Result<Option<ObjectHandle>, Failure> {
        let template = [
            Attribute::Class(ObjectClass::SECRET_KEY),
            Attribute::KeyType(KeyType::AES),
            Attribute::Label(self.key.clone().into_bytes()),
        ];
        match session.find_objects(&template)?[..] {
            [] => Ok(None),
            [key] => Ok(Some(key)),
            _ => Err(Failure::Message(format!(
                "token {} has more than one key with the label {}. Give each key a unique \
                    label",
                self.token, self.key
            ))),
        }
    }
}

/// Parses a PIN file. Content that cannot be a PIN is rejected here, because a wrong PIN uses up a login attempt.
fn parse_pin(content: &[u8]) -> Result<Zeroizing<String>, String> {
    if content.len() > MAX_PIN_BYTES {
        return Err(format!("the PIN is too long: the file has more than {MAX_PIN_BYTES} bytes"));
    }
    let text = Zeroizing::new(types::text::decode(content.to_vec()).map_err(|error| error.to_string())?);
    let mut lines = strip_byte_order_mark(&text).split(['\r', '\n']).filter(|line| !line.trim().is_empty());
    match (lines.next(), lines.next()) {
        (pin, None) => Ok(Zeroizing::new(pin.unwrap_or_default().to_owned())),
        (_, Some(_)) => Err("it has more than one line, but must contain only the PIN".to_owned()),
    }
}

enum Failure {
    Refused,
    PinRefused,
    NoKey,
    Message(String),
    Token(Error),
}

impl Failure {
    fn message(reason: &str) -> Self {
        Self::Message(reason.to_owned())
    }

    /// Returns whether a retry in a new session may succeed.
    fn is_session_error(&self) -> bool {
        let Self::Token(Error::Pkcs11(value, _)) = self else { return false };
        matches!(
            value,
            RvError::SessionHandleInvalid
                | RvError::SessionClosed
                | RvError::UserNotLoggedIn
                | RvError::KeyHandleInvalid
                | RvError::ObjectHandleInvalid
                | RvError::TokenNotPresent
                | RvError::DeviceRemoved
        )
    }

    fn into_response(self) -> HelperResponse {
        match self {
            Self::Refused => HelperResponse::Refused,
            Self::PinRefused => HelperResponse::PinRefused,
            Self::NoKey => HelperResponse::NoKey,
            Self::Message(why) => HelperResponse::Failed(why),
            Self::Token(error) => HelperResponse::Failed(error.to_string()),
        }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Token(error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn iv_comes_from_the_token() {
        let given = [7; IV_BYTES];
        let zeros = [0; IV_BYTES];
        let sealed = vec![1; SEALED_BYTES];
        assert_eq!(split_iv(&given, sealed.clone()), Some((given.to_vec(), sealed.clone())));
        for random in [vec![9; 12], vec![9; 16]] {
            for given in [given, zeros] {
                assert_eq!(
                    split_iv(&given, [sealed.clone(), random.clone()].concat()),
                    Some((random.clone(), sealed.clone()))
                );
            }
        }
        assert_eq!(split_iv(&zeros, sealed.clone()), None);
        assert_eq!(split_iv(&zeros, [sealed.clone(), vec![0; 16]].concat()), None);
        assert_eq!(split_iv(&given, vec![1; SEALED_BYTES - 1]), None);
        assert_eq!(split_iv(&given, vec![1; SEALED_BYTES + 17]), None);
    }

    #[test]
    fn pin_is_the_only_line_of_its_file() {
        let utf16: Vec<u8> = "\u{feff}12 34\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for content in [&b"12 34"[..], b"\xef\xbb\xbf12 34\r\n", b"\n12 34\n \n", &utf16] {
            assert_eq!(*parse_pin(content).unwrap(), "12 34");
        }
        for (content, cause) in [(&b"# token\n1234\n"[..], "more than one line"), (&utf16[2..], "UTF-16")] {
            let error = parse_pin(content).unwrap_err();
            assert!(error.contains(cause) && !error.contains("34"), "{error}");
        }
    }
}
