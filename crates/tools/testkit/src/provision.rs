//! Locates the `conclave` binary and the tools that `cargo xtask test` installs.

use std::path::{Path, PathBuf};
use std::{env, fs};

use anyhow::{Context, Result};

/// The `conclave` binary under test.
pub const BINARY_VARIABLE: &str = "CONCLAVE_BIN";
/// A directory with a symbolic link `NAME` for each installed tool, and a file `NAME.tests` that lists the tests that
/// may use it.
pub const TOOLS_VARIABLE: &str = "CONCLAVE_TEST_TOOLS";
/// The file that identifies Cargo's target directory.
const TARGET_MARKER: &str = "CACHEDIR.TAG";

/// Returns the path of an installed tool: a program, a library or a directory.
///
/// # Errors
/// If the tool is not installed, or the running test has not declared it as a need.
pub fn tool(name: &str) -> Result<PathBuf> {
    let link = env::var_os(TOOLS_VARIABLE).map(|directory| Path::new(&directory).join(name));
    // Follow exactly one symlink. The Python and Node.js executables are themselves symlinks, and their packages are
    // located relative to those symlinks.
    let path = link.filter(|link| is_listed(link)).and_then(|link| fs::read_link(link).ok());
    path.filter(|path| path.exists()).with_context(|| missing(name))
}

/// Without this check, an unlisted test would pass in a full run and fail when it is selected alone.
fn is_listed(link: &Path) -> bool {
    let users = fs::read_to_string(link.with_extension("tests")).unwrap_or_default();
    env::var("NEXTEST_TEST_NAME").is_ok_and(|test| users.lines().any(|user| user == test))
}

fn missing(tool: &str) -> String {
    format!("this test needs `{tool}`: add it to the test's #[ignore] attribute and run `cargo xtask test --all`")
}

/// Paths of the external binaries that tests run.
#[derive(Clone, Debug)]
pub struct Provision {
    binary: PathBuf,
    python: Option<PathBuf>,
    node: Option<PathBuf>,
    aws_cli: Option<PathBuf>,
    go: Option<PathBuf>,
    strace: Option<PathBuf>,
    faketime: Option<PathBuf>,
}

impl Provision {
    /// Reads the paths from the environment. Only [`BINARY_VARIABLE`] is required; a missing tool is reported when a
    /// test asks for it.
    pub fn from_environment() -> Result<Self> {
        let binary = file(BINARY_VARIABLE).with_context(|| {
            format!("{BINARY_VARIABLE} does not point to the conclave binary: run the tests with `cargo xtask test`")
        })?;
        Ok(Self {
            binary,
            python: tool("python").ok(),
            node: tool("node").ok(),
            aws_cli: tool("aws-cli").ok(),
            go: tool("go").ok(),
            strace: tool("strace").ok(),
            faketime: tool("faketime").ok(),
        })
    }

    #[must_use]
    pub fn with_binary(self, binary: &Path) -> Self {
        Self { binary: binary.to_owned(), ..self }
    }

    pub fn binary(&self) -> &Path {
        &self.binary
    }

    /// The Python interpreter.
    ///
    /// # Errors
    /// If the tool is not installed.
    pub fn python(&self) -> Result<&Path> {
        self.python.as_deref().with_context(|| missing("python"))
    }

    /// The JavaScript interpreter.
    ///
    /// # Errors
    /// If the tool is not installed.
    pub fn node(&self) -> Result<&Path> {
        self.node.as_deref().with_context(|| missing("node"))
    }

    /// The AWS CLI version 2. Version 1 is part of the Python environment.
    ///
    /// # Errors
    /// If the tool is not installed.
    pub fn aws_cli(&self) -> Result<&Path> {
        self.aws_cli.as_deref().with_context(|| missing("aws-cli"))
    }

    /// The Go compiler. Test programs use Debian's Go libraries.
    ///
    /// # Errors
    /// If the tool is not installed.
    pub fn go(&self) -> Result<&Path> {
        self.go.as_deref().with_context(|| missing("go"))
    }

    /// The strace program.
    ///
    /// # Errors
    /// If the tool is not installed.
    pub fn strace(&self) -> Result<&Path> {
        self.strace.as_deref().with_context(|| missing("strace"))
    }

    /// Returns environment variables that advance the wall clock of a process by `days`. The monotonic clock is
    /// unaffected.
    ///
    /// # Errors
    /// If the tool is not installed.
    pub fn clock_offset_env(&self, days: u32) -> Result<[(&'static str, String); 3]> {
        let library = self.faketime.as_deref().with_context(|| missing("faketime"))?;
        Ok([
            ("LD_PRELOAD", library.display().to_string()),
            ("FAKETIME", format!("+{days}d")),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
        ])
    }

    /// Returns the path of another build artifact, relative to the directory of the binary, such as `examples/NAME`.
    pub fn sibling_binary(&self, name: &str) -> Result<PathBuf> {
        let path = self.binary.parent().map(|dir| dir.join(name)).filter(|path| path.is_file());
        path.with_context(|| format!("{name} was not built: run the tests with `cargo xtask test`"))
    }
}

/// Returns the workspace root.
pub fn source_root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..")
}

/// Returns Cargo's target directory, unless the test binary was copied out of it. The binary under test can be anywhere.
pub(crate) fn target_dir() -> Option<PathBuf> {
    env::current_exe().ok()?.ancestors().find(|parent| parent.join(TARGET_MARKER).is_file()).map(Path::to_owned)
}

fn file(variable: &str) -> Option<PathBuf> {
    env::var_os(variable).map(PathBuf::from).filter(|path| path.is_file())
}
