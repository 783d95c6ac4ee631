//! Compiles the protobuf files of the wire protocol without `protoc`.

mod declarations;

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::{Path, PathBuf};

use prost::Message;
use tonic_prost_build::{Builder, Config, FileDescriptorSet};

use crate::declarations::{MODULES, OTHER_FILES, SECRET_MESSAGES};

/// Packages whose generated servers are omitted, because they are slow to compile. The gRPC frontend serves their
/// methods from the tables in `api`. Their generated clients require the `all-clients` feature; the `client` crate
/// calls them through `Method` instead.
const PACKAGES_WITHOUT_SERVERS: &[&str] = &[
    "conclave.keys.v1",
    "conclave.identity.v1",
    "conclave.rotations.v1",
    "conclave.audit.v1",
    "conclave.monitoring.v1",
    "conclave.topics.v1",
    "conclave.logs.v1",
    "conclave.console.v1",
];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    // `conclave` in this directory is a symlink to the repository's `proto/conclave`. Cargo copies a symlink's target
    // when it vendors or packages the crate, but not other files outside the crate.
    let root = PathBuf::from(std::env::var("CARGO_MANIFEST_DIR")?);
    let files: Vec<&str> = MODULES.iter().map(|(_, file)| *file).chain(OTHER_FILES.iter().copied()).collect();
    for file in &files {
        println!("cargo:rerun-if-changed={}", root.join(file).display());
    }
    let descriptors = protox::compile(&files, [&root])?;
    let out = std::env::var("OUT_DIR")?;
    std::fs::write(Path::new(&out).join("lists.rs"), lists(&descriptors)?)?;
    std::fs::write(Path::new(&out).join("methods.rs"), methods(&descriptors)?)?;
    std::fs::write(Path::new(&out).join("secrets.rs"), secrets()?)?;
    std::fs::write(Path::new(&out).join("declarations.bin"), declarations(&descriptors))?;
    let mut config = Config::new();
    config.enable_type_names();
    let without_server = |builder: Builder, package| {
        let builder = builder.server_mod_attribute(package, "#[cfg(false)]");
        builder.client_mod_attribute(package, r#"#[cfg(feature = "all-clients")]"#)
    };
    PACKAGES_WITHOUT_SERVERS
        .iter()
        .fold(tonic_prost_build::configure(), without_server)
        .codec_path("crate::codec::BoundedCodec")
        .bytes(".conclave.raft.v1")
        .bytes(".conclave.cluster.v1.CreateBackupResponse")
        .btree_map(".conclave.keys.v1")
        .btree_map(".conclave.identity.v1")
        .skip_debug(SECRET_MESSAGES.iter().map(|(message, _)| message))
        .compile_fds_with_config(descriptors, config)?;
    Ok(())
}

/// Values from `google.protobuf.FieldDescriptorProto` for repeated, string, message and bytes fields.
const LABEL_REPEATED: i32 = 3;
const TYPE_STRING: i32 = 9;
const TYPE_MESSAGE: i32 = 11;
const TYPE_BYTES: i32 = 12;

/// Generates the table of each message's repeated and message-typed fields. Omits the node-to-node protocol.
fn lists(descriptors: &FileDescriptorSet) -> Result<String, std::fmt::Error> {
    let files = descriptors.file.iter().filter(|file| file.package() != "conclave.raft.v1");
    let mut open: Vec<_> = files
        .flat_map(|file| {
            file.message_type.iter().map(|message| (format!("{}.{}", file.package(), message.name()), message))
        })
        .collect();
    let mut messages = BTreeMap::new();
    while let Some((name, message)) = open.pop() {
        open.extend(message.nested_type.iter().map(|nested| (format!("{name}.{}", nested.name()), nested)));
        messages.insert(name, &message.field);
    }
    let names: Vec<&String> = messages.keys().collect();
    let mut out = "static SHAPES: &[Shape] = &[\n".to_owned();
    for (name, fields) in &messages {
        write!(out, "Shape {{ name: {name:?}, fields: &[")?;
        for field in *fields {
            let is_list = field.label == Some(LABEL_REPEATED);
            let kind = field.r#type.unwrap_or_default();
            if !is_list && kind != TYPE_MESSAGE {
                continue;
            }
            let entries = match kind {
                _ if !is_list => "None",
                TYPE_STRING | TYPE_MESSAGE | TYPE_BYTES => "One",
                _ => "Packed",
            };
            let inside =
                field.type_name().strip_prefix('.').and_then(|inside| names.binary_search(&&inside.to_owned()).ok());
            write!(out, "Field {{ number: {}, entries: Entries::{entries}, inside: {inside:?} }}, ", field.number())?;
        }
        out.push_str("] },\n");
    }
    Ok(out + "];\n")
}

/// Encodes the descriptors for gRPC reflection, without comments or the node-to-node protocol.
fn declarations(descriptors: &FileDescriptorSet) -> Vec<u8> {
    let mut declared = descriptors.clone();
    declared.file.retain(|file| file.package() != "conclave.raft.v1");
    declared.file.iter_mut().for_each(|file| file.source_code_info = None);
    declared.encode_to_vec()
}

/// Generates a `Method` implementation, with the RPC path and response type, for the request type of each client RPC
/// that does not stream its response.
fn methods(descriptors: &FileDescriptorSet) -> Result<String, std::fmt::Error> {
    let path = |message: &str| message.trim_start_matches('.').replacen("conclave", "crate", 1).replace('.', "::");
    let mut out = String::new();
    for file in descriptors.file.iter().filter(|file| file.package() != "conclave.raft.v1") {
        for service in &file.service {
            for method in service.method.iter().filter(|method| !method.server_streaming()) {
                writeln!(
                    out,
                    "impl Method for {} {{ type Response = {}; const PATH: &'static str = \"/{}.{}/{}\"; }}",
                    path(method.input_type()),
                    path(method.output_type()),
                    file.package(),
                    service.name(),
                    method.name(),
                )?;
            }
        }
    }
    Ok(out)
}

/// Generates the `Debug` and `Drop` implementations of the messages that carry secrets.
fn secrets() -> Result<String, std::fmt::Error> {
    let mut out = String::new();
    for (message, fields) in SECRET_MESSAGES {
        let path = message.replacen("conclave", "crate", 1).replace('.', "::");
        let name = message.rsplit('.').next().unwrap_or_default();
        writeln!(out, "impl std::fmt::Debug for {path} {{")?;
        writeln!(
            out,
            "fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {{ f.write_str({name:?}) }}\n}}"
        )?;
        if !fields.is_empty() {
            writeln!(out, "impl Drop for {path} {{ fn drop(&mut self) {{")?;
            fields.iter().try_for_each(|field| writeln!(out, "self.{field}.zeroize();"))?;
            out.push_str("}}\n");
        }
    }
    Ok(out)
}
