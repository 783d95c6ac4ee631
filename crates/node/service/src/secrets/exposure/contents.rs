//! A decrypted version, prepared for comparison.

use diff::{Fragments, Part};
use state::{Secret, Version};

use crate::pipeline::RequestContext;
use crate::pipeline::encryption::SecretValue;
use crate::secrets::encryption;

pub(super) const PASSWORD: &str = "password";
/// The fields of a database secret that say where and how to log in. No rotation replaces them, and none is a secret.
pub(crate) const CONNECTION_FIELDS: [&str; 11] = [
    "dbClusterIdentifier",
    "dbInstanceIdentifier",
    "dbname",
    "engine",
    "host",
    "masterarn",
    "port",
    "ssl",
    "sslmode",
    "testquery",
    "username",
];
/// Cost of decrypting and splitting a value.
const STEPS_PER_VALUE: u64 = 1 << 13;
const STEPS_PER_BYTE: u64 = 64;

pub(super) struct Contents {
    value: SecretValue,
    pub(super) fragments: Fragments,
    pub(super) login: Option<Login>,
}

pub(super) struct Login {
    pub(super) user: Part,
    pub(super) password: Part,
    pub(super) is_alternating: bool,
}

impl Contents {
    /// Returns `None` if the version's key is unusable.
    pub(super) fn open(secret: &Secret, version: &Version, ctx: &RequestContext<'_>) -> Option<Self> {
        let value = encryption::open_for_comparison(secret, version, ctx).ok()??;
        let bytes = value.plaintext().expose_secret();
        ctx.work.steps.take(STEPS_PER_VALUE + STEPS_PER_BYTE * bytes.len() as u64);
        let text = str::from_utf8(bytes).unwrap_or_default();
        let login = Login::parse(text);
        let fragments = Fragments::of(text, if login.is_some() { &CONNECTION_FIELDS } else { &[] });
        Some(Self { value, fragments, login })
    }

    pub(super) fn is_identical_to(&self, other: &Self) -> bool {
        self.value.plaintext().expose_secret() == other.value.plaintext().expose_secret()
    }
}

impl Login {
    fn parse(text: &str) -> Option<Self> {
        let fields = diff::json_fields(text)?;
        let field = |name: &str| {
            let (_, value) = fields.iter().rfind(|(key, _)| key == name)?;
            (!value.is_empty()).then(|| value.clone())
        };
        // Redis needs a master, but one user has both passwords.
        let is_redis = field("engine")
            .is_some_and(|engine| ["redis", "valkey"].map(|it| Part::new(it.to_owned())).contains(&engine));
        Some(Self {
            user: field("username")?,
            password: field(PASSWORD)?,
            is_alternating: field("masterarn").is_some() && !is_redis,
        })
    }
}
