//! Golden tests for passwords, revoked sessions, version authors, past rotations and conditional writes.

use std::sync::Arc;

use state::{
    Command, EndSession, EndedSession, LoginProfile, NotePassword, Password, PastRotations, PutLoginProfile,
    PutSecretValue, Record, RecordKey, RecordKind, SecretUid, Version,
};
use types::{AccessKeyId, UniqueId};

use super::{Golden, account, arn, at, envelope_of, value, version_id};
use crate::codec::{decode_envelope, decode_record, encode_envelope, encode_record};

const UID: u64 = 9;

fn golden() -> Golden {
    Golden::parse(include_str!("../../../../../tests/golden/storage/people.txt"))
}

fn user() -> UniqueId {
    UniqueId::parse("AIDABAHPMEFOAJEFOUJUZ").unwrap()
}

fn password() -> Password {
    Password { hash: Arc::from(*b"a hash"), must_change: true }
}

fn session() -> AccessKeyId {
    AccessKeyId::parse("ASIAGOLDEN").unwrap()
}

#[test]
fn login_and_session_commands_match_golden() {
    let profile = |password| {
        Command::PutLoginProfile(PutLoginProfile { user: user(), user_changed_at: 4, decided_on: 5, password })
    };
    let token = version_id('b');
    let expected_current = Some(state::ExpectedCurrent::Version(version_id('a')));
    let put = PutSecretValue { target: arn(), token, value: value(), stages: Vec::new(), expected_current };
    for (name, command) in [
        ("put-login-profile", profile(Some(password()))),
        ("delete-login-profile", profile(None)),
        ("note-password", Command::NotePassword(NotePassword { user: Some(user()), decided_on: 5, is_right: true })),
        (
            "end-session",
            Command::EndSession(EndSession {
                account: account(),
                id: session(),
                until: at(3),
                not_after: at(2),
                holder: Some(user()),
                role: None,
            }),
        ),
        ("conditional-put", Command::PutSecretValue(put)),
    ] {
        let envelope = envelope_of(command);
        golden().check(name, &encode_envelope(&envelope));
        assert_eq!(decode_envelope(golden().bytes(name)), Ok(envelope), "{name}");
    }
}

#[test]
fn login_and_session_records_match_golden() {
    let uid = UID;
    let account = account();
    let profile = LoginProfile {
        uid,
        account,
        user: user(),
        password: password(),
        created: at(1),
        failures: 6,
        locked_until: at(2),
        changed_at: 5,
    };
    let version = Version {
        part: 2,
        id: version_id('f'),
        created: at(1),
        value: Some(value()),
        sealed_under: None,
        author: Some("anna".into()),
    };
    let past = PastRotations { secret: SecretUid(uid), jobs: vec![super::rotations::job_in_progress()] };
    for (name, kind, part, record) in [
        ("login-profile", RecordKind::LoginProfile, 0, Record::LoginProfile(profile.into())),
        (
            "ended-session",
            RecordKind::EndedSession,
            0,
            Record::EndedSession(
                EndedSession { uid, account, id: session(), until: at(3), holder: Some(user()), role: None }.into(),
            ),
        ),
        ("past-rotations", RecordKind::PastRotations, 0, Record::PastRotations(past.into())),
        ("version-with-author", RecordKind::Version, 2, Record::Version(version.into())),
    ] {
        golden().check(name, &encode_record(&record));
        assert_eq!(decode_record(RecordKey { kind, id: uid, part }, golden().bytes(name)), Ok(record), "{name}");
    }
}
