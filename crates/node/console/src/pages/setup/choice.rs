//! The options of a drop-down list.

pub(crate) struct Choice {
    pub(crate) value: String,
    pub(crate) label: String,
    pub(crate) is_selected: bool,
}

/// Builds options from `(value, label)` pairs. A selected value that is not among them is appended, because the browser
/// would otherwise replace it with the first option.
pub(crate) fn choices(
    options: impl IntoIterator<Item = (impl Into<String>, impl Into<String>)>,
    selected: &str,
) -> Vec<Choice> {
    let choice = |value: String, label: String| Choice { is_selected: value == selected, value, label };
    let mut choices: Vec<_> = options.into_iter().map(|(value, label)| choice(value.into(), label.into())).collect();
    if !selected.is_empty() && !choices.iter().any(|choice| choice.is_selected) {
        choices.push(choice(selected.to_owned(), selected.to_owned()));
    }
    choices
}

#[cfg(test)]
mod tests {
    #[test]
    fn unlisted_selection_is_kept() {
        let choices = super::choices([("a", "A")], "b");
        let values: Vec<_> = choices.iter().map(|choice| (choice.value.as_str(), choice.is_selected)).collect();
        assert_eq!(values, [("a", false), ("b", true)]);
    }
}
