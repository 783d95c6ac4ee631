//! Long-running commands show progress only on a terminal.

use tempfile::TempDir;
use testkit::Cluster;

use crate::operations::restore::backup;
use crate::support::restored_node::Restored;
use crate::support::terminal::Terminal;

#[ignore = "cluster"]
#[test]
fn backup_progress_requires_a_terminal() {
    let cluster = Cluster::start(1).unwrap();
    let directory = TempDir::new().unwrap();
    let restored = Restored::new(&cluster);
    let file = backup(&cluster, directory.path());
    for (command, phase) in [
        (cluster.conclave(["backup", "create", "--to"]).args([directory.path()]), "verifying the backup: "),
        (cluster.conclave(["backup", "check"]).args([&file]), "checking the backup: "),
        (restored.restore(&file, &restored.keyfile()).args(["--check", "--drill"]), "reading backups: "),
    ] {
        let mut terminal = Terminal::start(&command);
        assert_eq!(terminal.wait_for_exit().0, Some(0), "{}", terminal.screen());
        // The line is erased before the result is printed.
        let screen = terminal.screen();
        assert!(screen.contains(phase) && screen.contains(" \rc"), "{screen:?}");
        let piped = command.run().unwrap();
        assert_eq!(piped.code, Some(0), "{piped:?}");
        assert!(piped.stderr.lines().all(|line| line.starts_with("to apply this plan")), "{piped:?}");
    }
}
