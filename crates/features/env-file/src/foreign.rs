//! Recognizes what other tools write in place of a secret's value.

/// The start of a value, text that must follow it, and what the value then is.
const PATTERNS: [(&str, &str, &str); 14] = [
    ("encrypted:", "", "dotenvx ciphertext"),
    ("ENC[", ",", "sops or eyaml ciphertext"),
    ("ENC(", ")", "Jasypt ciphertext"),
    ("EJ[1:", "]", "ejson ciphertext"),
    ("$ANSIBLE_VAULT;", "", "Ansible Vault ciphertext"),
    ("{cipher}", "", "Spring Cloud ciphertext"),
    ("-----BEGIN AGE ENCRYPTED", "", "age ciphertext"),
    ("-----BEGIN PGP MESSAGE", "", "PGP ciphertext"),
    ("vault:v", ":", "Vault ciphertext"),
    ("vault:", "#", "a Vault reference"),
    ("op://", "/", "a 1Password reference"),
    ("ref+", "://", "a vals reference"),
    ("{{resolve:", "}}", "a CloudFormation reference"),
    ("@Microsoft.KeyVault(", ")", "an Azure Key Vault reference"),
];

/// Describes `value` if it looks like another tool's ciphertext or reference.
pub fn foreign_value(value: &str) -> Option<&'static str> {
    PATTERNS.iter().find_map(|(start, later, what)| value.strip_prefix(start)?.contains(later).then_some(*what))
}
