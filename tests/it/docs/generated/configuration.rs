//! The keys of the node's and the agent's configuration files, from the structs that parse them.
//!
//! A field's comment may end with `Default: VALUE`.

use super::source::{self, Item};
use super::{Page, code, table};

const NODE: [&str; 4] = [
    "node/server/src/config/mod.rs",
    "node/server/src/config/console.rs",
    "node/server/src/config/monitoring.rs",
    "security/key-service/src/pkcs11/token.rs",
];

pub(super) fn node() -> Page {
    let items: Vec<Item> = NODE.into_iter().flat_map(source::items).collect();
    let (_, fields) = source::block(&items, "struct Config").unwrap();
    let mut text =
        "These are the keys of `conclave.toml`. [Configuration](../configuration.md) says how to set them.\n"
            .to_owned();
    for (name, kind, _) in keys(fields) {
        section(&items, name, kind, &mut text);
    }
    ("Configuration keys", text)
}

pub(super) fn agent() -> Page {
    let items = source::items("commands/agent/src/config.rs");
    let [top, file] = ["struct Config", "struct FileConfig"].map(|header| {
        let (header, fields) = source::block(&items, header).unwrap();
        let rows = keys(fields).filter(|(name, ..)| *name != "files").map(|key| row(header, key));
        format!("{}.\n\n{}", header.description(), table(["Key", "Default", "Description"], rows))
    });
    ("Agent keys", format!("{top}\n## `[[file]]`\n\n{file}"))
}

/// A field's name, its type without `Option` and path, and the field itself.
type Key<'a> = (&'a str, &'a str, &'a Item);

fn keys(fields: &[Item]) -> impl Iterator<Item = Key<'_>> {
    fields.iter().filter(|field| !field.attributes.contains("skip")).map(|field| {
        let (name, kind) = field.line.split_once(": ").expect(&field.line);
        let kind = kind.trim_start_matches("Option<").trim_end_matches([',', '>']);
        (name.rsplit(' ').next().unwrap(), kind.rsplit("::").next().unwrap(), field)
    })
}

/// Appends a section, and then its subsections.
fn section(items: &[Item], name: &str, kind: &str, text: &mut String) {
    let find = |kind: &str| source::block(items, &format!("struct {kind}"));
    let (header, fields) = find(kind).expect(kind);
    let (subsections, own): (Vec<_>, Vec<_>) = keys(fields).partition(|(_, kind, _)| find(kind).is_some());
    let rows = table(["Key", "Default", "Description"], own.into_iter().map(|key| row(header, key)));
    let level = if name.contains('.') { "###" } else { "##" };
    text.push_str(&format!("\n{level} `[{name}]`\n\n{}.\n\n{rows}", header.description()));
    for (subsection, kind, _) in subsections {
        section(items, &format!("{name}.{subsection}"), kind, text);
    }
}

fn row(section: &Item, (name, _, field): Key<'_>) -> [String; 3] {
    let is_optional = field.line.contains(": Option<")
        || field.attributes.contains("default")
        || section.attributes.split("#[serde(").skip(1).any(|serde| serde.contains("default"));
    let description = field.description();
    let (description, default) = description.split_once(". Default: ").unwrap_or((&description, "None"));
    assert!(is_optional || default == "None", "`{name}` is required, but its comment gives a default");
    let default = if is_optional { capitalized(default) } else { "Required".to_owned() };
    [code(name), default, description.to_owned()]
}

fn capitalized(text: &str) -> String {
    let (first, rest) = text.split_at(1);
    first.to_uppercase() + rest
}
