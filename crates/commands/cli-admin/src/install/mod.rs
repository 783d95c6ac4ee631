//! Installs a node on this machine: `conclave init` for the first node of a cluster, and `conclave join` for the others.

pub mod args;
pub mod credential;
pub(crate) mod directories;
mod existing;
pub mod init;
pub mod join;
pub(crate) mod keyfile;
pub(crate) mod systemd;
mod systemd_creds;

use std::net::{SocketAddr, TcpListener};

use anyhow::Context;

use crate::install::args::NodeArgs;

/// Checks that both of the node's ports are free, and returns a listener on the peer port.
fn bind_ports(node: &NodeArgs) -> anyhow::Result<TcpListener> {
    let bind = |port| {
        let address = SocketAddr::new(node.bind, port);
        TcpListener::bind(address).with_context(|| {
            format!("cannot listen on {address}. If a node is running there, stop it with `systemctl stop conclave`")
        })
    };
    bind(node.client_port)?;
    bind(node.peer_port)
}
