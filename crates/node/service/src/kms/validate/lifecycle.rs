//! Parsing of KMS key lifecycle operations: creation, listing, enabling, rotation, tagging and deletion.

use std::sync::{Arc, OnceLock};

use key_service::SigningKey;
use types::{ApiError, ErrorCode, KeyId, KeySpec, Namespace, SigningSpec, Tag, limits};

use super::policies::{ParsedPolicy, parse_key_policy, take_policy};
use super::{
    AcceptedKeyIds, KeyRequest, Page, check_tags, take_enum, take_grant_tokens, take_key_id, take_page, take_tags,
    unsupported,
};
use crate::kms::messages::{
    CancelKeyDeletionInput, CountDependentSecretsInput, CreateKeyInput, DescribeKeyInput, DisableKeyInput,
    DisableKeyRotationInput, EnableKeyInput, EnableKeyRotationInput, GetKeyRotationStatusInput, ListKeyRotationsInput,
    ListKeysInput, ListResourceTagsInput, RotateKeyOnDemandInput, ScheduleKeyDeletionInput, TagResourceInput,
    UntagResourceInput, UpdateKeyDescriptionInput,
};
use crate::pipeline::resource_id::KeyTarget;
use crate::pipeline::validate::{Constraints, Pattern};

const TWO_SPECS: &str =
    "You cannot specify KeySpec and CustomerMasterKeySpec in the same request. CustomerMasterKeySpec is deprecated.";
const NO_USAGE: &str = "You must specify a KeyUsage value for all KMS keys except for symmetric encryption keys.";
const OWN_MATERIAL_ONLY: &str = "Only Origin AWS_KMS is supported.";
const ONE_REGION_ONLY: &str = "Multi-Region keys are not supported.";
const NO_STORES: &str = "Custom and external key stores are not supported.";

const KEY_SPECS: &[&str] = &[
    "RSA_2048",
    "RSA_3072",
    "RSA_4096",
    "ECC_NIST_P256",
    "ECC_NIST_P384",
    "ECC_NIST_P521",
    "ECC_SECG_P256K1",
    "SYMMETRIC_DEFAULT",
    "HMAC_224",
    "HMAC_256",
    "HMAC_384",
    "HMAC_512",
    "SM2",
    "ML_DSA_44",
    "ML_DSA_65",
    "ML_DSA_87",
    "ECC_NIST_EDWARDS25519",
    "ML_KEM_512",
    "ML_KEM_768",
    "ML_KEM_1024",
];
/// How many leading entries of `KEY_SPECS` are also valid for the deprecated CustomerMasterKeySpec field.
const MASTER_KEY_SPECS: usize = 13;
const KEY_USAGES: &[&str] =
    &["SIGN_VERIFY", "ENCRYPT_DECRYPT", "GENERATE_VERIFY_MAC", "KEY_AGREEMENT", "ENCAPSULATE_DECAPSULATE"];
const ORIGINS: &[(&str, bool)] =
    &[("AWS_KMS", true), ("EXTERNAL", false), ("AWS_CLOUDHSM", false), ("EXTERNAL_KEY_STORE", false)];
const RESOURCE_OWNERS: &[(&str, bool)] = &[("SELF", true), ("OTHER_ACCOUNTS_VIA_RAM", false)];
const INCLUDED_MATERIAL: &[(&str, bool)] = &[("ALL_KEY_MATERIAL", true), ("ROTATIONS_ONLY", false)];
const XKS_KEY_ID: Pattern = Pattern {
    shown: r"^[a-zA-Z0-9-_.]+$",
    matches: |text| !text.is_empty() && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_.".contains(&b)),
};

#[derive(Debug)]
pub(crate) struct CreateKeyRequest {
    pub(crate) spec: KeySpec,
    /// The ID and key pair of a signing key, once generated. They are reused if the request is planned again.
    pub(crate) generated: Arc<OnceLock<(KeyId, SigningKey)>>,
    /// May be empty.
    pub(crate) description: Arc<str>,
    /// `None` selects the default key policy.
    pub(crate) policy: Option<ParsedPolicy>,
    pub(crate) bypass_lockout_check: bool,
    /// Tag keys are unique.
    pub(crate) tags: Vec<Tag>,
}

#[derive(Debug)]
pub(crate) struct ListKeysRequest {
    pub(crate) page: Page,
    /// Whether to include the account's own keys.
    pub(crate) own: bool,
}

#[derive(Debug)]
pub(crate) struct ScheduleKeyDeletionRequest {
    pub(crate) key: KeyTarget,
    /// 7 to 30.
    pub(crate) window_days: u32,
}

#[derive(Debug)]
pub(crate) struct EnableKeyRotationRequest {
    pub(crate) key: KeyTarget,
    /// 90 to 2,560. `None` keeps the current period.
    pub(crate) period_days: Option<u32>,
}

#[derive(Debug)]
pub(crate) struct ListKeyRotationsRequest {
    pub(crate) key: KeyTarget,
    pub(crate) page: Page,
    /// Whether to also list the key's original material.
    pub(crate) all_material: bool,
}

#[derive(Debug)]
pub(crate) struct UpdateKeyDescriptionRequest {
    pub(crate) key: KeyTarget,
    /// May be empty.
    pub(crate) description: Arc<str>,
}

#[derive(Debug)]
pub(crate) struct TagKeyRequest {
    pub(crate) key: KeyTarget,
    /// Tag keys are unique.
    pub(crate) tags: Vec<Tag>,
}

#[derive(Debug)]
pub(crate) struct UntagKeyRequest {
    pub(crate) key: KeyTarget,
    pub(crate) keys: Vec<Arc<str>>,
}

#[derive(Debug)]
pub(crate) struct ListResourceTagsRequest {
    pub(crate) key: KeyTarget,
    pub(crate) page: Page,
}

pub(crate) fn create_key(input: CreateKeyInput) -> Result<CreateKeyRequest, ApiError> {
    let mut constraints = Constraints::default();
    let policy = input.policy.map(|policy| take_policy(&mut constraints, Some(policy)));
    let description = constraints.text("description", input.description, 0..=limits::KEY_DESCRIPTION_CHARS);
    let usage = take_enum(&mut constraints, "keyUsage", input.key_usage.as_deref(), KEY_USAGES);
    let old_spec = input.customer_master_key_spec.as_deref();
    let old_spec = take_enum(&mut constraints, "customerMasterKeySpec", old_spec, &KEY_SPECS[..MASTER_KEY_SPECS]);
    let spec = take_enum(&mut constraints, "keySpec", input.key_spec.as_deref(), KEY_SPECS);
    let origin = constraints.one_of("origin", input.origin.as_deref(), ORIGINS);
    let store = constraints.text("customKeyStoreId", input.custom_key_store_id, 1..=limits::CUSTOM_KEY_STORE_ID_CHARS);
    let tags = take_tags(&mut constraints, input.tags);
    let xks = constraints.text("xksKeyId", input.xks_key_id, 1..=limits::XKS_KEY_ID_CHARS);
    if let Some(xks) = &xks {
        constraints.pattern("xksKeyId", xks, &XKS_KEY_ID);
    }
    constraints.finish()?;

    if spec.is_some() && old_spec.is_some() {
        return Err(ApiError::new(ErrorCode::Validation, TWO_SPECS));
    }
    let spec = supported_spec(spec.or(old_spec), usage)?;
    if store.is_some() || xks.is_some() {
        return Err(unsupported(NO_STORES));
    }
    if origin == Some(false) {
        return Err(unsupported(OWN_MATERIAL_ONLY));
    }
    if input.multi_region == Some(true) {
        return Err(unsupported(ONE_REGION_ONLY));
    }
    check_tags(&tags)?;
    Ok(CreateKeyRequest {
        spec,
        generated: Arc::default(),
        description: description.unwrap_or_default().into(),
        policy: policy.map(parse_key_policy).transpose()?,
        bypass_lockout_check: input.bypass_policy_lockout_safety_check.unwrap_or(false),
        tags,
    })
}

/// Checks that a key spec is supported, and that the usage fits it.
fn supported_spec(spec: Option<&str>, usage: Option<&str>) -> Result<KeySpec, ApiError> {
    let spec = match spec {
        Some(name) => KeySpec::parse(name).ok_or_else(|| unsupported(format!("KeySpec {name} is not supported.")))?,
        None => KeySpec::Symmetric,
    };
    let is_valid_in_aws = |usage: &str| match spec {
        KeySpec::Signing(SigningSpec::P256 | SigningSpec::P384 | SigningSpec::P521) => usage == "KEY_AGREEMENT",
        KeySpec::Signing(spec) => spec.is_rsa() && usage == "ENCRYPT_DECRYPT",
        KeySpec::Symmetric | KeySpec::Hmac(_) => false,
    };
    match usage {
        None if spec == KeySpec::Symmetric => Ok(spec),
        None => Err(ApiError::new(ErrorCode::Validation, NO_USAGE)),
        Some(usage) if usage == spec.usage().name() => Ok(spec),
        Some(usage) if is_valid_in_aws(usage) => {
            Err(unsupported(format!("KeyUsage {usage} is not supported for KeySpec {spec}. Only SIGN_VERIFY is.")))
        }
        Some(usage) => {
            Err(ApiError::new(ErrorCode::Validation, format!("KeyUsage {usage} is not compatible with KeySpec {spec}")))
        }
    }
}

pub(crate) fn describe_key(input: DescribeKeyInput, namespace: &Namespace) -> Result<KeyRequest, ApiError> {
    let mut constraints = Constraints::default();
    let key_id = take_key_id(&mut constraints, "keyId", input.key_id);
    take_grant_tokens(&mut constraints, input.grant_tokens.as_deref());
    constraints.finish()?;
    Ok(KeyRequest { key: KeyTarget::parse_accepting(key_id, namespace, AcceptedKeyIds::All)? })
}

macro_rules! parse_key_requests {
    ($($(#[$doc:meta])* $name:ident($input:ty);)+) => {$(
        $(#[$doc])*
        pub(crate) fn $name(input: $input, namespace: &Namespace) -> Result<KeyRequest, ApiError> {
            let mut constraints = Constraints::default();
            let key_id = take_key_id(&mut constraints, "keyId", input.key_id);
            constraints.finish()?;
            Ok(KeyRequest { key: KeyTarget::parse_accepting(key_id, namespace, AcceptedKeyIds::IdOrArn)? })
        }
    )+};
}

parse_key_requests! {
    enable_key(EnableKeyInput);
    disable_key(DisableKeyInput);
    cancel_key_deletion(CancelKeyDeletionInput);
    count_dependent_secrets(CountDependentSecretsInput);
    disable_key_rotation(DisableKeyRotationInput);
    get_key_rotation_status(GetKeyRotationStatusInput);
    rotate_key_on_demand(RotateKeyOnDemandInput);
}

pub(crate) fn list_keys(input: ListKeysInput) -> Result<ListKeysRequest, ApiError> {
    let mut constraints = Constraints::default();
    let page = take_page(&mut constraints, input.limit, limits::DEFAULT_KEY_PAGE_ENTRIES, input.marker);
    let owners = input.resource_owners;
    constraints.list_length("resourceOwners", owners.as_ref().map(Vec::len), 1..=2);
    let mut own = owners.is_none();
    for (position, owner) in owners.unwrap_or_default().iter().enumerate() {
        let path = format!("resourceOwners.{}.member", position + 1);
        own |= constraints.one_of(&path, Some(owner), RESOURCE_OWNERS) == Some(true);
    }
    constraints.finish()?;
    Ok(ListKeysRequest { page, own })
}

pub(crate) fn schedule_key_deletion(
    input: ScheduleKeyDeletionInput,
    namespace: &Namespace,
) -> Result<ScheduleKeyDeletionRequest, ApiError> {
    let mut constraints = Constraints::default();
    let key_id = take_key_id(&mut constraints, "keyId", input.key_id);
    let days = input.pending_window_in_days;
    let days = constraints.number("pendingWindowInDays", days, limits::KEY_DELETION_WINDOW_DAYS);
    constraints.finish()?;
    let window_days = days.and_then(|days| u32::try_from(days).ok()).unwrap_or(limits::DEFAULT_KEY_DELETION_DAYS);
    Ok(ScheduleKeyDeletionRequest {
        key: KeyTarget::parse_accepting(key_id, namespace, AcceptedKeyIds::IdOrArn)?,
        window_days,
    })
}

pub(crate) fn enable_key_rotation(
    input: EnableKeyRotationInput,
    namespace: &Namespace,
) -> Result<EnableKeyRotationRequest, ApiError> {
    let mut constraints = Constraints::default();
    let key_id = take_key_id(&mut constraints, "keyId", input.key_id);
    let days = input.rotation_period_in_days;
    let days = constraints.number("rotationPeriodInDays", days, limits::KEY_ROTATION_PERIOD_DAYS);
    constraints.finish()?;
    let period_days = days.and_then(|days| u32::try_from(days).ok());
    Ok(EnableKeyRotationRequest {
        key: KeyTarget::parse_accepting(key_id, namespace, AcceptedKeyIds::IdOrArn)?,
        period_days,
    })
}

pub(crate) fn list_key_rotations(
    input: ListKeyRotationsInput,
    namespace: &Namespace,
) -> Result<ListKeyRotationsRequest, ApiError> {
    let mut constraints = Constraints::default();
    let key_id = take_key_id(&mut constraints, "keyId", input.key_id);
    let material = input.include_key_material.as_deref();
    let all_material = constraints.one_of("includeKeyMaterial", material, INCLUDED_MATERIAL).unwrap_or(false);
    let page = take_page(&mut constraints, input.limit, limits::DEFAULT_KEY_PAGE_ENTRIES, input.marker);
    constraints.finish()?;
    Ok(ListKeyRotationsRequest {
        key: KeyTarget::parse_accepting(key_id, namespace, AcceptedKeyIds::IdOrArn)?,
        page,
        all_material,
    })
}

pub(crate) fn update_key_description(
    input: UpdateKeyDescriptionInput,
    namespace: &Namespace,
) -> Result<UpdateKeyDescriptionRequest, ApiError> {
    let mut constraints = Constraints::default();
    let key_id = take_key_id(&mut constraints, "keyId", input.key_id);
    let description = constraints.required("description", input.description, 0..=limits::KEY_DESCRIPTION_CHARS);
    constraints.finish()?;
    let key = KeyTarget::parse_accepting(key_id, namespace, AcceptedKeyIds::IdOrArn)?;
    Ok(UpdateKeyDescriptionRequest { key, description: description.into() })
}

/// Parses TagResource.
pub(crate) fn tag_key(input: TagResourceInput, namespace: &Namespace) -> Result<TagKeyRequest, ApiError> {
    let mut constraints = Constraints::default();
    let key_id = take_key_id(&mut constraints, "keyId", input.key_id);
    if input.tags.is_none() {
        constraints.null("tags");
    }
    let tags = take_tags(&mut constraints, input.tags);
    constraints.finish()?;
    let key = KeyTarget::parse_accepting(key_id, namespace, AcceptedKeyIds::IdOrArn)?;
    check_tags(&tags)?;
    Ok(TagKeyRequest { key, tags })
}

/// Parses UntagResource.
pub(crate) fn untag_key(input: UntagResourceInput, namespace: &Namespace) -> Result<UntagKeyRequest, ApiError> {
    let mut constraints = Constraints::default();
    let key_id = take_key_id(&mut constraints, "keyId", input.key_id);
    let keys = crate::pipeline::validate::tags::take_keys(&mut constraints, input.tag_keys);
    constraints.finish()?;
    Ok(UntagKeyRequest { key: KeyTarget::parse_accepting(key_id, namespace, AcceptedKeyIds::IdOrArn)?, keys })
}

pub(crate) fn list_resource_tags(
    input: ListResourceTagsInput,
    namespace: &Namespace,
) -> Result<ListResourceTagsRequest, ApiError> {
    let mut constraints = Constraints::default();
    let key_id = take_key_id(&mut constraints, "keyId", input.key_id);
    let page = take_page(&mut constraints, input.limit, limits::TAGS_PER_KEY, input.marker);
    constraints.finish()?;
    Ok(ListResourceTagsRequest { key: KeyTarget::parse_accepting(key_id, namespace, AcceptedKeyIds::IdOrArn)?, page })
}
