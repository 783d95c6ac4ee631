use serde_json::{Value as Json, json};
use types::{AccountId, TlsDetails};

use super::*;
use crate::query::RecordPosition;
use crate::record::{Failure, Federation, SessionIssuer};

const ARN: &str = "arn:aws:secretsmanager:us-east-1:123456789012:secret:prod/db-AbCdEf";

fn account() -> AccountId {
    "123456789012".parse().unwrap()
}

fn actor(kind: ActorKind) -> Actor {
    Actor {
        kind,
        account: Some(account()),
        id: Some("ID".to_owned()),
        arn: Some("ARN".to_owned()),
        name: Some("anna".to_owned()),
        access_key: Some("AKIAEXAMPLE".to_owned()),
        source_access_key: None,
        certificate: None,
        session: None,
    }
}

fn session() -> Session {
    Session {
        began: Timestamp::from_millis(1_722_512_722_500),
        has_mfa: true,
        issuer: None,
        source_identity: None,
        federation: None,
    }
}

fn located(actor: Actor) -> LocatedRecord {
    let time = Timestamp::from_millis(1_722_512_722_500);
    let record = Record {
        time,
        kind: Kind::Call,
        action: "secretsmanager:GetSecretValue".to_owned(),
        read_only: true,
        region: "us-east-1".to_owned(),
        account: Some(account()),
        actor,
        request_id: "request".to_owned(),
        shared_id: None,
        address: Some([192, 0, 2, 1].into()),
        user_agent: Some("aws-cli/2.36".to_owned()),
        tls: Some(TlsDetails { version: 0x0304, cipher_suite: 0x1302 }),
        host: Some("secrets.example".to_owned()),
        failure: None,
        parameters: vec![("secretId".to_owned(), Value::Text("prod/db".to_owned()))],
        response: Vec::new(),
        resources: vec![Resource::from_arn(ARN.to_owned())],
        decision: Some(Decided {
            is_allowed: true,
            layer: "identity-based policy".to_owned(),
            policy: Some("readers".to_owned()),
            statement: Some("1".to_owned()),
            questions: None,
        }),
        version_id: Some("v1".to_owned()),
        applied_index: Some(7),
        details: Vec::new(),
        count: 1,
    };
    LocatedRecord { position: RecordPosition { time, node: 2, sequence: 9 }, event_id: "event".to_owned(), record }
}

fn written(located: &LocatedRecord) -> Json {
    serde_json::from_str(&cloudtrail(located)).unwrap()
}

#[test]
fn read_event_matches_aws_plus_extensions() {
    let expected = json!({
        "eventVersion": "1.11",
        "userIdentity": {
            "type": "IAMUser", "principalId": "ID", "arn": "ARN", "accountId": "123456789012",
            "accessKeyId": "AKIAEXAMPLE", "userName": "anna",
        },
        "eventTime": "2024-08-01T11:45:22Z",
        "eventSource": "secretsmanager.amazonaws.com",
        "eventName": "GetSecretValue",
        "awsRegion": "us-east-1",
        "sourceIPAddress": "192.0.2.1",
        "userAgent": "aws-cli/2.36",
        "requestParameters": {"secretId": "prod/db"},
        "responseElements": null,
        "additionalEventData": {
            "versionId": "v1", "appliedIndex": 7, "node": 2, "sequence": 9,
            "decision": {
                "effect": "Allow", "layer": "identity-based policy", "policy": "readers", "statement": "1",
            },
        },
        "requestID": "request",
        "eventID": "event",
        "readOnly": true,
        "resources": [{"ARN": ARN, "accountId": "123456789012", "type": "AWS::SecretsManager::Secret"}],
        "eventType": "AwsApiCall",
        "managementEvent": true,
        "recipientAccountId": "123456789012",
        "eventCategory": "Management",
        "tlsDetails": {
            "tlsVersion": "TLSv1.3", "cipherSuite": "TLS_AES_256_GCM_SHA384",
            "clientProvidedHostHeader": "secrets.example",
        },
    });
    let event = located(actor(ActorKind::User));
    assert_eq!(written(&event), expected);
    // Keep AWS's field order for human readers.
    let line = cloudtrail(&event);
    assert!(
        line.starts_with(r#"{"eventVersion":"1.11","userIdentity":{"type":"IAMUser","principalId":"ID""#),
        "{line}"
    );
}

#[test]
fn user_identity_matches_aws_for_each_caller() {
    let identity = |actor| written(&located(actor))["userIdentity"].take();
    let attributes = json!({"creationDate": "2024-08-01T11:45:22Z", "mfaAuthenticated": "true"});
    let known = json!({"principalId": "ID", "arn": "ARN", "accountId": "123456789012", "accessKeyId": "AKIAEXAMPLE"});
    let with = |more: Json| {
        let mut known = known.clone();
        known.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        known
    };
    assert_eq!(identity(actor(ActorKind::Root)), with(json!({"type": "Root"})));
    let in_session = Actor { session: Some(session()), ..actor(ActorKind::User) };
    let expected = json!({"type": "IAMUser", "userName": "anna", "sessionContext": {"attributes": attributes}});
    assert_eq!(identity(in_session), with(expected));

    let issuer = SessionIssuer {
        id: "AROAEXAMPLE".to_owned(),
        arn: "ROLE".to_owned(),
        account: account(),
        name: "app".to_owned(),
    };
    let federation =
        Federation { provider: "IDP".to_owned(), subject: "pod".to_owned(), audience: "conclave".to_owned() };
    let role = Session {
        issuer: Some(issuer),
        source_identity: Some("bert".to_owned()),
        federation: Some(federation),
        ..session()
    };
    let expected = json!({
        "type": "AssumedRole",
        "sessionContext": {
            "sessionIssuer": {
                "type": "Role", "principalId": "AROAEXAMPLE", "arn": "ROLE", "accountId": "123456789012",
                "userName": "app",
            },
            "webIdFederationData": {"federatedProvider": "IDP", "attributes": {"sub": "pod", "aud": "conclave"}},
            "attributes": attributes,
            "sourceIdentity": "bert",
        },
    });
    assert_eq!(identity(Actor { session: Some(role), ..actor(ActorKind::AssumedRole) }), with(expected));

    let expected =
        json!({"type": "WebIdentityUser", "principalId": "ID", "userName": "anna", "identityProvider": "ARN"});
    assert_eq!(identity(actor(ActorKind::WebIdentity)), expected);
    let nothing = Actor { id: None, arn: None, account: None, name: None, ..actor(ActorKind::Unknown) };
    assert_eq!(identity(nothing), json!({"type": "Unknown", "accessKeyId": "AKIAEXAMPLE"}));
}

#[test]
fn errors_and_service_events_match_aws() {
    let mut denied = located(actor(ActorKind::User));
    denied.record.failure = Some(Failure { code: "AccessDenied".to_owned(), message: "no".to_owned(), reason: None });
    denied.record.action = "iam:CreateUser".to_owned();
    denied.record.region = "eu-central-1".to_owned();
    let denied = written(&denied);
    assert_eq!((&denied["errorCode"], &denied["errorMessage"]), (&json!("AccessDenied"), &json!("no")));
    assert_eq!(denied["awsRegion"], "us-east-1");

    let mut failed = located(Actor { access_key: None, ..actor(ActorKind::Service) });
    failed.record = Record {
        kind: Kind::Service,
        action: "secretsmanager:RotationFailed".to_owned(),
        address: None,
        user_agent: None,
        parameters: Vec::new(),
        failure: Some(Failure { code: String::new(), message: "setSecret: timeout".to_owned(), reason: None }),
        details: vec![("SecretId".to_owned(), Value::Text(ARN.to_owned()))],
        ..failed.record
    };
    let failed = written(&failed);
    let itself = "secretsmanager.amazonaws.com";
    assert_eq!(failed["userIdentity"], json!({"accountId": "123456789012", "invokedBy": itself}));
    assert_eq!((&failed["sourceIPAddress"], &failed["userAgent"]), (&json!(itself), &json!(itself)));
    assert_eq!((&failed["eventType"], &failed["requestParameters"]), (&json!("AwsServiceEvent"), &Json::Null));
    assert_eq!((failed.get("errorCode"), &failed["errorMessage"]), (None, &json!("setSecret: timeout")));
    assert_eq!(failed["additionalEventData"]["SecretId"], ARN);
}
