//! A child process that speaks a line-based JSON request/response protocol.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, ChildStdout, Stdio};

use anyhow::{Context, Result, bail};
use serde_json::Value;

use crate::process::Program;

/// A running process that responds to each line of JSON with a line of JSON. It is killed on drop.
#[derive(Debug)]
pub struct JsonLinesProcess {
    name: String,
    child: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

impl JsonLinesProcess {
    /// Starts the process. It inherits the test's stderr.
    pub fn start(program: &Program) -> Result<Self> {
        let mut child = program
            .command()
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .with_context(|| format!("cannot start `{program}`"))?;
        let input = child.stdin.take().context("the program has no standard input")?;
        let output = BufReader::new(child.stdout.take().context("the program has no standard output")?);
        Ok(Self { name: program.to_string(), child, input, output })
    }

    /// Sends one line and waits for the response.
    ///
    /// # Errors
    /// Fails if the process has exited or the response is not JSON.
    pub fn call(&mut self, question: &Value) -> Result<Value> {
        writeln!(self.input, "{question}").with_context(|| format!("cannot write to `{}`", self.name))?;
        self.input.flush()?;
        let mut line = String::new();
        if self.output.read_line(&mut line)? == 0 {
            bail!("`{}` exited without a response: {:?}", self.name, self.child.wait()?);
        }
        serde_json::from_str(&line).with_context(|| format!("`{}` printed invalid JSON: {line:?}", self.name))
    }
}

impl Drop for JsonLinesProcess {
    fn drop(&mut self) {
        let _ended = self.child.kill();
        let _reaped = self.child.wait();
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use serde_json::json;

    use super::*;

    fn shell(script: &str) -> JsonLinesProcess {
        JsonLinesProcess::start(&Program::new("/bin/sh", Path::new("/")).args(["-c", script])).unwrap()
    }

    #[test]
    fn each_request_gets_a_response() {
        let mut echo = shell("while read -r line; do echo \"[$line]\"; done");
        for number in 0..3 {
            assert_eq!(echo.call(&json!({"number": number})).unwrap(), json!([{"number": number}]));
        }
    }

    #[test]
    fn exit_and_invalid_json_are_reported() {
        let ended = shell("read -r line; exit 3").call(&json!(1)).unwrap_err().to_string();
        assert!(ended.contains("without a response"), "{ended}");
        let babbled = shell("read -r line; echo hello").call(&json!(1)).unwrap_err().to_string();
        assert!(babbled.contains("invalid JSON"), "{babbled}");
    }
}
