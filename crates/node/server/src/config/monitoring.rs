//! The `[notify]` and `[usage]` configuration sections.

use anyhow::{Context, anyhow, ensure};
use serde::{Deserialize, Serialize};
use service::{Destinations, MailServer, MailTls, NotifySettings, Prices, TrialKind};
use types::{Decimal, Plaintext};

use super::{Material, host_and_port};

/// The minimum length of the webhook signing key.
const MIN_SIGNING_KEY_BYTES: usize = 16;

/// The destinations to which [alarms and topics](guides/alarms.md) may deliver messages. Without this section, nothing
/// is delivered.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Notify {
    /// [Egress allow list](reference/configuration.md#egress-allow-lists) of networks, such as `10.1.0.0/16`, for
    /// webhooks.
    allow_networks: Option<Vec<String>>,
    /// [Egress allow list](reference/configuration.md#egress-allow-lists) of host names, such as `*.corp.example.com`,
    /// for webhooks.
    allow_hosts: Option<Vec<String>>,
    /// Allow webhooks on this machine, provided that they are in the allow lists. Default: `false`.
    allow_loopback: bool,
    /// CAs used to verify the certificates of webhook servers. Default: the system's CAs.
    pub(super) ca: Option<Material>,
    /// File with mode 0600 that holds a key of at least 16 bytes for signing webhook messages.
    pub(super) signing_key_file: Option<Material>,
    pub(super) smtp: Option<Smtp>,
}

/// The mail server for notifications.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Smtp {
    /// The mail server's `host:port`.
    address: String,
    /// Sender address.
    from: String,
    /// Recipient domains, without wildcards.
    allow_domains: Vec<String>,
    /// `"starttls"`, `"tls"` or `"none"`. Default: `"starttls"`.
    #[serde(default)]
    tls: MailTls,
    /// CAs used to verify the server's certificate. Default: the system's CAs.
    #[serde(default)]
    pub(super) ca: Option<Material>,
    /// The user to authenticate as, which requires TLS.
    #[serde(default)]
    username: Option<String>,
    /// File with mode 0600 that holds the user's password.
    #[serde(default)]
    pub(super) password_file: Option<Material>,
    /// Name in the EHLO greeting. Default: the host name if fully qualified, otherwise the domain of `from`.
    #[serde(default)]
    ehlo_name: Option<String>,
}

impl Notify {
    /// Loads the referenced files and returns the notification settings.
    ///
    /// # Errors
    /// Fails if a file is unreadable, or if other users can read a secret file.
    pub(crate) fn settings(&self) -> anyhow::Result<NotifySettings> {
        let signing_key = self.signing_key_file.as_ref().map(read_private_file).transpose()?;
        let is_long = |key: &Plaintext| key.expose_secret().len() >= MIN_SIGNING_KEY_BYTES;
        ensure!(
            signing_key.iter().all(is_long),
            "signing_key_file: the key must be at least {MIN_SIGNING_KEY_BYTES} bytes long"
        );
        Ok(NotifySettings {
            webhooks: self.webhooks()?,
            allow_loopback: self.allow_loopback,
            authorities: self.ca.as_ref().map(Material::read_certificates).transpose()?,
            signing_key,
            mail: self.smtp.as_ref().map(Smtp::server).transpose()?,
        })
    }

    fn webhooks(&self) -> anyhow::Result<Option<Destinations>> {
        let networks = self.allow_networks.as_deref();
        let hosts = self.allow_hosts.as_deref();
        let listed = networks.or(hosts).map(|_| Destinations::parse(networks, hosts));
        listed.transpose().map_err(|reason| anyhow!("[notify]: {reason}"))
    }

    pub(super) fn check(&self) -> anyhow::Result<()> {
        self.webhooks()?;
        let Some(smtp) = &self.smtp else { return Ok(()) };
        smtp.endpoint()?;
        ensure!(!smtp.allow_domains.is_empty(), "[notify.smtp] allow_domains: at least one domain is required");
        ensure!(
            smtp.username.is_some() == smtp.password_file.is_some(),
            "[notify.smtp]: set both username and password_file, or neither"
        );
        ensure!(
            smtp.username.is_none() || smtp.tls != MailTls::None,
            "[notify.smtp]: a password cannot be used with tls = \"none\""
        );
        Ok(())
    }
}

impl Smtp {
    fn endpoint(&self) -> anyhow::Result<(String, u16)> {
        host_and_port(&self.address).context("[notify.smtp] address must be host:port")
    }

    fn server(&self) -> anyhow::Result<MailServer> {
        let (host, port) = self.endpoint()?;
        Ok(MailServer {
            host,
            port,
            tls: self.tls,
            authorities: self.ca.as_ref().map(Material::read_certificates).transpose()?,
            login: self.username.clone().zip(self.password_file.as_ref().map(read_private_file).transpose()?),
            from: self.from.clone(),
            domains: self.allow_domains.clone(),
            ehlo_name: self.ehlo_name.clone(),
        })
    }
}

/// Reads a file that must be private, and trims surrounding whitespace.
fn read_private_file(file: &Material) -> anyhow::Result<Plaintext> {
    Ok(Plaintext::copy_from(file.read_private()?.trim().as_bytes()))
}

/// The prices in [usage reports](reference/alarms.md#usage-reports).
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Usage {
    /// Three-letter currency code for `conclave usage report`. Default: `"USD"`.
    currency: String,
    /// Monthly price of a secret. Default: 0.40.
    price_per_secret_month: f64,
    /// Price of 10,000 API calls. Default: 0.05.
    price_per_10000_calls: f64,
    /// Free 30-day trial: `"per-secret"`, `"per-account"` or `"none"`. Default: `"per-secret"`.
    trial: Trial,
    /// If false, this node's requests are not counted for usage, CloudWatch metrics or alarms. The skipped requests are
    /// counted when you set it to true again. Default: `true`.
    pub(crate) count_requests: bool,
}

#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Trial {
    PerSecret,
    PerAccount,
    None,
}

impl Default for Usage {
    fn default() -> Self {
        let price_per_secret_month = 0.40;
        let price_per_10000_calls = 0.05;
        Self {
            currency: "USD".to_owned(),
            price_per_secret_month,
            price_per_10000_calls,
            trial: Trial::PerSecret,
            count_requests: true,
        }
    }
}

impl Usage {
    /// Validates the prices and the currency. The error names the invalid key.
    pub(crate) fn prices(&self) -> anyhow::Result<Prices> {
        let price = |key: &str, price: f64| {
            let parsed = Decimal::parse(&price.to_string()).filter(|_| (0.0..=1e6).contains(&price));
            parsed.with_context(|| format!("[usage] {key}: must be 0 to 1000000"))
        };
        let is_code = self.currency.len() == 3 && self.currency.bytes().all(|byte| byte.is_ascii_uppercase());
        ensure!(is_code, "[usage] currency: must be three capital letters, such as USD");
        Ok(Prices {
            currency: self.currency.clone(),
            secret_month: price("price_per_secret_month", self.price_per_secret_month)?,
            ten_thousand_calls: price("price_per_10000_calls", self.price_per_10000_calls)?,
            trial: match self.trial {
                Trial::PerSecret => TrialKind::PerSecret,
                Trial::PerAccount => TrialKind::PerAccount,
                Trial::None => TrialKind::None,
            },
        })
    }
}
