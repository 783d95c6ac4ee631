//! Checks the image with skopeo, which reads archives with the same library as Podman, and with umoci.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use anyhow::{Result, ensure};

use crate::dist::archive;
use crate::dist::image::{USER, file_name};
use crate::provision;
use crate::step::{Step, target};

pub(super) fn check(dir: &Path) -> Result<()> {
    provision::check_can_chroot()?;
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
