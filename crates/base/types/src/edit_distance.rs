//! Edit distance, for "did you mean" suggestions.

/// Returns the edit distance between two strings, counting insertions, deletions, substitutions and transpositions of
/// adjacent characters.
pub fn edit_distance(typed: &str, intended: &str) -> usize {
    let typed: Vec<char> = typed.chars().collect();
    let intended: Vec<char> = intended.chars().collect();
    // Rows correspond to `typed` and columns to `intended`. Only the two previous rows are kept.
    let mut before: Vec<usize> = Vec::new();
    let mut last: Vec<usize> = (0..=intended.len()).collect();
    for (row, letter) in typed.iter().enumerate() {
        let mut next = vec![row + 1];
        for (column, wanted) in intended.iter().enumerate() {
            let other = last[column] + usize::from(letter != wanted);
            let mut fewest = other.min(last[column + 1] + 1).min(next[column] + 1);
            let is_swapped = row > 0 && column > 0 && typed[row - 1] == *wanted && intended[column - 1] == *letter;
            if is_swapped {
                fewest = fewest.min(before[column - 1] + 1);
            }
            next.push(fewest);
        }
        before = last;
        last = next;
    }
    last[intended.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn edit_distance_counts_typos() {
        for (typed, intended, count) in [
            ("info", "info", 0),
            ("inof", "info", 1),
            ("inf", "info", 1),
            ("infos", "info", 1),
            ("want", "warn", 2),
            ("", "off", 3),
        ] {
            assert_eq!(edit_distance(typed, intended), count, "{typed} {intended}");
        }
    }
}
