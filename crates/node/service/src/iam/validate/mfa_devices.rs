//! Parsing of IAM MFA device operations.

use std::fmt;
use std::sync::Arc;

use types::{ApiError, ErrorCode, Namespace, Plaintext, Tag};

use super::target::{Entity, IdentityRequest};
use super::users::{take_user, take_user_or_caller, user, user_or_caller};
use super::{Constraints, Page, path, tags, take_name, take_page, take_path};
use crate::iam::messages::{
    CreateVirtualMFADeviceInput, DeactivateMFADeviceInput, DeleteVirtualMFADeviceInput, EnableMFADeviceInput,
    ListMFADeviceTagsInput, ListMFADevicesInput, ListVirtualMFADevicesInput, ResyncMFADeviceInput, TagMFADeviceInput,
    UntagMFADeviceInput,
};
use crate::sts::mfa::generate_seed;
use crate::sts::validate::{SERIAL, SERIAL_CHARS, take_digits};

/// The allowed length of a device name, limited so that its ARN fits.
const NAME_CHARS: std::ops::RangeInclusive<usize> = 1..=128;

pub(crate) struct NewMfaDeviceParams {
    pub(crate) name: String,
    pub(crate) serial: Arc<str>,
    pub(crate) seed: Plaintext,
    pub(crate) tags: Vec<Tag>,
}

impl fmt::Debug for NewMfaDeviceParams {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("NewMfaDeviceParams")
    }
}

/// A device and two consecutive codes from it.
pub(crate) struct TwoCodes {
    pub(crate) serial: Arc<str>,
    pub(crate) first: u32,
    pub(crate) second: u32,
}

impl fmt::Debug for TwoCodes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TwoCodes")
    }
}

/// A device's serial number.
#[derive(Debug)]
pub(crate) struct MfaDeviceSerial(pub(crate) Arc<str>);

/// The parameters of ListVirtualMFADevices.
#[derive(Debug)]
pub(crate) struct ListMfaDevicesParams {
    pub(crate) page: Page,
    /// If set, lists only assigned devices (`true`) or only unassigned ones (`false`).
    pub(crate) assigned: Option<bool>,
}

pub(crate) fn no_such_device(serial: &str) -> ApiError {
    ApiError::new(ErrorCode::NoSuchEntity, format!("MFA Device with serial number {serial} does not exist."))
}

pub(crate) fn create_virtual_mfa_device(
    input: CreateVirtualMFADeviceInput,
    namespace: &Namespace,
) -> Result<IdentityRequest<NewMfaDeviceParams>, ApiError> {
    let mut constraints = Constraints::default();
    take_path(&mut constraints, "path", input.path.as_ref());
    let name = take_name(&mut constraints, "virtualMFADeviceName", input.virtual_mfa_device_name, NAME_CHARS);
    let tags = tags::take(&mut constraints, Some(input.tags.unwrap_or_default()));
    constraints.finish()?;
    tags::check(&tags)?;
    let serial = format!("arn:aws:iam::{}:mfa{}{name}", namespace.account, path(input.path.as_ref())?);
    if !SERIAL_CHARS.contains(&serial.len()) {
        return Err(ApiError::new(
            ErrorCode::InvalidInput,
            "The combined path and name of the device are too long. The device's ARN can have at most 256 characters.",
        ));
    }
    let params = NewMfaDeviceParams { name, serial: serial.as_str().into(), seed: generate_seed(), tags };
    Ok(IdentityRequest::new(Entity::MfaDevice(serial), params))
}

pub(crate) fn delete_virtual_mfa_device(
    input: DeleteVirtualMFADeviceInput,
    _: &Namespace,
) -> Result<IdentityRequest<MfaDeviceSerial>, ApiError> {
    let mut constraints = Constraints::default();
    let serial = take_serial(&mut constraints, input.serial_number);
    constraints.finish()?;
    Ok(IdentityRequest::new(Entity::MfaDevice(serial.clone()), MfaDeviceSerial(serial.into())))
}

pub(crate) fn enable_mfa_device(
    input: EnableMFADeviceInput,
    _: &Namespace,
) -> Result<IdentityRequest<TwoCodes>, ApiError> {
    two_codes(input.user_name, input.serial_number, input.authentication_code1, input.authentication_code2)
}

pub(crate) fn resync_mfa_device(
    input: ResyncMFADeviceInput,
    _: &Namespace,
) -> Result<IdentityRequest<TwoCodes>, ApiError> {
    two_codes(input.user_name, input.serial_number, input.authentication_code1, input.authentication_code2)
}

fn two_codes(
    name: Option<String>,
    serial: Option<String>,
    first: Option<Plaintext>,
    second: Option<Plaintext>,
) -> Result<IdentityRequest<TwoCodes>, ApiError> {
    let mut constraints = Constraints::default();
    let name = take_user(&mut constraints, name);
    let serial = take_serial(&mut constraints, serial).into();
    let first = take_digits(&mut constraints, "authenticationCode1", first.as_ref());
    let second = take_digits(&mut constraints, "authenticationCode2", second.as_ref());
    constraints.finish()?;
    Ok(IdentityRequest::new(user(&name)?, TwoCodes { serial, first, second }))
}

pub(crate) fn deactivate_mfa_device(
    input: DeactivateMFADeviceInput,
    _: &Namespace,
) -> Result<IdentityRequest<MfaDeviceSerial>, ApiError> {
    let mut constraints = Constraints::default();
    let name = take_user_or_caller(&mut constraints, input.user_name);
    let serial = take_serial(&mut constraints, input.serial_number);
    constraints.finish()?;
    Ok(IdentityRequest::new(user_or_caller(name)?, MfaDeviceSerial(serial.into())))
}

pub(crate) fn list_mfa_devices(input: ListMFADevicesInput, _: &Namespace) -> Result<IdentityRequest<Page>, ApiError> {
    let mut constraints = Constraints::default();
    let name = take_user_or_caller(&mut constraints, input.user_name);
    let page = take_page(&mut constraints, input.max_items, input.marker);
    constraints.finish()?;
    Ok(IdentityRequest::new(user_or_caller(name)?, page))
}

pub(crate) fn list_virtual_mfa_devices(
    input: ListVirtualMFADevicesInput,
    _: &Namespace,
) -> Result<IdentityRequest<ListMfaDevicesParams>, ApiError> {
    let mut constraints = Constraints::default();
    let known = [("Assigned", Some(true)), ("Unassigned", Some(false)), ("Any", None)];
    let assigned = constraints.one_of("assignmentStatus", input.assignment_status.as_deref(), &known);
    let page = take_page(&mut constraints, input.max_items, input.marker);
    constraints.finish()?;
    Ok(IdentityRequest::new(Entity::Account, ListMfaDevicesParams { page, assigned: assigned.flatten() }))
}

pub(crate) fn tag_mfa_device(input: TagMFADeviceInput, _: &Namespace) -> Result<IdentityRequest<Vec<Tag>>, ApiError> {
    let request = device_request(input.serial_number, |constraints| tags::take(constraints, input.tags))?;
    tags::check(&request)?;
    Ok(request)
}

pub(crate) fn untag_mfa_device(
    input: UntagMFADeviceInput,
    _: &Namespace,
) -> Result<IdentityRequest<Vec<Arc<str>>>, ApiError> {
    device_request(input.serial_number, |constraints| tags::take_keys(constraints, input.tag_keys))
}

pub(crate) fn list_mfa_device_tags(
    input: ListMFADeviceTagsInput,
    _: &Namespace,
) -> Result<IdentityRequest<Page>, ApiError> {
    device_request(input.serial_number, |constraints| take_page(constraints, input.max_items, input.marker))
}

/// Parses a request that targets a device.
fn device_request<T>(
    serial: Option<String>,
    take: impl FnOnce(&mut Constraints) -> T,
) -> Result<IdentityRequest<T>, ApiError> {
    let mut constraints = Constraints::default();
    let serial = take_serial(&mut constraints, serial);
    let params = take(&mut constraints);
    constraints.finish()?;
    Ok(IdentityRequest::new(Entity::MfaDevice(serial), params))
}

fn take_serial(constraints: &mut Constraints, given: Option<String>) -> String {
    let serial = constraints.required("serialNumber", given, SERIAL_CHARS);
    constraints.pattern("serialNumber", &serial, &SERIAL);
    serial
}
