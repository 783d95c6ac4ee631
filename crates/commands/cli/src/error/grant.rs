//! The `conclave access grant` line that would lift a denial.

pub(crate) use access::hint::{Need, for_message};

/// Returns the hint for an error, if it is a denial that a grant would lift.
pub(crate) fn for_error(error: &client::Error, need: Need) -> Option<String> {
    match error {
        client::Error::Refused(refusal) => for_message(&refusal.message, need),
        _ => None,
    }
}
