//! A model of GitHub's runner, after its public source, and of the service that issues a job's OIDC token.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::process::Stdio;
use std::sync::Mutex;
use std::thread;

use serde_json::json;
use testkit::Program;

const BEARER: &str = "request-token";

#[derive(Default)]
struct Log {
    masks: Vec<String>,
    text: String,
}

impl Log {
    /// The runner accepts commands on both streams, and masks a line with the values that it knows by then.
    fn process(&mut self, line: &str) {
        if let Some(value) = line.trim_start().strip_prefix("::add-mask::") {
            self.masks.push(value.replace("%0D", "\r").replace("%0A", "\n").replace("%25", "%"));
            return;
        }
        let mut hidden = vec![false; line.len()];
        for (start, found) in self.masks.iter().flat_map(|mask| line.match_indices(mask)) {
            hidden[start..start + found.len()].fill(true);
        }
        for (index, character) in line.char_indices() {
            if !hidden[index] {
                self.text.push(character);
            } else if index == 0 || !hidden[index - 1] {
                self.text.push_str("***");
            }
        }
        self.text.push('\n');
    }
}

/// When the runner reads standard output. It reads the two streams independently.
#[derive(Clone, Copy)]
pub(crate) enum Stdout {
    AtOnce,
    AfterStderr,
}

/// Runs a step, and returns its exit code and its log.
pub(crate) fn run_step(step: &Program, order: Stdout) -> (Option<i32>, String) {
    let mut command = step.clone().envs([("GITHUB_ACTIONS", "true"), ("CI", "true")]).command();
    let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let log = Mutex::new(Log::default());
    let follow = |stream: &mut dyn Read| {
        for line in BufReader::new(stream).lines() {
            log.lock().unwrap().process(&line.unwrap());
        }
    };
    let mut stdout = child.stdout.take().unwrap();
    let mut stderr = child.stderr.take().unwrap();
    thread::scope(|scope| {
        let reader = scope.spawn(|| follow(&mut stderr));
        if matches!(order, Stdout::AfterStderr) {
            reader.join().unwrap();
        }
        follow(&mut stdout);
    });
    (child.wait().unwrap().code(), log.into_inner().unwrap().text)
}

/// Serves `token` once on a loopback port, for the audience `conclave`. Returns the job's variables.
pub(crate) fn serve_token(token: String) -> [(&'static str, String); 2] {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/token?api-version=2.0", listener.local_addr().unwrap());
    thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        let lines = BufReader::new(&stream).lines().map(Result::unwrap);
        let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
        assert_eq!(head[0], "GET /token?api-version=2.0&audience=conclave HTTP/1.1");
        assert!(head.iter().any(|line| line.eq_ignore_ascii_case(&format!("authorization: Bearer {BEARER}"))));
        let body = json!({ "value": token }).to_string();
        write!(stream, "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len()).unwrap();
    });
    [("ACTIONS_ID_TOKEN_REQUEST_URL", url), ("ACTIONS_ID_TOKEN_REQUEST_TOKEN", BEARER.to_owned())]
}
