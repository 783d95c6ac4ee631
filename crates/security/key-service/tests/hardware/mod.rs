//! Tests for hardware token quirks that SoftHSM does not have. A C shim in front of SoftHSM simulates them.

use std::process::Command;

use key_service::{Pkcs11, Pkcs11Config, ProviderError, RootKeyProvider};

use super::{SoftHsm, assert_unseals, sealed_by};

/// Returns a provider that reaches the token through the shim, with `quirk` enabled.
fn quirky_provider(hsm: &SoftHsm, quirk: &str) -> Pkcs11 {
    let library = hsm.path("module.so");
    if !library.exists() {
        let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/hardware/module.c");
        let created =
            Command::new("cc").args(["-shared", "-fPIC", "-o"]).args([&library]).args([source]).output().unwrap();
        assert!(created.status.success(), "{}", String::from_utf8_lossy(&created.stderr));
    }
    let mut config = hsm.config("root");
    let behind = std::mem::replace(&mut config.module, library);
    let variables = [("MODULE", behind.to_str().unwrap()), ("QUIRK", quirk)];
    config.environment.extend(variables.map(|(name, value)| (name.to_owned(), value.to_owned())));
    Pkcs11::new(Pkcs11Config { refused_pin_note: None, ..config }).unwrap()
}

#[test]
#[ignore = "softhsm"]
fn token_generated_ivs_are_supported() {
    let hsm = SoftHsm::new();
    hsm.with_key("root");
    for quirk in ["wants zeros", "appends"] {
        let provider = quirky_provider(&hsm, quirk);
        provider.health().unwrap();
        let (keyring, sealed) = sealed_by(&provider);
        drop(provider);
        assert_unseals(&keyring, &quirky_provider(&hsm, quirk), &sealed);
        // The wrapped root key contains its IV.
        assert_unseals(&keyring, &hsm.provider("root"), &sealed);
    }
}

#[test]
#[ignore = "softhsm"]
fn pin_is_not_tried_on_final_attempt() {
    let hsm = SoftHsm::new();
    hsm.with_key("root");
    let rejected = quirky_provider(&hsm, "final try").health().unwrap_err().to_string();
    assert!(rejected.contains("one more wrong PIN would lock token conclave test"), "{rejected}");
}

#[test]
#[ignore = "softhsm"]
fn unresponsive_slot_and_newer_error_codes_are_handled() {
    let hsm = SoftHsm::new();
    hsm.with_key("root");
    quirky_provider(&hsm, "silent slot").health().unwrap();
    let provider = quirky_provider(&hsm, "new codes");
    let (_, unsealed) = key_service::Keyring::create(super::CLUSTER, &[&provider], super::NOW).unwrap();
    let wrap = provider.wrap(&unsealed.root, b"aad").unwrap();
    assert!(matches!(provider.unwrap(&wrap, b"other"), Err(ProviderError::Refused)));
}
