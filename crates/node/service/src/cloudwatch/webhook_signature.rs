//! HMAC signatures for webhook requests.
//!
//! `x-conclave-signature-v2` covers the topic, message ID, time and body. `x-conclave-signature` covers only the body,
//! which the tenant fully controls when raw delivery is on. This has two consequences:
//!
//! * The v2 signature uses a derived key. Otherwise a tenant could obtain a v2 signature for any topic by publishing
//!   the text to be signed as a raw message.
//! * A raw body that claims to come from another topic or account gets no body signature.

use std::fmt::{self, Write as _};

use aws_lc_rs::hmac;
use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::Value;
use state::{Alarm, Topic};

/// The HMAC key used to derive the v2 key from the configured key. It plays the role of the salt in HKDF-Extract.
const V2_SALT: &[u8] = b"conclave-webhook-v2";

pub(super) struct Signer {
    body_key: hmac::Key,
    v2_key: hmac::Key,
}

impl Signer {
    pub(super) fn new(key: &[u8]) -> Self {
        let derived = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, V2_SALT), key);
        Self {
            body_key: hmac::Key::new(hmac::HMAC_SHA256, key),
            v2_key: hmac::Key::new(hmac::HMAC_SHA256, derived.as_ref()),
        }
    }

    /// Returns the value of `x-conclave-signature-v2`. Only the body can contain a line break.
    pub(super) fn sign(&self, topic_arn: &str, message_id: &str, timestamp: &str, body: &str) -> String {
        header_value(&self.v2_key, &[topic_arn, message_id, timestamp, body].join("\n"))
    }

    /// Returns the value of `x-conclave-signature`, unless a receiver could mistake the body's origin.
    pub(super) fn sign_body(&self, topic: &Topic, body: &str, is_raw: bool) -> Option<String> {
        (!is_raw || !may_claim_other_origin(body, topic, true)).then(|| header_value(&self.body_key, body))
    }
}

fn header_value(key: &hmac::Key, text: &str) -> String {
    hmac::sign(key, text.as_bytes()).as_ref().iter().fold("sha256=".to_owned(), |mut value, byte| {
        write!(value, "{byte:02x}").expect("writing to a String cannot fail");
        value
    })
}

/// Returns whether some JSON parser could read `text` as an envelope from another topic, or as an alarm from another
/// account or region. Parsers differ in how they handle duplicate keys, key case, encodings and syntax extensions.
fn may_claim_other_origin(text: &str, topic: &Topic, may_be_envelope: bool) -> bool {
    let Ok(Fields(fields)) = serde_json::from_str(text) else {
        // A lenient parser skips byte order marks and comments, and may decode NUL bytes as UTF-16 or UTF-32.
        let start = text.bytes().find(u8::is_ascii_graphic);
        return matches!(start, Some(b'{' | b'/' | b'#')) && text.contains('{');
    };
    let topic_arn = topic.arn();
    let account = topic.home.account.to_string();
    let own_alarms = Alarm::arn_of(&topic.home, "");
    fields.iter().any(|(key, value)| match (key.to_uppercase().as_str(), value.as_str()) {
        ("TOPICARN", claimed) => claimed != Some(&topic_arn),
        ("AWSACCOUNTID", claimed) => claimed != Some(&account),
        ("ALARMARN", claimed) => !claimed.is_some_and(|arn| arn.starts_with(&own_alarms)),
        ("MESSAGE", Some(message)) => may_be_envelope && may_claim_other_origin(message, topic, false),
        _ => false,
    })
}

/// The fields of a JSON object, including those with duplicate keys.
struct Fields(Vec<(String, Value)>);

impl<'de> Deserialize<'de> for Fields {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self(Vec::new()))
    }
}

impl<'de> Visitor<'de> for Fields {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some(field) = map.next_entry()? {
            self.0.push(field);
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use state::TopicSettings;
    use types::{AccountId, Namespace, Region};

    use super::*;

    const OWN: &str = "arn:aws:sns:us-east-1:000000000002:own";
    const FOREIGN: &str = "arn:aws:sns:us-east-1:000000000001:security";

    fn sign_raw(body: &str) -> Option<String> {
        let home =
            Namespace { account: AccountId::from_number(2).unwrap(), region: Region::parse("us-east-1").unwrap() };
        let topic = Topic { uid: 1, home, name: "own".into(), settings: TopicSettings::default(), changed_at: 1 };
        Signer::new(b"key").sign_body(&topic, body, true)
    }

    fn alarm_of(account: &str) -> Value {
        json!({ "AWSAccountId": account, "AlarmArn": format!("arn:aws:cloudwatch:us-east-1:{account}:alarm:a") })
    }

    #[test]
    fn genuine_raw_messages_keep_the_body_signature() {
        for body in ["deployed {app}", "[1]", r#"{"message":"done"}"#, &alarm_of("000000000002").to_string()] {
            assert!(sign_raw(body).is_some(), "{body}");
        }
    }

    #[test]
    fn spoofed_origin_gets_no_body_signature() {
        let envelope = json!({ "TopicArn": FOREIGN }).to_string();
        let alarm = alarm_of("000000000001").to_string();
        for body in [
            json!({ "TopicArn": OWN, "Message": alarm }).to_string(),
            format!(r#"{{"TopicArn":"{FOREIGN}","TopicArn":"{OWN}"}}"#),
            format!(r#"{{"TopicArn":["{FOREIGN}"]}}"#),
            format!(r#"{{"TopicArn":"{FOREIGN}","a":NaN}}"#),
            format!("\u{feff}{envelope}"),
            format!("/* comment */{envelope}"),
            format!("{envelope} trailing"),
            envelope.replace("Topic", "\\u0074opic"),
            envelope.chars().flat_map(|character| ['\0', character]).collect(),
            envelope,
            alarm,
        ] {
            assert_eq!(sign_raw(&body), None, "{body}");
        }
    }

    #[test]
    fn body_signature_cannot_forge_v2() {
        let stolen = sign_raw(&[FOREIGN, "id", "1", "body"].join("\n")).unwrap();
        assert_ne!(stolen, Signer::new(b"key").sign(FOREIGN, "id", "1", "body"));
    }
}
