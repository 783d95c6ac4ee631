//! Lists the documentation commands that need special handling. They are matched by their text, so pages need no
//! markers, and editing such a command fails the test.

/// Commands under one heading that the test skips.
pub(super) struct Skipped {
    pub(super) heading: &'static str,
    pub(super) why: &'static str,
    pub(super) commands: &'static [&'static str],
}

/// A page and its special commands.
pub(super) struct Page {
    pub(super) path: &'static str,
    pub(super) left: &'static [Skipped],
    /// Commands that are expected to fail, each with part of its error message.
    pub(super) refused: &'static [(&'static str, &'static str)],
    /// Setup to run before a command: steps for which the page shows no command, or waits that a human would not need.
    pub(super) before: &'static [(&'static str, &'static str)],
}

impl Page {
    const fn new(path: &'static str) -> Self {
        Self { path, left: &[], refused: &[], before: &[] }
    }
}

/// Pages that run against a development cluster, in this order. Later pages use the quickstart's secret.
pub(super) const README: &[Page] = &[
    Page {
        left: &[
            Skipped { heading: "Conclave", why: "the test has started a cluster", commands: &["cargo xtask dev"] },
            Skipped { heading: "Conclave", why: "it would run the tests again", commands: &["cargo xtask test"] },
            Skipped {
                heading: "Guarantees",
                why: "it takes minutes; `faults/chaos_run.rs` covers shorter runs",
                commands: &["conclave chaos run --report report"],
            },
        ],
        ..Page::new("README.md")
    },
    Page {
        left: &[Skipped {
            heading: "Start a cluster",
            why: "the test has started a cluster",
            commands: &["cargo xtask dev --data-dir /tmp/c"],
        }],
        ..Page::new("deploy/docs/getting-started/quickstart.md")
    },
    Page {
        before: &[
            // The quickstart has just restarted the node that the SDK connects to.
            ("python my_program.py", "until aws secretsmanager list-secrets > /dev/null 2>&1; do sleep 0.2; done"),
        ],
        ..Page::new("deploy/docs/getting-started/clients.md")
    },
    Page {
        // The report is incomplete while clients may be reconnecting to the node that the quickstart has restarted.
        before: &[(
            "conclave secret access prod/db",
            "for _ in $(seq 90); do conclave secret consumers prod/db && break; sleep 1; done",
        )],
        ..Page::new("deploy/docs/guides/secrets.md")
    },
    Page {
        // The quickstart's project file lists other secrets.
        before: &[("conclave run --secret shop/db -- printenv host", "rm .conclave.toml")],
        ..Page::new("deploy/docs/guides/programs.md")
    },
    Page {
        before: &[(
            "conclave agent status --config agent.toml",
            "for _ in $(seq 300); do conclave agent status --config agent.toml && break; sleep 0.2; done",
        )],
        ..Page::new("deploy/docs/guides/agent.md")
    },
    // `clients/kms_tools.rs` runs this page's cosign recipe.
    Page {
        refused: &[("aws secretsmanager get-secret-value --secret-id app/token", "DecryptionFailure")],
        before: &[(
            "conclave key create --key-spec ECC_NIST_P256 --alias alias/release",
            "seq 10000 > app.tar; echo '{}' > token.json",
        )],
        ..Page::new("deploy/docs/guides/keys.md")
    },
    Page {
        left: &[Skipped {
            heading: "Require MFA",
            why: "they need codes from an MFA device; `aws/sts.rs` computes such codes",
            commands: &[
                "conclave iam mfa enable --user-name anna",
                "AWS_ACCESS_KEY_ID=$ID AWS_SECRET_ACCESS_KEY=$SECRET aws sts get-session-token \
                 --serial-number arn:aws:iam::123456789012:mfa/anna --token-code 123456",
            ],
        }],
        before: &[(
            "conclave operator issue-client --dir operator --uri spiffe://corp/billing --out billing",
            "ln -s /tmp/c/operator operator",
        )],
        ..Page::new("deploy/docs/guides/access-control.md")
    },
    Page {
        left: &[Skipped {
            heading: "Rotate a database password",
            why: "the database is fictional; `rotation/rotators.rs` uses real ones",
            commands: &[
                "conclave secret rotate prod/app --rotator pg --automatically-after-days 30 --retire-after 1d --wait",
            ],
        }],
        ..Page::new("deploy/docs/guides/rotation.md")
    },
    Page {
        left: &[
            Skipped {
                heading: "Run a test",
                why: "it takes minutes; `faults/chaos_run.rs` covers shorter runs",
                commands: &["conclave chaos run --nodes 5 --duration 2m --report report"],
            },
            Skipped {
                heading: "Test your own service",
                why: "the test suite is fictional; `faults/chaos_run.rs` runs a real command",
                commands: &["conclave chaos run --duration 1m -- pytest tests/integration"],
            },
            Skipped {
                heading: "Inject faults by hand",
                why: "the test has started a cluster",
                commands: &["conclave dev --data-dir /tmp/c --faults"],
            },
            Skipped {
                heading: "Verify an existing cluster",
                why: "it takes minutes; `faults/chaos_verify.rs` covers shorter runs",
                commands: &["conclave chaos verify --duration 10m --report report"],
            },
            Skipped {
                heading: "Check a history",
                why: "it needs the history of a skipped run",
                commands: &["conclave chaos check report/history.jsonl"],
            },
        ],
        ..Page::new("deploy/docs/guides/fault-tolerance.md")
    },
];

/// Pages that run, in this order, against the practice cluster of `reference/nodes.md`.
pub(super) const GUIDE: &[Page] = &[
    Page {
        left: &[Skipped {
            heading: "Practice on one machine",
            why: "the examples below use these nodes, which exit with the shell",
            commands: &["kill %1 %2 %3"],
        }],
        before: &[(
            "conclave init --host 127.0.0.1 --out operator --account-id 123456789012 $(place 1)",
            "mkdir one-machine && cd one-machine",
        )],
        ..Page::new("deploy/docs/reference/nodes.md")
    },
    Page {
        left: &[Skipped {
            heading: "Perform a rolling upgrade",
            why: "the node is on another machine",
            commands: &[
                "apt install ./conclave_*.deb",
                "runuser -u conclave -- conclave server --config /etc/conclave/conclave.toml --check",
                "systemctl restart conclave",
                "until curl -fsS --cacert /etc/conclave/tls/ca.pem https://node2.example.com:7400/readyz; \
                 do sleep 1; done",
            ],
        }],
        ..Page::new("deploy/docs/operations/upgrades.md")
    },
    Page {
        before: &[(
            "conclave iam attach-role-policy shop AWSSecretsManagerClientReadOnlyAccess",
            r#"conclave iam create-role shop --assume-role-policy-document '{"Version": "2012-10-17",
                   "Statement": {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": "123456789012"}}}'"#,
        )],
        ..Page::new("deploy/docs/changelog.md")
    },
    Page {
        left: &[
            Skipped {
                heading: "Add a node",
                why: "it runs on another machine; `operations/join/` covers it",
                commands: &["conclave join - --keyfile root.keyfile"],
            },
            Skipped {
                heading: "Create a cluster offline",
                why: "they need root and systemd; `operations/package/mod.rs` covers most of them",
                commands: &[
                    "cp -rT node1 /etc/conclave && mv /etc/conclave/data /var/lib/conclave/data && rm -r node1",
                    "chown -R conclave:conclave /etc/conclave /var/lib/conclave",
                    "systemctl enable --now conclave",
                ],
            },
            Skipped {
                heading: "Reissue a node's certificates",
                why: "it needs root",
                commands: &[
                    "cp -r renewed2/tls /etc/conclave/ && rm -r renewed2 && chown -R conclave:conclave /etc/conclave/tls",
                ],
            },
        ],
        // The offline setup creates another cluster's files.
        before: &[("conclave operator init --dir operator --account-id 123456789012 --region eu-central-1", "cd ..")],
        ..Page::new("deploy/docs/operations/membership.md")
    },
    Page {
        left: &[Skipped {
            heading: "Change the trusted client CAs",
            why: "the CAs are fictional; the `service` crate's tests cover these commands",
            commands: &["conclave cluster client-ca add next-ca.pem", "conclave cluster client-ca remove old-ca.pem"],
        }],
        before: &[
            // The nodes report their certificates within seconds.
            (
                "conclave cluster certificates",
                "cd one-machine; until [ $(conclave cluster certificates | grep -c 'renews automatically') = 6 ]; do sleep 0.2; done",
            ),
        ],
        ..Page::new("deploy/docs/operations/certificates.md")
    },
    Page::new("deploy/docs/reference/limits.md"),
    Page::new("deploy/docs/reference/configuration.md"),
    Page {
        left: &[Skipped {
            heading: "Unseal the cluster",
            why: "the cluster has no such provider; `encryption/seal/` covers each provider",
            commands: &["conclave operator unseal --with-passphrase", "conclave operator unseal --with-shares"],
        }],
        before: &[(
            "conclave operator unseal",
            "for port in 7410 7420 7430; do until (echo > /dev/tcp/127.0.0.1/$port) 2> /dev/null; do sleep 0.2; done; done",
        )],
        ..Page::new("deploy/docs/operations/sealing.md")
    },
    Page {
        left: &[
            Skipped {
                heading: "Manage providers",
                why: "they need interactive input or a PKCS#11 module; the `encryption` tests cover them",
                commands: &[
                    "conclave operator provider add keyfile",
                    "conclave operator provider add pkcs11 --create-key",
                    "conclave operator provider verify --with-shares",
                    "conclave operator provider remove ID",
                ],
            },
            Skipped {
                heading: "Replace the keyfile",
                why: "the nodes keep their files; `encryption/seal/providers.rs` replaces them",
                commands: &["conclave operator provider remove OLD"],
            },
            Skipped {
                heading: "Replace the shares",
                why: "they need interactive input or a PKCS#11 module; the `encryption` tests cover them",
                commands: &["conclave operator rekey --shares 7 --threshold 4 --with-shares"],
            },
            Skipped {
                heading: "Rotate keys",
                why: "they need interactive input or a PKCS#11 module; the `encryption` tests cover them",
                commands: &["conclave operator rotate-root --with-shares"],
            },
        ],
        // The previous page has just unsealed the nodes, which may not have elected a leader yet.
        before: &[(
            "conclave operator provider add shamir --shares 5 --threshold 3",
            "for _ in $(seq 20); do conclave secret list && break; sleep 0.2; done",
        )],
        ..Page::new("deploy/docs/operations/keyring.md")
    },
];

/// The page that `install.rs` runs.
pub(super) const INSTALL: &[Page] = &[Page::new("deploy/docs/getting-started/install.md")];

pub(super) const TEAM_PAGE: &str = "deploy/docs/getting-started/team.md";
pub(super) const DAILY_WORK_PAGE: &str = "deploy/docs/guides/daily-work.md";

/// Pages that several users follow, with the shell functions of `team.rs`. The first creates the others' administrator.
pub(super) const TEAM: &[Page] = &[
    Page {
        refused: &[("conclave secret get prod/shop", "not authorized")],
        before: &[
            ("conclave access add-person alex --group admins", "start=$PWD; . $cluster/env"),
            ("conclave login secrets.example.com --ca-fingerprint sha256:4f0c... --user alex", "switch_to alex"),
            ("conclave login secrets.example.com --ca-fingerprint sha256:4f0c... --user maria", "switch_to maria"),
            (
                "conclave secret diff staging/ prod/ --keys-only",
                "switch_to alex; cp .config/conclave/clusters/*.pem ca.pem",
            ),
        ],
        ..Page::new(TEAM_PAGE)
    },
    Page {
        refused: &[("conclave secret get prod/order", "not authorized")],
        before: &[("set -a; . orders-login/env; set +a", "switch_to orders; cp $start/orders.py .")],
        ..Page::new("deploy/docs/getting-started/service.md")
    },
    Page {
        refused: &[("conclave secret get prod/shop", "conclave access grant prod/shop --to user/maria")],
        before: &[
            // The first page has removed Maria.
            (
                "conclave login",
                "switch_to alex; add_person maria --group developers; switch_to maria
                 conclave login $(printed_server) --user maria; sed -i /One-time/d $homes/invitation",
            ),
            ("conclave run -- docker compose config", "cp $homes/compose.yaml ."),
        ],
        ..Page::new(DAILY_WORK_PAGE)
    },
];

/// Pages that also need a Vault server and a source for `import aws`.
pub(super) const MIGRATION: &[Page] = &[Page::new("deploy/docs/guides/migration.md")];

/// The remaining pages that show commands, each with the reason why it is not in a list above.
pub(super) const EXCLUDED: &[(&str, &str)] = &[
    (
        "deploy/docs/getting-started/air-gap.md",
        "it needs a release build; `operations/package/mod.rs` verifies a bundle",
    ),
    ("deploy/docs/guides/alarms.md", "`aws/cloudwatch.rs` runs the alarms, and the usage report is an illustration"),
    ("deploy/docs/reference/grpc.md", "it installs code generators; `grpc.rs` runs the example client"),
    ("deploy/docs/guides/kubernetes.md", "`clients/kubernetes/mod.rs` runs it against Kubernetes"),
    ("deploy/docs/guides/sso.md", "it needs an identity provider and a browser; `sso.cjs` runs the same commands"),
    ("deploy/docs/operations/drills.md", "it needs a spare machine; `operations/drill.rs` runs the same commands"),
    ("deploy/docs/operations/audit.md", "its only command also runs from `guides/secrets.md`"),
    ("deploy/docs/operations/backups.md", "`operations/backup.rs` runs its procedures"),
    ("deploy/docs/operations/load-balancer.md", "`operations/load_balancer.rs` runs its setting and configurations"),
    (
        "deploy/docs/operations/standby-site.md",
        "its commands need two sites; `operations/standby_site.rs` and `operations/takeover.rs` run them",
    ),
    (
        "deploy/docs/operations/recovery.md",
        "its commands need a lost cluster; `restore.rs`, `quorum_loss.rs` and `repairs.rs` in `operations/` run them",
    ),
];
