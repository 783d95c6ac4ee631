//! Checks that alarm notifications are delivered.
//!
//! Findings carry only counts: the permission to describe the cluster does not include reading alarms. A tenant's
//! broken receiver is only a warning, so that no tenant can make the cluster unhealthy.

use types::format::counted;
use types::shell::quoted;

use crate::facts::{AlarmFacts, ClusterFacts};
use crate::finding::{Check, Finding};

pub(super) fn undelivered(facts: &ClusterFacts) -> Vec<Finding> {
    let AlarmFacts { own, tenants } = &facts.alarms;
    let own = own.iter().map(|(region, alarms)| {
        let message = format!("the latest notification of {} in {region} was not delivered", counted(*alarms, "alarm"));
        let command = format!("conclave alarm history --region {}", quoted(region));
        Finding::problem(Check::Alarms, message, "Fix the cause that the history gives, and trigger the alarm again")
            .run(command)
    });
    let tenants = (*tenants > 0).then(|| {
        let message = format!("the latest notification of {} in other accounts failed", counted(*tenants, "alarm"));
        Finding::warning(Check::Alarms, message, "Check that the notification settings allow their receivers")
            .run("conclave cluster config get")
    });
    own.chain(tenants).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::testing::{cluster, command, found};

    #[test]
    fn tenants_cannot_make_the_cluster_unhealthy() {
        let mut facts = ClusterFacts { alarms: AlarmFacts { tenants: 9, ..AlarmFacts::default() }, ..cluster(3) };
        assert_eq!(found(&facts), ["warning alarms"]);
        facts.alarms = AlarmFacts { own: [("eu-west-1".to_owned(), 1)].into(), tenants: 0 };
        assert_eq!(found(&facts), ["problem alarms"]);
        assert!(command(&facts).ends_with("--region eu-west-1"));
    }
}
