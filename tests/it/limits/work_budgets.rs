//! Requests within the size limits cannot make a node do unbounded work.

use client::CreateSecret;
use testkit::Cluster;
use types::limits;

use crate::limits::connections::{console_address, post_form, sign_in};

#[ignore = "cluster"]
#[tokio::test]
async fn review_page_size_is_bounded() {
    let cluster = Cluster::start(1).unwrap();
    let client = cluster.client().unwrap();
    client.create_secret(CreateSecret::new("edited").secret_string("old")).await.unwrap();
    let base = client.get_secret_value("edited").await.unwrap().version_id;
    let address = console_address(&cluster);
    let cookie = sign_in(&cluster).await;
    for (lines, expected) in [(limits::SECRET_VALUE_BYTES, "lines 1-65536"), (520_000, "the limit is 65536")] {
        let form = format!("do=review&keep_whitespace=on&token=token&base={base}&text={}", "\n".repeat(lines));
        let page = post_form(address, "/us-east-1/secret?name=edited&tab=value", &cookie, &form).await;
        assert!(page.len() < 1 << 20, "{} bytes for {lines} lines", page.len());
        assert!(page.contains(expected), "{}", page.replace("\n\n", ""));
    }
}
