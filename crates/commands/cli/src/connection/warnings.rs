//! Warnings about the settings of a connection.

use std::sync::Once;
use std::time::SystemTime;

use files::read_text;
use files::validity::invalidity_message;

use super::Connection;
use crate::output::warn;

/// Warns once per process if the client certificate has expired or is not yet valid. Nodes reject such a certificate
/// with a TLS alert, but the alert is often lost and the client only sees a closed connection.
pub(crate) fn warn_certificate_validity(connection: &Connection) {
    static WARNED: Once = Once::new();
    let Some(path) = &connection.cert else { return };
    let pem = read_text(path);
    let valid = pem.ok().and_then(|pem| net::pki::validities(&pem).ok()?.into_iter().next());
    if let Some(reason) = valid.and_then(|valid| invalidity_message(SystemTime::now(), path, &valid)) {
        // Continue anyway: validity is decided by the node's clock.
        WARNED.call_once(|| {
            warn(&format!(
                "{reason}: issue a new certificate with `conclave operator issue-client`, `renew-root` for root, \
                 or `issue-root` for a tenant's root"
            ));
        });
    }
}
