//! The alarm settings that depend on each other, as `conclave alarm put` and the console change them.
//!
//! The API replaces a whole alarm, so both start from the stored one. `None` always keeps a setting.

/// The ARNs of the topics that an alarm notifies when it fires, and when it returns to OK.
#[derive(Debug, PartialEq, Eq)]
pub struct Topics {
    pub on_alarm: Vec<String>,
    pub on_ok: Vec<String>,
}

impl Topics {
    /// Returns whether the same topics are notified of both states. Only the API can choose different ones.
    pub fn notifies_ok(&self) -> bool {
        !self.on_ok.is_empty() && self.on_ok == self.on_alarm
    }

    /// Applies a change. The topics for OK follow `on_alarm`, unless they were chosen separately.
    #[must_use]
    pub fn changed(self, on_alarm: Option<Vec<String>>, notify_ok: Option<bool>) -> Self {
        let notify_ok = notify_ok.or(self.notifies_ok().then_some(true));
        let on_alarm = on_alarm.unwrap_or(self.on_alarm);
        let on_ok = match notify_ok {
            Some(true) => on_alarm.clone(),
            Some(false) => Vec::new(),
            None => self.on_ok,
        };
        Self { on_alarm, on_ok }
    }
}

/// An alarm's statistic, in the API's three fields.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Statistic {
    pub named: Option<String>,
    pub percentile: Option<String>,
    /// How to treat a percentile of too few samples.
    pub low_sample_count: Option<String>,
}

impl Statistic {
    /// Applies a change to a statistic such as `Sum` or `p99`.
    #[must_use]
    pub fn changed(self, statistic: Option<String>) -> Self {
        let (named, percentile) = match statistic {
            Some(percentile) if percentile.starts_with('p') => (None, Some(percentile)),
            Some(named) => (Some(named), None),
            None => (self.named, self.percentile),
        };
        let low_sample_count = self.low_sample_count.filter(|_| percentile.is_some());
        Self { named, percentile, low_sample_count }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topics(on_alarm: &str, on_ok: &str) -> Topics {
        Topics { on_alarm: vec![on_alarm.to_owned()], on_ok: vec![on_ok.to_owned()] }
    }

    #[test]
    fn topics_for_ok_follow_unless_chosen_separately() {
        let new = || Some(vec!["new".to_owned()]);
        assert_eq!(topics("old", "old").changed(new(), None), topics("new", "new"));
        assert_eq!(topics("old", "other").changed(new(), None), topics("new", "other"));
        assert_eq!(topics("old", "other").changed(None, Some(true)), topics("old", "old"));
    }
}
