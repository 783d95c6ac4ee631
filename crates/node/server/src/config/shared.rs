//! The sections that can come from either the configuration file or the cluster.
//!
//! Cluster settings are converted to a TOML table and then parsed and checked by the same code as the file.

use std::sync::Arc;

use anyhow::{Context, anyhow, bail};
use net::TrustedProxies;
use serde::{Deserialize, Serialize, Serializer};
use state::{SettingKey, SettingKind};
use toml::{Table, Value};
use zeroize::Zeroizing;

use super::monitoring::{Notify, Usage};
use super::{Audit, Limits, Material, Oidc, Reads, Rotation, one_line};

/// The value of one key, before it is parsed.
#[derive(Clone, PartialEq)]
pub(crate) enum RawValue {
    File(Value),
    /// For a key that refers to a file, these are the file's contents.
    Cluster(Zeroizing<String>),
}

/// The parsed sections. Those without any key have their defaults.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Shared {
    pub(crate) audit: Audit,
    pub(crate) rotation: Rotation,
    pub(crate) oidc: Oidc,
    pub(crate) notify: Notify,
    pub(crate) usage: Usage,
    pub(crate) limits: Limits,
    pub(crate) reads: Reads,
    pub(crate) client: SharedClient,
    pub(crate) keys: SharedKeys,
}

/// The cluster-wide part of `[client]`.
#[derive(Debug, Default, Deserialize, Serialize)]
pub(crate) struct SharedClient {
    #[serde(deserialize_with = "super::trusted_proxies", serialize_with = "networks")]
    pub(crate) trusted_proxies: TrustedProxies,
}

/// The part of `[keys]` that can be stored in the cluster.
#[derive(Debug, Default, Deserialize, Serialize)]
pub(crate) struct SharedKeys {
    pub(crate) retire_barrier_terms: bool,
}

impl Shared {
    /// Parses and checks the values. Reads no file.
    pub(crate) fn parse(values: &[(SettingKey, RawValue)]) -> anyhow::Result<Self> {
        let mut table = Table::new();
        for (key, value) in values {
            let mut section = &mut table;
            for name in key.section().split('.') {
                let entry = section.entry(name).or_insert_with(|| Value::Table(Table::new()));
                section = entry.as_table_mut().with_context(|| format!("{name} is not a section"))?;
            }
            section.insert(key.field().to_owned(), to_toml(*key, value)?);
        }
        let mut shared: Self = table.try_into().map_err(|error| one_line(&error))?;
        for (key, value) in values.iter().filter(|(key, _)| key.kind.is_file()) {
            let RawValue::Cluster(contents) = value else { continue };
            let Some(material) = shared.material(*key) else { bail!("{} does not refer to a file", key.name) };
            *material = Material::Stored(Arc::new(contents.clone()));
        }
        check(&shared.audit, &shared.rotation, &shared.oidc, &shared.notify, &shared.usage)?;
        Ok(shared)
    }

    /// Returns the file that a key refers to, if the key is set.
    pub(crate) fn material(&mut self, key: SettingKey) -> Option<&mut Material> {
        let audit = &mut self.audit;
        let notify = &mut self.notify;
        match key.name {
            "audit.syslog.ca" => audit.syslog.as_mut()?.ca.as_mut(),
            "audit.syslog.certificate" => audit.syslog.as_mut()?.certificate.as_mut(),
            "audit.syslog.key" => audit.syslog.as_mut()?.key.as_mut(),
            "audit.https.ca" => audit.https.as_mut()?.ca.as_mut(),
            "audit.https.authorization_file" => audit.https.as_mut()?.authorization_file.as_mut(),
            "notify.ca" => notify.ca.as_mut(),
            "notify.signing_key_file" => notify.signing_key_file.as_mut(),
            "notify.smtp.ca" => notify.smtp.as_mut()?.ca.as_mut(),
            "notify.smtp.password_file" => notify.smtp.as_mut()?.password_file.as_mut(),
            _ => None,
        }
    }
}

/// Checks the sections without reading any file.
pub(super) fn check(
    audit: &Audit,
    rotation: &Rotation,
    oidc: &Oidc,
    notify: &Notify,
    usage: &Usage,
) -> anyhow::Result<()> {
    audit.check()?;
    rotation.check()?;
    oidc.key_sources()?;
    notify.check()?;
    usage.prices().map(drop)
}

/// Returns the value of a key in a configuration table.
pub(crate) fn lookup<'a>(table: &'a Table, name: &str) -> Option<&'a Value> {
    let (section, field) = name.rsplit_once('.')?;
    section.split('.').try_fold(table, |table, name| table.get(name)?.as_table())?.get(field)
}

fn to_toml(key: SettingKey, value: &RawValue) -> anyhow::Result<Value> {
    Ok(match (value, key.kind) {
        (RawValue::File(value), _) => value.clone(),
        // A placeholder, which is replaced with the contents after parsing.
        (RawValue::Cluster(_), SettingKind::Certificates | SettingKind::Secret) => Value::String(String::new()),
        (RawValue::Cluster(text), SettingKind::Text | SettingKind::Url) => Value::String(text.as_str().to_owned()),
        (RawValue::Cluster(text), SettingKind::Toml) => text
            .trim()
            .parse()
            .map_err(|_| anyhow!("{}: expected a TOML value, such as 5, true or [\"one\", \"two\"]", key.name))?,
    })
}

fn networks<S: Serializer>(proxies: &TrustedProxies, serializer: S) -> Result<S::Ok, S::Error> {
    proxies.to_strings().serialize(serializer)
}
