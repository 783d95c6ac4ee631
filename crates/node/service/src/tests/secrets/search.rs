//! Tests of SearchSecrets: filters, sort orders, pagination and folders.

use api::console::SearchSecretsInput;
use types::ErrorCode;

use crate::secrets::messages::{CreateSecretInput, TagInput};
use crate::secrets::{CreateSecret, SearchSecrets};
use crate::tests::support::world::{World, bytes, text, token};

/// Creates five secrets in this order, one per day. `old/ftp` is scheduled for deletion.
async fn world() -> World {
    let world = World::new();
    for (name, description, team) in [
        ("prod/pay/db", "Main Database", "pay"),
        ("old/ftp", "uploads", "ops"),
        ("prod/mail", "relay", "ops"),
        ("top", "copy of the database", "pay=ments"),
        ("prod/pay/card", "key", "pay"),
    ] {
        let input = CreateSecretInput {
            name: text(name),
            description: text(description),
            client_request_token: text(&token("first")),
            secret_string: bytes("value"),
            tags: Some(vec![TagInput { key: text("team"), value: text(team) }]),
            ..Default::default()
        };
        world.write::<CreateSecret>(input).await.unwrap();
        world.pass_days(1);
    }
    world.pass_hours(1);
    world.delete("old/ftp", None).await.unwrap();
    world
}

/// Returns the names from all pages, with a page size of two, and checks that every page reports the full total.
async fn names(world: &World, search: impl Fn(&mut SearchSecretsInput)) -> String {
    let mut names = Vec::new();
    let mut totals = Vec::new();
    let mut next_token = None;
    loop {
        let mut input = SearchSecretsInput { max_results: Some(2), next_token, ..Default::default() };
        search(&mut input);
        let found = world.read::<SearchSecrets>(input).await.unwrap();
        names.extend(found.secrets.iter().map(|row| row.secret.name.to_string()));
        totals.push(found.total.unwrap());
        next_token = found.next_token;
        if next_token.is_none() {
            assert!(totals.iter().all(|total| *total == names.len()), "{totals:?} for {names:?}");
            return names.join(" ");
        }
    }
}

#[tokio::test]
async fn each_filter_narrows_the_list() {
    let world = &world().await;
    assert_eq!(names(world, |_| ()).await, "old/ftp prod/mail prod/pay/card prod/pay/db top");
    assert_eq!(names(world, |input| input.words = text("DATAbase")).await, "prod/pay/db top");
    assert_eq!(names(world, |input| input.words = text(" rod/  ops ")).await, "prod/mail");
    assert_eq!(names(world, |input| input.words = text("value")).await, "");
    assert_eq!(names(world, |input| input.name_prefix = text("prod/pay")).await, "prod/pay/card prod/pay/db");
    assert_eq!(names(world, |input| input.tag = text("team=pay")).await, "prod/pay/card prod/pay/db");
    assert_eq!(names(world, |input| input.tag = text("team=pay=ments")).await, "top");
    assert_eq!(names(world, |input| input.tag = text("tea")).await, "");
    assert_eq!(names(world, |input| input.state = text("deleted")).await, "old/ftp");
    assert_eq!(names(world, |input| input.state = text("rotating")).await, "");
    assert_eq!(names(world, |input| input.unread_days = Some(4)).await, "old/ftp prod/pay/db");
}

fn texts(texts: &[&str]) -> Option<Vec<String>> {
    Some(texts.iter().map(|text| (*text).to_owned()).collect())
}

#[tokio::test]
async fn words_match_tag_pairs_and_arns() {
    let world = &world().await;
    assert_eq!(names(world, |input| input.words = text("team=ops")).await, "old/ftp prod/mail");
    assert_eq!(names(world, |input| input.words = text("ops=team")).await, "");
    let arn = world.describe("prod/mail").await.unwrap().arn.to_string();
    let (partial, _) = arn.rsplit_once('-').unwrap();
    assert_eq!(names(world, |input| input.words = text(&arn)).await, "prod/mail");
    assert_eq!(names(world, |input| input.words = text(partial)).await, "prod/mail");
    assert_eq!(names(world, |input| input.words = text(&arn.replace("aws:", "aws:x"))).await, "");
    assert_eq!(names(world, |input| input.words = text("secretsmanager")).await, "");
}

#[tokio::test]
async fn filters_combine() {
    let world = &world().await;
    assert_eq!(names(world, |input| input.tag_filters = texts(&["team", "team=ops"])).await, "old/ftp prod/mail");
    assert_eq!(
        names(world, |input| (input.tag, input.tag_filters) = (text("team=pay"), texts(&["team=ops"]))).await,
        ""
    );
    let in_prod = names(world, |input| (input.name_prefix, input.tag) = (text("prod/"), text("team=ops"))).await;
    assert_eq!(in_prod, "prod/mail");
    let named = names(world, |input| input.names = texts(&["top", "prod/pay", "old/ftp", "top"])).await;
    assert_eq!(named, "old/ftp top");
    assert_eq!(names(world, |input| input.names = texts(&["not a name"])).await, "");
}

#[tokio::test]
async fn previous_token_retraces_the_pages() {
    let world = world().await;
    // A listing by name reads the name index, and any other order scans.
    for (order, accessible_only) in [("name", None), ("created", None), ("name", Some(true)), ("created", Some(true))] {
        let page = async |next_token: Option<String>, previous_token: Option<String>| {
            let sort_by = text(order);
            let max_results = Some(2);
            let input = SearchSecretsInput {
                sort_by,
                max_results,
                next_token,
                previous_token,
                accessible_only,
                ..Default::default()
            };
            let found = world.read::<SearchSecrets>(input).await.unwrap();
            let names: Vec<_> = found.secrets.iter().map(|row| row.secret.name.to_string()).collect();
            (found.offset.unwrap(), names, found.previous_token, found.next_token)
        };
        let first = page(None, None).await;
        let second = page(first.3.clone(), None).await;
        let third = page(second.3.clone(), None).await;
        assert_eq!([first.0, second.0, third.0], [0, 2, 4], "{order}");
        assert_eq!((&first.2, &third.3), (&None, &None), "{order}");
        assert_eq!(page(None, third.2.clone()).await, second, "{order}");
        assert_eq!(page(None, second.2.clone()).await, first, "{order}");

        let beyond = page(text(&format!("{}:z", u64::MAX)), None).await;
        assert_eq!((beyond.0, beyond.1.len(), &beyond.3), (5, 0, &None), "{order}");
        assert_eq!(page(None, beyond.2).await.0, 3, "{order}");
    }
}

#[tokio::test]
async fn matching_folders_count_only_matches() {
    let world = world().await;
    for (prefix, tag, expected) in [
        ("", "", "old/=1 prod/=3"),
        ("", "team=pay", "prod/=2"),
        ("prod/", "", "prod/pay/=2"),
        ("prod/", "team=ops", ""),
    ] {
        let input = SearchSecretsInput { name_prefix: text(prefix), tag: text(tag), ..Default::default() };
        let found = world.read::<SearchSecrets>(input).await.unwrap().matching_folders;
        let found: Vec<_> = found.iter().map(|folder| format!("{}={}", folder.name, folder.count.unwrap())).collect();
        assert_eq!(found.join(" "), expected);
    }
}

#[tokio::test]
async fn dates_sort_newest_first() {
    let world = &world().await;
    let created = names(world, |input| input.sort_by = text("created")).await;
    assert_eq!(created, "prod/pay/card top prod/mail old/ftp prod/pay/db");
    world.pass_days(1);
    world.put("prod/mail", &token("second"), "other", &["AWSCURRENT"]).await.unwrap();
    assert!(names(world, |input| input.sort_by = text("changed")).await.starts_with("prod/mail "));
}

#[tokio::test]
async fn folders_end_at_the_next_slash() {
    let world = world().await;
    for (prefix, expected) in [("", &["old/", "prod/"][..]), ("prod/", &["prod/pay/"]), ("prod/pay/", &[]), ("ä", &[])]
    {
        let input = SearchSecretsInput { name_prefix: text(prefix), ..Default::default() };
        assert_eq!(world.read::<SearchSecrets>(input).await.unwrap().folders, expected, "{prefix}");
    }
}

#[tokio::test]
async fn search_beyond_limits_is_rejected() {
    let world = World::new();
    let none = SearchSecretsInput::default;
    for (input, expected) in [
        (SearchSecretsInput { words: text("1 2 3 4 5 6 7 8 9"), ..none() }, ErrorCode::Validation),
        (SearchSecretsInput { tag: text(&"t".repeat(513)), ..none() }, ErrorCode::Validation),
        (SearchSecretsInput { tag_filters: texts(&["t"; 11]), ..none() }, ErrorCode::Validation),
        (SearchSecretsInput { names: texts(&["n"; 101]), ..none() }, ErrorCode::Validation),
        (
            SearchSecretsInput { next_token: text("0:a"), previous_token: text("0:a"), ..none() },
            ErrorCode::InvalidNextToken,
        ),
        (SearchSecretsInput { max_results: Some(0), ..none() }, ErrorCode::Validation),
        (SearchSecretsInput { sort_by: text("size"), ..none() }, ErrorCode::Validation),
        (SearchSecretsInput { sort_by: text("children"), words: text("db"), ..none() }, ErrorCode::Validation),
        (SearchSecretsInput { next_token: text("later"), ..none() }, ErrorCode::InvalidNextToken),
    ] {
        assert_eq!(world.read::<SearchSecrets>(input).await.err().map(|error| error.code), Some(expected));
    }
}
