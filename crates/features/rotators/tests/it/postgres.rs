//! PostgreSQL-specific tests: role settings, role attributes and client authentication rules.

use rotation::Step;
use testkit::DatabaseKind;

use crate::fixture::TestDatabase;
use crate::mock_store::{MASTER_SECRET, Secret};

/// The first version in which a master user needs the admin option on a role.
const NEEDS_ADMIN_OPTION: u32 = 160_000;
/// Selects a role's settings and attributes, except the alternate's `role` setting.
const TRAITS: &str = "SELECT concat(rolconnlimit, rolvaliduntil, rolreplication, \
                      (SELECT array_agg((setdatabase, entry) ORDER BY setdatabase, entry) \
                       FROM pg_db_role_setting, unnest(setconfig) entry \
                       WHERE setrole = pg_roles.oid AND entry NOT LIKE 'role=%')) \
                      FROM pg_roles WHERE rolname = ";

/// Runs statements as the master user, and returns the first column of the last result.
async fn run_statements(served: &TestDatabase, statements: &[&str]) -> Vec<String> {
    let mut response = Vec::new();
    for statement in statements {
        response = served.server.query(statement).await.unwrap();
    }
    response
}

async fn traits(served: &TestDatabase, role: &str) -> Vec<String> {
    run_statements(served, &[&format!("{TRAITS} '{role}'")]).await
}

/// Returns a secret for `app` whose master user is not a superuser.
async fn managed(served: &TestDatabase) -> Secret {
    served.server.create_user("app", "the first").await.unwrap();
    run_statements(served, &["CREATE ROLE manager LOGIN CREATEROLE PASSWORD 'of the manager'"]).await;
    let mut value = served.server.secret("app", "the first");
    value["masterarn"] = MASTER_SECRET.into();
    Secret::new(value, served.server.secret("manager", "of the manager"))
}

#[ignore = "postgres, on-change=rotation"]
#[tokio::test]
async fn alternate_copies_settings_and_attributes() {
    let served = TestDatabase::start(DatabaseKind::Postgres).await;
    let rotator = served.rotator();
    let secret = managed(&served).await;
    let version = run_statements(
        &served,
        &[
            "ALTER ROLE app CONNECTION LIMIT 7 VALID UNTIL '2100-01-01'",
            "ALTER ROLE app SET search_path = '$user', 'Shop, \"new\"', public",
            "ALTER ROLE app IN DATABASE postgres SET search_path = ''",
            "ALTER ROLE app SET work_mem = '7MB'",
            "SHOW server_version_num",
        ],
    );
    if version.await[0].parse::<u32>().unwrap() >= NEEDS_ADMIN_OPTION {
        let rejected = secret.refused(&*rotator).await;
        assert!(rejected.contains("WITH ADMIN OPTION"), "{rejected}");
        assert!(traits(&served, "app_clone").await.is_empty(), "a rejected step created a user");
        run_statements(&served, &["GRANT app TO manager WITH ADMIN OPTION, INHERIT FALSE, SET FALSE"]).await;
    }
    secret.rotate(&*rotator).await;
    assert_eq!(traits(&served, "app_clone").await, traits(&served, "app").await);

    // A setting that is reset on the first user is reset on the alternate at its next rotation.
    run_statements(&served, &["ALTER ROLE app RESET work_mem"]).await;
    secret.rotate(&*rotator).await;
    secret.rotate(&*rotator).await;
    let alike = traits(&served, "app").await;
    assert!(alike[0].contains("Shop") && !alike[0].contains("7MB"), "{alike:?}");
    assert_eq!(traits(&served, "app_clone").await, alike);
}

#[ignore = "postgres, on-change=rotation"]
#[tokio::test]
async fn superuser_only_setting_is_reported() {
    let served = TestDatabase::start(DatabaseKind::Postgres).await;
    let rotator = served.rotator();
    let secret = managed(&served).await;
    let own = run_statements(&served, &["ALTER ROLE app SET log_statement = 'none'", "SHOW server_version_num"]).await;
    if own[0].parse::<u32>().unwrap() >= NEEDS_ADMIN_OPTION {
        run_statements(&served, &["GRANT app TO manager WITH ADMIN OPTION"]).await;
    }
    let rejected = secret.refused(&*rotator).await;
    assert!(rejected.contains("log_statement") && rejected.contains("superuser"), "{rejected}");
    assert!(traits(&served, "app_clone").await.is_empty(), "a rejected step created a user");
    run_statements(
        &served,
        &["CREATE ROLE app_clone LOGIN IN ROLE app", "ALTER ROLE app_clone SET log_statement = 'none'"],
    )
    .await;
    if own[0].parse::<u32>().unwrap() >= NEEDS_ADMIN_OPTION {
        run_statements(&served, &["GRANT app_clone TO manager WITH ADMIN OPTION"]).await;
    }
    secret.rotation(2).step(&*rotator, Step::SetSecret).await.unwrap();
}

/// Otherwise a user who can create functions in a schema on the search path could act as the master user.
#[ignore = "postgres, on-change=rotation"]
#[tokio::test]
async fn master_never_calls_user_defined_functions() {
    let served = TestDatabase::start(DatabaseKind::Postgres).await;
    let secret = served.user("app", true).await;
    let body = "BEGIN RAISE 'called'; END";
    run_statements(
        &served,
        &[
            "ALTER ROLE app SET work_mem = '7MB'",
            &format!("CREATE FUNCTION public.unnest(text[]) RETURNS SETOF text LANGUAGE plpgsql AS $${body}$$"),
        ],
    )
    .await;
    served.server.query("SELECT unnest('{a}'::text[])").await.unwrap_err();
    secret.rotate(&*served.rotator()).await;
}

#[ignore = "postgres, on-change=rotation"]
#[tokio::test]
async fn hba_rejection_is_not_blamed_on_password() {
    let served = TestDatabase::start(DatabaseKind::Postgres).await;
    let rotator = served.rotator();
    let secret = served.user("app", false).await;
    run_statements(&served, &["ALTER ROLE app NOLOGIN"]).await;
    let rejected = secret.rotation(1).step(&*rotator, Step::TestSecret).await.unwrap_err().message;
    assert!(rejected.contains("28000") && rejected.contains("may not log in"), "{rejected}");

    let rules = run_statements(&served, &["ALTER ROLE app LOGIN", "SHOW hba_file"]).await.remove(0);
    let only_master = "host all master 127.0.0.1/32 scram-sha-256";
    run_statements(&served, &[&format!("COPY (SELECT '{only_master}') TO '{rules}'"), "SELECT pg_reload_conf()"]).await;
    let rejected = loop {
        // The server reloads its rules asynchronously.
        if let Err(rejected) = secret.rotation(1).step(&*rotator, Step::TestSecret).await {
            break rejected.message;
        }
    };
    assert!(rejected.contains("pg_hba.conf") && rejected.contains("--tls-mode require"), "{rejected}");
}

#[ignore = "postgres, on-change=rotation"]
#[tokio::test]
async fn verifier_uses_server_scram_iterations() {
    let served = TestDatabase::start(DatabaseKind::Postgres).await;
    let rotator = served.rotator();
    let setting = "SELECT name FROM pg_settings WHERE name = 'scram_iterations'";
    let wanted = if run_statements(&served, &[setting]).await.is_empty() {
        "4096"
    } else {
        run_statements(&served, &["ALTER DATABASE postgres SET scram_iterations = 20000"]).await;
        "20000"
    };
    for (name, alternating) in [("single", false), ("turns", true)] {
        let secret = served.user(name, alternating).await;
        secret.rotate(&*rotator).await;
        let (_, value) = secret.current();
        let kept =
            format!("SELECT rolpassword FROM pg_authid WHERE rolname = '{}'", value["username"].as_str().unwrap());
        let kept = run_statements(&served, &[&kept]).await.remove(0);
        assert!(kept.starts_with(&format!("SCRAM-SHA-256${wanted}:")), "{name}");
        assert!(served.accepts_login(&value).await);
    }
}
