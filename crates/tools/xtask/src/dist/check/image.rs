//! Checks the image archive with Podman, skopeo and umoci.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use anyhow::{Result, ensure};

use crate::dist::archive;
use crate::dist::image::{USER, file_name};
use crate::dist::release::VERSION;
use crate::provision;
use crate::step::{Step, target};

pub(super) fn check(dir: &Path) -> Result<()> {
    provision::check_can_chroot()?;
    check_load(&dir.join(file_name()))?;
    provision::debian_program("skopeo", "skopeo")?;
    provision::debian_program("umoci", "umoci")?;
    for format in ["docker-archive", "oci-archive"] {
        let scratch = tempfile::tempdir_in(target()?)?;
        // Copying verifies every digest.
        Step::new("image", "skopeo")
            .args(["--insecure-policy", "copy", "--quiet"])
            .args([format!("{format}:{}", dir.join(file_name()).display()), "oci:layout:image".to_owned()])
            .in_directory(scratch.path())
            .run()?;
        let unpack = Step::new("image", "umoci").args(["unpack", "--image", "layout:image", "container"]);
        unpack.in_directory(scratch.path()).run()?;
        check_root(&scratch.path().join("container/rootfs"))?;
    }
    Ok(())
}

/// Loads the archive into a temporary Podman store, where it must get the name that the Compose file uses.
fn check_load(archive: &Path) -> Result<()> {
    provision::debian_program("runc", "runc")?;
    provision::debian_program("podman", "podman")?;
    // Podman limits the length of these paths, so they cannot be under `target/`.
    let store = tempfile::tempdir()?;
    let podman = Step::new("image", "podman")
        .args(
            ["--root", "--runroot", "--tmpdir"]
                .map(|option| format!("{option}={}/{}", store.path().display(), &option[2..])),
        )
        .args(["--storage-driver=vfs", "--cgroup-manager=cgroupfs", "--events-backend=none"]);
    podman.clone().args(["load", "--quiet", "--input"]).args([archive]).run()?;
    podman.args(["image", "exists", &format!("conclave:{VERSION}")]).run()
}

fn check_root(root: &Path) -> Result<()> {
    for file in archive::files(root)? {
        let metadata = fs::metadata(root.join(&file))?;
        ensure!(metadata.uid() == 0 && metadata.mode() & 0o6022 == 0, "unsafe owner or mode: {}", file.display());
        let may_execute = file == Path::new("usr/bin/conclave") || file.starts_with("usr/lib");
        ensure!(may_execute || metadata.mode() & 0o111 == 0, "the image contains the program {}", file.display());
    }
    let data = fs::metadata(root.join("var/lib/conclave"))?;
    ensure!(data.uid() == USER && data.mode() & 0o777 == 0o700, "the data directory is not private to the user");
    let chroot = Step::new("image", "chroot").args([format!("--userspec={USER}:{USER}")]).args([root]);
    chroot.args(["/usr/bin/conclave", "--version"]).run()
}
