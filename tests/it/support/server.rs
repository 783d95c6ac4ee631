//! Runs `conclave server` directly, outside the control of `conclave dev`.

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, ExitStatus, Stdio};

use testkit::{Cluster, Node, Program};

/// A server that `dev` does not manage, logging to a file.
pub(crate) struct Running {
    child: Child,
    log: PathBuf,
}

impl Running {
    pub(crate) fn start(program: &Program, logs: &Path) -> Self {
        let log = logs.join("server.log");
        let stderr = fs::File::create(&log).unwrap();
        let mut command = program.command();
        let child = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(stderr).spawn().unwrap();
        Self { child, log }
    }

    /// Returns the exit status if the server has exited.
    pub(crate) fn exit_status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().unwrap()
    }

    pub(crate) fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ended = self.child.kill();
        let _status = self.child.wait();
        testkit::assert_no_panic(&fs::read_to_string(&self.log).unwrap_or_default());
    }
}

/// Builds a `conclave server` command as `dev` runs it.
pub(crate) fn server(cluster: &Cluster, id: u64, more: &[&str]) -> Program {
    let config = config(cluster, id);
    Program::new(cluster.provision().binary(), cluster.dir())
        .args([OsStr::new("server"), OsStr::new("--config"), config.as_os_str()])
        .args(more)
}

/// Returns the arguments for issuing a node with a new ID, reusing the ports and directory of `old`.
pub(crate) fn issue_arguments(cluster: &Cluster, old: &Node, id: u64) -> Vec<String> {
    let text = |path: PathBuf| path.to_str().unwrap().to_owned();
    let port = |address: &str| address.rsplit_once(':').unwrap().1.to_owned();
    let mut arguments: Vec<String> =
        ["operator", "issue-node", "--host", "127.0.0.1", "--bind", "127.0.0.1"].map(str::to_owned).into();
    for (name, value) in [
        ("--dir", text(cluster.dir().join("operator"))),
        ("--id", id.to_string()),
        ("--client-port", port(&old.client_addr)),
        ("--peer-port", port(&old.peer_addr)),
        ("--out", text(cluster.dir().join(format!("nodes/{id}")))),
        ("--data-dir", text(old.data_dir.clone())),
    ] {
        arguments.extend([name.to_owned(), value]);
    }
    arguments
}

fn config(cluster: &Cluster, id: u64) -> PathBuf {
    cluster.dir().join(format!("nodes/{id}/conclave.toml"))
}
