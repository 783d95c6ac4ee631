//! E-mails, by the one server that the operator names.

use ::monitoring::for_people;
use lettre::message::Mailbox;
use lettre::message::header::ContentType;
use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::client::{Certificate, CertificateStore, Tls, TlsParameters};
use lettre::{Address, AsyncSmtpTransport, AsyncTransport, Message, Tokio1Executor};
use state::{Notice, Topic};
use types::Plaintext;

use super::receivers::SEND_TIMEOUT;

/// A server of SMTP.
#[derive(Debug)]
pub struct MailServer {
    /// Name or address of the host.
    pub host: String,
    /// The port.
    pub port: u16,
    /// The encryption of the connection.
    pub tls: MailTls,
    /// Authorities of the server in PEM; `None` for those of the system.
    pub authorities: Option<String>,
    /// User and password.
    pub login: Option<(String, Plaintext)>,
    /// Address of the sender.
    pub from: String,
    /// Domains that e-mails may go to.
    pub domains: Vec<String>,
}

/// Ways of encrypting a connection to a server of SMTP.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MailTls {
    /// The server must offer STARTTLS.
    #[default]
    StartTls,
    /// TLS from the first byte.
    Tls,
    /// No encryption, for a relay on the same machine.
    None,
}

pub(super) struct Mailer {
    transport: AsyncSmtpTransport<Tokio1Executor>,
    from: Address,
    domains: Vec<String>,
}

impl Mailer {
    pub(super) fn new(server: MailServer) -> Result<Self, String> {
        let MailServer { host, port, tls, authorities, login, from, domains } = server;
        // The parser's error can quote the file, which may also hold a private key.
        let authorities = authorities.map(|pem| Certificate::from_pem(pem.as_bytes())).transpose();
        let authorities = authorities.map_err(|_| "ca: the file is not PEM")?;
        let parameters = || {
            let mut builder = TlsParameters::builder(host.clone());
            if let Some(authorities) = authorities {
                builder = builder.certificate_store(CertificateStore::None).add_root_certificate(authorities);
            }
            builder.build()
        };
        let tls = match tls {
            MailTls::StartTls => parameters().map(Tls::Required),
            MailTls::Tls => parameters().map(Tls::Wrapper),
            MailTls::None => Ok(Tls::None),
        };
        let tls = tls.map_err(|error| format!("ca: {error}"))?;
        let mut builder = AsyncSmtpTransport::<Tokio1Executor>::builder_dangerous(host).port(port).tls(tls);
        if let Some((user, password)) = login {
            let password = String::from_utf8_lossy(password.expose_secret()).into_owned();
            builder = builder.credentials(Credentials::new(user, password));
        }
        let from = from.parse().map_err(|_| "from: an address such as conclave@example.com")?;
        Ok(Self { transport: builder.build(), from, domains })
    }

    pub(super) fn allows(&self, to: &Address) -> bool {
        // Old relays take such a local part for a route to another domain.
        let is_route = to.user().contains(['%', '!', '@']);
        !is_route && self.domains.iter().any(|domain| domain.eq_ignore_ascii_case(to.domain()))
    }

    pub(super) fn compose(&self, to: Address, topic: &Topic, notice: &Notice) -> Result<Message, String> {
        let (text, shown) = (&notice.text, &topic.terms.display_name);
        let message = Message::builder()
            .from(Mailbox::new((!shown.is_empty()).then(|| shown.to_string()), self.from.clone()))
            .to(to.into())
            .subject(text.subject.as_deref().unwrap_or("Conclave notification"))
            // Mail programs show a message that comes twice once.
            .message_id(Some(format!("<{}@{}>", text.id, self.from.domain())))
            .header(ContentType::TEXT_PLAIN)
            .body(for_people(&text.message).unwrap_or_else(|| text.message.to_string()));
        message.map_err(|error| error.to_string())
    }

    pub(super) async fn send(&self, message: Message) -> Result<(), String> {
        match tokio::time::timeout(SEND_TIMEOUT, self.transport.send(message)).await {
            Ok(Ok(_)) => Ok(()),
            // The words of a server may repeat the address.
            Ok(Err(error)) => {
                Err(error.status().map_or_else(|| error.to_string(), |code| format!("the mail server answered {code}")))
            }
            Err(_) => Err("the mail server has not answered in time".to_owned()),
        }
    }
}
