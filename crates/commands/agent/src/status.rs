//! The status that `/readyz` reports, and the client that requests it.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Context;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
const PROBE_INTERVAL: Duration = Duration::from_millis(100);
const MAX_RESPONSE_BYTES: u64 = 64 << 10;

/// An agent's status. Its `Display` form is the body of `/readyz`: the state, then one problem per line.
#[derive(Debug, PartialEq, Eq)]
pub struct Status {
    pub state: State,
    /// Why the agent is not ready, or warnings if it is. They name no secrets, because `/readyz` needs no token.
    pub problems: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    Ready,
    Starting,
    /// The cluster rejects the agent's credentials or region.
    Rejected,
}

impl Status {
    /// Asks the agent at `address` for its status, and waits up to `wait` for it to start.
    ///
    /// # Errors
    /// Fails if no agent responds there.
    pub async fn fetch(address: SocketAddr, wait: Duration) -> anyhow::Result<Self> {
        let deadline = Instant::now() + wait;
        loop {
            let result = timeout(PROBE_TIMEOUT, Self::request(address)).await;
            let result = result.unwrap_or_else(|elapsed| Err(elapsed.into()));
            if result.as_ref().is_ok_and(|status| status.state != State::Starting) || Instant::now() >= deadline {
                return result.with_context(|| format!("cannot reach an agent at {address}"));
            }
            sleep(PROBE_INTERVAL).await;
        }
    }

    async fn request(address: SocketAddr) -> anyhow::Result<Self> {
        let mut stream = TcpStream::connect(address).await?;
        let request = format!("GET /readyz HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await?;
        let mut response = String::new();
        stream.take(MAX_RESPONSE_BYTES).read_to_string(&mut response).await?;
        Self::parse(&response).context("unexpected response")
    }

    fn parse(response: &str) -> Option<Self> {
        let mut lines = response.split_once("\r\n\r\n")?.1.lines();
        let name = lines.next()?;
        let state = [State::Ready, State::Starting, State::Rejected].into_iter().find(|state| state.name() == name)?;
        Some(Self { state, problems: lines.map(|line| line.replace(char::is_control, " ")).collect() })
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.state.name())?;
        self.problems.iter().try_for_each(|problem| write!(f, "\n{problem}"))
    }
}

impl State {
    const fn name(self) -> &'static str {
        match self {
            Self::Ready => "ready",
            Self::Starting => "starting",
            Self::Rejected => "rejected",
        }
    }
}
