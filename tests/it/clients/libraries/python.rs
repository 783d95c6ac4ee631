//! What only the Python library needs: its unit tests, and a server that forks.

use std::collections::BTreeSet;
use std::fs;
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Child;

use rustix::process::{Pid, Signal, kill_process_group};
use tempfile::TempDir;
use testkit::process::signal;
use testkit::{Cluster, Program, Provision, WAIT_TIMEOUT, until};

use crate::support::python::{install_library, script};

const WORKERS: usize = 2;

#[ignore = "cluster, python"]
#[test]
fn unit_tests_pass() {
    let provision = Provision::from_environment().unwrap();
    let library = install_library(&provision).unwrap();
    let python = Program::new(provision.python().unwrap(), library.path()).envs([("PYTHONPATH", library.path())]);
    python.args(["-B", &script("library/test_library.py")]).run().unwrap().success().unwrap();
}

#[ignore = "cluster, python, python-versions"]
#[test]
fn preloaded_gunicorn_workers_follow_changes() {
    let cluster = Cluster::start(1).unwrap();
    let write = |command, value| cluster.conclave(["secret", command, "db"]).stdin(value).run().unwrap().success();
    write("create", "first").unwrap();
    let library = install_library(cluster.provision()).unwrap();
    let server = Gunicorn::start(&cluster, library.path());
    let mut workers = server.workers_serving("first", &BTreeSet::new());

    for value in ["second", "third"] {
        write("put", value).unwrap();
        // The workers are idle, so they must notice the change without a call of `current`. So must their parent, from
        // which the next workers inherit the value.
        for pid in workers.iter().chain([&server.process.id()]) {
            let file = server.directory.path().join(format!("notified-{pid}"));
            let is_notified = || Ok(fs::read_to_string(&file).is_ok_and(|notified| notified == value).then_some(()));
            until(&format!("process {pid} to be notified"), WAIT_TIMEOUT, is_notified).unwrap();
        }
        assert_eq!(server.workers_serving(value, &BTreeSet::new()), workers);
        // gunicorn replaces these with new forks.
        for pid in workers.iter() {
            signal(*pid, Signal::TERM);
        }
        workers = server.workers_serving(value, &workers);
    }
}

/// `gunicorn --preload` on a Unix socket. It is killed on drop, with its workers.
struct Gunicorn {
    process: Child,
    directory: TempDir,
}

impl Gunicorn {
    fn start(cluster: &Cluster, library: &Path) -> Self {
        let directory = TempDir::new().unwrap();
        let program = cluster.python(&["-m", "gunicorn", "--preload", "--bind", "unix:socket", "--timeout", "0"]);
        let program = program.unwrap().args(["--workers", &WORKERS.to_string(), "--pythonpath", &script("library")]);
        // `cargo xtask release-check python` sets this variable.
        let worker = std::env::var("CONCLAVE_TEST_GUNICORN_WORKER").unwrap_or_else(|_| "sync".to_owned());
        let program = program.args(["--worker-class", &worker]);
        let program = program.args(["wsgi_app"]).envs([("PYTHONPATH", library)]).in_directory(directory.path());
        Self { process: program.command().process_group(0).spawn().unwrap(), directory }
    }

    /// Sends requests until all workers other than `exiting` have responded. Every response must contain `value`.
    fn workers_serving(&self, value: &str, exiting: &BTreeSet<u32>) -> BTreeSet<u32> {
        let mut workers = BTreeSet::new();
        let waited = until("all workers to respond", WAIT_TIMEOUT, || {
            // Concurrent requests keep one worker from taking them all.
            let connect = |_| UnixStream::connect(self.directory.path().join("socket")).ok();
            let connections: Vec<UnixStream> = (0..WORKERS).filter_map(connect).filter_map(send).collect();
            for response in connections.into_iter().map(receive) {
                let Some((_, body)) = response.split_once("\r\n\r\n") else { continue };
                let Some(pid) = body.strip_suffix(value) else { panic!("expected {value:?}: {response}") };
                workers.insert(pid.trim().parse()?);
            }
            workers.retain(|pid| !exiting.contains(pid));
            Ok((workers.len() == WORKERS).then_some(()))
        });
        waited.unwrap();
        workers
    }
}

impl Drop for Gunicorn {
    fn drop(&mut self) {
        let _gone = kill_process_group(Pid::from_child(&self.process), Signal::KILL);
        let _reaped = self.process.wait();
    }
}

fn send(mut connection: UnixStream) -> Option<UnixStream> {
    connection.write_all(b"GET / HTTP/1.0\r\n\r\n").ok().map(|()| connection)
}

/// Returns an empty string if an exiting worker drops the connection.
fn receive(mut connection: UnixStream) -> String {
    let mut response = String::new();
    connection.read_to_string(&mut response).map(|_| response).unwrap_or_default()
}
