//! `conclave cluster unfence`: lets a node start again after a mistaken restore or recovery has fenced it.

use std::path::Path;

use cli::output::Output;
use serde_json::json;
use server::StoppedNode;

use crate::install::directories::Owner;

pub(crate) fn run(config: &Path, output: Output) -> anyhow::Result<()> {
    let node = StoppedNode::load(config)?;
    let id = node.id();
    let owner = Owner::of(node.data_dir());
    if owner.is_other_user() {
        return Err(owner.rerun_command());
    }
    let fenced_by = node.unfence()?;
    output.print(&json!({ "node": id.0, "changed": fenced_by.is_some() }), |out| match fenced_by {
        Some(epoch) => writeln!(
            out,
            "node {id} can start again. First stop the cluster that replaced it on {epoch}, or the two will conflict"
        ),
        None => writeln!(out, "node {id} is not fenced, so nothing was changed"),
    })
}
