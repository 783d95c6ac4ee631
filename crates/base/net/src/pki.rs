//! Certificate authorities (CAs) that issue node, server and client certificates and cross-sign other CAs.
//!
//! All keys are ECDSA P-256. Time is passed as an argument; keys and serial numbers come from the system's random
//! number generator. Certificates are backdated by one hour to tolerate clock skew.

use std::collections::BTreeSet;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::ops::RangeInclusive;
use std::time::{Duration, SystemTime};

use rcgen::string::Ia5String;
use rcgen::{
    BasicConstraints, CertificateParams, CidrSubnet, DnType, ExtendedKeyUsagePurpose, GeneralSubtree, IsCa, Issuer,
    KeyPair, KeyUsagePurpose, NameConstraints, PublicKeyData, SanType, SerialNumber,
};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, DnsName};
use types::pem::PemError;
use types::{ClusterId, NodeId};
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate};
use zeroize::Zeroizing;

use crate::client_cert::expiry::validity;
use crate::identity::{ClientIdentity, IdentityError, PeerIdentity};
use crate::peer_tls::{self, KeyDigest};

/// The common name of every server CA that Conclave generates starts with this.
pub const SERVER_CA_NAME: &str = "conclave server CA";

const DAY: Duration = Duration::from_secs(86_400);
/// Lifetime of a CA certificate.
pub const AUTHORITY_VALIDITY: Duration = DAY.saturating_mul(3_650);
/// Default lifetime of a leaf certificate.
pub const LEAF_VALIDITY: Duration = DAY.saturating_mul(365);
/// How far `notBefore` is backdated.
pub const CLOCK_SKEW_ALLOWANCE: Duration = Duration::from_secs(3_600);
/// Length of a serial number. RFC 5280 (4.1.2.2) allows up to 20 bytes.
const SERIAL_BYTES: usize = 16;
/// Maximum length of a common name (RFC 5280, `ub-common-name`).
const COMMON_NAME_CHARS: usize = 64;

/// An error issuing a certificate or loading a CA.
#[derive(Debug, thiserror::Error)]
pub enum PkiError {
    #[error("{0:?} is neither a DNS name nor an IP address")]
    Host(String),
    #[error("a server certificate needs a host name or an IP address")]
    NoHost,
    #[error("a common name must be 1 to 64 characters")]
    CommonName,
    #[error("invalid client URI")]
    ClientUri(#[source] IdentityError),
    #[error("the certificate cannot be read: {0}")]
    CertificatePem(PemError),
    #[error("the private key cannot be read: {0}")]
    KeyPem(PemError),
    #[error("a certificate is corrupt: it is not valid X.509")]
    Certificate,
    #[error("the certificate is not a CA certificate")]
    NotAnAuthority,
    /// The CA's path length constraint forbids intermediate CAs.
    #[error("the CA is not allowed to cross-sign another CA")]
    CannotCrossSign,
    /// The PEM text has no usable signing key. The parser's error is dropped because it can quote the input.
    #[error("the CA's private key is corrupt or of an unsupported type")]
    Key,
    #[error("the private key does not match the certificate")]
    KeyMismatch,
    #[error("the system's random number generator failed")]
    Random(#[source] getrandom::Error),
    /// Key generation or signing failed.
    #[error("cannot issue the certificate")]
    Issue(#[source] rcgen::Error),
}

/// A private key in PKCS #8 PEM. It is zeroized on drop, and `Debug` prints only the type name.
pub struct PrivateKeyPem(Zeroizing<String>);

impl PrivateKeyPem {
    /// Wraps PEM text, which is not parsed until it is used.
    pub fn new(pem: String) -> Self {
        Self(Zeroizing::new(pem))
    }

    pub fn expose_secret(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for PrivateKeyPem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PrivateKeyPem")
    }
}

/// A certificate and its private key.
#[derive(Debug)]
pub struct CertificateAndKey {
    /// The certificate in PEM, followed by the issuing CA's cross-certificates but not by the CA certificate itself.
    pub certificate: String,
    pub key: PrivateKeyPem,
}

/// Returns the validity period of each certificate in `pem`, in order. Fails if there is none or one cannot be parsed.
pub fn validities(pem: &str) -> Result<Vec<RangeInclusive<SystemTime>>, PkiError> {
    decode_all(pem)?.iter().map(|certificate| validity(certificate).ok_or(PkiError::Certificate)).collect()
}

/// Splits `pem` into individual certificates in canonical form, so that equal certificates compare equal. Fails if
/// there is none or one cannot be parsed.
pub fn certificates(pem: &str) -> Result<Vec<String>, PkiError> {
    let certificates = blocks(pem)?;
    for certificate in &certificates {
        X509Certificate::from_der(&decode(certificate)?).map_err(|_| PkiError::Certificate)?;
    }
    Ok(certificates)
}

fn blocks(pem: &str) -> Result<Vec<String>, PkiError> {
    types::pem::certificates(pem.as_bytes()).map_err(PkiError::CertificatePem)
}

fn decode(block: &str) -> Result<CertificateDer<'static>, PkiError> {
    CertificateDer::from_pem_slice(block.as_bytes()).map_err(|_| PkiError::Certificate)
}

fn decode_all(pem: &str) -> Result<Vec<CertificateDer<'static>>, PkiError> {
    blocks(pem)?.iter().map(|block| decode(block)).collect()
}

fn decode_first(pem: &str) -> Result<CertificateDer<'static>, PkiError> {
    decode(blocks(pem)?.first().ok_or(PkiError::Certificate)?)
}

/// Returns the host names and IP addresses in the first certificate in `pem`.
pub fn hosts(pem: &str) -> Result<Vec<String>, PkiError> {
    let der = decode_first(pem)?;
    let (_, certificate) = X509Certificate::from_der(&der).map_err(|_| PkiError::Certificate)?;
    let names = certificate.subject_alternative_name().map_err(|_| PkiError::Certificate)?;
    let host = |name: &GeneralName<'_>| match name {
        GeneralName::DNSName(name) => Some((*name).to_owned()),
        GeneralName::IPAddress(octets) => address(octets).map(|address| address.to_string()),
        _ => None,
    };
    Ok(names.iter().flat_map(|names| &names.value.general_names).filter_map(host).collect())
}

fn address(octets: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(octets).map(|octets| IpAddr::V4(Ipv4Addr::from(octets)));
    v4.or_else(|_| <[u8; 16]>::try_from(octets).map(|octets| IpAddr::V6(Ipv6Addr::from(octets)))).ok()
}

/// Returns whether any CA in `authorities` signed the first certificate in `pem`.
pub fn is_signed_by(pem: &str, authorities: &str) -> bool {
    let Ok(leaf) = decode_first(pem) else { return false };
    let Ok((_, leaf)) = X509Certificate::from_der(&leaf) else { return false };
    decode_all(authorities).unwrap_or_default().iter().any(|authority| {
        let authority = X509Certificate::from_der(authority);
        authority.is_ok_and(|(_, authority)| leaf.verify_signature(Some(authority.public_key())).is_ok())
    })
}

/// Returns whether the first certificate in `pem` names a generated server CA as its issuer. Verifies no signature.
pub fn names_server_ca(pem: &str) -> bool {
    let Ok(der) = decode_first(pem) else { return false };
    let Ok((_, certificate)) = X509Certificate::from_der(&der) else { return false };
    let name = certificate.issuer().iter_common_name().next().and_then(|name| name.as_str().ok());
    name.is_some_and(|name| name.starts_with(SERVER_CA_NAME))
}

/// Checks that the first certificate in `pem` is a CA certificate.
pub fn require_ca(pem: &str) -> Result<(), PkiError> {
    let der = decode_first(pem)?;
    let (_, certificate) = X509Certificate::from_der(&der).map_err(|_| PkiError::Certificate)?;
    if certificate.is_ca() { Ok(()) } else { Err(PkiError::NotAnAuthority) }
}

/// Returns whether the path length constraint of the first certificate in `pem` allows an intermediate CA below it.
pub fn may_sign_authorities(pem: &str) -> Result<bool, PkiError> {
    let der = decode_first(pem)?;
    let (_, certificate) = X509Certificate::from_der(&der).map_err(|_| PkiError::Certificate)?;
    let constraints = certificate.basic_constraints().map_err(|_| PkiError::Certificate)?;
    Ok(constraints.is_none_or(|constraints| constraints.value.path_len_constraint != Some(0)))
}

/// Returns whether the extended key usage of the first certificate in `pem` allows it to issue client certificates. A
/// server-only CA must be rejected here because TLS ignores the usages of trust anchors.
pub fn may_sign_clients(pem: &str) -> bool {
    let Ok(der) = decode_first(pem) else { return false };
    let Ok((_, certificate)) = X509Certificate::from_der(&der) else { return false };
    let usages = certificate.extended_key_usage();
    usages.is_ok_and(|usages| usages.is_none_or(|usages| usages.value.any || usages.value.client_auth))
}

/// Returns the SHA-256 digest of the first certificate's public key, which peers pin, or `None` if `pem` cannot be
/// parsed.
pub fn key_digest(pem: &str) -> Option<KeyDigest> {
    peer_tls::key_digest(&decode_first(pem).ok()?)
}

/// Returns the SHA-256 fingerprint, in hexadecimal, and the subject of each readable certificate in `pem`.
pub fn fingerprints_and_subjects(pem: &str) -> Vec<(String, String)> {
    let describe = |pem: &String| {
        let der = decode_first(pem).ok()?;
        let (_, certificate) = X509Certificate::from_der(&der).ok()?;
        Some((crate::outdated_server::fingerprint(&der), certificate.subject().to_string()))
    };
    certificates(pem).unwrap_or_default().iter().filter_map(describe).collect()
}

/// Describes the first certificate in `pem` by its subject and a fingerprint prefix, for use in messages.
pub fn describe(pem: &str) -> String {
    match fingerprints_and_subjects(pem).first() {
        Some((fingerprint, subject)) => format!("\"{subject}\" (SHA-256 {fingerprint:.16})"),
        None => "an unreadable certificate".to_owned(),
    }
}

/// Returns whether the first certificates of two PEM texts have the same public key.
pub fn have_same_key(one: &str, other: &str) -> bool {
    key_digest(one).is_some_and(|one| key_digest(other) == Some(one))
}

/// A CA that issues leaf certificates and can cross-sign its successor.
pub struct CertificateAuthority {
    certificate: CertificateDer<'static>,
    certificate_pem: String,
    /// Cross-certificates that other CAs have issued for this CA's key, in PEM.
    vouchers: String,
    leaf_validity: Duration,
    key: Zeroizing<KeyPair>,
    key_pem: PrivateKeyPem,
}

impl fmt::Debug for CertificateAuthority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CertificateAuthority")
    }
}

impl CertificateAuthority {
    /// Creates a CA with a new key, valid for [`AUTHORITY_VALIDITY`].
    pub fn create(common_name: &str, now: SystemTime) -> Result<Self, PkiError> {
        Self::create_for(Vec::new(), common_name, now)
    }

    /// Like [`Self::create`], but the CA may issue only server certificates. See [`may_sign_clients`].
    pub fn create_for_servers(common_name: &str, now: SystemTime) -> Result<Self, PkiError> {
        Self::create_for(vec![ExtendedKeyUsagePurpose::ServerAuth], common_name, now)
    }

    fn create_for(usages: Vec<ExtendedKeyUsagePurpose>, common_name: &str, now: SystemTime) -> Result<Self, PkiError> {
        let mut params = params(common_name, now, AUTHORITY_VALIDITY)?;
        // Allow one intermediate: the cross-signed successor.
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(1));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        params.extended_key_usages = usages;
        let key = generate_key()?;
        let certificate = params.self_signed(&*key).map_err(PkiError::Issue)?;
        Ok(Self {
            certificate_pem: certificate.pem(),
            certificate: certificate.into(),
            vouchers: String::new(),
            leaf_validity: LEAF_VALIDITY,
            key_pem: PrivateKeyPem::new(key.serialize_pem()),
            key,
        })
    }

    /// Sets the lifetime of the certificates that this CA issues.
    #[must_use]
    pub fn with_leaf_validity(self, leaf_validity: Duration) -> Self {
        Self { leaf_validity, ..self }
    }

    /// Loads a CA from its certificate and key. Cross-certificates that follow the certificate are kept; other
    /// certificates are ignored.
    ///
    /// # Errors
    /// [`PkiError`] if either cannot be parsed, the certificate is not a CA certificate, or the key does not match it.
    pub fn from_pem(certificate: &str, key: PrivateKeyPem) -> Result<Self, PkiError> {
        let der = decode_first(certificate)?;
        let key = PrivateKeyPem(types::pem::private_key(key.expose_secret().as_bytes()).map_err(PkiError::KeyPem)?);
        let pair = Zeroizing::new(KeyPair::from_pem(key.expose_secret()).map_err(|_| PkiError::Key)?);
        let (_, parsed) = X509Certificate::from_der(&der).map_err(|_| PkiError::Certificate)?;
        if !parsed.is_ca() {
            return Err(PkiError::NotAnAuthority);
        }
        if *parsed.public_key().subject_public_key.data != *pair.public_key_raw() {
            return Err(PkiError::KeyMismatch);
        }
        let own = certificates(certificate)?.swap_remove(0);
        let vouchers = certificates(certificate)?.into_iter().skip(1).filter(|other| have_same_key(other, &own));
        let vouchers: String = vouchers.collect();
        Ok(Self {
            certificate: der,
            certificate_pem: own + &vouchers,
            vouchers,
            leaf_validity: LEAF_VALIDITY,
            key: pair,
            key_pem: key,
        })
    }

    /// Returns the CA certificate followed by its cross-certificates, and the private key, in PEM.
    pub fn to_pem(&self) -> (&str, &PrivateKeyPem) {
        (&self.certificate_pem, &self.key_pem)
    }

    /// Issues a node certificate, which identifies the node by URI and is valid for both client and server
    /// authentication on the peer port. `hosts` are included for other tools; peers ignore them.
    pub fn issue_node(
        &self,
        cluster: ClusterId,
        node: NodeId,
        hosts: &[String],
        now: SystemTime,
    ) -> Result<CertificateAndKey, PkiError> {
        with_new_key(|key| self.certify_node(cluster, node, hosts, key, now))
    }

    /// Like [`Self::issue_node`], but for an existing key. Returns the certificate chain in PEM.
    pub fn certify_node(
        &self,
        cluster: ClusterId,
        node: NodeId,
        hosts: &[String],
        key: &impl PublicKeyData,
        now: SystemTime,
    ) -> Result<String, PkiError> {
        let mut names = host_names(hosts)?;
        names.push(uri_name(&PeerIdentity { cluster, node }.uri())?);
        let usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        self.issue(&format!("conclave node {node}"), names, usages, key, now)
    }

    /// Issues a server certificate for the client port. `hosts` are the names that clients connect to and must not be
    /// empty.
    pub fn issue_server(&self, hosts: &[String], now: SystemTime) -> Result<CertificateAndKey, PkiError> {
        with_new_key(|key| self.certify_server(hosts, key, now))
    }

    /// Like [`Self::issue_server`], but for an existing key. Returns the certificate chain in PEM.
    pub fn certify_server(
        &self,
        hosts: &[String],
        key: &impl PublicKeyData,
        now: SystemTime,
    ) -> Result<String, PkiError> {
        if hosts.is_empty() {
            return Err(PkiError::NoHost);
        }
        self.issue("conclave server", host_names(hosts)?, vec![ExtendedKeyUsagePurpose::ServerAuth], key, now)
    }

    /// Issues a client certificate for `uri`, such as [`ClientIdentity::root`].
    pub fn issue_client(&self, uri: &str, common_name: &str, now: SystemTime) -> Result<CertificateAndKey, PkiError> {
        let identity = ClientIdentity::parse(uri).map_err(PkiError::ClientUri)?;
        let names = vec![uri_name(identity.uri())?];
        with_new_key(|key| self.issue(common_name, names, vec![ExtendedKeyUsagePurpose::ClientAuth], key, now))
    }

    /// Cross-signs this CA's successor and returns the cross-certificate in PEM. With the cross-certificate in the
    /// chain, anyone who trusts this CA accepts the successor's leaf certificates.
    ///
    /// The cross-certificate is valid for ten years before and after `now`, so that a wrong clock during the rotation
    /// cannot invalidate it.
    ///
    /// # Errors
    /// [`PkiError::CommonName`] if the successor's subject has no common name. CAs created by [`Self::create`] always
    /// have one.
    pub fn certify(&self, successor: &Self, now: SystemTime) -> Result<String, PkiError> {
        self.certify_for(Vec::new(), successor, now)
    }

    /// Adds a cross-certificate from `other`. Anyone who trusts `other` then accepts this CA's server certificates, but
    /// not its client certificates.
    ///
    /// # Errors
    /// [`PkiError::CannotCrossSign`] if `other` may not sign intermediate CAs.
    pub fn cross_signed_by(self, other: &Self, now: SystemTime) -> Result<Self, PkiError> {
        if !may_sign_authorities(&other.certificate_pem)? {
            return Err(PkiError::CannotCrossSign);
        }
        let voucher = other.certify_for(vec![ExtendedKeyUsagePurpose::ServerAuth], &self, now)?;
        let certificate_pem = self.certificate_pem + &voucher;
        let vouchers = self.vouchers + &voucher;
        Ok(Self { certificate_pem, vouchers, ..self })
    }

    /// Reissues this CA's self-signed certificate, with the same key, name and validity, so that it verifies client
    /// certificates only. Returns PEM.
    ///
    /// A cross-signature cannot be withdrawn, but verifiers that trust the new certificate reject every server chain
    /// that relies on such a signature. OpenSSL enforces the path length of a trust anchor; rustls enforces only its
    /// name constraints.
    ///
    /// # Errors
    /// [`PkiError::CommonName`] if the subject does not have the form that [`Self::create`] generates.
    pub fn restricted_to_clients(&self) -> Result<String, PkiError> {
        let (_, parsed) = X509Certificate::from_der(&self.certificate).map_err(|_| PkiError::Certificate)?;
        let common_name = parsed.subject().iter_common_name().next().and_then(|name| name.as_str().ok());
        let common_name = common_name.filter(|_| parsed.subject().iter().count() == 1).ok_or(PkiError::CommonName)?;
        let valid = validity(&self.certificate).ok_or(PkiError::Certificate)?;
        let mut params = params(common_name, *valid.start(), Duration::ZERO)?;
        params.not_before = (*valid.start()).into();
        params.not_after = (*valid.end()).into();
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        // Client certificates have only a URI, which these constraints do not restrict.
        let permitted_subtrees = vec![
            GeneralSubtree::DnsName("invalid".to_owned()),
            GeneralSubtree::IpAddress(CidrSubnet::from_v4_prefix([0; 4], 32)),
        ];
        params.name_constraints = Some(NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() });
        Ok(params.self_signed(&*self.key).map_err(PkiError::Issue)?.pem())
    }

    fn certify_for(
        &self,
        usages: Vec<ExtendedKeyUsagePurpose>,
        successor: &Self,
        now: SystemTime,
    ) -> Result<String, PkiError> {
        let (_, parsed) = X509Certificate::from_der(&successor.certificate).map_err(|_| PkiError::Certificate)?;
        let common_name = parsed.subject().iter_common_name().next().and_then(|name| name.as_str().ok());
        let mut params = params(common_name.ok_or(PkiError::CommonName)?, now, AUTHORITY_VALIDITY)?;
        params.not_before = (now - AUTHORITY_VALIDITY).into();
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        params.extended_key_usages = usages;
        let issuer = Issuer::from_ca_cert_der(&self.certificate, &*self.key).map_err(PkiError::Issue)?;
        let certificate = params.signed_by(&*successor.key, &issuer).map_err(PkiError::Issue)?;
        Ok(certificate.pem())
    }

    fn issue(
        &self,
        common_name: &str,
        names: Vec<SanType>,
        usages: Vec<ExtendedKeyUsagePurpose>,
        key: &impl PublicKeyData,
        now: SystemTime,
    ) -> Result<String, PkiError> {
        let mut params = params(common_name, now, self.leaf_validity)?;
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = usages;
        params.subject_alt_names = names;
        let issuer = Issuer::from_ca_cert_der(&self.certificate, &*self.key).map_err(PkiError::Issue)?;
        Ok(params.signed_by(key, &issuer).map_err(PkiError::Issue)?.pem() + &self.vouchers)
    }
}

/// Generates a key and pairs it with the certificate that `certify` issues for it.
fn with_new_key(certify: impl FnOnce(&KeyPair) -> Result<String, PkiError>) -> Result<CertificateAndKey, PkiError> {
    let key = generate_key()?;
    Ok(CertificateAndKey { certificate: certify(&key)?, key: PrivateKeyPem::new(key.serialize_pem()) })
}

fn params(common_name: &str, now: SystemTime, validity: Duration) -> Result<CertificateParams, PkiError> {
    if !(1..=COMMON_NAME_CHARS).contains(&common_name.chars().count()) {
        return Err(PkiError::CommonName);
    }
    let mut serial = [0u8; SERIAL_BYTES];
    getrandom::fill(&mut serial).map_err(PkiError::Random)?;
    // A serial number must be positive and minimally encoded, so the first byte is nonzero with the sign bit clear.
    serial[0] = serial[0] & 0x7f | 0x40;

    let mut params = CertificateParams::default();
    params.not_before = (now - CLOCK_SKEW_ALLOWANCE).into();
    params.not_after = (now + validity).into();
    params.serial_number = Some(SerialNumber::from_slice(&serial));
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    params.use_authority_key_identifier_extension = true;
    Ok(params)
}

/// Checks that a certificate can be issued for each host.
pub fn check_hosts(hosts: &[String]) -> Result<(), PkiError> {
    host_names(hosts).map(drop)
}

/// Returns the hosts that a certificate can be issued for, without those that repeat an earlier one in any spelling.
pub fn distinct_hosts<'a>(hosts: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    let valid = hosts.into_iter().filter(|host| host_name(host).is_some());
    valid.filter(|host| seen.insert(canonical_host(host))).map(str::to_owned).collect()
}

/// Returns a form in which all spellings of a host name or an IP address are equal.
pub fn canonical_host(host: &str) -> String {
    host.parse::<IpAddr>().map_or_else(|_| host.to_ascii_lowercase(), |address| address.to_string())
}

/// Returns whether a certificate with `names` is valid for `host`. A wildcard matches exactly one label.
pub fn covers_host(names: &[impl AsRef<str>], host: &str) -> bool {
    let host = canonical_host(host);
    let wildcard = host.split_once('.').map(|(_, domain)| format!("*.{domain}"));
    names.iter().map(|name| canonical_host(name.as_ref())).any(|name| name == host || Some(name) == wildcard)
}

/// Returns the host in `host:port`, in the form of [`canonical_host`].
pub fn host_of(address: &str) -> String {
    canonical_host(address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']))
}

fn host_names(hosts: &[String]) -> Result<Vec<SanType>, PkiError> {
    hosts.iter().map(|host| host_name(host).ok_or_else(|| PkiError::Host(host.clone()))).collect()
}

fn host_name(host: &str) -> Option<SanType> {
    if let Ok(address) = host.parse::<IpAddr>() {
        return Some(SanType::IpAddress(address));
    }
    DnsName::try_from(host).ok()?;
    Ia5String::try_from(host).ok().map(SanType::DnsName)
}

fn uri_name(uri: &str) -> Result<SanType, PkiError> {
    Ia5String::try_from(uri).map(SanType::URI).map_err(PkiError::Issue)
}

/// Names the algorithm, because peers accept only P-256 in a join, and the library's default can change.
pub(crate) fn generate_key() -> Result<Zeroizing<KeyPair>, PkiError> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map(Zeroizing::new).map_err(PkiError::Issue)
}

#[cfg(test)]
mod tests {
    use x509_parser::prelude::ParsedExtension;

    use super::*;

    const CLUSTER: ClusterId = ClusterId([7; 16]);

    fn now() -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_secs(1_790_000_000)
    }

    fn authority() -> CertificateAuthority {
        CertificateAuthority::create("test CA", now()).unwrap()
    }

    fn with_parsed<T>(pem: &str, look: impl FnOnce(&X509Certificate<'_>) -> T) -> T {
        let der = CertificateDer::from_pem_slice(pem.as_bytes()).unwrap();
        look(&X509Certificate::from_der(&der).unwrap().1)
    }

    fn key_ids(certificate: &X509Certificate<'_>) -> (Vec<u8>, Vec<u8>) {
        let mut ids = (Vec::new(), Vec::new());
        for extension in certificate.extensions() {
            match extension.parsed_extension() {
                ParsedExtension::SubjectKeyIdentifier(id) => ids.0 = id.0.to_vec(),
                ParsedExtension::AuthorityKeyIdentifier(id) => {
                    ids.1 = id.key_identifier.as_ref().unwrap().0.to_vec();
                }
                _ => {}
            }
        }
        ids
    }

    #[test]
    fn ca_has_expected_constraints_and_lifetime() {
        with_parsed(authority().to_pem().0, |ca| {
            let constraints = ca.basic_constraints().unwrap().unwrap();
            assert!(constraints.critical && constraints.value.ca);
            assert_eq!(constraints.value.path_len_constraint, Some(1));
            let usage = ca.key_usage().unwrap().unwrap().value;
            assert!(usage.key_cert_sign() && !usage.digital_signature());
            assert_eq!(ca.validity().not_before.timestamp(), 1_790_000_000 - 3_600);
            assert_eq!(ca.validity().not_after.timestamp(), 1_790_000_000 + 3_650 * 86_400);
            assert!(!key_ids(ca).0.is_empty());
        });
    }

    #[test]
    fn validity_periods_are_read_from_pem() {
        let ca = authority();
        let leaf = ca.issue_server(&["localhost".to_owned()], now()).unwrap().certificate;
        let both = format!("{leaf}{}", ca.to_pem().0);
        let begin = now() - CLOCK_SKEW_ALLOWANCE;
        assert_eq!(validities(&both).unwrap(), [begin..=now() + LEAF_VALIDITY, begin..=now() + AUTHORITY_VALIDITY]);
        assert!(matches!(validities(""), Err(PkiError::CertificatePem(_))));
    }

    #[test]
    fn leaves_have_names_usages_and_key_ids() {
        let ca = authority();
        let hosts = ["node-1.internal".to_owned(), "10.0.0.1".to_owned(), "::1".to_owned()];
        let node = ca.issue_node(CLUSTER, NodeId(1), &hosts, now()).unwrap();
        let authority_id = with_parsed(ca.to_pem().0, |ca| key_ids(ca).0);
        with_parsed(&node.certificate, |leaf| {
            let usage = leaf.extended_key_usage().unwrap().unwrap().value;
            assert!(usage.server_auth && usage.client_auth);
            assert_eq!(leaf.subject_alternative_name().unwrap().unwrap().value.general_names.len(), 4);
            assert_eq!(leaf.validity().not_after.timestamp(), 1_790_000_000 + 365 * 86_400);
            assert!(!leaf.is_ca());
            let (own, authority) = key_ids(leaf);
            assert_eq!(authority, authority_id);
            assert_ne!(own, authority);
            assert_eq!(leaf.raw_serial().len(), SERIAL_BYTES);
        });
        let der = CertificateDer::from_pem_slice(node.certificate.as_bytes()).unwrap();
        let named = PeerIdentity::from_certificate(&der).unwrap();
        assert_eq!(named, PeerIdentity { cluster: CLUSTER, node: NodeId(1) });
        assert_eq!(ClientIdentity::from_certificate(&der), Err(IdentityError::NodeAsClient));

        let server = ca.issue_server(&hosts, now()).unwrap();
        with_parsed(&server.certificate, |leaf| {
            let usage = leaf.extended_key_usage().unwrap().unwrap().value;
            assert!(usage.server_auth && !usage.client_auth);
        });
        let der = CertificateDer::from_pem_slice(server.certificate.as_bytes()).unwrap();
        assert_eq!(PeerIdentity::from_certificate(&der), Err(IdentityError::NotOneUri));

        let client = ca.issue_client("spiffe://corp/billing", "billing", now()).unwrap();
        with_parsed(&client.certificate, |leaf| {
            let usage = leaf.extended_key_usage().unwrap().unwrap().value;
            assert!(!usage.server_auth && usage.client_auth);
        });
    }

    #[test]
    fn certificate_with_two_uris_has_no_identity() {
        let ca = authority();
        let names = ["conclave://07070707-0707-0707-0707-070707070707/node/1", "spiffe://corp/billing"]
            .map(|uri| uri_name(uri).unwrap());
        let usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        let issued = with_new_key(|key| ca.issue("two", names.to_vec(), usages, key, now())).unwrap();
        let der = CertificateDer::from_pem_slice(issued.certificate.as_bytes()).unwrap();
        assert_eq!(PeerIdentity::from_certificate(&der), Err(IdentityError::NotOneUri));
        assert_eq!(ClientIdentity::from_certificate(&der), Err(IdentityError::NotOneUri));
        let mut longer = der.to_vec();
        longer.push(0);
        assert_eq!(PeerIdentity::from_certificate(&longer.into()), Err(IdentityError::Malformed));
    }

    #[test]
    fn ca_round_trips_through_pem() {
        let ca = authority();
        let (certificate, key) = ca.to_pem();
        let copy = |key: &PrivateKeyPem| PrivateKeyPem::new(key.expose_secret().to_owned());
        let again = CertificateAuthority::from_pem(certificate, copy(key)).unwrap();
        let leaf = again.issue_server(&["localhost".to_owned()], now()).unwrap();
        with_parsed(certificate, |ca| {
            with_parsed(&leaf.certificate, |leaf| {
                assert_eq!(leaf.issuer().as_raw(), ca.subject().as_raw());
                leaf.verify_signature(Some(ca.public_key())).unwrap();
            });
        });

        let other = authority();
        let mixed = CertificateAuthority::from_pem(certificate, copy(other.to_pem().1));
        assert!(matches!(mixed, Err(PkiError::KeyMismatch)));
        let not_ca = CertificateAuthority::from_pem(&leaf.certificate, copy(&leaf.key));
        assert!(matches!(not_ca, Err(PkiError::NotAnAuthority)));
        assert!(matches!(CertificateAuthority::from_pem("", copy(key)), Err(PkiError::CertificatePem(_))));
    }

    #[test]
    fn cross_certificate_keeps_successor_name_and_key() {
        let former = authority();
        let next = CertificateAuthority::create("next CA", now()).unwrap();
        let certified = former.certify(&next, now()).unwrap();
        let leaf = next.issue_server(&["localhost".to_owned()], now()).unwrap().certificate;
        assert!(is_signed_by(&certified, former.to_pem().0) && is_signed_by(&leaf, &certified));
        assert!(!is_signed_by(&leaf, former.to_pem().0));
        with_parsed(&certified, |certified| {
            with_parsed(&leaf, |leaf| assert_eq!(leaf.issuer().as_raw(), certified.subject().as_raw()));
            assert_eq!(certified.basic_constraints().unwrap().unwrap().value.path_len_constraint, Some(0));
            assert_eq!(certified.validity().not_before.timestamp(), 1_790_000_000 - 3_650 * 86_400);
        });
    }

    #[test]
    fn cross_certificate_accompanies_ca_and_leaves() {
        let older = authority();
        let copy = |key: &PrivateKeyPem| PrivateKeyPem::new(key.expose_secret().to_owned());
        let servers = CertificateAuthority::create("servers", now()).unwrap().cross_signed_by(&older, now()).unwrap();
        let (certificate, key) = servers.to_pem();
        let mixed = format!("{certificate}{}", older.to_pem().0);
        let read = CertificateAuthority::from_pem(&mixed, copy(key)).unwrap();
        assert_eq!(read.to_pem().0, certificate);
        let issued = certificates(&read.issue_server(&["localhost".to_owned()], now()).unwrap().certificate).unwrap();
        assert_eq!((issued.len(), certificates(certificate).unwrap().len()), (2, 2));
        assert!(is_signed_by(&issued[0], &issued[1]) && is_signed_by(&issued[1], older.to_pem().0));

        // A cross-certificate does not allow further intermediate CAs.
        let last = CertificateAuthority::from_pem(&issued[1], copy(key)).unwrap();
        assert!(matches!(authority().cross_signed_by(&last, now()), Err(PkiError::CannotCrossSign)));
    }

    #[test]
    fn server_ca_cannot_sign_clients() {
        let servers = CertificateAuthority::create_for_servers("servers", now()).unwrap();
        assert!(may_sign_clients(authority().to_pem().0) && !may_sign_clients(servers.to_pem().0));
    }

    #[test]
    fn bundles_split_into_canonical_certificates() {
        let one = authority();
        let other = authority();
        let one = one.to_pem().0;
        let other = other.to_pem().0;
        let windows = format!("a comment\r\n{}{other}", one.replace('\n', "\r\n"));
        assert_eq!(certificates(&windows).unwrap(), [one, other]);
        for bad in ["", "-----BEGIN CERTIFICATE-----", &one[..one.len() / 2], &one.replace("MII", "AAA")] {
            assert!(matches!(certificates(bad), Err(PkiError::Certificate | PkiError::CertificatePem(_))), "{bad}");
        }
    }

    #[test]
    fn leaf_hosts_and_lifetime_are_configurable() {
        let hosts = ["node-1.internal".to_owned(), "10.0.0.1".to_owned(), "::1".to_owned()];
        let brief = authority().with_leaf_validity(Duration::from_secs(120));
        let node = brief.issue_node(CLUSTER, NodeId(1), &hosts, now()).unwrap().certificate;
        assert_eq!(super::hosts(&node).unwrap(), hosts);
        assert_eq!(*validities(&node).unwrap()[0].end(), now() + Duration::from_secs(120));
    }

    #[test]
    fn invalid_names_are_rejected() {
        let ca = authority();
        for host in ["", "a b", "https://x", "x:7400", "ä.example"] {
            assert!(matches!(ca.issue_server(&[host.to_owned()], now()), Err(PkiError::Host(_))), "{host}");
        }
        assert!(matches!(ca.issue_server(&[], now()), Err(PkiError::NoHost)));
        let node = PeerIdentity { cluster: CLUSTER, node: NodeId(1) }.uri();
        assert!(matches!(ca.issue_client(&node, "x", now()), Err(PkiError::ClientUri(_))));
        assert!(matches!(CertificateAuthority::create("", now()), Err(PkiError::CommonName)));
    }

    #[test]
    fn keys_and_serials_are_unique_and_keys_redacted() {
        let ca = authority();
        let issue = || ca.issue_client("spiffe://corp/billing", "billing", now()).unwrap();
        let a = issue();
        let b = issue();
        assert_ne!(a.key.expose_secret(), b.key.expose_secret());
        let serial = |pem: &str| with_parsed(pem, |c| c.raw_serial().to_vec());
        assert_ne!(serial(&a.certificate), serial(&b.certificate));
        assert!(a.key.expose_secret().starts_with("-----BEGIN PRIVATE KEY-----"));
        assert!(format!("{a:?}{ca:?}").contains("PrivateKeyPem"));
        assert!(!format!("{a:?}{ca:?}").contains("BEGIN PRIVATE"));
    }
}
