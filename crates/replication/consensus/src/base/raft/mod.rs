//! The adapters that openraft needs: its type configuration, log storage, state machine, checkpoints and clock, and the
//! conversions between its types and protobuf messages. The state machine also records digests and activity here.

pub(crate) mod activity;
pub(crate) mod adaptive_clock;
pub(crate) mod checkpoint;
pub(crate) mod commit_delay;
pub(crate) mod digests;
pub(crate) mod leader_state;
pub(crate) mod log_store;
pub(crate) mod membership_codec;
pub(crate) mod next_write;
pub(crate) mod state_machine;
pub(crate) mod type_config;
pub(crate) mod view;
pub(crate) mod wire;
