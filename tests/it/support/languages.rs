//! Builds and runs Python, JavaScript and Go programs as users would, with code that protoc generates from `proto/`.

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use tempfile::TempDir;
use testkit::provision::source_root;
use testkit::{Cluster, Program};

use crate::support::python::generate;

/// The directory of Debian's Go libraries.
const GO_LIBRARIES: &str = "/usr/share/gocode";

/// The generated client code.
pub(crate) struct Languages {
    python: TempDir,
    /// A Go workspace.
    go: TempDir,
}

impl Languages {
    pub(crate) fn generate(cluster: &Cluster) -> Result<Self> {
        let go = tempfile::tempdir()?;
        let sources = go.path().join("src");
        fs::create_dir(&sources)?;
        let sources = sources.display();
        let compiler = cluster.python(&["-m", "grpc_tools.protoc", "-Iproto"])?.in_directory(&source_root());
        let compiler = compiler.args([format!("--go_out={sources}"), format!("--go-grpc_out={sources}")]);
        compiler.args(["proto/conclave/secrets/v1/secrets.proto"]).run()?.success()?;
        Ok(Self { python: generate(cluster)?, go })
    }

    /// Returns a command that runs `source` from the repository root, with the cluster's environment.
    pub(crate) fn program(&self, cluster: &Cluster, source: &Path) -> Result<Program> {
        let path = source.display().to_string();
        let program = match source.extension().and_then(OsStr::to_str) {
            Some("py") => cluster.python(&[&path])?.envs([("PYTHONPATH", self.python.path())]),
            Some("js") => cluster.javascript(&[&path])?,
            Some("go") => cluster.program(self.build_go(cluster, source)?),
            _ => bail!("{path} has an unsupported file type"),
        };
        Ok(program.in_directory(&source_root()))
    }

    fn build_go(&self, cluster: &Cluster, source: &Path) -> Result<PathBuf> {
        let package = source.file_stem().and_then(OsStr::to_str).context("the source has no name")?;
        let dir = self.go.path().join("src").join(package);
        fs::create_dir(&dir)?;
        fs::copy(source, dir.join("main.go"))?;
        fs::copy(source_root().join("tests/clients/go/codec.go"), dir.join("codec.go"))?;
        let program = dir.join("program");
        let target =
            cluster.provision().binary().ancestors().nth(2).context("the binary is not in a target directory")?;
        let build = cluster.program(cluster.provision().go()?).args(["build", "-o"]).args([&program]).args([package]);
        let workspaces = format!("{}:{GO_LIBRARIES}", self.go.path().display());
        let cache = target.join("go-build").display().to_string();
        let settings = [("GOPATH", &*workspaces), ("GOCACHE", &cache), ("GO111MODULE", "off"), ("CGO_ENABLED", "0")];
        build.envs(settings).run()?.success()?;
        Ok(program)
    }
}
