//! Decides what a program learns of Conclave's own settings: the choices, but not the credential.
//!
//! Many AWS variables can be meant for the cluster or for AWS itself. They count as Conclave's only if they lead to the
//! cluster, or if this command authenticates with them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use zeroize::Zeroizing;

use crate::connection::choice::{Choice, Source};
use crate::connection::project::FILE_NAME;
use crate::connection::sourced_env::SOURCED_ENDPOINTS;
use crate::connection::web_identity::Token;
use crate::connection::{
    CA, CLUSTER, Caller, Connection, ConnectionOptions, ENDPOINTS, ENVIRONMENT, Environment, OWN_REGION, aws,
    job_token, web_identity,
};

const OWN: [&str; 9] = [
    CLUSTER,
    ENDPOINTS,
    SOURCED_ENDPOINTS,
    CA,
    OWN_REGION,
    "CONCLAVE_CERT",
    "CONCLAVE_KEY",
    "CONCLAVE_PROFILE",
    job_token::ID_TOKEN,
];
const ENDPOINT_URL: &str = "AWS_ENDPOINT_URL";
const STS_URL: &str = "AWS_ENDPOINT_URL_STS";
const CA_BUNDLE: &str = "AWS_CA_BUNDLE";
const ACCESS_KEY: [&str; 5] = [
    aws::ACCESS_KEY_ID,
    aws::SECRET_ACCESS_KEY,
    "AWS_SESSION_TOKEN",
    "AWS_SECURITY_TOKEN",
    "AWS_CREDENTIAL_EXPIRATION",
];
const WEB_IDENTITY: [&str; 3] = [web_identity::TOKEN_FILE, web_identity::ROLE_ARN, web_identity::ROLE_SESSION_NAME];
/// With the last two, a program could request the same token as this command.
const JOB_IDENTITY: [&str; 4] =
    [web_identity::ROLE_ARN, web_identity::ROLE_SESSION_NAME, job_token::REQUEST_URL, job_token::REQUEST_TOKEN];
const PROFILE: [&str; 2] = ["AWS_PROFILE", "AWS_DEFAULT_PROFILE"];
/// The settings that accompany the endpoint in a service's `env` file.
const SDK_SETTINGS: [&str; 4] = ["AWS_REGION", "AWS_DEFAULT_REGION", "AWS_RETRY_MODE", "AWS_MAX_ATTEMPTS"];

/// What this command knows about its connection.
#[derive(Default)]
pub(super) struct Facts {
    working_directory: PathBuf,
    endpoints: String,
    ca: Option<PathBuf>,
    /// The variables that hold the credential in use.
    credential: &'static [&'static str],
    /// Whether the `env` file beside the cluster's CA shows that the inherited access key comes from elsewhere.
    has_foreign_key: bool,
}

impl Facts {
    pub(super) fn collect(connection: &Connection, environment: Environment<'_>) -> Self {
        let cluster = connection.details.cluster.as_deref();
        let key_id = environment.text(aws::ACCESS_KEY_ID);
        let profile = PROFILE.iter().find_map(|name| environment.text(name));
        let credential: &[&str] = match connection.caller() {
            Ok(Caller::AccessKey(key)) if key_id.as_ref() == Some(&key.id) => &ACCESS_KEY,
            Ok(Caller::AccessKey(key)) if key.profile.is_some() && key.profile == profile => &PROFILE,
            Ok(Caller::WebIdentity { token: Token::Job(_), .. }) => &JOB_IDENTITY,
            Ok(Caller::WebIdentity { .. }) => &WEB_IDENTITY,
            _ if cluster.is_some_and(|name| aws::uses_login_of(name, environment)) => &PROFILE,
            _ => &[],
        };
        let env_file = environment.path(CA).and_then(|ca| files::read_text(&ca.with_file_name("env")).ok());
        let env_file = env_file.map(Zeroizing::new);
        Self {
            working_directory: std::env::current_dir().unwrap_or_default(),
            endpoints: connection.endpoints.clone().unwrap_or_default(),
            ca: connection.ca.clone(),
            credential,
            has_foreign_key: env_file.zip(key_id).is_some_and(|(text, id)| !text.contains(&id)),
        }
    }
}

/// Returns the inherited variables that are Conclave's connection settings or credentials.
pub(super) fn own_variables(inherited: &BTreeMap<String, String>, facts: &Facts) -> BTreeSet<String> {
    let path = |name: &str| inherited.get(name).filter(|it| !it.is_empty()).map(Path::new);
    let is_same_file = |a: Option<&Path>, b: Option<&Path>| {
        a.zip(b).is_some_and(|(a, b)| facts.working_directory.join(a) == facts.working_directory.join(b))
    };
    let lists = [Some(&facts.endpoints), inherited.get(ENDPOINTS)];
    let nodes: Vec<&str> = lists.into_iter().flatten().flat_map(|list| list.split(',')).map(str::trim).collect();
    let is_node = |url: &str| aws::address(url).is_some_and(|at| nodes.iter().any(|it| it.eq_ignore_ascii_case(&at)));
    // An SDK that trusts only the cluster's CA is set up for the cluster, even if it connects through a load balancer.
    let trusts_only_cluster = is_same_file(path(CA_BUNDLE), path(CA));
    let balancer = inherited.get(ENDPOINT_URL).filter(|url| trusts_only_cluster && url.starts_with("https://"));

    let urls = inherited.iter().filter(|(name, _)| name.starts_with(ENDPOINT_URL));
    let urls = urls.filter(|(_, url)| is_node(url) || Some(*url) == balancer);
    let mut own: BTreeSet<&str> = urls.map(|(name, _)| name.as_str()).collect();
    let has_cluster_url = !own.is_empty();
    for name in [CA_BUNDLE, "NODE_EXTRA_CA_CERTS"] {
        if is_same_file(path(name), path(CA)) || has_cluster_url && is_same_file(path(name), facts.ca.as_deref()) {
            own.insert(name);
        }
    }
    if own.contains(ENDPOINT_URL) {
        own.extend(SDK_SETTINGS);
        // The operator's `env` file sets root's access key, although this command uses the certificate.
        if !facts.has_foreign_key {
            own.extend(ACCESS_KEY);
        }
    }
    if own.contains(STS_URL) {
        own.extend(WEB_IDENTITY);
    }
    own.extend(OWN);
    own.extend(facts.credential);
    own.into_iter().filter(|name| inherited.contains_key(*name)).map(str::to_owned).collect()
}

/// Returns whether the shell is set up for another cluster than the chosen one, so that its credential is of no use.
pub(super) fn shell_has_other_cluster(inherited: &BTreeMap<String, String>, choice: &Choice) -> bool {
    let Source::Login { saved, .. } = &choice.source else { return false };
    inherited.get(ENDPOINTS).is_some_and(|endpoints| !saved.lists_any(endpoints))
}

/// Returns the inherited variables that [`choices`] replaces, for a program that is not isolated.
pub(super) fn outdated_choices() -> BTreeSet<String> {
    BTreeSet::from([CLUSTER.to_owned(), OWN_REGION.to_owned()])
}

/// Returns the variables with which a nested command makes the same choices. It finds the defaults of the nearest
/// project by itself, but not those of one that `--project` names.
pub(super) fn choices(
    choice: &Choice,
    options: &ConnectionOptions,
    connection: &Connection,
    inherited: &BTreeMap<String, String>,
) -> BTreeMap<&'static str, String> {
    let mut variables = BTreeMap::new();
    let names_project = options.project.is_some();
    if let Some(selected) = choice.environment.as_ref().filter(|it| names_project || it.origin != FILE_NAME) {
        variables.insert(ENVIRONMENT, selected.name.clone());
    }
    if let Some(region) = &choice.region {
        variables.insert(OWN_REGION, region.clone());
    }
    if let Source::Login { name, is_explicit, .. } = &choice.source
        && (*is_explicit || names_project)
    {
        variables.insert(CLUSTER, name.clone());
    }
    // With an address, a nested command cannot reach another saved login, such as that of a second project.
    let is_by_address = options.endpoints.is_some()
        || match &choice.source {
            Source::Shell => true,
            Source::Login { .. } => {
                !variables.contains_key(CLUSTER)
                    && inherited.contains_key(ENDPOINTS)
                    && !shell_has_other_cluster(inherited, choice)
            }
        };
    if is_by_address && let Ok((endpoints, ca)) = connection.endpoints_and_ca() {
        variables.insert(ENDPOINTS, endpoints.to_owned());
        variables.insert(CA, std::path::absolute(ca).as_deref().unwrap_or(ca).to_string_lossy().into_owned());
    }
    variables
}

#[cfg(test)]
mod tests {
    use super::*;

    const SERVICE: &str = "CONCLAVE_ENDPOINTS=n1:7400,n2:7400 CONCLAVE_CA=/app/ca.pem AWS_CA_BUNDLE=ca.pem \
        NODE_EXTRA_CA_CERTS=ca.pem AWS_ENDPOINT_URL=https://n1:7400 AWS_ENDPOINT_URL_STS=https://n1:7400 AWS_REGION=eu \
        AWS_ACCESS_KEY_ID=id AWS_SECRET_ACCESS_KEY=key PATH=/bin";

    fn kept(variables: &str, facts: Facts) -> String {
        let pairs = variables.split_whitespace().filter_map(|pair| pair.split_once('='));
        let inherited: BTreeMap<_, _> = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let facts = Facts { working_directory: "/app".into(), endpoints: "n1:7400".to_owned(), ..facts };
        let own = own_variables(&inherited, &facts);
        inherited.into_keys().filter(|name| !own.contains(name)).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn nothing_of_a_services_settings_remains() {
        assert_eq!(kept(SERVICE, Facts::default()), "PATH");
        assert_eq!(kept(&SERVICE.replace("https://n1:7400", "https://balancer"), Facts::default()), "PATH");
    }

    #[test]
    fn unrelated_aws_settings_remain() {
        let laptop = "AWS_ACCESS_KEY_ID=id AWS_CA_BUNDLE=corp.pem AWS_ENDPOINT_URL=https://minio AWS_REGION=eu";
        let facts = Facts { ca: Some("corp.pem".into()), ..Facts::default() };
        let expected = "AWS_ACCESS_KEY_ID AWS_CA_BUNDLE AWS_ENDPOINT_URL AWS_REGION";
        assert_eq!(kept(&format!("{laptop} CONCLAVE_CLUSTER=acme"), facts), expected);

        let mixed = format!("{SERVICE} AWS_ENDPOINT_URL_S3=https://minio AWS_PROFILE=own");
        let expected = "AWS_ACCESS_KEY_ID AWS_ENDPOINT_URL_S3 AWS_PROFILE AWS_SECRET_ACCESS_KEY PATH";
        assert_eq!(kept(&mixed, Facts { has_foreign_key: true, ..Facts::default() }), expected);
    }

    #[test]
    fn credential_in_use_never_remains() {
        let pod = "AWS_ROLE_ARN=arn AWS_WEB_IDENTITY_TOKEN_FILE=/token AWS_REGION=eu";
        assert_eq!(kept(pod, Facts { credential: &WEB_IDENTITY, ..Facts::default() }), "AWS_REGION");
        assert_eq!(kept(SERVICE, Facts { credential: &ACCESS_KEY, has_foreign_key: true, ..Facts::default() }), "PATH");
    }
}
