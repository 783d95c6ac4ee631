//! `conclave init`, join tokens, `conclave join` and `conclave cluster replace-node`.

use crate::support::joined_cluster::JoinedCluster;

#[cfg_attr(not(feature = "clusters"), ignore = "needs `cargo xtask test`")]
#[test]
fn two_joins_give_three_voters() {
    JoinedCluster::start(3).wait_for_voters(&[1, 2, 3]);
}
