//! Tests the steps and the configuration of a generating rotator.

use std::time::Duration;

use rotation::{Purpose, Step};
use rotators::{Config, InvalidConfig, Kind};
use serde_json::json;
use types::GeneratedFormat;

use crate::mock_store::Secret;

fn config(format: GeneratedFormat, length: Option<u32>, key: Option<&str>) -> Config {
    let kind = Kind::Generator { format, length, key: key.map(str::to_owned) };
    Config { kind, ca: None, timeout: Duration::from_secs(60), at_once: 1 }
}

#[tokio::test]
async fn generator_replaces_its_key_once() {
    let rotator = rotators::rotator(&config(GeneratedFormat::Hex, Some(20), Some("token")), None).unwrap();
    let secret = Secret::new(json!({"token": "old", "issuer": "shop"}), json!(null));
    secret.rotation(2).step(&*rotator, Step::CreateSecret).await.unwrap();
    let created = secret.value(2);
    assert_eq!(created["token"].as_str().unwrap().len(), 20);
    assert_eq!(created["issuer"], "shop");

    secret.rotation(2).step(&*rotator, Step::CreateSecret).await.unwrap();
    secret.retire(&*rotator).await.unwrap();
    assert_eq!(secret.value(2), created);

    let mut test = Secret::new(json!("text"), json!(null)).rotation(1);
    test.purpose = Purpose::Test;
    let failure = test.step(&*rotator, Step::TestSecret).await.unwrap_err().message;
    assert!(failure.contains("not a JSON object"), "{failure}");
}

#[test]
fn invalid_generator_is_rejected() {
    let with_ca = Config { ca: Some(String::new()), ..config(GeneratedFormat::Hex, None, None) };
    for (config, expected) in [
        (config(GeneratedFormat::Hex, Some(15), None), InvalidConfig::Length),
        (config(GeneratedFormat::Hex, Some(4_097), None), InvalidConfig::Length),
        (config(GeneratedFormat::Ed25519, Some(64), None), InvalidConfig::UnusedLength),
        (config(GeneratedFormat::Hex, None, Some("")), InvalidConfig::Key),
        (with_ca, InvalidConfig::UnusedCa),
    ] {
        assert_eq!(config.check(), Err(expected));
    }
}
