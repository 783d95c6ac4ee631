//! Tests of KMS grants.

use super::*;

#[tokio::test]
async fn grants_are_listed_until_revoked_or_retired() {
    let world = World::new();
    let key = new_key(&world).await.key_id;
    let (token, first) = grant(&world, &key, Some("one"), false).await.unwrap();
    assert_eq!(grant(&world, &key, Some("one"), false).await.unwrap().1, first);
    let second = grant(&world, &key, None, false).await.unwrap().1;
    let third = grant(&world, &key, None, false).await.unwrap().1;
    assert_eq!(grants(&world, &key).await, [first.clone(), second.clone(), third.clone()]);

    let page = ListGrantsInput { key_id: text(&key), limit: Some(2), ..Default::default() };
    let page = world.read::<ListGrants>(page).await.unwrap();
    let next = ListGrantsInput { key_id: text(&key), marker: page.next_marker, ..Default::default() };
    let next = world.read::<ListGrants>(next).await.unwrap();
    assert_eq!((page.grants.len(), next.grants[0].grant_id.clone(), next.next_marker), (2, third.clone(), None));
    let only = ListGrantsInput { key_id: text(&key), grant_id: text(&second), ..Default::default() };
    assert_eq!(world.read::<ListGrants>(only).await.unwrap().grants.len(), 1);
    let retirable = ListRetirableGrantsInput {
        retiring_principal: text("arn:aws:iam::210987654321:role/boss"),
        ..Default::default()
    };
    assert_eq!(world.read::<ListRetirableGrants>(retirable).await.unwrap().grants.len(), 3);

    let by_token = |token: &str| RetireGrantInput { grant_token: text(token), ..Default::default() };
    assert_eq!(code(world.write::<RetireGrant>(by_token("x")).await), Some(ErrorCode::InvalidGrantToken));
    world.write::<RetireGrant>(by_token(&token)).await.unwrap();
    assert_eq!(code(world.write::<RetireGrant>(by_token(&token)).await), Some(ErrorCode::NotFound));
    let revoke = |id: &str| RevokeGrantInput { key_id: text(&key), grant_id: text(id), dry_run: None };
    world.write::<RevokeGrant>(revoke(&second)).await.unwrap();
    assert_eq!(code(world.write::<RevokeGrant>(revoke(&second)).await), Some(ErrorCode::NotFound));
    assert_eq!(code(world.write::<RevokeGrant>(revoke("nothing")).await), Some(ErrorCode::NotFound));
    assert_eq!(grants(&world, &key).await, [third]);
}

#[tokio::test]
async fn grants_filter_by_grantee_and_id() {
    let world = World::new();
    let key = new_key(&world).await.key_id;
    let of = async |number: usize| {
        let input = CreateGrantInput {
            key_id: text(&key),
            grantee_principal: text(&format!("arn:aws:iam::210987654321:role/r{}", number % 2)),
            operations: Some(vec!["Decrypt".to_owned()]),
            ..Default::default()
        };
        world.write::<CreateGrant>(input).await.unwrap().grant_id
    };
    let mut created = Vec::new();
    for number in 0..6 {
        created.push(of(number).await);
    }
    let list = async |grantee: Option<&str>, id: Option<&str>| {
        let mut listed = Vec::new();
        let mut marker = None;
        loop {
            let input = ListGrantsInput {
                key_id: text(&key),
                grantee_principal: grantee.and_then(text),
                grant_id: id.and_then(text),
                limit: Some(2),
                marker: marker.take(),
                ..Default::default()
            };
            let page = world.read::<ListGrants>(input).await.unwrap();
            assert!(page.grants.len() <= 2);
            listed.extend(page.grants.into_iter().map(|grant| grant.grant_id));
            marker = page.next_marker;
            if marker.is_none() {
                return listed;
            }
        }
    };
    let odd = "arn:aws:iam::210987654321:role/r1";
    assert_eq!(list(None, None).await, created);
    assert_eq!(list(Some(odd), None).await, [created[1].clone(), created[3].clone(), created[5].clone()]);
    assert_eq!(list(Some("arn:aws:iam::210987654321:role/none"), None).await, Vec::<String>::new());
    assert_eq!(list(None, Some(&created[2])).await, [created[2].clone()]);
    assert_eq!(list(Some(odd), Some(&created[2])).await, Vec::<String>::new());
}

#[tokio::test]
async fn retirable_grants_are_listed_per_region() {
    let mut world = World::new();
    let key = new_key(&world).await.key_id;
    let created = grant(&world, &key, None, false).await.unwrap().1;
    world.caller.region = region("eu-central-1");
    let other_region = new_key(&world).await.key_id;
    let other = grant(&world, &other_region, None, false).await.unwrap().1;
    let list = async |world: &World| {
        let retiring_principal = text("arn:aws:iam::210987654321:role/boss");
        let input = ListRetirableGrantsInput { retiring_principal, ..Default::default() };
        let grants = world.read::<ListRetirableGrants>(input).await.unwrap().grants;
        grants.into_iter().map(|grant| grant.grant_id).collect::<Vec<_>>()
    };
    assert_eq!(list(&world).await, [other]);
    world.caller.region = region("us-east-1");
    assert_eq!(list(&world).await, [created]);
}

#[tokio::test]
async fn grant_constraints_follow_aws_limits() {
    let world = World::new();
    let key = new_key(&world).await.key_id;
    let constrain = async |pairs: BTreeMap<String, String>| {
        let constraints = crate::kms::messages::GrantConstraintsInput {
            encryption_context_subset: Some(pairs),
            ..Default::default()
        };
        let input = CreateGrantInput {
            key_id: text(&key),
            grantee_principal: text("arn:aws:iam::210987654321:role/app"),
            operations: Some(vec!["Decrypt".to_owned()]),
            constraints: Some(constraints),
            ..Default::default()
        };
        world.write::<CreateGrant>(input).await.map(drop)
    };
    let pairs = |count: usize, chars: usize| {
        let pair = |number: usize| (format!("{number:é>chars$}"), "v".repeat(chars));
        (0..count).map(pair).collect::<BTreeMap<_, _>>()
    };
    constrain(pairs(8, 3)).await.unwrap();
    constrain(pairs(1, 384)).await.unwrap();
    for wrong in [pairs(9, 3), pairs(1, 385)] {
        let shown = wrong.keys().next().unwrap().clone();
        let error = constrain(wrong).await.unwrap_err();
        assert!(error.code == ErrorCode::Validation && !error.message.contains(&shown), "{error:?}");
    }
    let input = CreateGrantInput {
        constraints: Some(crate::kms::messages::GrantConstraintsInput {
            encryption_context_equals: Some(pairs(1, 3)),
            ..Default::default()
        }),
        grant_tokens: Some(vec!["a-token".to_owned()]),
        ..Default::default()
    };
    let shown = format!("{input:?}");
    assert!(!shown.contains("vvv") && !shown.contains("a-token"), "{shown}");
}
