//! Maps source names to secret names, and applies the cluster's rules before anything is written. The rules come
//! from `types`, where the server takes them from too.

use std::collections::HashMap;

use types::{SecretName, StagingLabel, Tag, VersionId, limits};

use crate::secret::{Content, Entry, Secret, Version};

/// How names in the source become names in the cluster.
#[derive(Clone, Debug, Default)]
pub struct Naming {
    /// Text to put before each name. A slash is added if it ends with a letter or digit.
    pub prefix: String,
    /// Whether to replace each character that is invalid in a name with a hyphen.
    pub replaces_invalid: bool,
}

impl Naming {
    /// Returns the folder that contains all imported secrets.
    pub(crate) fn folder(&self) -> String {
        let mut prefix = self.name("");
        prefix.truncate(prefix.rfind('/').map_or(0, |slash| slash + 1));
        prefix
    }

    pub(crate) fn name(&self, source: &str) -> String {
        let separator = if self.prefix.ends_with(|c: char| c.is_ascii_alphanumeric()) { "/" } else { "" };
        let path = source.chars().map(|c| if self.replaces_invalid && !is_name_char(c) { '-' } else { c });
        self.prefix.chars().chain(separator.chars()).chain(path).collect()
    }
}

/// Returns each entry with its name in the cluster. Entries that cannot be stored are marked as failed.
pub(crate) fn prepare(mut entries: Vec<Entry>, naming: &Naming, drops_tags: bool) -> Vec<(String, Entry)> {
    entries.sort_by(|a, b| a.source.cmp(&b.source));
    let mut named: Vec<_> = entries.into_iter().map(|entry| (naming.name(&entry.source), entry)).collect();
    let mut sources: HashMap<String, Vec<String>> = HashMap::new();
    for (name, entry) in named.iter().filter(|(_, entry)| !matches!(entry.content, Content::Skipped(_))) {
        sources.entry(name.clone()).or_default().push(entry.source.clone());
    }
    for (name, Entry { source, content, warnings }) in &mut named {
        let Content::Secret(secret) = content else { continue };
        let checked = check_name(name)
            .and_then(|()| check_collision(name, source, sources.get(name.as_str()).map_or(&[], Vec::as_slice)))
            .and_then(|()| fit_versions(secret, warnings))
            .and_then(|()| check_metadata(secret))
            .and_then(|()| fit_tags(&mut secret.tags, drops_tags, warnings));
        if let Err(reason) = checked {
            *content = Content::Failed(reason);
        }
    }
    named
}

fn is_name_char(c: char) -> bool {
    SecretName::parse_new(c.encode_utf8(&mut [0; 4])).is_ok()
}

fn check_name(name: &str) -> Result<(), String> {
    match name.chars().find(|c| !is_name_char(*c)) {
        Some(c) => Err(format!("a secret name cannot contain {c:?}: pass --replace-invalid to use a hyphen instead")),
        None if SecretName::parse_new(name).is_ok() => Ok(()),
        None => {
            Err(format!("the name has {} characters, but must have 1 to {}", name.len(), limits::SECRET_NAME_CHARS))
        }
    }
}

/// Of several sources with the same name, only the one that needed no replacements keeps it.
fn check_collision(name: &str, source: &str, sources: &[String]) -> Result<(), String> {
    match sources.iter().find(|other| *other != source) {
        Some(other) if !source.chars().all(is_name_char) => {
            Err(format!("its new name {name} collides with {other:?}: rename one of them in the source"))
        }
        _ => Ok(()),
    }
}

fn check_metadata(secret: &Secret) -> Result<(), String> {
    for version in secret.versions() {
        let labels = version.labels.iter().map(|label| StagingLabel::parse(label).map(drop));
        let checked = VersionId::parse(&version.id).and_then(|_| labels.collect::<Result<(), _>>());
        checked.map_err(|error| format!("version {} is invalid: {error}", version.id))?;
    }
    match &secret.description {
        Some(text) if text.chars().count() > limits::DESCRIPTION_CHARS => {
            Err(format!("the description has more than {} characters", limits::DESCRIPTION_CHARS))
        }
        _ => Ok(()),
    }
}

pub(crate) fn size_problem(version: &Version) -> Option<String> {
    let size = version.value.expose_bytes().len();
    let limit = limits::SECRET_VALUE_BYTES;
    (!(1..=limit).contains(&size)).then(|| format!("has {size} bytes, but a value must have 1 to {limit}"))
}

/// Drops other versions that are too large. The current version is required.
fn fit_versions(secret: &mut Secret, warnings: &mut Vec<String>) -> Result<(), String> {
    if let Some(problem) = secret.current().and_then(|current| size_problem(current)) {
        return Err(format!("the value {problem}"));
    }
    for versions in [&mut secret.history, &mut secret.staged] {
        versions.retain(|version| {
            let Some(problem) = size_problem(version) else { return true };
            warnings.push(format!("version {} is not imported: it {problem}", version.id));
            false
        });
    }
    Ok(())
}

/// Policies can depend on tags, so tags other than AWS's own are only dropped on request.
fn fit_tags(tags: &mut Vec<(String, String)>, drops_tags: bool, warnings: &mut Vec<String>) -> Result<(), String> {
    let mut kept = Vec::new();
    let mut reserved = Vec::new();
    for (key, value) in tags.drain(..) {
        if Tag::is_reserved_key(&key) {
            reserved.push(key);
            continue;
        }
        match tag_problem(&key, &value, kept.len()) {
            None => kept.push((key, value)),
            Some(problem) if drops_tags => warnings.push(format!("the tag {key:?} is not imported: it {problem}")),
            Some(problem) => return Err(format!("the tag {key:?} {problem}: pass --drop-tags to omit such tags")),
        }
    }
    if !reserved.is_empty() {
        warnings.push(format!("reserved tags are not imported: {}", reserved.join(", ")));
    }
    *tags = kept;
    Ok(())
}

fn tag_problem(key: &str, value: &str, earlier_tags: usize) -> Option<String> {
    if let Some(c) = key.chars().chain(value.chars()).find(|c| !Tag::is_valid_char(*c)) {
        Some(format!("contains the invalid character {c:?}"))
    } else if !(1..=limits::TAG_KEY_CHARS).contains(&key.chars().count()) {
        Some(format!("does not have a key of 1 to {} characters", limits::TAG_KEY_CHARS))
    } else if value.chars().count() > limits::TAG_VALUE_CHARS {
        Some(format!("has a value of more than {} characters", limits::TAG_VALUE_CHARS))
    } else if earlier_tags >= limits::TAGS_PER_SECRET {
        Some(format!("exceeds the limit of {} tags", limits::TAGS_PER_SECRET))
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn results(sources: &[&str], naming: &Naming) -> Vec<String> {
        let entries = sources.iter().map(|source| Entry::new(*source, Secret::from_text("v"), Vec::new()));
        let describe = |(name, entry): (String, Entry)| match entry.content {
            Content::Secret(_) => name,
            Content::Skipped(reason) | Content::Failed(reason) => reason,
        };
        prepare(entries.collect(), naming, false).into_iter().map(describe).collect()
    }

    #[test]
    fn prefix_is_a_directory_unless_it_ends_with_punctuation() {
        for (prefix, name) in [("", "db"), ("old", "old/db"), ("old/", "old/db"), ("old-", "old-db")] {
            assert_eq!(results(&["db"], &Naming { prefix: prefix.to_owned(), ..Naming::default() }), [name]);
        }
    }

    #[test]
    fn invalid_and_colliding_names_fail() {
        let plain = results(&["", "a b", &"x".repeat(513)], &Naming::default());
        assert!(plain[0].contains("0 characters") && plain[1].contains("' '") && plain[2].contains("513"), "{plain:?}");
        let replacing = Naming { replaces_invalid: true, ..Naming::default() };
        let replaced = results(&["a b", "a-b", "c d", "c:d", "e€f"], &replacing);
        assert_eq!([&replaced[1], &replaced[4]], ["a-b", "e-f"]);
        assert!([0, 2, 3].into_iter().all(|at| replaced[at].contains("collides")), "{replaced:?}");
    }

    #[test]
    fn only_an_oversized_current_version_fails() {
        let version = |size: usize| Version::text(size.to_string(), &"x".repeat(size));
        let mut warnings = Vec::new();
        let mut secret = Secret { history: vec![version(65_537), version(65_536)], ..Secret::default() };
        fit_versions(&mut secret, &mut warnings).unwrap();
        assert_eq!((secret.history.len(), warnings.len()), (1, 1));
        secret.history.push(version(65_537));
        assert!(fit_versions(&mut secret, &mut warnings).unwrap_err().contains("65537 bytes"));
    }

    #[test]
    fn invalid_metadata_fails() {
        let described = |chars| Secret { description: Some("é".repeat(chars)), ..Secret::from_text("v") };
        assert_eq!(check_metadata(&described(2_048)), Ok(()));
        assert!(check_metadata(&described(2_049)).unwrap_err().contains("2048"));
        let short_id = Secret { history: vec![Version::text("v1".to_owned(), "v")], ..Secret::default() };
        assert!(check_metadata(&short_id).unwrap_err().contains("32 to 64"));
    }

    #[test]
    fn tags_are_only_dropped_on_request() {
        let tag = |key: &str, value: &str| (key.to_owned(), value.to_owned());
        let mut tags = vec![tag("aws:stack", "s"), tag("comma", "a,b"), tag("long", &"x".repeat(257))];
        tags.extend((0..51).map(|n| tag(&n.to_string(), "")));
        let mut warnings = Vec::new();
        assert!(fit_tags(&mut tags.clone(), false, &mut warnings).unwrap_err().contains("--drop-tags"));
        fit_tags(&mut tags, true, &mut warnings).unwrap();
        assert_eq!((tags.len(), warnings.len()), (50, 4));
    }

    #[test]
    fn managed_name_needs_a_replacement() {
        assert!(check_name("rds!db-1").unwrap_err().contains("--replace-invalid"));
        assert_eq!(Naming { replaces_invalid: true, ..Naming::default() }.name("rds!db-1"), "rds-db-1");
    }
}
