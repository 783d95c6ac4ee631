//! Date ordering: an incremental update gives the same order as a full rebuild.

use state::{Access, Command, DateOrder, DateOrdering, DeleteMode, SecretDate, State, Touch};

use crate::support::node::{HOUR_MS, Node, namespace, namespace_of};

const DATES: [SecretDate; 2] = [SecretDate::Changed, SecretDate::Accessed];

fn finished(mut ordering: DateOrdering<'_>) -> (DateOrder, usize) {
    let mut steps = 0;
    while ordering.step() {
        steps += 1;
    }
    (ordering.finish(), steps)
}

fn names(order: &DateOrder, state: &State, descending: bool) -> Vec<String> {
    order.secrets_from(None, descending).map(|uid| state.secret(uid).unwrap().name.to_string()).collect()
}

fn touch(node: &mut Node, name: &str) {
    let secret = node.secret(name).uid;
    let day = node.now.start_of_day();
    node.run(Command::Touch(Touch { day, entries: vec![Access { secret, part: 0 }] })).unwrap();
}

/// A step that may change the order.
type Change = &'static dyn Fn(&mut Node);

#[test]
fn order_updates_incrementally_per_region() {
    let mut node = Node::new();
    for name in ["a", "b", "c", "d"] {
        node.create(name, "1", Some("v")).unwrap();
    }
    let mut orders = DATES.map(|date| finished(DateOrder::of(&node.state, &namespace(), date)).0);
    let changes: [(Change, usize, [&str; 2]); 5] = [
        (&|_| {}, 0, ["abcd", "abcd"]),
        (&|node| _ = node.put("b", "2", "w", "AWSCURRENT").unwrap(), 1, ["acdb", "abcd"]),
        (&|node| touch(node, "a"), 1, ["acdb", "bcda"]),
        (&|node| _ = node.delete("c", DeleteMode::Force).unwrap(), 1, ["adb", "bda"]),
        (&|node| _ = node.create("e", "1", None).unwrap(), 1, ["adbe", "bdea"]),
    ];
    for (change, steps, expected) in changes {
        node.pass(HOUR_MS);
        change(&mut node);
        for ((order, date), expected) in orders.iter_mut().zip(DATES).zip(expected) {
            let (next, taken) = finished(order.update_to(&node.state));
            *order = next;
            assert_eq!((names(order, &node.state, false).concat(), taken), (expected.to_owned(), steps), "{date:?}");
            assert_eq!(*order, finished(DateOrder::of(&node.state, &namespace(), date)).0);
        }
    }
    let [by_change, _] = &orders;
    assert_eq!(names(by_change, &node.state, true).concat(), "ebda");
    let position = SecretDate::Changed.position_of(node.secret("d"));
    let from = |descending| by_change.secrets_from(Some(position), descending).count();
    assert_eq!((from(false), from(true), by_change.len()), (2, 1, 4));
    assert!(finished(DateOrder::of(&node.state, &namespace_of("us-west-2"), SecretDate::Changed)).0.is_empty());
}
