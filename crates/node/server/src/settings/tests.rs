use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::time::SystemTime;

use net::pki::CertificateAuthority;
use state::SettingKey;

use super::*;
use crate::config::Material;
use crate::config::example_with;
use crate::config::shared::Shared;

const SECRET: &str = "canary-secret-0123456789";
const SMTP: [(&str, &str); 4] = [
    ("notify.smtp.address", "mail.example.com:25"),
    ("notify.smtp.from", "conclave@example.com"),
    ("notify.smtp.allow_domains", "['example.com']"),
    ("notify.smtp.tls", "none"),
];

fn values(settings: &[(&str, &str)]) -> SettingValues {
    let mut values = SettingValues::default();
    for (name, value) in settings {
        values.insert(SettingKey::named(name).unwrap(), value);
    }
    values
}

fn validate(settings: &[(&str, &str)]) -> Result<(), String> {
    let config = Arc::new(example_with("").unwrap());
    let confinement = Confinement::new(&config.node.data_dir, Path::new("/etc/conclave/conclave.toml"));
    let section = SettingKey::named(settings[0].0).unwrap().section();
    let result = Loader { config, confinement, ports: Vec::new() }.validate(
        &values(settings),
        section,
        Some([10, 0, 0, 5].into()),
    );
    result.map_err(|error| format!("{error:#}"))
}

fn reported(component: Component, file: &str, cluster: &[(&str, &str)]) -> Vec<consensus::ReportedSetting> {
    report::settings(component, &component.input(&example_with(file).unwrap().shared, &values(cluster)).unwrap())
}

fn ca() -> String {
    CertificateAuthority::create("receiver", SystemTime::now()).unwrap().to_pem().0.to_owned()
}

#[test]
fn every_key_is_parsed_and_reported_without_secrets() {
    let ca = ca();
    let sample = |key: SettingKey| match key.field() {
        _ if key.kind == state::SettingKind::Secret => SECRET,
        "ca" | "certificate" => ca.as_str(),
        "address" => "example.com:1",
        "url" => "https://example.com/canary-secret-0123456789?token=canary-secret-0123456789",
        "allow_networks" | "trusted_proxies" => "['10.0.0.0/8']",
        "allow_hosts" | "allow_domains" => "['example.com']",
        "allow_loopback" | "confirm_by_close" | "lease" | "retire_barrier_terms" => "true",
        "retry_after_s" => "[1, 2]",
        "max_message_bytes" => "4096",
        "max_bytes" => "1073741824",
        "tls" => "tls",
        "trial" => "none",
        "currency" => "EUR",
        _ => "5",
    };
    let all: Vec<_> = SettingKey::ALL.iter().map(|key| (key.name, sample(*key))).collect();
    let mut count = 0;
    for component in Component::ALL {
        let mut shared = Shared::parse(&component.input(&[], &values(&all)).unwrap()).unwrap();
        for key in component.keys().filter(|key| key.kind.is_file()) {
            assert!(matches!(shared.material(key), Some(Material::Stored(_))), "{}", key.name);
        }
        let settings = reported(component, "", &all);
        assert!(!format!("{settings:?}").contains(SECRET), "{settings:?}");
        assert!(settings.iter().all(|setting| setting.source == "cluster"), "{settings:?}");
        count += settings.len();
    }
    assert_eq!(count + 3, SettingKey::ALL.len(), "only the keys in [cluster] and [iam] belong to no component");
}

#[test]
fn invalid_settings_are_rejected_as_in_a_file() {
    let ca = ca();
    let lines = format!("{SECRET}\n{SECRET}");
    let https = [("audit.https.url", "https://siem.example.com/"), ("audit.https.ca", ca.as_str())];
    for (settings, reason) in [
        (&[("oidc.allow_networks", "['example.com']")][..], "not a valid network"),
        (&[("oidc.allow_hosts", "example.com")], "expected a TOML value"),
        (&[("oidc.allow_hosts", "[]\nallow_networks = []")], "expected a TOML value"),
        (&[("client.trusted_proxies", "['0.0.0.0/0']")], "list only the load balancers"),
        (&[("client.trusted_proxies", "['10.0.0.0/24']")], "would lock you out"),
        (&[("limits.request_burst", "0")], "nonzero"),
        (&[("audit.days", "0")], "must be 1 to 3650"),
        (&[("rotation.per_second", "0")], "must be 1 to 100"),
        (&[("usage.currency", "euro")], "three capital letters"),
        (&[("usage.price_per_secret_month", "nan")], "must be 0 to 1000000"),
        (&[("audit.https.url", "http://siem.example.com/")], "https://"),
        (&[https[0], ("audit.https.ca", SECRET)], "PEM"),
        (&[https[0], https[1], ("audit.https.authorization_file", lines.as_str())], "single line"),
        (&[("audit.syslog.ca", ca.as_str())], "missing field `address`"),
        (&[("notify.signing_key_file", "short")], "at least 16 bytes"),
        (&[SMTP[0], SMTP[1], SMTP[3], ("notify.smtp.allow_domains", "['*.example.com']")], "wildcards"),
        (&[("audit.file.path", "audit.json")], "must be absolute"),
    ] {
        let error = validate(settings).unwrap_err();
        assert!(error.contains(reason) && !error.contains(SECRET), "{error}");
    }
    assert_eq!(validate(&https), Ok(()));
    assert_eq!(validate(&[("client.trusted_proxies", "['10.0.0.9']")]), Ok(()));
    assert_eq!(validate(&SMTP), Ok(()));
}

#[test]
fn file_replaces_whole_section() {
    let cluster = [("usage.currency", "EUR"), ("usage.trial", "none")];
    let shown = |file| {
        let settings = reported(Component::Usage, file, &cluster).into_iter();
        let settings = settings.filter(|it| !it.key.contains("price"));
        settings.map(|it| format!("{} {}", it.value, it.source)).collect::<Vec<_>>()
    };
    assert_eq!(shown("[usage]\ncurrency = 'CHF'"), ["\"CHF\" file", "\"per-secret\" default"]);
    // This key is not a cluster setting, so it overrides nothing.
    assert_eq!(shown("[usage]\ncount_requests = false"), ["\"EUR\" cluster", "\"none\" cluster"]);
}

#[test]
fn equivalent_values_have_equal_fingerprints() {
    let dir = tempfile::tempdir().unwrap();
    let key = dir.path().join("key");
    fs::write(&key, format!("{SECRET}\n")).unwrap();
    fs::set_permissions(&key, fs::Permissions::from_mode(0o600)).unwrap();
    let fingerprints = |file: &str, cluster: &[(&str, &str)]| {
        reported(Component::Notify, file, cluster).into_iter().map(|it| it.fingerprint).collect::<Vec<_>>()
    };
    let file =
        format!("[notify]\nallow_hosts = ['a', 'b']\nallow_loopback = false\nsigning_key_file = '{}'", key.display());
    let cluster = |secret| [("notify.allow_hosts", "['b', 'a']"), ("notify.signing_key_file", secret)];
    assert_eq!(fingerprints(&file, &[]), fingerprints("", &cluster(SECRET)));
    assert_ne!(fingerprints(&file, &[]), fingerprints("", &cluster("another-secret-0123456789")));
}

#[test]
fn local_size_limit_keeps_the_cluster_retention_period() {
    let settings = reported(Component::AuditRetention, "[audit]\nmax_bytes = 1073741824", &[("audit.days", "2555")]);
    let shown: Vec<_> = settings.iter().map(|it| format!("{} {}", it.value, it.source)).collect();
    assert_eq!(shown, ["2555 cluster", "1073741824 file"]);
}
