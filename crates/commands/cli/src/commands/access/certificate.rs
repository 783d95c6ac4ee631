//! The client certificate of a new person or service.

use std::path::Path;

use anyhow::Context;
use client::Client;
use client::identity::{BindCertificateRequest, User};
use client::sessions::GetCallerIdentityRequest;

use crate::commands::builder_for;
use crate::connection::Connection;
use crate::operator_dir::{OperatorDir, issue_client};

pub(super) const CERTIFICATE_FILE: &str = "client.pem";
pub(super) const KEY_FILE: &str = "client.key";

pub(super) struct Issuer<'a> {
    pub(super) client: &'a Client,
    pub(super) connection: &'a Connection,
    pub(super) account: &'a str,
    pub(super) operator_dir: &'a Path,
}

impl Issuer<'_> {
    /// Writes a certificate to `out`, binds it to `user`, and checks that the cluster accepts it. Returns its URI.
    pub(super) async fn issue(&self, user: User, out: &Path) -> anyhow::Result<String> {
        // With the name instead of the ID, a removed user's certificate would work for a later user of that name.
        let uri = format!("spiffe://conclave/{}/{}", self.account, user.user_id);
        issue_client(&OperatorDir(self.operator_dir.to_owned()), out, &uri)?;
        let request = BindCertificateRequest {
            certificate_uri: uri.clone(),
            user_name: Some(user.user_name),
            ..Default::default()
        };
        self.client.identity().bind_certificate(request).await?;
        let builder = builder_for(self.connection)?.identity_files(out.join(CERTIFICATE_FILE), out.join(KEY_FILE))?;
        let accepted = builder.connect()?.sessions().get_caller_identity(GetCallerIdentityRequest {}).await;
        accepted.context("the new certificate does not work. Check that --operator-dir belongs to this cluster")?;
        Ok(uri)
    }
}
