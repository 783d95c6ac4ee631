//! MFA devices. Their seeds are drawn and sealed by the node that makes them, and shown once.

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
    Entity, IdentityRequest, ListedMfaDevices, MfaDeviceAsked, NewMfaDeviceAsked, Page, TwoCodes,
    create_virtual_mfa_device, deactivate_mfa_device, delete_virtual_mfa_device, enable_mfa_device,
    list_mfa_device_tags, list_mfa_devices, list_virtual_mfa_devices, no_such_device, resync_mfa_device,
    tag_mfa_device, untag_mfa_device,
};
use super::{change, describe, id_of, qr_code, tags};
use crate::pipeline::authorize::{Action, Authorized};
use crate::pipeline::macros::{changes, use_case};
use crate::pipeline::{Plan, Read, View, Write};
use crate::sts::mfa;

const NOT_CONSECUTIVE: &str = "Authentication code for device is not valid.";

use_case! {
    /// Makes a device that belongs to no user yet.
    CreateVirtualMFADevice(CreateVirtualMFADeviceInput => IdentityRequest<NewMfaDeviceAsked>)
        -> CreateVirtualMFADeviceOutput = create_virtual_mfa_device;
    /// Lists the devices of a user, or of the caller.
    ListMFADevices(ListMFADevicesInput => IdentityRequest<Page>) -> ListMFADevicesOutput = list_mfa_devices;
    /// Lists the devices of the account.
    ListVirtualMFADevices(ListVirtualMFADevicesInput => IdentityRequest<ListedMfaDevices>)
        -> ListVirtualMFADevicesOutput = list_virtual_mfa_devices;
    /// Lists the tags of a device.
    ListMFADeviceTags(ListMFADeviceTagsInput => IdentityRequest<Page>) -> ListTagsOutput = list_mfa_device_tags;
}

changes! {
    type Change = IdentityChange;

    /// Deletes a device that belongs to no user.
    DeleteVirtualMFADevice(DeleteVirtualMFADeviceInput => IdentityRequest<MfaDeviceAsked>) -> ()
        = delete_virtual_mfa_device, change = |request, view| {
            device(&request.0, view).map(|device| IdentityChange::DeleteMfaDevice(device.serial.clone()))
        };
    /// Gives a device to a user who can show two codes of it.
    EnableMFADevice(EnableMFADeviceInput => IdentityRequest<TwoCodes>) -> () = enable_mfa_device,
        change = |request, view| {
            let user = id_of(&request.entity, view)?;
            let device = device(&request.serial, view)?;
            if device.enabled.is_some() {
                // This comes before the caller learns which codes the device shows.
                return Err(refusal(IdentityRefusal::MfaDeviceInUse, &request.entity));
            }
            let (drift, step) = follow(device, request, view)?;
            Ok(changed(device, MfaChange::Enable { user, drift, step }))
        };
    /// Takes a device from its user.
    DeactivateMFADevice(DeactivateMFADeviceInput => IdentityRequest<MfaDeviceAsked>) -> () = deactivate_mfa_device,
        change = |request, view| {
            let user = id_of(&request.entity, view)?;
            Ok(changed(device_of(user, &request.0, view)?, MfaChange::Deactivate))
        };
    /// Sets tags of a device.
    TagMFADevice(TagMFADeviceInput => IdentityRequest<Vec<Tag>>) -> () = tag_mfa_device, change = |request, view| {
        let device = subject(&request.entity, view)?;
        let stays = |known: &&Tag| !request.iter().any(|tag| tag.key.eq_ignore_ascii_case(&known.key));
        let tags = device.tags.iter().filter(stays).chain(&***request).cloned().collect();
        Ok(IdentityChange::TagMfaDevice { serial: device.serial.clone(), tags })
    };
    /// Removes tags of a device.
    UntagMFADevice(UntagMFADeviceInput => IdentityRequest<Vec<Arc<str>>>) -> () = untag_mfa_device,
        change = |request, view| {
            let device = subject(&request.entity, view)?;
            let stays = |known: &&Tag| !request.iter().any(|key| key.eq_ignore_ascii_case(&known.key));
            let tags = device.tags.iter().filter(stays).cloned().collect();
            Ok(IdentityChange::TagMfaDevice { serial: device.serial.clone(), tags })
        };
    /// Follows the clock of a device again.
    ResyncMFADevice(ResyncMFADeviceInput => IdentityRequest<TwoCodes>) -> () = resync_mfa_device,
        change = |request, view| {
            let device = device_of(id_of(&request.entity, view)?, &request.serial, view)?;
            let (drift, step) = follow(device, request, view)?;
            Ok(changed(device, MfaChange::Resync { drift, step }))
        };
}

/// The device that is itself the subject of a request.
fn subject<'v>(entity: &Entity, view: &'v View<'_>) -> Result<&'v Arc<MfaDevice>, ApiError> {
    let Entity::MfaDevice(serial) = entity else { return Err(ErrorCode::InternalService.into()) };
    device(serial, view)
}

fn device<'v>(serial: &str, view: &'v View<'_>) -> Result<&'v Arc<MfaDevice>, ApiError> {
    let device = view.state().mfa_device(serial).filter(|device| device.account == view.namespace.account);
    device.ok_or_else(|| no_such_device(serial))
}

fn device_of<'v>(user: UniqueId, serial: &str, view: &'v View<'_>) -> Result<&'v Arc<MfaDevice>, ApiError> {
    let is_of = |device: &&Arc<MfaDevice>| device.enabled.is_some_and(|enabled| enabled.user == user);
    let text = "MFA Device invalid for user.";
    device(serial, view).ok().filter(is_of).ok_or_else(|| ApiError::new(ErrorCode::NoSuchEntity, text))
}

fn follow(device: &MfaDevice, codes: &TwoCodes, view: &View<'_>) -> Result<(i64, u64), ApiError> {
    let followed = mfa::Codes::of(device, view.barrier)?.follow(codes.first, codes.second, view.now);
    followed.ok_or_else(|| ApiError::new(ErrorCode::InvalidAuthenticationCode, NOT_CONSECUTIVE))
}

fn changed(device: &MfaDevice, change: MfaChange) -> IdentityChange {
    IdentityChange::ChangeMfaDevice { serial: device.serial.clone(), change }
}

impl Write for CreateVirtualMFADevice {
    fn plan(request: &Authorized<'_, Self::Request>, view: &View<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let seed = mfa::seal_seed(view.barrier, &request.serial, &request.seed);
        let new = NewMfaDevice { serial: request.serial.clone(), seed, tags: request.tags.clone() };
        Ok(change(view, IdentityChange::CreateMfaDevice(new)))
    }

    fn output(_: Applied, request: &Self::Request, view: &View<'_>) -> Option<Self::Output> {
        let base32 = mfa::base32(&request.seed);
        let address = qr_code::address(&request.name, view.namespace.account, &base32);
        Some(CreateVirtualMFADeviceOutput {
            serial_number: request.serial.as_ref().to_owned(),
            // The seed counts; without its picture it can be typed.
            qr_code_png: qr_code::png(&address).unwrap_or_else(|_| Plaintext::new(Vec::new())),
            base32_string_seed: base32,
            tags: request.tags.clone(),
        })
    }

    fn refused_by_identity(why: IdentityRefusal, request: &Self::Request, _: &View<'_>) -> ApiError {
        refusal(why, &request.entity)
    }
}

impl Read for ListMFADevices {
    async fn act(request: Authorized<'_, Self::Request>, view: &View<'_>) -> Result<Self::Output, ApiError> {
        let user = view.state().user(&id_of(&request.entity, view)?).ok_or(ErrorCode::InternalService)?;
        let listing = Listing { action: Action::ListMFADevices, of: &[user.id.as_str()] };
        let devices = view.state().mfa_devices_of(user.id).filter_map(|device| {
            let description = MfaDeviceDescription {
                user_name: user.name.clone(),
                serial_number: device.serial.as_ref().to_owned(),
                enable_date: device.enabled?.at,
            };
            Some((device.serial.as_ref().to_owned(), description))
        });
        let (mfa_devices, marker) = page(view, &listing, &request, devices)?;
        Ok(ListMFADevicesOutput { mfa_devices, marker })
    }
}

impl Read for ListVirtualMFADevices {
    async fn act(request: Authorized<'_, Self::Request>, view: &View<'_>) -> Result<Self::Output, ApiError> {
        let assigned = match request.assigned {
            None => "any",
            Some(true) => "assigned",
            Some(false) => "unassigned",
        };
        let listing = Listing { action: Action::ListVirtualMFADevices, of: &[assigned] };
        let described = |device: &Arc<MfaDevice>| {
            let user = device.enabled.and_then(|enabled| view.state().user(&enabled.user));
            let description = VirtualMfaDeviceDescription {
                serial_number: device.serial.as_ref().to_owned(),
                user: user.map(|user| describe::listed_user(user)),
                enable_date: device.enabled.map(|enabled| enabled.at),
            };
            (device.serial.as_ref().to_owned(), description)
        };
        let is_listed = |device: &&Arc<MfaDevice>| request.assigned.is_none_or(|is| device.enabled.is_some() == is);
        let (virtual_mfa_devices, marker) = page_from(view, &listing, &request.page, |after| {
            view.state().mfa_devices(view.namespace.account, after).filter(is_listed).map(described)
        })?;
        Ok(ListVirtualMFADevicesOutput { virtual_mfa_devices, marker })
    }
}

impl Read for ListMFADeviceTags {
    async fn act(request: Authorized<'_, Self::Request>, view: &View<'_>) -> Result<Self::Output, ApiError> {
        let device = subject(&request.entity, view)?;
        tags::listed(Action::ListMFADeviceTags, &device.serial, &device.tags, &request, view)
    }
}
