//! The image's base files: shared libraries and CA certificates from the build machine's Debian packages.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use crate::dist::archive;
use crate::dist::release::ARCH;
use crate::dist::staging::Staging;
use crate::step::Step;

const LIBRARY_PACKAGES: [&str; 2] = ["libc6", "libgcc-s1"];
const CA_PACKAGE: &str = "ca-certificates";
/// The license texts that Debian's copyright files refer to.
const COMMON_LICENSES: &str = "usr/share/common-licenses";

/// A Debian package whose files are in the image.
#[derive(Debug)]
pub(in crate::dist) struct SystemPackage {
    pub(in crate::dist) name: &'static str,
    pub(in crate::dist) version: String,
    pub(in crate::dist) architecture: &'static str,
}

pub(super) fn stage(tree: &Staging) -> Result<Vec<SystemPackage>> {
    let mut packages = Vec::new();
    for name in LIBRARY_PACKAGES {
        let package = register(tree, name, ARCH)?;
        package.files()?.iter().filter(|file| is_library(file)).try_for_each(|file| stage_library(tree, file))?;
        packages.push(package);
    }
    for directory in ["lib", "lib64"].into_iter().filter(|directory| tree.root().join("usr").join(directory).is_dir()) {
        symlink(format!("usr/{directory}"), tree.path(directory)?)?;
    }
    let certificates = register(tree, CA_PACKAGE, "all")?;
    tree.write("etc/ssl/certs/ca-certificates.crt", ca_bundle(&certificates)?)?;
    packages.push(certificates);

    tree.copy("/etc/os-release", "etc/os-release")?;
    tree.write("etc/nsswitch.conf", "passwd: files\ngroup: files\nhosts: files dns\n")?;
    let licenses = Path::new("/").join(COMMON_LICENSES);
    for name in archive::entries(&licenses)? {
        tree.copy(licenses.join(&name), Path::new(COMMON_LICENSES).join(name))?;
    }
    Ok(packages)
}

/// Stages a package's copyright file, and its metadata where vulnerability scanners expect it in distroless images.
fn register(tree: &Staging, name: &'static str, architecture: &'static str) -> Result<SystemPackage> {
    let query = |format: &str| {
        let step = Step::new("base image", "dpkg-query").args(["--show", "--showformat", format]);
        step.args([format!("{name}:{architecture}")]).output()
    };
    let fields = ["Package", "Status", "Architecture", "Version"].map(|field| format!("{field}: ${{{field}}}\\n"));
    let status = query(&(fields.concat() + "Source: ${source:Package} (${source:Version})"))?;
    tree.write(format!("var/lib/dpkg/status.d/{name}"), status + "\n")?;
    let copyright = format!("usr/share/doc/{name}/copyright");
    tree.copy(Path::new("/").join(&copyright), &copyright)?;
    Ok(SystemPackage { name, version: query("${Version}")?, architecture })
}

impl SystemPackage {
    fn files(&self) -> Result<Vec<PathBuf>> {
        let package = format!("{}:{}", self.name, self.architecture);
        let list = Step::new("base image", "dpkg-query").args(["--listfiles", &package]).output()?;
        let mut files: Vec<PathBuf> = list.lines().filter(|line| line.starts_with('/')).map(PathBuf::from).collect();
        files.sort();
        Ok(files)
    }
}

/// Selects versioned libraries, which leaves out glibc's character set converters and debugging aids.
fn is_library(file: &Path) -> bool {
    !file.starts_with("/etc") && file.file_name().is_some_and(|name| name.to_string_lossy().contains(".so."))
}

/// Copies a library or a link to one. Everything goes under `/usr`, whether or not the package lists it there.
fn stage_library(tree: &Staging, file: &Path) -> Result<()> {
    let staged = Path::new("usr").join(file.strip_prefix("/usr").or_else(|_| file.strip_prefix("/"))?);
    if file.is_symlink() { Ok(symlink(fs::read_link(file)?, tree.path(staged)?)?) } else { tree.copy(file, staged) }
}

/// Concatenates Mozilla's roots. The machine's own bundle is not used, because it may contain private CAs.
fn ca_bundle(package: &SystemPackage) -> Result<String> {
    let mut bundle = String::new();
    for file in
        package.files()?.iter().filter(|file| file.parent() == Some("/usr/share/ca-certificates/mozilla".as_ref()))
    {
        bundle += fs::read_to_string(file).with_context(|| format!("cannot read {}", file.display()))?.trim_end();
        bundle.push('\n');
    }
    ensure!(!bundle.is_empty(), "the package {CA_PACKAGE} contains no certificates");
    Ok(bundle)
}
