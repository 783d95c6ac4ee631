//! The protocol between a node and its rotator child process. Frames are `length u32 | bytes`. The child receives a
//! job, makes any number of requests, and finally reports the result.
//!
//! Integers are little-endian, and strings are `length u32 | UTF-8`. Both sides are the same binary, so the protocol is
//! not versioned.

use std::io;
use std::time::Duration;

use rotation::{Failure, Purpose, SecretStage, Step};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use types::{Plaintext, TlsMode, limits};
use zeroize::Zeroizing;

use crate::config::{Config, Database, Kind, RotatorAllowlist};

/// Maximum size of a request or response: a secret value plus overhead.
pub(super) const FRAME_BYTES: usize = 2 * limits::SECRET_VALUE_BYTES;
/// Maximum size of a job. Its configuration arrived in a request of at most one megabyte.
pub(super) const JOB_BYTES: usize = 4 << 20;

type Frame = Zeroizing<Vec<u8>>;

/// A step and the rotator configuration to run it with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Job {
    pub(super) step: Step,
    pub(super) may_reset: bool,
    pub(super) purpose: Purpose,
    pub(super) config: Config,
}

/// A store request from the child.
#[derive(Debug)]
pub(super) enum StoreRequest {
    Value(SecretStage),
    Master(String),
    RandomPassword { length: u32, excluded: String },
    PutPending(Plaintext),
    ConfirmLeadership,
}

/// A message from the child.
#[derive(Debug)]
pub(super) enum ChildMessage {
    StoreRequest(StoreRequest),
    Done(Result<(), Failure>),
}

/// The parent's response to a store request.
#[derive(Debug)]
pub(super) enum StoreResponse {
    Done,
    Value(Option<Plaintext>),
    Failed(String),
}

impl Job {
    pub(super) fn encode(&self) -> Frame {
        let mut out = Writer::default();
        out.text(self.step.name());
        out.byte(u8::from(self.may_reset));
        out.byte(position(&PURPOSES, &self.purpose));
        let Config { kind, ca, timeout, at_once } = &self.config;
        if let Kind::BuiltIn { database, reach, tls_mode } = kind {
            out.byte(position(&DATABASES, database));
            out.byte(tls_mode.map_or(NO_MODE, |mode| position(&TlsMode::ALL, &mode)));
            let RotatorAllowlist { hosts, cidrs, users, master_secrets } = reach;
            for texts in [hosts, cidrs, users, master_secrets] {
                out.number(texts.len());
                for text in texts.iter() {
                    out.text(text);
                }
            }
        }
        out.byte(u8::from(ca.is_some()));
        out.text(ca.as_deref().unwrap_or_default());
        out.number(usize::try_from(timeout.as_millis()).unwrap_or(usize::MAX));
        out.number(usize::try_from(*at_once).unwrap_or(usize::MAX));
        Zeroizing::new(out.0)
    }

    pub(super) fn decode(frame: &[u8]) -> Option<Self> {
        let mut reader = Reader(frame);
        let step = Step::from_name(&reader.text()?)?;
        let may_reset = reader.byte()? == 1;
        let purpose = *PURPOSES.get(usize::from(reader.byte()?))?;
        let database = *DATABASES.get(usize::from(reader.byte()?))?;
        let tls_mode = match reader.byte()? {
            NO_MODE => None,
            number => Some(*TlsMode::ALL.get(usize::from(number))?),
        };
        let mut texts = || {
            let count = reader.number()?;
            (0..count).map(|_| reader.text()).collect::<Option<Vec<_>>>()
        };
        let reach = RotatorAllowlist { hosts: texts()?, cidrs: texts()?, users: texts()?, master_secrets: texts()? };
        let has_ca = reader.byte()? == 1;
        let ca = has_ca.then_some(reader.text()?);
        let timeout = Duration::from_millis(reader.number()?.into());
        let config =
            Config { kind: Kind::BuiltIn { database, reach, tls_mode }, ca, timeout, at_once: reader.number()? };
        reader.0.is_empty().then_some(Self { step, may_reset, purpose, config })
    }
}

const DATABASES: [Database; 4] = [Database::Postgres, Database::MySql, Database::MongoDb, Database::Redis];
const VERSIONS: [SecretStage; 3] = [SecretStage::Current, SecretStage::Pending, SecretStage::Previous];
const PURPOSES: [Purpose; 3] = [Purpose::Rotate, Purpose::Test, Purpose::RollBack];
const NO_MODE: u8 = u8::MAX;

fn position<T: PartialEq>(all: &[T], one: &T) -> u8 {
    all.iter().position(|other| other == one).and_then(|at| at.try_into().ok()).unwrap_or(u8::MAX)
}

impl ChildMessage {
    pub(super) fn encode(&self) -> Frame {
        match self {
            Self::StoreRequest(StoreRequest::Value(which)) => frame(1, &[position(&VERSIONS, which)]),
            Self::StoreRequest(StoreRequest::Master(arn)) => frame(2, arn.as_bytes()),
            Self::StoreRequest(StoreRequest::RandomPassword { length, excluded }) => {
                frame(3, &[&length.to_le_bytes(), excluded.as_bytes()].concat())
            }
            Self::StoreRequest(StoreRequest::PutPending(value)) => frame(4, value.expose_secret()),
            Self::StoreRequest(StoreRequest::ConfirmLeadership) => frame(5, &[]),
            Self::Done(Ok(())) => frame(6, &[]),
            Self::Done(Err(failure)) => {
                let mut out = Writer::default();
                out.byte(u8::from(failure.is_password_rejected));
                out.text(shortened(&failure.message));
                out.text(shortened(failure.rotator_message.as_deref().unwrap_or_default()));
                frame(7, &out.0)
            }
        }
    }

    pub(super) fn decode(frame: &[u8]) -> Option<Self> {
        let (kind, body) = frame.split_first()?;
        let text = || String::from_utf8(body.to_vec()).ok();
        Some(match kind {
            1 if body.len() == 1 => {
                Self::StoreRequest(StoreRequest::Value(*VERSIONS.get(usize::from(*body.first()?))?))
            }
            2 => Self::StoreRequest(StoreRequest::Master(text()?)),
            3 => {
                let (length, excluded) = body.split_first_chunk()?;
                let excluded = str::from_utf8(excluded).ok()?.to_owned();
                Self::StoreRequest(StoreRequest::RandomPassword { length: u32::from_le_bytes(*length), excluded })
            }
            4 => Self::StoreRequest(StoreRequest::PutPending(Plaintext::copy_from(body))),
            5 if body.is_empty() => Self::StoreRequest(StoreRequest::ConfirmLeadership),
            6 if body.is_empty() => Self::Done(Ok(())),
            7 => {
                let mut reader = Reader(body);
                let is_password_rejected = reader.byte()? == 1;
                // Sanitize the messages, because they are stored and displayed.
                let failure = Failure { is_password_rejected, ..Failure::new(printable(shortened(&reader.text()?))) };
                Self::Done(Err(failure.with_rotator_message(&printable(shortened(&reader.text()?)))))
            }
            _ => return None,
        })
    }
}

impl StoreResponse {
    pub(super) fn encode(&self) -> Frame {
        match self {
            Self::Done => frame(1, &[]),
            Self::Value(None) => frame(2, &[]),
            Self::Value(Some(value)) => frame(3, value.expose_secret()),
            Self::Failed(why) => frame(4, shortened(why).as_bytes()),
        }
    }

    pub(super) fn decode(frame: &[u8]) -> Option<Self> {
        let (kind, body) = frame.split_first()?;
        Some(match kind {
            1 if body.is_empty() => Self::Done,
            2 if body.is_empty() => Self::Value(None),
            3 => Self::Value(Some(Plaintext::copy_from(body))),
            4 => Self::Failed(String::from_utf8_lossy(body).into_owned()),
            _ => return None,
        })
    }
}

/// Allocates a frame at its final size, because a reallocation would leave behind a copy that is not zeroized.
fn frame(kind: u8, body: &[u8]) -> Frame {
    let mut frame = Zeroizing::new(Vec::with_capacity(1 + body.len()));
    frame.push(kind);
    frame.extend_from_slice(body);
    frame
}

fn shortened(message: &str) -> &str {
    message.get(..message.floor_char_boundary(4 * limits::ROTATION_FAILURE_CHARS)).unwrap_or_default()
}

fn printable(text: &str) -> String {
    text.chars().map(|char| if char.is_control() { ' ' } else { char }).collect()
}

#[derive(Default)]
struct Writer(Vec<u8>);

impl Writer {
    fn byte(&mut self, byte: u8) {
        self.0.push(byte);
    }

    fn number(&mut self, number: usize) {
        self.0.extend_from_slice(&u32::try_from(number).unwrap_or(u32::MAX).to_le_bytes());
    }

    fn text(&mut self, text: &str) {
        self.number(text.len());
        self.0.extend_from_slice(text.as_bytes());
    }
}

struct Reader<'a>(&'a [u8]);

impl Reader<'_> {
    fn byte(&mut self) -> Option<u8> {
        let (byte, rest) = self.0.split_first()?;
        self.0 = rest;
        Some(*byte)
    }

    fn number(&mut self) -> Option<u32> {
        let (number, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(u32::from_le_bytes(*number))
    }

    fn text(&mut self) -> Option<String> {
        let length = usize::try_from(self.number()?).ok()?;
        let (text, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        String::from_utf8(text.to_vec()).ok()
    }
}

/// Reads a frame of at most `max` bytes.
///
/// # Errors
/// Returns `UnexpectedEof` at the end of the input, and `InvalidData` for an oversized frame.
pub(super) async fn read_frame(input: &mut (impl AsyncReadExt + Unpin), max: usize) -> io::Result<Frame> {
    let length = input.read_u32_le().await?;
    let bytes = usize::try_from(length).ok().filter(|bytes| *bytes <= max);
    let bytes =
        bytes.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, format!("a frame of {length} bytes")))?;
    let mut frame = Zeroizing::new(vec![0; bytes]);
    input.read_exact(&mut frame).await?;
    Ok(frame)
}

/// Writes a frame of at most `max` bytes.
///
/// # Errors
/// Returns `InvalidInput` for an oversized frame.
pub(super) async fn write_frame(output: &mut (impl AsyncWriteExt + Unpin), frame: &[u8], max: usize) -> io::Result<()> {
    let length = u32::try_from(frame.len()).ok().filter(|_| frame.len() <= max).ok_or(io::ErrorKind::InvalidInput)?;
    output.write_u32_le(length).await?;
    output.write_all(frame).await?;
    output.flush().await
}

#[cfg(test)]
mod tests {
    use super::*;

    fn job() -> Job {
        let texts = |texts: &[&str]| texts.iter().map(|&text| text.to_owned()).collect();
        let reach = RotatorAllowlist {
            hosts: texts(&["db", "*.db.internal"]),
            cidrs: Vec::new(),
            users: texts(&["Ünï*"]),
            master_secrets: texts(&["arn"]),
        };
        let kind = Kind::BuiltIn { database: Database::MongoDb, reach, tls_mode: Some(TlsMode::VerifyCa) };
        let config = Config { kind, ca: Some("PEM".to_owned()), timeout: Duration::from_secs(900), at_once: 3 };
        Job { step: Step::SetSecret, may_reset: true, purpose: Purpose::RollBack, config }
    }

    #[test]
    fn jobs_round_trip_and_reject_malformed_frames() {
        let frame = job().encode();
        assert_eq!(Job::decode(&frame), Some(job()));
        for length in 0..frame.len() {
            assert_eq!(Job::decode(&frame[..length]), None, "{length} bytes");
        }
        assert_eq!(Job::decode(&[&frame[..], &[0]].concat()), None);
        let mut plain = job();
        plain.config.ca = None;
        let Kind::BuiltIn { tls_mode, .. } = &mut plain.config.kind else { unreachable!("not a database") };
        *tls_mode = None;
        assert_eq!(Job::decode(&plain.encode()), Some(plain));
    }

    #[test]
    fn messages_round_trip_and_reject_malformed_frames() {
        let value = || Plaintext::copy_from(b"hunter2");
        for message in [
            ChildMessage::StoreRequest(StoreRequest::Value(SecretStage::Previous)),
            ChildMessage::StoreRequest(StoreRequest::Master("arn".to_owned())),
            ChildMessage::StoreRequest(StoreRequest::RandomPassword { length: 32, excluded: "/@".to_owned() }),
            ChildMessage::StoreRequest(StoreRequest::PutPending(value())),
            ChildMessage::StoreRequest(StoreRequest::ConfirmLeadership),
            ChildMessage::Done(Ok(())),
            ChildMessage::Done(Err(Failure::password_rejected("no"))),
            ChildMessage::Done(Err(Failure::new("no login").with_rotator_message("on db2"))),
        ] {
            let frame = message.encode();
            assert_eq!(ChildMessage::decode(&frame).unwrap().encode(), frame, "{message:?}");
        }
        for response in [
            StoreResponse::Done,
            StoreResponse::Value(None),
            StoreResponse::Value(Some(value())),
            StoreResponse::Failed("no".to_owned()),
        ] {
            let frame = response.encode();
            assert_eq!(StoreResponse::decode(&frame).unwrap().encode(), frame, "{response:?}");
        }
        for wrong in [&b""[..], b"\0", b"\x01", b"\x01\x09", b"\x01\0\0", b"\x05x", b"\x09"] {
            assert!(ChildMessage::decode(wrong).is_none(), "{wrong:?}");
        }
        assert!(StoreResponse::decode(b"").is_none() && StoreResponse::decode(b"\x05").is_none());
    }

    #[test]
    fn failure_message_is_truncated_and_sanitized() {
        let hostile = ChildMessage::Done(Err(Failure::new(format!("one\nline\u{1b}[2J{}", "é".repeat(100_000)))));
        let Some(ChildMessage::Done(Err(failure))) = ChildMessage::decode(&hostile.encode()) else {
            unreachable!("another one")
        };
        assert!(failure.message.starts_with("one line [2J") && failure.message.len() <= 4_096, "{failure}");
    }

    #[tokio::test]
    async fn oversized_frames_are_rejected() {
        let mut written = Vec::new();
        let rejected = write_frame(&mut written, &[0; 5], 4).await.unwrap_err();
        assert_eq!((rejected.kind(), written.len()), (io::ErrorKind::InvalidInput, 0));
        write_frame(&mut written, &[0; 5], 5).await.unwrap();
        assert_eq!(*read_frame(&mut written.as_slice(), 5).await.unwrap(), [0; 5]);
        let rejected = read_frame(&mut written.as_slice(), 4).await.unwrap_err();
        assert_eq!(rejected.kind(), io::ErrorKind::InvalidData);
    }
}
