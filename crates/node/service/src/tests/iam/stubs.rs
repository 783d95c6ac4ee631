//! Tests for tools such as Terraform and Ansible, which query resource types that Conclave lacks and check for drift.

use ::api::{Operation, Output, Slot, Value, Writer};
use types::{ApiError, ErrorCode};

use crate::iam::messages::{
    CreateRoleInput, CreateUserInput, CreateVirtualMFADeviceInput, DeleteUserInput, GetContextKeysForCustomPolicyInput,
    GetRoleInput, ListMFADeviceTagsInput, TagMFADeviceInput, UntagMFADeviceInput, UpdateAssumeRolePolicyInput,
    UpdateUserInput,
};
use crate::iam::{
    CreateRole, CreateUser, CreateVirtualMFADevice, DeleteUser, GetContextKeysForCustomPolicy, GetRole,
    ListMFADeviceTags, OnAbsent, TagMFADevice, UntagMFADevice, UpdateAssumeRolePolicy, UpdateUser,
};
use crate::kms::messages::{CreateGrantInput, CreateKeyInput, GetKeyPolicyInput, ListGrantsInput, PutKeyPolicyInput};
use crate::kms::{CreateGrant, CreateKey, GetKeyPolicy, ListGrants, PutKeyPolicy};
use crate::pipeline::caller::Caller;
use crate::secrets::messages::{GetResourcePolicyInput, PutResourcePolicyInput, TagInput};
use crate::secrets::{GetResourcePolicy, PutResourcePolicy};
use crate::tests::support::principals::People;
use crate::tests::support::world::{World, text};

/// The field names of a response.
#[derive(Default)]
struct Names(Vec<&'static str>);

impl Writer for Names {
    fn is_aws(&self) -> bool {
        true
    }

    fn member(&mut self, name: &'static str, _: Value<'_>) {
        self.0.push(name);
    }
}

/// Calls an operation on an unsupported resource type and returns the response's field names.
async fn call_absent_operation(
    world: &World,
    caller: &Caller,
    operation: &str,
    named: &[(&str, &str)],
) -> Result<Vec<&'static str>, ApiError> {
    let operation = Operation::of_aws("iam", operation).unwrap();
    let mut request = OnAbsent::new(operation.absent.unwrap());
    for (member, name) in named {
        let index = operation.request.fields.iter().position(|field| field.name == *member).unwrap();
        let Some(Slot::Text(given)) = ::api::Input::slot(&mut request.input, index) else { panic!("no text") };
        *given = text(name);
    }
    world.pipeline.run_read(caller, &mut request).await?;
    let mut names = Names::default();
    request.members(&mut names);
    Ok(names.0)
}

#[tokio::test]
async fn unsupported_resources_behave_like_empty_aws_account() {
    let people = People::new();
    let world = &people.world;
    let root = &people.world.caller;
    for (operation, named, expected) in [
        ("ListInstanceProfilesForRole", &[("RoleName", "app")][..], &["InstanceProfiles", "IsTruncated"][..]),
        ("ListSSHPublicKeys", &[("UserName", "ann")], &["SSHPublicKeys", "IsTruncated"]),
        ("ListSSHPublicKeys", &[], &["SSHPublicKeys", "IsTruncated"]),
        ("ListSAMLProviders", &[], &["SAMLProviderList"]),
    ] {
        assert_eq!(call_absent_operation(world, root, operation, named).await.unwrap(), expected, "{operation}");
    }
    for (operation, named, expected) in [
        ("ListInstanceProfilesForRole", &[("RoleName", "nobody")][..], "The role with name nobody cannot be found."),
        ("ListSigningCertificates", &[("UserName", "nobody")], "The user with name nobody cannot be found."),
        ("GetInstanceProfile", &[("InstanceProfileName", "web")], "Instance Profile web cannot be found."),
        ("GetAccountPasswordPolicy", &[], "The Password Policy with domain name 123456789012 cannot be found."),
    ] {
        let error = call_absent_operation(world, root, operation, named).await.unwrap_err();
        assert_eq!((error.code, &*error.message), (ErrorCode::NoSuchEntity, expected), "{operation}");
    }
    let unnamed = call_absent_operation(world, root, "GetInstanceProfile", &[]).await.unwrap_err();
    assert_eq!(unnamed.code, ErrorCode::Validation);

    // Authorization comes first, against the user, the role or the resource.
    let of_ann = [("UserName", "ann")];
    let denied = call_absent_operation(world, &people.ann, "ListSSHPublicKeys", &of_ann).await.unwrap_err();
    assert_eq!(denied.code, ErrorCode::AccessDenied);
    assert!(denied.message.contains("is not authorized to perform: iam:ListSSHPublicKeys on resource: user ann"));
    people.allow("iam:List*", "arn:aws:iam::123456789012:user/ann");
    assert!(call_absent_operation(world, &people.ann, "ListSSHPublicKeys", &of_ann).await.is_ok());
    assert!(call_absent_operation(world, &people.ann, "ListSSHPublicKeys", &[("UserName", "bert")]).await.is_err());
}

/// Returns a policy that grants full access to root and the given principal.
fn allowing(principal: &str, more: &str) -> Option<String> {
    let statement =
        |principal: &str| format!(r#"{{"Effect":"Allow","Principal":{{"AWS":"{principal}"}},"Action":{more}}}"#);
    let root = statement("123456789012");
    let own = statement(principal);
    Some(format!(r#"{{"Version":"2012-10-17","Statement":[{root},{own}]}}"#))
}

const EVERYTHING: &str = r#""*","Resource":"*""#;
const TO_ASSUME: &str = r#""sts:AssumeRole""#;

/// Returns the non-root principal shown by a secret policy, a key policy, a trust policy and a grant.
async fn displayed_principals(world: &World, key: &str) -> Vec<String> {
    let secret = GetResourcePolicyInput { secret_id: text("named"), ..Default::default() };
    let secret = world.read::<GetResourcePolicy>(secret).await.unwrap().resource_policy.unwrap();
    let policy = GetKeyPolicyInput { key_id: text(key), ..Default::default() };
    let policy = world.read::<GetKeyPolicy>(policy).await.unwrap().policy;
    let role = world.read::<GetRole>(GetRoleInput { role_name: text("named") }).await.unwrap().role;
    let grants = ListGrantsInput { key_id: text(key), ..Default::default() };
    let grant = world.read::<ListGrants>(grants).await.unwrap().grants.remove(0).grantee_principal;
    let of_policy = |policy: &str| policy.rsplit(r#""AWS":""#).next().unwrap().split('"').next().unwrap().to_owned();
    vec![of_policy(&secret), of_policy(&policy), of_policy(&role.assume_role_policy_document), grant]
}

#[tokio::test]
async fn policies_track_renamed_and_deleted_principals() {
    let world = World::new();
    let user = |name: &str| CreateUserInput { user_name: text(name), ..Default::default() };
    let anna = world.write::<CreateUser>(user("anna")).await.unwrap().user;
    world.create("named", Some("value")).await.unwrap();
    let put = |principal: &str| PutResourcePolicyInput {
        secret_id: text("named"),
        resource_policy: allowing(principal, EVERYTHING),
        ..Default::default()
    };
    world.write::<PutResourcePolicy>(put(&anna.arn)).await.unwrap();
    let key = CreateKeyInput { policy: allowing(&anna.arn, EVERYTHING), ..Default::default() };
    let key = world.write::<CreateKey>(key).await.unwrap().key_metadata.key_id;
    let trust = |principal: &str| allowing(principal, TO_ASSUME);
    let role = CreateRoleInput {
        role_name: text("named"),
        assume_role_policy_document: trust(&anna.arn),
        ..Default::default()
    };
    world.write::<CreateRole>(role).await.unwrap();
    let grant = CreateGrantInput {
        key_id: text(&key),
        grantee_principal: text(&anna.arn),
        operations: Some(vec!["Decrypt".to_owned()]),
        ..Default::default()
    };
    world.write::<CreateGrant>(grant).await.unwrap();
    assert_eq!(displayed_principals(&world, &key).await, [&*anna.arn; 4]);

    let rename =
        |from: &str, to: &str| UpdateUserInput { user_name: text(from), new_user_name: text(to), ..Default::default() };
    world.write::<UpdateUser>(rename("anna", "bert")).await.unwrap();
    let renamed = anna.arn.replace("anna", "bert");
    let id = anna.user_id.to_string();
    // A grant does not follow a rename.
    assert_eq!(displayed_principals(&world, &key).await, [&*renamed, &*renamed, &*renamed, &*id]);

    world.write::<DeleteUser>(DeleteUserInput { user_name: text("bert") }).await.unwrap();
    assert_eq!(displayed_principals(&world, &key).await, [&*id; 4]);
    let namesake = world.write::<CreateUser>(user("anna")).await.unwrap().user;
    assert_eq!(displayed_principals(&world, &key).await, [&*id; 4]);

    // A policy that refers to the deleted user is rejected, but one that refers by ID to a new user with the same name
    // is accepted.
    let policy = |principal: &str| PutKeyPolicyInput {
        key_id: text(&key),
        policy: allowing(principal, EVERYTHING),
        ..Default::default()
    };
    let trusting =
        |principal: &str| UpdateAssumeRolePolicyInput { role_name: text("named"), policy_document: trust(principal) };
    let rejected = [
        world.write::<PutResourcePolicy>(put(&id)).await.unwrap_err().code,
        world.write::<PutKeyPolicy>(policy(&id)).await.unwrap_err().code,
        world.write::<UpdateAssumeRolePolicy>(trusting(&id)).await.unwrap_err().code,
    ];
    assert_eq!(rejected, [ErrorCode::MalformedPolicyDocument; 3]);
    let id = namesake.user_id.to_string();
    world.write::<PutResourcePolicy>(put(&id)).await.unwrap();
    world.write::<PutKeyPolicy>(policy(&namesake.arn)).await.unwrap();
    world.write::<UpdateAssumeRolePolicy>(trusting(&namesake.arn)).await.unwrap();
    assert_eq!(displayed_principals(&world, &key).await[1..3], [&*namesake.arn; 2]);
}

#[tokio::test]
async fn mfa_device_tags_are_updated_and_listed() {
    let world = World::new();
    let tag = |key: &str, value: &str| TagInput { key: text(key), value: text(value) };
    let device = CreateVirtualMFADeviceInput {
        virtual_mfa_device_name: text("phone"),
        tags: Some(vec![tag("team", "red"), tag("floor", "1")]),
        ..Default::default()
    };
    let serial = world.write::<CreateVirtualMFADevice>(device).await.unwrap().serial_number;
    let serial_number = text(&serial);
    let more = TagMFADeviceInput { serial_number: serial_number.clone(), tags: Some(vec![tag("Team", "blue")]) };
    world.write::<TagMFADevice>(more).await.unwrap();
    let fewer = UntagMFADeviceInput { serial_number: serial_number.clone(), tag_keys: Some(vec!["floor".to_owned()]) };
    world.write::<UntagMFADevice>(fewer).await.unwrap();
    let listed = ListMFADeviceTagsInput { serial_number, ..Default::default() };
    let tags = world.read::<ListMFADeviceTags>(listed).await.unwrap().tags;
    assert_eq!(tags.iter().map(|tag| (&*tag.key, &*tag.value)).collect::<Vec<_>>(), [("Team", "blue")]);
}

#[tokio::test]
async fn policy_condition_keys_are_deduplicated() {
    let world = World::new();
    let policy = |condition: &str, resource: &str| {
        format!(
            r#"{{"Version":"2012-10-17","Statement":{{"Effect":"Allow","Action":"*","Resource":"{resource}","Condition":{condition}}}}}"#
        )
    };
    let policies = vec![
        policy(r#"{"StringEquals":{"aws:username":"a","custom:key":"b"}}"#, "*"),
        policy(r#"{"Bool":{"AWS:UserName":"true"}}"#, "arn:aws:s3:::${aws:userid}"),
    ];
    let input = GetContextKeysForCustomPolicyInput { policy_input_list: Some(policies) };
    let keys = world.read::<GetContextKeysForCustomPolicy>(input).await.unwrap().context_key_names;
    assert_eq!(keys, ["aws:username", "custom:key", "aws:userid"]);
}
