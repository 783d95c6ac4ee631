use std::collections::{BTreeSet, HashSet};

use fastrand::Rng;

use super::register::Event;
use super::*;
use crate::history::{EventTime, Outcome, Request, Simulation};

/// Parses operations such as `0-1 write a ok; 2-3 read a`. Each has its own process, and `-` is `null`.
fn history(text: &str) -> History {
    let value = |word: &str| if word == "-" { Value::null() } else { word.into() };
    let operations = (0_u64..).zip(text.split(';')).map(|(process, line)| {
        let words: Vec<&str> = line.split_whitespace().collect();
        let time = |tick: &str| EventTime { tick: tick.parse().unwrap(), nanos: tick.parse().unwrap() };
        let (invoked, completed) = words[0].split_once('-').unwrap();
        let request = match words[1] {
            "read" => Request::Read,
            "write" => Request::Write(value(words[2])),
            "update" => Request::Update(value(words[2])),
            _ => Request::Cas { expected: value(words[2]), new: value(words[3]) },
        };
        let outcome = match words[words.len() - 1] {
            "ok" => Outcome::Done,
            "?" => Outcome::Unknown,
            "fail" => Outcome::Failed("".into()),
            "mismatch" => Outcome::Mismatch { exists: None },
            "other" => Outcome::Mismatch { exists: Some(true) },
            "absent" => Outcome::Mismatch { exists: Some(false) },
            found => Outcome::Found(value(found)),
        };
        let invoked = time(invoked);
        let completed = Some(time(completed));
        Operation { process: process.into(), key: "k".into(), request, outcome, invoked, completed, via: None }
    });
    History { operations: operations.collect(), is_untimed: false }
}

fn violation(history: &History) -> Violation {
    match check(history) {
        Err(Failure::Violation(violation)) => *violation,
        other => panic!("expected a violation, got {other:?}"),
    }
}

#[test]
fn linearizable_histories_pass() {
    for text in [
        "0-1 read -",
        "0-1 write a ok; 2-6 write b ok; 3-4 read a; 7-8 read b",
        "0-1 write a ok; 2-9 write b ok; 3-8 read a; 4-5 read b",
        "0-1 write a ok; 2-3 write b ?; 4-5 read a",
        "0-1 write a ok; 2-3 write b ?; 4-5 write c ok; 6-7 read b",
        "0-1 write a ok; 2-3 write b fail; 4-5 read a",
        "0-1 write a ok; 2-3 write b ok; 4-5 write a ok; 6-7 read a",
        "0-3 cas - a ok; 1-4 cas - b mismatch; 5-6 read a",
        "0-1 cas - a ?; 2-3 read -; 4-5 cas - b mismatch; 6-7 read a",
        "0-1 write a ok; 2-3 update b ?; 4-5 cas a c other; 6-7 update d ok; 8-9 read d",
        "0-1 write a ok; 2-3 write - ?; 4-5 read a; 6-7 update c mismatch; 8-9 cas - b ok",
        "0-1 write a ?; 2-3 cas a b ?; 4-5 cas b c ?; 6-7 read c",
        "0-1 write a ok; 2-3 cas a b fail; 4-5 read a",
    ] {
        assert!(check(&history(text)).is_ok(), "{text}");
    }
}

#[test]
fn violations_are_explained() {
    for (text, reason) in [
        ("0-1 write a ok; 2-3 write b ok; 4-5 read a", r#"before it began, process 1 had finished writing "b""#),
        ("0-1 write a ok; 2-3 read -", "returned null, but before it began"),
        ("0-1 write a ok; 2-9 write b ok; 3-4 read b; 5-6 read a", r#"process 2 had read "b""#),
        ("0-1 write a ok; 2-3 write b ?; 4-5 read b; 6-7 read a", r#"process 2 had read "b""#),
        ("0-1 write a ok; 2-3 read x", "nothing had written such a value"),
        ("0-1 read b; 2-3 write b ?", "only began afterwards"),
        ("0-1 write b fail; 2-3 read b", "reported to have had no effect"),
        ("0-1 write b ?; 2-3 read b; 4-5 write c ok; 6-7 read b", "Each write takes effect at most once"),
        ("0-3 cas - a ok; 1-4 cas - b ok", "Only one can succeed"),
        ("0-1 write a ok; 2-6 cas a b ok; 3-7 cas a c ok; 4-5 write d ok", "Only one can succeed"),
        ("0-1 cas - b mismatch; 2-3 cas - a ok", "nothing had written such a value"),
        ("0-1 update a ok", "a key starts as null"),
        ("0-1 write a ok; 2-3 cas a b mismatch", r#"found a value other than "a""#),
        ("0-1 write a ok; 2-3 cas b c absent", "failed because it found null"),
        ("0-1 write - ok; 2-3 cas b c other", "found an existing value"),
    ] {
        let explanation = violation(&history(text)).explanation;
        assert!(explanation.contains(reason), "{text}: {explanation}");
    }
}

#[test]
fn shrinking_keeps_only_the_contradiction() {
    let pair = |n: u64| format!("{}-{} write v{n} ok; {}-{} read v{n}", 4 * n, 4 * n + 1, 4 * n + 2, 4 * n + 3);
    let text = (0..500).map(pair).collect::<Vec<_>>().join(";") + "; 3000-3001 read v7; 3002-3003 read v7";
    let violation = violation(&history(&text));
    let steps: Vec<_> = violation.steps.iter().map(|step| (step.operation.invoked.tick, step.role)).collect();
    assert_eq!(steps, [(28, Role::Context), (1996, Role::Conflict), (3000, Role::Impossible)], "{violation}");
    assert_eq!(violation.key_operations, 1002);
}

#[test]
fn nothing_to_check_and_exhausted_budget_are_inconclusive() {
    assert_eq!(check(&History::default()), Err(Failure::Empty));
    assert!(check(&history("0-1 write a ?; 2-3 read fail")).is_ok());
    let result = check_within(&history("0-1 write a ok; 2-3 read a"), Budget::new(10));
    assert_eq!(result, Err(Failure::Undecided { key: "k".into(), operations: 2 }));
}

#[test]
fn many_concurrent_writes_are_decided() {
    let writes: Vec<String> = (0..100).map(|n| format!("{n}-{} write v{n} ok", 1000 + n)).collect();
    let writes = writes.join(";");
    assert!(check(&history(&format!("{writes}; 2000-2001 read v3; 2002-2003 read v3"))).is_ok());
    assert!(violation(&history(&format!("{writes}; 2000-2001 read v3; 2002-2003 read v4"))).steps.len() <= 4);
}

#[test]
fn long_histories_are_decided_within_their_share_of_the_budget() {
    for (values, unknown_percent) in [(None, 5), (Some(5), 5), (Some(5), 30), (Some(50), 10)] {
        let mut history = Simulation { operations: 3_000, clients: 8, keys: 4, values, unknown_percent }.run(seed());
        let budget = || Budget::new(BASE_BUDGET / 10);
        assert!(check_within(&history, budget()).is_ok(), "seed {}: {values:?}", seed());
        let read = history.operations.iter_mut().rfind(|operation| matches!(operation.outcome, Outcome::Found(_)));
        read.unwrap().outcome = Outcome::Found("wrong".into());
        assert!(matches!(check_within(&history, budget()), Err(Failure::Violation(_))), "seed {}", seed());
    }
}

/// Tries every order of the operations. It shares no code with the checker.
fn brute_force(operations: &[&Operation], initial: &Value) -> bool {
    let relevant = operations.iter().filter(|operation| !matches!(operation.outcome, Outcome::Failed(_)));
    let operations: Vec<&Operation> = relevant.copied().collect();
    let mut pending = vec![(0_u32, initial)];
    let mut visited = HashSet::new();
    while let Some((placed, state)) = pending.pop() {
        let unplaced = || operations.iter().enumerate().filter(move |(position, _)| placed & (1 << position) == 0);
        let required = unplaced().filter(|(_, operation)| operation.outcome != Outcome::Unknown);
        let Some(deadline) = required.map(|(_, operation)| operation.completed.unwrap().tick).min() else {
            return true;
        };
        for (position, operation) in unplaced().filter(|(_, operation)| operation.invoked.tick < deadline) {
            let (holds, new) = match &operation.request {
                Request::Read => (true, state),
                Request::Write(new) => (true, new),
                Request::Update(new) => (!state.is_null(), new),
                Request::Cas { expected, new } => (state == expected, new),
            };
            let is_possible = match &operation.outcome {
                Outcome::Found(value) => value == state,
                Outcome::Done => holds,
                Outcome::Mismatch { exists } => !holds && exists.is_none_or(|exists| exists != state.is_null()),
                _ => true,
            };
            let next = (placed | (1 << position), if holds { new } else { state });
            if is_possible && visited.insert(next) {
                pending.push(next);
            }
        }
    }
    false
}

fn setting(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|value| value.parse().unwrap())
}

fn seed() -> u64 {
    setting("CONCLAVE_TEST_SEED").unwrap_or(1)
}

/// Returns small histories of one key with their seeds. Most have some results changed.
fn random_histories(count: u64) -> impl Iterator<Item = (u64, History)> {
    (0..count * setting("CONCLAVE_TEST_SCALE").unwrap_or(1)).map(|offset| seed().wrapping_add(offset)).map(|seed| {
        let mut random = Rng::with_seed(!seed);
        let operations = random.usize(2..=16);
        let clients = random.u64(1..=7);
        let values = random.u64(2..=5);
        let unknown_percent = random.u8(..50);
        let mut history = Simulation { operations, clients, keys: 1, values: Some(values), unknown_percent }.run(seed);
        for _ in 0..random.usize(..4) {
            let operation = &mut history.operations[random.usize(..operations)];
            operation.outcome = match (&operation.request, random.u8(..6)) {
                (Request::Read, 0) => Outcome::Found(Value::null()),
                (Request::Read, _) => Outcome::Found(random.u64(..values).into()),
                (_, 0) => Outcome::Failed("".into()),
                (Request::Write(_), _) | (_, 1 | 2) => Outcome::Done,
                _ => Outcome::Mismatch { exists: [None, None, Some(true), Some(false)][random.usize(..4)] },
            };
        }
        (seed, history)
    })
}

#[test]
fn checker_agrees_with_brute_force() {
    let mut verdicts = [0; 2];
    for (seed, history) in random_histories(10_000) {
        let operations: Vec<&Operation> = history.operations.iter().collect();
        let expected = brute_force(&operations, &Value::null());
        verdicts[usize::from(expected)] += 1;
        match check(&history) {
            Ok(_) | Err(Failure::Empty) => assert!(expected, "CONCLAVE_TEST_SEED={seed}: missed a violation"),
            Err(Failure::Violation(violation)) => assert!(!expected, "CONCLAVE_TEST_SEED={seed}: {violation}"),
            Err(undecided) => panic!("CONCLAVE_TEST_SEED={seed}: {undecided}"),
        }
        // Small limits force the approximations, which may be undecided but never wrong.
        let overflows = [Overflow::Greedy, Overflow::Discard, Overflow::Merge];
        for limit in overflows.into_iter().flat_map(|overflow| [1, 3].map(|width| Limit { width, overflow })) {
            let verdict = decide(&Problem::of(&operations), limit, &mut Budget::new(u64::MAX)).unwrap();
            let agrees = verdict == Verdict::Undecided || (verdict == Verdict::Linearizable) == expected;
            assert!(agrees, "CONCLAVE_TEST_SEED={seed}: {limit:?}");
        }
    }
    println!("{} violated, {} linearizable", verdicts[0], verdicts[1]);
    assert!(verdicts[0] * 4 > verdicts[1] && verdicts[1] * 4 > verdicts[0], "{verdicts:?}");
}

#[test]
fn shrunk_histories_are_impossible() {
    for (seed, history) in random_histories(2_000) {
        let Err(Failure::Violation(violation)) = check(&history) else { continue };
        let shown: Vec<&Operation> = violation.steps.iter().map(|step| &step.operation).collect();
        assert!(!brute_force(&shown, &Value::null()), "CONCLAVE_TEST_SEED={seed}: {violation}");
    }
}

/// A step that deleted a needed write would make a correct history fail.
#[test]
fn shrinking_steps_never_create_a_violation() {
    let limit = Limit { width: 4_096, overflow: Overflow::Discard };
    let passes = |problem: &Problem| decide(problem, limit, &mut Budget::new(u64::MAX)) == Ok(Verdict::Linearizable);
    for (seed, history) in random_histories(2_000) {
        let mut problem = Problem::of(&history.operations.iter().collect::<Vec<_>>());
        let mut random = Rng::with_seed(seed);
        if !passes(&problem) {
            continue;
        }
        while let Some(Event { operation, invoked, .. }) = random.choice(&problem.events).copied()
            && random.u8(..12) > 0
        {
            problem = shrink::without_unneeded_writes(match random.u8(..8) {
                0 => shrink::until(&problem, invoked),
                1 => shrink::since(&problem, invoked),
                2..5 => shrink::relaxed(&problem, &BTreeSet::from([operation]), shrink::without_guard),
                _ => shrink::relaxed(&problem, &BTreeSet::from([operation]), shrink::as_optional),
            });
            assert!(passes(&problem), "CONCLAVE_TEST_SEED={seed}: {problem:#?}");
        }
    }
}
