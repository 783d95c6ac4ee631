//! The supported KMS key specs, with their usages and algorithms. Names are spelled as in AWS KMS.

use std::fmt;

macro_rules! named {
    ($($(#[$doc:meta])* $type:ident { $($variant:ident = $name:literal,)+ })+) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum $type {
            $($variant,)+
        }

        impl $type {
            pub const ALL: &'static [Self] = &[$(Self::$variant,)+];

            /// Returns the name used in the API.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)+ }
            }

            /// The inverse of [`Self::name`].
            pub fn parse(name: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|known| known.name() == name)
            }
        }

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(self.name())
            }
        }
    )+};
}

/// The type of a key's material. It is fixed when the key is created.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum KeySpec {
    /// A key for encryption.
    Symmetric,
    Signing(SigningSpec),
    Hmac(HmacSpec),
}

named! {
    /// The operations that a key supports. Each spec has exactly one usage.
    KeyUsage {
        EncryptDecrypt = "ENCRYPT_DECRYPT",
        SignVerify = "SIGN_VERIFY",
        GenerateVerifyMac = "GENERATE_VERIFY_MAC",
    }

    /// The curve or modulus size of a key pair.
    SigningSpec {
        P256 = "ECC_NIST_P256",
        P384 = "ECC_NIST_P384",
        P521 = "ECC_NIST_P521",
        Secp256k1 = "ECC_SECG_P256K1",
        Ed25519 = "ECC_NIST_EDWARDS25519",
        Rsa2048 = "RSA_2048",
        Rsa3072 = "RSA_3072",
        Rsa4096 = "RSA_4096",
    }

    /// The size of an HMAC key, which is also that of its SHA-2 hash function.
    HmacSpec {
        Sha224 = "HMAC_224",
        Sha256 = "HMAC_256",
        Sha384 = "HMAC_384",
        Sha512 = "HMAC_512",
    }

    /// A signature scheme with its hash function.
    SigningAlgorithm {
        RsaPssSha256 = "RSASSA_PSS_SHA_256",
        RsaPssSha384 = "RSASSA_PSS_SHA_384",
        RsaPssSha512 = "RSASSA_PSS_SHA_512",
        RsaPkcs1Sha256 = "RSASSA_PKCS1_V1_5_SHA_256",
        RsaPkcs1Sha384 = "RSASSA_PKCS1_V1_5_SHA_384",
        RsaPkcs1Sha512 = "RSASSA_PKCS1_V1_5_SHA_512",
        EcdsaSha256 = "ECDSA_SHA_256",
        EcdsaSha384 = "ECDSA_SHA_384",
        EcdsaSha512 = "ECDSA_SHA_512",
        Ed25519 = "ED25519_SHA_512",
    }

    /// Whether a message to sign has already been hashed.
    MessageType {
        Raw = "RAW",
        Digest = "DIGEST",
    }
}

impl KeySpec {
    pub const ALL: &'static [Self] = &[
        Self::Symmetric,
        Self::Signing(SigningSpec::P256),
        Self::Signing(SigningSpec::P384),
        Self::Signing(SigningSpec::P521),
        Self::Signing(SigningSpec::Secp256k1),
        Self::Signing(SigningSpec::Ed25519),
        Self::Signing(SigningSpec::Rsa2048),
        Self::Signing(SigningSpec::Rsa3072),
        Self::Signing(SigningSpec::Rsa4096),
        Self::Hmac(HmacSpec::Sha224),
        Self::Hmac(HmacSpec::Sha256),
        Self::Hmac(HmacSpec::Sha384),
        Self::Hmac(HmacSpec::Sha512),
    ];

    /// Returns the name used in the API. Stored keys contain it too.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Symmetric => "SYMMETRIC_DEFAULT",
            Self::Signing(spec) => spec.name(),
            Self::Hmac(spec) => spec.name(),
        }
    }

    /// The inverse of [`Self::name`].
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|known| known.name() == name)
    }

    pub const fn usage(self) -> KeyUsage {
        match self {
            Self::Symmetric => KeyUsage::EncryptDecrypt,
            Self::Signing(_) => KeyUsage::SignVerify,
            Self::Hmac(_) => KeyUsage::GenerateVerifyMac,
        }
    }
}

impl fmt::Display for KeySpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl SigningSpec {
    /// Returns the algorithms in AWS's order. Clients such as cosign use the first.
    pub const fn algorithms(self) -> &'static [SigningAlgorithm] {
        use SigningAlgorithm as A;
        match self {
            Self::P256 | Self::Secp256k1 => &[A::EcdsaSha256],
            Self::P384 => &[A::EcdsaSha384],
            Self::P521 => &[A::EcdsaSha512],
            Self::Ed25519 => &[A::Ed25519],
            Self::Rsa2048 | Self::Rsa3072 | Self::Rsa4096 => &[
                A::RsaPkcs1Sha256,
                A::RsaPkcs1Sha384,
                A::RsaPkcs1Sha512,
                A::RsaPssSha256,
                A::RsaPssSha384,
                A::RsaPssSha512,
            ],
        }
    }

    pub const fn is_rsa(self) -> bool {
        matches!(self, Self::Rsa2048 | Self::Rsa3072 | Self::Rsa4096)
    }
}

impl HmacSpec {
    /// Returns the name of the key's only MAC algorithm.
    pub const fn algorithm(self) -> &'static str {
        match self {
            Self::Sha224 => "HMAC_SHA_224",
            Self::Sha256 => "HMAC_SHA_256",
            Self::Sha384 => "HMAC_SHA_384",
            Self::Sha512 => "HMAC_SHA_512",
        }
    }
}

impl SigningAlgorithm {
    /// Returns the length of the SHA-2 digest that is signed, or `None` for Ed25519, which signs the message itself.
    pub const fn digest_bytes(self) -> Option<usize> {
        match self {
            Self::RsaPssSha256 | Self::RsaPkcs1Sha256 | Self::EcdsaSha256 => Some(32),
            Self::RsaPssSha384 | Self::RsaPkcs1Sha384 | Self::EcdsaSha384 => Some(48),
            Self::RsaPssSha512 | Self::RsaPkcs1Sha512 | Self::EcdsaSha512 => Some(64),
            Self::Ed25519 => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_spec_is_parsed_from_its_name() {
        let signing = SigningSpec::ALL.iter().copied().map(KeySpec::Signing);
        for spec in signing.chain(HmacSpec::ALL.iter().copied().map(KeySpec::Hmac)).chain([KeySpec::Symmetric]) {
            assert_eq!(KeySpec::parse(spec.name()), Some(spec));
        }
        assert_eq!(KeySpec::parse("SM2"), None);
    }
}
