//! Tests of the links in isolation, using echo servers.

use std::time::Instant;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use super::*;

const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
/// A link counts as cut after this much silence. A value that is too short can only cause a false pass, never a
/// failure.
const SILENCE: Duration = Duration::from_millis(150);

/// Starts echo servers 1, 2 and 3 and returns the links between them.
async fn echo_links() -> Links {
    let mut servers = BTreeMap::new();
    for id in 1..=3 {
        let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        servers.insert(id, listener.local_addr().unwrap());
        tokio::spawn(async move {
            while let Ok((mut socket, _)) = listener.accept().await {
                tokio::spawn(async move {
                    let (mut read, mut write) = socket.split();
                    let _closed = tokio::io::copy(&mut read, &mut write).await;
                });
            }
        });
    }
    Links::between(&servers).unwrap()
}

async fn dial(links: &Links, from: u64, to: u64) -> TcpStream {
    TcpStream::connect(links.proxies_of(from)[&to]).await.unwrap()
}

/// Sends a byte and waits for its echo.
async fn is_echoed(socket: &mut TcpStream) -> bool {
    socket.write_all(b"x").await.is_ok() && receives_echo(socket).await
}

async fn receives_echo(socket: &mut TcpStream) -> bool {
    let mut byte = [0];
    matches!(timeout(WAIT_TIMEOUT, socket.read(&mut byte)).await.unwrap(), Ok(1)) && byte == *b"x"
}

async fn is_silent(socket: &mut TcpStream) -> bool {
    timeout(SILENCE, socket.read(&mut [0])).await.is_err()
}

/// Returns whether a new connection works.
async fn works(links: &Links, from: u64, to: u64) -> bool {
    is_echoed(&mut dial(links, from, to).await).await
}

#[tokio::test]
async fn cut_buffers_data_until_healed() {
    let links = echo_links().await;
    let mut socket = dial(&links, 1, 2).await;
    assert!(is_echoed(&mut socket).await);

    // Block node 1's requests first, then node 2's responses.
    for (from, to) in [(1, 2), (2, 1)] {
        links.apply(&Change::Cut { from: vec![from], to: vec![to] }).unwrap();
        socket.write_all(b"x").await.unwrap();
        assert!(is_silent(&mut socket).await, "{from} to {to}");
        links.apply(&Change::Heal { from, to }).unwrap();
        assert!(receives_echo(&mut socket).await);
        assert!(is_echoed(&mut socket).await);
    }
    // A connection dialled by node 2 uses the same two links.
    let mut other = dial(&links, 2, 1).await;
    assert!(is_echoed(&mut other).await);
    links.apply(&Change::Cut { from: vec![1], to: vec![2] }).unwrap();
    other.write_all(b"x").await.unwrap();
    assert!(is_silent(&mut other).await);
    links.apply(&Change::HealAll).unwrap();
    assert!(receives_echo(&mut other).await);
}

#[tokio::test]
async fn cut_affects_only_one_direction() {
    // Use a server that the test reads from and writes to directly.
    let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
    let unused = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
    let servers = BTreeMap::from([(1, unused.local_addr().unwrap()), (2, listener.local_addr().unwrap())]);
    let links = Links::between(&servers).unwrap();
    let mut dialler = dial(&links, 1, 2).await;
    let (mut server, _) = listener.accept().await.unwrap();

    links.apply(&Change::Cut { from: vec![1], to: vec![2] }).unwrap();
    dialler.write_all(b"x").await.unwrap();
    server.write_all(b"x").await.unwrap();
    assert!(receives_echo(&mut dialler).await, "2 can still send to 1");
    assert!(is_silent(&mut server).await, "1 cannot send to 2");
    // EOF does not arrive before healing either.
    drop(dialler);
    assert!(is_silent(&mut server).await);
    links.apply(&Change::Heal { from: 1, to: 2 }).unwrap();
    let mut rest = Vec::new();
    timeout(WAIT_TIMEOUT, server.read_to_end(&mut rest)).await.unwrap().unwrap();
    assert_eq!(rest, b"x");
}

#[tokio::test]
async fn connection_dialled_during_cut_fails() {
    let links = echo_links().await;
    for (from, to) in [(1, 2), (2, 1)] {
        links.apply(&Change::Cut { from: vec![from], to: vec![to] }).unwrap();
        let mut started = dial(&links, 1, 2).await;
        started.write_all(b"x").await.unwrap();
        assert!(is_silent(&mut started).await);
        links.apply(&Change::Heal { from, to }).unwrap();
        // The connection is closed so that the node dials again, and none of its data has arrived.
        assert!(!matches!(timeout(WAIT_TIMEOUT, started.read(&mut [0])).await.unwrap(), Ok(1..)));
        assert!(works(&links, 1, 2).await);
    }
}

#[tokio::test]
async fn partition_separates_groups() {
    let links = echo_links().await;
    let open_are = async |open: &[Direction]| {
        for (from, to) in [(1, 2), (1, 3), (2, 1), (2, 3), (3, 1), (3, 2)] {
            let mut socket = dial(&links, from, to).await;
            if open.contains(&(from, to)) {
                assert!(is_echoed(&mut socket).await, "{from} to {to}");
            } else {
                socket.write_all(b"x").await.unwrap();
                assert!(is_silent(&mut socket).await, "{from} to {to}");
            }
        }
    };
    links.apply(&Change::Partition(vec![vec![1], vec![2, 3]])).unwrap();
    open_are(&[(2, 3), (3, 2)]).await;
    links.apply(&Change::HealAll).unwrap();
    open_are(&[(1, 2), (1, 3), (2, 1), (2, 3), (3, 1), (3, 2)]).await;
    links.apply(&Change::Isolate(2)).unwrap();
    open_are(&[(1, 3), (3, 1)]).await;
    links.apply(&Change::Partition(vec![vec![3], vec![1]])).unwrap();
    open_are(&[]).await;
}

#[tokio::test]
async fn delay_preserves_data_and_order() {
    const DELAY: Duration = Duration::from_millis(100);
    const BYTES: usize = 1 << 20;
    let links = echo_links().await;
    links.apply(&Change::Delay { from: 1, to: 2, delay: DELAY }).unwrap();
    let mut socket = dial(&links, 1, 2).await;
    let began = Instant::now();
    assert!(is_echoed(&mut socket).await);
    assert!(began.elapsed() >= DELAY);

    let sent: Vec<u8> = (0..BYTES).map(|number| u8::try_from(number % 251).unwrap()).collect();
    let (mut read, mut write) = socket.into_split();
    let expected = sent.clone();
    let writer = tokio::spawn(async move { write.write_all(&sent).await });
    let mut seen = vec![0; BYTES];
    timeout(WAIT_TIMEOUT, read.read_exact(&mut seen)).await.unwrap().unwrap();
    writer.await.unwrap().unwrap();
    assert!(seen == expected);
}

#[tokio::test]
async fn refused_link_closes_connections() {
    let links = echo_links().await;
    let mut one = dial(&links, 1, 2).await;
    let mut other = dial(&links, 2, 1).await;
    assert!(is_echoed(&mut one).await && is_echoed(&mut other).await);
    links.apply(&Change::Refuse(1, 2)).unwrap();
    assert!(!is_echoed(&mut one).await && !is_echoed(&mut other).await);
    assert!(!works(&links, 1, 2).await && works(&links, 1, 3).await);
    links.apply(&Change::HealAll).unwrap();
    assert!(works(&links, 1, 2).await && works(&links, 2, 1).await);
}

#[tokio::test]
async fn change_with_unknown_node_has_no_effect() {
    let links = echo_links().await;
    assert_eq!(links.apply(&Change::Partition(vec![vec![1], vec![2, 4]])), Err(UnknownNode(4)));
    assert!(links.list().iter().all(|link| link.flow == Flow::default()));
}

#[tokio::test]
async fn node_outside_all_groups_is_a_bridge() {
    let links = echo_links().await;
    links.apply(&Change::Partition(vec![vec![1], vec![3]])).unwrap();
    let cut = links.list().into_iter().filter(|link| link.flow.state == LinkState::Cut);
    assert_eq!(cut.map(|link| (link.from, link.to)).collect::<Vec<_>>(), [(1, 3), (3, 1)]);
}
