//! Durability and availability during crashes, network partitions and disk failures.

mod catch_up;
mod chaos_check;
mod chaos_run;
mod chaos_verify;
mod clock;
mod crash;
mod damaged_files;
pub(crate) mod disk_full;
mod durability;
pub(crate) mod fsync;
mod manual;
mod nemesis;
mod partition;
mod power_cuts;
mod quorum_loss;
mod scheduled_jobs;
mod sick_disk;
mod stale_data_dir;
