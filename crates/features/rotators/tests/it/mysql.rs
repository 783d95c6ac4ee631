//! Tests realistic MySQL and MariaDB setups: accounts with limits, password policies or host restrictions, and
//! auto-generated server certificates.

use rotation::Step;
use rotators::Kind;
use testkit::DatabaseKind;
use types::TlsMode;

use crate::application::connect_to_mysql;
use crate::fixture::TestDatabase;
use crate::mock_store::Secret;

impl TestDatabase {
    /// Runs statements as the master user.
    async fn execute_all(&self, statements: &[&str]) {
        for statement in statements {
            self.server.query(statement).await.unwrap();
        }
    }

    /// Counts the accounts with this user name.
    async fn accounts(&self, name: &str) -> usize {
        self.server.query(&format!("SELECT Host FROM mysql.user WHERE User = '{name}'")).await.unwrap().len()
    }

    /// Returns an account's settings, without its name and password.
    async fn settings(&self, account: &str) -> String {
        let created = self.server.query(&format!("SHOW CREATE USER {account}")).await.unwrap().concat();
        // MySQL keeps printing a limit after it was reset.
        created.split_once(" REQUIRE ").expect("no settings").1.replace(" MAX_USER_CONNECTIONS 0", "")
    }
}

/// Runs setSecret for the next version and returns why it fails.
async fn refusal(served: &TestDatabase, secret: &Secret) -> String {
    let rotator = served.rotator();
    let rotation = secret.rotation(2);
    rotation.step(&*rotator, Step::CreateSecret).await.unwrap();
    rotation.step(&*rotator, Step::SetSecret).await.unwrap_err().message
}

/// The alternate mirrors the original user, even after its settings change.
async fn alternate_copies_settings(software: DatabaseKind) {
    let served = TestDatabase::start(software).await;
    let rotator = served.rotator();
    let rules = "REQUIRE SSL WITH MAX_USER_CONNECTIONS 30 PASSWORD EXPIRE INTERVAL 90 DAY";
    let of_mysql = if software == DatabaseKind::MySql { "PASSWORD HISTORY 3 FAILED_LOGIN_ATTEMPTS 9" } else { "" };
    served.execute_all(&[&format!("CREATE USER app@'127.0.0.%' IDENTIFIED BY 'the first' {rules} {of_mysql}")]).await;
    let secret = served.secret("app", true);
    secret.rotate(&*rotator).await;
    let settings = served.settings("app@'127.0.0.%'").await;
    assert!(settings.contains("SSL") && settings.contains("MAX_USER_CONNECTIONS 30"), "{settings}");
    assert_eq!(served.settings("app_clone@'127.0.0.%'").await, settings);

    served
        .execute_all(&["ALTER USER app_clone@'127.0.0.%' WITH MAX_QUERIES_PER_HOUR 4000 MAX_USER_CONNECTIONS 0"])
        .await;
    secret.rotate(&*rotator).await;
    let settings = served.settings("app@'127.0.0.%'").await;
    assert!(settings.contains("QUERIES_PER_HOUR 4000") && !settings.contains("CONNECTIONS 30"), "{settings}");
    assert_eq!(served.settings("app_clone@'127.0.0.%'").await, settings);
    assert_eq!((served.accounts("app").await, served.accounts("app_clone").await), (1, 1));
}

#[ignore = "mysql, on-change=rotation"]
#[tokio::test]
async fn mysql_alternate_copies_settings() {
    alternate_copies_settings(DatabaseKind::MySql).await;
}

#[ignore = "mariadb, on-change=rotation"]
#[tokio::test]
async fn mariadb_alternate_copies_settings() {
    alternate_copies_settings(DatabaseKind::MariaDb).await;
}

/// Covers accounts that cannot alternate, and logins that need a manual fix.
async fn failure_explains_its_cause(software: DatabaseKind) {
    let served = TestDatabase::start(software).await;
    let several = served.user("several", true).await;
    served.execute_all(&["CREATE USER several@localhost IDENTIFIED BY 'another'"]).await;
    let rejected = refusal(&served, &several).await;
    assert!(rejected.contains("accounts for several hosts"), "{rejected}");

    let weak = served.user("weak", true).await;
    served
        .execute_all(&[
            "CREATE DATABASE shop",
            "GRANT SELECT ON shop.* TO weak@'%'",
            "CREATE USER deputy@'%' IDENTIFIED BY 'the first'",
            "GRANT CREATE USER ON *.* TO deputy@'%'",
            "GRANT SELECT ON mysql.* TO deputy@'%'",
        ])
        .await;
    let weak = Secret::new(weak.value(1), served.secret("deputy", false).value(1));
    let rejected = refusal(&served, &weak).await;
    assert!(rejected.contains("a privilege is missing") && rejected.contains("WITH GRANT OPTION"), "{rejected}");
    assert_eq!((served.accounts("several_clone").await, served.accounts("weak_clone").await), (0, 1));

    let locked = served.user("locked", false).await;
    served.execute_all(&["ALTER USER locked@'%' ACCOUNT LOCK"]).await;
    let rejected = refusal(&served, &locked).await;
    assert!(
        rejected.starts_with("cannot log in with the current password") && rejected.contains("is locked"),
        "{rejected}"
    );

    if software == DatabaseKind::MySql {
        let old = served.user("old", false).await;
        served.execute_all(&["ALTER USER old@'%' PASSWORD EXPIRE"]).await;
        let rejected = refusal(&served, &old).await;
        assert!(rejected.contains("the password has expired"), "{rejected}");
    }
}

#[ignore = "mysql, on-change=rotation"]
#[tokio::test]
async fn mysql_failure_explains_its_cause() {
    failure_explains_its_cause(DatabaseKind::MySql).await;
}

#[ignore = "mariadb, on-change=rotation"]
#[tokio::test]
async fn mariadb_failure_explains_its_cause() {
    failure_explains_its_cause(DatabaseKind::MariaDb).await;
}

/// MariaDB lets a user with an expired password log in to change it. MySQL does not.
#[ignore = "mariadb, on-change=rotation"]
#[tokio::test]
async fn mariadb_rotates_expired_password() {
    let served = TestDatabase::start(DatabaseKind::MariaDb).await;
    let secret = served.user("app", false).await;
    served.execute_all(&["ALTER USER app@'%' PASSWORD EXPIRE"]).await;
    secret.rotate(&*served.rotator()).await;
}

#[ignore = "mysql, on-change=rotation"]
#[tokio::test]
async fn mysql_password_has_special_characters_only_for_a_policy() {
    let served = TestDatabase::start(DatabaseKind::MySql).await;
    let secret = served.user("app", true).await;
    let special_characters =
        || secret.current().1["password"].as_str().unwrap().matches(|c: char| !c.is_ascii_alphanumeric()).count();
    secret.rotate(&*served.rotator()).await;
    assert_eq!(special_characters(), 0);

    // Unlike a node's, the mock store's passwords can lack a digit or a letter case.
    let policy = "SET GLOBAL validate_password.number_count = 0, validate_password.mixed_case_count = 0, \
                  validate_password.special_char_count = 2";
    served.execute_all(&["INSTALL COMPONENT 'file://component_validate_password'", policy]).await;
    secret.rotate(&*served.rotator()).await;
    assert_eq!(special_characters(), 2);
}

/// The server locks a user after failed logins, and the step itself starts with a failed login.
async fn unlocks_blocked_alternate(software: DatabaseKind) {
    let served = TestDatabase::start(software).await;
    let rotator = served.rotator();
    let secret = served.user("app", true).await;
    secret.rotate(&*rotator).await;
    served
        .execute_all(&[if software == DatabaseKind::MySql {
            "ALTER USER app@'%' FAILED_LOGIN_ATTEMPTS 2 PASSWORD_LOCK_TIME UNBOUNDED"
        } else {
            "SET GLOBAL max_password_errors = 2"
        }])
        .await;
    let (_, mut wrong) = secret.current();
    wrong["username"] = "app".into();
    for _ in 0..3 {
        connect_to_mysql(&wrong).await.unwrap_err();
    }
    connect_to_mysql(&secret.value(1)).await.expect_err("the user is not blocked");
    secret.rotate(&*rotator).await;
    connect_to_mysql(&secret.current().1).await.unwrap();
}

#[ignore = "mysql, on-change=rotation"]
#[tokio::test]
async fn mysql_unlocks_blocked_alternate() {
    unlocks_blocked_alternate(DatabaseKind::MySql).await;
}

#[ignore = "mariadb, on-change=rotation"]
#[tokio::test]
async fn mariadb_unlocks_blocked_alternate() {
    unlocks_blocked_alternate(DatabaseKind::MariaDb).await;
}

/// For about half of all unknown user names, MySQL 8.4 responds as if it lacked their authentication plugin.
#[ignore = "mysql, on-change=rotation"]
#[tokio::test]
async fn mysql_creates_missing_alternate() {
    let served = TestDatabase::start(DatabaseKind::MySql).await;
    let rotator = served.rotator();
    for name in ["app", "shop", "billing", "orders", "users", "mail", "search", "stock"] {
        let secret = served.user(name, true).await;
        secret.rotate(&*rotator).await;
        connect_to_mysql(&secret.current().1).await.unwrap();
    }
}

#[ignore = "mysql, on-change=rotation"]
#[tokio::test]
async fn mysql_supports_require_current_password() {
    let served = TestDatabase::start(DatabaseKind::MySql).await;
    let rotator = served.rotator();
    let secret = served.user("app", false).await;
    served.execute_all(&["ALTER USER app@'%' PASSWORD REQUIRE CURRENT"]).await;
    for _ in 0..2 {
        secret.rotate(&*rotator).await;
        connect_to_mysql(&secret.current().1).await.unwrap();
    }
}

#[ignore = "mysql, on-change=rotation"]
#[tokio::test]
async fn mysql_generated_certificate_matches_no_host() {
    let served = TestDatabase::start(DatabaseKind::MySql).await;
    let secret = served.user("app", false).await;
    served
        .execute_all(&[
            "SET GLOBAL ssl_ca = 'ca.pem', ssl_cert = 'server-cert.pem', ssl_key = 'server-key.pem'",
            "ALTER INSTANCE RELOAD TLS",
        ])
        .await;
    let own = served.server.generated_ca().unwrap();
    for (ca, mode, refusal) in [
        (Some(&own), None, Some("--tls-mode verify-ca")),
        (Some(&own), Some(TlsMode::VerifyCa), None),
        (None, Some(TlsMode::VerifyCa), Some("--rotator-ca")),
        (None, Some(TlsMode::Require), None),
    ] {
        let rotator = served.rotator_with(|config| {
            config.ca = ca.cloned();
            let Kind::BuiltIn { tls_mode, .. } = &mut config.kind else { unreachable!("not a database") };
            *tls_mode = mode;
        });
        let tried = secret.rotation(1).step(&*rotator, Step::TestSecret).await;
        match refusal {
            None => tried.unwrap(),
            Some(advice) => {
                let rejected = tried.unwrap_err().message;
                assert!(rejected.contains(advice), "{mode:?}: {rejected}");
            }
        }
    }
}
