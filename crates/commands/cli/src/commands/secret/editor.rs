//! Runs the user's editor on a private file in memory.

use std::ffi::OsString;
use std::fs::{self, OpenOptions};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use platform::{System, programs};
use tempfile::TempDir;
use tokio::process::Command;
use types::text::BYTE_ORDER_MARK;
use zeroize::Zeroizing;

use crate::connection::Environment;

/// Keeps Vim and Neovim from writing swap, backup and undo files, and registers to the history file. `-c` runs after
/// the user's configuration.
const VIM_OPTIONS: &[&str] = &["-n", "-i", "NONE", "-c", "set nobackup nowritebackup noundofile noswapfile nomodeline"];
const EMACS_OPTIONS: &[&str] = &[
    "--eval",
    "(progn (setq backup-inhibited t make-backup-files nil auto-save-default nil) \
     (when (bound-and-true-p savehist-mode) (savehist-mode -1)))",
];
/// Nano writes backups and history only if its configuration says so.
const NANO_OPTIONS: &[&str] = &["--ignorercfiles"];
const NO_DIRECTORY: &str = if cfg!(target_os = "linux") {
    "neither XDG_RUNTIME_DIR nor /dev/shm is a writable tmpfs: pass --on-disk to use the temporary directory"
} else {
    "this system cannot keep the editor's file in memory: pass --on-disk to use the temporary directory"
};

/// A file in a private directory. The directory is wiped on drop, including anything that the editor put there.
pub(super) struct Draft {
    directory: TempDir,
    path: PathBuf,
    is_kept: bool,
}

impl Draft {
    pub(super) fn create(text: &str, is_json: bool, on_disk: bool) -> anyhow::Result<Self> {
        let candidates = Environment::from_process().path("XDG_RUNTIME_DIR").into_iter().chain(["/dev/shm".into()]);
        let in_memory = candidates.filter(|path| platform::fs::is_in_memory(path));
        let mut builder = tempfile::Builder::new();
        builder.prefix("conclave-edit-");
        if let Some(permissions) = platform::files::private_directory_permissions() {
            builder.permissions(permissions);
        }
        let mut parents = in_memory.chain(on_disk.then(std::env::temp_dir));
        let directory = parents.find_map(|parent| builder.tempdir_in(parent).ok()).context(NO_DIRECTORY)?;
        let path = directory.path().join(if is_json { "secret.json" } else { "secret.txt" });
        let draft = Self { directory, path, is_kept: false };
        files::create(&draft.path, files::Access::Private, text.as_bytes())?;
        Ok(draft)
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Leaves the directory in place on drop.
    pub(super) fn keep(&mut self) {
        self.is_kept = true;
        self.directory.disable_cleanup(true);
    }

    /// Runs the editor until it exits. It is killed if the future is dropped.
    pub(super) async fn open_editor(&self) -> anyhow::Result<()> {
        let environment = Environment::from_process();
        let editor = environment.text("VISUAL").or_else(|| environment.text("EDITOR"));
        let editor = editor.unwrap_or_else(|| System::CURRENT.default_editor().to_owned());
        // Windows users rarely quote a path in a variable, even one in `Program Files`.
        let words = if cfg!(windows) && Path::new(&editor).is_file() {
            vec![editor]
        } else {
            System::CURRENT.split_command(&editor).unwrap_or_default()
        };
        let (program, arguments) = words.split_first().context("VISUAL or EDITOR is not a valid command")?;
        let mut command = Command::from(programs::command(program.as_ref(), &[]));
        command.args(arguments).args(privacy_options(&real_name(program))).arg(&self.path).kill_on_drop(true);
        // Other editors keep their recovery files and history in these directories.
        command.envs(
            ["TMPDIR", "TEMP", "TMP", "XDG_STATE_HOME", "XDG_CACHE_HOME"].map(|name| (name, self.directory.path())),
        );
        let status = command.status().await.with_context(|| format!("cannot run {program}; set VISUAL or EDITOR"))?;
        ensure!(status.success(), "the editor failed ({status}); nothing was saved");
        Ok(())
    }

    /// Reads the edited text, without the final line break or byte-order mark that an editor may have added.
    pub(super) fn read(&self, original: &str) -> anyhow::Result<Zeroizing<String>> {
        let bytes = Zeroizing::new(files::read_bytes(&self.path)?);
        let text = str::from_utf8(&bytes).ok().context("the file is not UTF-8")?;
        Ok(Zeroizing::new(without_additions(text, original).to_owned()))
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        if !self.is_kept {
            // The directory is removed even if this fails.
            let _best_effort = overwrite_files(self.directory.path());
        }
    }
}

fn overwrite_files(directory: &Path) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let metadata = entry.metadata()?;
        if metadata.is_file() {
            let mut file = OpenOptions::new().write(true).open(entry.path())?;
            io::copy(&mut io::repeat(0).take(metadata.len()), &mut file)?;
            file.sync_all()?;
        }
    }
    Ok(())
}

/// Returns a program's file name after following links, because `vi` and `editor` are usually links.
fn real_name(program: &str) -> String {
    let name =
        programs::find(program.as_ref()).and_then(|path| path.canonicalize().ok()?.file_name().map(OsString::from));
    name.map_or_else(|| program.to_owned(), |name| name.to_string_lossy().into_owned())
}

fn privacy_options(name: &str) -> &'static [&'static str] {
    match name.split(['.', '-']).next().unwrap_or_default() {
        "vim" | "nvim" | "gvim" | "vimx" => VIM_OPTIONS,
        "emacs" => EMACS_OPTIONS,
        "nano" => NANO_OPTIONS,
        _ => &[],
    }
}

fn without_additions<'t>(text: &'t str, original: &str) -> &'t str {
    let text = text.strip_prefix(BYTE_ORDER_MARK).filter(|_| !original.starts_with(BYTE_ORDER_MARK)).unwrap_or(text);
    match text.strip_suffix('\n') {
        Some(line) if original.ends_with('\r') => line,
        Some(line) if !original.ends_with('\n') => line.strip_suffix('\r').unwrap_or(line),
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_added_line_breaks_are_removed() {
        for (text, original, expected) in [
            ("b\n", "a", "b"),
            ("\u{feff}b\r\n", "a", "b"),
            ("b\n\n", "a", "b\n"),
            ("b\n", "a\n", "b\n"),
            ("a\r\n", "a\r", "a\r"),
        ] {
            assert_eq!(without_additions(text, original), expected);
        }
    }
}
