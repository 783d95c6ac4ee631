//! An authenticator app.

use std::time::{SystemTime, UNIX_EPOCH};

use aws_lc_rs::hmac;
use client::sessions::{CreateVirtualMfaDeviceRequest, EnableMfaDeviceRequest};
use testkit::Cluster;

/// A virtual MFA device.
#[derive(Clone)]
pub(crate) struct Device {
    pub(crate) serial: String,
    pub(crate) seed: Vec<u8>,
}

impl Device {
    /// Creates a device with the user's name, and enables it for them.
    pub(crate) async fn enable(cluster: &Cluster, user: &str) -> Self {
        let devices = cluster.client().unwrap().mfa_devices();
        let request = CreateVirtualMfaDeviceRequest { virtual_mfa_device_name: user.to_owned(), ..Default::default() };
        let created = devices.create_virtual_mfa_device(request).await.unwrap();
        let device =
            Self { serial: created.serial_number.clone(), seed: base32(created.base32_string_seed.as_bytes()) };
        let step = Self::step();
        let request = EnableMfaDeviceRequest {
            user_name: user.to_owned(),
            serial_number: device.serial.clone(),
            authentication_code1: device.code_at(step - 1),
            authentication_code2: device.code_at(step),
        };
        devices.enable_mfa_device(request).await.unwrap();
        device
    }

    /// Returns the current 30-second TOTP step.
    pub(crate) fn step() -> u64 {
        SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs() / 30
    }

    /// Computes the RFC 6238 code for a step.
    pub(crate) fn code_at(&self, step: u64) -> String {
        let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, &self.seed), &step.to_be_bytes());
        let offset = usize::from(tag.as_ref()[19] & 15);
        let number = u32::from_be_bytes(tag.as_ref()[offset..offset + 4].try_into().unwrap());
        format!("{:06}", (number & 0x7fff_ffff) % 1_000_000)
    }

    /// Returns a code other than the ones that were used to enable the device.
    pub(crate) fn code(&self) -> String {
        self.code_at(Self::step() + 1)
    }
}

/// Decodes RFC 4648 base 32 whose length is a multiple of eight.
pub(crate) fn base32(text: &[u8]) -> Vec<u8> {
    let digit = |letter: &u8| u64::from(if letter.is_ascii_digit() { letter - b'2' + 26 } else { letter - b'A' });
    let block = |letters: &[u8]| letters.iter().fold(0, |bits, letter| bits << 5 | digit(letter)).to_be_bytes();
    text.chunks(8).flat_map(|letters| block(letters).into_iter().skip(3)).collect()
}
