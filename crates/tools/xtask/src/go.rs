//! Runs Go in a module that uses the client library with Debian's packages, as the library's README describes.

use std::fs;
use std::path::Path;

use anyhow::Result;

use crate::provision::{cache, sources};
use crate::step::Step;

/// The library's directory in the repository.
pub(crate) const LIBRARY: &str = "proto/clients/go";
pub(crate) const IMPORT_PATH: &str = "conclave.invalid/conclave";
/// The example's directory in the library.
pub(crate) const EXAMPLE: &str = "examples/follow_password";

/// Makes `directory` a module that depends on the copy of the library in `library`. Returns a `go` step in it.
pub(crate) fn module(target: &Path, library: &Path, directory: &Path) -> Result<Step> {
    let manifest = fs::read_to_string(library.join(EXAMPLE).join("go.mod"))?;
    let manifest = manifest.replace("=> ../..", &format!("=> \"{}\"", library.display()));
    fs::write(directory.join("go.mod"), manifest + &fs::read_to_string(library.join("debian.mod"))?)?;
    // With the cache and the flags of `testkit::go`, gRPC is compiled only once.
    Ok(Step::new("go", sources::GO.install(target)?)
        .env("GOCACHE", cache(target).join("go-build"))
        .env("GOFLAGS", "-race -buildvcs=false")
        .env("GOPROXY", "off")
        .in_directory(directory))
}
