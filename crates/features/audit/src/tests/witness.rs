//! Tests of intents that are held by a witness.

use std::task::{Context, Waker};

use super::*;
use crate::write::group_commit::MAX_REQUEST_TIME;

/// Long enough for a note to become stale, but not for its requests to time out.
const SOON: Duration = Duration::from_secs(2);

/// A node and its witness.
struct Pair {
    homes: [TrailFixture; 2],
    node: NodeTrail,
    witness: NodeTrail,
}

impl Pair {
    fn new() -> Self {
        let home = TrailFixture::new();
        let peer = home.of_peer();
        let node = home.open();
        let witness = peer.open();
        Self { homes: [home, peer], node, witness }
    }

    /// Adds intents. They are not flushed, because the node is otherwise idle.
    fn begin(&self, times: impl IntoIterator<Item = u64>) -> Vec<Ticket> {
        times.into_iter().map(|time| self.node.begin(&read(time)).unwrap()).collect()
    }

    fn send_note(&self) -> bytes::Bytes {
        let (note, receipt) = self.node.note().unwrap();
        assert!(self.witness.witness(self.node.node(), &note));
        receipt.confirm();
        note
    }

    /// Returns the requests that the witness would eventually record.
    fn witnessed(&self) -> Vec<Record> {
        self.witness.process_notes_after(MAX_REQUEST_TIME);
        self.witness.take_unfinished()
    }
}

#[tokio::test]
async fn only_witnessed_requests_skip_the_disk() {
    let pair = Pair::new();
    let held = pair.begin(1..=2);
    let note = pair.send_note();
    assert!(memchr::memmem::find(&note, b"prod/db").is_none(), "a note is sealed");
    let unconfirmed = pair.begin(3..=3);
    drop(pair.node.note());
    for ticket in held {
        assert!(Box::pin(ticket.durable()).as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready());
    }
    assert_eq!(pair.node.batches(), 0);
    for ticket in unconfirmed {
        ticket.durable().await.unwrap();
    }
    assert_eq!(pair.node.batches(), 1);
}

#[tokio::test]
async fn witnessed_write_still_waits_for_disk() {
    let pair = Pair::new();
    let change = pair.begin(1..=1).remove(0);
    pair.send_note();
    change.without_witness().durable().await.unwrap();
    assert_eq!(pair.node.batches(), 1);
}

#[tokio::test]
async fn stopping_witness_rejects_and_persists_notes() {
    let pair = Pair::new();
    pair.begin(1..=1);
    let note = pair.send_note();
    assert!(pair.witness.stop_witnessing());
    assert!(!pair.witness.witness(pair.node.node(), &note));
    pair.witness.persist_notes();
    drop(pair.witness);
    assert_eq!(pair.homes[1].open().take_unfinished(), [read(1)]);
}

#[tokio::test]
async fn witness_records_requests_of_stopped_node() {
    let pair = Pair::new();
    pair.begin(1..=2);
    pair.send_note();
    pair.begin(3..=3);
    pair.send_note();
    pair.witness.process_notes_after(SOON);
    assert_eq!(pair.witness.take_unfinished(), [], "the requests may still complete");
    assert_eq!(pair.witnessed(), [read(1), read(2), read(3)]);
    assert_eq!(pair.witnessed(), []);
}

#[tokio::test]
async fn witness_discards_only_durable_notes() {
    let mut pair = Pair::new();
    pair.begin(1..=1);
    pair.send_note();
    // Restart the node without any state from its first run.
    let home = TrailFixture { cluster: Arc::clone(&pair.homes[0].cluster), ..TrailFixture::new() };
    pair.node = home.open();
    pair.begin(2..=2);
    pair.send_note();
    // The second batch is submitted only after the first has completed.
    pair.node.flush().durable().await.unwrap();
    add(&pair.node, [read(9)]).await;
    pair.witness.witness(pair.node.node(), &pair.node.empty_note());
    assert_eq!(pair.witnessed(), [read(1)]);
}

#[tokio::test]
async fn witness_persists_only_unresolved_intents() {
    let pair = Pair::new();
    pair.begin(1..=4);
    pair.node.withdraw(&read(4).request_id, &Ticket::completed(Ok(())));
    pair.send_note();
    for time in 1..=2 {
        end(&pair.node, &read(time)).durable().await.unwrap();
        copy(&pair.node, &pair.witness).await;
        pair.witness.process_notes_after(SOON);
    }
    drop(pair.witness);
    assert_eq!(pair.homes[1].open().take_unfinished(), [read(3)]);
}

#[tokio::test]
async fn witness_rejects_notes_it_cannot_hold() {
    let pair = Pair::new();
    pair.begin(1..=500);
    let (note, _) = pair.node.note().unwrap();
    let node = pair.node.node();
    assert!(!pair.witness.witness(node, &note[..23]), "an invalid note is rejected");
    let mut of_later_term = note.to_vec();
    of_later_term[25] += 1;
    assert!(!pair.witness.witness(node, &of_later_term), "the witness could not decrypt it");
    let held = (0..1_000).take_while(|_| pair.witness.witness(node, &note)).count();
    assert!((15 << 20..17 << 20).contains(&(held * note.len())), "{held} notes of {} bytes", note.len());
    pair.begin(501..=5_000);
    assert!(pair.node.note().is_none(), "too many intent records are waiting for the disk");
}
