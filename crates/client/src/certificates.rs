//! Management of node certificates and certificate authorities (CAs).

use proto::cluster::v1 as pb;
use zeroize::Zeroizing;

use crate::client::Client;
use crate::error::Error;
use crate::retry::RetryPolicy;

/// The certificates and CAs of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterCertificates {
    /// The members' certificates, ordered by node.
    pub certificates: Vec<NodeCertificate>,
    /// The CAs that issue the members' certificates.
    pub authorities: Vec<AuthorityStatus>,
    /// Recently seen clients whose certificates expire within 30 days.
    pub clients: Vec<EndingClient>,
}

/// A member's certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeCertificate {
    /// The node ID.
    pub node: u64,
    /// `node` for the peer port certificate, or `server` for the client port certificate.
    pub kind: String,
    /// The expiry time, in milliseconds since the Unix epoch.
    pub ends_ms: u64,
    /// When the node starts renewing the certificate, in milliseconds since the Unix epoch, or `None` if an operator
    /// must renew it.
    pub renews_ms: Option<u64>,
    /// The path of the certificate on the node.
    pub path: String,
}

/// The status of a cluster CA.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuthorityStatus {
    /// The kind of certificate that the CA issues: `node` or `server`.
    pub authority: String,
    /// The CA's generation, which starts at 1 and increases with each replacement.
    pub number: u32,
    /// The PEM-encoded CA certificate.
    pub certificate: String,
    /// The PEM-encoded certificate of the previous CA, while it is still trusted.
    pub former: Option<String>,
    /// The members that do not yet have a certificate from this CA.
    pub waits_for: Vec<u64>,
}

/// A client whose certificate expires soon.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndingClient {
    /// The URI in the certificate.
    pub name: String,
    /// The expiry time, in milliseconds since the Unix epoch.
    pub ends_ms: u64,
}

/// A CA whose client certificates at least one member accepts.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClientAuthority {
    /// The PEM-encoded CA certificate.
    pub certificate: String,
    /// `initial` or `added` for a CA in the cluster's list, which all members trust, or else `file`.
    pub origin: String,
    /// The members whose own file contains the certificate.
    pub nodes: Vec<u64>,
}

impl Client {
    /// Returns every client CA that any member trusts.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. It is rejected while the cluster version is 1.
    pub async fn client_authorities(&self) -> Result<Vec<ClientAuthority>, Error> {
        let response = self.cluster.call_admin(RetryPolicy::Read, pb::ListCertificatesRequest {}).await?;
        let authority =
            |pb::ClientAuthority { certificate, origin, nodes }| ClientAuthority { certificate, origin, nodes };
        Ok(response.client_authorities.into_iter().map(authority).collect())
    }

    /// Returns the certificates of all members and the CAs that issue them.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. It is rejected while the cluster version is 1.
    pub async fn certificates(&self) -> Result<ClusterCertificates, Error> {
        let response = self.cluster.call_admin(RetryPolicy::Read, pb::ListCertificatesRequest {}).await?;
        let pb::ListCertificatesResponse { certificates, authorities, clients, .. } = response;
        let certificate = |pb::NodeCertificate { node, kind, ends_ms, renews_ms, path }| NodeCertificate {
            node,
            kind,
            ends_ms,
            renews_ms,
            path,
        };
        let status = |pb::AuthorityStatus { authority, number, certificate, former, waits_for }| AuthorityStatus {
            authority,
            number,
            certificate,
            former,
            waits_for,
        };
        let client = |pb::EndingClient { name, ends_ms }| EndingClient { name, ends_ms };
        Ok(ClusterCertificates {
            certificates: certificates.into_iter().map(certificate).collect(),
            authorities: authorities.into_iter().map(status).collect(),
            clients: clients.into_iter().map(client).collect(),
        })
    }

    /// Installs the `node` or `server` CA from a PEM-encoded certificate and private key. This operation is idempotent.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. It is rejected while the previous CA is still trusted.
    pub async fn set_authority(
        &self,
        authority: &str,
        certificate: &str,
        private_key: Zeroizing<Vec<u8>>,
    ) -> Result<(), Error> {
        let message = pb::SetAuthorityRequest {
            authority: authority.to_owned(),
            certificate: certificate.to_owned(),
            private_key: private_key.to_vec(),
        };
        self.cluster.call_admin(RetryPolicy::Idempotent, message).await.map(drop)
    }

    /// Stops trusting the previous `node` or `server` CA. This operation is idempotent.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. It is rejected while a member still has a certificate from that CA.
    pub async fn drop_authority(&self, authority: &str) -> Result<(), Error> {
        let message = pb::DropAuthorityRequest { authority: authority.to_owned() };
        self.cluster.call_admin(RetryPolicy::Idempotent, message).await.map(drop)
    }

    /// Starts or stops trusting a PEM-encoded client CA. This operation is idempotent.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. It is rejected if a member would be left without a trusted client CA.
    pub async fn set_client_authority(&self, certificate: &str, trusted: bool) -> Result<(), Error> {
        let message = pb::SetClientAuthorityRequest { certificate: certificate.to_owned(), trusted };
        self.cluster.call_admin(RetryPolicy::Idempotent, message).await.map(drop)
    }
}
