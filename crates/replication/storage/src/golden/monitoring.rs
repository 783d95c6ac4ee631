//! Golden tests for alarms, topics, metrics and usage.

use std::sync::Arc;

use state::{
    Alarm, AlarmChange, AlarmEdit, AlarmEvent, AlarmEventKind, AlarmSettings, AlarmState, AlarmStatus, BillingInterval,
    Command, Comparison, CountRecords, CountedCalls, Datum, Delivery, Dimension, Document, EditAlarms, FilterSettings,
    MessageAttribute, Meter, Metric, MetricFilter, MetricWatch, MissingData, NewAlarm, NewAlarmState, NoteDeliveries,
    Notice, NoticeText, Point, Points, Publish, PublishDecision, PutMetricFilter, PutPoints, PutTopic, Record,
    RecordKey, RecordKind, SecretUid, Series, SeriesKind, Subscription, TidyMonitoring, Topic, TopicSettings, Trial,
    Usage, UsageAmounts, UsageGroup, UsageRow, Watched,
};
use types::{Decimal, Month, NodeId, Tag, UniqueId};

use super::{Golden, at, envelope_of, namespace};
use crate::codec::{decode_envelope, decode_record, encode_envelope, encode_record};

const UID: u64 = 7;

fn golden() -> Golden {
    Golden::parse(include_str!("../../../../../tests/golden/storage/monitoring.txt"))
}

fn metric() -> Metric {
    let dimensions = vec![Dimension { name: "Service".into(), value: "KMS".into() }];
    Metric { namespace: "Shop".into(), name: "Denied".into(), dimensions }
}

fn tags() -> Vec<Tag> {
    vec![Tag { key: "team".into(), value: "red".into() }]
}

fn alarm_settings(watched: Watched) -> AlarmSettings {
    AlarmSettings {
        description: Some("description".into()),
        actions_enabled: true,
        ok_actions: vec!["ok".into()],
        alarm_actions: vec!["alarm".into()],
        insufficient_data_actions: vec!["unknown".into()],
        watched,
    }
}

fn on_metric() -> AlarmSettings {
    alarm_settings(Watched::Metric(Arc::new(MetricWatch {
        metric: metric(),
        statistic: "p99".into(),
        unit: Some("Count".into()),
        period_seconds: 60,
        evaluation_periods: 3,
        datapoints_to_alarm: Some(2),
        threshold: "0.5".into(),
        comparison: Comparison::Below,
        missing_data: Some(MissingData::NotBreaching),
        ignores_few_samples: Some(false),
    })))
}

fn topic_settings() -> TopicSettings {
    let subscription = Subscription {
        id: "subscription".into(),
        protocol: "https".into(),
        endpoint: "https://hook.example/".into(),
        is_raw: true,
        filter_policy: Some("{}".into()),
        filters_body: true,
    };
    TopicSettings { display_name: "Shop".into(), tags: tags(), subscriptions: vec![subscription], policy: None }
}

fn text() -> NoticeText {
    let attributes = vec![MessageAttribute { name: "name".into(), data_type: "String".into(), value: "value".into() }];
    NoticeText { id: "id".into(), subject: Some("subject".into()), message: "message".into(), attributes }
}

fn filter_settings() -> FilterSettings {
    let default_value = Some("0".into());
    let unit = Some("Count".into());
    FilterSettings { pattern: "pattern".into(), metric: metric(), value: "1".into(), default_value, unit }
}

fn point() -> Point {
    let mut point = Point::of(at(1), Decimal::parse("-0.25").unwrap(), 3);
    point.add(&Point::of(at(1), Decimal::parse("99999999999999999999").unwrap(), 1));
    point
}

#[test]
fn monitoring_commands_match_golden() {
    let home = namespace;
    let name = || Arc::from("name");
    let state = NewAlarmState {
        value: AlarmState::Alarm,
        reason: "reason".into(),
        reason_data: Some("{}".into()),
        history_data: "[]".into(),
        text: text(),
        decisions: Vec::new(),
    };
    let changes = [
        AlarmChange::Put(NewAlarm { settings: on_metric(), tags: tags() }),
        AlarmChange::Put(NewAlarm { settings: alarm_settings(Watched::Rule("TRUE".into())), tags: Vec::new() }),
        AlarmChange::EnableActions(false),
        AlarmChange::Retag { tags: tags() },
        AlarmChange::SetState(state),
        AlarmChange::Delete,
    ];
    let edits = changes.map(|change| AlarmEdit { name: name(), decided_on: 5, change }).to_vec();
    let data = vec![Datum {
        home: home(),
        metric: metric(),
        unit: "Count".into(),
        kind: SeriesKind::Custom,
        is_fine: true,
        point: point(),
    }];
    let calls = [UsageGroup::All, UsageGroup::Principal, UsageGroup::Tag("team".into())]
        .map(|group| CountedCalls { home: home(), month: Month(683), group, name: name(), calls: 9 })
        .to_vec();
    let deliveries =
        vec![Delivery { home: home(), notice: UID, subscription: name(), failure: None, will_retry: false }];
    for (name, command) in [
        ("edit-alarms", Command::EditAlarms(EditAlarms { home: home(), edits })),
        (
            "put-topic",
            Command::PutTopic(PutTopic { home: home(), name: name(), decided_on: 5, settings: Some(topic_settings()) }),
        ),
        ("publish", Command::Publish(Publish { home: home(), topic: name(), decided_on: 5, text: text() })),
        ("note-deliveries", Command::NoteDeliveries(NoteDeliveries { deliveries })),
        (
            "put-metric-filter",
            Command::PutMetricFilter(PutMetricFilter { home: home(), name: name(), settings: Some(filter_settings()) }),
        ),
        ("put-points", Command::PutPoints(PutPoints { account: home().account, data: data.clone() })),
        ("count-records", Command::CountRecords(CountRecords { node: NodeId(2), after: 3, through: 4, data, calls })),
        ("tidy-monitoring", Command::TidyMonitoring(TidyMonitoring { not_after: at(2) })),
    ] {
        let envelope = envelope_of(command);
        golden().check(name, &encode_envelope(&envelope));
        assert_eq!(decode_envelope(golden().bytes(name)), Ok(envelope), "{name}");
    }
}

#[test]
fn monitoring_records_match_golden() {
    let uid = UID;
    let home = namespace;
    let name = || Arc::from("name");
    let account = namespace().account;
    let status = AlarmStatus {
        value: AlarmState::Ok,
        reason: "reason".into(),
        reason_data: Some("{}".into()),
        updated: at(2),
        transitioned: at(1),
    };
    let alarm = Alarm {
        uid,
        home: home(),
        name: name(),
        settings: on_metric(),
        tags: tags(),
        configured: at(0),
        status,
        changed_at: 5,
    };
    let kind = AlarmEventKind::Action;
    let summary = "summary".into();
    let data = "{}".into();
    let event = AlarmEvent {
        uid,
        home: home(),
        sequence: 3,
        alarm: name(),
        is_composite: true,
        kind,
        at: at(1),
        summary,
        data,
    };
    let topic = Topic { uid, home: home(), name: name(), settings: topic_settings(), changed_at: 5 };
    let notice = Notice { uid, home: home(), topic: name(), text: text(), at: at(1), waiting: vec![name()] };
    let filter = MetricFilter { uid, home: home(), name: name(), settings: filter_settings(), created: at(0) };
    let series = Series {
        uid,
        home: home(),
        metric: metric(),
        unit: "Count".into(),
        kind: SeriesKind::Gauge,
        last: at(1),
        weight: 2,
    };
    let points = Points { uid, series: 6, grain: 60, start: at(0), points: vec![point()] };
    let amounts = UsageAmounts { stored_millis: 4, after_own_trial_millis: 3, after_account_trial_millis: 2, calls: 1 };
    let rows = vec![UsageRow { name: name(), region: home().region, amounts }];
    let usage = Usage { uid, month: Month(683), account, group: UsageGroup::Tag("team".into()), rows };
    for (name, kind, id, record) in [
        ("alarm", RecordKind::Alarm, uid, Record::Alarm(alarm.into())),
        ("alarm-event", RecordKind::AlarmEvent, uid, Record::AlarmEvent(event.into())),
        ("topic", RecordKind::Topic, uid, Record::Topic(topic.into())),
        ("notice", RecordKind::Notice, uid, Record::Notice(notice.into())),
        ("metric-filter", RecordKind::MetricFilter, uid, Record::MetricFilter(filter.into())),
        ("series", RecordKind::Series, uid, Record::Series(series.into())),
        ("points", RecordKind::Points, uid, Record::Points(points.into())),
        ("meter", RecordKind::Meter, 2, Record::Meter(Meter { node: NodeId(2), through: 4 }.into())),
        ("usage", RecordKind::Usage, uid, Record::Usage(usage.into())),
        (
            "stretch",
            RecordKind::BillingInterval,
            uid,
            Record::BillingInterval(BillingInterval { secret: SecretUid(uid), since: at(1) }.into()),
        ),
        ("trial", RecordKind::Trial, account.number(), Record::Trial(Trial { account, began: at(0) }.into())),
    ] {
        golden().check(name, &encode_record(&record));
        assert_eq!(decode_record(RecordKey { kind, id, part: 0 }, golden().bytes(name)), Ok(record), "{name}");
    }
}

#[test]
fn topic_policies_keep_their_format() {
    let golden = Golden::parse(include_str!("../../../../../tests/golden/storage/topic-policy.txt"));
    let principal =
        (Arc::from("arn:aws:iam::123456789012:user/ann"), UniqueId::parse("AIDAAAAAAAAAAAAAAAAAA").unwrap());
    let settings =
        TopicSettings { policy: Some(Document::of_resource("{}".into(), vec![principal])), ..topic_settings() };
    let record =
        Record::Topic(Topic { uid: UID, home: namespace(), name: "name".into(), settings, changed_at: 5 }.into());
    let state = NewAlarmState {
        value: AlarmState::Alarm,
        reason: "reason".into(),
        reason_data: None,
        history_data: "[]".into(),
        text: text(),
        decisions: vec![PublishDecision { topic_arn: "alarm".into(), decided_on: 5, is_allowed: true }],
    };
    let edits = vec![AlarmEdit { name: "name".into(), decided_on: 5, change: AlarmChange::SetState(state) }];
    let envelope = envelope_of(Command::EditAlarms(EditAlarms { home: namespace(), edits }));
    golden.check("topic", &encode_record(&record));
    golden.check("edit-alarms", &encode_envelope(&envelope));
    let key = RecordKey { kind: RecordKind::Topic, id: UID, part: 0 };
    assert_eq!(decode_record(key, golden.bytes("topic")), Ok(record));
    assert_eq!(decode_envelope(golden.bytes("edit-alarms")), Ok(envelope));
}
