//! Gaps: the periods of which a node's copy of the trail may lack records.
//!
//! The list is derived from the records that the node holds, so a gap closes when they arrive. *Declarations* add what the
//! records cannot show: that a chain may have continued, or where it really ended. They are audit records themselves, and
//! are therefore anchored, replicated and backed up.

pub(crate) mod declaration;

use std::fmt;
use std::ops::RangeInclusive;

use types::{NodeId, Timestamp};

/// Prefix of the verification faults that describe a recorded loss, as opposed to tampering or damage.
pub const KNOWN_GAP: &str = "known gap: ";

/// A period of which one node's records may be missing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gap {
    /// The node that wrote the records.
    pub node: NodeId,
    pub period: RangeInclusive<Timestamp>,
    pub cause: GapCause,
}

macro_rules! causes {
    ($($cause:ident = $name:literal, $explanation:literal;)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum GapCause {
            $(#[doc = $explanation] $cause,)*
        }

        impl GapCause {
            pub const ALL: &[Self] = &[$(Self::$cause,)*];

            /// Returns the stable name, which declarations and responses use.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$cause => $name,)*
                }
            }

            /// Returns a clause that can follow "because".
            pub const fn explanation(self) -> &'static str {
                match self {
                    $(Self::$cause => $explanation,)*
                }
            }
        }
    };
}

causes! {
    Restore = "restore", "the cluster was restored from a backup";
    Recovery = "recovery", "a takeover or recovery left that node behind";
    Removal = "removal", "that node was unreachable when it was removed";
    FailedMerge = "failed-merge", "the trail on that node's old disk could not be merged";
    Eviction = "eviction", "the trail was full and evicted records";
    Unreachable = "unreachable", "that node is not responding";
    Uncopied = "uncopied", "no reachable member has supplied them";
    Damage = "damage", "a file was damaged or deleted";
}

impl GapCause {
    /// Returns whether a declaration names this cause.
    pub const fn is_declared(self) -> bool {
        matches!(self, Self::Restore | Self::Recovery | Self::Removal | Self::FailedMerge)
    }
}

impl Gap {
    pub(crate) fn overlaps(&self, period: &RangeInclusive<Timestamp>) -> bool {
        self.period.start() <= period.end() && period.start() <= self.period.end()
    }
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "audit records of node {} from {} to {} may be missing, because {}",
            self.node,
            date(*self.period.start()),
            date(*self.period.end()),
            self.cause.explanation()
        )
    }
}

pub(crate) fn date(time: Timestamp) -> jiff::Timestamp {
    jiff::Timestamp::from_second((time.as_millis() / 1_000).cast_signed()).unwrap_or_default()
}
