//! Runs OpenSSL as an independent check of KMS signatures. Algorithms have their KMS names.

use std::fs;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use testkit::{ProcessOutput, Program, tool};

/// A public key in DER.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct PublicKey(pub(crate) Vec<u8>);

impl PublicKey {
    /// Returns whether `signature` signs `message`, which OpenSSL hashes itself.
    pub(crate) fn verifies(&self, algorithm: &str, message: &[u8], signature: &[u8]) -> bool {
        let options = match algorithm.split_once("_SHA_").unwrap() {
            ("ED25519", "512") => String::new(),
            ("ECDSA", bits) => format!("-digest sha{bits}"),
            ("RSASSA_PKCS1_V1_5", bits) => format!("-digest sha{bits} -pkeyopt rsa_padding_mode:pkcs1"),
            // By default, OpenSSL accepts a salt of any length.
            ("RSASSA_PSS", bits) => {
                format!("-digest sha{bits} -pkeyopt rsa_padding_mode:pss -pkeyopt rsa_pss_saltlen:digest")
            }
            _ => panic!("{algorithm} is not a signing algorithm"),
        };
        let line = format!("pkeyutl -verify -pubin -keyform DER -inkey key -rawin -in message -sigfile sig {options}");
        let output = run(&line, &[("key", &self.0), ("message", message), ("sig", signature)]);
        match output.stdout.trim_end() {
            "Signature Verified Successfully" => true,
            "Signature Verification Failure" => false,
            _ => panic!("OpenSSL reached no verdict: {output:?}"),
        }
    }

    /// Returns the key in PEM, followed by OpenSSL's description of it.
    pub(crate) fn describe(&self) -> String {
        run("pkey -pubin -inform DER -in key -text", &[("key", &self.0)]).success().unwrap()
    }
}

/// Hashes `message` with the hash function of a signing algorithm.
pub(crate) fn digest(algorithm: &str, message: &[u8]) -> Vec<u8> {
    let (_, bits) = algorithm.split_once("_SHA_").unwrap();
    let printed = run(&format!("dgst -sha{bits} -r message"), &[("message", message)]).success().unwrap();
    hex::decode(printed.split(' ').next().unwrap()).unwrap()
}

/// Generates a key with the `options` of `openssl genpkey`. Returns it in PEM, with its public key.
pub(crate) fn generate_key(options: &str) -> (String, PublicKey) {
    let private = run(&format!("genpkey {options}"), &[]).success().unwrap();
    let public = run("pkey -pubout -in key", &[("key", private.as_bytes())]).success().unwrap();
    (private, PublicKey(pem_to_der(&public)))
}

pub(crate) fn pem_to_der(pem: &str) -> Vec<u8> {
    STANDARD.decode(pem.lines().filter(|line| !line.starts_with('-')).collect::<String>()).unwrap()
}

/// Runs `openssl` in a new directory that contains `files`.
fn run(arguments: &str, files: &[(&str, &[u8])]) -> ProcessOutput {
    let directory = tempfile::tempdir().unwrap();
    for (name, content) in files {
        fs::write(directory.path().join(name), content).unwrap();
    }
    let openssl = Program::new(tool("openssl").unwrap(), directory.path()).in_directory(directory.path());
    openssl.args(arguments.split_whitespace()).run().unwrap()
}
