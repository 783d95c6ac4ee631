//! The conventions for variable names, directories and command lines.

use std::borrow::Cow;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

/// The files that Windows can start without a file association, in the order of the default `PATHEXT`.
const PROGRAM_EXTENSIONS: [&str; 4] = ["com", "exe", "bat", "cmd"];

/// A family of operating systems. The default is the one that this program runs on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum System {
    #[cfg_attr(not(windows), default)]
    Unix,
    #[cfg_attr(windows, default)]
    Windows,
}

impl System {
    pub const CURRENT: Self = if cfg!(windows) { Self::Windows } else { Self::Unix };

    /// Returns a key that is equal for two names of the same environment variable. Windows ignores case.
    pub fn variable_key(self, name: &str) -> Cow<'_, str> {
        match self {
            Self::Unix => name.into(),
            Self::Windows => name.to_ascii_uppercase().into(),
        }
    }

    pub fn is_same_variable(self, one: &str, other: &str) -> bool {
        self.variable_key(one) == self.variable_key(other)
    }

    /// Returns whether a program needs the variable even in an otherwise empty environment. Without `SystemRoot`,
    /// Windows cannot open a socket.
    pub fn is_essential_variable(self, name: &OsStr) -> bool {
        self == Self::Windows && name.eq_ignore_ascii_case("SystemRoot")
    }

    /// Returns the variable that names the user's home directory.
    pub const fn home_variable(self) -> &'static str {
        match self {
            Self::Unix => "HOME",
            Self::Windows => "USERPROFILE",
        }
    }

    /// Returns the directory in which the user's programs keep their settings. A relative `XDG_CONFIG_HOME` is ignored,
    /// as its specification requires. `APPDATA` is not used, because Windows copies it to other machines.
    pub fn config_directory(self, variable: impl Fn(&str) -> Option<PathBuf>) -> Option<PathBuf> {
        let home = variable(self.home_variable());
        variable("XDG_CONFIG_HOME").filter(|path| path.is_absolute()).or_else(|| match self {
            Self::Unix => Some(home?.join(".config")),
            Self::Windows => variable("LOCALAPPDATA").or_else(|| Some(home?.join("AppData").join("Local"))),
        })
    }

    /// Returns the error message for a missing [`Self::config_directory`].
    pub const fn no_config_directory(self) -> &'static str {
        match self {
            Self::Unix => "cannot locate the configuration directory: set HOME or XDG_CONFIG_HOME",
            Self::Windows => "cannot locate the configuration directory: set LOCALAPPDATA",
        }
    }

    pub const fn default_editor(self) -> &'static str {
        match self {
            Self::Unix => "vi",
            Self::Windows => "notepad",
        }
    }

    /// Returns the keys that end the input from a terminal.
    pub const fn end_of_input(self) -> &'static str {
        match self {
            Self::Unix => "Ctrl-D",
            Self::Windows => "Ctrl-Z and Enter",
        }
    }

    /// Splits a command line into a program and its arguments. Returns `None` if a quote is not closed.
    pub fn split_command(self, line: &str) -> Option<Vec<String>> {
        match self {
            Self::Unix => shlex::split(line),
            Self::Windows => split_windows_command(line),
        }
    }

    /// Returns the name by which a shell knows the program at `path`.
    pub fn program_name(self, path: &str) -> String {
        match self {
            Self::Unix => path.rsplit('/').next().unwrap_or(path).to_owned(),
            Self::Windows => {
                let name = path.rsplit(['/', '\\']).next().unwrap_or(path).to_ascii_lowercase();
                let stem = name.rsplit_once('.').filter(|(_, extension)| PROGRAM_EXTENSIONS.contains(extension));
                stem.map_or(name.as_str(), |(stem, _)| stem).to_owned()
            }
        }
    }

    /// Returns the files that a shell would try for `program`, in order. `directories` are those of `PATH`, and
    /// `extensions` is the value of `PATHEXT`.
    ///
    /// Like PowerShell, this does not search the working directory. On Windows it never returns a file without an
    /// extension, such as the POSIX script `npm` beside `npm.cmd`.
    pub fn program_candidates(
        self,
        program: &OsStr,
        directories: &[PathBuf],
        extensions: Option<&str>,
    ) -> Vec<PathBuf> {
        let program = Path::new(program);
        let (separators, names): (&[u8], _) = match self {
            Self::Unix => (b"/", vec![program.to_owned()]),
            Self::Windows => (br"/\:", with_extensions(program, extensions)),
        };
        if program.as_os_str().as_encoded_bytes().iter().any(|byte| separators.contains(byte)) {
            return names;
        }
        // An empty entry means the working directory on Unix. On Windows it is only a stray semicolon.
        let directories = directories.iter().filter(|it| self == Self::Unix || !it.as_os_str().is_empty());
        directories.flat_map(|directory| names.iter().map(|name| directory.join(name))).collect()
    }
}

fn with_extensions(program: &Path, extensions: Option<&str>) -> Vec<PathBuf> {
    let runnable = |extension: &OsStr| PROGRAM_EXTENSIONS.into_iter().find(|it| extension.eq_ignore_ascii_case(it));
    if program.extension().and_then(runnable).is_some() {
        return vec![program.to_owned()];
    }
    let listed = extensions.unwrap_or_default().split(';');
    let mut listed: Vec<&str> = listed.filter_map(|it| runnable(it.trim().strip_prefix('.')?.as_ref())).collect();
    if listed.is_empty() {
        listed = PROGRAM_EXTENSIONS.to_vec();
    }
    listed.into_iter().map(|extension| program.with_added_extension(extension)).collect()
}

/// Follows Microsoft's C runtime, as botocore does: a backslash is literal unless a double quote follows it.
fn split_windows_command(line: &str) -> Option<Vec<String>> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut is_quoted = false;
    let mut backslashes = 0;
    for character in line.chars() {
        match character {
            ' ' | '\t' if !is_quoted => words.extend(word.take()),
            '"' => {
                let word = word.get_or_insert_default();
                word.truncate(word.len() - usize::div_ceil(backslashes, 2));
                if backslashes % 2 == 1 {
                    word.push('"');
                } else {
                    is_quoted = !is_quoted;
                }
            }
            _ => word.get_or_insert_default().push(character),
        }
        backslashes = if character == '\\' { backslashes + 1 } else { 0 };
    }
    words.extend(word);
    (!is_quoted).then_some(words)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn windows_command_lines_keep_their_backslashes() {
        // All but the first two are from Microsoft's "Parsing C command-line arguments".
        for (line, words) in [
            (r"C:\Tools\ed.exe  it's", &[r"C:\Tools\ed.exe", "it's"][..]),
            (r#""C:\Program Files\ed.exe" """#, &[r"C:\Program Files\ed.exe", ""]),
            (r#""a b c" d e"#, &["a b c", "d", "e"]),
            (r#""ab\"c" "\\" d"#, &[r#"ab"c"#, r"\", "d"]),
            (r#"a\\\b d"e f"g h"#, &[r"a\\\b", "de fg", "h"]),
            (r#"a\\\"b c d"#, &[r#"a\"b"#, "c", "d"]),
            (r#"a\\\\"b c" d e"#, &[r"a\\b c", "d", "e"]),
        ] {
            assert_eq!(System::Windows.split_command(line).unwrap(), words, "{line}");
        }
        assert_eq!(System::Windows.split_command(r#""open"#), None);
    }

    #[test]
    fn windows_tries_each_extension_in_each_directory() {
        let directories = ["a", "", "b"].map(PathBuf::from);
        for (program, extensions, expected) in [
            ("npm", Some(".EXE;.JS;.CMD"), "a/npm.exe a/npm.cmd b/npm.exe b/npm.cmd"),
            ("npm.CMD", Some(".EXE"), "a/npm.CMD b/npm.CMD"),
            ("python3.12", Some(".EXE"), "a/python3.12.exe b/python3.12.exe"),
            (r".\start", None, r".\start.com .\start.exe .\start.bat .\start.cmd"),
        ] {
            let candidates = System::Windows.program_candidates(program.as_ref(), &directories, extensions);
            assert_eq!(candidates, expected.split(' ').map(PathBuf::from).collect::<Vec<_>>());
        }
    }

    #[test]
    fn windows_keeps_settings_in_the_local_profile() {
        let directory = |system: System, names: &[&str]| {
            system.config_directory(|name| names.contains(&name).then(|| Path::new("/").join(name)))
        };
        let all = ["HOME", "USERPROFILE", "APPDATA", "LOCALAPPDATA"];
        assert_eq!(directory(System::Windows, &all), Some("/LOCALAPPDATA".into()));
        assert_eq!(directory(System::Windows, &all[..3]), Some("/USERPROFILE/AppData/Local".into()));
        assert_eq!(directory(System::Windows, &all[..1]), None);
        assert_eq!(directory(System::Unix, &all), Some("/HOME/.config".into()));
    }
}
