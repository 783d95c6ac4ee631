//! Checks linearizability, and every other guarantee of `conclave chaos run`, under seeded faults.

use testkit::{Program, Provision, scaled, settings};

/// The number of consecutive seeds.
const SEEDS: u64 = 1;

#[ignore = "cluster, exclusive"]
#[test]
fn guarantees_hold_under_faults() {
    let first = settings::seed();
    for seed in first..first.saturating_add(scaled(SEEDS)) {
        let home = tempfile::tempdir().unwrap();
        let conclave = Program::new(Provision::from_environment().unwrap().binary(), home.path());
        let run = conclave.args(["chaos", "run", "--duration", "30s", "--seed", &seed.to_string()]).command().output();
        let run = run.unwrap();
        // The output names the replay command and, after a violation, the report.
        let printed = format!("{}{}", String::from_utf8_lossy(&run.stderr), String::from_utf8_lossy(&run.stdout));
        assert!(run.status.success() && printed.contains("all guarantees held"), "{printed}");
        println!("seed {seed}: all guarantees held");
    }
}
