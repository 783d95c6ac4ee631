//! One client cannot exhaust a node for the others.

use std::net::SocketAddr;

use serde_json::Value;
use testkit::{Cluster, WAIT_TIMEOUT};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;

/// The total connection limit of the console port.
const CONSOLE_CONNECTIONS: usize = 256;

pub(crate) fn console_address(cluster: &Cluster) -> SocketAddr {
    let nodes: Value = serde_json::from_slice(&std::fs::read(cluster.dir().join("nodes.json")).unwrap()).unwrap();
    nodes[0]["console_addr"].as_str().unwrap().parse().unwrap()
}

/// Posts a form to the console as a browser does, and returns the whole response.
pub(crate) async fn post_form(address: SocketAddr, path: &str, cookie: &str, form: &str) -> String {
    let request = format!(
        "POST {path} HTTP/1.1\r\nhost: {address}\r\norigin: http://{address}\r\nsec-fetch-site: same-origin\r\n\
         cookie: {cookie}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{form}",
        form.len()
    );
    exchange(address, &request).await
}

/// Requests a console page without a session, and returns the whole response.
pub(crate) async fn fetch_page(address: SocketAddr, path: &str) -> String {
    exchange(address, &format!("GET {path} HTTP/1.1\r\nhost: {address}\r\nconnection: close\r\n\r\n")).await
}

pub(crate) async fn exchange(address: SocketAddr, request: &str) -> String {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let mut response = String::new();
    stream.write_all(request.as_bytes()).await.unwrap();
    timeout(WAIT_TIMEOUT, stream.read_to_string(&mut response)).await.unwrap().unwrap();
    response
}

/// Signs in as root, and returns the cookie.
pub(crate) async fn sign_in(cluster: &Cluster) -> String {
    let [id, secret] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"].map(|name| cluster.variable(name).unwrap());
    let form = format!("do=key&id={id}&secret={}", secret.replace('+', "%2B"));
    let response = post_form(console_address(cluster), "/sign-in", "", &form).await;
    let (_, cookie) = response.split_once("set-cookie: ").unwrap_or_else(|| panic!("{response}"));
    cookie.split(';').next().unwrap().to_owned()
}

#[ignore = "cluster"]
#[tokio::test]
async fn idle_connections_cannot_block_the_console() {
    let cluster = Cluster::start(1).unwrap();
    let address = console_address(&cluster);
    let mut idle = Vec::new();
    for _ in 0..CONSOLE_CONNECTIONS {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.2:0".parse().unwrap()).unwrap();
        idle.push(socket.connect(address).await.unwrap());
    }
    let read =
        timeout(WAIT_TIMEOUT, idle.last_mut().unwrap().read(&mut [0])).await.expect("the node closes the excess");
    assert!(matches!(read, Ok(0) | Err(_)));
    sign_in(&cluster).await;
}
