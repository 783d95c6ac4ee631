//! Model-based tests: for random request sequences, the service responds like a naive reference model of the API.

mod history;
mod invariants;
pub(crate) mod model;

use proptest::prelude::*;

use self::history::{Action, HistoryRunner, Versions};

/// Number of histories, multiplied by `CONCLAVE_TEST_SCALE`.
const DEFAULT_HISTORIES: u32 = 100;

fn histories() -> u32 {
    DEFAULT_HISTORIES
        * std::env::var("CONCLAVE_TEST_SCALE").map_or(1, |scale| scale.parse::<u32>().expect("an integer scale"))
}

fn run_history(actions: &[Action]) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    runtime.block_on(async {
        let mut play = HistoryRunner::new();
        for action in actions {
            play.step(action).await;
        }
    });
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(histories()))]

    #[test]
    fn random_history_matches_model(actions in prop::collection::vec(history::action(), 1..40)) {
        run_history(&actions);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(histories().div_ceil(20)))]

    #[test]
    fn random_history_near_quotas_matches_model(
        actions in prop::collection::vec(history::action_at_the_quotas(), 8..24),
    ) {
        run_history(&actions);
    }
}

#[test]
fn version_quota_spares_recent_and_labelled_versions() {
    let put = |count| Action::Puts { count, versions: Versions::Unlabelled };
    let mut actions = vec![Action::create("a")];
    // 101 versions in one day exceed the quota. A day later, each new version evicts the oldest one.
    actions.extend([put(60), put(60), Action::Pass { hours: 25 }, put(60), put(60)]);
    run_history(&actions);
}
