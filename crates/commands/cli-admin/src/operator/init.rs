//! `operator init`: generates the keys, certificates and bootstrap files of a new cluster.

use std::fmt;
use std::path::PathBuf;
use std::time::{SystemTime, UNIX_EPOCH};

use cli::operator_dir::{ClusterFile, OperatorDir};
use files::Access;
use key_service::pkcs11::Token;
use key_service::{
    Barrier, IdempotencyKey, KeyMaterial, Keyfile, Keyring, Passphrase, PassphraseCost, RootKeyProvider, SealedKind,
    Shamir, Share, Unsealed,
};
use net::ClientIdentity;
use net::pki::CertificateAuthority;
use serde::Serialize;
use state::{Authority, AuthorityRole, Bootstrap, Command, Level, NewAuthority, Proposal, SetAuthorities};
use storage::codec::encode_proposal;
use types::bootstrap::{AUTHORITIES_FILE, AUTHORITIES_NAME};
use types::{AccessKeyId, AccountId, ClusterId, KeyId, Principal, ProposalId, Region, Timestamp};
use zeroize::Zeroizing;

use super::StagedDir;
use super::authorities::NODE_CA;
use super::issue_node::IssuedToken;

/// The characters that AWS uses in access key IDs.
const KEY_ID_ALPHABET: &[u8; 32] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
/// Exactly 64 characters, so that a random byte selects one without modulo bias.
const SECRET_ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

/// The root access key.
pub(crate) struct Credentials {
    pub(crate) access_key_id: AccessKeyId,
    pub(crate) secret_access_key: Zeroizing<String>,
}

impl Credentials {
    /// Generates a key in AWS's format: an ID of `AKIA` plus 16 characters, and a 40-character secret.
    pub(crate) fn generate() -> Self {
        let pick = |alphabet: &[u8], byte: u8| char::from(alphabet[usize::from(byte) % alphabet.len()]);
        let id: String = key_service::random::<16>().iter().map(|byte| pick(KEY_ID_ALPHABET, *byte)).collect();
        let secret = Zeroizing::new(key_service::random::<40>());
        Self {
            access_key_id: AccessKeyId::parse(&format!("AKIA{id}"))
                .expect("20 alphanumeric characters are a valid access key ID"),
            secret_access_key: Zeroizing::new(secret.iter().map(|byte| pick(SECRET_ALPHABET, *byte)).collect()),
        }
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").field("access_key_id", &self.access_key_id).finish_non_exhaustive()
    }
}

#[derive(Debug)]
pub(crate) struct InitOptions {
    pub(crate) account: AccountId,
    /// The regions that the cluster serves; never empty.
    pub(crate) regions: Vec<Region>,
    pub(crate) credentials: Credentials,
    pub(crate) provider: InitProvider,
}

/// The new cluster's root key provider. More can be added once the cluster is running.
pub(crate) enum InitProvider {
    /// A keyfile that is copied to every node.
    Keyfile,
    /// An existing keyfile that the deployment supplies to every node. It is not copied.
    ExternalKeyfile(PathBuf),
    /// A passphrase and its key derivation cost.
    Passphrase(Zeroizing<Vec<u8>>, PassphraseCost),
    /// Shamir shares, of which `threshold` are required to unseal.
    Shamir { shares: u8, threshold: u8 },
    /// A PKCS#11 token. If `create_key` is set, the token generates the key first.
    Pkcs11 { token: Token, create_key: bool },
}

impl fmt::Debug for InitProvider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Keyfile => "Keyfile",
            Self::ExternalKeyfile(_) => "ExternalKeyfile",
            Self::Passphrase(..) => "Passphrase",
            Self::Shamir { .. } => "Shamir",
            Self::Pkcs11 { .. } => "Pkcs11",
        })
    }
}

/// The result of [`init`].
pub(crate) struct InitializedCluster {
    pub(crate) cluster: ClusterId,
    pub(crate) dir: PathBuf,
    pub(crate) credentials: Credentials,
    /// The unseal shares, if the provider is Shamir. They cannot be shown again.
    pub(crate) shares: Vec<Zeroizing<String>>,
}

impl fmt::Debug for InitializedCluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("InitializedCluster")
            .field("cluster", &self.cluster)
            .field("dir", &self.dir)
            .finish_non_exhaustive()
    }
}

#[derive(Serialize)]
pub(crate) struct InitOutput<'a> {
    cluster_id: String,
    dir: &'a std::path::Path,
    access_key_id: &'a str,
    secret_access_key: &'a str,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    shares: Vec<&'a str>,
}

impl InitializedCluster {
    pub(crate) fn for_output(&self) -> InitOutput<'_> {
        InitOutput {
            cluster_id: self.cluster.to_string(),
            dir: &self.dir,
            access_key_id: self.credentials.access_key_id.as_str(),
            secret_access_key: &self.credentials.secret_access_key,
            shares: self.shares.iter().map(|share| share.as_str()).collect(),
        }
    }
}

/// Creates the operator directory for a new cluster.
///
/// # Errors
/// Fails if the directory is not empty or not writable. Partially written files are removed.
pub(crate) fn init(dir: &OperatorDir, options: InitOptions) -> anyhow::Result<InitializedCluster> {
    let staged = StagedDir::begin(dir)?;
    let created = create_cluster_files(&staged, options)?;
    staged.commit()?;
    Ok(created)
}

pub(crate) fn create_cluster_files(staged: &StagedDir, options: InitOptions) -> anyhow::Result<InitializedCluster> {
    let dir = &staged.dir;
    let now = SystemTime::now();
    let cluster = ClusterId(uuid::Uuid::new_v4().into_bytes());

    let node_ca = CertificateAuthority::create(NODE_CA, now)?;
    let client_ca = CertificateAuthority::create("conclave client CA", now)?;
    let server_ca =
        CertificateAuthority::create_for_servers(net::pki::SERVER_CA_NAME, now)?.cross_signed_by(&client_ca, now)?;
    let root = ClientIdentity::root(cluster, options.account);
    let root_client = client_ca.issue_client(root.uri(), "conclave root", now)?;

    let FirstProvider { provider, shares } = first_provider(staged, options.provider)?;
    let created = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
    let created = Timestamp::from_millis(u64::try_from(created).unwrap_or(u64::MAX));
    let generated = Keyring::create(cluster, &[&*provider], created);
    let (keyring, Unsealed { barrier, .. }) = generated.map_err(|error| match error.lacks_key() {
        true => anyhow::Error::new(error).context("pass `--pkcs11-create-key` to generate the key on the token"),
        false => error.into(),
    })?;
    keyring.store(&dir.keyring())?;
    let bootstrap = Command::Bootstrap(bootstrap(&barrier, options.account, &options.credentials, root.uri()));
    files::create(&dir.bootstrap(), Access::Private, &sealed_proposal(&barrier, b"", bootstrap))?;
    let authorities = [(AuthorityRole::Node, &node_ca), (AuthorityRole::Server, &server_ca)];
    let authorities = authorities.map(|(role, authority)| first_authority(&barrier, role, authority)).into();
    let authorities =
        sealed_proposal(&barrier, AUTHORITIES_NAME, Command::SetAuthorities(SetAuthorities { authorities }));
    files::create(&dir.0.join(AUTHORITIES_FILE), Access::Private, &authorities)?;

    for (ca, certificate, key) in [
        (&node_ca, dir.node_ca(), dir.node_ca_key()),
        (&client_ca, dir.client_ca(), dir.client_ca_key()),
        (&server_ca, dir.server_ca(), dir.server_ca_key()),
    ] {
        let (certificate_pem, key_pem) = ca.to_pem();
        files::create(&certificate, Access::Public, certificate_pem.as_bytes())?;
        files::create(&key, Access::Private, key_pem.expose_secret().as_bytes())?;
    }
    dir.write_ca()?;
    files::create(&dir.root_certificate(), Access::Public, root_client.certificate.as_bytes())?;
    files::create(&dir.root_key(), Access::Private, root_client.key.expose_secret().as_bytes())?;

    let file = ClusterFile {
        cluster_id: cluster.to_string(),
        account_id: options.account.to_string(),
        regions: options.regions.iter().map(|region| region.as_str().to_owned()).collect(),
    };
    files::create(&dir.cluster(), Access::Public, &serde_json::to_vec_pretty(&file)?)?;
    Ok(InitializedCluster { cluster, dir: dir.0.clone(), credentials: options.credentials, shares })
}

/// The initial root key provider and its unseal shares, if any.
struct FirstProvider {
    provider: Box<dyn RootKeyProvider>,
    shares: Vec<Zeroizing<String>>,
}

fn first_provider(staged: &StagedDir, provider: InitProvider) -> anyhow::Result<FirstProvider> {
    let dir = &staged.dir;
    let without_shares = |provider| FirstProvider { provider, shares: Vec::new() };
    Ok(match provider {
        InitProvider::Keyfile => without_shares(Box::new(Keyfile::create(dir.keyfile())?)),
        InitProvider::ExternalKeyfile(path) => without_shares(Box::new(Keyfile::open(path)?)),
        InitProvider::Passphrase(passphrase, cost) => {
            without_shares(Box::new(Passphrase::new(Passphrase::generate_id(), passphrase, cost)?))
        }
        InitProvider::Pkcs11 { token, create_key } => {
            let provider = token.provider()?;
            // The interrupted command may have generated the key already.
            if create_key && !(staged.is_retry && provider.health().is_ok()) {
                provider.create_key()?;
            }
            files::create(&dir.token(), Access::Private, &serde_json::to_vec_pretty(&IssuedToken::of(&token))?)?;
            without_shares(Box::new(provider))
        }
        InitProvider::Shamir { shares, threshold } => {
            let (provider, shares) = Shamir::generate(threshold, shares)?;
            FirstProvider { provider: Box::new(provider), shares: shares.iter().map(Share::to_text).collect() }
        }
    })
}

fn bootstrap(barrier: &Barrier, account: AccountId, credentials: &Credentials, root_uri: &str) -> Bootstrap {
    let id = &credentials.access_key_id;
    let secret = credentials.secret_access_key.as_bytes();
    let default_key = KeyId(uuid::Uuid::new_v4().into_bytes());
    Bootstrap {
        account,
        access_key_id: id.clone(),
        access_key_secret: barrier.seal(SealedKind::AccessKeySecret, id.as_str().as_bytes(), secret).into(),
        root_certificate_uri: root_uri.into(),
        idempotency_key: IdempotencyKey::generate().seal(barrier).into(),
        default_key,
        default_key_material: KeyMaterial::generate(account, default_key, 1).seal(barrier).into(),
        // The first node replaces this with the newest level it supports. Using the first level here lets any release
        // read the file.
        level: Level::FIRST,
    }
}

fn first_authority(barrier: &Barrier, role: AuthorityRole, authority: &CertificateAuthority) -> NewAuthority {
    let (certificate, key) = authority.to_pem();
    let name = Authority::key_name(role, 1);
    let key = barrier.seal(SealedKind::AuthorityKey, name.as_bytes(), key.expose_secret().as_bytes());
    NewAuthority { role, number: 1, certificate: certificate.into(), key: key.into(), by_former: None }
}

/// Encodes and encrypts a bootstrap proposal for the first node. The whole proposal is stored so that the node submits
/// an identical proposal after every restart.
fn sealed_proposal(barrier: &Barrier, name: &[u8], command: Command) -> Vec<u8> {
    let id = ProposalId(key_service::random());
    let proposal = encode_proposal(&Proposal { id, principal: Principal::System, decided_at: 0, command });
    barrier.seal(SealedKind::Bootstrap, name, &proposal)
}

#[cfg(test)]
mod tests {
    use super::*;
    use cli::operator_dir::ensure_empty_dir;

    fn options() -> InitOptions {
        InitOptions {
            account: "123456789012".parse().unwrap(),
            regions: vec![Region::parse("us-east-1").unwrap()],
            credentials: Credentials::generate(),
            provider: InitProvider::Keyfile,
        }
    }

    #[test]
    fn shamir_returns_shares_and_writes_no_keyfile() {
        let temp = tempfile::tempdir().unwrap();
        let dir = OperatorDir(temp.path().join("operator"));
        let provider = InitProvider::Shamir { shares: 5, threshold: 3 };
        let created = init(&dir, InitOptions { provider, ..options() }).unwrap();
        assert_eq!(created.shares.len(), 5);
        assert!(!dir.keyfile().exists());
        let keyring = Keyring::load(&dir.keyring()).unwrap();
        let open =
            |shares: &[Zeroizing<String>]| Shamir::from_texts(shares, None).map(|it| keyring.unseal(&[&it]).is_ok());
        assert!(open(&created.shares[1..4]).unwrap());
        assert!(open(&created.shares[..2]).is_err());
    }

    #[test]
    fn failed_init_leaves_no_files() {
        let temp = tempfile::tempdir().unwrap();
        let dir = OperatorDir(temp.path().join("operator"));
        for was_there in [false, true] {
            if was_there {
                std::fs::create_dir(&dir.0).unwrap();
            }
            let too_many = InitProvider::Shamir { shares: 3, threshold: 4 };
            assert!(init(&dir, InitOptions { provider: too_many, ..options() }).is_err());
            let too_short = InitProvider::Passphrase(Zeroizing::new(b"short".to_vec()), PassphraseCost::FLOOR);
            assert!(init(&dir, InitOptions { provider: too_short, ..options() }).is_err());
            assert_eq!(dir.0.exists(), was_there);
            ensure_empty_dir(&dir.0).unwrap();
        }
        init(&dir, options()).unwrap();
    }

    #[test]
    fn init_refuses_non_empty_directory() {
        let temp = tempfile::tempdir().unwrap();
        let dir = OperatorDir(temp.path().join("operator"));
        let first = init(&dir, options()).unwrap();
        let keyring = std::fs::read(dir.keyring()).unwrap();
        assert!(init(&dir, options()).is_err());
        assert_eq!(std::fs::read(dir.keyring()).unwrap(), keyring);
        assert_eq!(dir.read_cluster().unwrap().1, first.cluster);
    }

    #[test]
    fn generated_credentials_match_aws_format() {
        let generated = Credentials::generate();
        assert_eq!(generated.access_key_id.as_str().len(), 20);
        assert!(generated.access_key_id.as_str().starts_with("AKIA"));
        assert_eq!(generated.secret_access_key.len(), 40);
    }

    #[test]
    fn private_files_are_private() {
        use std::os::unix::fs::PermissionsExt;
        let temp = tempfile::tempdir().unwrap();
        let dir = OperatorDir(temp.path().join("operator"));
        init(&dir, options()).unwrap();
        let mode = |path: PathBuf| std::fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!(mode(dir.0.clone()), 0o700);
        for path in [
            dir.node_ca_key(),
            dir.client_ca_key(),
            dir.server_ca_key(),
            dir.root_key(),
            dir.keyfile(),
            dir.keyring(),
            dir.bootstrap(),
            dir.0.join(AUTHORITIES_FILE),
        ] {
            assert_eq!(mode(path.clone()), 0o600, "{}", path.display());
        }
    }
}
