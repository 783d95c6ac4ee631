//! The content of an overview card.

use crate::pages::operations::status::Status;

/// Maximum number of rows that a card lists.
pub(super) const MAX_ROWS: usize = 5;

pub(super) struct Card {
    pub(super) title: &'static str,
    pub(super) summary: Summary,
}

#[must_use]
pub(super) struct Summary {
    pub(super) status: Status,
    pub(super) headline: String,
    pub(super) detail: String,
    pub(super) rows: Vec<Row>,
    /// The number of rows that were left out.
    pub(super) omitted: u64,
    /// The label and URL of each link.
    pub(super) links: Vec<(String, String)>,
}

pub(super) struct Row {
    pub(super) status: Status,
    pub(super) text: String,
    pub(super) detail: String,
    /// The command that `detail` introduces. Empty if there is none.
    pub(super) command: String,
    pub(super) node: Option<u64>,
    pub(super) url: Option<String>,
}

impl Summary {
    pub(super) fn new(status: Status, headline: impl Into<String>) -> Self {
        let rows = Vec::new();
        let links = Vec::new();
        Self { status, headline: headline.into(), detail: String::new(), rows, omitted: 0, links }
    }

    pub(super) fn detail(mut self, text: impl Into<String>) -> Self {
        self.detail = text.into();
        self
    }

    /// Lists the worst rows. The card's status is never better than that of a row.
    pub(super) fn rows(mut self, rows: impl IntoIterator<Item = Row>) -> Self {
        self.rows.extend(rows);
        self.rows.sort_by_key(|row| std::cmp::Reverse(row.status));
        self.status = self.rows.iter().map(|row| row.status).fold(self.status, Status::max);
        self.omitted += self.rows.len().saturating_sub(MAX_ROWS) as u64;
        self.rows.truncate(MAX_ROWS);
        self
    }

    pub(super) fn link(mut self, label: impl Into<String>, url: String) -> Self {
        self.links.push((label.into(), url));
        self
    }
}

impl Row {
    pub(super) fn new(status: Status, text: impl Into<String>, detail: impl Into<String>) -> Self {
        Self { status, text: text.into(), detail: detail.into(), command: String::new(), node: None, url: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn worst_rows_are_listed_and_set_the_status() {
        let statuses = [[Status::Ok; MAX_ROWS].as_slice(), &[Status::Warning, Status::Problem]].concat();
        let summary = Summary::new(Status::Ok, "").rows(statuses.into_iter().map(|status| Row::new(status, "", "")));
        assert_eq!((summary.status, summary.omitted), (Status::Problem, 2));
        assert_eq!([summary.rows[0].status, summary.rows[1].status], [Status::Problem, Status::Warning]);
    }
}
