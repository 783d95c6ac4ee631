use super::*;
use crate::connection::tests::Home;
use crate::connection::{Connection, ConnectionOptions};

const CREDENTIALS: &str = "[default]\naws_access_key_id = AKIADEFAULT\naws_secret_access_key = a+b/c=\n\
                           [billing]\naws_access_key_id=AKIABILLING\naws_secret_access_key=hunter2#no;comment\n\
                           aws_session_token=FwoG==\n";
const CONFIG: &str = "# of a person\n[default]\nregion = eu-west-1\nservices = conclave\n\
                      [profile billing]\nendpoint_url = https://all:443\nca_bundle = /etc/ca.pem\n\
                      [profile admin]\nrole_arn = arn:aws:iam::123456789012:role/admin\nsource_profile = default\n\
                      [profile own]\naws_access_key_id = AKIAOWN\naws_secret_access_key = s\n\
                      [services conclave]\nsecrets_manager =\n  endpoint_url = https://node-1:7400\nkms =\n  \
                      endpoint_url = https://kms\n";

fn settings(variables: &[(&'static str, &str)]) -> Settings {
    let home = Home::new(variables);
    home.file(".aws/credentials", CREDENTIALS);
    home.file(".aws/config", CONFIG);
    home.with(Settings::read).unwrap()
}

fn id(settings: &Settings) -> Option<&str> {
    settings.access_key.as_ref().map(|key| key.id.as_str())
}

#[test]
fn selects_same_profile_as_aws() {
    let default = settings(&[]);
    assert_eq!(id(&default), Some("AKIADEFAULT"));
    assert_eq!(default.access_key.unwrap().secret.unwrap().as_str(), "a+b/c=");
    assert_eq!(default.endpoint.as_deref(), Some("node-1:7400"));
    assert_eq!(default.region.as_deref(), Some("eu-west-1"));

    let billing = settings(&[("AWS_PROFILE", "billing"), ("AWS_DEFAULT_PROFILE", "own")]);
    assert_eq!(id(&billing), Some("AKIABILLING"));
    assert_eq!((billing.endpoint.as_deref(), billing.ca), (Some("all:443"), Some(PathBuf::from("/etc/ca.pem"))));
    let key = billing.access_key.unwrap();
    assert_eq!(key.secret.unwrap().as_str(), "hunter2#no;comment");
    assert_eq!((key.session_token.unwrap().as_str(), key.profile.as_deref()), ("FwoG==", Some("billing")));

    assert_eq!(id(&settings(&[("AWS_DEFAULT_PROFILE", "own")])), Some("AKIAOWN"));
}

#[test]
fn environment_overrides_profile() {
    let keys = [(ACCESS_KEY_ID, "AKIAENV"), (SECRET_ACCESS_KEY, "s"), ("AWS_PROFILE", "billing")];
    let elsewhere = [("AWS_ENDPOINT_URL", "https://[::1]:7400/"), ("AWS_REGION", "us-west-2")];
    let read = settings(&[&keys[..], &elsewhere].concat());
    assert_eq!((id(&read), read.endpoint.as_deref()), (Some("AKIAENV"), Some("[::1]:7400")));
    assert_eq!(read.region.as_deref(), Some("us-west-2"));
    // An emulator without TLS is not a cluster.
    assert_eq!(settings(&[("AWS_ENDPOINT_URL", "http://localhost:4566")]).endpoint, None);
}

#[test]
fn s3_settings_prefer_named_profile() {
    let home = Home::new(&[
        (ACCESS_KEY_ID, "AKIAENV"),
        (SECRET_ACCESS_KEY, "s"),
        ("AWS_ENDPOINT_URL", "https://cluster"),
        ("AWS_ENDPOINT_URL_S3", "https://store"),
    ]);
    home.file(".aws/credentials", CREDENTIALS);
    home.file(".aws/config", CONFIG);
    let read = |named| home.with(|environment| S3Settings::read(named, environment));
    let store = read(None).unwrap();
    assert_eq!((&*store.access_key.unwrap().id, store.endpoint.as_deref()), ("AKIAENV", Some("https://store")));
    let billing = read(Some("billing")).unwrap();
    assert_eq!(
        (&*billing.access_key.unwrap().id, billing.endpoint.as_deref()),
        ("AKIABILLING", Some("https://all:443"))
    );
    assert_eq!(billing.ca, Some(PathBuf::from("/etc/ca.pem")));
    assert!(read(Some("admin")).unwrap_err().contains("role_arn"));
}

#[test]
fn role_profile_suggests_login() {
    let admin = settings(&[("AWS_PROFILE", "admin")]);
    assert_eq!(id(&admin), None);
    assert!(admin.problem.unwrap().contains("conclave login --role-arn"));
}

#[test]
fn missing_files_are_empty() {
    let read = Home::new(&[]).with(Settings::read).unwrap();
    assert!(read.access_key.is_none() && read.problem.is_none());
}

const KEY: &str = "aws_access_key_id = AKIA\naws_secret_access_key = hunter2\n";

fn home(credentials: &str, config: &str, variables: &[(&'static str, &str)]) -> Home {
    let home = Home::new(variables);
    home.file(".aws/credentials", &credentials.replace("KEY\n", KEY));
    home.file(".aws/config", &config.replace("KEY\n", KEY));
    home
}

fn store(credentials: &str, config: &str, profile: &str) -> Result<S3Settings, String> {
    home(credentials, config, &[("AWS_PROFILE", profile)]).with(|environment| S3Settings::read(None, environment))
}

#[test]
fn accepts_all_botocore_syntax() {
    let capitals = "[default]\nAWS_ACCESS_KEY_ID = AKIA\nAws_Secret_Access_Key = hunter2\n";
    let indented = "  [default]\n\taws_access_key_id: AKIA\n\n\t; note\n\taws_secret_access_key:hunter2";
    for (credentials, config, profile) in [
        ("[default]\nKEY\n", "[profile default]\nregion = eu\n", "default"),
        (capitals, "[default]\nREGION = eu\n", "default"),
        (indented, "[default] # note\nregion=eu", "default"),
        ("\u{feff}[default]\nKEY\n", "\u{feff}[default]\r\nregion = eu\r\n", "default"),
        (
            "[default]\raws_access_key_id = AKIA\raws_secret_access_key = hunter2\r",
            "[default]\rregion = eu\r",
            "default",
        ),
        ("[my team]\nKEY\n", "[profile \"my team\"]\nregion = eu\n", "my team"),
        ("[a]\nKEY\n", "[profile   'a']\nregion = eu\n[profile A]\nregion = us\n[a]\nregion = us\n", "a"),
        ("[a]\nKEY\nregion = eu\n", "[profile a]\nregion = us\naws_access_key_id = OTHER\n", "a"),
        ("", "[default]\nregion = us\nrole_arn = x\n[profile default]\nregion = eu\nKEY\n", "default"),
        ("[a]\nKEY\n", "[DEFAULT]\nregion = eu\n[profile a]\n", "a"),
        ("[a]\nKEY\n", "[profile a]\ns3 =\n  region = us\nregion = eu\ncredential_process = /bin/false\n", "a"),
    ] {
        let store = store(credentials, config, profile).unwrap_or_else(|error| panic!("{config:?}: {error}"));
        let key = store.access_key.unwrap();
        assert_eq!((&*key.id, key.secret.unwrap().as_str()), ("AKIA", "hunter2"), "{credentials:?}");
        assert_eq!(store.region.as_deref(), Some("eu"), "{config:?}");
    }
}

#[test]
fn errors_name_cause_without_leaking_secrets() {
    for (lines, cause) in [
        ("aws_access_key_id = AKIA\n", "line 2: aws_access_key_id has no aws_secret_access_key"),
        ("aws_secret_access_key = hunter2\n", "line 2: aws_secret_access_key has no aws_access_key_id"),
        ("aws_access_key_id = AKIA\naws_secret_access_key =\n", "line 3: aws_secret_access_key is empty"),
        ("aws_access_key_id = AKIA\naws_secret_access_key = \"hunter2\"\n", "line 3: aws_secret_access_key has quotes"),
        ("aws_access_key_id = AKIA\naws_secret_access_key = hunter2 # prod\n", "has a comment"),
        ("KEY\nregion = eu\n  output = hunter2\n", "region continues on line 5"),
        ("KEY\nhunter2\n", "line 4 is neither"),
        ("KEY\nKEY\n", "line 4 repeats a key"),
        ("KEY\n[default]\n", "line 4 repeats the name"),
        ("KEY\ns3 =\n  hunter2\n", "line 5 is indented"),
        ("KEY\ns3 =\n  addressing_style = dns\n", "line 5: addressing_style must be"),
        ("KEY\nendpoint_url = store.test:9000\n", "including the https://"),
        ("KEY\nservices = gone\n", "refers to [services gone]"),
        ("KEY\nrole_arn = arn\n", "role_arn is not supported"),
        ("sso_session = work\n", "sso_session is not supported"),
        ("credential_process = /bin/false hunter2\n", "credential_process failed"),
        ("credential_process = /bin/echo hunter2\n", "must print JSON"),
        ("credential_process = /usr/bin/yes hunter2\n", "printed more than"),
        ("credential_process = /no/such/program\n", "cannot be run"),
    ] {
        let text = format!("[default]\n{lines}");
        for (file, error) in [("credentials", store(&text, "", "default")), ("config", store("", &text, "default"))] {
            let error = error.unwrap_err();
            assert!(error.contains(&format!(".aws/{file}")) && error.contains(cause), "{lines:?}: {error}");
            assert!(!error.contains("hunter2"), "{error}");
        }
    }
    assert!(store("KEY\n", "", "default").unwrap_err().contains("line 1 comes before the first [section]"));
    let unknown = store("[profile a]\nKEY\n", "[a]\n", "a").unwrap_err();
    assert!(unknown.contains("profile a does not exist") && unknown.contains("[profile a] in /"), "{unknown}");
}

#[test]
fn nested_settings_configure_the_store() {
    let config = "[default]\nservices = x\nendpoint_url = https://cluster.test\ns3 =\n    addressing_style = virtual\n\
           [services \"x\"]\nS3 =\n\tendpoint_url = https://store.test\n";
    let read = store("", config, "default").unwrap();
    assert_eq!((read.endpoint.as_deref(), read.is_virtual_hosted), (Some("https://store.test"), Some(true)));
    let ignored = store("[default]\nignore_configured_endpoint_urls = True\n", config, "default").unwrap();
    assert_eq!(ignored.endpoint, None);
}

#[test]
fn credential_process_runs_only_when_needed() {
    let json = r#"{"Version": 1, "AccessKeyId": "ASIA", "SecretAccessKey": "s", "SessionToken": "t"}"#;
    let config = format!("[default]\nKEY\ncredential_process = /bin/echo '{json}'\n");
    let key = store("", &config, "default").unwrap().access_key.unwrap();
    assert_eq!((&*key.id, key.session_token.unwrap().as_str()), ("ASIA", "t"));
    for (endpoint, expected) in [("https://cluster.test", Some("ASIA")), ("", None)] {
        let key = connection(&home("", &config, &[("AWS_ENDPOINT_URL", endpoint)])).details.access_key;
        assert_eq!(key.as_ref().map(|key| &*key.id), expected);
    }
}

#[test]
fn config_paths_are_expanded() {
    for path in ["~/other", "$HOME/other", "${HOME}/other"] {
        let home = Home::new(&[("AWS_CONFIG_FILE", path)]);
        home.file("other", "[default]\nregion = eu\n");
        assert_eq!(home.with(Settings::read).unwrap().region.as_deref(), Some("eu"), "{path}");
    }
}

fn connection(home: &Home) -> Connection {
    home.with(|environment| Connection::find(ConnectionOptions::default(), environment))
}

#[test]
fn invalid_settings_never_fall_back_silently() {
    let remembered = "endpoints = 'other:1'\nca = '/ca'\ncert = '/cert'\nkey = '/key'\n";
    let cluster = [("AWS_ENDPOINT_URL", "https://cluster.test:1"), (CA_BUNDLE, "/ca")];
    for (variable, cause) in [(("AWS_PROFILE", "typo"), "typo does not exist"), ((ACCESS_KEY_ID, "AKIA"), "is not")] {
        let home = home("[default]\nKEY\n", "", &[&cluster[..], &[variable]].concat());
        home.file(".config/conclave/clusters/other.toml", remembered);
        let connection = connection(&home);
        assert_eq!(connection.endpoints_and_ca().unwrap().0, "cluster.test:1");
        assert!(connection.caller().unwrap_err().to_string().contains(cause));
    }
    let home = home("", "endpoint_url = https://cluster.test\n", &[]);
    home.file(".config/conclave/clusters/other.toml", remembered);
    assert!(connection(&home).endpoints_and_ca().unwrap_err().to_string().contains(".aws/config"));
}

#[test]
fn missing_access_key_error_names_the_files() {
    let problem = home("[Default]\nKEY\n", "", &[]).with(Settings::read).unwrap().problem.unwrap();
    assert!(problem.contains("[default] in /") && problem.contains(".aws/credentials"), "{problem}");
}
