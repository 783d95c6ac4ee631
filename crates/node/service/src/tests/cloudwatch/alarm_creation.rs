//! The console never replaces an alarm, even one that is created after the name was checked.

use api::monitoring::PutCompositeAlarmInput;
use state::{AlarmChange, AlarmEdit, AlarmSettings, Command, EditAlarms, NewAlarm, Watched};
use types::ErrorCode;

use crate::cloudwatch::PutCompositeAlarm;
use crate::pipeline::Call;
use crate::pipeline::precondition::Precondition;
use crate::tests::support::world::{World, home, text};

#[tokio::test]
async fn alarm_creation_is_atomic() {
    let world = World::new();
    let create = async |name: &str| {
        let input = PutCompositeAlarmInput { alarm_name: text(name), alarm_rule: text("TRUE"), ..Default::default() };
        let mut call = Call::<PutCompositeAlarm>::new(input);
        call.precondition = Some(Precondition::NewAlarm);
        world.pipeline.run_write(&world.caller, &mut call).await.map(drop)
    };
    create("first").await.unwrap();
    assert_eq!(create("first").await.unwrap_err().code, ErrorCode::PreconditionNotMet);

    let settings = AlarmSettings {
        description: None,
        actions_enabled: true,
        ok_actions: Vec::new(),
        alarm_actions: Vec::new(),
        insufficient_data_actions: Vec::new(),
        watched: Watched::Rule("FALSE".into()),
    };
    let change = AlarmChange::Put(NewAlarm { settings, tags: Vec::new() });
    let edits = vec![AlarmEdit { name: "raced".into(), decided_on: 0, change }];
    let rival = Command::EditAlarms(EditAlarms { home: home(), edits });
    world.before_next_proposal(move |cluster| drop(cluster.commit(rival).unwrap()));
    assert_eq!(create("raced").await.unwrap_err().code, ErrorCode::PreconditionNotMet);
}
