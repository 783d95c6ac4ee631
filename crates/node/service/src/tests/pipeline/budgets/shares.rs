//! Fair sharing of pools and budgets among the console's use cases.

use std::sync::Arc;
use std::time::{Duration, Instant};

use api::console::SearchSecretsInput;
use api::login_profiles::{CreateLoginProfileInput, UpdateLoginProfileInput};
use futures_util::FutureExt;
use futures_util::future::join_all;
use tokio::task::unconstrained;
use types::{ErrorCode, Plaintext, Principal, Steps};

use crate::admin::backups::BackupState;
use crate::iam::passwords::Hashing;
use crate::pipeline::Call;
use crate::pipeline::authorize::Action;
use crate::pipeline::budget::{RequestBudget, budget_exceeded};
use crate::pipeline::caller::{Caller, Credential};
use crate::secrets::messages::{CreateSecretInput, DeleteResourcePolicyInput};
use crate::secrets::search::Searches;
use crate::secrets::{CreateSecret, DeleteResourcePolicy, SearchSecrets};
use crate::tests::support::principals::People;
use crate::tests::support::world::{World, account, bytes, caller, text, token};
use crate::{SessionTimeouts, SignIn};

const PASSWORD: &str = "correct horse";

fn login_profile() -> CreateLoginProfileInput {
    CreateLoginProfileInput { user_name: text("ann"), password: bytes(PASSWORD), ..Default::default() }
}

async fn sign_in(world: &World, host: u8, user: &str) -> Result<(), ErrorCode> {
    let [password, code, new_password] = [PASSWORD, "", ""].map(|text| Plaintext::copy_from(text.as_bytes()));
    let method = SignIn::Password { account: String::new(), user: user.to_owned(), password, code, new_password };
    let caller = Caller { peer: Some([192, 0, 2, host].into()), ..caller(Credential::Nothing, "us-east-1") };
    let times = SessionTimeouts { whole: Duration::from_hours(1), idle: Duration::from_hours(1) };
    Box::pin(world.pipeline.sign_in(caller, method, times)).await.map(drop).map_err(|error| error.code)
}

#[tokio::test]
async fn password_flood_does_not_block_other_sources() {
    let people = People::new();
    let world = &people.world;
    people.allow("*", "*");
    world.pipeline.create_login_profile(&world.caller, login_profile()).await.unwrap();

    let slots = world.pipeline.extension::<Hashing>().occupy([192, 0, 2, 1].into());
    let mut flood = Vec::new();
    let rejection = loop {
        let mut guess = Box::pin(sign_in(world, 1, "nobody"));
        match unconstrained(&mut guess).now_or_never() {
            Some(result) => break result,
            None => flood.push(guess),
        }
    };
    assert_eq!(rejection, Err(ErrorCode::Throttling));
    let mut user = Box::pin(sign_in(world, 2, "ann"));
    assert!(unconstrained(&mut user).now_or_never().is_none());
    // The flood is not polled again, so the user gets a slot only if it is among the first two in the queue.
    drop(slots);
    assert_eq!(user.await, Ok(()));
}

#[tokio::test]
async fn unauthorized_caller_triggers_no_hashing() {
    let people = People::new();
    let pipeline = &people.world.pipeline;
    let _slots = pipeline.extension::<Hashing>().occupy([192, 0, 2, 1].into());
    let update = UpdateLoginProfileInput { user_name: text("ann"), password: bytes(PASSWORD), ..Default::default() };
    let created = pipeline.create_login_profile(&people.ann, login_profile()).map(|result| result.map(drop));
    let updated = pipeline.update_login_profile(&people.ann, update).map(|result| result.map(drop));
    // A request that waited for a slot would never finish.
    let results = tokio::time::timeout(Duration::from_mins(1), join_all([created.boxed(), updated.boxed()])).await;
    for result in results.unwrap() {
        assert_eq!(result.unwrap_err().code, ErrorCode::AccessDenied);
    }
}

#[tokio::test]
async fn searches_do_not_block_other_accounts() {
    let world = World::new();
    let greedy = "999999999999".parse().unwrap();
    let _slots: Vec<_> =
        std::iter::from_fn(|| world.pipeline.extension::<Searches>().0.try_acquire(greedy, 1).ok()).collect();
    world.read::<SearchSecrets>(SearchSecretsInput { words: text("db"), ..Default::default() }).await.unwrap();
}

#[test]
fn backup_search_does_not_block_other_principals() {
    let world = World::new();
    let begin = |principal: String| world.pipeline.extension::<BackupState>().searches.try_acquire(Some(principal), 1);
    let _running = begin("operator".to_owned()).unwrap();
    assert!(begin("operator".to_owned()).is_err());
    assert!(begin(Principal::Root(account()).arn()).is_ok());
}

#[tokio::test]
async fn search_is_charged_for_its_comparisons() {
    let world = World::new();
    let name = text("db");
    let description = Some("a".repeat(2_048));
    let secret = CreateSecretInput { name, description, client_request_token: text(&token("1")), ..Default::default() };
    world.write::<CreateSecret>(secret).await.unwrap();
    let search = async |words: String| {
        let mut record = world.pipeline.open_record(Action::ListSecrets, &world.caller);
        record.work = Arc::new(RequestBudget::new(Steps::new(100_000), Instant::now() + Duration::from_hours(1)));
        let mut request = Call::<SearchSecrets>::new(SearchSecretsInput { words: Some(words), ..Default::default() });
        world.pipeline.read_recorded(&world.caller, &mut request, &mut record).await.err().map(|error| error.message)
    };
    assert_eq!(search("b".repeat(500)).await, None);
    assert_eq!(search("a".repeat(499) + "b").await, Some(budget_exceeded().message));
}

#[tokio::test]
async fn full_pipeline_admits_only_authenticated_revocations() {
    let world = World::new();
    world.create("db", Some("value")).await.unwrap();
    let _flood: Vec<_> = std::iter::from_fn(|| world.pipeline.enter(&world.caller).ok()).collect();
    assert_eq!(world.get("db").await.err().map(|error| error.code), Some(ErrorCode::ServiceUnavailable));

    let revocation = || DeleteResourcePolicyInput { secret_id: text("db"), policy_name: None };
    let anonymous = caller(Credential::Nothing, "us-east-1");
    let rejected = world.pipeline.write::<DeleteResourcePolicy>(&anonymous, revocation()).await;
    assert_eq!(rejected.err().map(|error| error.code), Some(ErrorCode::ServiceUnavailable));
    world.pipeline.preauthenticate(None, &world.caller).await.unwrap();
    world.write::<DeleteResourcePolicy>(revocation()).await.unwrap();
}
