//! Checks the command line and the Rust client against the samples that the Go and Python libraries are tested with.

use std::fs;
use std::time::SystemTime;

use client::{Client, SecretValue};
use net::pki::CertificateAuthority;
use serde_json::Value;

use super::{json_field, read_certificates, read_key_pair};

const SAMPLES: &str = include_str!("../../../../../proto/clients/go/testdata/input_samples.json");

#[tokio::test]
async fn pem_files_are_read_as_in_the_libraries() {
    let dir = tempfile::tempdir().unwrap();
    let authority = CertificateAuthority::create("clients", SystemTime::now()).unwrap();
    let issued = authority.issue_client("spiffe://corp/a", "a", SystemTime::now()).unwrap();
    let [ca, certificate, key] = ["ca.pem", "a.pem", "a.key"].map(|name| dir.path().join(name));
    let originals =
        [(&ca, authority.to_pem().0), (&certificate, issued.certificate.as_str()), (&key, issued.key.expose_secret())];
    for (path, original) in originals {
        fs::write(path, original).unwrap();
    }
    // The client connects lazily, so this only loads the files.
    let client =
        || Client::builder().endpoints(["127.0.0.1:1"]).ca_file(&ca)?.identity_files(&certificate, &key)?.connect();
    for (path, original) in originals {
        for sample in samples("pem") {
            fs::write(path, render(&sample, original)).unwrap();
            let command = read_certificates(&ca).and_then(|_| read_key_pair(&certificate, &key));
            let expected = sample["accepted"].as_bool().unwrap();
            assert_eq!([command.is_ok(), client().is_ok()], [expected; 2], "{path:?}: {}", sample["name"]);
        }
        fs::write(path, original).unwrap();
    }
}

#[test]
fn json_values_are_read_as_in_the_libraries() {
    for sample in samples("json") {
        let text = sample["text"].as_str().unwrap();
        let value = SecretValue::string(text);
        let by_get =
            json_field("db", &value, "password").ok().map(|raw| serde_json::from_str::<String>(raw.get()).unwrap());
        let by_run = inject::json::field("db", text, "password").ok().map(|field| field.text().unwrap().to_string());
        let by_diff = diff::json_fields(text).map(|fields| fields[0].1.as_str().to_owned());
        let found = [by_get.as_deref(), by_run.as_deref(), by_diff.as_deref()];
        assert_eq!(found, [sample["password"].as_str(); 3], "{}", sample["name"]);
    }
}

fn samples(kind: &str) -> Vec<Value> {
    serde_json::from_str::<Value>(SAMPLES).unwrap()[kind].as_array().unwrap().clone()
}

fn render(sample: &Value, original: &str) -> Vec<u8> {
    let parts: Vec<&str> = original.split("-----").collect();
    let label = parts[1].strip_prefix("BEGIN ").unwrap();
    let text = sample["text"].as_str().unwrap().replace("{label}", label).replace("{body}", parts[2].trim());
    let text = text.replace('\n', sample["newline"].as_str().unwrap_or("\n"));
    match sample["encoding"].as_str() {
        None => text.into_bytes(),
        Some("utf-16-le") => text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        Some("utf-16-be") => text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        Some(other) => panic!("unknown encoding {other}"),
    }
}
