//! End-to-end tests of the Query protocol against a scripted service.

use service::api::iam::{
    AccessKeyMetadata, CreateAccessKeyInput, CreateAccessKeyOutput, CreateUserInput, CreateUserOutput, DeleteUserInput,
    GetRoleInput, GetRoleOutput, RoleDescription, UpdateRoleInput, UpdateRoleOutput, UserDescription,
};
use service::api::sts::{GetCallerIdentityInput, GetCallerIdentityOutput};
use types::{AccessKeyId, IdentityKind, RoleName, Tag, UniqueId, UserName};

use super::*;

const FORM: &str = "application/x-www-form-urlencoded; charset=utf-8";

/// Returns the scripted responses to IAM operations.
pub(super) fn scripted(input: &dyn Any) -> Option<Box<dyn Output>> {
    if let Some(input) = input.downcast_ref::<CreateUserInput>() {
        let tags = input.tags.clone().unwrap_or_default();
        let tag = |tag: service::api::TagInput| Tag {
            key: tag.key.unwrap_or_default().into(),
            value: tag.value.unwrap_or_default().into(),
        };
        let user = UserDescription {
            path: "/team/".to_owned(),
            user_name: UserName::parse(input.user_name.as_deref().unwrap()).unwrap(),
            user_id: UniqueId::new(IdentityKind::User, [0; 17]),
            arn: "arn:aws:iam::123456789012:user/team/anna".to_owned(),
            create_date: NOW,
            permissions_boundary: Some("arn:aws:iam::aws:policy/ReadOnlyAccess".to_owned()),
            tags: tags.into_iter().map(tag).collect(),
        };
        return Some(Box::new(CreateUserOutput { user }));
    }
    if input.is::<GetRoleInput>() {
        let role = RoleDescription {
            path: "/".to_owned(),
            role_name: RoleName::parse("web").unwrap(),
            role_id: UniqueId::new(IdentityKind::Role, [0; 17]),
            arn: "arn:aws:iam::123456789012:role/web".to_owned(),
            create_date: NOW,
            assume_role_policy_document: "{\"a\": \"<&>\"}".into(),
            description: Some("<&>\"'".into()),
            max_session_duration: 3_600,
            permissions_boundary: None,
            tags: Vec::new(),
        };
        return Some(Box::new(GetRoleOutput { role }));
    }
    if input.is::<CreateAccessKeyInput>() {
        let access_key = AccessKeyMetadata {
            user_name: None,
            access_key_id: AccessKeyId::parse("AKIAIOSFODNN7EXAMPLE").unwrap(),
            status: "Active",
            create_date: NOW,
        };
        let secret_access_key = Plaintext::copy_from(b"wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY");
        return Some(Box::new(CreateAccessKeyOutput { access_key, secret_access_key }));
    }
    if input.is::<GetCallerIdentityInput>() {
        let account = "123456789012".parse().unwrap();
        let user_id = "AIDA".to_owned();
        let arn = "arn:aws:iam::123456789012:user/anna".to_owned();
        return Some(Box::new(GetCallerIdentityOutput {
            user_id,
            account,
            arn,
            region: "us-east-1".to_owned(),
            cluster: None,
        }));
    }
    if input.is::<DeleteUserInput>() {
        return Some(Box::new(()));
    }
    input.is::<UpdateRoleInput>().then(|| Box::new(UpdateRoleOutput) as Box<dyn Output>)
}

fn draft(form: &str) -> UnsignedRequest {
    let mut draft = UnsignedRequest::typical();
    draft.headers = [("host", "localhost:7400"), ("content-type", FORM)]
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .into();
    draft.body = form.as_bytes().to_vec();
    draft
}

fn signed(draft: &UnsignedRequest) -> Request {
    signed_for(draft, "us-east-1", "iam")
}

fn signed_for(draft: &UnsignedRequest, region: &str, service: &str) -> Request {
    Request::from_parts(draft.signed(region, service), Body::from(draft.body.clone()))
}

/// Returns the response with its request ID checked and masked.
async fn response_to(script: Script, request: Request) -> (StatusCode, String) {
    let (head, body) = handler_of(script).oneshot(request).await.unwrap().into_parts();
    assert_eq!(head.headers[CONTENT_TYPE], "text/xml");
    let id = head.headers["x-amzn-requestid"].to_str().unwrap();
    let body = body.collect().await.unwrap().to_bytes();
    let body = String::from_utf8(body.to_vec()).unwrap();
    assert_eq!(body.matches(id).count(), 1, "{body}");
    (head.status, body.replace(id, "ID"))
}

/// Returns the scripted response to this form, correctly signed.
async fn body(script: Script, draft: UnsignedRequest) -> (StatusCode, String) {
    response_to(script, signed(&draft)).await
}

fn action(action: &str, more: &str) -> String {
    format!("Action={action}&Version=2010-05-08{more}")
}

#[tokio::test]
async fn responses_match_aws_byte_for_byte() {
    let form = action("CreateUser", "&UserName=anna&Tags.member.1.Key=team&Tags.member.1.Value=a%26b");
    let (status, text) = body(Script::new(), draft(&form)).await;
    assert_eq!(status, StatusCode::OK);
    assert_eq!(
        text,
        "<CreateUserResponse xmlns=\"https://iam.amazonaws.com/doc/2010-05-08/\"><CreateUserResult><User>\
         <Path>/team/</Path><UserName>anna</UserName><UserId>AIDAAAAAAAAAAAAAAAAAA</UserId>\
         <Arn>arn:aws:iam::123456789012:user/team/anna</Arn><CreateDate>2024-09-24T11:18:11Z</CreateDate>\
         <PermissionsBoundary><PermissionsBoundaryType>Policy</PermissionsBoundaryType>\
         <PermissionsBoundaryArn>arn:aws:iam::aws:policy/ReadOnlyAccess</PermissionsBoundaryArn></PermissionsBoundary>\
         <Tags><member><Key>team</Key><Value>a&amp;b</Value></member></Tags></User></CreateUserResult>\
         <ResponseMetadata><RequestId>ID</RequestId></ResponseMetadata></CreateUserResponse>"
    );

    let (_, text) = body(Script::new(), draft(&action("DeleteUser", "&UserName=anna"))).await;
    assert_eq!(
        text,
        "<DeleteUserResponse xmlns=\"https://iam.amazonaws.com/doc/2010-05-08/\"><ResponseMetadata>\
         <RequestId>ID</RequestId></ResponseMetadata></DeleteUserResponse>"
    );
    let (_, text) = body(Script::new(), draft(&action("UpdateRole", "&RoleName=web"))).await;
    assert!(text.contains("<UpdateRoleResult></UpdateRoleResult>"), "{text}");

    let (_, text) = body(Script::new(), draft(&action("GetRole", "&RoleName=web"))).await;
    assert!(
        text.contains(
            "<AssumeRolePolicyDocument>%7B%22a%22%3A%20%22%3C%26%3E%22%7D</AssumeRolePolicyDocument>\
                       <Description>&lt;&amp;&gt;&quot;&#39;</Description>"
        ) && text.contains("<RoleLastUsed></RoleLastUsed></Role>"),
        "{text}"
    );
    let (_, text) = body(Script::new(), draft(&action("CreateAccessKey", ""))).await;
    assert!(
        text.contains(
            "<AccessKey><AccessKeyId>AKIAIOSFODNN7EXAMPLE</AccessKeyId><Status>Active</Status>\
                       <CreateDate>2024-09-24T11:18:11Z</CreateDate>\
                       <SecretAccessKey>wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY</SecretAccessKey></AccessKey>"
        ),
        "{text}"
    );
}

#[tokio::test]
async fn only_sts_responds_in_json_on_request() {
    let ask = async |script: Script, form: &str, service: &str, accept: &'static str| {
        let mut request = signed_for(&draft(form), "us-east-1", service);
        request.headers_mut().insert("accept", accept.parse().unwrap());
        let (head, body) = handler_of(script).oneshot(request).await.unwrap().into_parts();
        let id = head.headers["x-amzn-requestid"].to_str().unwrap().to_owned();
        let body = String::from_utf8(body.collect().await.unwrap().to_bytes().to_vec()).unwrap();
        (head.headers[CONTENT_TYPE].to_str().unwrap().to_owned(), body.replace(&id, "ID"))
    };
    let form = "Action=GetCallerIdentity&Version=2011-06-15";
    let (kind, text) = ask(Script::new(), form, "sts", "text/plain;q=0.5, application/json").await;
    assert_eq!(kind, "application/json");
    assert_eq!(
        text,
        r#"{"GetCallerIdentityResponse":{"GetCallerIdentityResult":{"Arn":"arn:aws:iam::123456789012:user/anna","UserId":"AIDA","Account":"123456789012"},"ResponseMetadata":{"RequestId":"ID"}}}"#
    );
    let failing = Script::failing(ApiError::new(ErrorCode::AccessDenied, "why"));
    let (kind, text) = ask(failing, form, "sts", "application/json").await;
    assert_eq!(kind, "application/json");
    assert_eq!(text, r#"{"Error":{"Code":"AccessDenied","Message":"why","Type":"Sender"},"RequestId":"ID"}"#);
    assert_eq!(ask(Script::new(), form, "sts", "*/*").await.0, "text/xml");
    let form = action("DeleteUser", "&UserName=anna");
    assert_eq!(ask(Script::new(), &form, "iam", "application/json").await.0, "text/xml");
}

#[tokio::test]
async fn errors_match_aws_byte_for_byte() {
    let form = action("DeleteUser", "&UserName=anna");
    let refusal = |kind: &str, code: &str, message: &str| {
        format!(
            "<ErrorResponse xmlns=\"https://iam.amazonaws.com/doc/2010-05-08/\"><Error><Type>{kind}</Type>\
             <Code>{code}</Code><Message>{message}</Message></Error><RequestId>ID</RequestId></ErrorResponse>"
        )
    };
    let error = ApiError::new(ErrorCode::NoSuchEntity, "The user with name <anna> cannot be found.");
    let response = body(Script::failing(error), draft(&form)).await;
    let text = refusal("Sender", "NoSuchEntity", "The user with name &lt;anna&gt; cannot be found.");
    assert_eq!(response, (StatusCode::NOT_FOUND, text));

    for (code, name, status, kind) in [
        (ErrorCode::EntityAlreadyExists, "EntityAlreadyExists", 409, "Sender"),
        (ErrorCode::DeleteConflict, "DeleteConflict", 409, "Sender"),
        (ErrorCode::LimitExceeded, "LimitExceeded", 409, "Sender"),
        (ErrorCode::MalformedPolicyDocument, "MalformedPolicyDocument", 400, "Sender"),
        (ErrorCode::InvalidInput, "InvalidInput", 400, "Sender"),
        (ErrorCode::Validation, "ValidationError", 400, "Sender"),
        (ErrorCode::AccessDenied, "AccessDenied", 403, "Sender"),
        (ErrorCode::Throttling, "Throttling", 400, "Sender"),
        (ErrorCode::InternalService, "ServiceFailure", 500, "Receiver"),
        (ErrorCode::ServiceUnavailable, "ServiceUnavailable", 503, "Receiver"),
    ] {
        let response = body(Script::failing(ApiError::new(code, "why")), draft(&form)).await;
        assert_eq!(response, (StatusCode::from_u16(status).unwrap(), refusal(kind, name, "why")));
    }
}

#[tokio::test]
async fn authentication_errors_use_query_codes() {
    let form = action("DeleteUser", "&UserName=anna");
    let expect = |text: &str, code: &str| assert!(text.contains(&format!("<Code>{code}</Code>")), "{text}");

    let mut unsigned = signed(&draft(&form));
    unsigned.headers_mut().remove("authorization");
    let (status, text) = response_to(Script::new(), unsigned).await;
    assert_eq!(status, StatusCode::FORBIDDEN);
    expect(&text, "MissingAuthenticationToken");

    let unknown = Script { knows_key: false, ..Script::new() };
    let (status, text) = body(unknown, draft(&form)).await;
    assert_eq!(status, StatusCode::FORBIDDEN);
    expect(&text, "InvalidClientTokenId");
    assert!(text.contains("The security token included in the request is invalid."), "{text}");

    let mut tampered = signed(&draft(&form));
    *tampered.body_mut() = Body::from(action("DeleteUser", "&UserName=bert"));
    let (status, text) = response_to(Script::new(), tampered).await;
    assert_eq!(status, StatusCode::FORBIDDEN);
    expect(&text, "SignatureDoesNotMatch");

    let (status, text) = response_to(Script::new(), signed_for(&draft(&form), "us-east-1", "secretsmanager")).await;
    assert_eq!(status, StatusCode::FORBIDDEN);
    expect(&text, "SignatureDoesNotMatch");
    assert!(text.contains("Credential should be scoped to correct service: &#39;iam&#39;."), "{text}");
}

#[tokio::test]
async fn global_service_accepts_us_east_1_signature() {
    let form = action("DeleteUser", "&UserName=anna");
    let served = |region: &str| Script { regions: vec![Region::parse(region).unwrap()], ..Script::new() };
    let other_region = Script { region: "eu-central-1", ..served("eu-central-1") };
    assert_eq!(body(other_region.clone(), draft(&form)).await.0, StatusCode::OK);
    let local = signed_for(&draft(&form), "eu-central-1", "iam");
    assert_eq!(response_to(other_region.clone(), local).await.0, StatusCode::OK);
    let (status, text) = response_to(other_region, signed_for(&draft(&form), "ap-south-1", "iam")).await;
    assert_eq!(status, StatusCode::FORBIDDEN);
    assert!(text.contains("Credential should be scoped to a valid region."), "{text}");
}

#[tokio::test]
async fn malformed_form_is_reported_after_authentication() {
    let broken = action("DeleteUser", "&UserName=a&UserName=b");
    let refusing = Script { refuses: Action::DeleteUser, ..Script::new() };
    let (status, text) = body(refusing.clone(), draft(&broken)).await;
    assert_eq!(status, StatusCode::BAD_REQUEST);
    assert!(text.contains("<Code>MalformedInput</Code><Message>The request has a duplicate parameter."), "{text}");
    let unknown = Script { knows_key: false, ..refusing };
    assert_eq!(body(unknown, draft(&broken)).await.0, StatusCode::FORBIDDEN);

    let (status, text) = body(Script::new(), draft("Action=BrewCoffee&Version=2010-05-08")).await;
    assert_eq!(status, StatusCode::BAD_REQUEST);
    assert!(text.contains("<Code>InvalidAction</Code>"), "{text}");
    assert!(text.contains("Could not find operation BrewCoffee for version 2010-05-08"), "{text}");

    let mut both = draft(&action("DeleteUser", "&UserName=a"));
    both.target = "/?UserName=b".to_owned();
    let (status, text) = body(Script::new(), both).await;
    assert_eq!(status, StatusCode::BAD_REQUEST);
    assert!(text.contains("<Code>MalformedInput</Code>"), "{text}");
}

#[tokio::test]
async fn form_in_query_string_is_accepted() {
    let mut draft = draft("");
    draft.method = "GET";
    draft.headers.truncate(1);
    draft.target = "/?Action=DeleteUser&Version=2010-05-08&UserName=anna".to_owned();
    assert_eq!(body(Script::new(), draft).await.0, StatusCode::OK);
}

#[tokio::test]
async fn exceeded_limits_are_reported_in_xml() {
    let refusing = Script { refuses: Action::CreateUser, ..Script::new() };
    let members: String = (1..=10_000).map(|n| format!("&Tags.member.{n}.Key=k")).collect();
    let (status, text) = body(refusing, draft(&action("CreateUser", &members))).await;
    assert_eq!(status, StatusCode::BAD_REQUEST);
    assert!(text.contains("<Code>MalformedInput</Code>"), "{text}");

    let large = action("CreateUser", &format!("&UserName={}", "a".repeat(limits::REQUEST_BODY_BYTES)));
    let (status, text) = body(Script::new(), draft(&large)).await;
    assert_eq!(status, StatusCode::PAYLOAD_TOO_LARGE);
    assert!(text.contains("<Code>RequestEntityTooLarge</Code>"), "{text}");

    let mut many = signed(&draft(&action("DeleteUser", "&UserName=anna")));
    let authorization = many.headers()["authorization"].clone();
    for _ in 0..49 {
        many.headers_mut().append("authorization", authorization.clone());
    }
    let (status, text) = response_to(Script::new(), many).await;
    assert_eq!(status, StatusCode::BAD_REQUEST);
    assert!(text.contains("<Code>IncompleteSignature</Code>"), "{text}");

    let mut long = signed(&draft(&action("DeleteUser", "&UserName=anna")));
    long.headers_mut().insert("authorization", "A".repeat(1 << 20).parse().unwrap());
    let (status, text) = response_to(Script::new(), long).await;
    assert_eq!(status, StatusCode::BAD_REQUEST);
    assert!(text.contains("<Code>IncompleteSignature</Code>"), "{text}");
}
