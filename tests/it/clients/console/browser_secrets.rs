//! Browser tests of the secrets list, its bulk actions, copies between environments and the key pages.

use client::CreateSecret;
use futures_util::{StreamExt, stream};
use testkit::Cluster;

use super::in_browser;

#[ignore = "cluster, python, node, chromium, heavy, retry, on-change=console"]
#[test]
fn browser_list_combines_filters_and_undoes_bulk_actions() {
    in_browser(Cluster::start(1).unwrap(), "list.cjs", &[]);
}

#[ignore = "cluster, python, node, chromium, heavy, retry, on-change=console"]
#[test]
fn browser_confirms_key_changes_with_least_privilege() {
    in_browser(Cluster::start(1).unwrap(), "keys.cjs", &[]);
}

#[ignore = "cluster, python, node, chromium, heavy, retry, on-change=console"]
#[test]
fn browser_fills_gaps_and_changes_only_what_it_showed() {
    /// More than twenty pages of `ListSecrets`, which the search for a rotator's secrets must get past.
    const OLDER_SECRETS: usize = 2_100;
    let cluster = Cluster::start(1).unwrap();
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let client = cluster.client().unwrap();
        let creations = (0..OLDER_SECRETS).map(|n| client.create_secret(CreateSecret::new(format!("archive/{n}"))));
        let mut results = stream::iter(creations).buffer_unordered(64);
        while let Some(result) = results.next().await {
            result.unwrap();
        }
    });
    in_browser(cluster, "copy.cjs", &[]);
}
