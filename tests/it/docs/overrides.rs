//! The commands of each page that the test treats in a way of their own, by their text. The page needs no marks for
//! them, and a change of one fails the test.

/// Commands below one heading that the test does not run.
pub(super) struct Left {
    pub(super) heading: &'static str,
    pub(super) why: &'static str,
    pub(super) commands: &'static [&'static str],
}

/// A page, and the commands on it that are special.
pub(super) struct Page {
    pub(super) path: &'static str,
    pub(super) left: &'static [Left],
    /// Commands that the cluster refuses, with a part of its answer.
    pub(super) refused: &'static [(&'static str, &'static str)],
    /// Steps before a command that the page has no command for, or that a person is slow enough for.
    pub(super) before: &'static [(&'static str, &'static str)],
}

pub(super) const README: Page = Page {
    path: "README.md",
    left: &[
        Left { heading: "Conclave", why: "the test has started a cluster", commands: &["cargo run --release -- dev"] },
        Left {
            heading: "Install the package",
            why: "it needs root; `operations/package/mod.rs` installs one in a Debian of its own",
            commands: &["sudo apt install ./conclave_*.deb", "conclave dev"],
        },
        Left {
            heading: "Use the `conclave` command",
            why: "the program is built, and on the search path",
            commands: &["cargo build --release && PATH=$PWD/target/release:$PATH"],
        },
        Left {
            heading: "Ask for a second factor, and give roles instead of keys",
            why: "they need the codes of a telephone; `aws/sts.rs` computes some",
            commands: &[
                "conclave iam mfa enable --user-name anna",
                "AWS_ACCESS_KEY_ID=$ID AWS_SECRET_ACCESS_KEY=$SECRET aws sts get-session-token \
                 --serial-number arn:aws:iam::123456789012:mfa/anna --token-code 123456",
            ],
        },
        Left {
            heading: "Rotate passwords",
            why: "the database is invented; `rotation/rotators.rs` has real ones",
            commands: &[
                "aws secretsmanager rotate-secret --secret-id prod/app --rotation-rules AutomaticallyAfterDays=30 \
                 --rotation-lambda-arn arn:aws:lambda:us-east-1:123456789012:function:pg",
                "conclave secret rotation prod/app",
            ],
        },
        Left {
            heading: "Try to break it",
            why: "the test has started a cluster",
            commands: &["conclave dev --data-dir /tmp/c"],
        },
    ],
    refused: &[
        ("aws secretsmanager get-secret-value --secret-id app/token", "DecryptionFailure"),
        ("AWS_ACCESS_KEY_ID=$ID AWS_SECRET_ACCESS_KEY=$SECRET python my_program.py", "AccessDeniedException"),
    ],
    before: &[],
};

pub(super) const GUIDE: Page = Page {
    path: "deploy/README.md",
    left: &[
        Left {
            heading: "3. Install the nodes",
            why: "they need root and systemd; `operations/package/mod.rs` has most of them",
            commands: &[
                "apt install ./conclave_*.deb",
                "cp -rT node1 /etc/conclave && mv /etc/conclave/data /var/lib/conclave/data && rm -r node1",
                "chown -R conclave:conclave /etc/conclave /var/lib/conclave",
                "runuser -u conclave -- conclave server --config /etc/conclave/conclave.toml --check",
                "systemctl enable --now conclave",
                "useradd --system --home-dir /var/lib/conclave --shell /usr/sbin/nologin conclave",
                "install -d -m 700 /etc/conclave /var/lib/conclave",
                "install -m 755 conclave /usr/bin/conclave",
                "install -m 644 conclave.service /etc/systemd/system/ && systemctl daemon-reload",
            ],
        },
        Left {
            heading: "4. Put the nodes together",
            why: "the nodes are on other machines",
            commands: &[
                ". operator/env",
                "conclave cluster add-node 2 --peer-addr node2.example.com:7401 --client-addr node2.example.com:7400",
                "conclave cluster add-node 3 --peer-addr node3.example.com:7401 --client-addr node3.example.com:7400",
                "conclave cluster status",
                "aws secretsmanager list-secrets",
            ],
        },
        Left {
            heading: "Try it on one machine",
            why: "the examples below use these nodes, which end with the shell",
            commands: &["kill %1 %2 %3"],
        },
        Left {
            heading: "Ports and probes",
            why: "grpcurl may not be here; the tests of the crate `grpc` ask for reflection",
            commands: &[
                "grpcurl -cacert $CONCLAVE_CA -cert $CONCLAVE_CERT -key $CONCLAVE_KEY node1.example.com:7400 list",
            ],
        },
        Left {
            heading: "Upgrade the nodes",
            why: "the node is on another machine",
            commands: &[
                "apt install ./conclave_*.deb",
                "runuser -u conclave -- conclave server --config /etc/conclave/conclave.toml --check",
                "systemctl restart conclave",
                "until curl -fsS --cacert /etc/conclave/tls/client-ca.pem https://node2.example.com:7400/readyz; \
                 do sleep 1; done",
            ],
        },
        Left {
            heading: "Replace a node",
            why: "they need other machines, root and systemd, and the examples below need the node",
            commands: &[
                "conclave cluster remove-node 3",
                "systemctl stop conclave",
                "install -d -m 700 /var/lib/conclave/data",
                "[ -e /var/lib/conclave/data/keyring ] || cp node4/data/keyring /var/lib/conclave/data/",
                "rm -r node4/data",
                "cp -rT node4 /etc/conclave && rm -r node4 && chown -R conclave:conclave /etc/conclave /var/lib/conclave",
                "runuser -u conclave -- conclave server --config /etc/conclave/conclave.toml --rejoin",
                "apt install ./conclave_*.deb",
                "cp -rT node4 /etc/conclave && mv /etc/conclave/data /var/lib/conclave/data && rm -r node4",
                "chown -R conclave:conclave /etc/conclave /var/lib/conclave && systemctl enable conclave",
                "systemctl start conclave",
                "conclave cluster add-node 4 --peer-addr node3.example.com:7401 --client-addr node3.example.com:7400",
            ],
        },
        Left {
            heading: "Other host names",
            why: "it needs root",
            commands: &[
                "cp -r renewed2/tls /etc/conclave/ && rm -r renewed2 && chown -R conclave:conclave /etc/conclave/tls",
            ],
        },
        Left {
            heading: "Authorities of clients",
            why: "the authorities are invented; the tests of the crate `service` have some",
            commands: &["conclave cluster client-ca add next-ca.pem", "conclave cluster client-ca remove old-ca.pem"],
        },
        Left {
            heading: "The seal",
            why: "the cluster has no such provider; `seal/` has clusters with each",
            commands: &["conclave operator unseal --with-passphrase", "conclave operator unseal --with-shares"],
        },
        Left {
            heading: "Change the providers and the keys",
            why: "people type passphrases, shares and ids, or a module is missing; `seal/` has tests of each",
            commands: &[
                "conclave operator provider add keyfile",
                "conclave operator provider add pkcs11 --create-key",
                "conclave operator provider verify --with-shares",
                "conclave operator provider remove ID",
                "conclave operator rotate-root --with-shares",
                "conclave operator rekey --shares 7 --threshold 4 --with-shares",
                "conclave operator provider add passphrase",
                "conclave operator provider remove OLD --with-passphrase",
                "conclave operator provider add keyfile --with-passphrase",
                "conclave operator provider remove PASSPHRASE",
            ],
        },
        Left {
            heading: "Files of a cluster",
            why: "they need root and systemd",
            commands: &[
                "install -d -m 700 /etc/credstore.encrypted",
                "systemd-creds encrypt --name=root.keyfile /etc/conclave/root.keyfile \
                 /etc/credstore.encrypted/root.keyfile",
                "shred -u /etc/conclave/root.keyfile",
            ],
        },
        Left {
            heading: "Pods without keys",
            why: "they need a cluster of Kubernetes; `clients/kubernetes/mod.rs` has one",
            commands: &[
                "ISSUER=$(kubectl get --raw /.well-known/openid-configuration | jq -r .issuer)",
                "kubectl get --raw /openid/v1/jwks > jwks.json",
                "conclave iam oidc-provider create --url \"$ISSUER\" --client-id sts.amazonaws.com --jwks jwks.json",
                "kubectl create configmap conclave-ca --namespace shop --from-file=client-ca.pem=\"$CONCLAVE_CA\"",
            ],
        },
        Left {
            heading: "Pods that were deleted",
            why: "they need a cluster of Kubernetes; `clients/kubernetes/mod.rs` has one",
            commands: &[
                "PROVIDER=arn:aws:iam::123456789012:oidc-provider/kubernetes.default.svc.cluster.local",
                "kubectl create serviceaccount conclave --namespace kube-system",
                "kubectl create clusterrolebinding conclave --clusterrole system:auth-delegator --serviceaccount \
                 kube-system:conclave",
                "kubectl create token conclave --namespace kube-system --duration 8760h > conclave.token",
                "kubectl config view --raw --minify -o \
                 'jsonpath={.clusters[0].cluster.certificate-authority-data}' | base64 -d > k8s.pem",
                "conclave iam oidc-provider review-tokens $PROVIDER --credential-file conclave.token --ca-file k8s.pem \
                 --api-server \"$(kubectl config view --minify -o 'jsonpath={.clusters[0].cluster.server}')\"",
                "conclave iam oidc-provider set-keys $PROVIDER",
                "rm conclave.token",
            ],
        },
        Left {
            heading: "Several clusters of Kubernetes",
            why: "they need a cluster of Kubernetes; `clients/kubernetes/mod.rs` has two",
            commands: &[
                "kubectl --context east get --raw /openid/v1/jwks > east.json",
                "conclave iam oidc-provider create --url https://east.k8s.example --token-issuer \"$ISSUER\" \
                 --client-id sts.amazonaws.com --jwks east.json",
            ],
        },
    ],
    refused: &[],
    before: &[
        ("conclave operator init --dir operator --account-id 123456789012", "mkdir one-machine && cd one-machine"),
        // The nodes report their certificates within seconds.
        (
            "conclave cluster certificates",
            "until [ $(conclave cluster certificates | grep -c 'renews itself') = 6 ]; do sleep 0.2; done",
        ),
        (
            "conclave cluster authority rotate server --drop",
            "while conclave cluster certificates | grep -q 'no new certificate yet'; do sleep 0.2; done",
        ),
        (
            "conclave operator unseal",
            "for port in 7410 7420 7430; do until (echo > /dev/tcp/127.0.0.1/$port) 2> /dev/null; do sleep 0.2; done; done",
        ),
    ],
};
