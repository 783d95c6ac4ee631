//! A secret's version and rotation history, and previews of rotation schedules.

use std::sync::Arc;
use std::time::Duration;

use api::console::{DescribeSecretHistoryInput, PreviewScheduleInput};
use api::responses;
use rotation::{Schedule, Window};
use state::{Current, CurrentPeriod};
use types::{ApiError, ErrorCode, Namespace, StagingLabel, Timestamp, VersionId, limits};

use crate::pipeline::authorize::any_caller::AnyCaller;
use crate::pipeline::authorize::questions::optional;
use crate::pipeline::authorize::{Action, Authorized, also_allowed};
use crate::pipeline::macros::use_case;
use crate::pipeline::resource_id::{SecretTarget, secret_target};
use crate::pipeline::validate::Constraints;
use crate::pipeline::{Read, RequestContext};
use crate::rotation::messages::RotationProgress;
use crate::rotation::progress::progress;
use crate::secrets::targets::secret_targets;

const WINDOWS: usize = 5;
/// How far the date of a change may be ahead of this node's clock before it counts as wrong.
const MAX_CLOCK_SKEW: Duration = Duration::from_secs(2);

use_case! {
    /// Lists a secret's versions with their authors, and its recent rotations.
    DescribeSecretHistory(DescribeSecretHistoryInput => SecretQuery) -> History
        = |input, home| Ok(SecretQuery { secret: secret_target(input.secret_id, home)? }), action = ListSecretVersionIds;
    /// Lists the upcoming windows of a rotation schedule.
    PreviewSchedule(PreviewScheduleInput => AnyCaller<Schedule>) -> Windows = schedule;
}

pub(crate) struct SecretQuery {
    pub(crate) secret: SecretTarget,
}

secret_targets! {
    SecretQuery;
}

impl Read for DescribeSecretHistory {
    const SHOWS_ACCESS_DATES: bool = true;

    async fn act(request: Authorized<'_, SecretQuery>, ctx: &RequestContext<'_>) -> Result<History, ApiError> {
        let state = ctx.state();
        let secret = ctx.secret(&request.secret)?;
        let replaced = state.versions_replaced_by_rotation(secret);
        // Log time is repaired only some time after the clocks are right again.
        let corrected = secret.without_future_events(ctx.earliest_time().plus(MAX_CLOCK_SKEW));
        let versions =
            secret.versions.iter().rev().filter(|entry| entry.version.value.is_some()).map(|entry| NumberedVersion {
                number: entry.version.part + 1,
                id: entry.version.id.clone(),
                stages: secret.stages_of(&entry.version.id),
                created: entry.version.created,
                last_accessed: entry.last_accessed,
                author: entry.version.author.as_deref().map(Into::into),
                is_replaced: replaced.contains(&entry.version.part),
            });
        let jobs = state.past_rotations(secret.uid).iter().chain(state.rotation_job(secret.uid).map(Arc::as_ref));
        let may_see = optional(ctx, || also_allowed(ctx, Action::DescribeSecret, &*request)).is_ok();
        Ok(History {
            versions: versions.collect(),
            rotations: jobs.rev().filter(|_| may_see).map(progress).collect(),
            timeline: corrected.as_ref().unwrap_or(secret).timeline().into_iter().map(Period::from).collect(),
            password_changed: state.last_password_change(secret),
            resumes_rotation: secret.rotation.as_ref().is_some_and(|rotation| rotation.disabled_by_deletion),
        })
    }
}

fn schedule(input: PreviewScheduleInput, _: &Namespace) -> Result<AnyCaller<Schedule>, ApiError> {
    let mut constraints = Constraints::default();
    let expression =
        constraints.required("scheduleExpression", input.schedule_expression, 1..=limits::SCHEDULE_EXPRESSION_CHARS);
    let duration = constraints.text("duration", input.duration, limits::ROTATION_DURATION_CHARS);
    constraints.finish()?;
    let schedule = Schedule::parse(&expression, duration.as_deref());
    schedule.map(AnyCaller).map_err(|invalid| ApiError::new(ErrorCode::InvalidParameter, invalid.to_string()))
}

impl Read for PreviewSchedule {
    async fn act(request: Authorized<'_, AnyCaller<Schedule>>, ctx: &RequestContext<'_>) -> Result<Windows, ApiError> {
        let AnyCaller(schedule) = &*request;
        let windows = std::iter::successors(schedule.next_window(ctx.now), |window| schedule.next_window(window.start));
        Ok(Windows(windows.take(WINDOWS).map(WindowFields).collect()))
    }
}

pub(crate) struct History {
    pub(crate) versions: Vec<NumberedVersion>,
    pub(crate) rotations: Vec<RotationProgress>,
    timeline: Vec<Period>,
    password_changed: Option<Timestamp>,
    resumes_rotation: bool,
}

struct Period {
    start: Timestamp,
    state: &'static str,
    number: Option<u64>,
}

impl From<CurrentPeriod> for Period {
    fn from(period: CurrentPeriod) -> Self {
        let (state, number) = match period.current {
            Current::Version(part) => ("version", Some(part + 1)),
            Current::NoValue => ("no-value", None),
            Current::Deleted => ("deleted", None),
            Current::Unknown => ("unknown", None),
        };
        Self { start: period.start, state, number }
    }
}

pub(crate) struct NumberedVersion {
    pub(crate) number: u64,
    id: VersionId,
    stages: Vec<StagingLabel>,
    created: Timestamp,
    last_accessed: Option<Timestamp>,
    pub(crate) author: Option<Arc<str>>,
    is_replaced: bool,
}

pub(crate) struct Windows(Vec<WindowFields>);

struct WindowFields(Window);

responses! {
    History: |history| {
        "Versions": history.versions,
        "Rotations": history.rotations,
        "Timeline": history.timeline,
        "RecordsTimeline": true,
        "PasswordChangedDate": history.password_changed,
        "ResumesRotation": history.resumes_rotation,
    }
    Period: |period| {
        "StartDate": period.start,
        "State": period.state,
        "Number": period.number,
    }
    NumberedVersion: |version| {
        "Number": version.number,
        "VersionId": version.id,
        "VersionStages": version.stages,
        "CreatedDate": version.created,
        "LastAccessedDate": version.last_accessed,
        "CreatedBy": version.author,
        "ReplacedByRotation": version.is_replaced,
    }
    Windows: |windows| {
        "Windows": windows.0,
    }
    WindowFields: |window| {
        "Start": window.0.start,
        "End": window.0.end,
    }
}
