//! Tests of key and alias listings.

use super::*;

#[tokio::test]
async fn key_and_alias_pages_have_no_duplicates() {
    let mut world = World::new();
    for number in 0..5 {
        let key = new_key(&world).await.key_id;
        create_alias(&world, &format!("alias/{}", ["b", "zz", "a", "aws-not", "c"][number]), &key).await.unwrap();
    }
    let list_keys = async |world: &World, limit, marker| {
        world.read::<ListKeys>(ListKeysInput { limit, marker, resource_owners: None }).await
    };
    let all = list_keys(&world, None, None).await.unwrap();
    // The sixth key was created at bootstrap.
    assert_eq!((all.keys.len(), all.next_marker), (6, None));
    let mut paged = Vec::new();
    let mut marker = None;
    loop {
        let page = list_keys(&world, Some(2), marker).await.unwrap();
        paged.extend(page.keys);
        marker = page.next_marker;
        if marker.is_none() {
            break;
        }
    }
    assert_eq!(paged, all.keys);

    let list = async |limit, marker| world.read::<ListAliases>(ListAliasesInput { key_id: None, limit, marker }).await;
    let mut names = Vec::new();
    let mut marker = None;
    loop {
        let page = list(Some(1), marker).await.unwrap();
        names.extend(page.aliases.into_iter().map(|alias| alias.alias_name));
        marker = page.next_marker;
        if marker.is_none() {
            break;
        }
    }
    let expected = ["alias/a", "alias/aws-not", "alias/aws/secretsmanager", "alias/b", "alias/c", "alias/zz"];
    assert_eq!(names, expected);

    let of_aliases = list(Some(1), None).await.unwrap().next_marker;
    let of_keys = list_keys(&world, Some(1), None).await.unwrap().next_marker;
    assert_eq!(code(list_keys(&world, None, of_aliases.clone()).await), Some(ErrorCode::InvalidMarker));
    assert_eq!(code(list(None, of_keys.clone()).await), Some(ErrorCode::InvalidMarker));
    assert_eq!(code(list(None, text("x")).await), Some(ErrorCode::InvalidMarker));
    world.caller.region = region("eu-central-1");
    assert_eq!(code(list_keys(&world, None, of_keys).await), Some(ErrorCode::InvalidMarker));
}

#[tokio::test]
async fn aliases_are_unique_and_aws_prefix_is_reserved() {
    let world = World::new();
    let key = new_key(&world).await.key_id;
    let other = new_key(&world).await.key_id;
    create_alias(&world, ALIAS, &key).await.unwrap();
    let taken = create_alias(&world, ALIAS, &other).await.unwrap_err();
    assert_eq!(
        (taken.code, taken.message.as_ref()),
        (
            ErrorCode::AlreadyExists,
            "An alias with the name arn:aws:kms:us-east-1:123456789012:alias/app already exists"
        )
    );
    assert_eq!(code(create_alias(&world, "alias/aws/x", &key).await), Some(ErrorCode::InvalidAliasName));
    let delete = async |alias: &str| world.write::<DeleteAlias>(DeleteAliasInput { alias_name: text(alias) }).await;
    assert_eq!(code(delete("alias/aws/secretsmanager").await), Some(ErrorCode::InvalidAliasName));
    assert_eq!(code(delete("alias/none").await), Some(ErrorCode::NotFound));
    let blob = encrypt(&world, ALIAS, &[]).await.unwrap();
    let input = UpdateAliasInput { alias_name: text(ALIAS), target_key_id: text(&other) };
    world.write::<UpdateAlias>(input).await.unwrap();
    assert_eq!(metadata(&world, ALIAS).await.unwrap().key_id, other);
    // A ciphertext identifies its key, so it still decrypts after the alias has moved.
    assert!(decrypt(&world, None, &blob, &[]).await.is_ok());
    assert_eq!(code(decrypt(&world, Some(ALIAS), &blob, &[]).await), Some(ErrorCode::IncorrectKey));
    delete(ALIAS).await.unwrap();
    let gone = encrypt(&world, ALIAS, &[]).await.unwrap_err();
    assert_eq!(gone.message, "Alias arn:aws:kms:us-east-1:123456789012:alias/app is not found.");
}
