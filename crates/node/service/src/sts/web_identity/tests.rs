//! Tests with valid, forged and corrupted web identity tokens.

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P521_SHA512_FIXED_SIGNING, EcdsaKeyPair, Ed25519KeyPair, KeyPair,
    RSA_PKCS1_SHA256, RsaKeyPair,
};
use aws_lc_rs::{hmac, rsa};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};
use types::{ErrorCode, Timestamp};

use super::jwks::Keys;
use super::jwt::{Token, VerifiedIdentity};

const NOW: u64 = 1_700_000_000;

/// A provider with one key of each type.
struct Provider {
    rsa: RsaKeyPair,
    ec: EcdsaKeyPair,
    long_ec: EcdsaKeyPair,
    ed: Ed25519KeyPair,
}

fn encoded(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

impl Provider {
    fn new() -> Self {
        Self {
            rsa: RsaKeyPair::generate(rsa::KeySize::Rsa2048).unwrap(),
            ec: EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).unwrap(),
            long_ec: EcdsaKeyPair::generate(&ECDSA_P521_SHA512_FIXED_SIGNING).unwrap(),
            ed: Ed25519KeyPair::generate().unwrap(),
        }
    }

    fn jwks(&self) -> Value {
        // DER: a sequence of two integers, of 257 and 3 bytes.
        let rsa = self.rsa.public_key().as_ref();
        let point = self.ec.public_key().as_ref();
        let long = self.long_ec.public_key().as_ref();
        json!({"keys": [
            {"kty": "oct", "kid": "mac", "k": "c2VjcmV0"},
            {"kty": "RSA", "kid": "rsa", "use": "sig", "alg": "RS256",
             "n": encoded(&rsa[9..265]), "e": encoded(&rsa[267..])},
            {"kty": "EC", "kid": "ec", "crv": "P-256", "x": encoded(&point[1..33]), "y": encoded(&point[33..])},
            {"kty": "EC", "kid": "long", "crv": "P-521", "x": encoded(&long[1..67]), "y": encoded(&long[67..])},
            {"kty": "OKP", "kid": "ed", "crv": "Ed25519", "x": encoded(self.ed.public_key())},
        ]})
    }

    fn keys(&self) -> Keys {
        Keys::parse(self.jwks().to_string().as_bytes()).unwrap()
    }

    fn sign(&self, key: &str, message: &[u8]) -> Vec<u8> {
        let random = SystemRandom::new();
        match key {
            "ec" => self.ec.sign(&random, message).unwrap().as_ref().to_vec(),
            "long" => self.long_ec.sign(&random, message).unwrap().as_ref().to_vec(),
            "ed" => self.ed.sign(message).as_ref().to_vec(),
            _ => {
                let mut signature = vec![0; self.rsa.public_modulus_len()];
                self.rsa.sign(&RSA_PKCS1_SHA256, &random, message, &mut signature).unwrap();
                signature
            }
        }
    }

    fn token(&self, algorithm: &str, key: &str, claims: &Value) -> String {
        let header = json!({"alg": algorithm, "kid": key, "typ": "JWT"});
        let signed = format!("{}.{}", encoded(header.to_string()), encoded(claims.to_string()));
        format!("{signed}.{}", encoded(self.sign(key, signed.as_bytes())))
    }
}

fn claims() -> Value {
    json!({
        "iss": "https://idp.example", "sub": "system:serviceaccount:a:b", "aud": ["other", "sts.amazonaws.com"],
        "exp": NOW + 600, "nbf": NOW, "iat": NOW, "kubernetes.io": {"namespace": "a"},
    })
}

fn verify(keys: &Keys, token: &str) -> Result<VerifiedIdentity, ErrorCode> {
    let now = Timestamp::from_millis(NOW * 1_000);
    let verified =
        Token::parse(token.as_bytes()).and_then(|token| token.verify(keys, &["sts.amazonaws.com".into()], now));
    verified.map_err(|error| error.code)
}

#[test]
fn all_key_types_are_accepted() {
    let provider = Provider::new();
    for (algorithm, key) in [("RS256", "rsa"), ("ES256", "ec"), ("ES512", "long"), ("EdDSA", "ed")] {
        let token = provider.token(algorithm, key, &claims());
        for text in [token.clone(), format!("{token}\n"), format!(" {token}\r\n")] {
            let verified = verify(&provider.keys(), &text).unwrap();
            assert_eq!(verified.subject, "system:serviceaccount:a:b");
            assert_eq!(verified.audience, "sts.amazonaws.com");
        }
    }
}

#[test]
fn rsa_integers_may_have_leading_zeros() {
    let provider = Provider::new();
    let mut jwks = provider.jwks();
    for member in ["n", "e"] {
        let number = URL_SAFE_NO_PAD.decode(jwks["keys"][1][member].as_str().unwrap()).unwrap();
        jwks["keys"][1][member] = encoded([&[0, 0][..], &number].concat()).into();
    }
    let keys = Keys::parse(jwks.to_string().as_bytes()).unwrap();
    assert!(verify(&keys, &provider.token("RS256", "rsa", &claims())).is_ok());
}

#[test]
fn key_determines_the_algorithm() {
    let provider = Provider::new();
    let keys = provider.keys();
    let rejected = Err(ErrorCode::InvalidIdentityToken);
    // Valid signatures under the wrong algorithm name, and keys meant for other algorithms.
    for (algorithm, key) in
        [("none", "rsa"), ("HS256", "rsa"), ("RS512", "rsa"), ("ES256", "rsa"), ("EdDSA", "ec"), ("rs256", "rsa")]
    {
        assert_eq!(verify(&keys, &provider.token(algorithm, key, &claims())), rejected, "{algorithm} {key}");
    }
    for key in ["nobody", "mac"] {
        assert_eq!(verify(&keys, &provider.token("RS256", key, &claims())), rejected, "{key}");
    }

    // A MAC keyed with the public key, and no signature at all.
    let jwks = provider.jwks();
    for key in ["rsa", "mac"] {
        let signed = |algorithm: &str| {
            let header = json!({"alg": algorithm, "kid": key}).to_string();
            format!("{}.{}", encoded(header), encoded(claims().to_string()))
        };
        for secret in [jwks["keys"][1]["n"].as_str().unwrap().as_bytes(), b"secret"] {
            let message = signed("HS256");
            let mac = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret), message.as_bytes());
            assert_eq!(verify(&keys, &format!("{message}.{}", encoded(mac))), rejected);
        }
        assert_eq!(verify(&keys, &format!("{}.", signed("none"))), rejected);
    }
    // Critical header extensions are not supported.
    let header = json!({"alg": "ES256", "kid": "ec", "crit": ["exp"], "exp": 1}).to_string();
    let signed = format!("{}.{}", encoded(header), encoded(claims().to_string()));
    let signature = encoded(provider.sign("ec", signed.as_bytes()));
    assert_eq!(verify(&keys, &format!("{signed}.{signature}")), rejected);
}

#[test]
fn invalid_claims_map_to_error_codes() {
    use ErrorCode::{ExpiredIdentityToken, IdentityProviderRejectedClaim, InvalidIdentityToken};
    let provider = Provider::new();
    let keys = provider.keys();
    let with = |name: &str, value: Value| {
        let mut claims = claims();
        match value {
            Value::Null => _ = claims.as_object_mut().unwrap().remove(name),
            value => claims[name] = value,
        }
        verify(&keys, &provider.token("ES256", "ec", &claims)).map(drop)
    };
    for (name, value, expected) in [
        ("aud", json!("sts.amazonaws.com"), Ok(())),
        ("aud", json!("another"), Err(InvalidIdentityToken)),
        ("aud", json!([]), Err(InvalidIdentityToken)),
        ("aud", Value::Null, Err(InvalidIdentityToken)),
        ("aud", json!(7), Err(InvalidIdentityToken)),
        ("exp", json!(NOW - 59), Ok(())),
        ("exp", json!(NOW - 61), Err(ExpiredIdentityToken)),
        ("exp", Value::Null, Err(InvalidIdentityToken)),
        ("exp", json!("never"), Err(InvalidIdentityToken)),
        ("nbf", json!(NOW + 299), Ok(())),
        ("nbf", json!(NOW + 301), Err(IdentityProviderRejectedClaim)),
        ("iat", json!(NOW + 61), Err(IdentityProviderRejectedClaim)),
        ("nbf", Value::Null, Ok(())),
        ("sub", Value::Null, Err(InvalidIdentityToken)),
        ("sub", json!(""), Err(InvalidIdentityToken)),
        ("iss", Value::Null, Err(InvalidIdentityToken)),
    ] {
        assert_eq!(with(name, value.clone()), expected, "{name} {value}");
    }
}

#[test]
fn jwks_without_signing_keys_is_rejected() {
    for text in ["", "{}", "[]", r#"{"keys": []}"#, r#"{"keys": [{"kty": "oct", "k": "AA"}]}"#, r#"{"keys": [{}]}"#] {
        Keys::parse(text.as_bytes()).unwrap_err();
    }
    let mut jwks = Provider::new().jwks();
    let key = jwks["keys"][1].clone();
    jwks["keys"] = Value::Array(vec![key; types::limits::KEYS_PER_PROVIDER + 1]);
    Keys::parse(jwks.to_string().as_bytes()).unwrap_err();
}

/// Flips each bit of a valid token, and also corrupts several places at once. Nothing may panic or be accepted.
#[test]
fn corrupted_tokens_are_rejected() {
    let provider = Provider::new();
    let keys = provider.keys();
    let token = provider.token("ES256", "ec", &claims());
    verify(&keys, &token).unwrap();
    let taken = |bytes: &[u8]| {
        let now = Timestamp::from_millis(NOW * 1_000);
        let parsed = Token::parse(bytes);
        parsed.and_then(|token| token.verify(&keys, &["sts.amazonaws.com".into()], now)).is_ok()
    };
    for bit in 0..token.len() * 8 {
        let mut damaged = token.clone().into_bytes();
        damaged[bit / 8] ^= 1 << (bit % 8);
        assert!(!taken(&damaged), "bit {bit}");
    }
    for length in 0..token.len() {
        assert!(!taken(&token.as_bytes()[..length]), "cut at {length}");
    }
    const FRAGMENTS: [&[u8]; 8] = [b".", b"..", b"{}", b"eyJ", b"\"", b"\xff", b"=", b"AAAA"];
    for _ in 0..3_000 {
        let random: [u8; 8] = key_service::random();
        let at = usize::from(u16::from_le_bytes([random[0], random[1]])) % token.len();
        let fragment = FRAGMENTS[usize::from(random[2]) % FRAGMENTS.len()];
        let mut damaged = token.clone().into_bytes();
        damaged.splice(at..(at + usize::from(random[3] % 8)).min(token.len()), fragment.iter().copied());
        assert!(damaged == token.as_bytes() || !taken(&damaged), "{random:?}");
    }
    // Corrupt the token's parts before encoding them.
    let parts: Vec<Vec<u8>> = token.split('.').map(|part| URL_SAFE_NO_PAD.decode(part).unwrap()).collect();
    for _ in 0..3_000 {
        let random: [u8; 4] = key_service::random();
        let mut parts = parts.clone();
        let part = &mut parts[usize::from(random[0]) % 3];
        let at = usize::from(random[1]) % part.len();
        if part[at] == random[2] {
            continue;
        }
        part[at] = random[2];
        let damaged = parts.iter().map(encoded).collect::<Vec<_>>().join(".");
        assert!(!taken(damaged.as_bytes()), "{random:?}");
    }
}

#[test]
fn pss_is_accepted_only_for_a_key_that_allows_it() {
    let provider = Provider::new();
    let header = json!({"alg": "PS256", "kid": "rsa"});
    let signed = format!("{}.{}", encoded(header.to_string()), encoded(claims().to_string()));
    let mut signature = vec![0; provider.rsa.public_modulus_len()];
    let padding = &aws_lc_rs::signature::RSA_PSS_SHA256;
    provider.rsa.sign(padding, &SystemRandom::new(), signed.as_bytes(), &mut signature).unwrap();
    let token = format!("{signed}.{}", encoded(signature));
    let for_pss = Keys::parse(provider.jwks().to_string().replace("RS256", "PS256").as_bytes()).unwrap();
    assert!(verify(&for_pss, &token).is_ok() && verify(&provider.keys(), &token).is_err());
    assert!(verify(&for_pss, &provider.token("PS256", "rsa", &claims())).is_err());
}
