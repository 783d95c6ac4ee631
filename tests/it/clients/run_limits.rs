//! `conclave run` refuses an environment with which the program cannot start, and never stops a program for one.

use std::fs;

use serde_json::{Value, json};
use testkit::Cluster;

use super::run::{Background, shell, wait_for_line, write};

#[ignore = "cluster"]
#[test]
fn unusable_value_does_not_stop_the_program() {
    let cluster = Cluster::start(1).unwrap();
    let put = |key: &str, text: &str, state: &str| {
        let mut value = json!({ "one": "", "each": "", "path": "/usr/bin:/bin", "state": state });
        value[key] = Value::from(text);
        write(&cluster, "secret put app", &value.to_string());
    };
    write(&cluster, "secret create app", "{}");
    put("one", "", "first");
    let mut file = "ONE=conclave://app#one\nTRIPLE=${ONE}${ONE}${ONE}\nSTATE=conclave://app#state\n".to_owned();
    file += "PATH=conclave://app#path\n";
    file.extend((0..120).map(|number| format!("EACH{number}=conclave://app#each\n")));
    fs::write(cluster.dir().join("app.env"), file).unwrap();
    let mut services = ["restart", "exit"].map(|action| {
        let script = format!("echo $STATE >> {action}; exec sleep 600");
        let program = shell(&cluster, &format!("--env-file app.env --on-change {action}"), &script);
        let service = Background::start(&cluster, action, &program);
        wait_for_line(&service.log, "first");
        service
    });

    let large = "x".repeat(60_000);
    for (key, text, warning) in [
        ("one", large.as_str(), "TRIPLE exceeds the system's limit of 128 KiB"),
        ("each", &large, "the variables and arguments exceed the system's limit"),
        ("one", "a\0b", "contains a NUL character"),
        ("path", "/missing", "cannot find sh in the new PATH"),
    ] {
        put(key, text, "unusable");
        for service in &mut services {
            service.wait_for_warning(warning);
            assert_eq!(service.child.try_wait().unwrap(), None, "{warning}");
        }
    }

    put("one", "", "second");
    let [restarted, stopped] = &mut services;
    wait_for_line(&restarted.log, "second");
    assert_eq!(fs::read_to_string(&restarted.log).unwrap(), "first\nsecond\n");
    assert_eq!(stopped.child.wait().unwrap().code(), Some(143));
}

#[ignore = "cluster"]
#[test]
fn large_sources_are_refused_before_memory_grows() {
    let cluster = Cluster::start(1).unwrap();
    write(&cluster, "secret create app/large", &"x".repeat(60_000));
    let lines = |count: usize, value: &str| (0..count).map(|n| format!("V{n}={value}\n")).collect::<String>();
    let run = |list: &str, entry: &str, count: usize, file: &str| {
        fs::write(cluster.dir().join("app.env"), file).unwrap();
        fs::write(cluster.dir().join("project.toml"), format!("{list} = {:?}", vec![entry; count])).unwrap();
        let script = r#"ulimit -d 524288; exec "$0" run --project project.toml -- true"#;
        let program = cluster.program("sh").args(["-c", script]).args([cluster.provision().binary()]);
        program.in_directory(cluster.dir()).run().unwrap()
    };

    for (count, file, message) in [
        (1, lines(1_400_000, "x"), "100000 assignments"),
        (20_000, lines(10_000, "x"), "100000 assignments"),
        (20_000, format!("A={}", "x".repeat(1 << 20)), "exceed 16 MiB"),
        (1, lines(20_000, "conclave://app/large"), "exceed 16 MiB"),
        (1, lines(120, "conclave://app/large"), "exceed the system's limit"),
        (1, format!("A={}", "x".repeat(200_000)), "A exceeds the system's limit"),
    ] {
        let output = run("env_files", "app.env", count, &file);
        assert_eq!(output.code, Some(125), "{output:?}");
        assert!(output.stderr.contains(message), "{output:?}");
    }
    for (list, entry) in [("secrets", "app/large"), ("paths", "app/")] {
        run(list, entry, 20_000, "").success().unwrap();
    }
}
