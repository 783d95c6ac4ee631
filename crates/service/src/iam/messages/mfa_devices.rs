//! MFA devices.

use api::{Value, answers, filled};
use types::{Plaintext, Tag, Timestamp, UserName};

use super::UserDescription;

/// CreateVirtualMFADevice's answer: the only one that ever shows the seed.
#[derive(Debug)]
pub struct CreateVirtualMFADeviceOutput {
    /// The ARN.
    pub serial_number: String,
    /// Seed of the codes, in base 32.
    pub base32_string_seed: Plaintext,
    /// Seed as a QR code that telephones read.
    pub qr_code_png: Plaintext,
    /// Tags.
    pub tags: Vec<Tag>,
}

/// A device of a user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MfaDeviceDescription {
    /// The user.
    pub user_name: UserName,
    /// The device.
    pub serial_number: String,
    /// Time when the user got it.
    pub enable_date: Timestamp,
}

/// ListMFADevices' answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListMFADevicesOutput {
    /// One page.
    pub mfa_devices: Vec<MfaDeviceDescription>,
    /// Marker of the next page; absent on the last one.
    pub marker: Option<String>,
}

/// A device of the account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VirtualMfaDeviceDescription {
    /// The device.
    pub serial_number: String,
    /// User that has it.
    pub user: Option<UserDescription>,
    /// Time when the user got it.
    pub enable_date: Option<Timestamp>,
}

/// ListVirtualMFADevices' answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListVirtualMFADevicesOutput {
    /// One page.
    pub virtual_mfa_devices: Vec<VirtualMfaDeviceDescription>,
    /// Marker of the next page; absent on the last one.
    pub marker: Option<String>,
}

/// A device with its seed, as AWS tells it.
struct NewDevice<'a>(&'a CreateVirtualMFADeviceOutput);

answers! {
    CreateVirtualMFADeviceOutput: |output| {
        aws "VirtualMFADevice": NewDevice(output),
        ours "SerialNumber": output.serial_number,
        ours "Base32StringSeed": Value::SecretText(&output.base32_string_seed),
        ours "QRCodePNG": Value::SecretBlob(&output.qr_code_png),
        ours "Tags": output.tags,
    }
    NewDevice<'_>: |new| {
        "SerialNumber": new.0.serial_number,
        "Base32StringSeed": Value::SecretBlob(&new.0.base32_string_seed),
        "QRCodePNG": Value::SecretBlob(&new.0.qr_code_png),
        "Tags": filled(&new.0.tags),
    }
    MfaDeviceDescription: |device| {
        "UserName": device.user_name,
        "SerialNumber": device.serial_number,
        "EnableDate": device.enable_date,
    }
    ListMFADevicesOutput: |page| {
        "MFADevices": page.mfa_devices,
        aws "IsTruncated": page.marker.is_some(),
        "Marker": page.marker,
    }
    VirtualMfaDeviceDescription: |device| {
        "SerialNumber": device.serial_number,
        "User": device.user,
        "EnableDate": device.enable_date,
    }
    ListVirtualMFADevicesOutput: |page| {
        "VirtualMFADevices": page.virtual_mfa_devices,
        aws "IsTruncated": page.marker.is_some(),
        "Marker": page.marker,
    }
}
