//! Parser for `samples.txt`, whose header describes the format.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::SystemTime;

use api::{Operation, Output, Value, Writer};
use net::pki::CertificateAuthority;

/// Sample values of request fields, and the setup request outputs that those samples refer to.
pub(crate) struct Samples {
    sections: Vec<Section>,
    outputs: BTreeMap<String, Vec<u8>>,
}

/// Field values, keyed by name or path.
pub(crate) type Fields = BTreeMap<String, String>;

struct Section {
    /// The words of the heading.
    names: Vec<String>,
    fields: Fields,
}

fn is_named(operation: &Operation, name: &str) -> bool {
    operation.path.strip_suffix(name).is_some_and(|rest| rest.ends_with(['/', '.']))
}

impl Samples {
    pub(crate) fn load() -> Self {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/tests/pipeline/budgets/samples.txt");
        let mut sections: Vec<Section> = Vec::new();
        for line in
            std::fs::read_to_string(path).unwrap().lines().filter(|line| !line.is_empty() && !line.starts_with('#'))
        {
            if let Some(heading) = line.strip_prefix('[').and_then(|line| line.strip_suffix(']')) {
                sections
                    .push(Section { names: heading.split(' ').map(str::to_owned).collect(), fields: Fields::new() });
            } else {
                let (field, value) = line.split_once(" = ").unwrap_or_else(|| panic!("invalid line: {line}"));
                sections.last_mut().unwrap().fields.insert(field.to_owned(), value.to_owned());
            }
        }
        let authority = CertificateAuthority::create("samples", SystemTime::now()).unwrap();
        let (certificate, key) = authority.to_pem();
        let outputs = [("ca.Certificate", certificate), ("ca.PrivateKey", key.expose_secret())];
        Self { sections, outputs: outputs.into_iter().map(|(name, pem)| (name.to_owned(), pem.into())).collect() }
    }

    /// Returns the setup requests in order: the label of the outputs, the operation and its fields.
    pub(crate) fn setup(&self) -> Vec<(String, &'static Operation, Fields)> {
        let request = |section: &Section| {
            let operation = api::OPERATIONS.iter().find(|operation| is_named(operation, &section.names[2]));
            (section.names[1].clone(), operation.unwrap(), section.fields.clone())
        };
        self.sections.iter().filter(|section| section.names[0] == "setup").map(request).collect()
    }

    /// Returns the fields set by the sections that apply to an operation.
    pub(crate) fn of(&self, operation: &Operation) -> Fields {
        let applies = |section: &&Section| {
            section.names[0] != "setup" && section.names.iter().any(|name| is_named(operation, name))
        };
        self.sections.iter().filter(applies).flat_map(|section| section.fields.clone()).collect()
    }

    /// Returns the default value, shared by all operations, of the field with this path or name.
    pub(crate) fn default_of(&self, field: &str) -> Option<&str> {
        self.sections.iter().find(|section| section.names[0] == "*")?.fields.get(field).map(String::as_str)
    }

    /// Replaces each `${label.Field}` with the output of a setup request.
    pub(crate) fn resolve(&self, sample: &str) -> Vec<u8> {
        let mut parts = sample.split("${");
        let mut resolved = parts.next().unwrap().as_bytes().to_vec();
        for (name, rest) in parts.map(|part| part.split_once('}').unwrap()) {
            resolved.extend(self.outputs.get(name).map_or(name.as_bytes(), Vec::as_slice));
            resolved.extend(rest.as_bytes());
        }
        resolved
    }

    /// Stores the output of a setup request.
    pub(crate) fn capture(&mut self, label: &str, output: &dyn Output) {
        output.members(&mut Capture { label, outputs: &mut self.outputs });
    }
}

struct Capture<'a> {
    label: &'a str,
    outputs: &'a mut BTreeMap<String, Vec<u8>>,
}

impl Writer for Capture<'_> {
    fn is_aws(&self) -> bool {
        true
    }

    fn member(&mut self, name: &'static str, value: Value<'_>) {
        let bytes = match value {
            Value::Object(object) => return object.members(self),
            Value::Text(text) => text.into(),
            Value::Formatted(shown) => shown.to_string().into(),
            Value::Blob(bytes) => bytes.into(),
            Value::SecretText(secret) | Value::SecretBlob(secret) => secret.expose_secret().into(),
            _ => return,
        };
        self.outputs.insert(format!("{}.{name}", self.label), bytes);
    }
}
