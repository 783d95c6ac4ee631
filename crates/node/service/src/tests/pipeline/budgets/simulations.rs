//! The memory that concurrent policy simulations hold is bounded.

use types::ErrorCode;
use worst_case::policies;

use crate::iam::GetContextKeysForCustomPolicy;
use crate::iam::messages::GetContextKeysForCustomPolicyInput;
use crate::tests::support::world::World;

#[tokio::test]
async fn concurrent_requests_cannot_hold_unbounded_policies() {
    let world = World::new();
    let request = || {
        let policy_input_list = Some(vec![policies::identity(3, 20_000); 50]);
        world.pipeline.read::<GetContextKeysForCustomPolicy>(
            &world.caller,
            GetContextKeysForCustomPolicyInput { policy_input_list },
        )
    };
    let (first, second) = tokio::join!(request(), request());
    let errors: Vec<_> = [first.err(), second.err()].into_iter().flatten().map(|error| error.code).collect();
    assert_eq!(errors, [ErrorCode::Throttling]);
    assert!(request().await.is_ok());
}
