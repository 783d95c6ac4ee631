//! Reads which key protects an encrypted systemd credential. See `src/shared/creds-util.c` in systemd.
//!
//! A credential is Base64 text. Its header has a 16-byte key type, four 32-bit sizes of which the third is the IV's, and
//! the IV. If a TPM is involved, a 64-bit PCR mask follows at the next multiple of 8. Integers are little-endian.

use ::health::Credential;
use anyhow::{Context, bail};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

const HOST_KEY: u128 = 0x5a1c_6a86_df9d_4096_b1d5_a65e_0862_f19a;
/// The TPM alone and with the host key, and the same two with a signed policy, which vendors renew with each update.
const TPM_KEYS: [u128; 4] = [
    0x0c7c_c07b_1176_4591_9c4b_0bea_08bc_20fe,
    0x93a8_9409_4874_4490_90ca_f2fc_93ca_b553,
    0xfaf7_eb93_41e3_412c_a1a4_36f9_5a29_362f,
    0xaf49_50a8_4913_4eb1_a738_4630_4ff3_0c05,
];
const IV_SIZE_OFFSET: usize = 24;
const IV_OFFSET: usize = 32;

pub(super) fn parse(text: &[u8], has_tpm: bool) -> anyhow::Result<Credential> {
    let digits: Vec<u8> = text.iter().copied().filter(|byte| !byte.is_ascii_whitespace()).collect();
    let bytes = STANDARD.decode(digits).ok().context("it is not an encrypted credential")?;
    match u128::from_be_bytes(field(&bytes, 0)?) {
        HOST_KEY => Ok(Credential::HostKey { has_tpm }),
        key_type if TPM_KEYS.contains(&key_type) => {
            let iv_size = u8::try_from(u32::from_le_bytes(field(&bytes, IV_SIZE_OFFSET)?));
            let iv_size = usize::from(iv_size.ok().context("its header is damaged")?);
            let mask = u64::from_le_bytes(field(&bytes, (IV_OFFSET + iv_size).next_multiple_of(8))?);
            Ok(Credential::Tpm { pcrs: (0..64_u8).filter(|pcr| mask & (1_u64 << pcr) != 0).collect() })
        }
        _ => bail!("this release does not know its key type"),
    }
}

fn field<const N: usize>(bytes: &[u8], offset: usize) -> anyhow::Result<[u8; N]> {
    bytes.get(offset..).and_then(<[u8]>::first_chunk).copied().context("its header is truncated")
}

#[cfg(test)]
mod tests {
    use super::*;

    // The first 60 bytes of credentials from systemd 252.
    const HOST: &str = "Whxqht+dQJax1aZeCGLxmiAAAAABAAAADAAAABAAAAA/fP3WW5CrUMMeRMwAAAAAVOraH67Q+PCseQUh";
    const PCR_7: &str = "k6iUCUh0RJCQyvL8k8q1UyAAAAABAAAADAAAABAAAAA/KVU8+4v1nr+wfP0AAAAAgAAAAAAAAAALACMA";
    const PCR_23: &str = "k6iUCUh0RJCQyvL8k8q1UyAAAAABAAAADAAAABAAAABsDtbhPBlhH85e4H8AAAAAAACAAAAAAAALACMA";

    #[test]
    fn real_headers_name_their_key_and_pcrs() {
        assert_eq!(parse(HOST.as_bytes(), true).unwrap(), Credential::HostKey { has_tpm: true });
        assert_eq!(parse(PCR_7.as_bytes(), true).unwrap(), Credential::Tpm { pcrs: vec![7] });
        assert_eq!(parse(PCR_23.as_bytes(), true).unwrap(), Credential::Tpm { pcrs: vec![23] });
    }

    #[test]
    fn anything_else_is_an_error() {
        let huge_iv = [&TPM_KEYS[0].to_be_bytes()[..], &[0xff; 64]].concat();
        for (text, cause) in [
            (String::new(), "truncated"),
            (PCR_7[..60].to_owned(), "truncated"),
            ("not Base64!".to_owned(), "not an encrypted credential"),
            ("a5".repeat(32), "key type"),
            (STANDARD.encode(huge_iv), "damaged"),
        ] {
            let error = parse(text.as_bytes(), true).unwrap_err().to_string();
            assert!(error.contains(cause), "{text}: {error}");
        }
    }
}
