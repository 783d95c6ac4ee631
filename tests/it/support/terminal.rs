//! Runs a program on a pseudo-terminal and captures what the user would see.

use std::fs::File;
use std::io::{Read, Write};
use std::process::Child;
use std::sync::{Arc, Mutex};

use rustix::io::ioctl_fionread;
use rustix::process::Signal;
use rustix::pty::{OpenptFlags, ioctl_tiocgptpeer, openpt, unlockpt};
use rustix::termios::{LocalModes, tcgetattr};
use testkit::process::{Program, signal};
use testkit::{WAIT_TIMEOUT, until};

/// A sentinel that the test writes as the last line on the screen.
const EXIT_SENTINEL: &str = "the program has exited";

/// A program on its own pseudo-terminal, killed on drop.
pub(crate) struct Terminal {
    keyboard: File,
    /// The program's end of the pseudo-terminal.
    line: File,
    screen: Arc<Mutex<String>>,
    program: Child,
}

impl Terminal {
    pub(crate) fn start(program: &Program) -> Self {
        let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
        let keyboard = openpt(flags).unwrap();
        unlockpt(&keyboard).unwrap();
        let line = File::from(ioctl_tiocgptpeer(&keyboard, flags).unwrap());
        let keyboard = File::from(keyboard);
        let side = || line.try_clone().unwrap();
        let program = program.command().stdin(side()).stdout(side()).stderr(side()).spawn().unwrap();
        let screen = Arc::new(Mutex::new(String::new()));
        std::thread::spawn({
            let mut shown = keyboard.try_clone().unwrap();
            let screen = screen.clone();
            move || {
                let mut chunk = [0; 4096];
                // The read fails once every handle to the program's end of the pseudo-terminal is closed.
                while let Ok(read) = shown.read(&mut chunk) {
                    screen.lock().unwrap().push_str(&String::from_utf8_lossy(&chunk[..read]));
                }
            }
        });
        Self { keyboard, line, screen, program }
    }

    pub(crate) fn pid(&self) -> u32 {
        self.program.id()
    }

    /// Returns all output so far.
    pub(crate) fn screen(&self) -> String {
        self.screen.lock().unwrap().clone()
    }

    pub(crate) fn wait_for_text(&self, text: &str) {
        until(&format!("{text:?} on the screen"), WAIT_TIMEOUT, || Ok(self.screen().contains(text).then_some(())))
            .unwrap();
    }

    pub(crate) fn type_text(&mut self, text: &str) {
        self.keyboard.write_all(text.as_bytes()).unwrap();
    }

    /// Interrupts the program, as Ctrl-C does.
    pub(crate) fn interrupt(&self) {
        signal(self.program.id(), Signal::INT);
    }

    /// Returns whether input echo is enabled.
    pub(crate) fn echoes(&self) -> bool {
        tcgetattr(&self.line).unwrap().local_modes.contains(LocalModes::ECHO)
    }

    /// Waits until the program has exited and all its output is captured. Returns its exit code and the amount of
    /// unread input that it left for the shell.
    pub(crate) fn wait_for_exit(&mut self) -> (Option<i32>, u64) {
        let code = self.program.wait().unwrap().code();
        self.line.write_all(EXIT_SENTINEL.as_bytes()).unwrap();
        self.wait_for_text(EXIT_SENTINEL);
        (code, ioctl_fionread(&self.line).unwrap())
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        signal(self.program.id(), Signal::KILL);
        let _reaped = self.program.wait();
    }
}
