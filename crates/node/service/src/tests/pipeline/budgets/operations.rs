//! Checks that every operation, given the largest input that it accepts, finishes within its step budget or is
//! rejected.
//!
//! The operations come from the table of use cases, so new ones are covered automatically. Each operation starts from a
//! small valid request. Optional fields are added, and then lists, strings and numbers grow until the operation rejects
//! the request or the request exceeds the API limits. For speed, this search uses a small budget, and the largest
//! request then runs with the real budget. Every attempt runs on the same state. The smallest and the largest request
//! also run against the largest stored policies. A request must:
//!
//! * not succeed after it has spent the real budget;
//! * yield to other requests at least every [`LONGEST_TURN`] steps;
//! * stay within the allocation limit of the [`Meter`], which also reports CPU time that the budget does not see.

mod replay;

use std::any::Any;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::time::{Duration, Instant};

use api::{Input, OPERATIONS, Operation, RequestInput};
use audit::MemoryTrail;
use futures_util::future::LocalBoxFuture;
use state::{IdentityChange, NewUser, State};
use types::{ApiError, ErrorCode, IamPath, IdentityKind, Steps, UniqueId, UserName, limits};
use worst_case::{Meter, Stretch, Thread, policies, rerun_in_own_process};

use super::inputs::{Dimension, Shape};
use super::samples::{Fields, Samples};
use crate::operations::{UseCaseVisitor, visit_use_cases};
use crate::pipeline::authorize::Effect;
use crate::pipeline::budget::RequestBudget;
use crate::pipeline::caller::Caller;
use crate::pipeline::{Call, DynRead, DynWrite, Read, UseCase, Write};
use crate::secrets::PutSecretValue;
use crate::secrets::messages::PutSecretValueInput;
use crate::tests::secrets::queries::queries;
use crate::tests::support::principals::{People, command, put};
use crate::tests::support::world::{World, bytes, home, text, token};

/// Steps that a request may take without yielding: about an eighth of a second.
const LONGEST_TURN: u64 = 1 << 27;
/// The budget of a request that only probes a limit on the input.
const PROBE_STEPS: u64 = 2 * limits::DECISION_STEPS;

/// Operations that bypass the table of use cases, each with a description of what limits its work.
const OUTSIDE_THE_TABLE: [(&str, &str); 22] = [
    ("GrantAccess", "the step budget of its plan, and that of each IAM call"),
    ("GrantTemporaryAccess", "the step budget of its plan, and that of each IAM call"),
    ("RevokeAccess", "the step budget of its plan, and that of each IAM call"),
    ("RevokeAccessGrant", "the step budget of its plan, and that of each IAM call"),
    ("RemoveIdentity", "the step budget of its plan, and that of each IAM call"),
    ("AssumeRoleWithWebIdentity", "a body of UNSIGNED_BODY_BYTES, and the limit on failed authentications"),
    ("SignIn", "a body of UNSIGNED_BODY_BYTES, the limit on failed authentications, and the pool of password hashes"),
    ("SignOut", "an empty input, and REVOKED_SESSIONS_PER_PRINCIPAL"),
    ("StartDeviceSignIn", "a body of UNSIGNED_BODY_BYTES; it stores nothing"),
    ("PollDeviceSignIn", "SSO_TICKET_BYTES, ROLES_PER_ACCOUNT, and the limit on failed authentications"),
    ("ChangePassword", "the pool of password hashes"),
    ("CreateLoginProfile", "the pool of password hashes"),
    ("UpdateLoginProfile", "the pool of password hashes"),
    ("CreateRotator", "ROTATOR_ALLOWLIST_ENTRIES entries in each list"),
    ("TestRotator", "the step timeout of the rotator"),
    ("ClaimRotationStep", "WORKER_POLL, and the pool of waiting claims"),
    ("CompleteRotationStep", "the size at which the rotator's message is cut"),
    ("Subscribe", "the limits of SetSubscriptionAttributes, and the timeout of one name lookup"),
    ("RecoverSecret", "the pool of backup searches"),
    ("ShredStatus", "an input of fixed size"),
    ("SealStatus", "an input of fixed size"),
    ("Unseal", "a body of UNSIGNED_BODY_BYTES"),
];

/// How far a request got, in increasing order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Rejected,
    /// The request was valid and authorized, and its use case returned an error.
    Reached,
    Served,
    /// The use case accepted the input, and worked on it until the budget was spent.
    OutOfSteps,
}

/// A request that is ready to run.
enum Prepared {
    Read(Box<dyn DynRead>),
    Write(Box<dyn DynWrite>),
    /// Administrative operations need real nodes, so their input is only parsed.
    Parsed(Result<(), ApiError>),
}

/// Turns an input into a request.
struct Case {
    input: fn() -> Box<dyn Input>,
    prepare: fn(Box<dyn Any>) -> Prepared,
}

/// Cases, keyed by operation index.
#[derive(Default)]
struct Cases(BTreeMap<usize, Case>);

impl Cases {
    fn add<I: RequestInput>(&mut self, prepare: fn(Box<dyn Any>) -> Prepared) {
        self.0.insert(I::OPERATION, Case { input: || Box::new(I::default()), prepare });
    }
}

impl UseCaseVisitor for Cases {
    fn read<U: Read<Input: RequestInput>>(&mut self) {
        self.add::<U::Input>(|input| Prepared::Read(Box::new(Call::<U>::new(*input.downcast().unwrap()))));
    }

    fn write<U: Write<Input: RequestInput>>(&mut self) {
        self.add::<U::Input>(|input| Prepared::Write(Box::new(Call::<U>::new(*input.downcast().unwrap()))));
    }

    fn administer<U: UseCase<Input: RequestInput>>(&mut self) {
        self.add::<U::Input>(|input| Prepared::Parsed(U::parse(*input.downcast().unwrap(), &home()).map(drop)));
    }
}

struct Bench {
    world: World,
    /// Two callers: a user, whose requests are charged for policy decisions, and root.
    callers: [Caller; 2],
    cases: Cases,
    samples: Samples,
    state: State,
}

impl Bench {
    async fn new() -> Self {
        let people = People::new();
        people.allow("*", "*");
        let People { world, ann, .. } = people;
        let mut cases = Cases::default();
        visit_use_cases(&mut cases);
        let callers = [ann, world.caller.with_fresh_deadline()];
        let state = world.state();
        let mut bench = Self { world, callers, cases, samples: Samples::load(), state };
        for (label, operation, fields) in bench.samples.setup() {
            bench.set_up(&label, operation, &fields).await;
        }
        bench.state = bench.world.state();
        bench
    }

    /// Runs a request as root, and stores its output under `label`.
    async fn set_up(&mut self, label: &str, operation: &Operation, fields: &Fields) {
        let shape = Shape::smallest(operation.request, fields, &self.samples);
        let mut request = self.prepare(operation, &shape).unwrap();
        let (_, result) = self.run(operation, &mut request, &self.callers[1], limits::REQUEST_STEPS).await;
        result.unwrap_or_else(|error| panic!("setup of {label}: {error}"));
        let output = match &request {
            Prepared::Read(read) => read.output(),
            Prepared::Write(write) => write.output(),
            Prepared::Parsed(_) => None,
        };
        self.samples.capture(label, output.unwrap());
    }

    /// Gives the user, the secret and the key the largest policies, for all later attempts.
    async fn store_largest_policies(&mut self) {
        self.world.cluster.lock().rewind(self.state.clone());
        let mut call = async |name: &str, fields: &[(&str, &str)]| {
            let operation = OPERATIONS.iter().find(|operation| operation.name == name).unwrap();
            let fields = fields.iter().map(|(field, value)| ((*field).to_owned(), (*value).to_owned())).collect();
            self.set_up("last", operation, &fields).await;
        };
        for policies::Group { name, inline, managed } in policies::groups() {
            let group = ("GroupName", name.as_str());
            call("CreateGroup", &[group]).await;
            call("AddUserToGroup", &[group, ("UserName", "ann")]).await;
            call("PutGroupPolicy", &[group, ("PolicyDocument", &inline)]).await;
            for (name, document) in managed {
                call("CreatePolicy", &[("PolicyName", &name), ("PolicyDocument", &document)]).await;
                call("AttachGroupPolicy", &[group, ("PolicyArn", "${last.Arn}")]).await;
            }
        }
        call("PutResourcePolicy", &[("ResourcePolicy", &policies::resource(limits::RESOURCE_POLICY_CHARS))]).await;
        call("PutKeyPolicy", &[("PolicyName", "default"), ("Policy", &policies::resource(limits::KEY_POLICY_BYTES))])
            .await;
        self.state = self.world.state();
    }

    fn prepare(&self, operation: &Operation, shape: &Shape) -> Option<Prepared> {
        let case = &self.cases.0[&operation.index];
        let mut input = (case.input)();
        shape.fill(operation.request, input.as_mut()).then(|| (case.prepare)(input))
    }

    /// Runs a request, and checks its use of the budget.
    async fn run(
        &self,
        operation: &Operation,
        request: &mut Prepared,
        caller: &Caller,
        steps: u64,
    ) -> (Stage, Result<(), ApiError>) {
        let pipeline = &self.world.pipeline;
        let caller = caller.with_fresh_deadline();
        let mut record = pipeline.open_record(crate::operations::action_of(operation), &caller);
        let work = Arc::new(RequestBudget::new(Steps::new(steps), Instant::now() + Duration::from_hours(1)));
        record.work = work.clone();
        let mut running: LocalBoxFuture<'_, _> = match request {
            Prepared::Read(read) => Box::pin(pipeline.read_recorded(&caller, read.as_mut(), &mut record)),
            Prepared::Write(write) => Box::pin(pipeline.write_recorded(&caller, write.as_mut(), &mut record)),
            Prepared::Parsed(parsed) => {
                return (if parsed.is_ok() { Stage::Served } else { Stage::Rejected }, parsed.clone());
            }
        };
        let result = poll_fn(|context| {
            let _stretch = Stretch::start(Thread::Other);
            let before = work.steps.left();
            let poll = running.as_mut().poll(context);
            let turn = before - work.steps.left();
            assert!(turn <= LONGEST_TURN, "{} took {turn} steps without yielding", operation.path);
            poll
        })
        .await;
        drop(running);
        // A probe may spend its small budget on the last part of the work.
        let is_within_budget = steps == PROBE_STEPS || !work.steps.is_exhausted();
        assert!(result.is_err() || is_within_budget, "{} succeeded beyond its budget", operation.path);
        let is_allowed = record.decision.as_ref().is_some_and(|decision| decision.effect == Effect::Allow);
        let stage = match &result {
            Ok(_) => Stage::Served,
            Err(_) if is_allowed && work.steps.is_exhausted() => Stage::OutOfSteps,
            Err(_) if is_allowed => Stage::Reached,
            Err(_) => Stage::Rejected,
        };
        (stage, result.map(drop))
    }

    /// Runs a request against the state that the setup produced.
    async fn attempt(
        &self,
        operation: &Operation,
        shape: &Shape,
        caller: &Caller,
        steps: u64,
    ) -> (Stage, Result<(), ApiError>) {
        let Some(mut request) = self.prepare(operation, shape) else {
            return (Stage::Rejected, Err(ErrorCode::RequestTooLarge.into()));
        };
        self.world.cluster.lock().rewind(self.state.clone());
        self.run(operation, &mut request, caller, steps).await
    }

    /// Grows a request to the largest size that still reaches `stage`.
    async fn largest(&self, operation: &Operation, mut shape: Shape, caller: &Caller, stage: Stage) -> Shape {
        let is_accepted = async |shape: &Shape| self.attempt(operation, shape, caller, PROBE_STEPS).await.0 >= stage;
        let paths: Vec<String> = shape.0.keys().cloned().collect();
        // A field inside an absent structure is not part of the request.
        let is_reachable =
            |shape: &Shape, path: &str| path.match_indices('.').all(|(end, _)| shape.0[&path[..end]].is_present);
        for path in &paths {
            if shape.0[path].is_optional() && is_reachable(&shape, path) {
                shape.0.get_mut(path).unwrap().is_present = true;
                let is_present = is_accepted(&shape).await;
                shape.0.get_mut(path).unwrap().is_present = is_present;
            }
        }
        for dimension in [Dimension::Entries, Dimension::Growth] {
            for path in &paths {
                let size = shape.0.get_mut(path).unwrap().size(dimension).copied();
                let Some(mut accepted) = size.filter(|_| is_reachable(&shape, path)) else { continue };
                let resize = |shape: &mut Shape, size| *shape.0.get_mut(path).unwrap().size(dimension).unwrap() = size;
                // Multiply until a size is rejected, then bisect. Large limits are found to within 2%.
                let mut rejected = limits::REQUEST_BODY_BYTES + 1;
                while rejected - accepted > 1 + accepted / 50 {
                    let size = (8 * accepted + 1).min(accepted.midpoint(rejected));
                    resize(&mut shape, size);
                    *(if is_accepted(&shape).await { &mut accepted } else { &mut rejected }) = size;
                }
                resize(&mut shape, accepted);
            }
        }
        shape
    }
}

#[test]
fn every_operation_is_budgeted_or_limited() {
    let mut cases = Cases::default();
    visit_use_cases(&mut cases);
    for operation in OPERATIONS.iter().filter(|operation| !cases.0.contains_key(&operation.index)) {
        let has_limit = OUTSIDE_THE_TABLE.iter().any(|(name, _)| *name == operation.name);
        assert!(has_limit, "name the limit on the work of {} in OUTSIDE_THE_TABLE", operation.path);
    }
}

#[tokio::test]
async fn console_queries_stay_within_the_step_budget() {
    let bench = Bench::new().await;
    let fields: Vec<_> = (0..limits::SECRET_VALUE_BYTES / 10 - 1).map(|number| format!(r#""{number:05}":0"#)).collect();
    let mut input = PutSecretValueInput { secret_id: text("secret"), ..Default::default() };
    input.client_request_token = text(&token("wide"));
    input.secret_string = bytes(&format!("{{{}}}", fields.join(",")));
    bench.world.write::<PutSecretValue>(input).await.unwrap();
    // More than a page of users, each of whom takes several decisions against a slow policy.
    let commit = |change| drop(bench.world.cluster.lock().commit(command(change)).unwrap());
    for number in 0..120_u32 {
        let id = UniqueId::new(IdentityKind::User, std::array::from_fn(|at| 2 + u8::from((number >> at) & 1 == 1)));
        let name = UserName::parse(&format!("{number:a>64}")).unwrap();
        commit(IdentityChange::CreateUser(NewUser {
            id,
            name,
            path: IamPath::root(),
            boundary: None,
            tags: Vec::new(),
        }));
    }
    let slow = r#""arn:aws:iam::*:user/*a*a*a*b","#.repeat(50);
    let ann = bench.state.user_named(home().account, &UserName::parse("ann").unwrap()).unwrap().id;
    commit(put(ann, &format!(r#"{{"Effect":"Allow","Action":"*","Resource":[{slow}"*"]}}"#)));

    for query in queries() {
        let operation = query.operation().unwrap();
        let (_, result) =
            bench.run(operation, &mut Prepared::Read(query), &bench.callers[0], limits::REQUEST_STEPS).await;
        result.unwrap_or_else(|error| panic!("{}: {error}", operation.name));
    }
}

#[tokio::test]
async fn worst_case_operations_are_bounded() {
    if rerun_in_own_process() {
        return;
    }
    let mut bench = Bench::new().await;
    let mut largest = BTreeMap::new();
    let mut unreached = Vec::new();
    let mut unserved = Vec::new();
    let mut meter = Meter::default();
    for operation in bench.cases.0.keys().map(|index| &OPERATIONS[*index]).collect::<Vec<_>>() {
        // Drops the records of the previous operation.
        bench.world.pipeline.recording.trail = Arc::new(MemoryTrail::default());
        let shape = Shape::smallest(operation.request, &bench.samples.of(operation), &bench.samples);
        let [user, root] = &bench.callers;
        let caller = match bench.attempt(operation, &shape, user, limits::REQUEST_STEPS).await.1 {
            Err(error) if error.code == ErrorCode::AccessDenied => root,
            _ => user,
        };
        let (stage, result) = bench.attempt(operation, &shape, caller, limits::REQUEST_STEPS).await;
        if let Err(error) = result {
            let failures = if stage == Stage::Rejected { &mut unreached } else { &mut unserved };
            failures.push(format!("{}: {error}", operation.path));
        }
        if stage > Stage::Rejected {
            let shape = bench.largest(operation, shape, caller, stage).await;
            let attempt = Box::pin(bench.attempt(operation, &shape, caller, limits::REQUEST_STEPS));
            let (stage, result) = meter.measure(format!("{}, largest", operation.path), attempt).await;
            assert!(stage > Stage::Rejected, "{} at its largest: {result:?}", operation.path);
            largest.insert(operation.index, shape);
        }
    }
    assert!(unreached.is_empty(), "add valid samples to samples.txt for these operations: {unreached:#?}");
    assert!(unserved.len() <= bench.cases.0.len() / 10, "too many operations fail with their samples: {unserved:#?}");

    bench.store_largest_policies().await;
    for (operation, shape) in largest.iter().map(|(index, shape)| (&OPERATIONS[*index], shape)) {
        bench.world.pipeline.recording.trail = Arc::new(MemoryTrail::default());
        let smallest = Shape::smallest(operation.request, &bench.samples.of(operation), &bench.samples);
        for (size, shape) in [("smallest", &smallest), ("largest", shape)] {
            let attempt = Box::pin(bench.attempt(operation, shape, &bench.callers[0], limits::REQUEST_STEPS));
            let (stage, result) = meter.measure(format!("{}, {size}, largest policies", operation.path), attempt).await;
            assert!(operation.name != "GetSecretValue" || stage == Stage::Served, "the user is locked out: {result:?}");
        }
    }
    meter.finish();

    // Check that the search actually found the limits.
    let mut size = |operation: &str, path: &str, dimension| {
        let index = Operation::of_aws("secretsmanager", operation).unwrap().index;
        *largest.get_mut(&index).unwrap().0.get_mut(path).unwrap().size(dimension).unwrap()
    };
    assert_eq!(size("ListSecrets", "Filters", Dimension::Entries), limits::FILTERS);
    assert_eq!(size("ListSecrets", "Filters.Values", Dimension::Entries), limits::FILTER_VALUES);
    assert!(size("PutSecretValue", "SecretString", Dimension::Growth) > limits::SECRET_VALUE_BYTES / 100 * 97);
}
