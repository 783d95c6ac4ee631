//! Tests single sign-on in Chromium and on the command line, against npm's `oidc-provider`.

use testkit::Cluster;

#[ignore = "needs `cargo xtask test`"]
#[test]
fn browser_and_command_line_use_single_sign_on() {
    super::in_browser(Cluster::start(3).unwrap(), "sso.cjs", &[]);
}
