//! Session token claims and their binary encoding. The encryption barrier authenticates claims before they are decoded,
//! so claims that fail to decode were written by a different release.

use std::sync::Arc;

use state::{BuiltInPolicy, Parent, PolicyRef};
use types::{AccessKeyId, AccountId, IdentityKind, Plaintext, SessionName, Tag, Timestamp, UniqueId};
use zeroize::Zeroizing;

use super::Ancestors;

/// The first byte of claims without ancestors.
const VERSION: u8 = 1;
/// The first byte of claims with ancestors. The format is the same.
const VERSION_WITH_ANCESTORS: u8 = 2;
/// The keys of the tags in which [`Claims::source`] is encoded. No real tag contains a NUL character.
const SOURCE_KEYS: [&str; 4] = ["\0provider", "\0issuer", "\0subject", "\0audience"];
/// The key of the tags in which [`Claims::credentials`] are encoded. Release 0.7.0 takes them for session tags.
const CREDENTIAL_KEY: &str = "\0from";

/// The owner of a session's credentials.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Holder {
    /// The account's root user.
    Root,
    /// A user. The session has the user's existing permissions.
    User(UniqueId),
    Role {
        role: UniqueId,
        session: SessionName,
    },
}

/// The identity provider and the subject behind a session.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Federation {
    /// The ARN of the provider.
    pub(crate) provider: Arc<str>,
    /// The issuer URL without its scheme.
    pub(crate) issuer: Arc<str>,
    /// The subject that the provider asserts.
    pub(crate) subject: Arc<str>,
    /// The audience of the provider's token.
    pub(crate) audience: Arc<str>,
}

/// A session's claims. They are fixed when the session is issued, whereas the holder's permissions can change.
pub(crate) struct Claims {
    pub(crate) access_key: AccessKeyId,
    pub(crate) secret: Plaintext,
    pub(crate) account: AccountId,
    pub(crate) holder: Holder,
    /// The log index of the state when the session was issued.
    pub(crate) begun_on: u64,
    pub(crate) begun: Timestamp,
    pub(crate) expires: Timestamp,
    /// When the caller last presented an MFA code.
    pub(crate) mfa: Option<Timestamp>,
    /// The URI in the client certificate that was used to obtain the session. Over gRPC, the token is accepted without
    /// a signature, but only together with that certificate.
    pub(crate) certificate: Option<Arc<str>>,
    pub(crate) source_identity: Option<Arc<str>>,
    /// Keys are unique, ignoring case.
    pub(crate) tags: Vec<Tag>,
    /// Keys of the tags that chained sessions inherit.
    pub(crate) transitive: Vec<Arc<str>>,
    /// The inline session policy.
    pub(crate) policy: Option<Arc<str>>,
    /// The managed session policies.
    pub(crate) policies: Vec<PolicyRef>,
    pub(crate) federation: Option<Federation>,
    /// The federated subject whose session assumed this role, directly or through other roles. Unlike `federation`, it
    /// is not visible to policies.
    pub(crate) source: Option<Federation>,
    pub(crate) ancestors: Ancestors,
    /// The access key and the MFA devices that were presented to STS for this session or one of its ancestors.
    pub(crate) credentials: Vec<Parent>,
}

impl Federation {
    const fn fields(&self) -> [&Arc<str>; 4] {
        [&self.provider, &self.issuer, &self.subject, &self.audience]
    }

    /// Removes the tags that encode [`Claims::source`] from the end of `tags`.
    fn take_from(tags: &mut Vec<Tag>) -> Option<Self> {
        let last = tags.last_chunk::<4>().filter(|last| last.iter().map(|tag| &*tag.key).eq(SOURCE_KEYS))?;
        let [provider, issuer, subject, audience] = last.each_ref().map(|tag| tag.value.clone());
        tags.truncate(tags.len() - SOURCE_KEYS.len());
        Some(Self { provider, issuer, subject, audience })
    }
}

impl Claims {
    /// Returns the federated subject that started this session or one of its ancestors.
    pub(crate) fn subject(&self) -> Option<&Federation> {
        self.federation.as_ref().or(self.source.as_ref())
    }

    /// Returns the ancestors, followed by the session's own user or role.
    pub(crate) fn identities(&self) -> impl Iterator<Item = (AccountId, UniqueId)> {
        let holder = match self.holder {
            Holder::User(id) | Holder::Role { role: id, .. } => Some((self.account, id)),
            Holder::Root => None,
        };
        self.ancestors.iter().chain(holder)
    }

    const fn version(&self) -> u8 {
        if self.ancestors.is_empty() { VERSION } else { VERSION_WITH_ANCESTORS }
    }

    pub(crate) fn encode(&self) -> Zeroizing<Vec<u8>> {
        let mut out = Writer(Zeroizing::new(Vec::with_capacity(1_024)));
        out.bytes(&[self.version()]);
        out.text(self.access_key.as_str());
        out.prefixed(self.secret.expose_secret());
        out.number(self.account.number());
        match &self.holder {
            Holder::Root => out.bytes(&[0]),
            Holder::User(id) => {
                out.bytes(&[1]);
                out.text(id.as_str());
            }
            Holder::Role { role, session } => {
                out.bytes(&[2]);
                out.text(role.as_str());
                out.text(session.as_str());
            }
        }
        out.number(self.begun_on);
        out.number(self.begun.as_millis());
        out.number(self.expires.as_millis());
        out.option(self.mfa.as_ref(), |out, at| out.number(at.as_millis()));
        out.option(self.certificate.as_ref(), |out, uri| out.text(uri));
        out.option(self.source_identity.as_ref(), |out, identity| out.text(identity));
        let ancestors = self.ancestors.to_tag();
        let to_tag = |parent: &Parent| Tag { key: CREDENTIAL_KEY.into(), value: parent.encode().into() };
        let credentials: Vec<_> = self.credentials.iter().map(to_tag).collect();
        let source = self.source.iter().flat_map(|source| SOURCE_KEYS.into_iter().zip(source.fields()));
        let tags = self.tags.iter().chain(&credentials).chain(&ancestors);
        let tags: Vec<_> = tags.map(|tag| (&*tag.key, &tag.value)).chain(source).collect();
        out.list(&tags, |out, (key, value)| {
            out.text(key);
            out.text(value);
        });
        out.list(&self.transitive, |out, key| out.text(key));
        out.option(self.policy.as_ref(), |out, policy| out.text(policy));
        out.list(&self.policies, |out, policy| match policy {
            PolicyRef::Customer(id) => out.text(id.as_str()),
            PolicyRef::BuiltIn(policy) => out.text(policy.name()),
        });
        out.option(self.federation.as_ref(), |out, federation| {
            federation.fields().into_iter().for_each(|text| out.text(text));
        });
        out.0
    }

    /// Decodes the output of [`Self::encode`]. Returns `None` for anything else.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut read = Reader(bytes);
        let [version] = read.array()?;
        let mut claims = Self {
            access_key: AccessKeyId::parse(read.text()?)?,
            secret: Plaintext::copy_from(read.prefixed()?),
            account: AccountId::from_number(read.number()?)?,
            holder: match read.array()? {
                [0] => Holder::Root,
                [1] => Holder::User(read.id(IdentityKind::User)?),
                [2] => {
                    Holder::Role { role: read.id(IdentityKind::Role)?, session: SessionName::parse(read.text()?).ok()? }
                }
                _ => return None,
            },
            begun_on: read.number()?,
            begun: Timestamp::from_millis(read.number()?),
            expires: Timestamp::from_millis(read.number()?),
            mfa: read.option(|read| read.number().map(Timestamp::from_millis))?,
            certificate: read.option(Reader::shared)?,
            source_identity: read.option(Reader::shared)?,
            tags: read.list(|read| Some(Tag { key: read.shared()?, value: read.shared()? }))?,
            transitive: read.list(Reader::shared)?,
            policy: read.option(Reader::shared)?,
            policies: read.list(|read| {
                let name = read.text()?;
                let built_in = BuiltInPolicy::named(name).map(PolicyRef::BuiltIn);
                let customer = || UniqueId::parse(name).filter(|id| id.kind() == IdentityKind::Policy);
                built_in.or_else(|| customer().map(PolicyRef::Customer))
            })?,
            federation: read.option(|read| {
                Some(Federation {
                    provider: read.shared()?,
                    issuer: read.shared()?,
                    subject: read.shared()?,
                    audience: read.shared()?,
                })
            })?,
            source: None,
            ancestors: Ancestors::default(),
            credentials: Vec::new(),
        };
        claims.source = Federation::take_from(&mut claims.tags);
        claims.ancestors = Ancestors::take_from(&mut claims.tags)?;
        while let Some(tag) = claims.tags.pop_if(|tag| *tag.key == *CREDENTIAL_KEY) {
            let parent = Parent::decode(&tag.value).filter(|parent| parent.encode() == *tag.value)?;
            claims.credentials.insert(0, parent);
        }
        (read.0.is_empty() && version == claims.version()).then_some(claims)
    }
}

/// Encodes numbers as little-endian, and strings and lists with a length prefix.
struct Writer(Zeroizing<Vec<u8>>);

impl Writer {
    /// Appends bytes, zeroizing the old buffer on reallocation.
    fn bytes(&mut self, more: &[u8]) {
        let needed = self.0.len() + more.len();
        if needed > self.0.capacity() {
            let mut moved = Zeroizing::new(Vec::with_capacity(needed.max(2 * self.0.capacity())));
            moved.extend_from_slice(&self.0);
            self.0 = moved;
        }
        self.0.extend_from_slice(more);
    }

    fn number(&mut self, number: u64) {
        self.bytes(&number.to_le_bytes());
    }

    fn length(&mut self, length: usize) {
        // Parsing has already limited every length to far less than `u16::MAX`.
        self.bytes(&u16::try_from(length).unwrap_or(u16::MAX).to_le_bytes());
    }

    fn prefixed(&mut self, bytes: &[u8]) {
        self.length(bytes.len());
        self.bytes(bytes);
    }

    fn text(&mut self, text: &str) {
        self.prefixed(text.as_bytes());
    }

    fn option<T>(&mut self, option: Option<&T>, write: impl FnOnce(&mut Self, &T)) {
        self.bytes(&[u8::from(option.is_some())]);
        if let Some(value) = option {
            write(self, value);
        }
    }

    fn list<T>(&mut self, list: &[T], mut write: impl FnMut(&mut Self, &T)) {
        self.length(list.len());
        for entry in list.iter() {
            write(self, entry);
        }
    }
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (array, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*array)
    }

    fn number(&mut self) -> Option<u64> {
        self.array().map(u64::from_le_bytes)
    }

    fn length(&mut self) -> Option<usize> {
        self.array().map(|length| usize::from(u16::from_le_bytes(length)))
    }

    fn prefixed(&mut self) -> Option<&'a [u8]> {
        let length = self.length()?;
        let (bytes, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(bytes)
    }

    fn text(&mut self) -> Option<&'a str> {
        str::from_utf8(self.prefixed()?).ok()
    }

    fn shared(&mut self) -> Option<Arc<str>> {
        self.text().map(Arc::from)
    }

    fn id(&mut self, kind: IdentityKind) -> Option<UniqueId> {
        UniqueId::parse(self.text()?).filter(|id| id.kind() == kind)
    }

    fn option<T>(&mut self, read: impl FnOnce(&mut Self) -> Option<T>) -> Option<Option<T>> {
        match self.array()? {
            [0] => Some(None),
            [1] => read(self).map(Some),
            _ => None,
        }
    }

    fn list<T>(&mut self, mut read: impl FnMut(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        // Every entry consumes input, so a bogus length fails quickly.
        (0..self.length()?).map(|_| read(self)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn claims() -> Claims {
        let ancestor = ("000000000042".parse().unwrap(), UniqueId::new(IdentityKind::User, [4; 17]));
        Claims {
            access_key: AccessKeyId::parse("ASIAEXAMPLEEXAMPLE00").unwrap(),
            secret: Plaintext::copy_from(b"a secret of forty characters, as all are"),
            account: "123456789012".parse().unwrap(),
            holder: Holder::Role {
                role: UniqueId::new(IdentityKind::Role, [1; 17]),
                session: SessionName::parse("web-1").unwrap(),
            },
            begun_on: 300,
            begun: Timestamp::from_millis(1_700_000_000_000),
            expires: Timestamp::from_millis(1_700_003_600_000),
            mfa: Some(Timestamp::from_millis(1_700_000_000_000)),
            certificate: Some("spiffe://example/web".into()),
            source_identity: Some("anna".into()),
            tags: vec![Tag { key: "team".into(), value: "ä".into() }, Tag { key: "empty".into(), value: "".into() }],
            transitive: vec!["team".into()],
            policy: Some(r#"{"Statement":[]}"#.into()),
            policies: vec![
                PolicyRef::Customer(UniqueId::new(IdentityKind::Policy, [2; 17])),
                PolicyRef::BuiltIn(BuiltInPolicy::ReadOnlyAccess),
            ],
            federation: Some(Federation {
                provider: "arn:aws:iam::123456789012:oidc-provider/idp.example".into(),
                issuer: "idp.example".into(),
                subject: "system:serviceaccount:a:b".into(),
                audience: "sts.amazonaws.com".into(),
            }),
            source: None,
            ancestors: Ancestors::default().with([ancestor].into_iter()).unwrap(),
            credentials: vec![
                Parent::AccessKey(AccessKeyId::parse("AKIAEXAMPLE").unwrap()),
                Parent::MfaDevice { serial: "phone".into(), enabled_at: Timestamp::from_millis(17) },
            ],
        }
    }

    #[test]
    fn claims_round_trip() {
        let full = claims();
        let bare = Claims {
            holder: Holder::Root,
            mfa: None,
            certificate: None,
            source_identity: None,
            tags: Vec::new(),
            transitive: Vec::new(),
            policy: None,
            policies: Vec::new(),
            federation: None,
            ..claims()
        };
        let user = Claims { holder: Holder::User(UniqueId::new(IdentityKind::User, [3; 17])), ..claims() };
        let chained = Claims { source: claims().federation, federation: None, ..claims() };
        for claims in [full, bare, user, chained] {
            let encoded = claims.encode();
            let decoded = Claims::decode(&encoded).unwrap();
            assert_eq!(decoded.secret.expose_secret(), claims.secret.expose_secret());
            assert!(decoded.holder == claims.holder && decoded.federation == claims.federation);
            assert!(decoded.source == claims.source && decoded.identities().eq(claims.identities()));
            assert_eq!((decoded.mfa, decoded.expires, &decoded.tags), (claims.mfa, claims.expires, &claims.tags));
            assert_eq!(decoded.credentials, claims.credentials);
            assert_eq!(decoded.encode(), encoded);
        }
    }

    /// Corrupted input must not panic, allocate excessively, or decode to claims that encode differently.
    #[test]
    fn corrupt_claims_are_never_misread() {
        let encoded = claims().encode();
        for length in 0..encoded.len() {
            assert!(Claims::decode(&encoded[..length]).is_none(), "cut at {length}");
        }
        assert!(Claims::decode(&[&encoded[..], &[0]].concat()).is_none());
        for bit in 0..encoded.len() * 8 {
            let mut damaged = encoded.to_vec();
            damaged[bit / 8] ^= 1 << (bit % 8);
            if let Some(read) = Claims::decode(&damaged) {
                assert_eq!(*read.encode(), damaged, "bit {bit}");
            }
        }
        for _ in 0..20_000 {
            let mut damaged = encoded.to_vec();
            for _ in 0..3 {
                let random: [u8; 4] = key_service::random();
                let at = usize::from(u16::from_le_bytes([random[0], random[1]])) % damaged.len();
                damaged[at] = random[2];
            }
            if let Some(read) = Claims::decode(&damaged) {
                assert_eq!(*read.encode(), damaged);
            }
        }
    }
}
