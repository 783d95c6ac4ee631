//! IAM operations on virtual MFA devices.
//!
//! The node that handles the create request generates and encrypts the seed. The seed is returned only once.

use std::sync::Arc;

use state::{Applied, IdentityChange, IdentityRefusal, MfaChange, MfaDevice, NewMfaDevice};
use types::{ApiError, ErrorCode, Plaintext, Tag, UniqueId};

use super::errors::refusal;
use super::messages::{
    CreateVirtualMFADeviceInput, CreateVirtualMFADeviceOutput, DeactivateMFADeviceInput, DeleteVirtualMFADeviceInput,
    EnableMFADeviceInput, ListMFADeviceTagsInput, ListMFADevicesInput, ListMFADevicesOutput, ListTagsOutput,
    ListVirtualMFADevicesInput, ListVirtualMFADevicesOutput, MfaDeviceDescription, ResyncMFADeviceInput,
    TagMFADeviceInput, UntagMFADeviceInput, VirtualMfaDeviceDescription,
};
use super::pagination::{Listing, page, page_from};
use super::validate::{
    Entity, IdentityRequest, ListMfaDevicesParams, MfaDeviceSerial, NewMfaDeviceParams, Page, TwoCodes,
    create_virtual_mfa_device, deactivate_mfa_device, delete_virtual_mfa_device, enable_mfa_device,
    list_mfa_device_tags, list_mfa_devices, list_virtual_mfa_devices, no_such_device, resync_mfa_device,
    tag_mfa_device, untag_mfa_device,
};
use super::{change, describe, id_of, qr_code, tags};
use crate::pipeline::authorize::{Action, Authorized};
use crate::pipeline::macros::{changes, use_case};
use crate::pipeline::{Plan, Read, RequestContext, Write};
use crate::sts::mfa;

const NOT_CONSECUTIVE: &str = "Authentication code for device is not valid.";

use_case! {
    /// Creates an unassigned MFA device.
    CreateVirtualMFADevice(CreateVirtualMFADeviceInput => IdentityRequest<NewMfaDeviceParams>)
        -> CreateVirtualMFADeviceOutput = create_virtual_mfa_device;
    /// Lists the MFA devices of a user, by default the caller.
    ListMFADevices(ListMFADevicesInput => IdentityRequest<Page>) -> ListMFADevicesOutput = list_mfa_devices;
    /// Lists the MFA devices in the account.
    ListVirtualMFADevices(ListVirtualMFADevicesInput => IdentityRequest<ListMfaDevicesParams>)
        -> ListVirtualMFADevicesOutput = list_virtual_mfa_devices;
    ListMFADeviceTags(ListMFADeviceTagsInput => IdentityRequest<Page>) -> ListTagsOutput = list_mfa_device_tags;
}

changes! {
    type Change = IdentityChange;

    /// Deletes an unassigned MFA device.
    DeleteVirtualMFADevice(DeleteVirtualMFADeviceInput => IdentityRequest<MfaDeviceSerial>) -> ()
        = delete_virtual_mfa_device, change = |request, ctx| {
            device(&request.0, ctx).map(|device| IdentityChange::DeleteMfaDevice(device.serial.clone()))
        };
    /// Assigns an MFA device to a user. Requires two consecutive codes.
    EnableMFADevice(EnableMFADeviceInput => IdentityRequest<TwoCodes>) -> () = enable_mfa_device,
        change = |request, ctx| {
            let user = id_of(&request.entity, ctx)?;
            let device = device(&request.serial, ctx)?;
            if device.enabled.is_some() {
                // Check this before the codes, so that the caller cannot probe the codes of an assigned device.
                return Err(refusal(IdentityRefusal::MfaDeviceInUse, &request.entity));
            }
            let (drift, step) = verify_consecutive_codes(device, request, ctx)?;
            Ok(device_change(device, MfaChange::Enable { user, drift, step }))
        };
    /// Unassigns an MFA device from its user.
    DeactivateMFADevice(DeactivateMFADeviceInput => IdentityRequest<MfaDeviceSerial>) -> () = deactivate_mfa_device,
        change = |request, ctx| {
            let user = id_of(&request.entity, ctx)?;
            Ok(device_change(device_of(user, &request.0, ctx)?, MfaChange::Deactivate))
        };
    TagMFADevice(TagMFADeviceInput => IdentityRequest<Vec<Tag>>) -> () = tag_mfa_device, change = |request, ctx| {
        let device = subject(&request.entity, ctx)?;
        let stays = |known: &&Tag| !request.iter().any(|tag| tag.key.eq_ignore_ascii_case(&known.key));
        let tags = device.tags.iter().filter(stays).chain(&***request).cloned().collect();
        Ok(IdentityChange::TagMfaDevice { serial: device.serial.clone(), tags })
    };
    UntagMFADevice(UntagMFADeviceInput => IdentityRequest<Vec<Arc<str>>>) -> () = untag_mfa_device,
        change = |request, ctx| {
            let device = subject(&request.entity, ctx)?;
            let stays = |known: &&Tag| !request.iter().any(|key| key.eq_ignore_ascii_case(&known.key));
            let tags = device.tags.iter().filter(stays).cloned().collect();
            Ok(IdentityChange::TagMfaDevice { serial: device.serial.clone(), tags })
        };
    /// Resynchronizes with the clock of an MFA device.
    ResyncMFADevice(ResyncMFADeviceInput => IdentityRequest<TwoCodes>) -> () = resync_mfa_device,
        change = |request, ctx| {
            let device = device_of(id_of(&request.entity, ctx)?, &request.serial, ctx)?;
            let (drift, step) = verify_consecutive_codes(device, request, ctx)?;
            Ok(device_change(device, MfaChange::Resync { drift, step }))
        };
}

/// Returns the MFA device for a request whose target entity is the device itself.
fn subject<'v>(entity: &Entity, ctx: &'v RequestContext<'_>) -> Result<&'v Arc<MfaDevice>, ApiError> {
    let Entity::MfaDevice(serial) = entity else { return Err(ErrorCode::InternalService.into()) };
    device(serial, ctx)
}

fn device<'v>(serial: &str, ctx: &'v RequestContext<'_>) -> Result<&'v Arc<MfaDevice>, ApiError> {
    let device = ctx.state().mfa_device(serial).filter(|device| device.account == ctx.namespace.account);
    device.ok_or_else(|| no_such_device(serial))
}

fn device_of<'v>(user: UniqueId, serial: &str, ctx: &'v RequestContext<'_>) -> Result<&'v Arc<MfaDevice>, ApiError> {
    let is_of = |device: &&Arc<MfaDevice>| device.enabled.is_some_and(|enabled| enabled.user == user);
    let text = "MFA Device invalid for user.";
    device(serial, ctx).ok().filter(is_of).ok_or_else(|| ApiError::new(ErrorCode::NoSuchEntity, text))
}

fn verify_consecutive_codes(
    device: &MfaDevice,
    codes: &TwoCodes,
    ctx: &RequestContext<'_>,
) -> Result<(i64, u64), ApiError> {
    let followed = mfa::Codes::of(device, ctx.barrier)?.resync(codes.first, codes.second, ctx.clock.now());
    followed.ok_or_else(|| ApiError::new(ErrorCode::InvalidAuthenticationCode, NOT_CONSECUTIVE))
}

fn device_change(device: &MfaDevice, change: MfaChange) -> IdentityChange {
    IdentityChange::ChangeMfaDevice { serial: device.serial.clone(), change }
}

impl Write for CreateVirtualMFADevice {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let seed = mfa::seal_seed(ctx.barrier, &request.serial, &request.seed);
        let new = NewMfaDevice { serial: request.serial.clone(), seed, tags: request.tags.clone() };
        Ok(change(ctx, IdentityChange::CreateMfaDevice(new)))
    }

    fn output(_: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        let base32 = mfa::base32(&request.seed);
        let address = qr_code::otpauth_uri(&request.name, ctx.namespace.account, &base32);
        Some(CreateVirtualMFADeviceOutput {
            serial_number: request.serial.as_ref().to_owned(),
            // The QR code is optional: the user can type the seed instead.
            qr_code_png: qr_code::png(&address).unwrap_or_else(|_| Plaintext::new(Vec::new())),
            base32_string_seed: base32,
            tags: request.tags.clone(),
        })
    }

    fn refused_by_identity(reason: IdentityRefusal, request: &Self::Request, _: &RequestContext<'_>) -> ApiError {
        refusal(reason, &request.entity)
    }
}

impl Read for ListMFADevices {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let user = ctx.state().user(&id_of(&request.entity, ctx)?).ok_or(ErrorCode::InternalService)?;
        let listing = Listing { action: Action::ListMFADevices, of: &[user.id.as_str()] };
        let devices = ctx.state().mfa_devices_of(user.id).filter_map(|device| {
            let description = MfaDeviceDescription {
                user_name: user.name.clone(),
                serial_number: device.serial.as_ref().to_owned(),
                enable_date: device.enabled?.at,
            };
            Some((device.serial.as_ref().to_owned(), description))
        });
        let (mfa_devices, marker) = page(ctx, &listing, &request, devices)?;
        Ok(ListMFADevicesOutput { mfa_devices, marker })
    }
}

impl Read for ListVirtualMFADevices {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let assigned = match request.assigned {
            None => "any",
            Some(true) => "assigned",
            Some(false) => "unassigned",
        };
        let listing = Listing { action: Action::ListVirtualMFADevices, of: &[assigned] };
        let described = |device: &Arc<MfaDevice>| {
            let user = device.enabled.and_then(|enabled| ctx.state().user(&enabled.user));
            let description = VirtualMfaDeviceDescription {
                serial_number: device.serial.as_ref().to_owned(),
                user: user.map(|user| describe::listed_user(user)),
                enable_date: device.enabled.map(|enabled| enabled.at),
            };
            (device.serial.as_ref().to_owned(), description)
        };
        let is_listed = |device: &&Arc<MfaDevice>| request.assigned.is_none_or(|is| device.enabled.is_some() == is);
        let (virtual_mfa_devices, marker) = page_from(ctx, &listing, &request.page, |after| {
            ctx.state().mfa_devices(ctx.namespace.account, after).filter(is_listed).map(described)
        })?;
        Ok(ListVirtualMFADevicesOutput { virtual_mfa_devices, marker })
    }
}

impl Read for ListMFADeviceTags {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let device = subject(&request.entity, ctx)?;
        tags::listed(Action::ListMFADeviceTags, &device.serial, &device.tags, &request, ctx)
    }
}
