//! A rotator's own explanation of a failure. It may quote anything that the rotator has seen, so it is encrypted like a
//! value, and shown only to callers who may read the secret.

use state::{SealedValue, Secret};
use types::{Plaintext, StagingLabel, ValueKind, VersionId, limits};
use zeroize::Zeroizing;

use super::rotators::may_read;
use crate::pipeline::RequestContext;
use crate::pipeline::authorize::questions::optional;
use crate::pipeline::encryption::{SealingKeys, SecretValue, VersionRef, WrappedDataKey};
use crate::pipeline::resource_id::SecretTarget;
use crate::pipeline::secret_keys::key_of;
use crate::secrets::encryption::{may_decrypt, open_for_comparison};
use crate::secrets::exposure::CONNECTION_FIELDS;

/// Takes the place of a version's ID in the encryption context.
const CONTEXT: &str = "conclave-rotator-message-0000000000";
const MASK: &str = "***";
/// A shorter string in a JSON value is no secret, and masking it would garble the message.
const MIN_FIELD_BYTES: usize = 4;

/// Encrypts a message under the secret's key. Returns `None` if the key is unusable.
pub(super) fn seal(message: &str, secret: &Secret, system: &RequestContext<'_>) -> Option<SealedValue> {
    let keys = SealingKeys { own: key_of(secret, system.state())?.as_symmetric()?, replicas: Vec::new() };
    let version = VersionId::parse(CONTEXT).ok()?;
    let of = VersionRef { namespace: &secret.namespace, name: &secret.name, arn: &secret.arn, version: &version };
    let text = Plaintext::new(displayable(message, secret, system).into_bytes());
    system.vault.seal(system.state(), &keys, &of, &SecretValue::new(ValueKind::String, text)).ok()
}

/// Decrypts a message, if the caller may read the secret and the key is still usable.
pub(super) fn open(message: &SealedValue, target: &SecretTarget, ctx: &RequestContext<'_>) -> Option<String> {
    let arn = &ctx.secret(target).ok()?.arn;
    let version = VersionId::parse(CONTEXT).ok()?;
    optional(ctx, || may_read(target, ctx).and_then(|()| may_decrypt(message.key, arn, &version, ctx))).ok()?;
    let wrapped_key = message.ciphertexts.wrapped_key();
    let wrapped = WrappedDataKey { arn, version: &version, by: message.wrapped_by(), wrapped_key };
    let text = ctx.vault.open(ctx.state(), &wrapped, message.kind, message.ciphertexts.value()).ok()?;
    Some(String::from_utf8_lossy(text.plaintext().expose_secret()).into_owned())
}

/// Removes the values that a rotator handles from its message, because messages end up in terminals and logs. The result
/// is one line of limited length.
pub(super) fn displayable(message: &str, secret: &Secret, ctx: &RequestContext<'_>) -> String {
    let labels = [StagingLabel::Current, StagingLabel::Pending, StagingLabel::Previous];
    let retiring = ctx.state().retirement(secret.uid).map(|retirement| &retirement.version);
    let ids = labels.iter().filter_map(|label| secret.version_with_label(label)).chain(retiring);
    let mut values = Zeroizing::new(Vec::new());
    for entry in ids.filter_map(|id| secret.version(id)) {
        let Ok(Some(value)) = open_for_comparison(secret, &entry.version, ctx) else { continue };
        let Ok(text) = str::from_utf8(value.plaintext().expose_secret()) else { continue };
        values.push(text.trim().to_owned());
        if let Ok(json) = serde_json::from_str(text) {
            collect_strings(json, &mut values);
        }
    }
    // A value that contains another must go first.
    values.sort_unstable_by_key(|value| std::cmp::Reverse(value.len()));
    let mut message = Zeroizing::new(message.to_owned());
    for value in values.iter().filter(|value| !value.is_empty()) {
        message = Zeroizing::new(message.replace(value, MASK));
    }
    one_line(&message)
}

/// Replaces control characters, and cuts the text to the length that is stored.
pub(super) fn one_line(text: &str) -> String {
    let shown = |character: char| if character.is_control() { ' ' } else { character };
    text.chars().map(shown).take(limits::ROTATION_FAILURE_CHARS).collect()
}

fn collect_strings(json: serde_json::Value, strings: &mut Vec<String>) {
    match json {
        serde_json::Value::String(text) if text.len() >= MIN_FIELD_BYTES => strings.push(text),
        serde_json::Value::Array(items) => {
            for item in items {
                collect_strings(item, strings);
            }
        }
        serde_json::Value::Object(fields) => {
            for (_, value) in fields.into_iter().filter(|(key, _)| !CONNECTION_FIELDS.contains(&key.as_str())) {
                collect_strings(value, strings);
            }
        }
        _ => {}
    }
}
