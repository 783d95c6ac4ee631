//! Runs commands in an isolated environment, and inspects processes through `/proc`.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

pub use platform::process::is_stopped;

/// A `PATH` that contains `sh` on every machine.
const SEARCH_PATH: &str = "/usr/local/bin:/usr/bin:/bin";
/// The code for an established TCP connection in `/proc`.
const ESTABLISHED: &str = "01";

/// A command to run to completion. Its environment contains only the given variables.
#[derive(Clone, Debug)]
pub struct Program {
    path: PathBuf,
    arguments: Vec<OsString>,
    environment: BTreeMap<OsString, OsString>,
    directory: Option<PathBuf>,
    stdin: Vec<u8>,
}

impl Program {
    /// Creates a command with `HOME` set to `home`, so that it finds no user configuration.
    pub fn new(path: impl Into<PathBuf>, home: &Path) -> Self {
        let environment =
            [("PATH", OsStr::new(SEARCH_PATH)), ("HOME", home.as_os_str()), ("LC_ALL", OsStr::new("C.UTF-8"))];
        Self {
            path: path.into(),
            arguments: Vec::new(),
            environment: environment.into_iter().map(|(name, value)| (name.into(), value.into())).collect(),
            directory: None,
            stdin: Vec::new(),
        }
    }

    #[must_use]
    pub fn args<A: AsRef<OsStr>>(mut self, arguments: impl IntoIterator<Item = A>) -> Self {
        self.arguments.extend(arguments.into_iter().map(|argument| argument.as_ref().to_owned()));
        self
    }

    #[must_use]
    pub fn envs<N: AsRef<OsStr>, V: AsRef<OsStr>>(mut self, variables: impl IntoIterator<Item = (N, V)>) -> Self {
        for (name, value) in variables {
            self.environment.insert(name.as_ref().to_owned(), value.as_ref().to_owned());
        }
        self
    }

    /// Sets the working directory.
    #[must_use]
    pub fn in_directory(mut self, directory: &Path) -> Self {
        self.directory = Some(directory.to_owned());
        self
    }

    /// Sets the standard input, which is empty by default.
    #[must_use]
    pub fn stdin(mut self, bytes: impl Into<Vec<u8>>) -> Self {
        self.stdin = bytes.into();
        self
    }

    /// Runs the command to completion.
    ///
    /// # Errors
    /// Fails only if the process cannot be spawned or waited for. The exit status is in the result.
    pub fn run(&self) -> Result<ProcessOutput> {
        let mut child = self
            .command()
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .with_context(|| format!("cannot start {}", self.path.display()))?;
        let mut stdin = child.stdin.take().context("the program has no standard input")?;
        let input = self.stdin.clone();
        let writer = std::thread::spawn(move || match stdin.write_all(&input) {
            // It is not an error if the process does not read its input.
            Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(error),
            _ => Ok(()),
        });
        let output = child.wait_with_output()?;
        writer.join().map_err(|_| anyhow::anyhow!("the stdin writer thread panicked"))??;
        Ok(ProcessOutput {
            command: self.to_string(),
            code: output.status.code(),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        })
    }

    /// Returns a `Command`, for callers that spawn the process themselves.
    pub fn command(&self) -> Command {
        let mut command = Command::new(&self.path);
        command.args(&self.arguments).env_clear().envs(&self.environment);
        if let Some(directory) = &self.directory {
            command.current_dir(directory);
        }
        command
    }
}

impl std::fmt::Display for Program {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.path.file_name().unwrap_or_default().to_string_lossy())?;
        self.arguments.iter().try_for_each(|argument| write!(f, " {}", argument.to_string_lossy()))
    }
}

/// The output and exit status of a process.
#[derive(Clone, Debug)]
pub struct ProcessOutput {
    pub command: String,
    /// The exit code, or `None` if the process was killed by a signal.
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

impl ProcessOutput {
    /// Returns stdout. If the exit code is not 0, fails with an error that includes stdout and stderr.
    pub fn success(self) -> Result<String> {
        if self.code == Some(0) {
            return Ok(self.stdout);
        }
        bail!("`{}` exited with {:?}\nstdout: {}\nstderr: {}", self.command, self.code, self.stdout, self.stderr)
    }

    /// Treats a search of the audit trail as successful even if it has a gap, as it does after a node is lost or restarts.
    #[must_use]
    pub fn ignoring_audit_gaps(mut self) -> Self {
        let gaps = ["the audit trail does not have everything", "consumers may be missing"];
        if self.code == Some(6) && gaps.iter().any(|gap| self.stderr.contains(gap)) {
            self.code = Some(0);
        }
        self
    }

    /// Parses stdout as JSON. Fails if the exit code is not 0.
    pub fn json(self) -> Result<Value> {
        let command = self.command.clone();
        let text = self.success()?;
        serde_json::from_str(&text).with_context(|| format!("`{command}` printed invalid JSON: {text:?}"))
    }
}

/// Sends a signal to a process. Does nothing if the process has exited.
pub fn signal(pid: u32, signal: Signal) {
    let pid = i32::try_from(pid).ok().and_then(Pid::from_raw);
    if let Some(pid) = pid {
        let _gone = kill_process(pid, signal);
    }
}

/// Returns whether any thread of the process is alive. A killed process holds its ports and locks until its last thread
/// exits, but `/proc/PID/stat` shows only the main thread, which may become a zombie much earlier.
pub fn is_alive(pid: u32) -> bool {
    let Ok(threads) = fs::read_dir(format!("/proc/{pid}/task")) else { return false };
    threads.flatten().any(|thread| {
        // The state follows the command name, which may contain any character but ends at the last parenthesis.
        let stat = fs::read_to_string(thread.path().join("stat")).unwrap_or_default();
        stat.rsplit_once(") ").is_some_and(|(_, rest)| !rest.starts_with(['Z', 'X']))
    })
}

/// Returns the number of unread bytes in the receive queues of a local IPv4 TCP port.
pub fn unread_bytes(port: u16) -> Result<u64> {
    // Columns per proc_pid_net(5): number, local address:port, remote address:port, state, tx_queue:rx_queue. All but
    // the first are hex.
    let sockets = fs::read_to_string("/proc/self/net/tcp")?;
    let local_port = format!(":{port:04X}");
    let mut unread = 0;
    for socket in sockets.lines() {
        let fields: Vec<&str> = socket.split_ascii_whitespace().collect();
        let [_, local, _, ESTABLISHED, queues, ..] = fields[..] else { continue };
        if local.ends_with(&local_port) {
            let (_, received) = queues.split_once(':').context("/proc/self/net/tcp has no queue sizes")?;
            unread += u64::from_str_radix(received, 16)?;
        }
    }
    Ok(unread)
}

/// Returns a process's user and system CPU time, in clock ticks (100 per second on Linux).
pub fn cpu_ticks(pid: u32) -> Result<u64> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat"))?;
    let (_, rest) = stat.rsplit_once(") ").context("the process's stat file in /proc has no command name")?;
    // utime and stime are fields 14 and 15 of proc(5); `rest` begins with field 3.
    let fields: Vec<&str> = rest.split_ascii_whitespace().collect();
    let field = |number: usize| -> Result<u64> {
        Ok(fields.get(number - 3).context("the process's stat file in /proc has too few fields")?.parse()?)
    };
    Ok(field(14)? + field(15)?)
}

/// Returns a process's resident set size, in bytes.
pub fn resident(pid: u32) -> Result<usize> {
    let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
    let kilobytes = status.lines().find_map(|line| line.strip_prefix("VmRSS:")?.trim().strip_suffix(" kB"));
    Ok(kilobytes.context("the process status has no VmRSS")?.parse::<usize>()? << 10)
}

/// Returns whether the process's command line mentions `directory`. This guards against PID reuse.
pub fn belongs_to(pid: u32, directory: &Path) -> bool {
    let command = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    let directory = directory.as_os_str().as_encoded_bytes();
    command.windows(directory.len()).any(|window| window == directory)
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn process_gets_only_given_environment() {
        let program = Program::new("/bin/sh", Path::new("/nonexistent"));
        let shown = program.envs([("GIVEN", "yes")]).args(["-c", "cat; env"]).stdin("input\n").run().unwrap();
        let text = shown.success().unwrap();
        assert!(text.starts_with("input\n"), "{text}");
        assert!(text.contains("GIVEN=yes") && text.contains("HOME=/nonexistent"), "{text}");
        assert!(!text.contains("CARGO"), "{text}");
    }

    #[test]
    fn failure_includes_stdout_and_stderr() {
        let program = Program::new("/bin/sh", Path::new("/")).args(["-c", "echo out; echo err >&2; exit 3"]);
        let error = program.run().unwrap().success().unwrap_err().to_string();
        assert!(error.contains("Some(3)") && error.contains("out") && error.contains("err"), "{error}");
    }

    #[test]
    fn paused_process_is_stopped_until_resumed() {
        let mut child = Command::new("/bin/sh").args(["-c", "read line"]).stdin(Stdio::piped()).spawn().unwrap();
        let pid = child.id();
        assert!(!is_stopped(pid));
        signal(pid, Signal::STOP);
        crate::until("a shell to stop", crate::WAIT_TIMEOUT, || Ok(is_stopped(pid).then_some(()))).unwrap();
        assert!(is_alive(pid));
        signal(pid, Signal::CONT);
        crate::until("the shell to resume", crate::WAIT_TIMEOUT, || Ok((!is_stopped(pid)).then_some(()))).unwrap();
        child.kill().unwrap();
        child.wait().unwrap();
    }

    #[test]
    fn unread_socket_bytes_are_counted() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let mut sender = TcpStream::connect(("127.0.0.1", port)).unwrap();
        let (mut reader, _) = listener.accept().unwrap();
        sender.write_all(b"12345").unwrap();
        let unread = |bytes| move || Ok((unread_bytes(port)? == bytes).then_some(()));
        crate::until("the bytes to arrive", crate::WAIT_TIMEOUT, unread(5)).unwrap();
        reader.read_exact(&mut [0; 5]).unwrap();
        crate::until("the bytes to be read", crate::WAIT_TIMEOUT, unread(0)).unwrap();
    }

    #[test]
    fn zombie_is_not_alive() {
        let mut child = Command::new("/bin/sh").args(["-c", "read line"]).stdin(Stdio::piped()).spawn().unwrap();
        assert!(is_alive(child.id()) && cpu_ticks(child.id()).is_ok());
        assert!(!belongs_to(child.id(), Path::new("/some/where")));
        signal(child.id(), Signal::KILL);
        crate::until("the shell to exit", crate::WAIT_TIMEOUT, || Ok((!is_alive(child.id())).then_some(()))).unwrap();
        child.wait().unwrap();
        assert!(!is_alive(child.id()));
    }
}
