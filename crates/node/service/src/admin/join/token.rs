//! The text form of a join token, and the messages that both sides of a join sign.

use std::fmt;

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use key_service::Barrier;
use net::tls::KeyDigest;
use proto::prost::Message;
use proto::raft::v1 as pb;
use types::{ClusterId, NodeId, Plaintext};
use zeroize::Zeroizing;

/// The format name and version.
const PREFIX: &str = "cj1.";
/// Length of the checksum, which detects a token that was pasted incompletely.
const CHECKSUM_BYTES: usize = 4;
pub(super) const SECRET_BYTES: usize = 32;
/// Maximum number of member addresses in a token.
pub(super) const MAX_ADDRESSES: usize = 5;

/// A join token.
pub struct JoinToken {
    pub cluster: ClusterId,
    /// The ID reserved for the new node.
    pub node: NodeId,
    pub secret: Plaintext,
    /// The digests of the node CAs' public keys.
    pub pins: Vec<KeyDigest>,
    /// The peer addresses of some members.
    pub addresses: Vec<String>,
}

impl JoinToken {
    /// Parses a token. The error never quotes the text.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let encoded = text.strip_prefix(PREFIX).ok_or("this is not a join token, which starts with `cj1.`")?;
        Self::decode(encoded).ok_or("the join token is incomplete or damaged: copy it again, as one line")
    }

    fn decode(encoded: &str) -> Option<Self> {
        let bytes = Zeroizing::new(URL_SAFE_NO_PAD.decode(encoded).ok()?);
        let (message, checksum) = bytes.split_last_chunk::<CHECKSUM_BYTES>()?;
        if !hash(message).starts_with(checksum) {
            return None;
        }
        let token = pb::JoinToken::decode(Bytes::from_owner(Zeroizing::new(message.to_vec()))).ok()?;
        let is_complete = (1..=MAX_ADDRESSES).contains(&token.addresses.len()) && token.secret.len() == SECRET_BYTES;
        is_complete.then_some(Self {
            cluster: ClusterId(token.cluster[..].try_into().ok()?),
            node: NodeId(token.node),
            secret: Plaintext::copy_from(&token.secret),
            pins: token.pins.iter().map(|pin| pin[..].try_into().ok()).collect::<Option<_>>()?,
            addresses: token.addresses,
        })
    }

    /// Returns the secret for use in a message. The copy is zeroized on drop.
    pub fn secret_field(&self) -> Bytes {
        Bytes::from_owner(Zeroizing::new(self.secret.expose_secret().to_vec()))
    }

    pub fn to_text(&self) -> Plaintext {
        let token = pb::JoinToken {
            cluster: self.cluster.0.to_vec().into(),
            node: self.node.0,
            secret: self.secret_field(),
            pins: self.pins.iter().map(|pin| pin.to_vec().into()).collect(),
            addresses: self.addresses.clone(),
        };
        let message = Zeroizing::new(token.encode_to_vec());
        let bytes = Zeroizing::new([&message[..], &hash(&message)[..CHECKSUM_BYTES]].concat());
        let encoded = Zeroizing::new(URL_SAFE_NO_PAD.encode(&*bytes));
        Plaintext::new([PREFIX, encoded.as_str()].concat().into_bytes())
    }
}

impl fmt::Debug for JoinToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "JoinToken({})", self.node)
    }
}

/// What a signature on a join connection proves.
#[derive(Clone, Copy, Debug)]
pub enum JoinProof {
    /// The joining node holds the key for its node certificate.
    NodeKey = 1,
    /// The joining node has unsealed the keyring.
    JoiningNode = 2,
    /// The member is unsealed.
    Member = 3,
}

impl JoinProof {
    /// Returns the message to sign on the connection that `binding` identifies.
    pub fn message(self, binding: &[u8]) -> Vec<u8> {
        [&b"conclave/join-proof/v1"[..], &[self as u8], binding].concat()
    }

    /// Signs with a barrier key term. The signature is empty if `barrier` lacks the term.
    pub fn sign(self, barrier: &Barrier, term: u32, binding: &[u8]) -> pb::JoinTermProof {
        pb::JoinTermProof { term, signature: barrier.sign(term, &self.message(binding)).unwrap_or_default().into() }
    }

    /// Verifies the result of [`Self::sign`].
    pub fn verify(self, barrier: &Barrier, proof: &pb::JoinTermProof, binding: &[u8]) -> bool {
        barrier.public_key(proof.term).is_some_and(|key| key.verify_signature(&self.message(binding), &proof.signature))
    }
}

/// Returns the SHA-256 digest. Token secrets are random, so they need no salt or slow hash.
pub(super) fn hash(bytes: &[u8]) -> [u8; 32] {
    let mut hash = [0; 32];
    hash.copy_from_slice(digest(&SHA256, bytes).as_ref());
    hash
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text() -> String {
        let token = JoinToken {
            cluster: ClusterId([1; 16]),
            node: NodeId(4),
            secret: Plaintext::copy_from(&[2; SECRET_BYTES]),
            pins: vec![[3; 32]],
            addresses: vec!["node1.example.com:7401".to_owned()],
        };
        String::from_utf8(token.to_text().expose_secret().to_vec()).unwrap()
    }

    #[test]
    fn token_round_trips_and_debug_hides_it() {
        let token = JoinToken::parse(&text()).unwrap();
        assert_eq!(token.to_text().expose_secret(), text().as_bytes());
        assert_eq!(format!("{token:?}"), "JoinToken(4)");
    }

    #[test]
    fn truncated_or_altered_token_is_rejected() {
        let text = text();
        for at in 0..text.len() {
            assert!(JoinToken::parse(&text[..at]).is_err(), "truncated at {at}");
            let other = if text[at..].starts_with('A') { "B" } else { "A" };
            assert!(JoinToken::parse(&[&text[..at], other, &text[at + 1..]].concat()).is_err(), "altered at {at}");
        }
    }

    #[test]
    fn proof_is_bound_to_its_side_connection_and_keys() {
        let [barrier, other] = [(); 2].map(|()| Barrier::ephemeral(ClusterId([1; 16])));
        let proof = JoinProof::JoiningNode.sign(&barrier, barrier.active_term(), b"one");
        assert!(JoinProof::JoiningNode.verify(&barrier, &proof, b"one"));
        assert!(!JoinProof::Member.verify(&barrier, &proof, b"one"));
        assert!(!JoinProof::JoiningNode.verify(&barrier, &proof, b"two"));
        assert!(!JoinProof::JoiningNode.verify(&other, &proof, b"one"));
    }
}
