//! The packages and versions of the external tools.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use super::Source::{self, Choice, Conda, Debian, Derived, Unpacked};
use super::interpreters::{node_environment, python_environment, system_node, system_python};
use super::{cache, conda, debian, on_path};

pub(crate) const PYTHON: Source = Derived {
    base: &Debian { packages: &["python3", "python3-venv"], find: system_python },
    create: python_environment,
};
/// The version in Debian 12 is too old.
pub(crate) const NODE: Source = Derived {
    base: &Choice(|_| installed_or(system_node, Conda { packages: &["nodejs=26"], path: "bin/node" })),
    create: node_environment,
};
/// Go, with its gRPC libraries and code generators.
pub(crate) const GO: Source = Debian {
    packages: &[
        "golang-go",
        "golang-google-grpc-dev",
        "golang-google-protobuf-dev",
        "golang-github-lib-pq-dev",
        "libprotobuf-dev",
        "protobuf-compiler",
        "protoc-gen-go",
        "protoc-gen-go-grpc",
    ],
    find: go,
};

pub(crate) const POSTGRES: Source = Choice(postgres);
pub(crate) const PGBOUNCER: Source = Debian { packages: &["pgbouncer"], find: || on_path("pgbouncer") };
pub(crate) const MARIADB: Source = Debian {
    packages: &["mariadb-server-core", "mariadb-client-core"],
    find: || on_path("my_print_defaults").and(directory_of("mariadb-install-db")),
};
/// `PATH` is not searched, because MariaDB's server has the same name.
pub(crate) const MYSQL: Source = Conda { packages: &["mysql-server=9"], path: "bin" };
pub(crate) const MONGODB: Source =
    Choice(|_| installed_or(|| directory_of("mongod"), Conda { packages: &["mongodb=8"], path: "bin" }));
pub(crate) const REDIS: Source = Choice(redis);
/// Older database versions that are still in common use, with the name of the tool that each one replaces.
pub(crate) const OLDER_DATABASES: [(&str, Source); 5] = [
    ("postgres", Conda { packages: &["postgresql=17"], path: "bin" }),
    ("postgres", Conda { packages: &["postgresql=16"], path: "bin" }),
    ("postgres", Conda { packages: &["postgresql=15"], path: "bin" }),
    ("mysql", Conda { packages: &["mysql-server=8.4"], path: "bin" }),
    ("mysql", Conda { packages: &["mysql-server=8.0"], path: "bin" }),
];

/// AWS CLI v2. PyPI only has v1.
pub(crate) const AWS_CLI: Source = Conda { packages: &["awscli=2"], path: "bin/aws" };
pub(crate) const COMPOSE: Source = Conda { packages: &["docker-compose"], path: "bin" };
/// The exact version is pinned, because the options for offline use differ between versions.
pub(crate) const COSIGN: Source = Conda { packages: &["cosign=3.0.4"], path: "bin" };
pub(crate) const KUBERNETES: Source =
    Conda { packages: &["kubernetes-server=1", "kubernetes-client=1", "kubernetes-helm", "etcd=3"], path: "bin" };
/// An S3-compatible store. The minor version is pinned, because options differ between versions.
pub(crate) const SEAWEEDFS: Source = Conda { packages: &["seaweedfs=4.18"], path: "bin/weed" };
pub(crate) const SOPS: Source = Conda { packages: &["go-sops=3"], path: "bin/sops" };
pub(crate) const TERRAFORM: Source = Conda { packages: &["terraform=1", "terraform-provider-aws=6"], path: "" };
pub(crate) const VAULT: Source = Conda { packages: &["vault=2"], path: "bin/vault" };

/// `promtool` is a separate package since Debian 13.
pub(crate) const PROMETHEUS: Source =
    Unpacked { packages: &[("prometheus", "usr/bin/prometheus"), ("promtool", "usr/bin/promtool")], path: "usr/bin" };
/// rsyslog with its TLS driver and libraries. The server is unpacked last, so its presence implies that of the rest.
pub(crate) const RSYSLOG: Source = Unpacked {
    packages: &[
        ("libestr0", RSYSLOGD),
        ("libfastjson4", RSYSLOGD),
        ("rsyslog-gnutls", RSYSLOGD),
        ("rsyslog", RSYSLOGD),
    ],
    path: "",
};
const RSYSLOGD: &str = "usr/sbin/rsyslogd";
/// logrotate with its library, in the same order.
pub(crate) const LOGROTATE: Source =
    Unpacked { packages: &[("libpopt0", LOGROTATE_BINARY), ("logrotate", LOGROTATE_BINARY)], path: "" };
const LOGROTATE_BINARY: &str = "usr/sbin/logrotate";
/// HAProxy with its libraries, in the same order.
pub(crate) const HAPROXY: Source = Unpacked {
    packages: &[
        ("liblua5.3-0", HAPROXY_BINARY),
        ("libopentracing1", HAPROXY_BINARY),
        ("libopentracing-c-wrapper0", HAPROXY_BINARY),
        ("haproxy", HAPROXY_BINARY),
    ],
    path: "",
};
const HAPROXY_BINARY: &str = "usr/sbin/haproxy";
pub(crate) const NGINX: Source = Unpacked {
    packages: &[("libnginx-mod-stream", "usr/lib/nginx/modules/ngx_stream_module.so"), ("nginx", "usr/sbin/nginx")],
    path: "",
};

/// The headless shell uses half the CPU time of the full browser, which is therefore only a fallback.
pub(crate) const CHROMIUM: Source = Debian {
    packages: &["chromium-headless-shell", "fonts-liberation"],
    find: || on_path("chromium-headless-shell").or_else(|| on_path("chromium").filter(|_| !debian::can_install())),
};
pub(crate) const CURL: Source = Debian { packages: &["curl"], find: || on_path("curl") };
pub(crate) const FAKETIME: Source =
    Debian { packages: &["libfaketime"], find: || library("faketime/libfaketimeMT.so.1") };
pub(crate) const IP: Source = Debian { packages: &["iproute2"], find: || on_path("ip") };
pub(crate) const LIBREOFFICE: Source =
    Debian { packages: &["libreoffice-calc"], find: || on_path("localc").and(on_path("soffice")) };
pub(crate) const JQ: Source = Debian { packages: &["jq"], find: || on_path("jq") };
pub(crate) const MOUNT: Source = Debian { packages: &["mount"], find: || on_path("mount") };
pub(crate) const OPENSSL: Source = Debian { packages: &["openssl"], find: || on_path("openssl") };
/// Tools that build and sign packages.
pub(crate) const PACKAGING: Source = Debian {
    packages: &["rpm", "minisign", "zip", "unzip"],
    find: || on_path("minisign").and(on_path("zip")).and(on_path("unzip")).and(on_path("rpmbuild")),
};
pub(crate) const SETPRIV: Source = Debian { packages: &["util-linux"], find: || on_path("setpriv") };
pub(crate) const SOFTHSM: Source = Debian {
    packages: &["softhsm2"],
    find: || on_path("softhsm2-util").and(library("softhsm/libsofthsm2.so").or(library("pkcs11/libsofthsm2.so"))),
};
pub(crate) const STRACE: Source = Debian { packages: &["strace"], find: || on_path("strace") };
pub(crate) const VIM: Source = Debian { packages: &["vim"], find: || on_path("vim") };

/// A minimal Debian root file system.
pub(crate) const DEBIAN_ROOT: Source = Derived {
    base: &Debian { packages: &["debootstrap"], find: || on_path("debootstrap") },
    create: |target, _| debian::bootstrap(cache(target).join("debian"), &[]),
};

/// Prefers the machine's own copy of a tool to `fallback`.
fn installed_or(find: fn() -> Option<PathBuf>, fallback: Source) -> Source {
    if find().is_some() { Debian { packages: &[], find } } else { fallback }
}

fn directory_of(program: &str) -> Option<PathBuf> {
    Some(on_path(program)?.parent()?.to_owned())
}

/// Finds a file in the library directories of common distributions, including multiarch directories.
fn library(file: &str) -> Option<PathBuf> {
    let multiarch = fs::read_dir("/usr/lib").into_iter().flatten().flatten().map(|entry| entry.path());
    let directories = ["/usr/lib", "/usr/lib64", "/usr/local/lib"].map(PathBuf::from).into_iter().chain(multiarch);
    directories.map(|directory| directory.join(file)).find(|library| library.is_file())
}

fn go() -> Option<PathBuf> {
    let libraries = ["google.golang.org/grpc", "google.golang.org/protobuf", "github.com/lib/pq"];
    let has_libraries = libraries.iter().all(|library| Path::new("/usr/share/gocode/src").join(library).is_dir());
    let has_generators = ["protoc", "protoc-gen-go", "protoc-gen-go-grpc"].iter().all(|name| on_path(name).is_some());
    on_path("go").filter(|_| has_libraries && has_generators)
}

/// Prefers the latest version from conda-forge to the distribution's.
fn postgres(target: &Path) -> Source {
    let packages = &["postgresql=18"];
    // PostgreSQL refuses to run as root, so another user must be able to reach its files.
    let is_open = |part: &Path| fs::metadata(part).is_ok_and(|part| part.permissions().mode() & 0o001 != 0);
    let is_reachable = !rustix::process::geteuid().is_root() || target.ancestors().all(is_open);
    if is_reachable && conda::can_provide(target, packages) {
        return Conda { packages, path: "bin" };
    }
    Debian { packages: &["postgresql"], find: newest_postgres }
}

/// Prefers conda-forge's build, which is newer and needs no root.
fn redis(target: &Path) -> Source {
    let packages = &["redis-server=8"];
    if conda::can_provide(target, packages) {
        return Conda { packages, path: "bin/redis-server" };
    }
    Debian { packages: &["redis-server"], find: || on_path("redis-server") }
}

/// Finds the latest installed PostgreSQL. Distributions install versions side by side, outside `PATH`.
fn newest_postgres() -> Option<PathBuf> {
    let versions = fs::read_dir("/usr/lib/postgresql").ok()?.flatten();
    let version = |path: &Path| path.file_name()?.to_str()?.parse::<u32>().ok();
    let newest = versions.map(|entry| entry.path()).max_by_key(|path| version(path))?.join("bin");
    newest.join("initdb").is_file().then_some(newest)
}
