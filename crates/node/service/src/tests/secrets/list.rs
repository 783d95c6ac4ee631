//! Tests of ListSecrets.

use types::{ErrorCode, limits};

use crate::iam::messages::{CreateRoleInput, ListRolesInput};
use crate::iam::{CreateRole, ListRoles};
use crate::secrets::messages::{CreateSecretInput, FilterInput, ListSecretsInput, ListSecretsOutput, TagInput};
use crate::secrets::{CreateSecret, ListSecrets};
use crate::tests::support::world::{World, account, bare_secret, text, token};

fn named(prefix: &str) -> Option<Vec<FilterInput>> {
    Some(vec![FilterInput { key: Some("name".to_owned()), values: Some(vec![prefix.to_owned()]) }])
}

fn sorted(sort_by: &str, order: &str) -> ListSecretsInput {
    ListSecretsInput {
        sort_by: Some(sort_by.to_owned()),
        sort_order: Some(order.to_owned()),
        ..ListSecretsInput::default()
    }
}

fn names(output: &ListSecretsOutput) -> Vec<String> {
    output.secrets.iter().map(|secret| secret.name.to_string()).collect()
}

fn copy(input: &ListSecretsInput) -> ListSecretsInput {
    ListSecretsInput {
        max_results: input.max_results,
        next_token: None,
        filters: input.filters.clone(),
        sort_order: input.sort_order.clone(),
        sort_by: input.sort_by.clone(),
        include_planned_deletion: input.include_planned_deletion,
    }
}

/// Returns all pages of a listing, with at most `size` entries each.
async fn pages(world: &World, input: &ListSecretsInput, size: i64) -> Vec<Vec<String>> {
    let mut pages = Vec::new();
    let mut next_token = None;
    loop {
        let input = ListSecretsInput { max_results: Some(size), next_token, ..copy(input) };
        let output = world.read::<ListSecrets>(input).await.unwrap();
        pages.push(names(&output));
        assert!(pages.len() < 100, "the listing does not terminate");
        next_token = output.next_token;
        if next_token.is_none() {
            return pages;
        }
    }
}

/// Creates secrets in the order `c a e b d`, then modifies them in the order `a b c d e`.
async fn five() -> World {
    let world = World::new();
    for name in ["c", "a", "e", "b", "d"] {
        world.create(name, Some("one")).await.unwrap();
    }
    for name in ["a", "b", "c", "d", "e"] {
        world.put(name, &token("v2"), "two", &[]).await.unwrap();
    }
    world
}

#[tokio::test]
async fn every_sort_order_lists_each_secret_once() {
    let world = five().await;
    let orders = [
        (ListSecretsInput::default(), ["c", "a", "e", "b", "d"]),
        (sorted("created-date", "asc"), ["c", "a", "e", "b", "d"]),
        (sorted("created-date", "desc"), ["d", "b", "e", "a", "c"]),
        (sorted("name", "asc"), ["a", "b", "c", "d", "e"]),
        (sorted("name", "desc"), ["e", "d", "c", "b", "a"]),
        (sorted("last-changed-date", "asc"), ["a", "b", "c", "d", "e"]),
        (sorted("last-changed-date", "desc"), ["e", "d", "c", "b", "a"]),
        // No secret has been read, so creation order breaks the tie.
        (sorted("last-accessed-date", "asc"), ["c", "a", "e", "b", "d"]),
        (sorted("last-accessed-date", "desc"), ["d", "b", "e", "a", "c"]),
    ];
    for (input, expected) in orders {
        for size in [1, 2, 3, 5, 6] {
            let pages = pages(&world, &input, size).await;
            let whole = usize::try_from(size).unwrap();
            assert_eq!(pages.concat(), expected, "{input:?} by {size}");
            assert_eq!(pages.len(), expected.len().div_ceil(whole), "{input:?} by {size}");
        }
    }
}

#[tokio::test]
async fn page_respects_client_size_limit() {
    let world = World::new();
    let tag = |number: usize| TagInput {
        key: text(&format!("{number:0128}")),
        value: text(&"\u{436}".repeat(limits::TAG_VALUE_CHARS)),
    };
    let expected: Vec<String> = (0..100).map(|number| format!("s{number:02}")).collect();
    for name in &expected {
        let input = CreateSecretInput {
            name: text(name),
            client_request_token: text(&token("first")),
            tags: Some((0..limits::TAGS_PER_SECRET).map(tag).collect()),
            ..CreateSecretInput::default()
        };
        world.write::<CreateSecret>(input).await.unwrap();
    }
    for order in [ListSecretsInput::default(), sorted("name", "desc"), sorted("last-changed-date", "asc")] {
        let page = world.read::<ListSecrets>(copy(&order)).await.unwrap();
        let bytes: usize = page.secrets.iter().map(|secret| api::size(secret)).sum();
        assert!((limits::PAGE_BYTES - 40_000..=limits::PAGE_BYTES).contains(&bytes), "{bytes}");
        let mut all = pages(&world, &order, 100).await.concat();
        all.sort_unstable();
        assert_eq!(all, expected, "{order:?}");
    }

    // Whitespace does not count toward a policy's size quota.
    let principal = format!(r#"{{"AWS":"arn:aws:iam::{}:root"}}"#, account());
    let statement = format!(r#"{{"Effect":"Allow","Principal":{principal},"Action":"sts:AssumeRole"}}"#);
    let trust = format!(r#"{{"Version":"2012-10-17","Statement":{statement}{:30000}}}"#, "");
    for name in &expected {
        for number in 0..2 {
            let input = CreateRoleInput {
                role_name: text(&format!("{name}-{number}")),
                assume_role_policy_document: text(&trust),
                ..CreateRoleInput::default()
            };
            world.write::<CreateRole>(input).await.unwrap();
        }
    }
    let mut marker = None;
    let mut lengths = Vec::new();
    loop {
        let page = ListRolesInput { max_items: Some(1_000), marker, ..ListRolesInput::default() };
        let page = world.read::<ListRoles>(page).await.unwrap();
        lengths.push(page.roles.len());
        marker = page.marker;
        if marker.is_none() {
            break;
        }
    }
    assert!(lengths.len() == 2 && lengths[0] > 90 && lengths.iter().sum::<usize>() == 200, "{lengths:?}");
}

#[tokio::test]
async fn pagination_survives_concurrent_creates_and_deletes() {
    let world = five().await;
    let by_name = sorted("name", "asc");
    let first = ListSecretsInput { max_results: Some(2), ..copy(&by_name) };
    let first = world.read::<ListSecrets>(first).await.unwrap();
    assert_eq!(names(&first), ["a", "b"]);
    world.force_delete("b").await.unwrap();
    world.force_delete("c").await.unwrap();
    world.create("bb", None).await.unwrap();
    let rest = world.read::<ListSecrets>(ListSecretsInput { next_token: first.next_token, ..by_name }).await.unwrap();
    assert_eq!((names(&rest), rest.next_token), (["bb", "d", "e"].map(str::to_owned).to_vec(), None));
}

#[tokio::test]
async fn name_filter_matches_prefix_in_every_order() {
    let world = World::new();
    for name in ["prod/b", "proe", "prod", "prod/a", "prod.", "zeta", "prod/zz", "alpha"] {
        world.create(name, None).await.unwrap();
    }
    let cases = [
        ("name", "asc", ["prod/a", "prod/b", "prod/zz"]),
        ("name", "desc", ["prod/zz", "prod/b", "prod/a"]),
        ("created-date", "asc", ["prod/b", "prod/a", "prod/zz"]),
        ("last-changed-date", "desc", ["prod/zz", "prod/a", "prod/b"]),
    ];
    for (sort_by, order, expected) in cases {
        for size in [1, 2, 3, 100] {
            let input = ListSecretsInput { filters: named("prod/"), ..sorted(sort_by, order) };
            assert_eq!(pages(&world, &input, size).await.concat(), expected, "{sort_by} {order} by {size}");
        }
    }
    let nothing = ListSecretsInput { filters: named("not a name"), ..sorted("name", "asc") };
    assert_eq!(pages(&world, &nothing, 10).await, [Vec::<String>::new()]);
}

#[tokio::test]
async fn secrets_pending_deletion_are_hidden_by_default() {
    let world = five().await;
    world.delete("a", None).await.unwrap();
    for sort_by in ["name", "created-date", "last-changed-date"] {
        let hidden = sorted(sort_by, "asc");
        assert!(!pages(&world, &hidden, 100).await.concat().contains(&"a".to_owned()), "{sort_by}");
        let shown = ListSecretsInput { include_planned_deletion: Some(true), ..hidden };
        assert!(pages(&world, &shown, 100).await.concat().contains(&"a".to_owned()), "{sort_by}");
    }
}

#[tokio::test]
async fn listing_without_secrets_is_empty() {
    let world = World::new();
    let output = world.read::<ListSecrets>(ListSecretsInput::default()).await.unwrap();
    assert!(output.secrets.is_empty() && output.next_token.is_none());
}

#[tokio::test]
async fn token_of_another_listing_is_rejected() {
    let world = five().await;
    let first = ListSecretsInput { max_results: Some(1), ..ListSecretsInput::default() };
    let next_token = world.read::<ListSecrets>(first).await.unwrap().next_token;
    assert!(next_token.is_some());
    let other = ListSecretsInput { next_token, ..sorted("name", "asc") };
    assert_eq!(world.read::<ListSecrets>(other).await.unwrap_err().code, ErrorCode::InvalidNextToken);
    let made_up = ListSecretsInput { next_token: Some("bm90IGEgdG9rZW4".to_owned()), ..ListSecretsInput::default() };
    assert_eq!(world.read::<ListSecrets>(made_up).await.unwrap_err().code, ErrorCode::InvalidNextToken);
}

#[tokio::test]
async fn scan_per_call_is_bounded() {
    let world = World::new();
    {
        let mut replication = world.cluster.lock();
        for number in 0..=limits::LIST_SCAN_ENTRIES {
            replication.commit(bare_secret(&format!("s{number:05}"))).unwrap();
        }
    }
    let last = format!("s{:05}", limits::LIST_SCAN_ENTRIES);
    // This filter matches only the last secret and has no prefix that would narrow the scan.
    let words = vec![FilterInput { key: Some("all".to_owned()), values: Some(vec![last.clone()]) }];
    for sort_by in ["created-date", "name"] {
        let input = ListSecretsInput { filters: Some(words.clone()), ..sorted(sort_by, "asc") };
        assert_eq!(pages(&world, &input, 100).await, [vec![], vec![last.clone()]], "{sort_by}");
    }
    // In every sort order, a prefix filter scans only the names with that prefix.
    for sort_by in ["name", "created-date", "last-changed-date", "last-accessed-date"] {
        for order in ["asc", "desc"] {
            let by_prefix = ListSecretsInput { filters: named(&last), ..sorted(sort_by, order) };
            assert_eq!(pages(&world, &by_prefix, 100).await, [vec![last.clone()]], "{sort_by} {order}");
            let by_four_digits = ListSecretsInput { filters: named("s0999"), ..sorted(sort_by, order) };
            let pages = pages(&world, &by_four_digits, 4).await;
            assert_eq!(pages.iter().map(Vec::len).collect::<Vec<_>>(), [4, 4, 2], "{sort_by} {order}");
            let mut found = pages.concat();
            if order == "desc" {
                found.reverse();
            }
            assert_eq!(found, (9_990..10_000).map(|number| format!("s{number:05}")).collect::<Vec<_>>());
        }
    }
    // A prefix that matches every secret is scanned in creation order.
    let mut broad = words.clone();
    broad.extend(named("s").unwrap());
    let by_broad_prefix = ListSecretsInput { filters: Some(broad), ..sorted("created-date", "asc") };
    assert_eq!(pages(&world, &by_broad_prefix, 100).await, [vec![], vec![last.clone()]]);
    let by_change = ListSecretsInput { filters: Some(words), ..sorted("last-changed-date", "asc") };
    assert_eq!(pages(&world, &by_change, 100).await, [vec![], vec![last.clone()]]);
    // The sort order built for that listing reflects later changes.
    world.put("s05000", &token("v2"), "two", &[]).await.unwrap();
    world.force_delete(&last).await.unwrap();
    let newest = ListSecretsInput { max_results: Some(2), ..sorted("last-changed-date", "desc") };
    let newest = world.read::<ListSecrets>(newest).await.unwrap();
    assert_eq!(names(&newest), ["s05000", "s09999"]);
    let then = ListSecretsInput { next_token: newest.next_token, ..sorted("last-changed-date", "desc") };
    let then = world.read::<ListSecrets>(then).await.unwrap();
    assert_eq!((names(&then).len(), names(&then)[0].as_str()), (100, "s09998"));
}
