//! Tests of listings that exceed the per-request step budget.

use std::sync::Arc;
use std::time::{Duration, Instant};

use types::{ApiError, ErrorCode, Steps};

use crate::pipeline::authorize::{Action, authorize};
use crate::pipeline::budget::RequestBudget;
use crate::pipeline::{Read, UseCase};
use crate::secrets::ListSecrets;
use crate::secrets::messages::{FilterInput, ListSecretsInput, ListSecretsOutput};
use crate::tests::support::world::World;

const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];

async fn world() -> World {
    let world = World::new();
    for name in NAMES {
        world.create(name, None).await.unwrap();
    }
    world
}

/// Lists secrets with a budget of `steps`.
async fn list(world: &World, steps: u64, input: ListSecretsInput) -> Result<ListSecretsOutput, ApiError> {
    let mut record = world.pipeline.open_record(Action::ListSecrets, &world.caller);
    let mut ctx = world.pipeline.linearizable_view(&world.caller, &mut record).await?;
    ctx.work = Arc::new(RequestBudget::new(Steps::new(steps), Instant::now() + Duration::from_secs(3_600)));
    let request = ListSecrets::parse(input, &ctx.namespace)?;
    let request = authorize(&ctx, Action::ListSecrets, &request, &mut record.decision)?;
    ListSecrets::act(request, &ctx).await
}

#[tokio::test]
async fn exhausted_budget_ends_page_early() {
    let world = world().await;
    let mut found = Vec::new();
    let mut next_token = None;
    let mut pages = 0;
    loop {
        let input = ListSecretsInput { next_token, ..ListSecretsInput::default() };
        let page = list(&world, 5_000, input).await.unwrap();
        found.extend(page.secrets.iter().map(|secret| secret.name.to_string()));
        pages += 1;
        next_token = page.next_token;
        if next_token.is_none() {
            break;
        }
    }
    assert_eq!(found, NAMES);
    assert!(pages > 1);
}

#[tokio::test]
async fn unpageable_listing_over_budget_is_rejected() {
    let world = world().await;
    let by_date = || ListSecretsInput { sort_by: Some("last-changed-date".to_owned()), ..ListSecretsInput::default() };
    assert_eq!(list(&world, 3_000, by_date()).await.unwrap().secrets.len(), NAMES.len());
    assert_eq!(list(&world, 1_000, by_date()).await.unwrap_err().code, ErrorCode::Validation);

    let filter = FilterInput { key: Some("all".to_owned()), values: Some(vec!["a ".repeat(250); 10]) };
    let searching = ListSecretsInput { filters: Some(vec![filter; 10]), ..by_date() };
    assert_eq!(list(&world, 3_000, searching).await.unwrap_err().code, ErrorCode::Validation);
}
