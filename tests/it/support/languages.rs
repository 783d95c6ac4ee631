//! Builds and runs Python, JavaScript and Go programs as users would, with the client libraries installed.

use std::ffi::OsStr;
use std::path::Path;

use anyhow::{Result, bail};
use tempfile::TempDir;
use testkit::provision::source_root;
use testkit::{Cluster, Program};

use crate::support::python::install_library;

/// The installed Python library, and the Go programs that have been built.
pub(crate) struct Languages {
    python: TempDir,
    go: TempDir,
}

impl Languages {
    pub(crate) fn install(cluster: &Cluster) -> Result<Self> {
        Ok(Self { python: install_library(cluster.provision())?, go: tempfile::tempdir()? })
    }

    /// Returns a command that runs `source` with the cluster's environment.
    pub(crate) fn program(&self, cluster: &Cluster, source: &Path) -> Result<Program> {
        let path = source.display().to_string();
        Ok(match source.extension().and_then(OsStr::to_str) {
            Some("py") => cluster.python(&[&path])?.envs([("PYTHONPATH", self.python.path())]),
            // JavaScript programs load `proto/` at run time.
            Some("js") => cluster.javascript(&[&path])?.in_directory(&source_root()),
            Some("go") => {
                let program = cluster.program(testkit::go::build(cluster.provision(), source, self.go.path())?);
                // By default, a data race changes only the exit code, which a killed program never reports.
                program.envs([("GORACE", "halt_on_error=1")])
            }
            _ => bail!("{path} has an unsupported file type"),
        })
    }
}
