//! Builds Go programs against the client library, in a module of their own with Debian's library packages.
//!
//! Everything is compiled with the race detector, here and in `go vet`, so that gRPC is compiled only once.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::process::Program;
use crate::provision::{Provision, source_root};

/// The library's import path.
pub const LIBRARY: &str = "conclave.invalid/conclave";

/// Builds the program in the file `source` against the repository's library, and returns the path of the executable,
/// which is under `directory`. The program may also import grpc-go and `github.com/lib/pq`.
pub fn build(provision: &Provision, source: &Path, directory: &Path) -> Result<PathBuf> {
    let name = source.file_stem().context("the source has no name")?;
    Module::create(provision, &library_directory(), &directory.join(name).with_extension("module"))?.build(source)
}

/// Returns the library's directory in the repository.
pub fn library_directory() -> PathBuf {
    source_root().join("proto/clients/go")
}

/// A user's module that depends on the library, set up as the library's README describes.
#[derive(Debug)]
pub struct Module {
    directory: PathBuf,
    cache: PathBuf,
    go: Program,
}

impl Module {
    /// Creates a module in `directory` that uses the copy of the library in `library`.
    pub fn create(provision: &Provision, library: &Path, directory: &Path) -> Result<Self> {
        let library = fs::canonicalize(library).with_context(|| format!("cannot find {}", library.display()))?;
        let manifest = fs::read_to_string(library.join("examples/follow_password/go.mod"))?;
        let manifest = manifest.replace("=> ../..", &format!("=> \"{}\"", library.display()));
        fs::create_dir_all(directory)?;
        fs::write(directory.join("go.mod"), manifest + &fs::read_to_string(library.join("debian.mod"))?)?;

        let cache = std::env::var_os("CONCLAVE_TEST_CACHE").map(PathBuf::from).or_else(crate::provision::target_dir);
        let cache = cache.context("the test is not in a target directory")?.join("go-build");
        fs::create_dir_all(&cache)?;
        let go = Program::new(provision.go()?, directory).in_directory(directory).envs([("GOCACHE", &cache)]);
        let go = go.envs([("GOPROXY", "off"), ("GOFLAGS", "-race -buildvcs=false")]);
        Ok(Self { directory: directory.to_owned(), cache, go })
    }

    /// Builds the program in the file `source`, and returns the path of the executable.
    pub fn build(&self, source: &Path) -> Result<PathBuf> {
        let program = self.directory.join("program");
        fs::copy(source, self.directory.join("main.go"))
            .with_context(|| format!("cannot copy {}", source.display()))?;
        self.compile([OsStr::new("build"), OsStr::new("-o"), program.as_os_str()])?;
        Ok(program)
    }

    /// Builds the library's unit tests, and returns the path of the executable.
    pub fn build_library_tests(&self) -> Result<PathBuf> {
        self.compile(["test", "-c", "-vet=off", "-o", "library.test", LIBRARY])?;
        Ok(self.directory.join("library.test"))
    }

    fn compile<A: AsRef<OsStr>>(&self, arguments: impl IntoIterator<Item = A>) -> Result<()> {
        // With an empty cache, concurrent tests would each compile all dependencies.
        let turn = File::create(self.cache.with_extension("lock"))?;
        turn.lock()?;
        self.go.clone().args(arguments).run()?.success().map(drop)
    }
}
