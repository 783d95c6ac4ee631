//! Account names identify accounts at sign-in, so they are unique.

use api::accounts::{CloseAccountInput, CreateAccountInput};
use types::ErrorCode;

use crate::admin::accounts::{CloseAccount, CreateAccount};
use crate::tests::support::world::{World, text};

#[tokio::test]
async fn name_of_an_open_or_closed_account_is_refused() {
    let world = World::new();
    let create = async |name: &str| {
        let created = world.write::<CreateAccount>(CreateAccountInput { name: text(name), account_id: None }).await;
        created.map(|created| created.account_id).map_err(|error| error.code)
    };
    // The second request is planned on a state that lacks the first account.
    world.lag();
    let id = create("shop").await.unwrap();
    assert_eq!(create("Shop").await, Err(ErrorCode::EntityAlreadyExists));

    let close = CloseAccountInput { account_id: Some(id.to_string()), window_in_days: None };
    world.write::<CloseAccount>(close).await.unwrap();
    assert_eq!(create("shop").await, Err(ErrorCode::EntityAlreadyExists));
}
