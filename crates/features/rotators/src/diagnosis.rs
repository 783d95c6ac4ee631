//! Finds out why a connection failed.
//!
//! The libraries' messages are never shown, because they can quote the server or name a host from a secret's value.

use std::error::Error;
use std::{io, iter};

use net::FetchError;
use rotation::Failure;
use rustls::CertificateError;

/// Why a connection failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Cause {
    #[error("the connection was refused")]
    Refused,
    #[error("the connection timed out")]
    TimedOut,
    #[error("the server accepted the connection, but did not complete the login")]
    Silent,
    #[error("there is no route to the host")]
    Unreachable,
    #[error("the address is not allowed")]
    Forbidden,
    #[error("TLS is required, but the server does not offer it")]
    NoTls,
    #[error("the server's TLS certificate was not issued by a trusted CA")]
    UntrustedCertificate,
    #[error("the server's TLS certificate is for a different host name")]
    WrongHostName,
    #[error("the server's TLS certificate has expired or is not valid yet")]
    ExpiredCertificate,
    #[error("the TLS handshake failed")]
    Handshake,
    #[error("the server closed the connection or sent an unexpected response")]
    Unexpected,
}

impl Cause {
    pub(crate) fn of(error: &(dyn Error + 'static)) -> Self {
        // The innermost cause is the most specific.
        causes(error).filter_map(Self::recognize).last().unwrap_or(Self::Unexpected)
    }

    fn recognize(error: &(dyn Error + 'static)) -> Option<Self> {
        use CertificateError::{
            Expired, ExpiredContext, NotValidForName, NotValidForNameContext, NotValidYet, NotValidYetContext,
        };
        if let Some(error) = error.downcast_ref::<rustls::Error>() {
            return Some(match error {
                rustls::Error::InvalidCertificate(NotValidForName | NotValidForNameContext { .. }) => {
                    Self::WrongHostName
                }
                rustls::Error::InvalidCertificate(
                    Expired | ExpiredContext { .. } | NotValidYet | NotValidYetContext { .. },
                ) => Self::ExpiredCertificate,
                rustls::Error::InvalidCertificate(_) => Self::UntrustedCertificate,
                _ => Self::Handshake,
            });
        }
        match (error.downcast_ref::<FetchError>(), error.downcast_ref::<io::Error>().map(io::Error::kind)) {
            (Some(FetchError::Forbidden), _) => Some(Self::Forbidden),
            (Some(FetchError::NoAuthorities), _) => Some(Self::UntrustedCertificate),
            (Some(FetchError::Timeout), _) | (_, Some(io::ErrorKind::TimedOut)) => Some(Self::TimedOut),
            (_, Some(io::ErrorKind::ConnectionRefused)) => Some(Self::Refused),
            (_, Some(io::ErrorKind::HostUnreachable | io::ErrorKind::NetworkUnreachable)) => Some(Self::Unreachable),
            _ => error.downcast_ref::<Self>().copied(),
        }
    }

    /// Describes a failed connection to a database.
    pub(crate) fn for_database(self) -> Failure {
        let advice = match self {
            Self::Refused => r#"check "port" and "host" in the secret, and that the database is running"#,
            // The MySQL driver's timeout includes the wait for the server's greeting.
            Self::TimedOut => {
                "check that \"host\" and \"port\" in the secret belong to a database of this \"engine\", and that the \
                 firewall lets every node connect"
            }
            Self::Unreachable | Self::Forbidden => {
                r#"check "host" and "port" in the secret, and that the firewall lets every node connect"#
            }
            Self::NoTls => {
                "enable TLS on the database, or stop requiring it: see \"ssl\" and \"sslmode\" in the secret, and the \
                 rotator's --tls-mode and --rotator-ca"
            }
            Self::UntrustedCertificate => "update the rotator with the database's CA certificate in --rotator-ca",
            Self::WrongHostName => {
                "set \"host\" in the secret to a name in the certificate, or reissue the certificate for that host. To \
                 skip this check, update the rotator with --tls-mode verify-ca and remove any stricter \
                 \"sslmode\" from the secret"
            }
            Self::ExpiredCertificate => "renew the certificate, or correct the node's clock",
            Self::Handshake => r#"check "port" in the secret, and that the database supports TLS 1.2 or 1.3"#,
            Self::Silent | Self::Unexpected => {
                r#"check that "host" and "port" in the secret belong to a database of this "engine""#
            }
        };
        Failure::new(format_args!("cannot connect to the database: {self}; {advice}"))
    }

    /// Describes a failed connection to a Lambda function or a gRPC service.
    pub(crate) fn for_endpoint(self, url: &http::Uri) -> Failure {
        let (cause, advice): (&dyn std::fmt::Display, _) = match self {
            Self::Forbidden => (
                &self,
                "add it to allow_hosts or allow_networks in [rotation] (link-local addresses, cloud metadata services \
                 and the cluster's own ports are never allowed)",
            ),
            Self::UntrustedCertificate => {
                (&self, "update the rotator with the server's CA certificate in --rotator-ca")
            }
            Self::WrongHostName => (&self, "update the rotator with a URL that matches the certificate"),
            Self::ExpiredCertificate => (&self, "renew the certificate, or correct the node's clock"),
            Self::NoTls | Self::Handshake => (&self, "check that the server uses TLS on that port"),
            Self::Refused | Self::TimedOut | Self::Silent | Self::Unreachable => {
                (&self, "check that it is running and that every node can reach it")
            }
            // A failed name lookup has no error kind.
            Self::Unexpected => (
                &"the host was not found, or the server sent no valid response",
                "check the URL and the rotator's own log",
            ),
        };
        Failure::new(format_args!("cannot reach the rotator at {url}: {cause}; {advice}"))
    }
}

/// Describes a failed connection to a database. If this crate aborted the connection with a [`Failure`], returns that.
pub(crate) fn connection_failure(error: &(dyn Error + 'static)) -> Failure {
    let explained = causes(error).find_map(|cause| cause.downcast_ref::<Failure>());
    explained.cloned().unwrap_or_else(|| Cause::of(error).for_database())
}

/// Describes a statement that got no valid response.
pub(crate) fn connection_lost(what: &str) -> Failure {
    Failure::new(format_args!(
        "{what}: the database closed the connection or sent an unexpected response; check its log and the network, \
         then retry"
    ))
}

/// Iterates over an error and its causes. `io::Error::source` would skip the error that it wraps.
fn causes<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    iter::successors(Some(error), |&error| match error.downcast_ref::<io::Error>() {
        Some(error) => error.get_ref().map(|inner| inner as &(dyn Error + 'static)),
        None => error.source(),
    })
}

#[cfg(test)]
mod tests {
    use rustls::pki_types::ServerName;

    use super::*;

    #[test]
    fn name_mismatch_error_omits_host_names() {
        let expected = ServerName::try_from("called.example").unwrap().to_owned();
        let wrong = CertificateError::NotValidForNameContext { expected, presented: vec!["found.example".to_owned()] };
        let error = io::Error::other(rustls::Error::InvalidCertificate(wrong));
        assert!(error.to_string().contains("called.example") && error.to_string().contains("found.example"));
        let message = connection_failure(&error).message;
        assert!(message.contains("different host name") && !message.contains(".example"), "{message}");
    }

    #[test]
    fn causes_are_found_by_type_and_not_by_text() {
        let refused = FetchError::Connection(io::ErrorKind::ConnectionRefused.into());
        assert_eq!(Cause::of(&refused), Cause::Refused);
        assert_eq!(Cause::of(&io::Error::other(Cause::NoTls)), Cause::NoTls);
        assert_eq!(Cause::of(&io::Error::other("invalid peer certificate")), Cause::Unexpected);
    }
}
