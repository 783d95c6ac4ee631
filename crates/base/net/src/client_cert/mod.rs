//! Client certificates on the client port: enforcing expiry, rejecting unusable certificates, and tracking those that
//! expire soon.

pub(crate) mod expiring_soon;
pub(crate) mod expiry;
pub(crate) mod rejected;
