//! Mutation fuzzing that runs with the ordinary tests: a bounded number of random mutations of a corpus.
//!
//! `tests/fuzz/corpus/policy` holds one document per file. Add any input that has broken the parser.
//!
//! `CONCLAVE_TEST_SCALE` multiplies the number of cases. A failure prints the `CONCLAVE_TEST_SEED` that reproduces it.

use std::hash::{BuildHasher, RandomState};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use fastrand::Rng;
use policy::{Kind, Policy};

use crate::fuzz_target::use_it;

/// Fragments of the policy language, inserted at random positions.
const FRAGMENTS: [&str; 34] = [
    "\"",
    "\\",
    "\\u0000",
    "\\ud800",
    "{",
    "}",
    "[",
    "]",
    ",",
    ":",
    "*",
    "?",
    "${",
    "}",
    "${aws:username}",
    "${*}",
    "${a:b, 'c'}",
    "arn:aws:",
    ":::::",
    "\"Effect\":\"Deny\",",
    "\"Statement\"",
    "NotAction",
    "NotPrincipal",
    "ForAllValues:",
    "IfExists",
    "Null",
    "-1",
    "1e400",
    "0.1",
    "true",
    "null",
    "\u{202e}",
    "\u{0}",
    "2026-01-01T00:00:00+00:00",
];

fn corpus() -> Vec<String> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/fuzz/corpus/policy");
    let mut files: Vec<_> = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    let texts: Vec<String> =
        files.iter().map(|file| String::from_utf8_lossy(&std::fs::read(file).unwrap()).into_owned()).collect();
    assert!(texts.len() >= 10, "the corpus was not found");
    texts
}

/// Applies one to eight mutations. More than that would rarely leave a valid policy.
fn mutated(rng: &mut Rng, corpus: &[String]) -> String {
    let mut bytes = corpus[rng.usize(..corpus.len())].clone().into_bytes();
    let changes = if rng.bool() { 1 } else { rng.usize(1..=8) };
    for _ in 0..changes {
        let at = rng.usize(..=bytes.len());
        let to = (at + rng.usize(..20)).min(bytes.len());
        match rng.usize(..6) {
            0 => bytes.truncate(at),
            1 => drop(bytes.drain(at..to)),
            2 => {
                let fragment = FRAGMENTS[rng.usize(..FRAGMENTS.len())];
                bytes.splice(at..at, fragment.bytes());
            }
            3 => {
                // Splice in part of another document.
                let other = corpus[rng.usize(..corpus.len())].as_bytes();
                let from = rng.usize(..=other.len());
                let end = (from + rng.usize(..200)).min(other.len());
                bytes.splice(at..to, other[from..end].iter().copied());
            }
            4 => {
                let again: Vec<u8> = bytes[at..to].repeat(rng.usize(1..50));
                bytes.splice(at..at, again);
            }
            _ => {
                if let Some(byte) = bytes.get_mut(at) {
                    *byte ^= 1 << rng.u8(..8);
                }
            }
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

fn from_env(variable: &str) -> Option<u64> {
    let text = std::env::var(variable).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{variable} is not a number")))
}

#[test]
fn corpus_does_not_panic() {
    for text in corpus().iter() {
        use_it(text);
    }
}

#[test]
fn mutated_documents_do_not_panic() {
    let corpus = corpus();
    let first = from_env("CONCLAVE_TEST_SEED").unwrap_or_else(|| RandomState::new().hash_one(0));
    let max = 5_000 * from_env("CONCLAVE_TEST_SCALE").unwrap_or(1);
    let mut created = 0_u64;
    let mut read = 0_u64;
    while created < max {
        let seed = first.wrapping_add(created);
        let text = mutated(&mut Rng::with_seed(seed), &corpus);
        if catch_unwind(AssertUnwindSafe(|| use_it(&text))).is_err() {
            panic!(
                "{text:?}\nreplay: CONCLAVE_TEST_SEED={seed} \
                 cargo xtask test -p policy mutated_documents_do_not_panic"
            );
        }
        read += u64::from(Policy::parse(&text, Kind::Identity).is_ok() || Policy::parse(&text, Kind::Resource).is_ok());
        created += 1;
    }
    println!("{created} documents from seed {first}, {read} of them policies");
    assert!(read > 0, "no mutated document parsed, so nothing was evaluated");
}
