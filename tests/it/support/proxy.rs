//! An HTTP proxy whose tunnels lead to the requested port on 127.0.0.1, whatever the host.

use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex};

use anyhow::{Context, Result};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};

pub(crate) struct Proxy {
    url: String,
    targets: Arc<Mutex<Vec<String>>>,
}

impl Proxy {
    /// Serves until the current runtime shuts down.
    pub(crate) fn start() -> Result<Self> {
        let listener = listen()?;
        let proxy = Self { url: format!("http://{}", listener.local_addr()?), targets: Arc::default() };
        let targets = proxy.targets.clone();
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(tunnel(BufReader::new(client), targets.clone()));
            }
        });
        Ok(proxy)
    }

    pub(crate) fn url(&self) -> &str {
        &self.url
    }

    /// Returns the `host:port` of each tunnel so far.
    pub(crate) fn targets(&self) -> Vec<String> {
        self.targets.lock().unwrap().clone()
    }
}

/// Binds a free loopback port without waiting.
pub(crate) fn listen() -> Result<TcpListener> {
    let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    listener.set_nonblocking(true)?;
    Ok(TcpListener::from_std(listener)?)
}

async fn tunnel(mut client: BufReader<TcpStream>, targets: Arc<Mutex<Vec<String>>>) -> Result<()> {
    let mut head = String::new();
    while client.read_line(&mut head).await? > "\r\n".len() {}
    let target = head.split(' ').nth(1).context("the request has no target")?;
    targets.lock().unwrap().push(target.to_owned());
    let port: u16 = target.rsplit_once(':').context("the target has no port")?.1.parse()?;
    let mut server = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
    client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
    Ok(copy_bidirectional(&mut client, &mut server).await.map(drop)?)
}
