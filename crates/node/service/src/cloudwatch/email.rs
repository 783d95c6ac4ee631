//! Email delivery through the SMTP server that the operator configures.

use std::net::IpAddr;
use std::time::{Duration, UNIX_EPOCH};

use ::cloudwatch::email_text;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use lettre::message::header::{ContentTransferEncoding, ContentType, HeaderName, HeaderValue};
use lettre::message::{Mailbox, SinglePart};
use lettre::transport::smtp::Error as SmtpError;
use lettre::transport::smtp::authentication::{Credentials, DEFAULT_MECHANISMS};
use lettre::transport::smtp::client::AsyncSmtpConnection;
use lettre::transport::smtp::extension::ClientId;
use lettre::{Address, Message};
use net::Trust;
use state::Notice;
use types::Plaintext;

use super::receivers::{Failure, SEND_TIMEOUT};
use super::smtp_connection::{ConnectError, Relay};

/// Bytes of text per encoded word, chosen to keep lines within RFC 2047's limit of 76 characters.
const ENCODED_WORD_BYTES: usize = 39;

/// SMTP server settings.
#[derive(Debug)]
pub struct MailServer {
    /// Host name or IP address.
    pub host: String,
    pub port: u16,
    pub tls: MailTls,
    /// CA certificates for the server, in PEM format. `None` uses the system trust store.
    pub authorities: Option<String>,
    /// User name and password.
    pub login: Option<(String, Plaintext)>,
    /// Sender address.
    pub from: String,
    /// Allowed recipient domains.
    pub domains: Vec<String>,
    /// The name in the EHLO greeting. Defaults to the host name if it is fully qualified, else to the sender's domain.
    pub ehlo_name: Option<String>,
}

/// TLS mode of an SMTP connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum MailTls {
    /// The server must offer STARTTLS.
    #[default]
    StartTls,
    /// Implicit TLS.
    Tls,
    /// No encryption, for a relay on the same machine.
    None,
}

pub(super) struct Mailer {
    relay: Relay,
    credentials: Option<Credentials>,
    from: Address,
    domains: Vec<String>,
}

impl Mailer {
    pub(super) fn new(server: MailServer) -> Result<Self, String> {
        let MailServer { host, port, tls, authorities, login, from, domains, ehlo_name } = server;
        // The parser's error can quote the file, which may also hold a private key.
        if authorities.as_deref().is_some_and(|pem| Trust::Authorities(pem).client_config(None).is_err()) {
            return Err("ca: the file does not contain valid certificates in PEM format".to_owned());
        }
        let credentials = login.map(|(user, password)| {
            Credentials::new(user, String::from_utf8_lossy(password.expose_secret()).into_owned())
        });
        let from: Address = from.parse().map_err(|_| "from: expected an email address such as conclave@example.com")?;
        let ehlo_name = match ehlo_name {
            Some(name) => client_id(&name).ok_or("ehlo_name: expected a host name or an IP address")?,
            None => default_client_id(platform::net::host_name().as_deref(), &from),
        };
        Ok(Self { relay: Relay { host, port, tls, authorities, ehlo_name }, credentials, from, domains })
    }

    pub(super) fn allows(&self, to: &Address) -> bool {
        // Old relays interpret such a local part as a route to another domain.
        let is_route = to.user().contains(['%', '!', '@']);
        !is_route && self.domains.iter().any(|domain| domain.eq_ignore_ascii_case(to.domain()))
    }

    pub(super) fn compose(&self, to: Address, sender_name: &str, notice: &Notice) -> Result<Message, Failure> {
        let text = &notice.text;
        let sender_name = sender_name.trim();
        let automatic = HeaderValue::new(HeaderName::new_from_ascii_str("Auto-Submitted"), "auto-generated".to_owned());
        let message = Message::builder()
            .from(Mailbox::new((!sender_name.is_empty()).then(|| sender_name.to_owned()), self.from.clone()))
            .to(to.into())
            .raw_header(subject(text.subject.as_deref().unwrap_or("Conclave notification")))
            // A retry has the same date and ID, so mail clients can drop the duplicate.
            .date(UNIX_EPOCH + Duration::from_millis(notice.at.as_millis()))
            .message_id(Some(format!("<{}@{}>", text.id, self.from.domain())))
            .raw_header(automatic)
            .singlepart(body(email_text(&text.message).unwrap_or_else(|| text.message.to_string())));
        message.map_err(|error| Failure::permanent(format!("the e-mail cannot be composed: {error}")))
    }

    pub(super) async fn send(&self, message: Message) -> Result<(), Failure> {
        let sent = tokio::time::timeout(SEND_TIMEOUT, Box::pin(self.deliver(message))).await;
        sent.map_err(|_| Failure::transient("the mail server timed out"))?
    }

    async fn deliver(&self, message: Message) -> Result<(), Failure> {
        let stream = self.relay.connect().await?;
        let mut connection = AsyncSmtpConnection::connect_with_transport(stream, &self.relay.ehlo_name).await?;
        if let Some(credentials) = &self.credentials {
            connection.auth(DEFAULT_MECHANISMS, credentials).await?;
        }
        connection.send(message.envelope(), &message.formatted()).await?;
        // This sends QUIT. The server has accepted the message, so a failure no longer matters.
        connection.abort().await;
        Ok(())
    }
}

impl From<ConnectError> for Failure {
    fn from(error: ConnectError) -> Self {
        match error {
            // Omit the server's message, since it may contain the recipient's address.
            ConnectError::Reply(code) => {
                Self { is_permanent: code / 100 == 5, ..Self::transient(format!("the mail server responded {code}")) }
            }
            ConnectError::Io(error) => {
                Self { detail: Some(error.to_string()), ..Self::transient("the SMTP connection failed") }
            }
        }
    }
}

impl From<SmtpError> for Failure {
    fn from(error: SmtpError) -> Self {
        match error.status() {
            Some(code) => ConnectError::Reply(code.into()).into(),
            None => ConnectError::Io(std::io::Error::other(error)).into(),
        }
    }
}

/// Parses a domain or an address literal (RFC 5321, section 4.1.2).
fn client_id(name: &str) -> Option<ClientId> {
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
            && label.trim_matches('-') == label
    };
    match name.trim_matches(['[', ']']).parse() {
        Ok(IpAddr::V4(address)) => Some(ClientId::Ipv4(address)),
        Ok(IpAddr::V6(address)) => Some(ClientId::Ipv6(address)),
        Err(_) => (name.len() <= 253 && name.split('.').all(is_label)).then(|| ClientId::Domain(name.to_owned())),
    }
}

/// Chooses a fully qualified name, since relays reject greetings that use a local name.
fn default_client_id(host_name: Option<&str>, from: &Address) -> ClientId {
    let is_qualified = |name: &&str| name.contains('.') && !name.ends_with(".localdomain") && !name.ends_with(".local");
    let qualified = host_name.map(str::trim).filter(is_qualified).and_then(client_id);
    qualified.or_else(|| client_id(from.domain())).unwrap_or_default()
}

/// Encodes a subject. Text that already looks like an encoded word is encoded too; otherwise the mail client would
/// decode it.
fn subject(text: &str) -> HeaderValue {
    let name = HeaderName::new_from_ascii_str("Subject");
    if text.is_ascii() && !text.contains("=?") {
        return HeaderValue::new(name, text.to_owned());
    }
    let mut words = Vec::new();
    let mut rest = text;
    while !rest.is_empty() {
        let (chunk, tail) = rest.split_at(rest.floor_char_boundary(ENCODED_WORD_BYTES));
        words.push(format!("=?utf-8?b?{}?=", STANDARD.encode(chunk)));
        rest = tail;
    }
    HeaderValue::dangerous_new_pre_encoded(name, text.to_owned(), words.join("\r\n "))
}

fn body(text: String) -> SinglePart {
    let part = SinglePart::builder().header(ContentType::TEXT_PLAIN);
    // lettre would use the 7bit encoding, which allows neither NUL nor a bare CR (RFC 2045, section 2.7).
    if text.contains(['\0', '\r']) { part.header(ContentTransferEncoding::Base64).body(text) } else { part.body(text) }
}

#[cfg(test)]
mod tests {
    use state::NoticeText;
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;
    use types::{AccountId, Namespace, Region, Timestamp};

    use super::*;

    fn mailer(port: u16, ehlo_name: &str) -> Result<Mailer, String> {
        Mailer::new(MailServer {
            host: "127.0.0.1".to_owned(),
            port,
            tls: MailTls::None,
            authorities: None,
            login: None,
            from: "conclave@example.com".to_owned(),
            domains: vec!["example.com".to_owned()],
            ehlo_name: Some(ehlo_name.to_owned()),
        })
    }

    fn message(subject: &str, body: &str) -> Message {
        let account = AccountId::from_number(123_456_789_012).unwrap();
        let notice = Notice {
            uid: 1,
            home: Namespace { account, region: Region::parse("us-east-1").unwrap() },
            topic: "security".into(),
            text: NoticeText {
                id: "id".into(),
                subject: Some(subject.into()),
                message: body.into(),
                attributes: vec![],
            },
            at: Timestamp::from_millis(86_400_000),
            waiting: Vec::new(),
        };
        mailer(25, "node").unwrap().compose("ann@example.com".parse().unwrap(), "", &notice).unwrap()
    }

    #[test]
    fn message_has_the_required_headers() {
        let text = String::from_utf8(message("News", "Schlüssel").formatted()).unwrap();
        for header in [
            "MIME-Version: 1.0",
            "Message-ID: <id@example.com>",
            "Date: Fri, 02 Jan 1970 00:00:00 +0000",
            "Auto-Submitted: auto-generated",
            "Content-Type: text/plain; charset=utf-8",
        ] {
            assert!(text.lines().take_while(|line| !line.is_empty()).any(|line| line == header), "{header}: {text}");
        }
        assert!(text.is_ascii() && !message("News", "a\0b").formatted().contains(&0));
    }

    #[test]
    fn subject_survives_decoding() {
        for subject in ["=?utf-8?q?OK?= ".repeat(6), "ä  界 ".repeat(20)] {
            let text = String::from_utf8(message(&subject, "body").formatted()).unwrap();
            assert!(text.lines().all(|line| line.len() <= 76), "{text}");
            let words = text.split("=?utf-8?b?").skip(1).map(|rest| rest.split_once("?=").unwrap().0);
            let decoded: String =
                words.map(|word| String::from_utf8(STANDARD.decode(word).unwrap()).unwrap()).collect();
            assert_eq!(decoded, subject);
        }
    }

    #[test]
    fn greeting_is_a_qualified_name() {
        let from = "conclave@example.com".parse().unwrap();
        let greeting = |host_name| default_client_id(host_name, &from).to_string();
        assert_eq!(greeting(Some("node1.example.com\n")), "node1.example.com");
        assert_eq!([None, Some("node1"), Some("localhost.localdomain")].map(greeting), ["example.com"; 3]);
        assert!(["", "a b", "a\r\nRSET", "a..b"].iter().all(|name| mailer(25, name).is_err()));
    }

    #[tokio::test]
    async fn only_5xx_replies_are_permanent() {
        for (reply, is_permanent) in [("550 no such user\r\n", true), ("451 try again\r\n", false)] {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let mailer = mailer(listener.local_addr().unwrap().port(), "node1.example.com").unwrap();
            let server = async {
                let mut socket = BufReader::new(listener.accept().await.unwrap().0);
                let mut commands = String::new();
                for response in ["220 ready\r\n", "250 hello\r\n", "250 ok\r\n", reply] {
                    socket.write_all(response.as_bytes()).await.unwrap();
                    socket.read_line(&mut commands).await.unwrap();
                }
                commands
            };
            let (commands, sent) = tokio::join!(server, Box::pin(mailer.send(message("News", "body"))));
            assert!(commands.starts_with("EHLO node1.example.com\r\n"), "{commands}");
            assert_eq!(sent.unwrap_err().is_permanent, is_permanent);
        }
    }
}
