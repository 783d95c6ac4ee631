//! Tests of the library. Each test runs a copy of itself on a machine, and the copy injects its own faults.

use std::process::{Child, Command, Stdio};
use std::sync::{Condvar, Mutex};
use std::time::{Duration, Instant};
use std::{env, thread};

use platform::process::is_stopped;
use rustix::process::{Pid, Signal, getpid, kill_process};

use super::*;

/// Returns the machine of this process, if it is the copy.
fn own_machine() -> Option<Machine> {
    Some(Machine::of(Path::new(&env::var_os("CHAOS_ROOT")?).parent()?))
}

fn run_copy(machine: &Machine) -> Child {
    let mut copy = Command::new(env::current_exe().unwrap());
    copy.args(["--exact", thread::current().name().unwrap()]).envs(machine.boot(false).unwrap());
    copy.stdin(Stdio::null()).spawn().unwrap()
}

#[test]
fn disk_fault_affects_only_the_selected_calls() {
    let Some(machine) = own_machine() else {
        let dir = tempfile::tempdir().unwrap();
        return assert!(run_copy(&Machine::of(dir.path())).wait().unwrap().success());
    };
    let path = machine.data_dir().join("file");
    let mut file = File::create(&path).unwrap();
    for (calls, expected) in [
        (DiskCalls::Syncs, [false, false, true]),
        (DiskCalls::Writes, [false, true, false]),
        (DiskCalls::All, [true; 3]),
    ] {
        machine.set_disk_fault_on(calls, DiskFault::Error).unwrap();
        let failed = [fs::read(&path).is_err(), file.write_all(b"a").is_err(), file.sync_data().is_err()];
        assert_eq!(failed, expected, "{calls}");
    }
}

#[test]
fn monotonic_clock_stands_still_during_a_suspension() {
    const SUSPENSION: Duration = Duration::from_millis(200);
    if let Some(machine) = own_machine() {
        let real_start = now();
        let start = Instant::now();
        kill_process(getpid(), Signal::STOP).unwrap();
        // The signal can reach this thread after the call has returned.
        while !machine.data_dir().join("woken").exists() {
            thread::yield_now();
        }
        let awake = start.elapsed();
        assert!(now() - real_start >= awake + SUSPENSION);
        // A timed wait must not expire early by the length of the suspension.
        let lock = Mutex::new(());
        let start = Instant::now();
        let (_guard, waited) = Condvar::new().wait_timeout(lock.lock().unwrap(), SUSPENSION / 2).unwrap();
        return assert!(!waited.timed_out() || start.elapsed() >= SUSPENSION / 2);
    }
    let dir = tempfile::tempdir().unwrap();
    let machine = Machine::of(dir.path());
    let mut copy = run_copy(&machine);
    while !is_stopped(copy.id()) {
        assert!(copy.try_wait().unwrap().is_none());
        thread::yield_now();
    }
    machine.stop_monotonic_clock().unwrap();
    thread::sleep(SUSPENSION);
    File::create(machine.data_dir().join("woken")).unwrap();
    kill_process(Pid::from_child(&copy), Signal::CONT).unwrap();
    assert!(copy.wait().unwrap().success());
    assert!(!machine.is_suspended().unwrap());
}
