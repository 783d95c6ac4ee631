//! The caller of a service's own events.

/// Returns the `invokedBy` name that a service uses in its own events.
pub(crate) fn invoked_by(source: &str) -> &'static str {
    match source {
        "secretsmanager.amazonaws.com" => "secretsmanager.amazonaws.com",
        "kms.amazonaws.com" => "AWS Internal",
        _ => "conclave.internal",
    }
}
