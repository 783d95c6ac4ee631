//! Tests single sign-on in Chromium and on the command line, against npm's `oidc-provider`.

use testkit::Cluster;

#[ignore = "cluster, python, node, chromium, openssl, heavy, retry, on-change=console"]
#[test]
fn browser_and_command_line_use_single_sign_on() {
    super::in_browser(Cluster::start(3).unwrap(), "sso.cjs", &[]);
}
