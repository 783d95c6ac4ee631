//! The finding for a sealed node. Its peers know only that it is sealed, so the client adds the reason.

use types::shell::quoted;

use crate::facts::SealFacts;
use crate::finding::{Check, Finding, Severity};

const UNSEAL: &str = "conclave operator unseal";

pub(super) fn unexplained(name: &str, severity: Severity) -> Finding {
    let action = "Find the reason with `conclave operator seal-status`, and unseal it, adding \
                  --with-passphrase or --with-shares if its provider needs one";
    Finding::new(Check::Sealed, severity, format!("{name} is sealed"), action).run(UNSEAL)
}

/// Adds the reason to a finding of [`Check::Sealed`] or [`Check::Join`], and selects the command that can unseal the node.
pub fn explain_seal(finding: &Finding, seal: &SealFacts) -> Finding {
    let knows_providers = seal.has_unattended || seal.has_passphrase || seal.has_shares;
    let command = if (seal.has_unattended || !knows_providers) && seal.reason == SealFacts::BY_OPERATOR {
        Some(UNSEAL)
    } else if seal.has_passphrase {
        Some("conclave operator unseal --with-passphrase")
    } else {
        seal.has_shares.then_some("conclave operator unseal --with-shares")
    };
    let action = match command {
        Some(_) => "Unseal it",
        None if knows_providers => "Fix the cause on the node, which then unseals itself",
        None => "Its log has the details. Fix the cause on the node, or unseal it as root",
    };
    let (check, message, options) = match finding.node.filter(|_| finding.is(Check::Join)) {
        // The caller's endpoints do not include a joining node yet.
        Some(id) => (
            Check::Join,
            format!("node {id} cannot join while it is sealed"),
            format!(" --endpoints {}", quoted(&seal.address)),
        ),
        None => (Check::Sealed, finding.message.clone(), String::new()),
    };
    let explained = Finding::new(check, finding.severity, format!("{message}: {}", seal.reason), action);
    let explained = Finding { node: finding.node, ..explained };
    match command {
        Some(command) => explained.run(format!("{command}{options}")),
        None => explained,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unseal_is_not_suggested_for_a_missing_keyfile() {
        let explain = |reason: &str| {
            let seal = SealFacts { reason: reason.to_owned(), has_unattended: true, ..SealFacts::default() };
            explain_seal(&unexplained("node 1", Severity::Problem), &seal)
        };
        let missing = explain("no keyfile");
        assert_eq!((missing.message.as_str(), missing.command), ("node 1 is sealed: no keyfile", None));
        assert_eq!(explain("an operator has sealed the node").command.unwrap(), "conclave operator unseal");
    }
}
