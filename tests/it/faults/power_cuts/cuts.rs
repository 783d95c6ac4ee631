//! Chooses the instants at which the power fails.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use chaos::machine::{Image, Journal};
use fastrand::Rng;
use testkit::{Loss, settings};

pub(super) struct Cut {
    pub(super) time: Duration,
    /// The kind of file that was being synced.
    kind: String,
    /// Decides which unsynced data survives. Without a seed, none does.
    seed: Option<u64>,
}

impl Cut {
    pub(super) fn after_exit(time: Duration) -> Self {
        Self { time, kind: "(exit)".to_owned(), seed: None }
    }

    pub(super) fn image(&self, node: u64, journal: &Journal) -> Image {
        let seed = self.seed.map(|seed| seed ^ node);
        journal.image_at(self.time, seed.map_or(Loss::Everything, Loss::from_seed), seed.unwrap_or_default())
    }
}

impl fmt::Display for Cut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "power cut at a sync of `{}`", self.kind)
    }
}

/// Aims cuts at every kind of file in turn. Most interrupt a sync, and the others come right after one.
pub(super) fn choose(journals: &[Journal], count: usize) -> Vec<Cut> {
    let seed = settings::seed();
    eprintln!("replay with CONCLAVE_TEST_SEED={seed}");
    let mut random = Rng::with_seed(seed);
    let mut syncs = BTreeMap::<String, Vec<Duration>>::new();
    for (kind, times) in journals.iter().flat_map(Journal::syncs) {
        syncs.entry(kind).or_default().extend(times);
    }
    if let Ok(part) = std::env::var("CONCLAVE_TEST_CUT_FILES") {
        syncs.retain(|kind, _| kind.contains(&part));
    }
    assert!(!syncs.is_empty(), "nothing was synced");
    let mut kinds = Vec::from_iter(syncs);
    random.shuffle(&mut kinds);
    let cuts = kinds.iter().cycle().take(count).map(|(kind, times)| {
        let time = *random.choice(times).unwrap() + Duration::from_nanos(u64::from(random.u8(..4) == 0));
        Cut { time, kind: kind.clone(), seed: Some(random.u64(..)) }
    });
    cuts.collect()
}

pub(super) fn print(scenario: &str, cuts: &[Cut]) {
    let mut counts = BTreeMap::<&str, usize>::new();
    for cut in cuts {
        *counts.entry(cut.kind.as_str()).or_default() += 1;
    }
    println!("{scenario}: survived {} power cuts", cuts.len());
    for (kind, count) in counts {
        println!("{count:>6}  {kind}");
    }
}
