//! Sample records for this crate's tests.

use types::{AccountId, Timestamp, TlsDetails};

use crate::record::question::{Question, Requirement};
use crate::record::{
    Actor, ActorKind, Decided, Failure, Federation, Kind, Record, Resource, Session, SessionIssuer, Value,
};

fn text(text: &str) -> Value {
    Value::Text(text.to_owned())
}

pub(crate) fn account() -> AccountId {
    AccountId::from_number(42).unwrap()
}

/// Returns a typical record: a secret read at `time`, in milliseconds.
pub(crate) fn read(time: u64) -> Record {
    let arn = "arn:aws:secretsmanager:us-east-1:000000000042:secret:prod/db-a1B2c3";
    Record {
        time: Timestamp::from_millis(time),
        kind: Kind::Call,
        action: "secretsmanager:GetSecretValue".to_owned(),
        read_only: true,
        region: "us-east-1".to_owned(),
        account: Some(account()),
        actor: Actor {
            kind: ActorKind::User,
            account: Some(account()),
            id: Some("AIDAEXAMPLE".to_owned()),
            arn: Some("arn:aws:iam::000000000042:user/ann".to_owned()),
            name: Some("ann".to_owned()),
            access_key: Some("AKIAEXAMPLE".to_owned()),
            source_access_key: None,
            certificate: None,
            session: None,
        },
        request_id: format!("0b5c1a7e-9d4f-4b7a-8f6e-{time:012x}"),
        shared_id: None,
        address: Some([10, 0, 0, 1].into()),
        user_agent: Some("aws-cli/2".to_owned()),
        tls: None,
        host: None,
        failure: None,
        parameters: vec![("secretId".to_owned(), text("prod/db"))],
        response: Vec::new(),
        resources: vec![Resource {
            kind: "AWS::SecretsManager::Secret".to_owned(),
            arn: arn.to_owned(),
            name: Some("prod/db".to_owned()),
            account: Some(account()),
        }],
        decision: None,
        version_id: Some("version".to_owned()),
        applied_index: Some(time),
        details: Vec::new(),
        count: 1,
    }
}

/// Returns a record with every field set.
pub(crate) fn full() -> Record {
    let record = read(9);
    let issuer =
        SessionIssuer { id: "AROA".to_owned(), arn: "role".to_owned(), account: account(), name: "role".to_owned() };
    let federation =
        Federation { provider: "idp".to_owned(), subject: "subject".to_owned(), audience: "audience".to_owned() };
    let session = Session {
        began: Timestamp::from_millis(3),
        has_mfa: true,
        issuer: Some(issuer),
        source_identity: Some("source".to_owned()),
        federation: Some(federation),
    };
    let list = Value::List(vec![Value::Integer(-3), Value::Bool(true), Value::Map(vec![("a".to_owned(), text(""))])]);
    Record {
        kind: Kind::Service,
        actor: Actor { certificate: Some("sha256".to_owned()), session: Some(session), ..record.actor },
        request_id: "Rotation-1".to_owned(),
        shared_id: Some("shared".to_owned()),
        address: Some("2001:db8::1".parse().unwrap()),
        tls: Some(TlsDetails { version: 0x0304, cipher_suite: 0x1301 }),
        host: Some("secrets.example:7400".to_owned()),
        failure: Some(Failure { code: "AccessDeniedException".to_owned(), message: "no".to_owned(), reason: None }),
        response: vec![("list".to_owned(), list)],
        decision: Some(Decided {
            is_allowed: false,
            layer: "identity".to_owned(),
            policy: Some("policy".to_owned()),
            statement: Some("statement".to_owned()),
            questions: Some(vec![Question {
                action: "secretsmanager:ListSecrets".into(),
                resource: None,
                region: Some("eu-west-1".to_owned()),
                requirement: Requirement::NoDeny,
                is_allowed: false,
            }]),
        }),
        details: vec![("count".to_owned(), Value::Integer(3))],
        version_id: Some("5bb2a2f3-4f0e-4d3a-9c39-0c2b7a1d6e8f".to_owned()),
        count: 12,
        ..record
    }
}

pub(crate) fn encoded(record: &Record) -> Vec<u8> {
    let mut bytes = Vec::new();
    crate::record::encode::record(&mut bytes, record);
    bytes
}
