//! The `Sid` of a resource policy is free text, but only while every member can parse it.

use api::topics::{CreateTopicInput, SetTopicAttributesInput};
use state::Level;
use types::ApiError;

use crate::cloudwatch::{CreateTopic, SetTopicAttributes};
use crate::kms::messages::{CreateKeyInput, PutKeyPolicyInput};
use crate::kms::{CreateKey, PutKeyPolicy};
use crate::secrets::PutResourcePolicy;
use crate::secrets::messages::PutResourcePolicyInput;
use crate::tests::support::world::{World, text};

const FREE_TEXT: &str = "Key administrators (operations team)";

fn policy(sid: &str, action: &str) -> Option<String> {
    let rest = r#""Effect":"Allow","Principal":{"AWS":"123456789012"},"Resource":"*""#;
    Some(format!(r#"{{"Statement":{{"Sid":"{sid}","Action":"{action}",{rest}}}}}"#))
}

/// Sets the policies of a key, a secret and a topic.
async fn set_policies(world: &World, key: &str, sid: &str) -> [Result<(), ApiError>; 3] {
    let key = PutKeyPolicyInput { key_id: text(key), policy: policy(sid, "kms:*"), ..Default::default() };
    let secret =
        PutResourcePolicyInput { secret_id: text("db"), resource_policy: policy(sid, "*"), ..Default::default() };
    let topic = SetTopicAttributesInput {
        topic_arn: text("arn:aws:sns:us-east-1:123456789012:alerts"),
        attribute_name: text("Policy"),
        attribute_value: policy(sid, "sns:Publish"),
    };
    [
        world.write::<PutKeyPolicy>(key).await,
        world.write::<PutResourcePolicy>(secret).await.map(drop),
        world.write::<SetTopicAttributes>(topic).await,
    ]
}

#[tokio::test]
async fn free_text_sid_is_accepted_and_needs_level_5() {
    let world = World::new();
    world.create("db", None).await.unwrap();
    world.write::<CreateTopic>(CreateTopicInput { name: text("alerts"), ..Default::default() }).await.unwrap();
    let new_key = || CreateKeyInput { policy: policy(FREE_TEXT, "kms:*"), ..Default::default() };
    let key = world.write::<CreateKey>(new_key()).await.unwrap().key_metadata.key_id;
    set_policies(&world, &key, FREE_TEXT).await.into_iter().for_each(Result::unwrap);

    assert_eq!(world.state().records_above(Level(4)).len(), 3);
    assert!(world.set_level(Level(4)).is_err());
    set_policies(&world, &key, "Key administrators").await.into_iter().for_each(Result::unwrap);
    world.set_level(Level(4)).unwrap();
}
