//! UpdateSettings: validates a change, and stores it unless the settings have changed in the meantime.

use std::collections::BTreeSet;
use std::sync::OnceLock;

use api::responses;
use api::settings::UpdateSettingsInput;
use state::{Applied, Command, LegacyReadOnly, SettingKey, SettingKind};
use types::byte_size::{self, InvalidSize};
use types::{ApiError, ErrorCode, Namespace};

use super::{SettingValues, SettingsValidator, reductions};
use crate::pipeline::audit::administration;
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::{no_resource, use_case};
use crate::pipeline::{Plan, RequestContext, UseCase, Write};

/// The maximum size of one value, and of all values together.
const MAX_VALUE_BYTES: usize = 64 << 10;
const MAX_TOTAL_BYTES: usize = 256 << 10;
pub(super) const MAX_REGIONS: usize = 100;
/// The maximum number of characters of an unknown key that an error quotes.
const QUOTED_CHARS: usize = 64;

#[derive(Debug)]
pub(crate) struct UpdateSettingsRequest {
    unset: Vec<SettingKey>,
    set: Vec<SettingKey>,
    /// The values of the keys in `set`.
    values: SettingValues,
    revision: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct UpdateSettingsOutput {
    pub(crate) revision: u64,
}

responses! {
    UpdateSettingsOutput: |updated| {
        "Revision": updated.revision,
    }
}

no_resource!(UpdateSettingsRequest);

use_case! {
    /// Sets and removes cluster settings atomically.
    UpdateSettings(UpdateSettingsInput => UpdateSettingsRequest) -> UpdateSettingsOutput = parse;
}

fn parse(input: UpdateSettingsInput, _: &Namespace) -> Result<UpdateSettingsRequest, ApiError> {
    let revision = input.revision.map(i64::cast_unsigned);
    let mut request =
        UpdateSettingsRequest { unset: Vec::new(), set: Vec::new(), values: SettingValues::default(), revision };
    for name in input.unset.unwrap_or_default() {
        let keys: Vec<_> =
            SettingKey::matching(&name).filter(|key| !key.changes_only_by_name() || key.name == name).collect();
        if keys.is_empty() {
            return Err(unknown_key(&name));
        }
        request.unset.retain(|key| !keys.contains(key));
        request.unset.extend(keys);
    }
    for setting in input.values.unwrap_or_default() {
        let key = known_key(setting.key.as_deref())?;
        if key.kind.is_file() {
            return Err(invalid(format!("{} takes the contents of a file, not a path", key.name)));
        }
        request.add(key, setting.value.as_deref().unwrap_or_default())?;
    }
    for setting in input.contents.unwrap_or_default() {
        let key = known_key(setting.key.as_deref())?;
        if matches!(key.kind, SettingKind::Text | SettingKind::Toml) {
            return Err(invalid(format!("{} must be set as a value, so that the audit record shows it", key.name)));
        }
        let bytes = setting.setting_content.as_ref().map_or(&[][..], |content| content.expose_secret());
        request.add(key, str::from_utf8(bytes).map_err(|_| invalid(format!("{} is not UTF-8", key.name)))?)?;
    }
    if request.set.is_empty() && request.unset.is_empty() {
        return Err(invalid("the request changes no setting".to_owned()));
    }
    Ok(request)
}

/// Converts a size with a unit to a TOML integer, which is how it is stored.
fn in_bytes(value: &str) -> Result<String, InvalidSize> {
    let size = value.trim().trim_matches(['"', '\'']);
    let has_unit = size.ends_with(char::is_alphabetic) && !size.starts_with("0x");
    Ok(if has_unit { byte_size::parse(size)?.to_string() } else { size.to_owned() })
}

impl UpdateSettingsRequest {
    fn add(&mut self, key: SettingKey, value: &str) -> Result<(), ApiError> {
        if self.set.contains(&key) {
            return Err(invalid(format!("{} is set twice", key.name)));
        }
        if value.trim().is_empty() {
            return Err(invalid(format!("{} is empty: unset it instead", key.name)));
        }
        if value.len() > MAX_VALUE_BYTES {
            return Err(invalid(format!("{} is larger than {MAX_VALUE_BYTES} bytes", key.name)));
        }
        if key == SettingKey::LEGACY_READ_ONLY && LegacyReadOnly::named(value).is_none() {
            return Err(invalid(format!("{} must be everywhere or session-policies, or be unset", key.name)));
        }
        self.set.push(key);
        if key.name.ends_with("_bytes") {
            self.values.insert(key, &in_bytes(value).map_err(|error| invalid(format!("{}: {error}", key.name)))?);
        } else {
            self.values.insert(key, value);
        }
        Ok(())
    }

    fn apply_to(&self, current: &SettingValues) -> Result<SettingValues, String> {
        let mut next = current.clone();
        self.unset.iter().for_each(|key| next.remove(*key));
        for key in &self.set {
            self.values.get(*key)?.into_iter().for_each(|value| next.insert(*key, value));
        }
        if next.bytes() > MAX_TOTAL_BYTES {
            return Err(format!("the settings would be larger than {MAX_TOTAL_BYTES} bytes in total"));
        }
        Ok(next)
    }

    /// Returns the keys that change. A supplied secret always counts, or the response would confirm a guess.
    fn changed_keys(&self, current: &SettingValues, next: &SettingValues) -> Vec<SettingKey> {
        let is_supplied_secret = |key: &SettingKey| key.kind.is_encrypted() && self.set.contains(key);
        let keys = SettingKey::ALL.iter().copied();
        keys.filter(|key| is_supplied_secret(key) || current.get(*key) != next.get(*key)).collect()
    }

    /// Rejects a change that would send a stored credential to another destination.
    fn check_credentials(&self, changed: &[SettingKey], next: &SettingValues) -> Result<(), String> {
        let is_kept = |key: &&SettingKey| !self.set.contains(key) && next.get(**key) != Ok(None);
        for credential in SettingKey::ALL.iter().filter(is_kept) {
            if let Some(key) = changed.iter().find(|key| credential.destination_keys().contains(&key.name)) {
                let key = key.name;
                let credential = credential.name;
                return Err(format!(
                    "changing {key} would send the stored {credential} to another destination: supply {credential} \
                     again in the same change, or unset it"
                ));
            }
        }
        Ok(())
    }
}

impl Write for UpdateSettings {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let revision = ctx.state().settings_revision();
        if let Some(expected) = request.revision.filter(|expected| *expected != revision) {
            let message = format!(
                "The settings are at revision {revision}, not {expected}. Nothing was changed. Review them with \
                 `conclave cluster config get`, and retry."
            );
            return Err(ApiError::new(ErrorCode::InvalidRequest, message));
        }
        let current = SettingValues::open(ctx.state(), ctx.barrier);
        let mut next = request.apply_to(&current).map_err(invalid)?;
        let changed = request.changed_keys(&current, &next);
        request.check_credentials(&changed, &next).map_err(invalid)?;
        // Unchanged sections are not validated: an expired certificate in one must not block changes to the others.
        if let Some(validate) = ctx.extension::<OnceLock<SettingsValidator>>().get() {
            let sections: BTreeSet<_> = changed.iter().map(|key| key.section()).collect();
            sections.into_iter().try_for_each(|section| validate(&next, section, ctx.caller.peer)).map_err(invalid)?;
        }
        let named = [request.set.as_slice(), request.unset.as_slice()].concat();
        reductions::defer(&current, &mut next, &named, ctx)?;
        if request.changed_keys(&current, &next).is_empty() && next.reductions == current.reductions {
            return Ok(Plan::Respond(UpdateSettingsOutput { revision }));
        }
        Ok(Plan::Propose(Command::SetSettings(next.to_command(revision, ctx.barrier)?)))
    }

    fn output(applied: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        let names = |keys: &[SettingKey]| keys.iter().map(|key| key.name).collect::<Vec<_>>().join(", ");
        administration(Self::ACTION, ctx, &format!("set [{}], unset [{}]", names(&request.set), names(&request.unset)));
        let revision = ctx.state().settings_revision().saturating_add(1);
        (applied == Applied::BootNoted).then_some(UpdateSettingsOutput { revision })
    }
}

fn known_key(name: Option<&str>) -> Result<SettingKey, ApiError> {
    let name = name.unwrap_or_default();
    SettingKey::named(name).ok_or_else(|| unknown_key(name))
}

fn unknown_key(name: &str) -> ApiError {
    invalid(format!("{:?} is not a cluster setting", name.chars().take(QUOTED_CHARS).collect::<String>()))
}

#[expect(clippy::needless_pass_by_value, reason = "used with `map_err`")]
pub(super) fn invalid(reason: String) -> ApiError {
    ApiError::new(ErrorCode::InvalidParameter, format!("Invalid settings: {reason}. Nothing was changed."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_stored_as_numbers() {
        for (given, stored) in [("145GiB", "155692564480"), ("\"1 kB\"", "1000"), ("1_024", "1_024"), ("0xFF", "0xFF")]
        {
            assert_eq!(in_bytes(given).as_deref(), Ok(stored));
        }
        assert_eq!(in_bytes("300G"), Err(InvalidSize));
    }
}
