//! Programs that list every field of a released request, or match every variant of a released enum, still compile.
//!
//! To extend a released request, add a method with a new request type instead.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use client::{Consistency, ErrorCode, RotatorKind};
use proto::prost::Message;
use proto::prost_types::field_descriptor_proto::Label;
use proto::prost_types::{DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorSet};

// These handwritten enums are exhaustive too. Do not edit the patterns to make them compile.
const _: fn(Consistency) = |(Consistency::Linearizable | Consistency::Lease | Consistency::Stale { max_age: _ })| {};
const _: fn(RotatorKind) = |kind| match kind {
    RotatorKind::BuiltIn { database: _, allow_hosts: _, allow_cidrs: _, allow_users: _, master_secrets: _ }
    | RotatorKind::Lambda { url: _ }
    | RotatorKind::Grpc { url: _ } => {}
};

#[test]
fn released_requests_and_enums_are_unchanged() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let current = frozen_types(&reexports(&root.join("src")));
    let previous = env!("CARGO_PKG_VERSION_MINOR").parse::<u32>().unwrap() - 1;
    let path = root.join(format!("../../tests/golden/released/client-0.{previous}.0.txt"));
    if !path.exists() && std::env::var_os("UPDATE_GOLDEN").is_some() {
        let lines: Vec<_> = current.iter().map(|(name, members)| format!("{name} {members}\n")).collect();
        fs::write(&path, lines.concat()).unwrap();
    }
    let released = fs::read_to_string(&path).expect("right after a release, run this test with UPDATE_GOLDEN=1");
    for line in released.lines() {
        let (name, members) = line.split_once(' ').unwrap();
        assert_eq!(current.get(name).map(String::as_str), Some(members), "{name} is released, and must not change");
    }
}

/// Returns the protobuf names of the generated types that the sources under `path` export outside `raw`.
fn reexports(path: &Path) -> BTreeSet<String> {
    if path.is_dir() {
        let paths = fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path());
        return paths.filter(|path| path.file_stem().unwrap() != "raw").flat_map(|path| reexports(&path)).collect();
    }
    let mut names = BTreeSet::new();
    for rest in fs::read_to_string(path).unwrap().split("\npub use proto::").skip(1) {
        let Some((package, items)) = rest.split_once(';').unwrap().0.split_once("::v1::") else { continue };
        let items = items.split(['{', ',', '}']).filter_map(|item| item.split_whitespace().next());
        names.extend(items.map(|item| format!("{package}.v1.{item}")));
    }
    names
}

/// Returns the members of the exported requests and enums, and of every type that those requests contain.
fn frozen_types(exported: &BTreeSet<String>) -> BTreeMap<String, String> {
    let mut shapes = BTreeMap::new();
    for file in FileDescriptorSet::decode(proto::FILE_DESCRIPTOR_SET).unwrap().file {
        let Some(package) = file.package().strip_prefix("conclave.") else { continue };
        collect_shapes(package, &file.message_type, &file.enum_type, &mut shapes);
    }
    let mut pending = Vec::new();
    for export in exported {
        // Rust spells acronyms differently, and puts a message's nested types in a module that is named after it.
        let spelling = export.replace("::", ".").replace('_', "");
        let found = shapes.iter().find(|(name, _)| name.eq_ignore_ascii_case(&spelling));
        let Some((name, shape)) = found else { panic!("{export} is not a protobuf type") };
        if shape.is_enum || name.ends_with("Request") || export.contains('_') {
            pending.push(name);
        }
    }
    let codes = ErrorCode::ALL.iter().map(|code| format!("{code:?}")).collect();
    let mut frozen = BTreeMap::from([("ErrorCode".to_owned(), listed(codes))]);
    while let Some(name) = pending.pop() {
        if frozen.insert(name.clone(), shapes[name].members.clone()).is_none() {
            pending.extend(&shapes[name].contained);
        }
    }
    frozen
}

struct Shape {
    is_enum: bool,
    members: String,
    /// The names of the fields' types, except for scalars and well-known types.
    contained: Vec<String>,
}

fn collect_shapes(
    scope: &str,
    messages: &[DescriptorProto],
    enums: &[EnumDescriptorProto],
    into: &mut BTreeMap<String, Shape>,
) {
    for declared in enums {
        let members = listed(declared.value.iter().map(|value| value.name().to_owned()).collect());
        into.insert(format!("{scope}.{}", declared.name()), Shape { is_enum: true, members, contained: Vec::new() });
    }
    for message in messages {
        let name = format!("{scope}.{}", message.name());
        collect_shapes(&name, &message.nested_type, &message.enum_type, into);
        let members = listed(message.field.iter().map(|field| describe(field, message)).collect());
        let contained = message.field.iter().filter_map(|field| field.type_name().strip_prefix(".conclave."));
        into.insert(name, Shape { is_enum: false, members, contained: contained.map(str::to_owned).collect() });
    }
}

/// Describes everything that determines a field's name and type in Rust.
fn describe(field: &FieldDescriptorProto, message: &DescriptorProto) -> String {
    let name = field.name();
    let kind = match field.type_name().rsplit_once('.') {
        Some((_, kind)) => kind.to_owned(),
        None => format!("{:?}", field.r#type()).to_lowercase(),
    };
    match field.oneof_index {
        Some(_) if field.proto3_optional() => format!("{name}: {kind}?"),
        Some(index) => format!("{}.{name}: {kind}", message.oneof_decl[usize::try_from(index).unwrap()].name()),
        None if field.label() == Label::Repeated => format!("{name}: [{kind}]"),
        None => format!("{name}: {kind}"),
    }
}

fn listed(mut members: Vec<String>) -> String {
    members.sort_unstable();
    format!("{{{}}}", members.join(", "))
}
