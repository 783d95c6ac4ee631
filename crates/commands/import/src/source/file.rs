//! Reads dotenv and JSON files.

use std::collections::{HashMap, HashSet};
use std::fmt;

use anyhow::{Context, bail, ensure};
use inject::json::{Field, JsonError, JsonObject, quote};
use serde_json::value::RawValue;
use zeroize::Zeroizing;

use super::check_count;
use crate::secret::{Entry, Secret};
use crate::value::compact;

/// The names of the key and value fields in a list of pairs, as Infisical's CLI and API write them.
const PAIR_FIELDS: [(&str, &str); 2] = [("key", "value"), ("secretKey", "secretValue")];
const ENCRYPTED: &str = "it is encrypted with sops: import the output of `sops -d --output-type json` instead";
const CONSUL: &str = "it is from `consul kv export`, whose values are base64: decode them with `jq 'map({key, value: \
                      (.value | @base64d)})'` first";

/// The keys and values in a file.
#[derive(Debug)]
pub struct Document {
    pairs: Vec<Pair>,
    is_untyped: bool,
}

struct Pair {
    key: String,
    /// The value as compact JSON.
    json: Zeroizing<String>,
    /// Whether the value names a secret instead of being one.
    is_reference: bool,
    warning: Option<String>,
}

impl fmt::Debug for Pair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Pair")
    }
}

impl Document {
    /// Parses a dotenv file. The last assignment of a name wins, with a warning if it changes the value.
    ///
    /// # Errors
    /// Names the first line that is invalid or ambiguous.
    pub fn from_dotenv(text: &str) -> anyhow::Result<Self> {
        let mut pairs: Vec<Pair> = Vec::new();
        let mut positions = HashMap::new();
        ensure!(!text.lines().any(|line| line.starts_with("sops_mac=")), ENCRYPTED);
        for entry in env_file::assignments(text)? {
            let is_reference = entry.is_reference();
            let env_file::Entry { name, value, line, .. } = entry;
            let position = *positions.entry(name.clone()).or_insert(pairs.len());
            let pair = Pair { key: name, json: quote(&value), is_reference, warning: None };
            match pairs.get_mut(position) {
                Some(earlier) if earlier.json == pair.json => {}
                Some(earlier) => {
                    let warning = format!("{} is set more than once: line {line} overrides earlier values", pair.key);
                    *earlier = Pair { warning: Some(warning), ..pair };
                }
                None => pairs.push(pair),
            }
        }
        Ok(Self { is_untyped: true, ..Self::new(pairs)? })
    }

    /// Parses a JSON object, or a list of objects with `key` and `value` fields.
    ///
    /// # Errors
    /// Fails on any other text, and on a repeated key.
    pub fn from_json(text: &str) -> anyhow::Result<Self> {
        if let Ok(elements) = serde_json::from_str::<Vec<&RawValue>>(text) {
            return Self::from_list(&elements);
        }
        let object = JsonObject::parse(text)?;
        let sops = object.get("sops").and_then(|field| JsonObject::parse(field.raw()).ok());
        ensure!(sops.is_none_or(|sops| sops.get("mac").is_none()), ENCRYPTED);
        Self::new(object.fields().map(|(key, field)| Pair::from_json(key, field)).collect::<Result<_, _>>()?)
    }

    fn from_list(elements: &[&RawValue]) -> anyhow::Result<Self> {
        let mut pairs = Vec::new();
        let mut keys = HashSet::new();
        for (index, element) in elements.iter().enumerate() {
            let pair = Pair::from_element(element).with_context(|| format!("element {} of the list", index + 1))?;
            ensure!(keys.insert(pair.key.clone()), JsonError::DuplicateKey(pair.key));
            pairs.push(pair);
        }
        Self::new(pairs)
    }

    fn new(pairs: Vec<Pair>) -> anyhow::Result<Self> {
        ensure!(!pairs.is_empty(), "it contains no values");
        check_count(pairs.len())?;
        Ok(Self { pairs, is_untyped: false })
    }

    /// Returns one secret, a JSON object with all keys.
    pub fn into_secret(self, name: &str) -> Entry {
        let mut fields = Zeroizing::new(Vec::new());
        let mut warnings = Vec::new();
        for Pair { key, json, is_reference, warning } in self.pairs {
            warnings.extend(warning);
            if is_reference {
                warnings.push(format!("{key} is not imported: it is a reference to a secret"));
            } else {
                fields.push(format!("{}:{}", *quote(&key), *json));
            }
        }
        if fields.is_empty() {
            return Entry::skipped(name, "the file contains only references to secrets");
        }
        let fields = Zeroizing::new(fields.join(","));
        let secret = Secret::from_text(&Zeroizing::new(format!("{{{}}}", *fields)));
        Entry::new(name, Secret { is_untyped: self.is_untyped, ..secret }, warnings)
    }

    /// Returns one secret per key. A string is stored as it is, and any other value as JSON.
    pub fn into_each(self) -> Vec<Entry> {
        let entry = |Pair { key, json, is_reference, warning }| {
            let text = serde_json::from_str::<String>(&json).map_or_else(|_| json.clone(), Zeroizing::new);
            let entry = match json.as_str() {
                _ if is_reference => Entry::skipped(key, "it is a reference to a secret"),
                "null" | "\"\"" => {
                    Entry::skipped(key, "it has no value, and a secret cannot be empty: omit --each to keep it")
                }
                _ => Entry::new(key, Secret::from_text(&text), Vec::new()),
            };
            Entry { warnings: warning.into_iter().collect(), ..entry }
        };
        self.pairs.into_iter().map(entry).collect()
    }
}

impl Pair {
    fn from_json(key: &str, field: Field<'_>) -> anyhow::Result<Self> {
        field.text().with_context(|| format!("the key {key:?}"))?;
        // Every string in a nested value starts after a quote.
        if let Some(what) = compact(field.raw()).split('"').find_map(env_file::foreign_value) {
            bail!("the key {key:?} has {what} rather than a value: decrypt or resolve it with that tool first");
        }
        let warning = env_file::reference_warning(field.raw()).map(|warning| format!("{key} {warning}"));
        Ok(Self { key: key.to_owned(), json: compact(field.raw()), is_reference: false, warning })
    }

    fn from_element(element: &RawValue) -> anyhow::Result<Self> {
        let object = JsonObject::parse(element.get())?;
        match PAIR_FIELDS.iter().find_map(|(key, value)| object.get(key).zip(object.get(value))) {
            Some((key, value)) if key.raw().starts_with('"') => {
                ensure!(object.get("flags").is_none(), CONSUL);
                Self::from_json(&key.text()?, value)
            }
            _ => bail!("it does not have the form {{\"key\": NAME, \"value\": VALUE}}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::secret::Content;

    fn describe(entry: &Entry) -> String {
        match &entry.content {
            Content::Secret(secret) => format!("{}={}", entry.source, secret.history[0].value.expose_str().unwrap()),
            Content::Skipped(_) | Content::Failed(_) => format!("{} skipped", entry.source),
        }
    }

    fn each(document: Document) -> Vec<String> {
        document.into_each().iter().map(describe).collect()
    }

    #[test]
    fn dotenv_reports_overrides_and_references() {
        let text = "A=1\r\nB='x \"y\"'\r\nA=2\r\nB='x \"y\"'\r\nC=conclave://db#password\r\nD=\r\n";
        let entry = Document::from_dotenv(text).unwrap().into_secret("app");
        assert_eq!(describe(&entry), r#"app={"A":"2","B":"x \"y\"","D":""}"#);
        assert!(matches!(&entry.warnings[..], [a, c] if a.contains("line 3") && c.starts_with("C ")), "{entry:?}");
        assert_eq!(each(Document::from_dotenv(text).unwrap()), ["A=2", "B=x \"y\"", "C skipped", "D skipped"]);
    }

    #[test]
    fn json_values_keep_their_text() {
        let text = r#"{ "s": "a\nb", "n": 12345678901234567890.10, "o": {"k": [true]}, "z": null, "t": "null" }"#;
        let expected = ["s=a\nb", "n=12345678901234567890.10", r#"o={"k":[true]}"#, "z skipped", "t=null"];
        assert_eq!(each(Document::from_json(text).unwrap()), expected);
        assert_eq!(describe(&Document::from_json(text).unwrap().into_secret("a")), format!("a={}", *compact(text)));
    }

    #[test]
    fn lists_of_pairs_are_read() {
        let text = r#"[{"key":"A","value":"1","type":"shared"},{"secretKey":"B","secretValue":"2"}]"#;
        assert_eq!(each(Document::from_json(text).unwrap()), ["A=1", "B=2"]);
    }

    #[test]
    fn ambiguous_files_are_rejected_without_quoting_values() {
        for (text, problem) in [
            (r#"{"a":"hunter2","a":"b"}"#, "more than once"),
            (r#"[{"key":"a","value":"hunter2"},{"key":"a","value":"b"}]"#, "more than once"),
            (r#"[{"name":"a","value":"hunter2"}]"#, "element 1"),
            (r#"{"a":"hunter2",}"#, "line 1"),
            ("{\"a\":\"hunter2\"}\n{\"b\":1}", "line 2"),
            (r#"{"a":"hunter2\ud800"}"#, "surrogate"),
            (r#"{"a":"ENC[hunter2]","sops":{"mac":"x"}}"#, "sops -d"),
            (r#""hunter2""#, "not a JSON object"),
            ("{}", "no values"),
        ] {
            let error = format!("{:#}", Document::from_json(text).unwrap_err());
            assert!(error.contains(problem) && !error.contains("hunter2"), "{text}: {error}");
        }
        for text in ["# nothing\n", "A=ENC[x]\nsops_mac=x\n", "{\"a\":\"b=c\"}"] {
            assert!(Document::from_dotenv(text).is_err(), "{text}");
        }
    }

    #[test]
    fn ciphertext_and_references_of_other_tools_are_rejected() {
        for (document, tool) in [
            (Document::from_dotenv("A=1\nA=encrypted:BQx7"), "dotenvx"),
            (Document::from_json(r#"{"db": {"password": "EJ[1:a:b:c]"}}"#), "ejson"),
            (Document::from_json(r#"[{"key": "app/pw", "flags": 0, "value": "czNjcmV0"}]"#), "consul"),
        ] {
            assert!(format!("{:#}", document.unwrap_err()).contains(tool), "{tool}");
        }
    }
}
