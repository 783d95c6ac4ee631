//! Guards a saved name. Scripts and project files rely on it, so it never comes to mean another cluster.

use client::sessions::ClusterInfo;
use types::report::Usage;

use super::args::LoginArgs;
use super::decision::DRILL_NAME;
use super::members;
use crate::connection::Environment;
use crate::connection::saved_clusters::{self, SavedCluster};
use crate::output::stdio;
use crate::prompt;

/// Checks what can be checked before a password is typed.
pub(super) fn check_settings(name: &str, new: &SavedCluster, args: &LoginArgs) -> anyhow::Result<()> {
    let environment = Environment::from_process();
    let Some(old) = saved_clusters::look_up(name, environment).map_err(Usage)? else { return Ok(()) };
    let old_ca = saved_clusters::trusted_ca(name, old.ca.clone(), environment);
    let is_related = old.lists_any(&new.endpoints) || saved_clusters::share_a_ca(&old_ca, &new.ca);
    // A cluster tells its ID only to those who have logged in, and an unrelated one must not get the password.
    let can_compare_ids = !new.is_standalone() && members::known_cluster(name, environment).is_some();
    if !is_related && !can_compare_ids {
        return Err(other_cluster(name, &old).into());
    }
    let is_by_option = args.connection.endpoints.is_some() || args.connection.cert.is_some();
    if !new.is_standalone() && !is_by_option && !old.is_same(new) {
        let text = format!(
            "{name} is already saved as {old}, but the environment specifies {new}. Run `conclave logout --cluster \
             {name}` to remove the saved entry, or unset CONCLAVE_ENDPOINTS and AWS_ENDPOINT_URL to use the saved entry"
        );
        return Err(Usage(text).into());
    }
    let replaced_user = old.user.filter(|user| Some(user) != new.user.as_ref());
    if let Some(user) = replaced_user.filter(|_| args.connection.cluster.is_none() && !args.yes) {
        let question = format!(
            "This replaces the login of {}. To keep both, give the new one another name with --cluster NAME.",
            stdio::escape(&user.name)
        );
        prompt::confirm(&question, "yes")?;
    }
    Ok(())
}

/// Fails if the cluster that has just responded is not the one that `name` stands for.
pub(super) fn check_cluster(name: &str, reached: Option<&ClusterInfo>) -> Result<(), Usage> {
    let environment = Environment::from_process();
    let Some(old) = saved_clusters::look_up(name, environment).map_err(Usage)? else { return Ok(()) };
    let known = members::known_cluster(name, environment);
    match reached {
        Some(reached) if !is_same_cluster(name, known, reached) => Err(other_cluster(name, &old)),
        _ => Ok(()),
    }
}

/// `known` has the stored ID, and whether that cluster was a drill.
fn is_same_cluster(name: &str, known: Option<(String, bool)>, reached: &ClusterInfo) -> bool {
    match known {
        // Each drill takes the place of the one before.
        _ if reached.drill && name == DRILL_NAME => true,
        Some((id, was_drill)) => id == reached.cluster_id && was_drill == reached.drill,
        None => !reached.drill,
    }
}

fn other_cluster(name: &str, old: &SavedCluster) -> Usage {
    Usage(format!(
        "{name} is already saved for another cluster, at {}. Choose another name with --cluster, or first run \
         `conclave logout --cluster {name}`",
        old.endpoints
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clones_and_drills_are_other_clusters() {
        for (name, known, id, drill, expected) in [
            ("prod", Some(("a", false)), "a", false, true),
            ("prod", Some(("a", false)), "clone", false, false),
            ("prod", Some(("a", false)), "a", true, false),
            ("prod", None, "a", false, true),
            ("prod", None, "a", true, false),
            ("rehearsal", Some(("a", true)), "a", true, true),
            ("drill", Some(("a", true)), "a", false, false),
            ("drill", Some(("a", true)), "b", true, true),
        ] {
            let reached = ClusterInfo { cluster_id: id.to_owned(), drill, ..ClusterInfo::default() };
            let known = known.map(|(id, drill)| (id.to_owned(), drill));
            assert_eq!(is_same_cluster(name, known, &reached), expected, "{name} {id} {drill}");
        }
    }
}
