//! Adapts the advice to a development cluster, whose nodes systemd does not manage.

use std::path::Path;

use ::health::Finding;
use ::health::endpoints::START;
use types::shell::{path_text, quoted};

/// Replaces the command that starts a node, if `ca` is the CA file in a directory of `conclave dev`.
pub(super) fn adapt(findings: &mut [Finding], ca: Option<&Path>) {
    let operator = ca.and_then(Path::parent).filter(|operator| operator.ends_with("operator"));
    let Some(dir) = operator.and_then(Path::parent).filter(|dir| dir.join("dev.json").exists()) else { return };
    let dev = format!("conclave dev --data-dir {}", quoted(&path_text(dir)));
    for finding in findings.iter_mut().filter(|finding| finding.command.as_deref() == Some(START)) {
        if let Some(id) = finding.node {
            finding.command = Some(format!("{dev} restart-node {id}"));
        } else {
            finding.action = format!("If `{dev}` has exited, run it again. Otherwise restart the node");
            finding.command = Some(format!("{dev} restart-node ID"));
        }
    }
}
