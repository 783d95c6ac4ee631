//! Slips of the fingers, for messages that name what was meant.

/// Counts the slips that make one text of another: a letter more, a letter less, another one, or two in the wrong
/// order.
pub fn slips(typed: &str, meant: &str) -> usize {
    let (typed, meant): (Vec<char>, Vec<char>) = (typed.chars().collect(), meant.chars().collect());
    // Rows for the last two letters of what was typed, and for the next one; columns for the letters of what was meant.
    let (mut before, mut last): (Vec<usize>, Vec<usize>) = (Vec::new(), (0..=meant.len()).collect());
    for (row, letter) in typed.iter().enumerate() {
        let mut next = vec![row + 1];
        for (column, wanted) in meant.iter().enumerate() {
            let other = last[column] + usize::from(letter != wanted);
            let mut fewest = other.min(last[column + 1] + 1).min(next[column] + 1);
            let is_swapped = row > 0 && column > 0 && typed[row - 1] == *wanted && meant[column - 1] == *letter;
            if is_swapped {
                fewest = fewest.min(before[column - 1] + 1);
            }
            next.push(fewest);
        }
        (before, last) = (last, next);
    }
    last[meant.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slips_are_counted() {
        for (typed, meant, count) in [
            ("info", "info", 0),
            ("inof", "info", 1),
            ("inf", "info", 1),
            ("infos", "info", 1),
            ("want", "warn", 2),
            ("", "off", 3),
        ] {
            assert_eq!(slips(typed, meant), count, "{typed} {meant}");
        }
    }
}
