//! Client certificates and whom they authenticate. AWS has nothing of the kind.

use std::sync::Arc;

use api::answers;
use types::Timestamp;

/// A name in client certificates, and whom it authenticates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateBinding {
    /// The URI.
    pub certificate_uri: Arc<str>,
    /// The ARN of the user, of the session of the role, or of root.
    pub principal_arn: String,
    /// Time when it was bound.
    pub create_date: Timestamp,
}

/// BindCertificate's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BindCertificateOutput {
    /// The new binding.
    pub binding: CertificateBinding,
}

/// ListCertificateBindings' answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListCertificateBindingsOutput {
    /// One page, in the order of the URIs.
    pub bindings: Vec<CertificateBinding>,
    /// As in [`ListUsersOutput`](super::ListUsersOutput).
    pub marker: Option<String>,
}

answers! {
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
