//! Tests that a user's first factor cannot change their MFA devices.

use totp_rs::{Builder, Secret};
use types::{ApiError, IdentityKind, Reason};

use crate::iam::messages::{
    CreateVirtualMFADeviceInput, DeactivateMFADeviceInput, EnableMFADeviceInput, ResyncMFADeviceInput,
};
use crate::iam::{CreateVirtualMFADevice, DeactivateMFADevice, EnableMFADevice, ResyncMFADevice};
use crate::tests::support::principals::{People, denied, id};
use crate::tests::support::world::{START, bytes, text};

fn administrator() -> People {
    let people = People::new();
    people.allow("*", "*");
    people
}

/// Creates a device, and returns the request that assigns it.
async fn enrolment(people: &People, user: &str, name: &str) -> EnableMFADeviceInput {
    let input = CreateVirtualMFADeviceInput { virtual_mfa_device_name: text(name), ..Default::default() };
    let device = people.write::<CreateVirtualMFADevice>(input).await.unwrap();
    let seed = String::from_utf8(device.base32_string_seed.expose_secret().to_vec()).unwrap();
    let codes = Builder::new().with_secret(Secret::try_from_base32(seed).unwrap()).build().unwrap();
    let now = START.as_millis() / 1_000;
    EnableMFADeviceInput {
        user_name: text(user),
        serial_number: Some(device.serial_number),
        authentication_code1: bytes(&codes.generate(now - 30).to_string()),
        authentication_code2: bytes(&codes.generate(now).to_string()),
    }
}

#[track_caller]
fn assert_needs_mfa(result: Result<(), ApiError>) {
    assert!(denied(result).unwrap().contains("MFA code"));
}

#[tokio::test]
async fn own_devices_change_only_with_mfa() {
    let people = administrator();
    let first = enrolment(&people, "ann", "phone").await;
    let serial = first.serial_number.clone();
    people.write::<EnableMFADevice>(first).await.unwrap();
    assert_needs_mfa(people.write::<EnableMFADevice>(enrolment(&people, "ann", "second").await).await);
    let deactivate = DeactivateMFADeviceInput { user_name: text("ann"), serial_number: serial.clone() };
    assert_needs_mfa(people.write::<DeactivateMFADevice>(deactivate).await);
    let resync = ResyncMFADeviceInput {
        user_name: text("ann"),
        serial_number: serial.clone(),
        authentication_code1: bytes("123456"),
        authentication_code2: bytes("654321"),
    };
    assert_needs_mfa(people.write::<ResyncMFADevice>(resync).await);
    let unnamed = DeactivateMFADeviceInput { user_name: None, serial_number: serial };
    assert_needs_mfa(people.write::<DeactivateMFADevice>(unnamed).await);

    people.create_user_named(id(IdentityKind::User, b'B'), "bob");
    for device in ["bob-1", "bob-2"] {
        people.write::<EnableMFADevice>(enrolment(&people, "bob", device).await).await.unwrap();
    }
}

#[tokio::test]
async fn node_that_missed_the_first_device_does_not_add_a_second() {
    let people = administrator();
    let [first, second] = [enrolment(&people, "ann", "first").await, enrolment(&people, "ann", "second").await];
    people.world.lag();
    people.world.write::<EnableMFADevice>(first).await.unwrap();
    assert_needs_mfa(people.write::<EnableMFADevice>(second).await);
}

#[tokio::test]
async fn denial_says_whether_mfa_would_lift_it() {
    let statement = |effect: &str, condition: &str| {
        format!(r#"{{"Effect":"{effect}","Action":"*","Resource":"*","Condition":{{{condition}}}}}"#)
    };
    let allow = statement("Allow", r#""NumericLessThan":{"aws:MultiFactorAuthAge":"60"}"#);
    let deny = statement("Deny", r#""BoolIfExists":{"aws:MultiFactorAuthPresent":"false"}"#);
    for (statements, reason) in
        [(format!("{allow},{deny}"), Some(Reason::MfaRequired)), (allow, Some(Reason::MfaRequired)), (deny, None)]
    {
        let people = People::new();
        people.allow_all(&statements);
        let input = CreateVirtualMFADeviceInput { virtual_mfa_device_name: text("phone"), ..Default::default() };
        let error = people.write::<CreateVirtualMFADevice>(input).await.map(drop).unwrap_err();
        assert_eq!(error.reason(), reason, "{statements}");
    }
}
