//! Finds client CAs that may be trusted by mistake.

use std::collections::BTreeSet;

use ::health::ClientCaFacts;
use net::pki;
use state::State;
use types::NodeId;

use crate::admin::client_cas::{self, Keys};

/// The subject of the CA that `init` creates. Its successors append a date.
const GENERATED_SUBJECT: &str = "CN=conclave client CA";

pub(crate) fn facts(state: &State, voters: &BTreeSet<NodeId>) -> ClientCaFacts {
    let listed = Keys::of(client_cas::inherited(state, |id| voters.contains(&id)));
    let mut facts = ClientCaFacts::default();
    let mut generated = Vec::new();
    let mut has_successor = false;
    for ca in client_cas::trusted(state) {
        let (fingerprint, subject) = pki::fingerprints_and_subjects(&ca.certificate).pop().unwrap_or_default();
        if !listed.contains(&ca.certificate) {
            ca.nodes.iter().for_each(|id| facts.unlisted.entry(*id).or_default().push(fingerprint.clone()));
        } else if let Some(date) = subject.strip_prefix(GENERATED_SUBJECT) {
            has_successor |= !date.is_empty();
            generated.push(ca.certificate);
        }
    }
    facts.has_predecessor = has_successor && Keys::of(generated).0.len() > 1;
    facts
}
