//! `conclave secret copy`: copies a secret or a folder to another name, region or cluster.

mod planned;
mod single;
mod store;

use clap::Args;
use inject::Version;
use secret_copy::{Description, Refusal, Target};
use types::report::Usage;
use types::shell::quoted;

use crate::connection::{Connection, ConnectionOptions, Environment};
use crate::error::with_hint;
use crate::output::{Output, stdio, warn};

#[derive(Debug, Args)]
pub struct CopyArgs {
    /// Name or ARN of the secret to copy, or a folder that ends with `/`.
    #[arg(value_name = "SOURCE")]
    pub(super) secret_id: String,
    /// Name of the copy, or a folder that ends with `/` to copy into [default: the same name, in another cluster or region].
    destination: Option<String>,
    /// Version to copy, by number, ID or staging label [default: AWSCURRENT].
    #[arg(long, value_name = "VERSION")]
    version: Option<Version>,
    /// Destination cluster, saved by `conclave login --cluster NAME`.
    #[arg(long, value_name = "NAME")]
    to_cluster: Option<String>,
    /// Destination region.
    #[arg(long, value_name = "R")]
    to_region: Option<String>,
    /// If the destination exists, replace its whole value in a new version, and name the keys that this removes.
    #[arg(long)]
    overwrite: bool,
    /// Overwrite the destination even if it has rotation enabled.
    #[arg(long, requires = "overwrite")]
    force: bool,
    /// If the destination exists, add only the top-level keys that it lacks.
    #[arg(long, conflicts_with_all = ["overwrite", "version"])]
    only_missing: bool,
    /// KMS key of the copy. Required in another region or cluster if the source has its own key [default: that key].
    #[arg(long, value_name = "ID")]
    kms_key_id: Option<String>,
}

pub(super) async fn copy(args: CopyArgs, connection: &Connection, output: Output) -> anyhow::Result<()> {
    if args.destination.is_none() && args.to_cluster.is_none() && args.to_region.is_none() {
        return Err(Usage("specify a destination name, --to-cluster or --to-region".to_owned()).into());
    }
    let copied = match args.is_folder() || args.only_missing {
        true => Box::pin(planned::copy(&args, connection, output)).await,
        false => Box::pin(single::copy(&args, connection, output)).await,
    };
    copied.map_err(|error| match error.downcast_ref().and_then(advice) {
        Some(advice) => with_hint(error, advice),
        None => error,
    })
}

impl CopyArgs {
    fn is_folder(&self) -> bool {
        self.secret_id.ends_with('/')
    }

    /// Returns the name of the copy of one secret.
    fn name_of_copy(&self, source: &str) -> String {
        match &self.destination {
            Some(path) if path.ends_with('/') => {
                format!("{path}{}", source.rsplit('/').find(|segment| !segment.is_empty()).unwrap_or(source))
            }
            name => name.clone().unwrap_or_else(|| source.to_owned()),
        }
    }

    fn target(&self) -> Target {
        Target {
            is_other_cluster: self.to_cluster.is_some(),
            region: self.to_region.clone(),
            key: self.kms_key_id.clone(),
        }
    }

    fn destination_connection(&self, connection: &Connection) -> Connection {
        let region = self.to_region.clone();
        match self.to_cluster.clone() {
            None => Connection { region: region.or_else(|| connection.region.clone()), ..connection.clone() },
            cluster => {
                let options = ConnectionOptions { cluster, region, ..ConnectionOptions::default() };
                Connection::find(options, Environment::from_process())
            }
        }
    }
}

fn advice(refusal: &Refusal) -> Option<String> {
    Some(match refusal {
        Refusal::Exists(_) => "pass --only-missing to keep existing values, or --overwrite to replace them".to_owned(),
        Refusal::PendingDeletion(name) => format!("restore it with `conclave secret restore {}`", quoted(name)),
        Refusal::Rotates(_) => "to replace its value anyway, pass --overwrite --force".to_owned(),
        Refusal::KeyNotPortable(_) => "choose a key there with --kms-key-id".to_owned(),
        Refusal::OtherKey { own, .. } => format!("to accept its own key, pass --kms-key-id {}", quoted(own)),
        Refusal::FewerDenials { name, .. } => {
            format!("add the Deny statements with `conclave secret policy put {}`", quoted(name))
        }
        _ => return None,
    })
}

fn warn_about_schedule_and_replicas(source: &Description) {
    let name = stdio::escape(&source.name);
    if source.rotates {
        warn(&format!("the rotation of {name} was not copied, so its next rotation makes the copy outdated"));
    }
    if source.has_replicas {
        warn(&format!("the replicas of {name} were not copied"));
    }
}
