//! Limits the memory that the variables take while they are built.

use anyhow::ensure;
use inject::variables::Variable;

/// More than any system passes to a program, because a source may also hold values that later ones override.
const MAX_BYTES: usize = 16 << 20;

/// Counts the variables of one stage of the resolution.
#[derive(Default)]
pub(super) struct Budget {
    bytes: usize,
}

impl Budget {
    pub(super) fn add(&mut self, Variable { name, value, origin }: &Variable) -> anyhow::Result<()> {
        self.add_bytes(name.len() + value.len() + origin.len(), origin)
    }

    /// `origin` is the secret, file or line that the bytes come from.
    pub(super) fn add_bytes(&mut self, bytes: usize, origin: &str) -> anyhow::Result<()> {
        self.bytes += bytes;
        ensure!(
            self.bytes <= MAX_BYTES,
            "with {origin}, the variables exceed 16 MiB, which no program can be given: pass fewer of them, or write \
             large values to files with `conclave render`"
        );
        Ok(())
    }
}
