//! The hash of the principal in a history ID.
//!
//! Clients resume watches on other nodes and across upgrades, so the value must not depend on the build. The standard
//! library does not guarantee that for `DefaultHasher`. Release 0.2.0 uses that hasher, so this module computes the
//! same value: SipHash-1-3 with an all-zero key, over the text followed by `0xff`. The hash is not a security boundary.

use siphasher::sip::SipHasher13;

pub(super) fn stable_hash(text: &str) -> u64 {
    SipHasher13::new().hash(&[text.as_bytes(), &[0xff]].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hash_values_never_change() {
        assert_eq!(stable_hash(""), 0x3040_6ea5_23c5_3def);
        assert_eq!(stable_hash("1234567"), 0xb9a4_f30e_757f_e044);
        assert_eq!(stable_hash("arn:aws:iam::123456789012:root"), 0xe306_d23d_da4a_44c4);
        assert_eq!(stable_hash("arn:aws:iam::123456789012:role/app"), 0x7540_4b13_c250_8680);
    }
}
