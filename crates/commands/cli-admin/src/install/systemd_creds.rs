//! Encrypts and decrypts the keyfile with `systemd-creds`.
//!
//! Its defaults do not suit a keyfile. It silently skips a TPM that it cannot use, and it binds to PCR 7, which every
//! update of the Secure Boot databases changes.

use std::io::Write;
use std::process::{Command, Stdio};

use anyhow::{Context, ensure};
use health::Credential;
use platform::hardening::{has_tpm, is_pcr_extended};
use server::PROTECTED_KEYFILE;
use zeroize::Zeroizing;

const TPM_REMEDY: &str = "this machine has a TPM, but systemd cannot use it. Install its TPM libraries, with `apt install \
                          libtss2-esys-3.0.2-0 libtss2-rc0 libtss2-tcti-device0` or `dnf install tpm2-tss`, and check \
                          `systemd-creds has-tpm2`. Otherwise, pass a directory on another device to --protect-keyfile";

/// Returns a credential that has been decrypted once. If the machine has a TPM, this either uses it or fails.
pub(super) fn encrypt(key: &[u8]) -> anyhow::Result<Vec<u8>> {
    let machine = Machine { has_tpm: has_tpm(), is_application_pcr_used: is_pcr_extended(Credential::APPLICATION_PCR) };
    machine.encrypt(key, &run)
}

pub(super) fn decrypt(credential: &[u8]) -> anyhow::Result<Zeroizing<Vec<u8>>> {
    run("decrypt", &[], credential)
}

/// Runs `systemd-creds` with a verb, options and input.
type Run<'a> = &'a dyn Fn(&str, &[&str], &[u8]) -> anyhow::Result<Zeroizing<Vec<u8>>>;

struct Machine {
    has_tpm: bool,
    is_application_pcr_used: bool,
}

impl Machine {
    fn encrypt(&self, key: &[u8], run: Run<'_>) -> anyhow::Result<Vec<u8>> {
        if !self.has_tpm {
            return round_trip(key, &["--with-key=host"], run);
        }
        let bound_to = |pcrs: &str| round_trip(key, &["--with-key=host+tpm2", &format!("--tpm2-pcrs={pcrs}")], run);
        if let Ok(credential) = bound_to("") {
            return Ok(credential);
        }
        // systemd 252 cannot decrypt a credential that is bound to no PCR, so choose one that stays zero.
        let pcr = Credential::APPLICATION_PCR;
        let credential = bound_to(&pcr.to_string()).context(TPM_REMEDY)?;
        ensure!(
            !self.is_application_pcr_used,
            "this release of systemd must bind the keyfile to PCR {pcr} of the TPM, which another program uses, so the \
             node might not start again. Upgrade systemd, or pass a directory on another device to --protect-keyfile"
        );
        Ok(credential)
    }
}

fn round_trip(key: &[u8], options: &[&str], run: Run<'_>) -> anyhow::Result<Vec<u8>> {
    let credential = run("encrypt", options, key)?;
    let decrypted = run("decrypt", &[], &credential)?;
    ensure!(*decrypted == key, "`systemd-creds decrypt` did not return the key that was encrypted");
    Ok(credential.to_vec())
}

fn run(verb: &str, options: &[&str], input: &[u8]) -> anyhow::Result<Zeroizing<Vec<u8>>> {
    let mut command = Command::new("systemd-creds");
    command.args([verb, "--name", PROTECTED_KEYFILE]).args(options).args(["-", "-"]);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().context("cannot run systemd-creds")?;
    // If the program exits early, its own error explains more than the broken pipe.
    let written = child.stdin.take().context("systemd-creds has no stdin")?.write_all(input);
    let output = child.wait_with_output()?;
    let result = Zeroizing::new(output.stdout);
    ensure!(
        output.status.success(),
        "`systemd-creds {verb}` failed: {}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    written?;
    Ok(result)
}

#[cfg(test)]
mod tests {
    use anyhow::bail;

    use super::*;

    const KEY: &[u8] = b"key";
    const WITH_TPM: Machine = Machine { has_tpm: true, is_application_pcr_used: false };

    /// Uses a mock whose credentials are its options, and that cannot decrypt those that `is_broken` selects.
    fn encrypt_on(machine: &Machine, is_broken: fn(&str) -> bool) -> anyhow::Result<String> {
        let credential = machine.encrypt(KEY, &|verb, options, input| match verb {
            "encrypt" => Ok(options.join(" ").into_bytes().into()),
            _ if is_broken(str::from_utf8(input)?) => bail!("cannot decrypt"),
            _ => Ok(KEY.to_vec().into()),
        })?;
        Ok(String::from_utf8(credential)?)
    }

    #[test]
    fn tpm_is_required_and_bound_to_no_pcr() {
        assert_eq!(encrypt_on(&WITH_TPM, |_| false).unwrap(), "--with-key=host+tpm2 --tpm2-pcrs=");
    }

    #[test]
    fn systemd_252_gets_the_application_pcr_unless_it_is_used() {
        let needs_a_pcr: fn(&str) -> bool = |options| options.ends_with("--tpm2-pcrs=");
        assert_eq!(encrypt_on(&WITH_TPM, needs_a_pcr).unwrap(), "--with-key=host+tpm2 --tpm2-pcrs=23");

        let error = encrypt_on(&Machine { is_application_pcr_used: true, ..WITH_TPM }, needs_a_pcr).unwrap_err();
        assert!(error.to_string().contains("another program uses"), "{error}");
    }

    #[test]
    fn unusable_tpm_is_never_skipped() {
        let error = encrypt_on(&WITH_TPM, |options| options.contains("tpm2")).unwrap_err();
        assert_eq!(error.to_string(), TPM_REMEDY);
    }

    #[test]
    fn host_key_is_tested_too() {
        let machine = Machine { has_tpm: false, ..WITH_TPM };
        assert_eq!(encrypt_on(&machine, |_| false).unwrap(), "--with-key=host");
        assert_eq!(encrypt_on(&machine, |_| true).unwrap_err().to_string(), "cannot decrypt");
    }
}
