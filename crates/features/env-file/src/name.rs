//! Rules for environment variable names.

pub use platform::System;

/// Variables that make a shell, the dynamic linker or a language runtime load or run other code. Bash, ksh and zsh
/// evaluate assignments to their integer variables, such as `RANDOM`, as expressions that can contain commands.
const DANGEROUS_NAMES: &str = "\
    PATH HOME SHELL ENV IFS CDPATH FPATH ZDOTDIR SHELLOPTS BASHOPTS BASHPID GLOBIGNORE INPUTRC HISTFILE MAILPATH \
    PS0 PS1 PS2 PS3 PS4 PROMPT PROMPT_COMMAND RPROMPT RANDOM SRANDOM SECONDS OPTIND LINENO HISTCMD MAILCHECK \
    HISTSIZE SAVEHIST DIRSTACKSIZE SHLVL LINES COLUMNS FUNCNEST KEYTIMEOUT LISTMAX LOGCHECK ERRNO TMOUT JOBMAX \
    PERIOD BAUD REPORTTIME REPORTMEMORY TRY_BLOCK_ERROR TRY_BLOCK_INTERRUPT ZLE_RPROMPT_INDENT MODULE_PATH \
    PROMPT2 PROMPT3 PROMPT4 PROMPT_EOL_MARK RPROMPT2 RPS1 RPS2 SPROMPT NULLCMD READNULLCMD STTY FCEDIT \
    GCONV_PATH GLIBC_TUNABLES LOCPATH NLSPATH OPENSSL_CONF OPENSSL_ENGINES OPENSSL_MODULES KRB5_CONFIG KUBECONFIG \
    EDITOR VISUAL PAGER MANPAGER BROWSER LESSOPEN LESSCLOSE VIMINIT SSH_ASKPASS SUDO_ASKPASS RSYNC_RSH TAR_OPTIONS \
    MAKEFLAGS MAKEFILES XDG_CONFIG_HOME XDG_CONFIG_DIRS XDG_DATA_HOME XDG_DATA_DIRS AWS_CONFIG_FILE \
    NODE_OPTIONS NODE_PATH RUBYOPT RUBYLIB GEM_HOME GEM_PATH BUNDLE_GEMFILE PHPRC PHP_INI_SCAN_DIR \
    JAVA_HOME JAVA_OPTS JAVA_TOOL_OPTIONS JDK_JAVA_OPTIONS _JAVA_OPTIONS CLASSPATH MAVEN_OPTS GRADLE_OPTS \
    DOTNET_STARTUP_HOOKS ERL_FLAGS ERL_AFLAGS ERL_ZFLAGS ERL_LIBS GOFLAGS RUSTC_WRAPPER \
    RUSTC RUSTFLAGS RUSTC_WORKSPACE_WRAPPER GNUMAKEFLAGS BUN_OPTIONS NODE_REPL_EXTERNAL_MODULE ELIXIR_ERL_OPTIONS \
    CATALINA_OPTS R_PROFILE R_PROFILE_USER TCLLIBPATH EXINIT SUDO_EDITOR SYSTEMD_PAGER AWS_PAGER PSQL_PAGER PSQLRC \
    AWS_SHARED_CREDENTIALS_FILE";

/// Prefixes of such variables, and of Conclave's own settings.
const DANGEROUS_PREFIXES: &str = "LD_ DYLD_ BASH_ PYTHON PERL LUA_ GIT_ CORECLR_ CONCLAVE_";

/// Prefixes of such variables whose programs ignore case.
const CASELESS_PREFIXES: &str =
    "NPM_CONFIG_ PNPM_CONFIG_ YARN_YARN_PATH YARN_PLUGINS YARN_RC_FILENAME YARN_SCRIPT_SHELL";

/// Such variables of Windows, PowerShell and .NET, in upper case. Programs load code from the directories among them.
const WINDOWS_NAMES: &str = "\
    COMSPEC PATHEXT SYSTEMROOT SYSTEMDRIVE WINDIR USERPROFILE HOMEDRIVE HOMEPATH APPDATA LOCALAPPDATA ALLUSERSPROFILE \
    PROGRAMDATA PROGRAMFILES PROGRAMW6432 COMMONPROGRAMFILES COMMONPROGRAMW6432 TEMP TMP __COMPAT_LAYER PSMODULEPATH \
    PSEXECUTIONPOLICYPREFERENCE __PSLOCKDOWNPOLICY DEVPATH DOTNET_ADDITIONAL_DEPS";
const WINDOWS_PREFIXES: &str = "COR_ COMPLUS_ APPDOMAIN_MANAGER_ DOTNET_ROOT";

/// Plausible keys of a secret that are harmless in an environment, but that zsh evaluates once they are assigned.
const SHELL_PARAMETERS: &str = "UID EUID GID EGID prompt";

/// Variables that choose where programs connect and which servers they trust. Many programs ignore their case.
const NETWORK_NAMES: &str = "\
    HTTP_PROXY HTTPS_PROXY ALL_PROXY FTP_PROXY GRPC_PROXY NO_PROXY SSL_CERT_FILE SSL_CERT_DIR SSLKEYLOGFILE \
    AWS_CA_BUNDLE CURL_CA_BUNDLE REQUESTS_CA_BUNDLE NODE_EXTRA_CA_CERTS NODE_TLS_REJECT_UNAUTHORIZED \
    GRPC_DEFAULT_SSL_ROOTS_FILE_PATH HOSTALIASES GOPROXY PIP_INDEX_URL PIP_EXTRA_INDEX_URL";

/// Returns whether a POSIX shell accepts `name` as a variable name.
pub fn is_valid(name: &str) -> bool {
    name.starts_with(|c: char| !c.is_ascii_digit()) && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

/// Returns whether the variable is known to control which code a program runs. If a secret's keys could set it, anyone
/// who can write the secret could run commands on the machines that read it.
pub fn is_dangerous(name: &str, system: System) -> bool {
    let name = system.variable_key(name);
    let is_of_windows = || {
        WINDOWS_NAMES.split(' ').any(|known| known == name)
            || WINDOWS_PREFIXES.split(' ').any(|prefix| name.starts_with(prefix))
    };
    system == System::Windows && is_of_windows()
        || DANGEROUS_NAMES.split(' ').any(|known| known == name)
        || DANGEROUS_PREFIXES.split(' ').any(|prefix| name.starts_with(prefix))
        || CASELESS_PREFIXES.split(' ').any(|prefix| name.to_ascii_uppercase().starts_with(prefix))
}

/// Returns whether assigning the variable in a shell can run code, although a program can safely inherit it.
pub fn is_shell_parameter(name: &str) -> bool {
    SHELL_PARAMETERS.split(' ').any(|known| known == name)
}

/// Returns whether the variable is known to set a program's proxy, endpoint or trusted certificates.
pub fn redirects_traffic(name: &str, system: System) -> bool {
    system.variable_key(name).starts_with("AWS_ENDPOINT_URL")
        || NETWORK_NAMES.split(' ').any(|known| known.eq_ignore_ascii_case(name))
}

/// Converts to upper case and replaces ASCII punctuation and spaces with underscores: `db/api-key` becomes `DB_API_KEY`.
pub fn normalize(name: &str) -> String {
    name.chars().map(|c| if c.is_ascii_punctuation() || c == ' ' { '_' } else { c.to_ascii_uppercase() }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_dangerous(name: &str) -> bool {
        super::is_dangerous(name, System::Unix)
    }

    #[test]
    fn windows_ignores_case_and_has_more_dangerous_names() {
        for name in ["Path", "node_options", "git_ssh", "ComSpec", "PATHEXT", "PSModulePath", "USERPROFILE", "windir"] {
            assert!(super::is_dangerous(name, System::Windows), "{name}");
            assert!(!is_dangerous(name), "{name}");
        }
        assert!(!super::is_dangerous("db_path", System::Windows));
        assert!(redirects_traffic("aws_endpoint_url", System::Windows));
    }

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

    #[test]
    fn case_is_ignored_only_where_programs_ignore_it() {
        assert!(["Npm_config_node_options", "npm_config_script_shell", "yarn_yarn_path"].into_iter().all(is_dangerous));
        assert!(!["git_token", "ld_sdk_key", "https_proxy"].into_iter().any(is_dangerous));
        assert!(
            ["https_proxy", "SSL_CERT_FILE", "AWS_ENDPOINT_URL_S3"]
                .into_iter()
                .all(|name| redirects_traffic(name, System::Unix))
        );
    }

    #[test]
    fn integer_parameters_of_zsh_cannot_be_exported() {
        // The writable integers in `$parameters` of zsh 5.9.
        let integers = "SECONDS LINES RANDOM LOGCHECK OPTIND TRY_BLOCK_ERROR TRY_BLOCK_INTERRUPT FUNCNEST UID GID SAVEHIST \
                        KEYTIMEOUT SHLVL HISTSIZE LISTMAX COLUMNS MAILCHECK EUID EGID";
        assert!(integers.split(' ').all(|name| is_dangerous(name) || is_shell_parameter(name)));
    }
}
