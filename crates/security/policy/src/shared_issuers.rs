//! The OpenID Connect issuers that sign tokens for anyone who registers, and the claims that tell their customers apart.
//!
//! The list follows "Identity-provider controls for shared OIDC providers" in the IAM User Guide. Unlike AWS, it does not
//! accept Google's audience as proof of ownership, because any Google service account can choose its audience.

use crate::web_identity::strip_prefix_ignoring_case;

pub(crate) struct SharedIssuer {
    /// The issuer's URL without its scheme.
    pub(crate) url: &'static str,
    /// The claims, other than `sub`, whose value is an owner's name or ID, or starts with `OWNER/`.
    pub(crate) owner_claims: &'static [&'static str],
    /// The starts of a subject that an owner's name or ID follows.
    pub(crate) subject_prefixes: &'static [&'static str],
}

/// The issuer of GitHub Actions tokens.
pub(crate) const GITHUB: &str = "token.actions.githubusercontent.com";

const GITHUB_CLAIMS: &[&str] = &[
    "repo",
    "repository",
    "repository_id",
    "repository_owner",
    "repository_owner_id",
    "job_workflow_ref",
    "workflow_ref",
    "enterprise",
    "enterprise_id",
];
const GITLAB_CLAIMS: &[&str] = &[
    "namespace_id",
    "namespace_path",
    "project_id",
    "project_path",
    "job_namespace_id",
    "job_namespace_path",
    "job_project_id",
    "job_project_path",
    "user_id",
    "user_login",
    "groups",
    "groups_direct",
];
const GITLAB_PREFIXES: &[&str] = &[
    "project_path:",
    "project_id:",
    "job_project_path:",
    "job_project_id:",
    "source_project_path:",
    "source_project_id:",
];
const TERRAFORM_CLAIMS: &[&str] =
    &["terraform_organization_id", "terraform_organization_name", "terraform_project_id", "terraform_workspace_id"];

pub(crate) const SHARED_ISSUERS: &[SharedIssuer] = &[
    SharedIssuer::new(GITHUB, GITHUB_CLAIMS, &["repo:"]),
    SharedIssuer::new("vstoken.actions.githubusercontent.com", GITHUB_CLAIMS, &["repo:"]),
    SharedIssuer::new("oidc-configuration.audit-log.githubusercontent.com", &[], &[]),
    SharedIssuer::new("codeberg.org/api/actions", GITHUB_CLAIMS, &["repo:"]),
    SharedIssuer::new("gitlab.com", GITLAB_CLAIMS, GITLAB_PREFIXES),
    SharedIssuer::new("accounts.google.com", &["email", "hd"], &[]),
    SharedIssuer::new(
        "agent.buildkite.com",
        &["organization_id", "organization_slug", "pipeline_id"],
        &["organization:"],
    ),
    SharedIssuer::new("api.pulumi.com/oidc", &["aud"], &["pulumi:deploy:org:", "pulumi:environments:org:"]),
    SharedIssuer::new("app.eu.terraform.io", TERRAFORM_CLAIMS, &["organization:"]),
    SharedIssuer::new("app.terraform.io", TERRAFORM_CLAIMS, &["organization:"]),
    SharedIssuer::new("cognito-identity.amazonaws.com", &["aud"], &[]),
    SharedIssuer::new("oidc.circleci.com", &["oidc.circleci.com/org-id", "oidc.circleci.com/project-id"], &["org/"]),
    SharedIssuer::new("oidc.codefresh.io", &["account_id", "pipeline_id"], &["account:"]),
    SharedIssuer::new("oidc.vercel.com", &["aud", "owner", "owner_id", "project_id"], &["owner:"]),
    SharedIssuer::new("proidc.upbound.io", &[], &["mcp:"]),
    SharedIssuer::new("sandboxes.cloud", &["aud"], &[]),
    SharedIssuer::new("scalr.io", &["scalr_account_id", "scalr_account_name"], &["account:"]),
    SharedIssuer::new("studio.datachain.ai/api", &[], &["credentials:"]),
    SharedIssuer::new("tokens.cloud.shisho.dev", &[], &["job:"]),
];

/// Returns whether an issuer URL, with or without its scheme, is one that unrelated owners share.
pub fn is_shared_issuer(url: &str) -> bool {
    SharedIssuer::at(url).is_some()
}

impl SharedIssuer {
    /// Finds an issuer under any spelling of its URL. One with a longer path belongs to a single organization.
    pub(crate) fn at(url: &str) -> Option<&'static Self> {
        let url = strip_prefix_ignoring_case(url, "https://").unwrap_or(url).trim_end_matches('/');
        let (authority, path) = url.split_at(url.find('/').unwrap_or(url.len()));
        let host = authority.split_once(':').map_or(authority, |(host, _port)| host).trim_end_matches('.');
        let has_path = |rest: &str| rest.eq_ignore_ascii_case(path);
        SHARED_ISSUERS.iter().find(|issuer| strip_prefix_ignoring_case(issuer.url, host).is_some_and(has_path))
    }

    pub(crate) fn is_github(&self) -> bool {
        self.url == GITHUB
    }

    const fn new(
        url: &'static str,
        owner_claims: &'static [&'static str],
        subject_prefixes: &'static [&'static str],
    ) -> Self {
        Self { url, owner_claims, subject_prefixes }
    }
}
