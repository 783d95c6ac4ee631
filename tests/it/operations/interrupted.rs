//! A command that a signal ends leaves no copy of the data in `TMPDIR`.

use std::fs;
use std::path::Path;
use std::process::Stdio;

use rustix::process::Signal;
use testkit::process::{belongs_to, signal};
use testkit::{Cluster, Program, WAIT_TIMEOUT, until};

use crate::operations::restore::backup;

/// Sends a signal once the command's temporary directory contains `name`. Repeats this if the command finishes first.
fn interrupt(command: &Program, name: &str, with: Signal) {
    let scratch = tempfile::tempdir().unwrap();
    let entries = || fs::read_dir(scratch.path()).unwrap().map(|entry| entry.unwrap().path());
    until("the command to be interrupted", WAIT_TIMEOUT, || {
        let mut command = command.command();
        let mut child = command.env("TMPDIR", scratch.path()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn()?;
        while child.try_wait()?.is_none() {
            if entries().any(|dir| dir.join(name).exists()) {
                signal(child.id(), with);
                break;
            }
            std::thread::yield_now();
        }
        let output = child.wait_with_output()?;
        assert!(entries().next().is_none() && !is_in_use(scratch.path()), "{output:?}");
        Ok(String::from_utf8(output.stderr)?.contains("interrupted").then_some(()))
    })
    .unwrap();
}

fn is_in_use(dir: &Path) -> bool {
    let mut pids = fs::read_dir("/proc").unwrap().flatten().filter_map(|it| it.file_name().to_str()?.parse().ok());
    pids.any(|pid| belongs_to(pid, dir))
}

#[ignore = "cluster"]
#[test]
fn signal_removes_temporary_data() {
    let cluster = Cluster::start(1).unwrap();
    let backups = tempfile::tempdir().unwrap();
    let file = backup(&cluster, backups.path());
    cluster.kill_9(&[1]).unwrap();
    let conclave = |line: &str| cluster.conclave(line.split(' ')).in_directory(&cluster.dir().join("nodes/1"));
    interrupt(&conclave("cluster recover --config conclave.toml"), ".", Signal::INT);
    let rescue = conclave("backup create --keyfile root.keyfile --to - --from-data-dir");
    interrupt(&rescue.args([cluster.node(1).unwrap().data_dir]), ".", Signal::TERM);
    interrupt(&conclave("restore --rehearse --keyfile root.keyfile").args([file]), "log", Signal::QUIT);
}
