use std::fs;
use std::os::unix::fs::PermissionsExt;

use net::identity::ClientIdentity;
use net::pki::CertificateAuthority;
use tempfile::TempDir;
use types::{AccountId, ClusterId};

use super::*;
use crate::config::example_with;

const SECRET: &str = "canary-secret";
const SMTP: &str = "[notify.smtp]\naddress = 'mail.example.com:587'\nfrom = 'a@example.com'\n";
const SYSLOG: &str = "[audit.syslog]\naddress = 'siem.example.com:6514'\nca = 'DIR/ca.pem'\n";
const HTTPS: &str = "[audit.https]\nurl = 'https://siem.example.com/'\nca = 'DIR/ca.pem'\n";

/// Creates the files that the test cases reference.
fn files() -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    let now = SystemTime::now();
    let ca = CertificateAuthority::create("receiver", now).unwrap();
    let identity = ClientIdentity::root(ClusterId([7; 16]), AccountId::from_number(1).unwrap());
    let client = ca.issue_client(identity.uri(), "node", now).unwrap();
    for (name, text) in [
        ("ca.pem", ca.to_pem().0),
        ("ca.key", ca.to_pem().1.expose_secret()),
        ("client.pem", &client.certificate),
        ("client.key", client.key.expose_secret()),
        ("empty", "\n"),
        ("windows", &format!("\u{feff}{SECRET}\r\n\r\n")),
        ("lines", &format!("{SECRET}\n{SECRET}\n")),
        ("header", &format!("Authorization: Bearer {SECRET}")),
    ] {
        fs::write(dir.path().join(name), text).unwrap();
        fs::set_permissions(dir.path().join(name), fs::Permissions::from_mode(0o600)).unwrap();
    }
    dir
}

/// Loads the example configuration with additional sections. Returns the defects found, or the load error.
fn load(dir: &TempDir, sections: &str) -> Result<String, String> {
    let mut defects = Vec::new();
    let config = example_with(&sections.replace("DIR", &dir.path().display().to_string()));
    let loaded = config.and_then(|config| Services::load(&config, &mut defects));
    let result = match loaded {
        Ok(_) => Ok(defects.iter().map(|defect| format!("{defect:#}\n")).collect()),
        Err(error) => Err(format!("{error:#}")),
    };
    assert!(!format!("{result:?}").contains(SECRET), "{result:?}");
    result
}

fn smtp_with_password(file: &str) -> String {
    format!("{SMTP}allow_domains = ['example.com']\nusername = 'u'\npassword_file = 'DIR/{file}'\nca = 'DIR/ca.pem'")
}

#[test]
fn valid_settings_have_no_defects() {
    let dir = files();
    for sections in [
        "[audit.file]\npath = 'DIR/audit.json'".to_owned(),
        "[peer.dial]\n2 = '[::1]:7401'\n3 = 'node3.example.com.:7401'".to_owned(),
        format!("{SYSLOG}certificate = 'DIR/client.pem'\nkey = 'DIR/client.key'"),
        format!("{HTTPS}authorization_file = 'DIR/windows'"),
        smtp_with_password("windows"),
    ] {
        assert_eq!(load(&dir, &sections), Ok(String::new()), "{sections}");
    }
    assert!(!dir.path().join("audit.json").exists());
}

#[test]
fn fatal_settings_are_errors() {
    let dir = files();
    for (sections, cause) in [
        ("[notify]\nca = 'DIR/missing'".to_owned(), "missing"),
        ("[notify]\nca = 'DIR/windows'".to_owned(), "cannot read certificates"),
        ("[notify]\nsigning_key_file = 'DIR/empty'".to_owned(), "signing_key_file"),
        (SMTP.replace("a@example.com", "nobody") + "allow_domains = ['example.com']", "from"),
        (smtp_with_password("missing"), "missing"),
        (SYSLOG.replace("ca.pem", "missing"), "missing"),
        (format!("{SYSLOG}certificate = 'DIR/client.pem'"), "certificate and key"),
        (format!("{SYSLOG}certificate = 'DIR/client.pem'\nkey = 'DIR/ca.key'"), "ca.key"),
        (format!("{SYSLOG}max_message_bytes = 100"), "max_message_bytes"),
        (format!("{HTTPS}authorization_file = 'DIR/lines'"), "single line"),
    ] {
        let error = load(&dir, &sections).unwrap_err();
        assert!(error.contains(cause), "{sections}: {error}");
    }
}

#[test]
fn unworkable_settings_are_defects() {
    let dir = files();
    let domain = |domain: &str| format!("{SMTP}ca = 'DIR/ca.pem'\nallow_domains = ['{domain}']");
    for (sections, cause) in [
        ("[audit.file]\npath = 'DIR/missing/audit.json'".to_owned(), "must exist"),
        ("[audit.file]\npath = 'DIR'".to_owned(), "is a directory"),
        ("[peer.dial]\n2 = 'node2'".to_owned(), "not host:port"),
        (SYSLOG.replace("ca.pem", "empty"), "[audit.syslog]: ca"),
        (SYSLOG.replace("siem.", "tls://siem."), "without a scheme"),
        (HTTPS.replace("siem.", &format!("user:{SECRET}@siem.")), "credentials"),
        (HTTPS.replace(".com/", ".com:99999/"), "[audit.https]: url"),
        (format!("{HTTPS}authorization_file = 'DIR/empty'"), "is empty"),
        (format!("{HTTPS}authorization_file = 'DIR/header'"), "header's value"),
        (smtp_with_password("empty"), "password_file is empty"),
        (smtp_with_password("lines"), "more than one line"),
        (domain("@example.com"), "after the `@`"),
        (domain("*.example.com"), "wildcards"),
        (domain("example.com, example.org"), "one domain"),
    ] {
        let defects = load(&dir, &sections).unwrap();
        assert!(defects.contains(cause) && defects.lines().count() == 1, "{sections}: {defects}");
    }
}
