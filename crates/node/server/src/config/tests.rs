//! Tests for configuration parsing and validation.

use super::*;

const EXAMPLE: &str = include_str!("../../../../../deploy/conclave.toml");

fn parse(text: &str, environment: &[(&str, &str)]) -> anyhow::Result<Config> {
    Config::parse(text, environment.iter().map(|(n, v)| ((*n).to_owned(), (*v).to_owned())))
}

#[test]
fn example_parses() {
    let config = parse(EXAMPLE, &[]).unwrap();
    assert_eq!(config.node.id, NodeId(1));
    assert_eq!(config.raft.timing(), consensus::Timing::default());
    assert_eq!(config.limits.service(), Limits::default().service());
    assert_eq!(config.storage.tuning().retention, consensus::Retention::default());
}

#[test]
fn trusted_proxies_are_validated_and_inherited() {
    let with = |value| parse(EXAMPLE, &[("CONCLAVE_CLIENT_TRUSTED_PROXIES", value)]);
    let proxies = with(r#"["fd00::/64", "10.0.0.9"]"#).unwrap().client.trusted_proxies;
    assert_eq!(proxies.to_strings(), ["10.0.0.9/32", "fd00::/64"]);
    let error = format!("{:#}", with(r#"["0.0.0.0/0"]"#).unwrap_err());
    assert!(error.contains("trusted_proxies") && error.contains("list only the load balancers"), "{error}");
    let former = EXAMPLE.replace("# trusted_proxies", "trusted_proxies");
    assert_eq!(inherit::InheritedConfig::merge(EXAMPLE, &former).unwrap().kept, ["client.trusted_proxies"]);
}

#[test]
fn election_timeouts_scale_with_heartbeat() {
    let timing = |environment: &[(&str, &str)]| {
        let timing = parse(EXAMPLE, environment).unwrap().raft.timing();
        [timing.heartbeat, timing.election_min, timing.election_max].map(|interval| interval.as_millis())
    };
    let heartbeat = ("CONCLAVE_RAFT_HEARTBEAT_MS", "900");
    assert_eq!(timing(&[heartbeat]), [900, 2_400, 4_800]);
    assert_eq!(timing(&[heartbeat, ("CONCLAVE_RAFT_ELECTION_MAX_MS", "6000")]), [900, 2_400, 6_000]);
    // Settings that earlier releases accept keep their meaning.
    let short = ("CONCLAVE_RAFT_HEARTBEAT_MS", "50");
    assert_eq!(timing(&[short]), [50, 400, 800]);
    assert_eq!(timing(&[short, ("CONCLAVE_RAFT_ELECTION_MIN_MS", "300")]), [50, 300, 800]);
    let longer = ("CONCLAVE_RAFT_HEARTBEAT_MS", "200");
    assert_eq!(timing(&[longer, ("CONCLAVE_RAFT_ELECTION_MAX_MS", "500")]), [200, 400, 500]);
}

#[test]
fn storage_settings_are_applied() {
    let text = format!(
        "{EXAMPLE}\n[storage]\nlog_segment_bytes = 1048576\ncheckpoint_log_bytes = 2000\n\
         checkpoint_age_s = 30\nkept_log_entries = 40\nkept_log_bytes = 5000\n"
    );
    let tuning = parse(&text, &[]).unwrap().storage.tuning();
    assert_eq!(tuning.log, LogOptions { segment_bytes: 1 << 20, ..LogOptions::default() });
    let expected = consensus::Retention {
        log_bytes: 2_000,
        age: Some(Duration::from_secs(30)),
        retained_entries: 40,
        retained_bytes: 5_000,
    };
    assert_eq!(tuning.retention, expected);
    for (key, value) in [
        ("LOG_SEGMENT_BYTES", "1023"),
        ("LOG_SEGMENT_BYTES", "1048577"),
        ("LOG_SEGMENT_BYTES", "2147483648"),
        ("CHECKPOINT_LOG_BYTES", "0"),
        ("CHECKPOINT_AGE_S", "0"),
    ] {
        assert!(parse(EXAMPLE, &[(&format!("CONCLAVE_STORAGE_{key}"), value)]).is_err(), "{key} {value}");
    }
}

#[test]
fn short_certificate_lifetime_warns() {
    let lasting = |seconds| parse(EXAMPLE, &[("CONCLAVE_TLS_CERTIFICATE_LIFETIME_S", seconds)]).map(|it| it.tls);
    let usual = parse(EXAMPLE, &[]).unwrap().tls;
    assert_eq!((usual.certificate_lifetime(), usual.short_lifetime_warning()), (Duration::from_hours(90 * 24), None));
    assert!(lasting("120").unwrap().short_lifetime_warning().unwrap().contains("120"));
    for wrong in ["0", "9", "99999999999", "-1"] {
        assert!(lasting(wrong).is_err(), "{wrong}");
    }
}

#[test]
fn zero_rate_means_unlimited() {
    let none = parse(EXAMPLE, &[("CONCLAVE_LIMITS_FAILURES_PER_SECOND", "0")]).unwrap();
    assert_eq!(none.limits.service(), ServiceLimits::default());
    let text = format!("{EXAMPLE}\n[limits]\nrequests_per_second = 50\nrequest_burst = 7\n");
    let rate = parse(&text, &[]).unwrap().limits.service().requests.unwrap();
    assert_eq!((rate.per_second.get(), rate.burst.get()), (50, 7));
    assert!(parse(EXAMPLE, &[("CONCLAVE_LIMITS_REQUEST_BURST", "0")]).is_err());
}

#[test]
fn relaxed_reads_are_off_by_default() {
    assert_eq!(parse(EXAMPLE, &[]).unwrap().reads.relaxed(), RelaxedReads::default());
    let text = format!("{EXAMPLE}\n[reads]\nlease = true\n");
    assert_eq!(parse(&text, &[]).unwrap().reads.relaxed(), RelaxedReads { lease: true, stale_max_age: None });
    let on = parse(EXAMPLE, &[("CONCLAVE_READS_STALE_MAX_AGE_MS", "1500")]).unwrap().reads.relaxed();
    assert_eq!(on, RelaxedReads { lease: false, stale_max_age: Some(Duration::from_millis(1_500)) });
    assert!(parse(EXAMPLE, &[("CONCLAVE_READS_STALE", "true")]).is_err());
    assert!(parse(EXAMPLE, &[("CONCLAVE_READS_STALE_MAX_AGE_MS", "-1")]).is_err());
}

#[test]
fn oidc_allowlists_are_parsed() {
    assert_eq!(parse(EXAMPLE, &[]).unwrap().oidc.key_sources().unwrap(), Destinations::default());
    let text = format!("{EXAMPLE}\n[oidc]\nallow_networks = [\"10.1.0.0/16\"]\n");
    let listed = parse(&text, &[("CONCLAVE_OIDC_ALLOW_HOSTS", "[\"*.example.com\"]")]).unwrap();
    let expected = Destinations::parse(Some(&["10.1.0.0/16".to_owned()]), Some(&["*.example.com".to_owned()]));
    assert_eq!(listed.oidc.key_sources().unwrap(), expected.unwrap());
    let error = parse(EXAMPLE, &[("CONCLAVE_OIDC_ALLOW_NETWORKS", "[\"10.1\"]")]).unwrap_err();
    assert!(error.to_string().contains("10.1"), "{error:#}");
}

#[test]
fn rotation_allowlists_are_parsed() {
    let destinations = |environment: &[(&str, &str)]| {
        parse(EXAMPLE, environment).and_then(|config| Ok(config.rotation.settings(vec![9])?.destinations))
    };
    assert_eq!(destinations(&[]).unwrap(), Destinations::default());
    let listed = destinations(&[("CONCLAVE_ROTATION_ALLOW_HOSTS", "[\"lambda.example.com\"]")]).unwrap();
    assert_eq!(listed, Destinations::parse(None, Some(&["lambda.example.com".to_owned()])).unwrap());
    let rejected = destinations(&[("CONCLAVE_ROTATION_ALLOW_NETWORKS", "[\"10.1\"]")]).unwrap_err();
    assert!(format!("{rejected:#}").contains("[rotation]"), "{rejected:#}");
}

#[test]
fn metrics_default_to_client_port() {
    assert_eq!(parse(EXAMPLE, &[]).unwrap().metrics.listen, None);
    let own = parse(EXAMPLE, &[("CONCLAVE_METRICS_LISTEN", "127.0.0.1:7402")]).unwrap();
    assert_eq!(own.metrics.listen, Some(SocketAddr::from(([127, 0, 0, 1], 7402))));
}

#[test]
fn pkcs11_table_is_parsed() {
    let text = EXAMPLE.replace("# [keys.pkcs11]", "[keys.pkcs11]");
    let uncommented: Vec<&str> = text
        .split_inclusive('\n')
        .skip_while(|line| *line != "[keys.pkcs11]\n")
        .take_while(|line| !line.trim().is_empty())
        .map(|line| line.trim_start_matches("# "))
        .collect();
    assert!(uncommented.len() > 4, "{uncommented:?}");
    let token = parse(&format!("{EXAMPLE}\n{}", uncommented.concat()), &[]).unwrap().keys.pkcs11.unwrap();
    assert_eq!((token.token.as_str(), token.key.as_str(), token.timeout_s), ("conclave", "root", 30));
    assert_eq!(token.refused_pin_note.as_deref(), Some(Path::new("/var/lib/conclave/data/refused-pin")));
    assert_eq!(token.environment.len(), 1);

    let table = |module: &str, more: &str| {
        let required = format!("module = \"{module}\", token = \"t\", key = \"k\", pin_file = \"/pin\"");
        parse(EXAMPLE, &[("CONCLAVE_KEYS_PKCS11", &format!("{{ {required}{more} }}"))])
    };
    assert_eq!(table("/m.so", "").unwrap().keys.pkcs11.unwrap().module, Path::new("/m.so"));
    for (module, more) in [
        ("m.so", ""),
        ("/m.so", ", timeout_s = 0"),
        ("/m.so", ", timeout_s = 601"),
        ("/m.so", ", environment = { \"A=B\" = \"\" }"),
        ("/m.so", ", colour = \"red\""),
    ] {
        assert!(table(module, more).is_err(), "{module}{more}");
    }
}

#[test]
fn keyfile_and_credential_are_exclusive() {
    let directory = ("CREDENTIALS_DIRECTORY", "/run/credentials/conclave.service");
    assert!(parse(EXAMPLE, &[("CONCLAVE_KEYS_KEYFILE_CREDENTIAL", "root"), directory]).is_err(), "both");
    let without = EXAMPLE.replace("keyfile = ", "keyfile_credential = ");
    let keys = parse(&without, &[directory]).unwrap().keys;
    assert!(keys.keyfile.is_none() && keys.keyfile_credential.is_some());
    assert_eq!(keys.credentials_dir.as_deref(), Some(Path::new(directory.1)));
}

#[test]
fn unknown_key_is_rejected() {
    let text = EXAMPLE.replace("[node]", "[node]\ncolour = \"red\"");
    assert!(format!("{:#}", parse(&text, &[]).unwrap_err()).contains("colour"));
    assert!(parse(EXAMPLE, &[("CONCLAVE_NODE_COLOUR", "red")]).is_err());
    assert!(parse(&format!("{EXAMPLE}\n[colours]\n"), &[]).is_err());
}

#[test]
fn environment_overrides_file() {
    let config = parse(
        EXAMPLE,
        &[
            ("CONCLAVE_NODE_ID", "7"),
            ("CONCLAVE_CLIENT_LISTEN", "127.0.0.1:9"),
            ("CONCLAVE_CLUSTER_REGIONS", "[\"eu-west-1\"]"),
            ("CONCLAVE_LOG_FILTER", "1"),
            ("CONCLAVE_ENDPOINTS", "other"),
            ("CONCLAVE_KEY", "other"),
        ],
    )
    .unwrap();
    assert_eq!(config.node.id, NodeId(7));
    assert_eq!(config.client.listen.port(), 9);
    assert_eq!(config.cluster.regions[0].as_str(), "eu-west-1");
    assert_eq!(config.log.filter, "1");
}

#[test]
fn kubernetes_service_links_are_ignored() {
    for (name, value) in [
        ("METRICS_SERVICE_HOST", "10.96.0.7"),
        ("METRICS_SERVICE_PORT", "7402"),
        ("METRICS_SERVICE_PORT_HTTPS", "7402"),
        ("METRICS_PORT", "tcp://10.96.0.7:7402"),
        ("METRICS_PORT_7402_TCP", "tcp://10.96.0.7:7402"),
        ("CLIENT_PORT_7400_TCP_ADDR", "10.96.0.7"),
    ] {
        let config = parse(EXAMPLE, &[(&format!("CONCLAVE_{name}"), value)]);
        assert_eq!(config.unwrap().metrics.listen, None, "{name}");
    }
    assert!(parse(EXAMPLE, &[("CONCLAVE_CLIENT_PORT", "7500")]).is_err());
}

#[test]
fn malformed_override_is_rejected() {
    assert!(parse(EXAMPLE, &[("CONCLAVE_NODE_WORKER_THREADS", "2\nid = 3")]).is_err());
    let odd = |name: &str| [(name.into(), std::os::unix::ffi::OsStringExt::from_vec(vec![0xff]))].into_iter();
    assert!(utf8_variables(odd("CONCLAVE_NODE_DATA_DIR")).unwrap_err().to_string().contains("UTF-8"));
    assert_eq!(utf8_variables(odd("CONCLAVE_ENDPOINTS")).unwrap(), []);
}

#[test]
fn error_names_the_override_that_causes_it() {
    let error = |text: &str, (name, value): (&str, &str)| {
        let variables = [("CONCLAVE_LOG_FILTER", "debug"), (name, value)].map(|(n, v)| (n.to_owned(), v.to_owned()));
        Config::parse_file(Path::new("conclave.toml"), text, &variables).unwrap_err().0
    };
    for variable in [("CONCLAVE_AUDIT_DAYZ", "30"), ("CONCLAVE_AUDIT_DAYS", "0"), ("CONCLAVE_NODE_ID", "one")] {
        let error = error(EXAMPLE, variable);
        assert!(error.starts_with(&format!("conclave.toml, as overridden by {}: ", variable.0)), "{error}");
    }
    let in_file = error(&EXAMPLE.replacen("id = 1", "id = 0", 1), ("CONCLAVE_AUDIT_DAYS", "30"));
    assert!(in_file.starts_with("conclave.toml: "), "{in_file}");
}

#[test]
fn dial_overrides_require_unique_node_ids() {
    let text = format!("{EXAMPLE}\n[peer.dial]\n2 = \"127.0.0.1:1234\"\n");
    assert_eq!(parse(&text, &[]).unwrap().peer.dial[&NodeId(2)], "127.0.0.1:1234");
    assert!(parse(&format!("{EXAMPLE}\n[peer.dial]\ntwo = \"x\"\n"), &[]).is_err());
    assert!(parse(&format!("{EXAMPLE}\n[peer.dial]\n2 = \"x:1\"\n02 = \"y:1\"\n"), &[]).is_err());
}

#[test]
fn lookalike_characters_are_reported_with_line() {
    let line = 1 + EXAMPLE.lines().position(|line| line.starts_with("worker_threads")).unwrap();
    for (changed, what) in [
        ("worker_threads\u{a0}= ", "no-break space"),
        ("worker_threads = “2” # ", "quotation mark, “"),
        ("```\nworker_threads = ", "Markdown"),
    ] {
        let rejected = format!("{:#}", parse(&EXAMPLE.replacen("worker_threads = ", changed, 1), &[]).unwrap_err());
        assert!(rejected.starts_with(&format!("line {line} has ")) && rejected.contains(what), "{rejected}");
    }
    let rejected = parse(&EXAMPLE.replacen("[node]", "[node", 1), &[]).unwrap_err();
    assert!(rejected.to_string().starts_with("invalid TOML on line "), "{rejected}");
}

#[test]
fn any_line_ending_parses_and_errors_name_cause() {
    for ending in ["\r\n", "\r"] {
        assert_eq!(parse(&EXAMPLE.replace('\n', ending), &[]).unwrap().node.worker_threads, 4);
    }
    for (text, cause) in [("# empty\n", "no settings"), (&EXAMPLE.replacen("id = 1", "id = \"1\"", 1), "`node.id`")] {
        let error = format!("{:#}", parse(text, &[]).unwrap_err());
        assert!(error.contains(cause) && !error.contains('\n'), "{error}");
    }
}

#[test]
fn invalid_values_are_rejected() {
    for (from, to) in
        [("id = 1", "id = 0"), ("regions = [", "regions = [] #"), ("worker_threads = ", "worker_threads = 0 #")]
    {
        assert!(parse(&EXAMPLE.replacen(from, to, 1), &[]).is_err(), "{to}");
    }
    assert!(parse(EXAMPLE, &[("CONCLAVE_RAFT_HEARTBEAT_MS", "100000")]).is_err());
}

#[test]
fn default_segment_size_grows_with_the_retained_log() {
    let segment_mib =
        |variables: &[(&str, &str)]| parse(EXAMPLE, variables).unwrap().storage.tuning().log.segment_bytes >> 20;
    let kept = |bytes| ("CONCLAVE_STORAGE_KEPT_LOG_BYTES", bytes);
    assert_eq!(segment_mib(&[]), 8);
    assert_eq!(segment_mib(&[kept("1073741824")]), 32);
    assert_eq!(segment_mib(&[kept("1099511627776")]), 64);
    assert_eq!(segment_mib(&[kept("1073741824"), ("CONCLAVE_STORAGE_LOG_SEGMENT_BYTES", "1048576")]), 1);
}
