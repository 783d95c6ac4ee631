//! The commands that turn a recovered node into a full cluster again.
//!
//! Sites are not recorded anywhere. The members that had the survivor's role are taken to be at its site, and become the
//! voters. The others become standbys. All machines are assumed to use the survivor's paths.

use std::io::{self, Write};
use std::path::Path;

use consensus::StoredNode;
use net::pki::host_of;
use serde::{Deserialize, Serialize};
use server::StoppedNode;
use types::shell::{path_text, quoted};

use crate::cluster::recover::args::RecoverArgs;
use crate::local_node::SYSTEM_CONFIG;

/// The other members before the recovery, which the recovery erases from the membership.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Layout {
    /// True if the survivor was a standby.
    is_takeover: bool,
    this_site: Vec<Machine>,
    other_site: Vec<Machine>,
}

#[derive(Serialize, Deserialize)]
struct Machine {
    peer_address: String,
    client_address: String,
}

impl Layout {
    pub(super) fn of(stored: &StoredNode) -> anyhow::Result<Self> {
        let is_standby = |id| !stored.is_voter(id) && service::is_standby(&stored.state, id);
        let mut layout = Self { is_takeover: is_standby(stored.node), ..Self::default() };
        for (id, member) in stored.prior_membership()?.members() {
            if id != stored.node && (stored.is_voter(id) || is_standby(id)) {
                let site =
                    if is_standby(id) == layout.is_takeover { &mut layout.this_site } else { &mut layout.other_site };
                site.push(Machine {
                    peer_address: member.peer_address.clone(),
                    client_address: member.client_address.clone(),
                });
            }
        }
        Ok(layout)
    }
}

#[derive(Serialize)]
pub(super) struct Step {
    description: &'static str,
    commands: Vec<Command>,
}

#[derive(Serialize)]
struct Command {
    /// Where to run the command, or `None` for a shell that has sourced the operator's `env` file.
    host: Option<String>,
    command: String,
}

impl Command {
    const fn operator(command: String) -> Self {
        Self { host: None, command }
    }

    fn on(address: &str, command: String) -> Self {
        Self { host: Some(host_of(address)), command }
    }
}

pub(super) fn list(args: &RecoverArgs, node: &StoppedNode, layout: &Layout) -> anyhow::Result<Vec<Step>> {
    let setup = Setup::of(args, node)?;
    let own = node.member();
    let mut commands = vec![
        Command::on(&own.peer_address, setup.start.clone()),
        // The other endpoints in `env` may still lead to the old cluster.
        Command::operator(format!("export CONCLAVE_ENDPOINTS={}", quoted(&own.client_address))),
    ];
    commands.extend(setup.unseal(&own.client_address));
    commands.push(Command::operator("conclave cluster resume".to_owned()));
    let mut steps = vec![Step { description: "Start this node and resume the cluster", commands }];
    steps.push(Step {
        description: "Restart applications that hold sessions with an older AWS SDK. Current SDKs renew them",
        commands: Vec::new(),
    });

    steps.push(if layout.this_site.is_empty() {
        let command = Command::operator("conclave cluster join-token create --host HOST".to_owned());
        Step { description: "Add each further voter", commands: vec![command] }
    } else {
        Step {
            description: "Stop these nodes, and join them as voters. `join` asks for the token, and sets old data aside",
            commands: layout.this_site.iter().flat_map(|machine| setup.join(machine, "")).collect(),
        }
    });
    if !layout.other_site.is_empty() {
        steps.push(Step {
            description: "Once the other site is reachable, stop its nodes, and join them as standbys",
            commands: layout.other_site.iter().flat_map(|machine| setup.join(machine, " --standby")).collect(),
        });
    }
    if layout.is_takeover {
        let voters: Vec<String> =
            layout.other_site.iter().map(|machine| quoted(&host_of(&machine.peer_address))).collect();
        let command = Command::operator(format!("conclave cluster set-voters {}", voters.join(" ")));
        steps.push(Step { description: "Once they have joined, switch back", commands: vec![command] });
    }
    Ok(steps)
}

pub(super) fn write(steps: &[Step], out: &mut dyn Write) -> io::Result<()> {
    writeln!(out)?;
    writeln!(out, "Save these steps. Run the `$` commands in a shell that has sourced the operator's `env` file.")?;
    writeln!(out, "A rebuilt machine first needs the package, and any file that its `join` command names.")?;
    for (number, step) in (1..).zip(steps) {
        writeln!(out)?;
        let end = if step.commands.is_empty() { '.' } else { ':' };
        writeln!(out, "{number}. {}{end}", step.description)?;
        for Command { host, command } in &step.commands {
            match host {
                Some(host) => writeln!(out, "   {host}# {command}")?,
                None => writeln!(out, "   $ {command}")?,
            }
        }
    }
    Ok(())
}

/// How the survivor is installed and unsealed.
struct Setup {
    has_systemd: bool,
    start: String,
    join_options: String,
    /// The option of `operator unseal`, if nodes start sealed.
    unseal_option: Option<&'static str>,
}

impl Setup {
    fn of(args: &RecoverArgs, node: &StoppedNode) -> anyhow::Result<Self> {
        let config = std::path::absolute(&args.config)?;
        let has_systemd = config == Path::new(SYSTEM_CONFIG);
        let start = match has_systemd {
            true => "systemctl start conclave".to_owned(),
            false => format!("conclave server{}", path_option("config", &config)),
        };
        let mut join_options = provider_options(args, node)?;
        if let Some(dir) = config.parent().filter(|_| !has_systemd) {
            join_options += &path_option("dir", dir);
        }
        if node.data_dir() != Path::new("/var/lib/conclave/data") {
            join_options += &path_option("data-dir", node.data_dir());
        }
        Ok(Self { has_systemd, start, join_options, unseal_option: args.unseal.attended_option() })
    }

    fn join(&self, Machine { peer_address, client_address }: &Machine, role: &str) -> Vec<Command> {
        let host = option("host", &host_of(peer_address));
        let mut join = format!("conclave join -{}", self.join_options);
        for (name, address, default) in [("client-port", client_address, "7400"), ("peer-port", peer_address, "7401")] {
            if let Some((_, port)) = address.rsplit_once(':').filter(|(_, port)| *port != default) {
                join += &option(name, port);
            }
        }
        let on_machine = match self.has_systemd {
            true => ["systemctl stop conclave".to_owned(), join],
            false => [join, self.start.clone()],
        };
        let mut commands = vec![Command::operator(format!("conclave cluster join-token create{host}{role}"))];
        commands.extend(on_machine.map(|command| Command::on(peer_address, command)));
        commands.extend(self.unseal(client_address));
        commands
    }

    fn unseal(&self, address: &str) -> Option<Command> {
        let endpoint = option("endpoints", address);
        Some(Command::operator(format!("conclave operator unseal {}{endpoint}", self.unseal_option?)))
    }
}

/// Returns the options that give `join` the survivor's unseal providers.
fn provider_options(args: &RecoverArgs, node: &StoppedNode) -> anyhow::Result<String> {
    if let Some(attended) = args.unseal.attended_option() {
        return Ok(format!(" {attended}"));
    }
    let keyfile = args.unseal.keyfile().or(node.keyfile());
    let mut options = keyfile.map(|path| path_option("keyfile", path)).unwrap_or_default();
    if let Some(token) = args.unseal.pkcs11()?.as_ref().or(node.pkcs11()) {
        options += &path_option("pkcs11-module", &token.module);
        options += &option("pkcs11-token", &token.token);
        options += &option("pkcs11-key", &token.key);
        options += &path_option("pkcs11-pin-file", &token.pin_file);
        // The values may be secret.
        for name in token.environment.keys() {
            options += &option("pkcs11-env", &format!("{name}=VALUE"));
        }
    }
    Ok(options)
}

fn option(name: &str, value: &str) -> String {
    format!(" --{name} {}", quoted(value))
}

fn path_option(name: &str, path: &Path) -> String {
    option(name, &path_text(path))
}
