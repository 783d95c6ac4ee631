//! Replaces the instructions of a compiled template that would silently misread a value.

use minijinja::machinery::{Instruction, Instructions};

use super::filters::{CONCAT, ITERABLE};

/// Disables the engine's cache of filters.
const UNCACHED: u8 = u8::MAX;

pub(super) fn apply(program: &mut Instructions<'_>) {
    // The template exits here, before the code that is appended for its loops.
    let end = program.add(Instruction::Jump(u32::MAX));
    for position in 0..end {
        let replacement = match program.get(position) {
            // The engine's `~` would print `True`, `None` and reformatted numbers.
            Some(Instruction::StringConcat) => Instruction::ApplyFilter(CONCAT, Some(2), UNCACHED),
            Some(&Instruction::PushLoop(flags)) => Instruction::Jump(append_checked_loop(program, position, flags)),
            _ => continue,
        };
        if let Some(instruction) = program.get_mut(position) {
            *instruction = replacement;
        }
    }
}

/// Appends code that checks the sequence and starts the loop at `position`, and returns its address. Inserting the
/// check in place would move the targets of jumps.
fn append_checked_loop(program: &mut Instructions<'_>, position: u32, flags: u8) -> u32 {
    let line = program.get_line(position).and_then(|line| u16::try_from(line).ok()).unwrap_or_default();
    let start = program.add_with_line(Instruction::ApplyFilter(ITERABLE, Some(1), UNCACHED), line);
    program.add(Instruction::PushLoop(flags));
    program.add(Instruction::Jump(position + 1));
    start
}
