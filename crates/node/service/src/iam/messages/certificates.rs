//! Response types for bindings of client certificates to principals. AWS has no equivalent.

use std::sync::Arc;

use api::responses;
use types::Timestamp;

/// Maps a client certificate URI to the principal that it authenticates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateBinding {
    pub certificate_uri: Arc<str>,
    /// The ARN of the user, role session or root user.
    pub principal_arn: String,
    pub create_date: Timestamp,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BindCertificateOutput {
    pub binding: CertificateBinding,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListCertificateBindingsOutput {
    /// Sorted by URI.
    pub bindings: Vec<CertificateBinding>,
    pub marker: Option<String>,
}

responses! {
    CertificateBinding: |binding| {
        "CertificateUri": binding.certificate_uri,
        "PrincipalArn": binding.principal_arn,
        "CreateDate": binding.create_date,
    }
    BindCertificateOutput: |output| {
        "Binding": output.binding,
    }
    ListCertificateBindingsOutput: |page| {
        "Bindings": page.bindings,
        "Marker": page.marker,
    }
}
