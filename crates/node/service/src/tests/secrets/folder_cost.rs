//! Tests of listings by folder: their pages and counts, completion, and the work that each takes.

use std::sync::Arc;
use std::time::{Duration, Instant};

use api::console::SearchSecretsInput;
use types::{Steps, limits};

use super::accessible_search::{accessible, allow, statement};
use crate::pipeline::authorize::Action;
use crate::pipeline::authorize::Authorized;
use crate::pipeline::authorize::name_ranges::NameRange;
use crate::pipeline::authorize::visible::Visible;
use crate::pipeline::budget::RequestBudget;
use crate::pipeline::macros::use_case;
use crate::pipeline::{Call, Read, RequestContext, Write};
use crate::secrets::folder::{FolderPage, ListFolder};
use crate::secrets::messages::{CreateSecretInput, PutResourcePolicyInput};
use crate::secrets::search::{Search, SearchResults, parse};
use crate::secrets::{CreateSecret, PutResourcePolicy, SearchSecrets};
use crate::tests::support::principals::People;
use crate::tests::support::world::{text, token};

async fn create(people: &People, folder: &str, numbers: std::ops::Range<usize>) {
    for number in numbers {
        let name = Some(format!("{folder}{number:04}"));
        let input = CreateSecretInput { name, client_request_token: text(&token("1")), ..Default::default() };
        write::<CreateSecret>(people, input).await;
    }
}

/// Writes as root. The fixture's own caller has a deadline that a long test exceeds.
async fn write<U: Write>(people: &People, input: U::Input) {
    people.world.pipeline.write::<U>(&people.world.caller.with_fresh_deadline(), input).await.unwrap();
}

fn under(prefix: &str) -> SearchSecretsInput {
    SearchSecretsInput { name_prefix: text(prefix), ..accessible() }
}

/// Returns the steps that a request counts towards its work limit.
async fn cost<U: Read<Input = SearchSecretsInput>>(people: &People, input: SearchSecretsInput) -> u64 {
    let pipeline = &people.world.pipeline;
    let caller = people.ann.with_fresh_deadline();
    let mut record = pipeline.open_record(Action::ListSecrets, &caller);
    let work = Arc::new(RequestBudget::new(Steps::default(), Instant::now() + Duration::from_hours(1)));
    record.work = work.clone();
    pipeline.read_recorded(&caller, &mut Call::<U>::new(input), &mut record).await.unwrap();
    limits::REQUEST_STEPS - work.steps.left()
}

/// Returns the costs of a listing, a completion, a search and a folder page.
async fn costs(people: &People, prefix: &str) -> [u64; 4] {
    [
        cost::<SearchSecrets>(people, under(prefix)).await,
        cost::<SearchSecrets>(people, SearchSecretsInput { sort_by: text("children"), ..under(prefix) }).await,
        cost::<SearchSecrets>(people, SearchSecretsInput { words: text("1"), ..under(prefix) }).await,
        cost::<ListFolder>(people, under(prefix)).await,
    ]
}

async fn read<U: Read>(people: &People, input: U::Input) -> U::Output {
    people.world.pipeline.read::<U>(&people.ann.with_fresh_deadline(), input).await.unwrap().output
}

fn large_policy(effect: &str) -> String {
    let networks: Vec<_> = (0..1_000).map(|n| format!("10.{}.{}.0/24", n / 250, n % 250)).collect();
    let condition = serde_json::json!({ "IpAddress": { "aws:SourceIp": networks } });
    format!(r#"{{"Effect":"{effect}","Principal":"*","Action":"*","Resource":"*","Condition":{condition}}}"#)
}

#[tokio::test]
async fn other_folders_cost_nothing() {
    let people = People::new();
    people.allow_all(&[allow("shop/*"), allow("dev/*")].join(","));
    create(&people, "shop/", 0..5).await;
    let alone = [costs(&people, "shop/").await, costs(&people, "").await];

    create(&people, "other/", 0..2).await;
    people.secret_policy("other/0000", &large_policy("Allow")).await.unwrap();
    people.secret_policy("other/0001", &large_policy("Deny")).await.unwrap();
    assert_eq!(costs(&people, "").await, alone[1]);

    create(&people, "dev/", 0..20).await;
    assert_eq!(costs(&people, "shop/").await, alone[0]);
}

#[tokio::test]
async fn condition_of_a_write_grant_costs_nothing_per_secret() {
    let people = People::new();
    let recoverable = r#","Condition":{"BoolIfExists":{"secretsmanager:ForceDeleteWithoutRecovery":"false"}}"#;
    people.allow_all(&statement("Allow", "shop/*", recoverable));
    create(&people, "shop/small/", 0..5).await;
    let alone = costs(&people, "shop/small/").await;

    create(&people, "shop/large/", 0..20).await;
    assert_eq!(costs(&people, "shop/small/").await, alone);
}

#[tokio::test]
async fn hidden_secrets_in_a_folder_do_not_change_its_cost() {
    let people = People::new();
    people.allow_all(&[allow("shop/*"), statement("Deny", "shop/hidden/*", "")].join(","));
    create(&people, "shop/", 0..5).await;
    let all_costs = async || [costs(&people, "shop/").await, costs(&people, "shop/hidden/").await];
    let before = all_costs().await;

    create(&people, "shop/hidden/", 0..5).await;
    create(&people, "shop/locked/", 0..1).await;
    let deny = r#"{"Effect":"Deny","Principal":"*","Action":"*","Resource":"*"}"#;
    people.secret_policy("shop/locked/0000", deny).await.unwrap();
    assert_eq!(all_costs().await, before);
    let page = read::<ListFolder>(&people, under("shop/")).await;
    assert_eq!((page.subfolders.len(), page.size.secrets), (0, 5));
    assert_eq!(read::<ListCandidates>(&people, under("shop/h")).await.folders, [""; 0]);
}

use_case! {
    /// Returns every name that a listing could visit.
    ListCandidates(SearchSecretsInput => Search) -> SearchResults = parse, action = ListSecrets;
}

impl Read for ListCandidates {
    async fn act(search: Authorized<'_, Search>, ctx: &RequestContext<'_>) -> Result<SearchResults, types::ApiError> {
        let visible = Visible::new(ctx, &search.prefix, true).await?;
        let folders = visible.candidates(NameRange::prefix(&search.prefix)).map(|(name, _)| name.to_string()).collect();
        Ok(SearchResults { folders, ..SearchResults::default() })
    }
}

#[tokio::test]
async fn prefix_does_not_narrow_the_work_in_a_folder_with_a_deny_by_tag() {
    let people = People::new();
    let untagged = r#","Condition":{"Null":{"aws:ResourceTag/team":"true"}}"#;
    people.allow_all(&[allow("shop/*"), statement("Deny", "*", untagged)].join(","));
    create(&people, "shop/a", 0..5).await;
    let expected = costs(&people, "shop/a").await;
    assert_eq!(costs(&people, "shop/b").await, expected);

    create(&people, "other/", 0..5).await;
    assert_eq!(costs(&people, "shop/a").await, expected);
}

#[tokio::test]
async fn page_of_a_large_folder_has_a_constant_cost() {
    let people = People::new();
    people.allow_all(&allow("dev/*"));
    create(&people, "dev/", 0..1_010).await;
    let [listing, completion, _, page] = costs(&people, "dev/").await;

    create(&people, "dev/", 1_010..1_100).await;
    let [later_listing, later_completion, _, later_page] = costs(&people, "dev/").await;
    assert_eq!([later_listing, later_completion, later_page], [listing, completion, page]);

    let page = read::<ListFolder>(&people, under("dev/")).await;
    assert_eq!((page.size.secrets, page.size.has_more, page.total), (1_000, true, None));
    let last = read::<SearchSecrets>(&people, SearchSecretsInput { next_token: text("0:dev/1097"), ..under("") }).await;
    assert_eq!((last.secrets.len(), last.offset, last.total, last.next_token), (2, None, None, None));
    assert_eq!(last.previous_token.as_deref(), Some("0:dev/1097"));
}

#[tokio::test]
async fn large_policies_shorten_a_page_and_lose_no_secret() {
    let people = People::new();
    people.allow_all(&allow("dev/*"));
    create(&people, "dev/", 0..70).await;
    let policy = format!(r#"{{"Version":"2012-10-17","Statement":{}}}"#, large_policy("Deny"));
    for number in 0..70 {
        let secret_id = Some(format!("dev/{number:04}"));
        let input = PutResourcePolicyInput { secret_id, resource_policy: text(&policy), ..Default::default() };
        write::<PutResourcePolicy>(&people, input).await;
    }

    let page = |next_token| SearchSecretsInput { max_results: Some(100), next_token, ..under("dev/") };
    let first = read::<SearchSecrets>(&people, page(None)).await;
    assert!(first.secrets.len() < 70);
    let second = read::<SearchSecrets>(&people, page(first.next_token)).await;
    assert_eq!((first.secrets.len() + second.secrets.len(), second.next_token), (70, None));
}

fn rows(page: &FolderPage) -> String {
    let folders = page.subfolders.iter().map(|folder| format!("{}={}", folder.name, folder.size.secrets));
    Vec::from_iter(folders.chain(page.secrets.iter().map(|row| row.secret.name.to_string()))).join(" ")
}

#[tokio::test]
async fn folder_pages_put_subfolders_first_in_both_directions() {
    let people = People::new();
    people.allow_all(&allow("p/*"));
    for name in ["p", "p/", "p/a", "p/a/1", "p/a/2/x", "p/a0", "p/b/", "p/c", "p/d/1", "q/1"] {
        people.world.create(name, None).await.unwrap();
    }
    let page = async |next_token: &Option<String>, previous_token: &Option<String>| {
        let next_token = next_token.clone();
        let previous_token = previous_token.clone();
        let input = SearchSecretsInput { max_results: Some(2), next_token, previous_token, ..under("p/") };
        read::<ListFolder>(&people, input).await
    };

    let expected = [(0, "p/a/=2 p/b/=1"), (2, "p/d/=1 p/"), (4, "p/a p/a0"), (6, "p/c")];
    let mut next_token = None;
    let mut earlier = None;
    for (offset, names) in expected {
        let found = page(&next_token, &None).await;
        assert_eq!(rows(&found), names);
        assert_eq!((found.offset, found.total, found.size.secrets), (Some(offset), Some(7), 8));
        match earlier.replace(names) {
            Some(earlier) => assert_eq!(rows(&page(&None, &found.previous_token).await), earlier),
            None => assert_eq!(found.previous_token, None),
        }
        next_token = found.next_token;
    }
    assert_eq!(next_token, None);
}

#[tokio::test]
async fn children_are_one_level_down_and_end_with_the_last() {
    let people = People::new();
    people.allow_all(&[allow("prod/*"), statement("Deny", "prod/z*", "")].join(","));
    create(&people, "prod/api/", 0..12).await;
    for name in ["prod/db", "prod/old/db", "prod/web/db", "prod/zone/db", "other/db"] {
        people.world.create(name, None).await.unwrap();
    }
    people.world.delete("prod/old/db", None).await.unwrap();

    for (prefix, expected) in [
        ("", "prod/"),
        ("prod/", "prod/api/ prod/db prod/web/"),
        ("prod/w", "prod/web/"),
        ("prod/api/", "prod/api/0000 prod/api/0001 prod/api/0011"),
        ("prod/z", ""),
        ("not a name", ""),
    ] {
        let input = SearchSecretsInput { sort_by: text("children"), max_results: Some(3), ..under(prefix) };
        assert_eq!(read::<SearchSecrets>(&people, input).await.folders.join(" "), expected, "{prefix}");
    }
}
