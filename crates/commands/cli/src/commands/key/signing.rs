//! `conclave key sign`, `key verify` and `key public-key`.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use anyhow::Context;
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use client::ErrorCode;
use client::keys::{Keys, Sign, Verify};
use pem::{EncodeConfig, LineEnding, Pem};
use serde_json::json;
use sha2::{Digest, Sha256, Sha384, Sha512};
use types::SigningAlgorithm;
use types::limits::SIGNED_MESSAGE_BYTES;
use types::report::Usage;

use super::args::MessageArgs;
use crate::error::with_hint;
use crate::input::read_signature;
use crate::output::Output;
use crate::prompt;

const READ_BUFFER_BYTES: usize = 64 << 10;

pub(super) async fn sign(keys: &Keys, args: MessageArgs, output: Output) -> anyhow::Result<()> {
    let Message { algorithm, bytes } = Message::read(keys, &args).await?;
    let request = Sign::new(args.key_id, algorithm.name(), bytes);
    let signed = keys.sign(if is_prehashed(algorithm) { request.prehashed() } else { request }).await?;
    let signature = BASE64.encode(&signed.signature);
    let json = json!({ "KeyId": signed.key_id, "Signature": signature, "SigningAlgorithm": algorithm.name() });
    output.print(&json, |out| writeln!(out, "{signature}"))
}

pub(super) async fn verify(
    keys: &Keys,
    args: MessageArgs,
    signature_file: &Path,
    output: Output,
) -> anyhow::Result<()> {
    if is_stdin(signature_file) && args.from_file.as_deref().is_none_or(is_stdin) {
        return Err(Usage("the message and the signature cannot both come from stdin".to_owned()).into());
    }
    let signature = read_signature(signature_file).map_err(|error| unusable_input(&error))?;
    let Message { algorithm, bytes } = Message::read(keys, &args).await?;
    let request = Verify::new(args.key_id, algorithm.name(), bytes, signature);
    let verified = match keys.verify(if is_prehashed(algorithm) { request.prehashed() } else { request }).await {
        Err(error) if error.code() == Some(ErrorCode::KmsInvalidSignature) => {
            let mismatch = format!("the signature does not match this message, key and algorithm ({algorithm})");
            return Err(error).context(mismatch);
        }
        result => result?,
    };
    let json = json!({ "KeyId": verified.key_id, "SignatureValid": true, "SigningAlgorithm": algorithm.name() });
    output.print_done(&json, "The signature is valid.", "")
}

pub(super) async fn public_key(keys: &Keys, key_id: String, output: Output) -> anyhow::Result<()> {
    let key = keys.get_public_key(key_id).await?;
    let json = json!({
        "KeyId": key.key_id,
        "PublicKey": BASE64.encode(&key.public_key),
        "KeySpec": key.key_spec,
        "KeyUsage": key.key_usage,
        "SigningAlgorithms": key.signing_algorithms,
    });
    let config = EncodeConfig::new().set_line_ending(LineEnding::LF);
    let pem = pem::encode_config(&Pem::new("PUBLIC KEY", key.public_key), config);
    output.print(&json, |out| out.write_all(pem.as_bytes()))
}

/// What the cluster signs or verifies.
struct Message {
    algorithm: SigningAlgorithm,
    /// The digest of the input or, for Ed25519, the input itself.
    bytes: Vec<u8>,
}

impl Message {
    async fn read(keys: &Keys, args: &MessageArgs) -> anyhow::Result<Self> {
        let (input, source) = open(args.from_file.as_deref()).map_err(|error| unusable_input(&error))?;
        let algorithm = match args.algorithm {
            Some(algorithm) => algorithm,
            None => default_algorithm(keys, &args.key_id).await?,
        };
        // A large file takes minutes, during which the runtime must keep connections and credentials alive.
        let bytes = tokio::task::spawn_blocking(move || message_bytes(input, algorithm)).await?;
        let bytes = bytes.map_err(|error| unusable_input(&error.context(format!("cannot use {source}"))))?;
        Ok(Self { algorithm, bytes })
    }
}

/// Makes the command exit 2, so that a script does not mistake a missing or malformed file for a mismatch.
fn unusable_input(error: &anyhow::Error) -> Usage {
    Usage(format!("{error:#}"))
}

fn is_stdin(path: &Path) -> bool {
    path.as_os_str() == "-"
}

fn is_prehashed(algorithm: SigningAlgorithm) -> bool {
    algorithm.digest_bytes().is_some()
}

/// Opens a file or stdin, and returns it with its name.
fn open(path: Option<&Path>) -> anyhow::Result<(Box<dyn Read + Send>, String)> {
    let Some(path) = path.filter(|path| !is_stdin(path)) else {
        prompt::print_reading_hint("message")?;
        return Ok((Box::new(io::stdin()), "stdin".to_owned()));
    };
    let file = File::open(path).with_context(|| format!("cannot open {}", path.display()))?;
    Ok((Box::new(file), path.display().to_string()))
}

async fn default_algorithm(keys: &Keys, key_id: &str) -> anyhow::Result<SigningAlgorithm> {
    let key = keys.describe_key(key_id).await.map_err(|error| lookup_failure(error, key_id))?;
    let Some(first) = key.signing_algorithms.first() else {
        let error = Usage(format!("{key_id} is not a signing key: its spec is {}", key.key_spec));
        let hint = "create one with `conclave key create --key-spec ECC_NIST_P256`";
        return Err(with_hint(error.into(), hint.to_owned()));
    };
    SigningAlgorithm::parse(first).with_context(|| {
        format!(
            "this release does not support the algorithm {first}: \
        upgrade the `conclave` CLI"
        )
    })
}

fn lookup_failure(error: client::Error, key_id: &str) -> anyhow::Error {
    let hint = match error.code() {
        Some(ErrorCode::AccessDenied) => "pass --algorithm, which makes kms:DescribeKey unnecessary",
        // Another account's key appears not to exist unless the caller may describe it.
        Some(ErrorCode::NotFound) if key_id.starts_with("arn:") => {
            "if the key belongs to another account, pass --algorithm, which makes kms:DescribeKey unnecessary"
        }
        _ => return error.into(),
    };
    with_hint(anyhow::Error::from(error).context("cannot look up the key's algorithm"), hint.to_owned())
}

fn message_bytes(input: impl Read, algorithm: SigningAlgorithm) -> anyhow::Result<Vec<u8>> {
    match algorithm.digest_bytes() {
        Some(32) => Ok(digest::<Sha256>(input)?),
        Some(48) => Ok(digest::<Sha384>(input)?),
        Some(64) => Ok(digest::<Sha512>(input)?),
        Some(_) => anyhow::bail!("the hash function of {algorithm} is not supported"),
        None => whole_message(input),
    }
}

fn digest<D: Digest>(mut input: impl Read) -> io::Result<Vec<u8>> {
    let mut hash = D::new();
    let mut buffer = vec![0; READ_BUFFER_BYTES];
    loop {
        match input.read(&mut buffer) {
            Ok(0) => return Ok(hash.finalize().to_vec()),
            Ok(length) => hash.update(&buffer[..length]),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
}

fn whole_message(input: impl Read) -> anyhow::Result<Vec<u8>> {
    let mut message = Vec::new();
    input.take(SIGNED_MESSAGE_BYTES as u64 + 1).read_to_end(&mut message)?;
    anyhow::ensure!(!message.is_empty(), "it is empty, and an Ed25519 message must have at least one byte");
    anyhow::ensure!(
        message.len() <= SIGNED_MESSAGE_BYTES,
        "it exceeds {SIGNED_MESSAGE_BYTES} bytes, the limit for Ed25519. Sign a checksum file, or use ECDSA or RSA"
    );
    Ok(message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::not_found;

    fn prepared(algorithm: &str, length: u64) -> anyhow::Result<Vec<u8>> {
        message_bytes(io::repeat(b'a').take(length), SigningAlgorithm::parse(algorithm).unwrap())
    }

    /// The digests of a million `a`s are from FIPS 180-2.
    #[test]
    fn input_is_hashed_as_the_algorithm_requires() {
        for (algorithm, length, start) in [
            ("ECDSA_SHA_256", 0, "e3b0c44298fc1c149afbf4c8996fb924"),
            ("ECDSA_SHA_256", 1_000_000, "cdc76e5c9914fb9281a1c7e284d73e67"),
            ("RSASSA_PSS_SHA_384", 1_000_000, "9d0e1809716474cb086e834e310a4a1c"),
            ("RSASSA_PKCS1_V1_5_SHA_512", 1_000_000, "e718483d0ce769644e2e42c7bc15b463"),
        ] {
            assert!(hex::encode(prepared(algorithm, length).unwrap()).starts_with(start), "{algorithm}");
        }
    }

    #[test]
    fn ed25519_input_is_unhashed_and_bounded() {
        assert_eq!(prepared("ED25519_SHA_512", 4_096).unwrap(), [b'a'; 4_096]);
        for (length, cause) in [(0, "it is empty"), (4_097, "exceeds 4096 bytes"), (u64::MAX, "exceeds 4096 bytes")] {
            assert!(prepared("ED25519_SHA_512", length).unwrap_err().to_string().contains(cause), "{length}");
        }
    }

    #[test]
    fn hidden_key_of_another_account_suggests_the_algorithm() {
        let text = |key_id| format!("{:#}", lookup_failure(not_found(ErrorCode::NotFound, String::new()), key_id));
        assert!(text("arn:aws:kms:us-east-1:210987654321:alias/release").contains("pass --algorithm"));
        assert!(!text("alias/release").contains("--algorithm"));
    }
}
