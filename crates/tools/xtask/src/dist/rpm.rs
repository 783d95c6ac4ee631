//! Builds the RPM package with `rpmbuild`, from `deploy/rpm/conclave.spec`.

use anyhow::Result;

use super::package_files;
use super::release::{DATE_VARIABLE, Release, SUMMARY, package_version};
use super::staging::Staging;
use crate::step::Step;

pub(super) fn build(release: &Release) -> Result<()> {
    let tree = Staging::new(release)?;
    let work = Staging::new(release)?;
    package_files::stage(release, &tree, "site-functions")?;
    tree.copy("LICENSE", "usr/share/licenses/conclave/LICENSE")?;
    // Minimal systems do not install documentation, but they do install licenses.
    tree.copy(release.licenses(), "usr/share/licenses/conclave/THIRD-PARTY-LICENSES.txt")?;
    package_files::finish(&tree)?;
    let macros = [
        format!("conclave_version {}", package_version()),
        format!("conclave_release {}", release.version.build),
        format!("conclave_summary {SUMMARY}"),
        format!("_topdir {}", work.root().display()),
        format!("_rpmdir {}", release.out.display()),
        // Single-threaded xz, whose output does not depend on the number of CPUs.
        format!("_binary_payload {}", if release.compress { "w6.xzdio" } else { "w0.gzdio" }),
    ];
    Step::new("rpm", "rpmbuild")
        .args(["-bb", "--quiet", "--noclean", "--buildroot"])
        .args([tree.root()])
        .args(macros.iter().flat_map(|definition| ["--define", definition]))
        .args(["deploy/rpm/conclave.spec"])
        .env(DATE_VARIABLE, &release.version.epoch)
        // Ignore the builder's `~/.rpmmacros`, and keep Debian's rpm from creating `~/.rpmdb`.
        .env("HOME", work.root())
        .run()
}
