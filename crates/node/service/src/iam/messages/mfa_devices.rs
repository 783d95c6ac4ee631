//! Response types for MFA devices.

use api::{Value, omit_if_empty, responses};
use types::{Plaintext, Tag, Timestamp, UserName};

use super::UserDescription;

/// The only response that ever contains the seed.
#[derive(Debug)]
pub struct CreateVirtualMFADeviceOutput {
    /// The device's ARN.
    pub serial_number: String,
    /// The TOTP seed, in base32.
    pub base32_string_seed: Plaintext,
    /// The seed as a QR code for authenticator apps.
    pub qr_code_png: Plaintext,
    pub tags: Vec<Tag>,
}

/// An MFA device assigned to a user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MfaDeviceDescription {
    pub user_name: UserName,
    pub serial_number: String,
    pub enable_date: Timestamp,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListMFADevicesOutput {
    pub mfa_devices: Vec<MfaDeviceDescription>,
    pub marker: Option<String>,
}

/// A virtual MFA device in the account, assigned or not.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VirtualMfaDeviceDescription {
    pub serial_number: String,
    /// The user that the device is assigned to.
    pub user: Option<UserDescription>,
    pub enable_date: Option<Timestamp>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListVirtualMFADevicesOutput {
    pub virtual_mfa_devices: Vec<VirtualMfaDeviceDescription>,
    pub marker: Option<String>,
}

/// A new device and its seed, in AWS's wire format.
struct NewDevice<'a>(&'a CreateVirtualMFADeviceOutput);

responses! {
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
        "Tags": omit_if_empty(&new.0.tags),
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
