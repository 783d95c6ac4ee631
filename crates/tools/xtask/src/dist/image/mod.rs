//! Builds the container image without a container engine.
//!
//! The archive has the format of `docker save`: an OCI image layout, plus the `manifest.json` that Docker reads unless
//! it uses the containerd image store. `deploy/Dockerfile` builds an equivalent image.

pub(super) mod base;

use std::fs;
use std::path::Path;

use anyhow::Result;
use serde_json::{Value, json};

use super::inventory::Inventory;
use super::package_files::DIRECTORIES;
use super::release::{ARCH, Release, SUMMARY, VERSION};
use super::staging::Staging;
use super::{archive, sbom};

/// The user and group ID. Distroless images use the same one.
pub(super) const USER: u32 = 65532;
const HOME: &str = "/var/lib/conclave";
/// A mount point for `deploy/compose.yaml`. A new Docker volume takes its owner from the image.
const OPERATOR_DIRECTORY: &str = "var/lib/conclave-operator";
const MANIFEST_TYPE: &str = "application/vnd.oci.image.manifest.v1+json";
const LAYER_TYPE: &str = "application/vnd.oci.image.layer.v1.tar";

pub(super) fn file_name() -> String {
    format!("conclave-{VERSION}-image-{ARCH}.tar")
}

pub(super) fn build(inventory: &Inventory, release: &Release) -> Result<()> {
    let tree = Staging::new(release)?;
    let layout = Staging::new(release)?;
    let packages = base::stage(&tree)?;
    sbom::write_for_image(inventory, &packages, release)?;
    let layer = layout.path("layer.tar")?;
    write_layer(release, &tree, &layer)?;
    write_layout(release, &layout, &layer)?;
    layout.normalize_modes()?;
    archive::create(release, &release.out.join(file_name()), layout.root())
}

fn write_layer(release: &Release, tree: &Staging, layer: &Path) -> Result<()> {
    tree.copy(release.program(), "usr/bin/conclave")?;
    tree.copy("LICENSE", "usr/share/doc/conclave/LICENSE")?;
    tree.copy(release.licenses(), "usr/share/doc/conclave/THIRD-PARTY-LICENSES.txt")?;
    let users = format!("root:x:0:0::/:/sbin/nologin\nconclave:x:{USER}:{USER}::{HOME}:/sbin/nologin\n");
    tree.write("etc/passwd", users)?;
    tree.write("etc/group", format!("root:x:0:\nconclave:x:{USER}:\n"))?;
    tree.normalize_modes()?;
    for (directory, mode) in [("dev", 0o755), ("proc", 0o555), ("sys", 0o555), ("tmp", 0o1777), ("var/log", 0o755)] {
        tree.directory(directory, mode)?;
    }
    archive::create(release, layer, tree.root())?;

    // tar applies one owner to all entries, so the user's directories are appended in a second run.
    let directories = DIRECTORIES.into_iter().chain([(OPERATOR_DIRECTORY, 0o700)]);
    directories.clone().try_for_each(|(directory, mode)| tree.directory(directory, mode))?;
    archive::tar(release, layer, tree.root(), USER).args(["--append"]).args(directories.map(|(path, _)| path)).run()
}

fn write_layout(release: &Release, layout: &Staging, layer: &Path) -> Result<()> {
    let diff_id = format!("sha256:{}", archive::sha256(layer)?);
    let layer = match release.compress {
        true => Blob::from_file(layout, &archive::gzip(layer)?, &format!("{LAYER_TYPE}+gzip"))?,
        false => Blob::from_file(layout, layer, LAYER_TYPE)?,
    };
    let created = &release.version.rfc_3339;
    let config = json!({
        "architecture": ARCH,
        "os": "linux",
        "created": created,
        "config": runtime_config(created),
        "rootfs": { "type": "layers", "diff_ids": [diff_id] },
        "history": [{ "created": created, "created_by": "cargo xtask dist" }],
    });
    let config = Blob::from_json(layout, &config, "application/vnd.oci.image.config.v1+json")?;
    let manifest = json!({
        "schemaVersion": 2,
        "mediaType": MANIFEST_TYPE,
        "config": config.descriptor,
        "layers": [layer.descriptor],
    });
    let mut manifest = Blob::from_json(layout, &manifest, MANIFEST_TYPE)?.descriptor;
    manifest["platform"] = json!({ "architecture": ARCH, "os": "linux" });
    manifest["annotations"] = json!({
        "io.containerd.image.name": format!("docker.io/library/conclave:{VERSION}"),
        "org.opencontainers.image.ref.name": VERSION,
    });

    let index =
        json!({ "schemaVersion": 2, "mediaType": "application/vnd.oci.image.index.v1+json", "manifests": [manifest] });
    layout.write("index.json", index.to_string())?;
    layout.write("oci-layout", json!({ "imageLayoutVersion": "1.0.0" }).to_string())?;
    let docker =
        json!([{ "Config": config.path, "RepoTags": [format!("conclave:{VERSION}")], "Layers": [layer.path] }]);
    layout.write("manifest.json", docker.to_string())
}

fn runtime_config(created: &str) -> Value {
    json!({
        // Numeric, so that Kubernetes can verify `runAsNonRoot`.
        "User": format!("{USER}:{USER}"),
        "Entrypoint": ["/usr/bin/conclave"],
        "Cmd": ["--help"],
        "Env": ["PATH=/usr/bin", format!("HOME={HOME}")],
        "WorkingDir": HOME,
        "Volumes": { HOME: {} },
        "ExposedPorts": { "7400/tcp": {}, "7401/tcp": {}, "7402/tcp": {} },
        "StopSignal": "SIGTERM",
        "Labels": {
            "org.opencontainers.image.title": "Conclave",
            "org.opencontainers.image.description": SUMMARY,
            "org.opencontainers.image.version": VERSION,
            "org.opencontainers.image.created": created,
            "org.opencontainers.image.licenses": "Apache-2.0",
        },
    })
}

/// A content-addressed file in the layout.
struct Blob {
    path: String,
    descriptor: Value,
}

impl Blob {
    /// Moves `file` into the layout.
    fn from_file(layout: &Staging, file: &Path, media_type: &str) -> Result<Self> {
        let hash = archive::sha256(file)?;
        let size = fs::metadata(file)?.len();
        let path = format!("blobs/sha256/{hash}");
        fs::rename(file, layout.path(&path)?)?;
        Ok(Self {
            path,
            descriptor: json!({ "mediaType": media_type, "digest": format!("sha256:{hash}"), "size": size }),
        })
    }

    fn from_json(layout: &Staging, value: &Value, media_type: &str) -> Result<Self> {
        let file = layout.path("blob.json")?;
        fs::write(&file, value.to_string())?;
        Self::from_file(layout, &file, media_type)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::step::root;

    #[test]
    fn dockerfile_matches_the_image() {
        let dockerfile = fs::read_to_string(root().join("deploy/Dockerfile")).unwrap();
        let (_, last_stage) = dockerfile.rsplit_once("\nFROM ").unwrap();
        let instruction =
            |name: &str| last_stage.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')).unwrap();
        let list = |name| serde_json::from_str::<Value>(instruction(name)).unwrap();
        let set = |name| Value::from_iter(instruction(name).split(' ').map(|key| (key, json!({}))));
        let mut config = runtime_config("");
        config.as_object_mut().unwrap().remove("Labels");
        let declared = json!({
            "User": instruction("USER"),
            "Entrypoint": list("ENTRYPOINT"),
            "Cmd": list("CMD"),
            "Env": instruction("ENV").split(' ').collect::<Vec<_>>(),
            "WorkingDir": instruction("WORKDIR"),
            "Volumes": set("VOLUME"),
            "ExposedPorts": set("EXPOSE"),
            "StopSignal": instruction("STOPSIGNAL"),
        });
        assert_eq!(declared, config);
    }
}
