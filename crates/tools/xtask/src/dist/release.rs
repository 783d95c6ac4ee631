//! The version, platform and output files of a release.

use std::env;
use std::path::PathBuf;

use anyhow::{Context, Result};

use super::licenses;
use crate::step::Step;

/// The standard variable for the source timestamp, in seconds since the Unix epoch. Other tools read it too.
pub(super) const DATE_VARIABLE: &str = "SOURCE_DATE_EPOCH";
pub(super) const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The architecture as Debian and OCI name it. Rust and RPM use [`env::consts::ARCH`].
pub(super) const ARCH: &str = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
pub(super) const RUST_TARGET: &str =
    if cfg!(target_arch = "aarch64") { "aarch64-unknown-linux-gnu" } else { "x86_64-unknown-linux-gnu" };
pub(super) const SUMMARY: &str = "Replicated secrets store with the AWS Secrets Manager API";

#[derive(Debug)]
pub(super) struct Release {
    pub(super) version: Version,
    /// The output directory.
    pub(super) out: PathBuf,
    pub(super) compress: bool,
}

impl Release {
    /// Returns the path of the stripped binary.
    pub(super) fn program(&self) -> PathBuf {
        self.out.join("conclave")
    }

    pub(super) fn licenses(&self) -> PathBuf {
        self.out.join(licenses::FILE_NAME)
    }
}

/// The source date, in the formats that packages need.
#[derive(Debug)]
pub(super) struct Version {
    /// Seconds since the Unix epoch.
    pub(super) epoch: String,
    /// Part of the package versions, so that a later build counts as an upgrade: `20231114.221320`.
    pub(super) build: String,
    pub(super) rfc_3339: String,
    pub(super) rfc_5322: String,
}

impl Version {
    pub(super) fn of_sources() -> Result<Self> {
        let epoch = env::var(DATE_VARIABLE).or_else(|_| {
            let date = Step::new("date", "git").args(["log", "-1", "--format=%ct"]).output();
            date.with_context(|| format!("cannot get the source date from Git; set {DATE_VARIABLE}"))
        })?;
        epoch
            .parse::<u32>()
            .with_context(|| format!("{DATE_VARIABLE} must be in seconds since 1970, not {epoch:?}"))?;
        let format = |format| Step::new("date", "date").args(["--utc", &format!("--date=@{epoch}"), format]).output();
        let build = format("+%Y%m%d.%H%M%S")?;
        let rfc_3339 = format("+%FT%TZ")?;
        let rfc_5322 = format("--rfc-email")?;
        Ok(Self { epoch, build, rfc_3339, rfc_5322 })
    }
}

/// Returns the version for dpkg and RPM, where a tilde makes a release candidate sort before its release.
pub(super) fn package_version() -> String {
    VERSION.replace('-', "~")
}
