//! Tests alternating users with a master that has only the manual's privileges: rotation, retirement and revocation.

use mongodb::bson::doc;
use rotation::{Purpose, Step};
use rotators::Kind;
use testkit::DatabaseKind;
use types::TlsMode;

use crate::fixture::TestDatabase;
use crate::mock_store::Secret;

impl TestDatabase {
    /// Creates `name` with a role, and a master for it.
    async fn user_with_deputy(&self, name: &str) -> Secret {
        let deputy = format!("{name}_deputy");
        let secret = self.user(name, true).await;
        self.server.create_user(&deputy, "the first").await.unwrap();
        let role = format!("{name}_role");
        let statements = match self.software {
            DatabaseKind::Postgres => format!(
                "CREATE ROLE {role}; GRANT {role} TO {name}; ALTER ROLE {deputy} CREATEROLE; \
                 GRANT {name} TO {deputy} WITH ADMIN OPTION"
            ),
            DatabaseKind::MariaDb | DatabaseKind::MySql => format!(
                "CREATE DATABASE IF NOT EXISTS shop; CREATE ROLE {role}; GRANT {role} TO {name}; \
                 SET DEFAULT ROLE {role} {} {name}; GRANT SELECT, DELETE ON shop.* TO {name}; \
                 GRANT CREATE USER ON *.* TO {deputy}; GRANT SELECT ON mysql.* TO {deputy}; \
                 GRANT SELECT, DELETE ON shop.* TO {deputy} WITH GRANT OPTION; \
                 GRANT {role} TO {deputy} WITH ADMIN OPTION",
                if self.software == DatabaseKind::MySql { "TO" } else { "FOR" }
            ),
            DatabaseKind::MongoDb => {
                let roles = ["admin", "app"].map(|database| doc! {"role": "userAdmin", "db": database});
                self.server.command(doc! {"updateUser": &deputy, "roles": roles.as_slice()}).await.unwrap();
                self.server.grant(name).await.unwrap();
                String::new()
            }
        };
        self.execute_script(&statements).await;
        Secret::new(secret.value(1), self.secret(&deputy, false).value(1))
    }

    async fn execute_script(&self, statements: &str) {
        for statement in statements.split(';').filter(|statement| !statement.is_empty()) {
            self.server.query(statement).await.unwrap();
        }
    }

    /// Returns a MySQL or MariaDB user's grants, without its name and password.
    async fn grants(&self, user: &str) -> Vec<String> {
        let lines = self.server.query(&format!("SHOW GRANTS FOR {user}")).await.unwrap();
        let anonymous = |line: &String| {
            let line = line.replace(&format!("`{user}`"), "USER");
            line.split(" IDENTIFIED ").next().unwrap().to_owned()
        };
        let mut lines: Vec<_> = lines.iter().map(anonymous).collect();
        lines.sort();
        lines
    }
}

async fn rotates_and_retires(software: DatabaseKind) {
    let served = TestDatabase::start(software).await;
    for (name, mode) in [("secure", TlsMode::VerifyFull), ("plain", TlsMode::Disable)] {
        // MySQL 9 accepts no password hash.
        if software == DatabaseKind::MySql && mode == TlsMode::Disable {
            continue;
        }
        let rotator = served.rotator_with(|config| {
            let Kind::BuiltIn { tls_mode, .. } = &mut config.kind else { unreachable!("not a database") };
            *tls_mode = Some(mode);
        });
        let secret = served.user_with_deputy(name).await;
        for _ in 0..2 {
            let version = secret.rotate(&*rotator).await;
            assert!(served.accepts_login(&secret.value(version - 1)).await);
            for _ in 0..2 {
                secret.retire(&*rotator).await.unwrap();
            }
            assert!(!served.accepts_login(&secret.value(version - 1)).await, "the retired password still works");
            assert!(served.accepts_login(&secret.value(version)).await);
        }

        // A rollback restores the active user's password.
        let mut rotation = secret.rotation(4);
        for step in [Step::CreateSecret, Step::SetSecret] {
            rotation.step(&*rotator, step).await.unwrap();
        }
        served.server.set_password(name, "overwritten").await.unwrap();
        rotation.purpose = Purpose::RollBack;
        for step in [Step::SetSecret, Step::TestSecret] {
            rotation.step(&*rotator, step).await.unwrap();
        }

        // The previous version names the active user, and then a user that does not exist.
        let mut previous = secret.value(1);
        for user in [name, "dropped"] {
            previous["username"] = user.into();
            secret.put(2, previous.clone());
            secret.retire(&*rotator).await.unwrap();
            assert!(served.accepts_login(&secret.current().1).await);
        }
        served.server.create_user("dropped", "the first").await.unwrap();
        match software {
            DatabaseKind::MongoDb => drop(served.server.command(doc! {"dropUser": "dropped"}).await.unwrap()),
            _ => served.execute_script("DROP USER dropped").await,
        }

        // What is revoked from the active user stays revoked.
        if software == DatabaseKind::MongoDb {
            served.server.command(doc! {"updateUser": name, "roles": []}).await.unwrap();
        } else {
            served.execute_script(&format!("REVOKE {name}_role FROM {name}")).await;
        }
        for _ in 0..2 {
            secret.rotate(&*rotator).await;
            let user = secret.current().1["username"].as_str().unwrap().to_owned();
            let has_role = match software {
                DatabaseKind::MongoDb => served.server.is_granted(&user).await.unwrap(),
                DatabaseKind::Postgres => {
                    let query = format!("SELECT pg_has_role('{user}', '{name}_role', 'MEMBER')");
                    served.server.query(&query).await.unwrap() != ["f"]
                }
                _ => served.grants(&user).await.iter().any(|grant| grant.starts_with(&format!("GRANT `{name}_role`"))),
            };
            assert!(!has_role, "{user} has the revoked role");
        }
    }
}

#[ignore = "postgres, on-change=rotation"]
#[tokio::test]
async fn postgres_rotates_and_retires_with_least_privilege() {
    rotates_and_retires(DatabaseKind::Postgres).await;
}

#[ignore = "mariadb, on-change=rotation"]
#[tokio::test]
async fn mariadb_rotates_and_retires_with_least_privilege() {
    rotates_and_retires(DatabaseKind::MariaDb).await;
}

#[ignore = "mysql, on-change=rotation"]
#[tokio::test]
async fn mysql_rotates_and_retires_with_least_privilege() {
    rotates_and_retires(DatabaseKind::MySql).await;
}

#[ignore = "mongodb, on-change=rotation"]
#[tokio::test]
async fn mongodb_rotates_and_retires_with_least_privilege() {
    rotates_and_retires(DatabaseKind::MongoDb).await;
}

/// MariaDB keeps a default role after it is revoked, but lets no other account adopt it.
#[ignore = "mariadb, on-change=rotation"]
#[tokio::test]
async fn mariadb_rotates_with_revoked_default_role() {
    let served = TestDatabase::start(DatabaseKind::MariaDb).await;
    let secret = served.user_with_deputy("app").await;
    served.execute_script("REVOKE app_role FROM app").await;
    secret.rotate(&*served.rotator()).await;
}

async fn revocations_are_copied(software: DatabaseKind) {
    let served = TestDatabase::start(software).await;
    let rotator = served.rotator();
    let secret = served.user_with_deputy("app").await;
    served.execute_script("CREATE TABLE shop.orders (a INT, b INT); CREATE PROCEDURE shop.p() SELECT 1").await;
    // Only the local root may grant a proxy for another user.
    served.server.query_as_root("GRANT PROXY ON other TO app_deputy WITH GRANT OPTION").await.unwrap();
    served.server.query_as_root("GRANT PROXY ON other TO app WITH GRANT OPTION").await.unwrap();
    for privilege in [
        "PROCESS, RELOAD ON *.*",
        "SELECT (a, b), UPDATE (a), INSERT ON shop.orders",
        "EXECUTE ON PROCEDURE shop.p",
        "ALL ON stock.*",
    ] {
        served
            .execute_script(&format!("GRANT {privilege} TO app_deputy WITH GRANT OPTION; GRANT {privilege} TO app"))
            .await;
    }
    served.execute_script("GRANT GRANT OPTION ON shop.* TO app; GRANT app_role TO app WITH ADMIN OPTION").await;

    for revocations in [
        "",
        "REVOKE RELOAD ON *.* FROM app; REVOKE SELECT (b), INSERT ON shop.orders FROM app; \
         REVOKE EXECUTE ON PROCEDURE shop.p FROM app; REVOKE DROP ON stock.* FROM app; \
         REVOKE GRANT OPTION ON shop.* FROM app; REVOKE app_role FROM app; GRANT app_role TO app",
        "REVOKE PROXY ON other FROM app",
        // The master cannot revoke this privilege by name.
        "REVOKE DELETE ON shop.* FROM app, app_deputy",
    ] {
        if revocations.contains("PROXY") {
            served.server.query_as_root(revocations).await.unwrap();
        } else {
            served.execute_script(revocations).await;
        }
        let wanted = served.grants("app").await;
        for user in ["app_clone", "app"] {
            secret.rotate(&*rotator).await;
            assert_eq!(served.grants(user).await, wanted, "{user} after {revocations}");
        }
    }
}

#[ignore = "mariadb, on-change=rotation"]
#[tokio::test]
async fn mariadb_revocations_are_copied() {
    revocations_are_copied(DatabaseKind::MariaDb).await;
}

#[ignore = "mysql, on-change=rotation"]
#[tokio::test]
async fn mysql_revocations_are_copied() {
    revocations_are_copied(DatabaseKind::MySql).await;
}
