//! Adds usage examples to the help output, and tab completion for secret and cluster names.

use clap::builder::styling::{AnsiColor, Styles};
use clap::{Arg, Args, Command};
use clap_complete::{ArgValueCandidates, ArgValueCompleter};
use cli::connection::{ConnectionOptions, HEADING};
use cli::output::full_binary;

use super::tree;
use crate::completions::names;

/// Colors for help and usage errors. clap omits them if the output is not a terminal or if `NO_COLOR` is set.
pub(super) const STYLES: Styles = Styles::styled()
    .header(AnsiColor::Green.on_default().bold())
    .usage(AnsiColor::Green.on_default().bold())
    .literal(AnsiColor::Cyan.on_default().bold())
    .placeholder(AnsiColor::Cyan.on_default());

/// Help layout that puts examples before the options.
const TEMPLATE: &str = "{before-help}{about-with-newline}\n{usage-heading} {usage}{examples}\n\n{all-args}";

const OUTPUT_HELP: &str = "text, table or json [env: CONCLAVE_OUTPUT] [default: text]";

/// The help topic that describes the connection options.
const CONNECTION_TOPIC: &str = "connection";
const CONNECTION_POINTER: &str = "For the connection options: `conclave help connection`";
const CONNECTION_ABOUT: &str = "\
Every command that contacts a cluster accepts these options.

The cluster comes from the first of: --cluster; --endpoints; CONCLAVE_CLUSTER; `cluster` in the project file; \
CONCLAVE_ENDPOINTS; the endpoint of the AWS tools; the only saved cluster. If that source cannot be used, or names a \
saved cluster that CONCLAVE_ENDPOINTS contradicts, the command fails.

Without a login or a certificate, a command uses the access key that `aws` would use. Without that, it assumes \
AWS_ROLE_ARN with the token in AWS_WEB_IDENTITY_TOKEN_FILE, or with that of its GitHub Actions or GitLab job.";

/// Examples, keyed by subcommand path. A test checks that each one parses.
const EXAMPLES: &[(&str, &[&str])] = &[
    (
        "",
        &[
            "conclave dev                                        # start a local cluster",
            "printf %s 'correct horse' | conclave secret create prod/db",
            "conclave secret get prod/db",
        ],
    ),
    (
        "access",
        &[
            "conclave access add-person anna --group developers",
            "conclave access add-person olga --operator --operator-dir /media/safe",
            "conclave access grant dev/ --to developers --write",
            "conclave access add-service shop --out shop-login",
            "conclave access grant prod/shop --to shop",
            "conclave access list prod/shop",
            "conclave access remove anna",
        ],
    ),
    (
        "access add-service",
        &[
            "conclave access add-service shop --out shop-login --installed-at /etc/shop",
            "conclave access add-service deploy --issuer https://gitlab.example.com \\\n    --subject 'project_path:acme/shop:ref_type:branch:ref:main'",
            "conclave access add-service release --issuer https://token.actions.githubusercontent.com \\\n    --subject 'repo:acme@123456/shop@789012:ref:refs/tags/*'",
        ],
    ),
    (
        "access grant",
        &["conclave access grant dev/ staging/ --to developers --write", "conclave access grant prod/shop --to shop"],
    ),
    (
        "support-bundle",
        &[
            "conclave support-bundle --out cluster.tar.gz",
            "conclave support-bundle --config /etc/conclave/conclave.toml --out node1.tar.gz",
        ],
    ),
    (
        "secret create",
        &[
            "conclave secret create prod/db                      # prompts for the value",
            "conclave secret create prod/db --from-file db.json --description 'the main database'",
            "conclave secret random-password | conclave secret create prod/api --tag team=payments",
            "conclave secret create vendor/token --expires 2027-06-30",
        ],
    ),
    (
        "secret get",
        &[
            "conclave secret get prod/db",
            "conclave secret get prod/db --field password        # one field of a JSON value",
            "conclave secret get prod/db --version AWSPREVIOUS   # or a version number or ID",
            "conclave secret get prod/keystore > keystore.p12",
        ],
    ),
    (
        "secret put",
        &[
            "conclave secret put prod/db --from-file db.json",
            "conclave secret put prod/tls --from-file chain.pem --expires from-value",
            "printf %s 'battery staple' | conclave secret put prod/api",
        ],
    ),
    (
        "secret list",
        &[
            "conclave secret list prod/",
            "conclave secret list --expiring 30d",
            "conclave secret list --status failing,half-applied,overdue --exit-code",
            "conclave secret list --value-older-than 90d --output csv",
            "conclave secret list --long --tag team=payments",
            "conclave secret list --search database --output json",
        ],
    ),
    (
        "secret set",
        &[
            "conclave secret set prod/db password                # prompts for the value",
            "printf %s 5433 | conclave secret set prod/db port",
        ],
    ),
    ("secret edit", &["conclave secret edit prod/db"]),
    (
        "secret copy",
        &[
            "conclave secret copy stage/db prod/db",
            "conclave secret copy stage/ test/",
            "conclave secret copy prod/db --to-cluster dr --overwrite",
        ],
    ),
    (
        "run",
        &[
            "conclave run -- npm start",
            "conclave run --environment staging -- npm start",
            "conclave run --project apps/shop -- npm start",
            "conclave run --secret prod/app -- ./server",
            "conclave run --secret prod/db --env 'API_KEY=prod/api#key' -- ./server --port 80",
            "conclave run --env-file .env -- npm start",
            "conclave run --secret prod/app --on-change restart -- ./server",
        ],
    ),
    (
        "import vault",
        &[
            "conclave import vault --address https://vault:8200 --mount secret --dry-run",
            "conclave import vault --mount secret --prefix prod/ --to legacy/ --versions 3",
        ],
    ),
    ("import aws", &["conclave import aws --profile production --source-region eu-west-1 --dry-run"]),
    (
        "import env",
        &["conclave import env .env --to prod/app", "conclave import env new.env --to prod/app --on-conflict merge"],
    ),
    (
        "import json",
        &["conclave import json secrets.json --to prod/app", "sops -d db.json | conclave import json - --to db"],
    ),
    ("export", &["conclave export prod/app --format dotenv --out .env", "conclave export prod/ > secrets.json"]),
    (
        "render",
        &[
            "conclave render app.conf.j2 --out /run/app/app.conf --mode 0640 --group 1001",
            "conclave render app.conf.j2 --out app.conf --on-change 'systemctl reload app'",
        ],
    ),
    ("agent", &["conclave agent --config agent.toml", "conclave agent --token-file agent.token"]),
    ("agent env", &["conclave agent env --config agent.toml > agent.env"]),
    ("secret versions", &["conclave secret versions prod/db --include-deprecated"]),
    (
        "secret delete",
        &[
            "conclave secret delete prod/old --recovery-window-in-days 7",
            "conclave secret delete prod/old --force-delete-without-recovery",
        ],
    ),
    ("secret restore", &["conclave secret restore prod/old"]),
    (
        "secret recover",
        &[
            "conclave secret recover prod/db --at 2026-12-24T02:00Z",
            "conclave secret recover prod/db --at 2026-12-24T02:00Z --as prod/db-of-yesterday",
        ],
    ),
    ("secret access", &["conclave secret access prod/db", "conclave secret access prod/db --since 7d --output json"]),
    ("secret history", &["conclave secret history prod/db"]),
    (
        "secret diff",
        &[
            "conclave secret diff prod/db 6 7",
            "conclave secret diff stage/db prod/db --exit-code",
            "conclave secret diff staging/ prod/ --keys-only --exit-code",
        ],
    ),
    (
        "secret rollback",
        &[
            "conclave secret rollback prod/db",
            "conclave secret rollback prod/db --to 6",
            "conclave secret rollback prod/ --at 2h --dry-run",
            "conclave secret rollback prod/ --at 2027-01-04T14:00:00Z --yes",
        ],
    ),
    (
        "secret consumers",
        &["conclave secret consumers prod/db", "conclave secret consumers prod/db --wait-current --timeout 10m"],
    ),
    ("secret unused", &["conclave secret unused --days 180"]),
    ("secret update", &["conclave secret update prod/db --description 'the second database' --kms-key-id alias/app"]),
    ("secret stage", &["conclave secret stage prod/db blue --move-to-version-id 6c155336-210f-43ee-9d2d-57a29a32e31c"]),
    ("secret tag", &["conclave secret tag prod/db team=payments owner=anna"]),
    ("secret untag", &["conclave secret untag prod/db owner"]),
    ("secret rotate", &["conclave secret rotate prod/db --rotator pg --automatically-after-days 30"]),
    (
        "secret rotation",
        &[
            "conclave secret rotation prod/db",
            "conclave secret rotation prod/db --retry",
            "conclave secret rotation prod/db --retire-now --wait",
        ],
    ),
    ("secret replicate", &["conclave secret replicate prod/db eu-west-1 us-west-2"]),
    ("secret random-password", &["conclave secret random-password --password-length 20 --exclude-punctuation"]),
    ("secret policy put", &["conclave secret policy put prod/db --from-file policy.json"]),
    ("secret describe", &["conclave secret describe prod/db", "conclave secret describe prod/db --output json"]),
    ("secret watch", &["conclave secret watch prod/db"]),
    ("secret cancel-rotate", &["conclave secret cancel-rotate prod/db"]),
    ("secret policy get", &["conclave secret policy get prod/db"]),
    (
        "key create",
        &[
            "conclave key create --description app",
            "conclave key create --key-spec ECC_NIST_P256 --alias alias/release",
        ],
    ),
    ("key sign", &["conclave key sign alias/release --from-file app.tar > app.sig"]),
    ("key verify", &["conclave key verify alias/release --from-file app.tar --signature-file app.sig"]),
    ("key public-key", &["conclave key public-key alias/release > release.pem"]),
    ("key alias create", &["conclave key alias create alias/app 1234abcd-12ab-34cd-56ef-1234567890ab"]),
    ("key encrypt", &["printf %s hunter2 | conclave key encrypt alias/app --context app=billing"]),
    ("key list", &["conclave key list"]),
    ("key describe", &["conclave key describe alias/app"]),
    ("key decrypt", &["conclave key decrypt --from-file token.enc --context app=billing"]),
    ("key disable", &["conclave key disable 1234abcd-12ab-34cd-56ef-1234567890ab"]),
    ("key rotate", &["conclave key rotate 1234abcd-12ab-34cd-56ef-1234567890ab"]),
    (
        "key enable-rotation",
        &["conclave key enable-rotation 1234abcd-12ab-34cd-56ef-1234567890ab --rotation-period-in-days 180"],
    ),
    (
        "key schedule-deletion",
        &["conclave key schedule-deletion 1234abcd-12ab-34cd-56ef-1234567890ab --pending-window-in-days 7"],
    ),
    (
        "iam bind-certificate",
        &["conclave iam bind-certificate --certificate-uri spiffe://corp/billing --user-name billing"],
    ),
    ("iam mfa enable", &["conclave iam mfa enable anna"]),
    (
        "iam oidc-provider create",
        &[
            "conclave iam oidc-provider create --url https://k8s.example.com \\\n      --client-id sts.amazonaws.com --jwks jwks.json",
        ],
    ),
    (
        "iam oidc-provider sign-in",
        &[
            "conclave iam oidc-provider sign-in arn:aws:iam::123456789012:oidc-provider/id.example.com \\\n      --client-secret-file client-secret.txt --client-id conclave",
            "conclave iam oidc-provider sign-in arn:aws:iam::123456789012:oidc-provider/id.example.com --off",
        ],
    ),
    (
        "iam revoke-sessions",
        &[
            "conclave iam revoke-sessions --user-name anna",
            "conclave iam revoke-sessions --provider arn:aws:iam::123456789012:oidc-provider/id.example.com \\\n      --subject 248289761001",
        ],
    ),
    ("iam create-user", &["conclave iam create-user billing"]),
    ("iam create-access-key", &["conclave iam create-access-key billing --output json > billing.json"]),
    ("iam put-user-policy", &["conclave iam put-user-policy billing read --policy-document file://policy.json"]),
    ("iam attach-user-policy", &["conclave iam attach-user-policy anna ReadOnlyAccess"]),
    ("iam add-user-to-group", &["conclave iam add-user-to-group anna operators"]),
    ("iam create-login-profile", &["conclave iam create-login-profile anna --password-reset-required"]),
    ("alarm list", &["conclave alarm list", "conclave alarm list --state ALARM --output json"]),
    ("alarm subscribe", &["conclave alarm subscribe security security@example.com"]),
    (
        "alarm put",
        &[
            "conclave alarm put denied --metric AccessDenied --topic security",
            "conclave alarm put overdue --metric RotationOverdue --statistic Maximum --period 300",
        ],
    ),
    ("alarm set-state", &["conclave alarm set-state denied ALARM --reason 'delivery test'"]),
    (
        "policy explain",
        &["conclave policy explain --principal billing --action secretsmanager:GetSecretValue --resource prod/db"],
    ),
    ("policy lint", &["conclave policy lint --from-file policy.json"]),
    (
        "policy who",
        &["conclave policy who prod/db", "conclave policy who prod/db --action secretsmanager:PutSecretValue"],
    ),
    ("console", &["conclave console", "conclave console --print"]),
    ("policy replay", &["conclave policy replay --policy policy.json --user billing --since 30d"]),
    (
        "audit lookup",
        &[
            "conclave audit lookup --resource prod/db --since 7d",
            "conclave audit lookup --user anna --error AccessDenied",
        ],
    ),
    ("audit tail", &["conclave audit tail --event GetSecretValue", "conclave audit tail --output json >> events.json"]),
    (
        "login",
        &[
            "conclave login secrets.example.com --user anna \\\n      --ca-fingerprint \
             sha256:4f0c6e1d8a7b3c5f9e2d4a6b8c0f1e3d5a7b9c2e4f6a8b0d1c3e5f7a9b2d4c6e",
            "conclave login                                      # the next session",
            "conclave login --cluster prod --endpoints node-1:7400,node-2:7400 \\\n      --ca ca.pem --cert anna.pem \
             --key anna.key",
            "conclave login --cluster prod                       # uses the `aws` access key or the `env` settings",
            "conclave login --role-arn arn:aws:iam::123456789012:role/admin \\\n      --mfa-serial \
             arn:aws:iam::123456789012:mfa/anna",
        ],
    ),
    ("credential-process", &["conclave credential-process --cluster prod"]),
    ("logout", &["conclave logout", "conclave logout --cluster prod"]),
    ("whoami", &["conclave whoami", "conclave whoami --cluster prod --output json"]),
    (
        "restore",
        &[
            "conclave restore /mnt/backup --at 2026-12-24T02:00Z --keyfile root.keyfile --check",
            "conclave restore /mnt/backup --keyfile root.keyfile --host node1.example.com",
            "conclave restore /mnt/backup --keyfile root.keyfile --host spare.example.com --drill",
        ],
    ),
    (
        "dev",
        &["conclave dev", "conclave dev --nodes 1 --data-dir /tmp/c", "conclave dev --data-dir /tmp/c restart-node 1"],
    ),
    (
        "server",
        &[
            "conclave server --config /etc/conclave/conclave.toml",
            "conclave server --config /etc/conclave/conclave.toml --check",
        ],
    ),
    (
        "chaos run",
        &[
            "conclave chaos run --report report",
            "conclave chaos run --nodes 5 --duration 30s --seed 7 --faults kill,partition",
            "conclave chaos run -- pytest tests/integration",
        ],
    ),
    ("chaos verify", &["conclave chaos verify --duration 10m --report report"]),
    ("chaos check", &["conclave chaos check history.jsonl", "conclave chaos check history.jsonl --report report"]),
    ("operator init", &["conclave operator init --dir operator --account-id 123456789012 --region eu-central-1"]),
    (
        "operator issue-node",
        &[
            "conclave operator issue-node --dir operator --id 1 --host node1.example.com --first \\\n      --out node1 --install-dir /etc/conclave",
            "conclave operator issue-node --dir operator --id 2 --reissue --out renewed2",
        ],
    ),
    (
        "operator issue-client",
        &["conclave operator issue-client --dir operator --uri spiffe://corp/billing --out billing"],
    ),
    ("operator renew-root", &["conclave operator renew-root --dir operator"]),
    ("operator issue-root", &["conclave operator issue-root --dir operator --account-id 210987654321 --out payments"]),
    ("operator rebuild", &["conclave operator rebuild --config /etc/conclave/conclave.toml --out operator"]),
    (
        "operator protect-keyfile",
        &["conclave operator protect-keyfile", "conclave operator protect-keyfile --keyfile /media/safe/root.keyfile"],
    ),
    ("operator seal-status", &["conclave operator seal-status", "conclave operator seal-status --exit-code"]),
    ("operator unseal", &["conclave operator unseal", "conclave operator unseal --with-shares"]),
    (
        "operator provider add",
        &[
            "conclave operator provider add passphrase",
            "conclave operator provider add shamir --shares 5 --threshold 3",
        ],
    ),
    ("operator rekey", &["conclave operator rekey --shares 7 --threshold 4 --with-shares"]),
    ("operator rotate-root", &["conclave operator rotate-root --with-shares"]),
    ("cluster status", &["conclave cluster status", "conclave cluster status --output json"]),
    (
        "init",
        &[
            "conclave init --host node1.example.com --out /media/safe --protect-keyfile systemd",
            "conclave init --host node1.example.com --host lb.example.com --out /media/safe --protect-keyfile /mnt/keys",
        ],
    ),
    ("join", &["conclave join - --keyfile root.keyfile"]),
    ("cluster join-token create", &["conclave cluster join-token create --host node2.example.com"]),
    ("cluster replace-node", &["conclave cluster replace-node 3 --host node3.example.com"]),
    ("cluster add-node", &["conclave cluster add-node 2 --peer-addr node-2:7401 --client-addr node-2:7400"]),
    ("cluster resume", &["conclave cluster resume", "conclave cluster resume --yes --output json"]),
    ("cluster upgrade", &["conclave cluster upgrade status", "conclave cluster upgrade finalize"]),
    (
        "cluster authority",
        &[
            "conclave cluster authority rotate node",
            "conclave cluster authority rotate server",
            "conclave cluster authority rotate server --drop",
        ],
    ),
    (
        "cluster client-ca",
        &[
            "conclave cluster client-ca list",
            "conclave cluster client-ca add next-ca.pem",
            "conclave cluster client-ca remove --all-except operator/ca.pem",
            "conclave cluster client-ca rotate",
        ],
    ),
    ("cluster remove-node", &["conclave cluster remove-node 3"]),
    ("cluster set-voters", &["conclave cluster set-voters b1.example.com b2.example.com b3.example.com"]),
    ("cluster transfer-leader", &["conclave cluster transfer-leader", "conclave cluster transfer-leader 2"]),
    ("cluster certificates", &["conclave cluster certificates"]),
    ("cluster set-quota", &["conclave cluster set-quota versions-per-secret 200"]),
    ("backup create", &["conclave backup create --to /mnt/backup", "conclave backup create --to s3://backup/prod"]),
    (
        "backup check",
        &["conclave backup check /mnt/backup/conclave-7f0c1c9e-e1-i48211907.backup --keyfile root.keyfile"],
    ),
    (
        "backup schedule set",
        &["conclave backup schedule set --to s3://backup/prod --full 'cron(0 2 * * ? *)' \\\n      --every 5m \
             --keep 30d --credentials-secret ops/s3"],
    ),
    ("backup list", &["conclave backup list /mnt/backup", "conclave backup list s3://backup/prod"]),
    ("backup rewrap", &["conclave backup rewrap /mnt/backup/conclave-7f0c1c9e-e1-i48211907.backup"]),
    ("usage report", &["conclave usage report --month 2026-11 --by tag:team --output csv"]),
    ("account create", &["conclave account create payments"]),
    ("account close", &["conclave account close payments --window-in-days 30"]),
    (
        "rotator create",
        &[
            "conclave rotator create pg --builtin postgres --allow-host db.internal --allow-user 'app_*'",
            "conclave rotator create vendor --worker vendor-worker",
            "conclave rotator create tokens --generate hex --length 64",
        ],
    ),
    ("rotator serve", &["conclave rotator serve vendor -- ./rotate.sh"]),
    ("rotator update", &["conclave rotator update pg --allow-host db1.internal --allow-host db2.internal"]),
    ("env", &["conclave env --endpoints 127.0.0.1:7400"]),
    ("manual", &["conclave manual --out manual.html"]),
    (
        "completions",
        &[
            "conclave completions bash > ~/.local/share/bash-completion/completions/conclave",
            "conclave completions zsh > ~/.zfunc/_conclave",
        ],
    ),
];

/// Builds the full command definition, with examples and completers.
pub(crate) fn command() -> Command {
    let topic = ConnectionOptions::augment_args(Command::new(CONNECTION_TOPIC));
    let topic = topic
        .about(CONNECTION_ABOUT)
        .hide(true)
        .arg_required_else_help(true)
        .override_usage("conclave COMMAND [OPTIONS]");
    // Every command repeats this option, so only the man pages describe its values.
    let root = tree().mut_arg("output", |output| output.help(OUTPUT_HELP).hide_possible_values(true));
    decorate(root.subcommand(topic).styles(STYLES), "", false)
}

/// Returns the examples of a command, such as `"secret get"`.
pub(super) fn examples(words: &str) -> &'static [&'static str] {
    EXAMPLES.iter().find(|(of, _)| *of == words).map_or(&[], |(_, lines)| lines)
}

/// `inherits_connection` says whether a parent command declares the connection options.
fn decorate(command: Command, words: &str, inherits_connection: bool) -> Command {
    // `login` is mainly about the connection options, so its help keeps them.
    let hides_connection = !["login", CONNECTION_TOPIC].contains(&words)
        && (inherits_connection || command.get_arguments().any(is_connection_option));
    let mut template = TEMPLATE.replace("{examples}", &examples_section(words));
    if hides_connection {
        template = format!("{template}\n\n{CONNECTION_POINTER}");
    }
    let command = command.help_template(template).mut_args(|argument| {
        // A variable for a path may hold the key itself.
        let has_variable = argument.get_env().is_some();
        let argument = with_completer(argument).hide_env_values(has_variable);
        // Unlike `hide`, these leave the option to shell completion.
        let is_hidden = hides_connection && is_connection_option(&argument);
        if is_hidden { argument.hide_short_help(true).hide_long_help(true) } else { argument }
    });
    command.mut_subcommands(|command| {
        let words = format!("{words} {}", command.get_name());
        decorate(command, words.trim_start(), hides_connection)
    })
}

/// Formats examples for a help template. `after_help` is not used because clap would wrap the lines, which breaks copy
/// and paste.
pub(super) fn examples_section(words: &str) -> String {
    let header = *STYLES.get_header();
    let mut lines = examples(words).to_vec();
    lines.retain(|line| full_binary::explanation_for(line).is_none());
    match &lines[..] {
        [] => String::new(),
        lines => format!("\n\n{header}Examples:{header:#}\n  {}", lines.join("\n  ")),
    }
}

pub(super) fn is_connection_option(argument: &Arg) -> bool {
    argument.get_help_heading() == Some(HEADING) && argument.get_id() != "output"
}

/// Attaches a dynamic completer to arguments whose values come from the cluster or the user's files.
fn with_completer(argument: Arg) -> Arg {
    match argument.get_id().as_str() {
        "secret_id" => argument.add(ArgValueCompleter::new(names::complete_secrets)),
        "cluster" => argument.add(ArgValueCandidates::new(names::complete_clusters)),
        _ => argument,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the arguments of the last `conclave` invocation in a shell line.
    fn arguments(line: &str) -> Vec<String> {
        let (_, command) = line.rsplit_once("conclave ").unwrap();
        let mut words = vec![String::new()];
        let mut quoted = false;
        for letter in command.replace("\\\n", " ").chars() {
            match letter {
                '\'' => quoted = !quoted,
                '#' | '>' | '|' if !quoted => break,
                ' ' if !quoted => words.push(String::new()),
                letter => words.last_mut().unwrap().push(letter),
            }
        }
        words.retain(|word| !word.is_empty());
        words
    }

    #[test]
    fn examples_parse_as_their_command() {
        for (words, lines) in EXAMPLES {
            for line in *lines {
                let arguments = arguments(line);
                assert!(arguments.join(" ").starts_with(words), "{words}: {line}");
                let read = command().try_get_matches_from([vec!["conclave".to_owned()], arguments].concat());
                assert!(read.is_ok(), "{line}: {}", read.unwrap_err());
            }
        }
    }

    /// Returns the output of `conclave WORDS FLAG` on a terminal with 60 columns.
    fn narrow_help(words: &str, flag: &str) -> clap::builder::StyledStr {
        let line = ["conclave"].into_iter().chain(words.split_whitespace()).chain([flag]);
        command().term_width(60).try_get_matches_from(line).unwrap_err().render()
    }

    #[test]
    fn help_points_to_the_connection_options() {
        for words in ["secret get", "iam mfa list", "cluster status", "whoami"] {
            for flag in ["-h", "--help"] {
                let help = narrow_help(words, flag).to_string();
                assert!(help.contains(CONNECTION_POINTER), "{help}");
                assert!(!help.contains("--endpoints <"), "{help}");
                assert!(help.contains("--output <"), "{help}");
                assert!(!help.contains("Tables with headings"), "{help}");
            }
        }
        assert!(!narrow_help("policy lint", "--help").to_string().contains(CONNECTION_POINTER));
        for help in [narrow_help("help", CONNECTION_TOPIC), narrow_help("login", "-h")] {
            assert!(help.to_string().contains("--endpoints <"), "{help}");
        }
    }

    #[test]
    fn descriptions_are_wrapped_and_examples_are_not() {
        let help = narrow_help("secret get", "--help").to_string();
        let (_, options) = help.split_once("Options:").unwrap();
        assert!(options.lines().all(|line| line.trim_end().chars().count() <= 60), "{help}");
        for words in ["", "secret create", "secret rotate", "backup schedule set"] {
            let help = narrow_help(words, "--help").to_string();
            assert!(examples(words).iter().all(|example| help.contains(example)), "{help}");
        }
    }

    #[test]
    fn colours_are_removed_from_plain_output() {
        for words in ["", "secret get"] {
            let help = narrow_help(words, "--help");
            assert!(help.ansi().to_string().contains("\x1b[32m") && !help.to_string().contains('\x1b'), "{help}");
        }
    }
}
