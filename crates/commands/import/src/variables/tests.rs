use std::collections::BTreeMap;

use fastrand::Rng;

use super::*;
use crate::prepare::{self, prepare};
use crate::secret::Content;
use crate::source::file::Document;

const KEYS: [&str; 16] = [
    "PORT",
    "DB",
    "DB_HOST",
    "API_KEY",
    "TOKEN",
    "_X",
    "port",
    "TF_VAR_db_password",
    "db.host",
    "api-key",
    "2FA",
    "ENV",
    "GIT_SHA",
    "path",
    "LD",
    "UID",
];
const JSON_KEYS: [&str; 5] = ["a b", "db/host", "größe", "", "a=b"];
const VALUES: [&str; 15] = [
    "hunter2",
    "80",
    "1.10",
    "true",
    "null",
    "",
    " ",
    "[1]",
    "{}",
    r#"{"host":"hunter2"}"#,
    r#"{"preload":1,"b":2}"#,
    "{hunter2: 1}",
    "\n",
    "'$\"\\",
    "é#",
];

/// A file's variables.
type File = BTreeMap<&'static str, String>;

#[derive(Default)]
struct Imported {
    secrets: Vec<(String, SecretValue)>,
    /// Each starts with the key that it is about.
    messages: Vec<String>,
}

impl Imported {
    fn new(document: Document, layout: Layout, prefix: &str) -> Self {
        let entries = match layout {
            Layout::OneSecret => vec![document.into_secret("app")],
            Layout::SecretPerKey => document.into_each(),
        };
        let naming = prepare::Naming { prefix: prefix.to_owned(), replaces_invalid: true };
        let mut check = VariableCheck::new(layout, naming.folder());
        let mut imported = Self::default();
        for (name, entry) in prepare(entries, &naming, false) {
            imported.messages.extend(entry.warnings);
            match entry.content {
                Content::Secret(secret) => {
                    let value = &secret.history[0].value;
                    imported.messages.extend(check.warnings(&entry.source, &name, value));
                    imported.secrets.push((name, value.expose_str().unwrap().into()));
                }
                Content::Skipped(reason) | Content::Failed(reason) => {
                    imported.messages.push(format!("{} {reason}", entry.source))
                }
            }
        }
        imported
    }

    /// Derives the variables as `conclave run` does.
    fn run(&self, layout: Layout) -> anyhow::Result<BTreeMap<String, String>> {
        let naming = Naming::default();
        let variables = match layout {
            Layout::OneSecret => naming.of_secret(&self.secrets[0].0, &self.secrets[0].1)?,
            Layout::SecretPerKey => {
                naming.of_path("dev/", self.secrets.iter().map(|(name, value)| (name.as_str(), value)))?
            }
        };
        naming.check(&variables)?;
        Ok(variables.into_iter().map(|variable| (variable.name, variable.value.to_string())).collect())
    }

    /// Ignores the warnings about export formats, which are no excuse for a difference in `run`.
    fn names(&self, key: &str) -> bool {
        self.messages.iter().any(|message| message.starts_with(&format!("{key} ")) && !message.contains("--format"))
    }
}

fn generate(rng: &mut Rng, is_json: bool) -> File {
    let mut file = File::from([("FIRST", "1".to_owned())]);
    for _ in 0..rng.usize(1..6) {
        let key = if is_json && rng.u8(..8) == 0 { rng.choice(JSON_KEYS) } else { rng.choice(KEYS) };
        let mut value: String = (0..rng.usize(1..3)).map(|_| rng.choice(VALUES).unwrap()).collect();
        if is_json && rng.u8(..30) == 0 {
            value.push('\0');
        }
        file.insert(key.unwrap(), value);
    }
    file
}

fn document(file: &File, is_json: bool) -> Document {
    if is_json {
        let field = |(key, value): (&&str, &String)| {
            let is_raw = value.trim() == value && serde_json::from_str::<serde_json::Value>(value).is_ok();
            format!("\"{key}\": {}", if is_raw { value.clone() } else { serde_json::to_string(value).unwrap() })
        };
        return Document::from_json(&format!("{{{}}}", file.iter().map(field).collect::<Vec<_>>().join(",\n")))
            .unwrap();
    }
    let escaped = |value: &str| value.replace('\\', r"\\").replace('"', r#"\""#).replace('$', r"\$");
    let lines: Vec<String> = file.iter().map(|(key, value)| format!("{key}=\"{}\"\n", escaped(value))).collect();
    Document::from_dotenv(&lines.concat()).unwrap()
}

#[test]
fn program_gets_the_files_variables_or_the_import_names_the_difference() {
    for seed in 0..500 {
        let mut rng = Rng::with_seed(seed);
        let is_json = rng.bool();
        let file = generate(&mut rng, is_json);
        for (layout, prefix) in
            [(Layout::OneSecret, ""), (Layout::SecretPerKey, "dev"), (Layout::SecretPerKey, "dev/x-")]
        {
            let imported = Imported::new(document(&file, is_json), layout, prefix);
            let context = format!("seed {seed}, {layout:?}: {file:?}: {:?}", imported.messages);
            assert!(!imported.messages.concat().contains("hunter2"), "{context}");
            match imported.run(layout) {
                Ok(received) => {
                    for (key, value) in &file {
                        assert!(received.get(*key) == Some(value) || imported.names(key), "{key}: {context}");
                    }
                    assert!(!imported.messages.concat().contains("refused by `run"), "{context}");
                }
                Err(_) => assert!(
                    imported.messages.iter().any(|it| it.contains("refuse") && !it.contains("--format")),
                    "{context}"
                ),
            }
            // One refusal must not hide another: without the keys that were named, the file arrives intact.
            let mut rest = file.clone();
            rest.retain(|key, _| !imported.names(key));
            if !rest.is_empty() {
                let received = Imported::new(document(&rest, is_json), layout, prefix).run(layout).expect(&context);
                assert!(received.keys().eq(rest.keys()) && received.values().eq(rest.values()), "{context}");
            }
        }
    }
}

#[test]
fn warning_names_the_change_and_the_remedy() {
    use Layout::{OneSecret, SecretPerKey};
    let messages = |text, layout| Imported::new(Document::from_dotenv(text).unwrap(), layout, "dev/").messages;
    for (text, layout, change, remedy) in [
        ("TF_VAR_db=x", SecretPerKey, "renamed to TF_VAR_DB", "TF_VAR_db=dev/TF_VAR_db"),
        (r#"GCP='{"type":1}'"#, SecretPerKey, "split into GCP_TYPE", "without --each"),
        ("a=1\nA=2", SecretPerKey, "a and A both set A", "rename one"),
        ("GIT_SHA=1", OneSecret, "GIT_SHA is refused", "--allow-variable GIT_SHA"),
        ("db.host=h", OneSecret, "db.host is refused", "--upper to get DB_HOST"),
        ("UID=1", OneSecret, "--format shell", "--allow-variable UID"),
        ("KEY='${A}'", OneSecret, "--format dotenv", "another format"),
    ] {
        let messages = messages(text, layout);
        assert!(messages.iter().any(|it| it.contains(change) && it.contains(remedy)), "{messages:?}");
    }
    assert_eq!(messages("TF_VAR_db=x\nGCP='{\"type\":1}'\nPEM='a\nb'\nEMPTY=", OneSecret), [""; 0]);
    assert_eq!(messages("PORT=80\nLIST=[1]", SecretPerKey), [""; 0]);
}
