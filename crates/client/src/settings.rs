//! Cluster settings, for operators.

pub use proto::cluster::v1::{
    DescribeSettingsRequest, DescribeSettingsResponse, DescribedSetting, NodeSettings, RetentionReduction,
    SettingContent, SettingValue, SettingsDifference, UpdateSettingsRequest, UpdateSettingsResponse,
};

use crate::messages::services;

services! {
    /// Client for the settings that all nodes share.
    Settings as settings {
        /// Returns the stored settings, the settings in effect on each node, and the differences between nodes.
        Read describe_settings(DescribeSettingsRequest) -> DescribeSettingsResponse;
        /// Validates and stores a change atomically.
        Never update_settings(UpdateSettingsRequest) -> UpdateSettingsResponse;
    }
}
