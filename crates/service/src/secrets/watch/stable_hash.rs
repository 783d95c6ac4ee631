//! The hash of the principal in a history ID.
//!
//! Clients resume watches on other nodes and across upgrades, so the value must not depend on the build. The standard
//! library does not guarantee that for `DefaultHasher`. Release 0.2.0 uses that hasher, so this module computes the
//! same value: SipHash-1-3 with an all-zero key, over the text followed by `0xff`. The hash is not a security boundary.

pub(super) fn stable_hash(text: &str) -> u64 {
    let message = [text.as_bytes(), &[0xff]].concat();
    let (words, tail) = message.as_chunks::<8>();
    let mut last = [0; 8];
    last[..tail.len()].copy_from_slice(tail);
    last[7] = message.len().to_le_bytes()[0];

    let mut state = [*b"somepseu", *b"dorandom", *b"lygenera", *b"tedbytes"].map(u64::from_be_bytes);
    for word in words.iter().copied().chain([last]).map(u64::from_le_bytes) {
        state[3] ^= word;
        sip_round(&mut state);
        state[0] ^= word;
    }
    state[2] ^= 0xff;
    for _ in 0..3 {
        sip_round(&mut state);
    }
    state[0] ^ state[1] ^ state[2] ^ state[3]
}

fn sip_round(state: &mut [u64; 4]) {
    for (sum, mixed, bits) in [(0, 1, 13), (2, 3, 16), (0, 3, 21), (2, 1, 17)] {
        state[sum] = state[sum].wrapping_add(state[mixed]);
        state[mixed] = state[mixed].rotate_left(bits) ^ state[sum];
        if mixed == 1 {
            state[sum] = state[sum].rotate_left(32);
        }
    }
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
