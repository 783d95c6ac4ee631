//! Finds the settings for `conclave import aws`.

use anyhow::Context;
use import::Entry;
use import::source::Server;
use import::source::aws::{SecretsManager, Selection, default_url};
use net::Proxies;
use types::Region;
use types::report::Usage;

use super::args::AwsArgs;
use super::{warn_if_insecure, with_progress, with_source_hint};
use crate::connection::Environment;
use crate::connection::aws::{SourceSettings, Target};
use crate::input::read_certificates;

const HINTS: [(&str, &str); 2] = [
    ("invalid peer certificate", "pass the source's CA with --source-ca, or select the source with --profile"),
    (
        "the source responded",
        "check the source's credentials, region and address; without --profile, they come from the AWS variables in \
         this shell",
    ),
];

pub(super) async fn read(args: &AwsArgs) -> anyhow::Result<Vec<Entry>> {
    let source = connect(args)?;
    let selection = Selection {
        prefix: args.scope.prefix.as_deref().unwrap_or_default(),
        versions: args.versions.into(),
        includes_policies: !args.no_policies,
        has_new_key: args.common.kms_key_id.is_some(),
    };
    let entries = with_progress("Reading", async |progress| source.read(selection, progress).await).await;
    entries.map_err(|error| with_source_hint(error, &HINTS))
}

fn connect(args: &AwsArgs) -> anyhow::Result<SecretsManager> {
    let settings = SourceSettings::read(args.profile.as_deref(), Environment::from_process()).map_err(Usage)?;
    let region = args.source_region.clone().or(settings.region);
    let region = region.ok_or_else(|| Usage("the source has no region: pass --source-region".to_owned()))?;
    // The region becomes part of a host name.
    Region::parse(&region).map_err(|error| Usage(format!("the source's region is invalid: {error}")))?;
    let server = Server {
        url: args.address.clone().or(settings.endpoint).unwrap_or_else(|| default_url(&region)),
        ca: args.source_ca.as_deref().or(settings.ca.as_deref()).map(read_certificates).transpose()?,
        proxies: Proxies::from_env(),
        ..Server::default()
    };
    warn_if_insecure(&server);
    let provider = settings.access_key.provider(Target::default()).context("the source has no secret access key")?;
    SecretsManager::new(&server, &region, provider)
}
