//! Rules for environment variable names.

/// Variables that make a shell, the dynamic linker or a language runtime load or run other code. Bash evaluates
/// assignments to its integer variables, such as `RANDOM`, as expressions that can contain commands.
const DANGEROUS_NAMES: &str = "\
    PATH HOME SHELL ENV IFS CDPATH FPATH ZDOTDIR SHELLOPTS BASHOPTS BASHPID GLOBIGNORE INPUTRC HISTFILE MAILPATH \
    PS0 PS1 PS2 PS3 PS4 PROMPT PROMPT_COMMAND RPROMPT RANDOM SRANDOM SECONDS OPTIND LINENO HISTCMD MAILCHECK \
    GCONV_PATH GLIBC_TUNABLES LOCPATH NLSPATH OPENSSL_CONF OPENSSL_ENGINES OPENSSL_MODULES KRB5_CONFIG KUBECONFIG \
    EDITOR VISUAL PAGER MANPAGER BROWSER LESSOPEN LESSCLOSE VIMINIT SSH_ASKPASS SUDO_ASKPASS RSYNC_RSH TAR_OPTIONS \
    MAKEFLAGS MAKEFILES XDG_CONFIG_HOME XDG_CONFIG_DIRS XDG_DATA_HOME XDG_DATA_DIRS AWS_CONFIG_FILE \
    NODE_OPTIONS NODE_PATH RUBYOPT RUBYLIB GEM_HOME GEM_PATH BUNDLE_GEMFILE PHPRC PHP_INI_SCAN_DIR \
    JAVA_HOME JAVA_OPTS JAVA_TOOL_OPTIONS JDK_JAVA_OPTIONS _JAVA_OPTIONS CLASSPATH MAVEN_OPTS GRADLE_OPTS \
    DOTNET_STARTUP_HOOKS ERL_FLAGS ERL_AFLAGS ERL_ZFLAGS ERL_LIBS GOFLAGS RUSTC_WRAPPER";

/// Prefixes of such variables, and of Conclave's own settings.
const DANGEROUS_PREFIXES: &str = "LD_ DYLD_ BASH_ PYTHON PERL LUA_ GIT_ CORECLR_ NPM_CONFIG_ npm_config_ CONCLAVE_";

/// Returns whether a POSIX shell accepts `name` as a variable name.
pub fn is_valid(name: &str) -> bool {
    name.starts_with(|c: char| !c.is_ascii_digit()) && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

/// Returns whether the variable is known to control which code a program runs. If a secret's keys could set it, anyone
/// who can write the secret could run commands on the machines that read it.
pub fn is_dangerous(name: &str) -> bool {
    DANGEROUS_NAMES.split(' ').any(|known| known == name)
        || DANGEROUS_PREFIXES.split(' ').any(|prefix| name.starts_with(prefix))
}

/// Converts to upper case and replaces ASCII punctuation and spaces with underscores: `db/api-key` becomes `DB_API_KEY`.
pub fn normalize(name: &str) -> String {
    name.chars().map(|c| if c.is_ascii_punctuation() || c == ' ' { '_' } else { c.to_ascii_uppercase() }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_posix_names_are_valid() {
        assert!(["a", "_1", "DB_HOST"].into_iter().all(is_valid));
        assert!(!["", "1a", "a-b", "a=b", "a b", "ä", "$(x)"].into_iter().any(is_valid));
        assert_eq!(normalize("db/api-key.v2"), "DB_API_KEY_V2");
    }

    #[test]
    fn variables_that_run_code_are_dangerous() {
        assert!(["PATH", "LD_PRELOAD", "PS4", "PYTHONPATH", "RANDOM", "CONCLAVE_CA"].into_iter().all(is_dangerous));
        assert!(!["", "path", "DB_PATH", "LDAP_URL", "NODE_ENV", "GITHUB_TOKEN"].into_iter().any(is_dangerous));
    }
}
