//! Clients of one library, which read concurrently and follow a secret.
//!
//! A library runs in a process that takes the number of clients and the name of that secret. For each input line
//! `ID CLIENT NAME`, it starts a read, and later prints `succeeded ID` or `failed ID MESSAGE`. For each value of the
//! followed secret, including the first, it prints `changed CLIENT VALUE`. An agent is one client, and is read with
//! `refreshNow`.
//!
//! To compare releases, list directories in `CONCLAVE_TEST_BASELINES`, separated by colons. Each holds such programs
//! named `rust`, `python` and `go`, and a binary named `conclave`. Their results are printed, but not checked.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Stdio};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};
use std::{env, thread};

use testkit::provision::source_root;
use testkit::{Cluster, Program, WAIT_TIMEOUT, until};

use super::{FOLLOWED, secret_name};
use crate::support::agent::Agent;
use crate::support::languages::Languages;

const BASELINES: &str = "CONCLAVE_TEST_BASELINES";

pub(super) struct Reader {
    pub(super) name: String,
    pub(super) is_baseline: bool,
    clients: usize,
    backend: Backend,
    log: Arc<Mutex<Log>>,
}

enum Backend {
    Library(Mutex<Child>),
    Agents(Vec<Arc<Agent>>),
}

#[derive(Default)]
struct Log {
    /// Indexed by ID.
    reads: Vec<Read>,
    /// For each value, when each client first had it.
    changes: BTreeMap<String, BTreeMap<usize, Instant>>,
}

#[derive(Clone, Debug)]
pub(super) struct Read {
    pub(super) started: Instant,
    /// `None` while the read is in flight.
    pub(super) latency: Option<Duration>,
    pub(super) failure: Option<String>,
}

impl Reader {
    /// Starts `clients` clients of each library, and as many agents. Waits until they follow the secret.
    pub(super) fn start_all(cluster: &Cluster, languages: &Languages, clients: usize) -> Vec<Self> {
        let script = |path| languages.program(cluster, &source_root().join("tests/clients").join(path)).unwrap();
        let rust = cluster.program(cluster.provision().sibling_binary("examples/reader").unwrap());
        let mut readers = vec![
            Self::library("rust", rust, clients),
            Self::library("python", script("python/library/reader.py"), clients),
            Self::library("go", script("go/reader.go"), clients),
            Self::agents(cluster, cluster.provision().binary(), clients),
        ];
        for directory in env::var_os(BASELINES).iter().flat_map(env::split_paths) {
            let library = |name| Self::library(name, cluster.program(directory.join(name)), clients);
            let agents = Self::agents(cluster, &directory.join("conclave"), clients);
            for mut reader in [library("rust"), library("python"), library("go"), agents] {
                reader.name = format!("{} {}", reader.name, directory.file_name().unwrap().display());
                reader.is_baseline = true;
                readers.push(reader);
            }
        }
        readers.sort_by(|a, b| a.name.cmp(&b.name));
        for reader in &readers {
            reader.wait_for_change("first");
        }
        readers
    }

    fn library(name: &str, program: Program, clients: usize) -> Self {
        let mut command = program.args([&clients.to_string(), FOLLOWED]).command();
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::inherit()).spawn().unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let reader = Self::new(name, clients, Backend::Library(Mutex::new(child)));
        let log = reader.log.clone();
        thread::spawn(move || {
            for line in lines.map_while(Result::ok) {
                log.lock().unwrap().record_line(&line);
            }
        });
        reader
    }

    fn agents(cluster: &Cluster, binary: &Path, clients: usize) -> Self {
        let agents = (0..clients).map(|_| Arc::new(Agent::start(cluster.program(binary), "")));
        Self::new("agent", clients, Backend::Agents(agents.collect()))
    }

    fn new(name: &str, clients: usize, backend: Backend) -> Self {
        Self { name: name.to_owned(), is_baseline: false, clients, backend, log: Arc::default() }
    }

    /// Starts a read on the next client.
    pub(super) fn start_read(&self) {
        let id = self.log().start_read();
        let client = id % self.clients;
        let name = secret_name(id / self.clients);
        match &self.backend {
            Backend::Library(child) => {
                let line = format!("{id} {client} {name}\n");
                child.lock().unwrap().stdin.as_mut().unwrap().write_all(line.as_bytes()).unwrap();
            }
            Backend::Agents(agents) => {
                let agent = agents[client].clone();
                let log = self.log.clone();
                thread::spawn(move || {
                    let response = agent.get(&format!("/v1/{name}?refreshNow=true"));
                    // The agent stops when the test drops it, which must not wait for this thread.
                    drop(agent);
                    log.lock().unwrap().end_read(id, (response.status != 200).then(|| format!("{response:?}")));
                });
            }
        }
    }

    /// Starts `rate` reads per second, regardless of their responses, while `continues` returns true.
    pub(super) fn read_at(&self, rate: f64, continues: impl Fn() -> bool) {
        let mut due = Instant::now();
        while rate > 0.0 && continues() {
            self.start_read();
            due += Duration::from_secs_f64(rate.recip());
            thread::sleep(due.saturating_duration_since(Instant::now()));
        }
    }

    /// Waits until all reads have ended, and returns those that were started since `start`.
    pub(super) fn finish_reads(&self, start: Instant) -> Vec<Read> {
        let have_ended = || Ok(self.log().reads.iter().all(|read| read.latency.is_some()).then_some(()));
        until(&format!("the reads of {} to end", self.name), WAIT_TIMEOUT, have_ended).unwrap();
        self.log().reads.iter().filter(|read| read.started >= start).cloned().collect()
    }

    pub(super) fn assert_every_client_reads(&self) {
        let start = Instant::now();
        for _ in 0..self.clients {
            self.start_read();
        }
        for read in self.finish_reads(start) {
            assert_eq!(read.failure, None, "{}", self.name);
        }
    }

    /// Waits until every client has the value, and returns when the last one got it.
    pub(super) fn wait_for_change(&self, value: &str) -> Instant {
        let last = until(&format!("{} to follow the change to {value}", self.name), WAIT_TIMEOUT, || {
            self.poll_agents();
            let log = self.log();
            let clients = log.changes.get(value).filter(|clients| clients.len() == self.clients);
            Ok(clients.and_then(|clients| clients.values().max().copied()))
        });
        last.unwrap()
    }

    fn poll_agents(&self) {
        let Backend::Agents(agents) = &self.backend else { return };
        for (client, agent) in agents.iter().enumerate() {
            let value = agent.get(&format!("/v1/{FOLLOWED}")).field("SecretString");
            self.log().record_change(client, &value);
        }
    }

    fn log(&self) -> MutexGuard<'_, Log> {
        self.log.lock().unwrap()
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        if let Backend::Library(child) = &mut self.backend
            && let Ok(child) = child.get_mut()
        {
            let _gone = child.kill();
            let _reaped = child.wait();
        }
    }
}

impl Log {
    fn start_read(&mut self) -> usize {
        self.reads.push(Read { started: Instant::now(), latency: None, failure: None });
        self.reads.len() - 1
    }

    fn end_read(&mut self, id: usize, failure: Option<String>) {
        let read = &mut self.reads[id];
        read.latency = Some(read.started.elapsed());
        read.failure = failure;
    }

    fn record_change(&mut self, client: usize, value: &str) {
        self.changes.entry(value.to_owned()).or_default().entry(client).or_insert_with(Instant::now);
    }

    fn record_line(&mut self, line: &str) {
        match line.splitn(3, ' ').collect::<Vec<_>>()[..] {
            ["succeeded", id] => self.end_read(id.parse().unwrap(), None),
            ["failed", id, message] => self.end_read(id.parse().unwrap(), Some(message.to_owned())),
            ["changed", client, value] => self.record_change(client.parse().unwrap(), value),
            _ => panic!("unexpected output: {line}"),
        }
    }
}
