//! Collects a request's IAM condition keys from its caller, time, origin, resource and parameters.
//!
//! A key is set only if it has a value, because condition operators distinguish an absent key from an empty one.

use std::borrow::Cow;

use jiff::Timestamp as Date;
use policy::Context;
use state::EncryptionKey;
use types::{KeySpec, Principal, Tag, Timestamp};

use super::object::{KeyObject, Object, SecretObject};
use crate::pipeline::RequestContext;
use crate::pipeline::caller::Caller;

/// The service name that key policies see when Secrets Manager uses a key on a caller's behalf.
const SECRETS_MANAGER: &str = "secretsmanager.amazonaws.com";

/// Collects the condition keys of one request.
pub(crate) struct Conditions<'c, 'v>(&'c mut Context<'v>);

impl<'c, 'v> Conditions<'c, 'v> {
    pub(super) const fn new(context: &'c mut Context<'v>) -> Self {
        Self(context)
    }

    /// Sets the keys for the request time.
    pub(super) fn set_time_keys(&mut self, now: Timestamp) {
        self.set_some("aws:CurrentTime", date(now));
        self.set("aws:EpochTime", (now.as_millis() / 1_000).to_string());
    }

    /// Sets the keys that describe the caller's connection.
    pub(super) fn set_connection_keys(&mut self, caller: &'v Caller) {
        self.flag("aws:SecureTransport", true);
        self.set_some("aws:SourceIp", caller.peer.map(|ip| ip.to_canonical().to_string()));
        self.set_some("aws:UserAgent", caller.user_agent.as_deref());
    }

    pub(crate) fn set(&mut self, key: &'static str, value: impl Into<Cow<'v, str>>) {
        self.0.set(key, value);
    }

    /// Sets a key if it has a value.
    pub(crate) fn set_some(&mut self, key: &'static str, value: Option<impl Into<Cow<'v, str>>>) {
        if let Some(value) = value {
            self.0.set(key, value);
        }
    }

    /// Sets a Bool key.
    pub(crate) fn flag(&mut self, key: &'static str, value: bool) {
        self.0.set(key, if value { "true" } else { "false" });
    }

    /// Sets a multivalued key. With no values, the key stays absent.
    pub(crate) fn set_many(&mut self, key: &'static str, values: impl IntoIterator<Item = impl Into<Cow<'v, str>>>) {
        self.0.set_many(key, values);
    }

    /// Sets `aws:RequestTag/KEY` and `aws:TagKeys` for the tags in a request.
    pub(crate) fn request_tags(&mut self, tags: &'v [Tag]) {
        for tag in tags {
            self.0.set(format!("aws:RequestTag/{}", tag.key), &*tag.value);
        }
        self.0.set_many("aws:TagKeys", tags.iter().map(|tag| &*tag.key));
    }

    /// Sets the keys that describe a KMS key of this spec, including the deprecated names that AWS still supports.
    pub(crate) fn key_properties(&mut self, spec: KeySpec) {
        self.set("kms:KeySpec", spec.name());
        self.set("kms:CustomerMasterKeySpec", spec.name());
        self.set("kms:KeyUsage", spec.usage().name());
        self.set("kms:CustomerMasterKeyUsage", spec.usage().name());
        self.set("kms:KeyOrigin", "AWS_KMS");
        self.flag("kms:MultiRegion", false);
    }

    /// Sets the identity provider condition key `ISSUER:key`.
    pub(crate) fn set_issuer_key(&mut self, issuer: &str, key: &str, value: impl Into<Cow<'v, str>>) {
        self.0.set(format!("{issuer}:{key}"), value);
    }

    /// Sets one key per tag, named `prefix` followed by the tag key.
    pub(crate) fn tags(&mut self, prefix: &str, tags: &'v [Tag]) {
        for tag in tags {
            self.0.set(format!("{prefix}{}", tag.key), &*tag.value);
        }
    }
}

/// Returns the condition keys for the caller and the resource, without those from request parameters.
pub(super) fn of<'v>(ctx: &'v RequestContext<'_>, object: &'v Object<'v>) -> Context<'v> {
    let mut context = Context::with_capacity(32);
    let mut conditions = Conditions(&mut context);
    set_caller_keys(&mut conditions, ctx);
    match object {
        Object::Any | Object::Nothing => {}
        Object::Role(role) => conditions.tags("aws:ResourceTag/", role.role.map_or(&[], |role| role.tags.as_slice())),
        Object::Secret(secret) => set_secret_keys(&mut conditions, secret, ctx),
        Object::Key(key) => set_kms_keys(&mut conditions, key, ctx),
        Object::Topic { topic, .. } => conditions.tags("aws:ResourceTag/", &topic.settings.tags),
        Object::Named { tags, .. } => conditions.tags("aws:ResourceTag/", tags),
    }
    context
}

/// Adds the condition keys that `from` sets.
pub(super) fn add<'v>(context: &mut Context<'v>, from: impl FnOnce(&mut Conditions<'_, 'v>)) {
    from(&mut Conditions(context));
}

fn set_caller_keys<'v>(conditions: &mut Conditions<'_, 'v>, ctx: &'v RequestContext<'_>) {
    conditions.set_time_keys(ctx.policy_time());
    conditions.set_connection_keys(ctx.caller);
    conditions.set("aws:RequestedRegion", ctx.namespace.region.as_str());
    conditions.flag("aws:PrincipalIsAWSService", false);
    conditions.set_some("aws:PrincipalAccount", ctx.principal.account().map(|account| account.to_string()));
    match &ctx.principal {
        Principal::Root(account) => {
            conditions.set("aws:PrincipalType", "Account");
            conditions.set("aws:PrincipalArn", ctx.principal.arn());
            conditions.set("aws:userid", account.to_string());
        }
        Principal::User(user) => {
            conditions.set("aws:PrincipalType", "User");
            conditions.set("aws:PrincipalArn", ctx.principal.arn());
            conditions.set("aws:userid", user.id.as_str());
            conditions.set("aws:username", user.name.as_str());
        }
        Principal::Session(session) => {
            conditions.set("aws:PrincipalType", "AssumedRole");
            conditions.set("aws:PrincipalArn", session.role_arn());
            conditions.set("aws:userid", format!("{}:{}", session.role.as_str(), session.session));
        }
        Principal::System => {}
    }
    for tag in super::principal_tags(ctx) {
        conditions.0.set(format!("aws:PrincipalTag/{}", tag.key), &*tag.value);
    }
    super::sessions::set_session_keys(conditions, ctx);
}

/// Formats a timestamp for date conditions.
pub(super) fn date(at: Timestamp) -> Option<String> {
    let seconds = i64::try_from(at.as_millis() / 1_000).ok()?;
    Date::from_second(seconds).ok().map(|date| date.to_string())
}

/// The keys that [`set_secret_keys`] sets, or their prefixes. Listings assume that all others are the same for every secret.
const SECRET_KEYS: [&str; 5] = [
    "secretsmanager:SecretId",
    "secretsmanager:ResourceTag/",
    "aws:ResourceTag/",
    "secretsmanager:SecretPrimaryRegion",
    "secretsmanager:resource/AllowRotationLambdaArn",
];

/// Returns whether a key can differ between secrets.
pub(super) fn describes_secret(key: &str) -> bool {
    SECRET_KEYS.iter().any(|prefix| key.get(..prefix.len()).is_some_and(|start| start.eq_ignore_ascii_case(prefix)))
}

fn set_secret_keys<'v>(conditions: &mut Conditions<'_, 'v>, object: &'v SecretObject<'v>, ctx: &'v RequestContext<'_>) {
    let [id, service_tag, global_tag, primary_region, rotation_function] = SECRET_KEYS;
    conditions.set(id, &*object.arn);
    let Some(secret) = object.secret else { return };
    let tags = secret.tags.as_deref().unwrap_or_default();
    conditions.tags(service_tag, tags);
    conditions.tags(global_tag, tags);
    let primary = ctx.state().primary_region(secret).unwrap_or(&secret.namespace.region);
    conditions.set(primary_region, primary.as_str());
    let function = secret.rotation.as_ref().map(|rotation| &*rotation.function);
    conditions.set_some(rotation_function, function);
}

fn set_kms_keys<'v>(conditions: &mut Conditions<'_, 'v>, object: &'v KeyObject<'v>, ctx: &'v RequestContext<'_>) {
    conditions.set_some("kms:CallerAccount", ctx.principal.account().map(|account| account.to_string()));
    if object.is_via_secrets {
        // Use the service endpoint in the key's region. For a replica's key, this differs from the request's region.
        let region = object.key.and_then(|key| key.region.as_ref()).unwrap_or(&ctx.namespace.region);
        conditions.set("kms:ViaService", format!("secretsmanager.{region}.amazonaws.com"));
        conditions.flag("aws:ViaAWSService", true);
        conditions.set_many("aws:CalledVia", [SECRETS_MANAGER]);
        conditions.set("aws:CalledViaFirst", SECRETS_MANAGER);
        conditions.set("aws:CalledViaLast", SECRETS_MANAGER);
    } else {
        conditions.flag("aws:ViaAWSService", false);
    }
    for (key, value) in object.context.into_iter().flatten() {
        conditions.0.set(format!("kms:EncryptionContext:{key}"), value.as_str());
    }
    let context_keys = object.context.into_iter().flatten().map(|(key, _)| key.as_str());
    conditions.set_many("kms:EncryptionContextKeys", context_keys);
    conditions.set_some("kms:RequestAlias", object.alias.map(|alias| alias.as_str()));
    if let Some(key) = object.key {
        set_kms_metadata_keys(conditions, key, ctx);
    }
}

fn set_kms_metadata_keys<'v>(conditions: &mut Conditions<'_, 'v>, key: &'v EncryptionKey, ctx: &'v RequestContext<'_>) {
    conditions.key_properties(key.kind.spec());
    conditions.tags("aws:ResourceTag/", &key.tags);
    let aliases = ctx.state().aliases_of(&key.id, None).map(|alias| alias.name.as_str());
    conditions.set_many("kms:ResourceAliases", aliases);
}
