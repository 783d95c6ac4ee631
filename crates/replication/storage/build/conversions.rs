//! Generates the conversions between the types in `state` and the messages in `storage.proto`, in both directions.
//!
//! Both sides use the same names, so the schema is the only input:
//!
//! * A message maps to a struct with the same fields. A timestamp `created` is stored as `created_ms`, and each struct
//!   field in [`PAIRS`] is stored as two protobuf fields.
//! * An enum maps to an enum with the same variants. Value 0 maps to no variant.
//! * A `oneof` also maps to an enum, with one variant per field. An empty message becomes a unit variant, and a message
//!   in [`INLINE`] becomes a struct variant with the message's fields.
//!
//! [`NAMES`] lists the names that differ, and [`MANUAL_CONVERSIONS`] lists the types that the codec converts manually.
//! The output is `conversions.rs` in `OUT_DIR`. It converts each field through the `InSchema` trait.

use protox::prost_reflect::{
    DescriptorError, DescriptorPool, EnumDescriptor, FieldDescriptor, Kind, MessageDescriptor, OneofDescriptor,
};
use tonic_prost_build::FileDescriptorSet;

const PACKAGE: &str = "conclave.storage.v1.";

/// Maps schema paths to the types, fields and variants that have a different name in `state`. A variant's name can be a
/// complete pattern, in which `value` binds the field's value.
const NAMES: &[(&str, &str)] = &[
    ("AlarmTerms", "AlarmSettings"),
    ("BackupTerms", "BackupSettings"),
    ("BindCertificate", "NewBinding"),
    ("CreateGroup", "NewGroup"),
    ("CreateMfaDevice", "NewMfaDevice"),
    ("CreatePolicy", "NewPolicy"),
    ("CreateRole", "NewRole"),
    ("CreateUser", "NewUser"),
    ("EndingClient", "ExpiringClient"),
    ("FilterTerms", "FilterSettings"),
    ("Founding", "LastRestore"),
    ("KeptBackups", "RetainedBackups"),
    ("MadeBackup", "CompletedBackup"),
    ("OidcProviderFacts", "ProviderFacts"),
    ("Rotator", "RegisteredRotator"),
    ("RotatorTerms", "RotatorSettings"),
    ("Stretch", "BillingInterval"),
    ("TopicTerms", "TopicSettings"),
    ("VersionEntry", "VersionPart"),
    ("AlarmEdit.change", "AlarmChange"),
    ("AlarmTerms.watched", "Watched"),
    ("BindCertificate.holder", "Holder"),
    ("ChangeAccount.change", "AccountChange"),
    ("ChangeIdentity.change", "IdentityChange"),
    ("ChangeKey.change", "KeyChange"),
    ("ChangeMfaDevice.change", "MfaChange"),
    ("ChangeRotation.change", "RotationChange"),
    ("CreateAccessKey.owner", "Owner"),
    ("DeleteSecret.mode", "DeleteMode"),
    ("KeyDetails.state", "KeyState"),
    ("Outcome.kind", "Applied"),
    ("Resealed.key", "SealedKey"),
    ("RotationRules.schedule", "RotationSchedule"),
    ("ChangeIdentity.attach_policy.of", "to"),
    ("ChangeIdentity.detach_policy.of", "from"),
    ("ChangeIdentity.update_group.id", "group"),
    ("ChangeIdentity.update_user.id", "user"),
    ("InlinePolicy.text", "document"),
    ("LoginProfile.rests_until_ms", "locked_until"),
    ("MfaDevice.rests_until_ms", "locked_until"),
    ("PolicyVersion.text", "document"),
    ("Record.founding", "LastRestore"),
    ("Record.stretch", "BillingInterval"),
    ("RotatorTerms.timeout_ms", "timeout_ms"),
    ("Alarm.terms", "settings"),
    ("BackupSchedule.terms", "settings"),
    ("CreateRotator.terms", "settings"),
    ("MetricFilter.terms", "settings"),
    ("NewAlarm.terms", "settings"),
    ("PutMetricFilter.terms", "settings"),
    ("PutTopic.terms", "settings"),
    ("Rotator.terms", "settings"),
    ("SetBackupSchedule.terms", "settings"),
    ("Topic.terms", "settings"),
    ("ChangeKey.schedule_deletion_days", "ScheduleDeletion { window_days: value }"),
    ("DeleteSecret.window_days", "Window { days: value }"),
    ("Resealed.idempotency_key", "Idempotency"),
];

/// Struct fields that are stored as two protobuf fields: `(first, second, struct field)`. An entry applies to every
/// message that has both fields.
const PAIRS: &[(&str, &str, &str)] = &[
    ("counter", "nonce", "boot"),
    ("first", "nonces", "boots"),
    ("kms_key_id", "given_key", "kms_key_id"),
    ("policy_text", "policy_principals", "policy"),
    ("state", "ends_ms", "state"),
    ("text", "principals", "document"),
    ("user", "enabled_ms", "enabled"),
    ("wrapped_key", "ciphertext", "ciphertexts"),
];

/// Messages that have no Rust type. Their fields are inlined into an enum variant.
const INLINE: &str = "
    BeginRotation ChangeMfaDevice CloseAccount ConfigureSso CreateAccessKey CreatePolicyVersion DeleteInlinePolicy
    Deleted EnableMfaDevice Granted KeyChanged KeyDeletionScheduled KeyRotated KeyringSet MaterialOfKey Membership
    PendingDeletion PolicyOfIdentity PutInlinePolicy Replicated ResyncMfaDevice RetagAlarm ReviewTokens Rewrapped RoleInUse
    RotationStepFailed TagIdentity TagMfaDevice UntagIdentity UpdateAccessKey UpdateIdentity UpdateRole UpdateTrustPolicy
    UseMfaCode VersionOfPolicy Written";

/// Messages, enums and `oneof`s that have a different shape in `state`, or no type there.
const MANUAL_CONVERSIONS: &str = "
    AccessKey AccountState AddReplicas ApiError Binding BuiltInRotator ContextPair ContextPairs Document EncryptionKey
    Generator GrantTerms IdentityRefused KeyDetails KeyKind KeyRefused Label ManagedPolicy NamedPrincipal Outcome
    Outcome.api_error Outcome.conflict Outcome.forgotten Outcome.identity_refused Outcome.key_refused PackEntry Quotas
    RewrapJob RotationEnd RotatorTerms.kind Secret SetRotation SnapshotFrame SnapshotFrame.kind SnapshotRecord
    SnapshotTrailer TagKeys Tags";

/// Returns the source code of `conversions.rs`.
pub(super) fn write(descriptors: &FileDescriptorSet) -> Result<String, DescriptorError> {
    let pool = DescriptorPool::from_file_descriptor_set(descriptors.clone())?;
    let mut out = String::new();
    for message in pool.all_messages() {
        let oneofs =
            message.oneofs().filter(|oneof| !oneof.is_synthetic() && !is_in(MANUAL_CONVERSIONS, oneof.full_name()));
        oneofs.for_each(|oneof| write_oneof(&mut out, &oneof));
        // Top-level messages start with a format version, and the codec converts them manually.
        let has_type = message.fields().len() > 0 && message.get_field_by_name("format").is_none();
        if has_type && !is_in(INLINE, message.full_name()) && !is_in(MANUAL_CONVERSIONS, message.full_name()) {
            write_message(&mut out, &message);
        }
    }
    let enums = pool.all_enums().filter(|of| !is_in(MANUAL_CONVERSIONS, of.full_name()));
    enums.for_each(|of| write_enum(&mut out, &of));
    Ok(out)
}

fn is_in(list: &str, full_name: &str) -> bool {
    list.split_whitespace().any(|listed| listed == path(full_name))
}

/// Strips the package prefix.
fn path(full_name: &str) -> &str {
    full_name.strip_prefix(PACKAGE).unwrap_or(full_name)
}

/// Returns the name in `state` of the type, field or variant at `path`.
fn name(path: &str, same: &str) -> String {
    NAMES.iter().find(|(of, _)| *of == path).map_or(same, |(_, name)| name).to_owned()
}

/// A Rust field and the protobuf field or `oneof` that stores it.
struct Member {
    name: String,
    field: String,
    path: String,
}

/// Returns the Rust fields of the type that `message` maps to, or of the variant at path `of`.
fn members(message: &MessageDescriptor, of: &str) -> Vec<Member> {
    let mut members: Vec<Member> = Vec::new();
    for field in message.fields() {
        let oneof = field.containing_oneof().filter(|oneof| !oneof.is_synthetic());
        let (field, full_name) = match &oneof {
            Some(oneof) => (oneof.name(), oneof.full_name()),
            None => (field.name(), field.full_name()),
        };
        if members.iter().all(|known| known.field != field) {
            let same = field.strip_suffix("_ms").unwrap_or(field);
            let name = if oneof.is_some() { same.to_owned() } else { name(&format!("{of}.{field}"), same) };
            members.push(Member { name, field: field.to_owned(), path: path(full_name).to_owned() });
        }
    }
    members
}

fn write_message(out: &mut String, message: &MessageDescriptor) {
    let has = |field: &str| message.get_field_by_name(field).is_some();
    let pairs: Vec<_> = PAIRS.iter().filter(|(first, second, _)| has(first) && has(second)).collect();
    let mut lets = String::new();
    let mut to = String::new();
    let mut from = String::new();
    for (first, second, name) in &pairs {
        lets += &format!("let ({first}, {second}) = self.{name}.to_schema();\n");
        to += &format!("{first}, {second},\n");
        let path = format!("{}.{first}", message.name());
        from += &format!("{name}: InSchema::from_schema((form.{first}, form.{second}), {path:?})?,\n");
    }
    for Member { name, field, path } in members(message, message.name()) {
        if !pairs.iter().any(|(first, second, _)| [*first, *second].contains(&field.as_str())) {
            to += &format!("{field}: InSchema::to_schema(&self.{name}),\n");
            from += &format!("{name}: InSchema::from_schema(form.{field}, {path:?})?,\n");
        }
    }
    let mut to = format!("{{\n{to}}}");
    let mut from = format!("Ok(Self {{\n{from}}})");
    if let Some(oneof) = only_oneof(message) {
        // The message contains only a `oneof`, so it maps directly to the enum.
        to = format!("{{ {}: self.to_schema() }}", oneof.name());
        from = format!("InSchema::from_schema(form.{}, {:?})", oneof.name(), path(oneof.full_name()));
    }
    let form = format!("pb::{}", message.name());
    let ty = name(message.name(), message.name());
    write_impl(out, &ty, &form, &format!("{lets}{form} {to}"), &from);
    // Also convert from an `Option`, for use as a required field.
    let from = "InSchema::from_schema(required(field, form)?, field)";
    write_impl(out, &ty, &format!("Option<{form}>"), "Some(self.to_schema())", from);
}

/// Returns the message's `oneof` if the message has no other fields.
fn only_oneof(message: &MessageDescriptor) -> Option<OneofDescriptor> {
    let oneof = message.oneofs().find(|oneof| !oneof.is_synthetic())?;
    let is_all = oneof.fields().len() == message.fields().len();
    is_all.then_some(oneof)
}

fn write_oneof(out: &mut String, oneof: &OneofDescriptor) {
    let message = oneof.parent_message();
    let form = format!("pb::{}::{}", snake_case(message.name()), camel_case(oneof.name()));
    let mut to = String::new();
    let mut from = String::new();
    let mut others = "";
    for field in oneof.fields() {
        if is_in(MANUAL_CONVERSIONS, field.full_name()) {
            others = "_ => return Err(DecodeError::Invalid(field)),\n";
            continue;
        }
        let (variant, to_form, from_form) = variant(&field);
        let form = format!("{form}::{}", camel_case(field.name()));
        to += &format!("Self::{variant} => {form}({to_form}),\n");
        from += &format!("{form}(value) => {from_form},\n");
    }
    let ty = name(path(oneof.full_name()), message.name());
    let to = format!("Some(match self {{\n{to}}})");
    let from = format!("Ok(match required(field, form)? {{\n{from}{others}}})");
    write_impl(out, &ty, &format!("Option<{form}>"), &to, &from);
}

/// Returns three code fragments for a `oneof` field: the variant's pattern, the conversion to protobuf, and the
/// conversion back.
fn variant(field: &FieldDescriptor) -> (String, String, String) {
    let of = path(field.full_name());
    let variant = name(of, &camel_case(field.name()));
    match field.kind() {
        Kind::Message(message) if message.fields().len() == 0 => {
            let from = format!("Self::{variant}");
            (variant, format!("pb::{} {{}}", message.name()), from)
        }
        Kind::Message(message) if is_in(INLINE, message.full_name()) => {
            let mut names = String::new();
            let mut to = String::new();
            let mut from = String::new();
            for Member { name, field, path } in members(&message, of) {
                names += &format!("{name}, ");
                to += &format!("{field}: InSchema::to_schema({name}), ");
                from += &format!("{name}: InSchema::from_schema(value.{field}, {path:?})?, ");
            }
            let to = format!("pb::{} {{ {to}}}", message.name());
            (format!("{variant} {{ {names}}}"), to, format!("Self::{variant} {{ {from}}}"))
        }
        _ => {
            let variant = if variant.contains("value") { variant } else { format!("{variant}(value)") };
            let from = format!("{{ let value = InSchema::from_schema(value, {of:?})?; Self::{variant} }}");
            (variant, "InSchema::to_schema(value)".to_owned(), from)
        }
    }
}

fn write_enum(out: &mut String, of: &EnumDescriptor) {
    let form = format!("pb::{}", of.name());
    let prefix = format!("{}_", snake_case(of.name()));
    let mut to = String::new();
    let mut from = String::new();
    for value in of.values().filter(|value| value.number() != 0) {
        let value = value.name().to_lowercase();
        let variant = camel_case(value.strip_prefix(&prefix).unwrap_or(&value));
        to += &format!("Self::{variant} => {form}::{variant},\n");
        from += &format!("Ok({form}::{variant}) => Ok(Self::{variant}),\n");
    }
    let to = format!("i32::from(match self {{\n{to}}})");
    let none = format!("Ok({form}::Unspecified) => Err(DecodeError::Missing(field))");
    let from =
        format!("match {form}::try_from(form) {{\n{from}{none},\nErr(_) => Err(DecodeError::Invalid(field)),\n}}");
    write_impl(out, &name(of.name(), of.name()), "i32", &to, &from);
}

fn write_impl(out: &mut String, ty: &str, form: &str, to: &str, from: &str) {
    let from = format!("fn from_schema(form: {form}, field: Field) -> Result<Self, DecodeError> {{\n{from}\n}}");
    let to = format!("fn to_schema(&self) -> {form} {{\n{to}\n}}");
    *out += &format!("impl InSchema<{form}> for {ty} {{\n{to}\n\n{from}\n}}\n\n");
}

/// Converts `create_secret` to `CreateSecret`.
fn camel_case(snake: &str) -> String {
    let word = |word: &str| word.split_at_checked(1).map(|(first, rest)| first.to_uppercase() + rest);
    snake.split('_').filter_map(word).collect()
}

/// Converts `CreateSecret` to `create_secret`.
fn snake_case(camel: &str) -> String {
    let mut snake = String::new();
    for letter in camel.chars() {
        if letter.is_uppercase() && !snake.is_empty() {
            snake.push('_');
        }
        snake.extend(letter.to_lowercase());
    }
    snake
}
