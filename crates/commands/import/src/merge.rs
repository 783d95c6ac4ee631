//! Adds what only the cluster knows to the value that is imported: its other keys, and the types of its keys.

use std::collections::HashMap;

use anyhow::{Context, bail, ensure};
use inject::json::{Field, JsonObject, quote};
use uuid::Uuid;
use zeroize::Zeroizing;

use crate::decide::Existing;
use crate::prepare::size_problem;
use crate::secret::{Lineage, Secret, Version};
use crate::value::are_equivalent_texts;

/// Maximum number of nested objects that both values have in common.
const MAX_DEPTH: usize = 32;

/// Makes the merged value the secret's only version, unless the cluster has no keys to contribute. Returns warnings about
/// the versions that are lost.
pub(crate) fn merge(secret: &mut Secret, existing: &mut Existing) -> anyhow::Result<Vec<String>> {
    let Some(new) = replacement(secret, existing) else { return Ok(Vec::new()) };
    let old = existing.value.clone().context("the value in the cluster cannot be read")?;
    let old = old.expose_str().unwrap_or_default();
    let typed = if secret.is_untyped { with_types_of(old, new)? } else { None };
    let Some(merged) = merge_values(old, typed.as_ref().map_or(new, |typed| typed))? else { return Ok(Vec::new()) };
    let followed = diff::follow_changes(old, &merged, new);
    if let Some(copy) = followed.copies.first() {
        bail!("{copy}, so the file must state both keys");
    }
    if are_equivalent_texts(&followed.text, new) {
        return Ok(Vec::new());
    }
    let omits_more = secret.versions().count() > 1 || secret.versions().any(|version| version.labels.len() > 1);
    substitute(secret, existing, &followed.text, old)?;
    let warning = "only the current value is merged: other versions and labels are not imported";
    Ok(if omits_more { vec![warning.to_owned()] } else { Vec::new() })
}

/// Gives the keys of an untyped value, which replaces the whole value in the cluster, the types that they have there.
pub(crate) fn keep_types(secret: &mut Secret, existing: &mut Existing) -> anyhow::Result<()> {
    let new = replacement(secret, existing).filter(|_| secret.is_untyped);
    let (Some(new), Some(old)) = (new, existing.value.clone()) else { return Ok(()) };
    let old = old.expose_str().unwrap_or_default();
    match with_types_of(old, new)?.filter(|typed| !are_equivalent_texts(typed, new)) {
        Some(typed) => substitute(secret, existing, &typed, old),
        None => Ok(()),
    }
}

/// Returns the imported text, if it replaces a different value.
fn replacement<'s>(secret: &'s Secret, existing: &Existing) -> Option<&'s str> {
    let has_other_value = !existing.is_current && !existing.is_deleted && existing.versions.current().is_some();
    secret.current().filter(|_| has_other_value).map(|new| new.value.expose_str().unwrap_or_default())
}

/// Makes `text` the only version that is imported.
fn substitute(secret: &mut Secret, existing: &mut Existing, text: &str, old: &str) -> anyhow::Result<()> {
    // Under the source's ID, the next import would take the version for its own, and replace it without a conflict.
    let version = Version::text(Uuid::new_v4().to_string(), text);
    if let Some(problem) = size_problem(&version) {
        bail!("the result {problem}");
    }
    existing.is_current = are_equivalent_texts(text, old);
    existing.rolled_back = None;
    secret.history = vec![version];
    secret.staged.clear();
    secret.lineage = Lineage::Unknown;
    Ok(())
}

/// Gives each string in `new` the type that its key has in `old`, or fails. Returns `None` unless both are objects.
fn with_types_of(old: &str, new: &str) -> anyhow::Result<Option<Zeroizing<String>>> {
    let typed = convert_strings(old, new);
    if let Some(lost) = typed.as_ref().and_then(|typed| diff::lost_type(old, typed)) {
        bail!("{lost}. To change its type, use `conclave secret set --json`");
    }
    Ok(typed)
}

fn convert_strings(old: &str, new: &str) -> Option<Zeroizing<String>> {
    let old = JsonObject::parse(old).ok()?;
    let old: HashMap<&str, Field<'_>> = old.fields().collect();
    let mut fields = Zeroizing::new(Vec::new());
    for (key, field) in JsonObject::parse(new).ok()?.fields() {
        let text = field.text().ok()?;
        let typed = match old.get(key) {
            Some(old) if old.text().is_ok_and(|old| old == text) => Some(Zeroizing::new(old.raw().to_owned())),
            Some(old) => old.replacement(&text),
            None => None,
        };
        fields.push([quote(key).as_str(), ":", typed.as_ref().map_or(field.raw(), |raw| raw.as_str())].concat());
    }
    let fields = Zeroizing::new(fields.join(","));
    Some(Zeroizing::new(["{", &fields, "}"].concat()))
}

/// Returns `None` if neither value has keys, so that the new one simply wins.
fn merge_values(old: &str, new: &str) -> anyhow::Result<Option<Zeroizing<String>>> {
    ensure!(!env_file::looks_like_dotenv(old), "the value in the cluster is a dotenv file, not a JSON object");
    let old = JsonObject::detect(old).context("the value in the cluster")?;
    match (old, JsonObject::parse(new)) {
        (Some(old), new) => merge_objects(&old, &new.context("the new value")?, MAX_DEPTH).map(Some),
        (None, Ok(_)) => bail!("the value in the cluster is not a JSON object"),
        (None, Err(_)) => Ok(None),
    }
}

fn merge_objects(old: &JsonObject<'_>, new: &JsonObject<'_>, depth: usize) -> anyhow::Result<Zeroizing<String>> {
    ensure!(depth > 0, "the objects are nested more than {MAX_DEPTH} levels deep");
    let mut unused: HashMap<&str, &str> = new.fields().map(|(key, field)| (key, field.raw())).collect();
    let mut fields = Zeroizing::new(Vec::new());
    let mut push = |key: &str, raw: &str| fields.push([&quote(key), ":", raw].concat());
    for (key, field) in old.fields() {
        match unused.remove(key) {
            Some(raw) if field.raw().starts_with('{') => {
                let nested = JsonObject::parse(raw).with_context(|| format!("the new value of {key:?}"))?;
                push(key, &merge_objects(&JsonObject::parse(field.raw())?, &nested, depth - 1)?);
            }
            raw => push(key, raw.unwrap_or(field.raw())),
        }
    }
    for (key, field) in new.fields().filter(|(key, _)| unused.contains_key(key)) {
        push(key, field.raw());
    }
    let fields = Zeroizing::new(fields.join(","));
    Ok(Zeroizing::new(["{", &fields, "}"].concat()))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::secret::CURRENT;

    fn existing(value: Option<&str>) -> Existing {
        let mut existing = Existing { value: value.map(|text| Arc::new(text.into())), ..Existing::default() };
        existing.versions.labels.insert(CURRENT.to_owned(), "local".to_owned());
        existing
    }

    #[test]
    fn merge_keeps_every_key() {
        // For objects, these are the results of `jq -c -s '.[0] * .[1]'`.
        for (old, new, expected) in [
            (r#"{"z": 1, "a": 2}"#, r#"{"b":3,"a":null}"#, r#"{"z":1,"a":null,"b":3}"#),
            (r#"{"db":{"a":1,"l":[1]}}"#, r#"{"db":{"l":[2]}}"#, r#"{"db":{"a":1,"l":[2]}}"#),
            (r#"{"a":1,"b":2}"#, r#"{"b":2}"#, r#"{"a":1,"b":2}"#),
            (r#"{"a":"pw","u":"pg://u:pw@db"}"#, r#"{"a":"x/y"}"#, r#"{"a":"x/y","u":"pg://u:x%2Fy@db"}"#),
            ("old", "new", "new"),
        ] {
            let mut secret = Secret::from_text(new);
            let mut existing = existing(Some(old));
            merge(&mut secret, &mut existing).unwrap();
            assert_eq!(secret.history[0].value.expose_str(), Some(expected));
            assert_eq!(existing.is_current, old == expected);
        }
    }

    #[test]
    fn untyped_values_keep_the_types_in_the_cluster() {
        for (old, text, expected) in [
            ("5432", "5432", "5432"),
            ("5432", "1.10", "1.10"),
            ("false", "true", "true"),
            ("null", "null", "null"),
            ("[1]", "[2]", "[2]"),
            (r#"{"a":1}"#, r#"{"b":2}"#, r#"{"a":1,"b":2}"#),
            (r#""1""#, "2", r#""2""#),
        ] {
            let new = format!(r#"{{"k":{}}}"#, *quote(text));
            let mut secret = Secret { is_untyped: true, ..Secret::from_text(&new) };
            merge(&mut secret, &mut existing(Some(&format!(r#"{{"k":{old}}}"#)))).unwrap();
            assert_eq!(secret.history[0].value.expose_str().unwrap(), format!(r#"{{"k":{expected}}}"#));
        }
    }

    #[test]
    fn type_never_changes_by_accident() {
        let untyped = |text| Secret { is_untyped: true, ..Secret::from_text(text) };
        let old = || existing(Some(r#"{"DEBUG":true,"PORT":5432}"#));
        for new in [r#"{"DEBUG":"no"}"#, r#"{"PORT":"007"}"#] {
            assert!(merge(&mut untyped(new), &mut old()).unwrap_err().to_string().contains("--json"));
            assert!(keep_types(&mut untyped(new), &mut old()).unwrap_err().to_string().contains("--json"));
        }

        let mut secret = untyped(r#"{"DEBUG":"false"}"#);
        keep_types(&mut secret, &mut old()).unwrap();
        assert_eq!(secret.history[0].value.expose_str(), Some(r#"{"DEBUG":false}"#));
    }

    #[test]
    fn merge_fails_rather_than_lose_data() {
        let large = |key| format!(r#"{{"{key}":"{}"}}"#, "hunter2".repeat(5_000));
        for (old, new) in [
            (None, "{}"),
            (Some("hunter2"), "{}"),
            (Some("A=hunter2\nB=2"), "text"),
            (Some(r#"{"a":"hunter2",}"#), "text"),
            (Some(r#"{"a":1}"#), "hunter2"),
            (Some(r#"{"a":"hunter2","b":"hunter2"}"#), r#"{"a":"new"}"#),
            (Some(r#"{"db":{"a":1}}"#), r#"{"db":"hunter2"}"#),
            (Some(large("a").as_str()), large("b").as_str()),
        ] {
            let error = merge(&mut Secret::from_text(new), &mut existing(old)).unwrap_err();
            assert!(!format!("{error:#}").contains("hunter2"));
        }
    }

    #[test]
    fn only_the_sources_value_has_the_sources_version_id() {
        for (old, keeps_id) in [(r#"{"a":0}"#, true), (r#"{"b":0}"#, false)] {
            let mut secret =
                Secret { history: vec![Version::text("v-1".to_owned(), r#"{"a":1}"#)], ..Secret::default() };
            merge(&mut secret, &mut existing(Some(old))).unwrap();
            assert_eq!(secret.history[0].id == "v-1", keeps_id);
        }
    }
}
