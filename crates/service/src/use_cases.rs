//! The operations as a front sees them: an input goes in, its answer comes out.

use std::fmt;
use std::future::{Future, ready};
use std::net::IpAddr;

use api::{Input, Operation, Output, RequestInput, Writer};
use futures_util::future::BoxFuture;
use types::{ApiError, ErrorCode, Region, Timestamp};

use crate::accounts::{CloseAccount, CreateAccount, ListAccounts, ReopenAccount};
use crate::api::backups::RecoverSecretInput;
use crate::api::cluster::{SealStatusInput, ShredStatusInput, UnsealInput};
use crate::api::login_profiles::{ChangePasswordInput, CreateLoginProfileInput, UpdateLoginProfileInput};
use crate::api::sessions::AssumeRoleWithWebIdentityInput;
use crate::api::topics::SubscribeInput;
use crate::api::{CreateRotatorInput, TestRotatorInput};
use crate::authorities::{DropAuthority, ListCertificates, SetAuthority, SetClientAuthority};
use crate::authorize::Action;
use crate::backups::{DescribeBackups, ListBackups, PutBackupSchedule, RemoveBackupSchedule, RewrapBackup};
use crate::caller::{Answer, Caller};
use crate::cluster::{
    AddNode, Administration, CheckpointCluster, DescribeCluster, DigestCluster, RemoveNode, TransferLeader,
};
use crate::console::{
    CreateConsoleLink, DeleteLoginProfile, DescribeNodeLoad, DescribeSecretHistory, ExplainOwnAccess, GetLoginProfile,
    ListAllowedPrincipals, PreviewSchedule, SearchSecrets,
};
use crate::door::{Asked, Read, UseCase, Write};
use crate::holds::{DescribeHold, ResumeCluster, TryRotations};
use crate::identity::{
    AddClientIDToOpenIDConnectProvider, AddUserToGroup, AttachGroupPolicy, AttachRolePolicy, AttachUserPolicy,
    BindCertificate, CreateAccessKey, CreateGroup, CreateOpenIDConnectProvider, CreatePolicy, CreatePolicyVersion,
    CreateRole, CreateUser, CreateVirtualMFADevice, DeactivateMFADevice, DeleteAccessKey, DeleteGroup,
    DeleteGroupPolicy, DeleteOpenIDConnectProvider, DeletePolicy, DeletePolicyVersion, DeleteRole,
    DeleteRolePermissionsBoundary, DeleteRolePolicy, DeleteUser, DeleteUserPermissionsBoundary, DeleteUserPolicy,
    DeleteVirtualMFADevice, DetachGroupPolicy, DetachRolePolicy, DetachUserPolicy, EnableMFADevice, ExplainDecision,
    GetAccessKeyLastUsed, GetAccountSummary, GetContextKeysForCustomPolicy, GetContextKeysForPrincipalPolicy, GetGroup,
    GetGroupPolicy, GetOpenIDConnectProvider, GetPolicy, GetPolicyVersion, GetRole, GetRolePolicy, GetUser,
    GetUserPolicy, ListAccessKeys, ListAttachedGroupPolicies, ListAttachedRolePolicies, ListAttachedUserPolicies,
    ListCertificateBindings, ListEntitiesForPolicy, ListGroupPolicies, ListGroups, ListGroupsForUser,
    ListMFADeviceTags, ListMFADevices, ListOpenIDConnectProviderTags, ListOpenIDConnectProviders, ListPolicies,
    ListPolicyTags, ListPolicyVersions, ListRolePolicies, ListRoleTags, ListRoles, ListUserPolicies, ListUserTags,
    ListUsers, ListVirtualMFADevices, OnAbsent, PutGroupPolicy, PutRolePermissionsBoundary, PutRolePolicy,
    PutUserPermissionsBoundary, PutUserPolicy, RemoveClientIDFromOpenIDConnectProvider, RemoveUserFromGroup,
    ResyncMFADevice, RevokeRoleSessions, RevokeUserSessions, SetDefaultPolicyVersion, SimulateCustomPolicy,
    SimulatePrincipalPolicy, TagMFADevice, TagOpenIDConnectProvider, TagPolicy, TagRole, TagUser, UnbindCertificate,
    UntagMFADevice, UntagOpenIDConnectProvider, UntagPolicy, UntagRole, UntagUser, UpdateAccessKey,
    UpdateAssumeRolePolicy, UpdateGroup, UpdateOpenIDConnectProviderKeys, UpdateOpenIDConnectProviderThumbprint,
    UpdateOpenIDConnectProviderTokenReview, UpdateRole, UpdateRoleDescription, UpdateUser,
};
use crate::intake::Intake;
use crate::keys::{
    CancelKeyDeletion, CreateAlias, CreateGrant, CreateKey, Decrypt, DeleteAlias, DescribeKey, DisableKey,
    DisableKeyRotation, EnableKey, EnableKeyRotation, Encrypt, GenerateDataKey, GenerateDataKeyWithoutPlaintext,
    GenerateRandom, GetKeyPolicy, GetKeyRotationStatus, ListAliases, ListGrants, ListKeyPolicies, ListKeyRotations,
    ListKeys, ListResourceTags, ListRetirableGrants, PutKeyPolicy, ReEncrypt, RetireGrant, RevokeGrant,
    RotateKeyOnDemand, ScheduleKeyDeletion, TagKey, UntagKey, UpdateAlias, UpdateKeyDescription,
};
use crate::monitoring::{
    CreateTopic, DeleteAlarms, DeleteMetricFilter, DeleteTopic, DescribeAlarmHistory, DescribeAlarms,
    DescribeAlarmsForMetric, DescribeLogGroups, DescribeLogStreams, DescribeMetricFilters, DisableAlarmActions,
    EnableAlarmActions, FilterLogEvents, GetMetricData, GetMetricStatistics, GetSubscriptionAttributes,
    GetTopicAttributes, GetUsageReport, ListAlarmTags, ListLogGroupTags, ListMetrics, ListSubscriptions,
    ListSubscriptionsByTopic, ListTopicTags, ListTopics, Publish, PutCompositeAlarm, PutMetricAlarm, PutMetricData,
    PutMetricFilter, SetAlarmState, SetSubscriptionAttributes, SetTopicAttributes, TagAlarm, TagTopic,
    TestMetricFilter, Unsubscribe, UntagAlarm, UntagTopic,
};
use crate::quotas::{ListQuotas, SetQuota};
use crate::record::TurnedAway;
use crate::registry::{DeleteRotator, ListRotators};
use crate::sealing::{ChangeKeyring, SealCluster, VerifyProviders, unseal_open_node};
use crate::secrets::{
    AssociateCrossAccountReplica, BatchGetSecretValue, CancelRotateSecret, CreateSecret, DeleteResourcePolicy,
    DeleteSecret, DescribeRotation, DescribeSecret, DisassociateCrossAccountReplica, GetRandomPassword,
    GetResourcePolicy, GetSecretValue, ListResourcePolicies, ListSecretVersionIds, ListSecrets, PutResourcePolicy,
    PutSecretValue, RemoveRegionsFromReplication, ReplicateSecretToRegions, RestoreSecret, RetryRotation,
    RollBackRotation, RotateSecret, StopReplicationToReplica, TagResource, UntagResource, UpdateSecret,
    UpdateSecretVersionStage, ValidateResourcePolicy,
};
use crate::service::Service;
use crate::sessions::{AssumeRole, GetAccessKeyInfo, GetCallerIdentity, GetSessionToken};
use crate::trail::{
    DescribeTrails, GetEventSelectors, GetTrail, GetTrailStatus, ListTrails, LookupEvents, SearchEvents,
};
use crate::trail_proofs::{ListTrailAnchors, VerifyTrail};
use crate::upgrades::{DescribeUpgrade, FinalizeUpgrade, HoldUpgrade, RevertUpgrade};

/// The service as a front sees it. It is a trait so that a front can be tested without a cluster.
pub trait UseCases: Clone + Send + Sync + 'static {
    /// The regions that are served; the first one is meant where a call names none.
    fn regions(&self) -> &[Region];

    /// This node's clock, which signatures are judged by.
    fn now(&self) -> Timestamp;

    /// The operations that can be asked for.
    fn catalog(&self) -> Catalog;

    /// Room for requests that fronts hold; every front takes from it.
    fn intake(&self) -> &Intake;

    /// Counts a request that a front refuses with `error` because it names no principal that could give a proof.
    ///
    /// Answers `error`, or Throttling when its address has failed too much.
    fn nameless(&self, peer: Option<IpAddr>, error: ApiError) -> ApiError;

    /// Records a request that a front refuses with `error`, because no use case can take it.
    fn turned_away(&self, request: &TurnedAway<'_>, error: &ApiError);

    /// Confirms the sender of a request, before a front decodes a body that is not small. A refusal is recorded where
    /// the operation is known by then.
    ///
    /// # Errors
    /// Errors of authentication; ServiceUnavailable when this node cannot authenticate anybody.
    fn prove(
        &self,
        operation: Option<&'static Operation>,
        caller: &Caller,
    ) -> impl Future<Output = Result<(), ApiError>> + Send;

    /// Ends a request that a front cannot decode, with a record of it.
    ///
    /// # Errors
    /// Always: `error` for a caller with a valid proof, and for others the fault of their proof. So a
    /// request that was changed on its way is a bad signature, whatever the change made of it.
    fn refuse<T: Send>(
        &self,
        operation: &'static Operation,
        caller: &Caller,
        error: ApiError,
    ) -> impl Future<Output = Result<T, ApiError>> + Send;

    /// Runs an operation.
    ///
    /// # Errors
    /// Those of the AWS API reference.
    fn call(
        &self,
        caller: &Caller,
        request: Request,
    ) -> impl Future<Output = Result<Answer<Box<dyn Output>>, ApiError>> + Send;
}

impl UseCases for Service {
    fn regions(&self) -> &[Region] {
        &self.door.regions
    }

    fn now(&self) -> Timestamp {
        self.door.clock.now()
    }

    fn catalog(&self) -> Catalog {
        self.catalog
    }

    fn intake(&self) -> &Intake {
        &self.intake
    }

    fn nameless(&self, peer: Option<IpAddr>, error: ApiError) -> ApiError {
        self.door.nameless(peer, error)
    }

    fn turned_away(&self, request: &TurnedAway<'_>, error: &ApiError) {
        let action = request.operation.map(action_of);
        self.door.recording.turned_away(request, action, error);
    }

    async fn prove(&self, operation: Option<&'static Operation>, caller: &Caller) -> Result<(), ApiError> {
        self.door.prove(operation, caller).await
    }

    async fn refuse<T: Send>(
        &self,
        operation: &'static Operation,
        caller: &Caller,
        error: ApiError,
    ) -> Result<T, ApiError> {
        self.door.refuse(operation, caller, error).await
    }

    async fn call(&self, caller: &Caller, request: Request) -> Result<Answer<Box<dyn Output>>, ApiError> {
        let mut use_case = request.use_case;
        let Answer { applied_index, age, .. } = use_case.pass(self, caller).await?;
        let output: Box<dyn Output> = use_case;
        Ok(Answer { output, applied_index, age })
    }
}

/// The use cases of all operations.
///
/// Most of a use case is generic or asynchronous code, which each crate that uses it compiles for itself. In a release
/// only the binary calls [`Self::new`], so the binary compiles the rare use cases, and without optimization.
#[derive(Clone, Copy, Debug)]
pub struct Catalog {
    rare: &'static [Begin; api::OPERATIONS.len()],
}

impl Catalog {
    /// Makes the catalog, and has the crate of the caller compile the rare use cases in a release.
    #[cfg_attr(not(debug_assertions), inline)]
    #[expect(clippy::new_without_default, reason = "each caller compiles the rare use cases, so calls must be plain")]
    pub const fn new() -> Self {
        Self { rare: &RARE }
    }

    /// The request of an operation, without any member.
    pub fn request(self, operation: &Operation) -> Request {
        let use_case = match operation.absent {
            Some(absent) => Box::new(OnAbsent::new(absent)),
            None => FREQUENT[operation.place].map_or(self.rare[operation.place], |(_, begin)| begin)(),
        };
        Request { action: action_of(operation), use_case }
    }
}

/// The name of an operation in policies and records.
pub(crate) fn action_of(operation: &Operation) -> Action {
    operation.absent.map_or_else(|| ACTIONS[operation.place], |absent| Action::OnAbsent(absent.action))
}

/// An operation that is to be asked for. A front fills in its input.
pub struct Request {
    action: Action,
    use_case: Box<dyn Case>,
}

impl Request {
    /// The operation's name in policies and records.
    pub const fn action(&self) -> Action {
        self.action
    }

    /// The input.
    pub fn input(&mut self) -> &mut dyn Input {
        self.use_case.input()
    }
}

impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Request({})", self.action.name())
    }
}

/// A use case that a front may ask for. Once it has passed the door, it is its own answer.
trait Case: Output {
    fn input(&mut self) -> &mut dyn Input;

    /// Goes through the door. The box keeps fronts from compiling what is behind it.
    fn pass<'a>(&'a mut self, service: &'a Service, caller: &'a Caller) -> Passed<'a>;
}

type Passed<'a> = BoxFuture<'a, Result<Answer<()>, ApiError>>;
/// A way through the door.
type Way<U> = for<'a> fn(&'a Service, &'a Caller, &'a mut Asked<U>) -> Passed<'a>;

fn read<'a, U: Read>(service: &'a Service, caller: &'a Caller, asked: &'a mut Asked<U>) -> Passed<'a> {
    Box::pin(service.door.pass_reading(caller, asked))
}

fn write<'a, U: Write>(service: &'a Service, caller: &'a Caller, asked: &'a mut Asked<U>) -> Passed<'a> {
    Box::pin(service.door.pass_writing(caller, asked))
}

fn administer<'a, U: Administration>(service: &'a Service, caller: &'a Caller, asked: &'a mut Asked<U>) -> Passed<'a> {
    Box::pin(async move {
        let input = asked.input.take().ok_or(ErrorCode::InternalService)?;
        let Answer { output, applied_index, age } = service.administer::<U>(caller, input).await?;
        asked.output = Some(output);
        Ok(Answer { output: (), applied_index, age })
    })
}

struct OfDoor<U: UseCase> {
    asked: Asked<U>,
    way: Way<U>,
}

impl<U: UseCase<Input: RequestInput, Output: Output>> Case for OfDoor<U> {
    fn input(&mut self) -> &mut dyn Input {
        self.asked.input.get_or_insert_default()
    }

    fn pass<'a>(&'a mut self, service: &'a Service, caller: &'a Caller) -> Passed<'a> {
        (self.way)(service, caller, &mut self.asked)
    }
}

impl<U: UseCase<Output: Output>> Output for OfDoor<U> {
    fn members(&self, to: &mut dyn Writer) {
        if let Some(output) = &self.asked.output {
            output.members(to);
        }
    }

    fn has_members(&self) -> bool {
        self.asked.output.as_ref().is_some_and(Output::has_members)
    }
}

impl Case for OnAbsent {
    fn input(&mut self) -> &mut dyn Input {
        &mut self.input
    }

    fn pass<'a>(&'a mut self, service: &'a Service, caller: &'a Caller) -> Passed<'a> {
        Box::pin(service.door.pass_reading(caller, self))
    }
}

/// An operation that has a way of its own.
struct Apart<I, O> {
    input: I,
    output: Option<O>,
    way: WayApart<I, O>,
}

type WayApart<I, O> = for<'a> fn(&'a Service, &'a Caller, I) -> BoxFuture<'a, Result<Answer<O>, ApiError>>;

impl<I: RequestInput, O: Output + 'static> Case for Apart<I, O> {
    fn input(&mut self) -> &mut dyn Input {
        &mut self.input
    }

    fn pass<'a>(&'a mut self, service: &'a Service, caller: &'a Caller) -> Passed<'a> {
        Box::pin(async move {
            let input = std::mem::take(&mut self.input);
            let Answer { output, applied_index, age } = (self.way)(service, caller, input).await?;
            self.output = Some(output);
            Ok(Answer { output: (), applied_index, age })
        })
    }
}

impl<I: Send, O: Output> Output for Apart<I, O> {
    fn members(&self, to: &mut dyn Writer) {
        if let Some(output) = &self.output {
            output.members(to);
        }
    }

    fn has_members(&self) -> bool {
        self.output.as_ref().is_some_and(Output::has_members)
    }
}

fn apart<I: RequestInput, O: Output + 'static>(way: WayApart<I, O>) -> Box<dyn Case> {
    Box::new(Apart { input: I::default(), output: None, way })
}

/// The action of an operation, and what makes its use case.
type Row = (Action, Begin);
type Begin = fn() -> Box<dyn Case>;
/// Rows of the operations that `proto/` declares, in the order of [`api::OPERATIONS`].
type Table = [Option<Row>; api::OPERATIONS.len()];

/// Frequent operations that have a way of their own.
const FREQUENT_APART: [(usize, Row); 1] = [
    // Its caller has no credentials.
    (
        AssumeRoleWithWebIdentityInput::OPERATION,
        (Action::AssumeRoleWithWebIdentity, || {
            apart(|service, caller, input| Box::pin(service.door.assume_role_with_web_identity(caller, input)))
        }),
    ),
];

/// Rare operations that have a way of their own.
const RARE_APART: [(usize, Row); 10] = [
    (
        CreateRotatorInput::OPERATION,
        (Action::CreateRotator, || apart(|service, caller, input| Box::pin(service.create_rotator(caller, input)))),
    ),
    (
        TestRotatorInput::OPERATION,
        (Action::TestRotator, || apart(|service, caller, input| Box::pin(service.test_rotator(caller, input)))),
    ),
    // Passwords are hashed first.
    (
        CreateLoginProfileInput::OPERATION,
        (Action::CreateLoginProfile, || {
            apart(|service, caller, input| Box::pin(service.door.create_login_profile(caller, input)))
        }),
    ),
    (
        UpdateLoginProfileInput::OPERATION,
        (Action::UpdateLoginProfile, || {
            apart(|service, caller, input| Box::pin(service.door.update_login_profile(caller, input)))
        }),
    ),
    (
        ChangePasswordInput::OPERATION,
        (Action::ChangePassword, || {
            apart(|service, caller, input| Box::pin(service.door.change_password(caller, input)))
        }),
    ),
    // The name of its receiver is resolved first.
    (
        SubscribeInput::OPERATION,
        (Action::Subscribe, || apart(|service, caller, input| Box::pin(service.door.subscribe(caller, input)))),
    ),
    // A backup is read before anything is written.
    (
        RecoverSecretInput::OPERATION,
        (Action::ReadBackup, || apart(|service, caller, input| Box::pin(service.recover_secret(caller, input)))),
    ),
    // Its permission depends on a member.
    (
        ShredStatusInput::OPERATION,
        (Action::DescribeShredding, || apart(|service, caller, input| Box::pin(service.shred_status(caller, input)))),
    ),
    // A node that is in no cluster yet answers every client.
    (
        SealStatusInput::OPERATION,
        (Action::DescribeCluster, || apart(|service, caller, input| Box::pin(service.seal_status(caller, input)))),
    ),
    // It needs no permission.
    (
        UnsealInput::OPERATION,
        (Action::DescribeCluster, || apart(|_, _, input| Box::pin(ready(Ok(unseal_open_node(input)))))),
    ),
];

/// The rows of use cases, with the places of their operations.
macro_rules! rows {
    ($($way:ident $use_case:ident;)+) => {
        &[$((
            <$use_case as UseCase>::Input::OPERATION,
            (<$use_case as UseCase>::ACTION, || {
                Box::new(OfDoor::<$use_case> { asked: Asked::new(Default::default()), way: $way })
            }),
        )),+]
    };
}

/// Receives every use case of the table, for tests that cover all operations.
#[cfg(test)]
pub(crate) trait UseCaseVisitor {
    fn read<U: Read<Input: RequestInput>>(&mut self);
    fn write<U: Write<Input: RequestInput>>(&mut self);
    fn administer<U: UseCase<Input: RequestInput>>(&mut self);
}

macro_rules! use_cases {
    (frequent { $($way:ident $frequent:ident;)+ } rare { $($rare_way:ident $rare:ident;)+ }) => {
        /// Names of operations in policies, for tests over all of them.
        #[cfg(test)]
        pub(crate) const OPERATIONS: &[&str] =
            &[$(<$frequent as UseCase>::ACTION.name(),)+ $(<$rare as UseCase>::ACTION.name()),+];

        #[cfg(test)]
        pub(crate) fn visit_use_cases(visitor: &mut impl UseCaseVisitor) {
            $(visitor.$way::<$frequent>();)+
            $(visitor.$rare_way::<$rare>();)+
        }

        const FREQUENT_ROWS: Table = table([&FREQUENT_APART, rows! { $($way $frequent;)+ }]);
        const RARE_ROWS: Table = table([&RARE_APART, rows! { $($rare_way $rare;)+ }]);
    };
}

const fn table(lists: [&[(usize, Row)]; 2]) -> Table {
    let mut table = [None; api::OPERATIONS.len()];
    let mut at = 0;
    while at < lists[0].len() + lists[1].len() {
        let (place, row) = if at < lists[0].len() { lists[0][at] } else { lists[1][at - lists[0].len()] };
        assert!(table[place].is_none(), "an operation has two use cases");
        table[place] = Some(row);
        at += 1;
    }
    table
}

/// This crate compiles the frequent use cases, since it has them in a static.
static FREQUENT: Table = FREQUENT_ROWS;

/// The rare use cases. The places of the frequent ones hold a filler, which is never called.
const RARE: [Begin; api::OPERATIONS.len()] = {
    let mut rare = [RARE_APART[0].1.1; api::OPERATIONS.len()];
    let mut place = 0;
    while place < rare.len() {
        if let Some((_, begin)) = RARE_ROWS[place] {
            rare[place] = begin;
        }
        place += 1;
    }
    rare
};

/// The actions of all operations.
static ACTIONS: [Action; api::OPERATIONS.len()] = {
    let mut actions = [Action::DescribeCluster; api::OPERATIONS.len()];
    let mut place = 0;
    while place < actions.len() {
        actions[place] = match (FREQUENT_ROWS[place], RARE_ROWS[place]) {
            (Some((action, _)), None) | (None, Some((action, _))) => action,
            _ => panic!("an operation that proto/ declares has no use case, or two"),
        };
        place += 1;
    }
    actions
};

// Each operation reads, writes or administers nodes, and has its use case. All else about it follows from `proto/`.
use_cases! {
    // Services ask for these all day, or they look through much data.
    frequent {
        write CreateSecret;
        read GetSecretValue;
        read BatchGetSecretValue;
        write PutSecretValue;
        read DescribeSecret;
        read ListSecrets;
        write DeleteSecret;
        write UpdateSecret;
        write UpdateSecretVersionStage;
        read ListSecretVersionIds;
        write TagResource;
        read GetRandomPassword;
        read DescribeKey;
        read Encrypt;
        read Decrypt;
        read ReEncrypt;
        read GenerateDataKey;
        read GenerateDataKeyWithoutPlaintext;
        read GenerateRandom;
        read GetCallerIdentity;
        write GetSessionToken;
        write AssumeRole;
        read LookupEvents;
        read SearchEvents;
        write PutMetricData;
        read GetMetricData;
        read GetMetricStatistics;
        read ListMetrics;
        read DescribeAlarms;
        read DescribeAlarmsForMetric;
        read DescribeAlarmHistory;
        read FilterLogEvents;
        read SearchSecrets;
        read ListAllowedPrincipals;
    }
    rare {
        write RestoreSecret;
        write UntagResource;
        write PutResourcePolicy;
        read GetResourcePolicy;
        write DeleteResourcePolicy;
        read ValidateResourcePolicy;
        read ListResourcePolicies;
        write ReplicateSecretToRegions;
        write RemoveRegionsFromReplication;
        write StopReplicationToReplica;
        read AssociateCrossAccountReplica;
        read DisassociateCrossAccountReplica;
        write RotateSecret;
        write CancelRotateSecret;
        read DescribeRotation;
        write RetryRotation;
        write RollBackRotation;
        read ListRotators;
        write DeleteRotator;
        write CreateKey;
        read ListKeys;
        write CreateAlias;
        write UpdateAlias;
        write DeleteAlias;
        read ListAliases;
        write EnableKey;
        write DisableKey;
        write ScheduleKeyDeletion;
        write CancelKeyDeletion;
        write EnableKeyRotation;
        write DisableKeyRotation;
        read GetKeyRotationStatus;
        write RotateKeyOnDemand;
        read ListKeyRotations;
        write PutKeyPolicy;
        read GetKeyPolicy;
        read ListKeyPolicies;
        write CreateGrant;
        read ListGrants;
        write RevokeGrant;
        write RetireGrant;
        read ListRetirableGrants;
        write TagKey;
        write UntagKey;
        read ListResourceTags;
        write UpdateKeyDescription;
        write CreateUser;
        read GetUser;
        read ListUsers;
        write UpdateUser;
        write DeleteUser;
        write TagUser;
        write UntagUser;
        read ListUserTags;
        write CreateAccessKey;
        read ListAccessKeys;
        write UpdateAccessKey;
        write DeleteAccessKey;
        read GetAccessKeyLastUsed;
        write CreateGroup;
        read GetGroup;
        read ListGroups;
        write UpdateGroup;
        write DeleteGroup;
        write AddUserToGroup;
        write RemoveUserFromGroup;
        read ListGroupsForUser;
        write CreateRole;
        read GetRole;
        read ListRoles;
        write UpdateRole;
        write UpdateRoleDescription;
        write DeleteRole;
        write UpdateAssumeRolePolicy;
        write TagRole;
        write UntagRole;
        read ListRoleTags;
        write PutUserPolicy;
        read GetUserPolicy;
        write DeleteUserPolicy;
        read ListUserPolicies;
        write PutGroupPolicy;
        read GetGroupPolicy;
        write DeleteGroupPolicy;
        read ListGroupPolicies;
        write PutRolePolicy;
        read GetRolePolicy;
        write DeleteRolePolicy;
        read ListRolePolicies;
        write CreatePolicy;
        read GetPolicy;
        read ListPolicies;
        write DeletePolicy;
        write CreatePolicyVersion;
        read GetPolicyVersion;
        read ListPolicyVersions;
        write DeletePolicyVersion;
        write SetDefaultPolicyVersion;
        write TagPolicy;
        write UntagPolicy;
        read ListPolicyTags;
        read ListEntitiesForPolicy;
        write AttachUserPolicy;
        write DetachUserPolicy;
        read ListAttachedUserPolicies;
        write AttachGroupPolicy;
        write DetachGroupPolicy;
        read ListAttachedGroupPolicies;
        write AttachRolePolicy;
        write DetachRolePolicy;
        read ListAttachedRolePolicies;
        write PutUserPermissionsBoundary;
        write DeleteUserPermissionsBoundary;
        write PutRolePermissionsBoundary;
        write DeleteRolePermissionsBoundary;
        write BindCertificate;
        write UnbindCertificate;
        read ListCertificateBindings;
        read ExplainDecision;
        read SimulateCustomPolicy;
        read SimulatePrincipalPolicy;
        read GetContextKeysForCustomPolicy;
        read GetContextKeysForPrincipalPolicy;
        read GetAccountSummary;
        administer DescribeCluster;
        administer CheckpointCluster;
        administer DigestCluster;
        administer VerifyTrail;
        administer ListTrailAnchors;
        administer AddNode;
        administer RemoveNode;
        administer TransferLeader;
        administer DescribeUpgrade;
        administer HoldUpgrade;
        administer FinalizeUpgrade;
        administer RevertUpgrade;
        administer DescribeHold;
        administer TryRotations;
        administer ResumeCluster;
        read ListCertificates;
        write SetAuthority;
        write DropAuthority;
        write SetClientAuthority;
        read ListQuotas;
        write SetQuota;
        administer SealCluster;
        administer ChangeKeyring;
        administer VerifyProviders;
        read DescribeBackups;
        administer ListBackups;
        administer RewrapBackup;
        write PutBackupSchedule;
        write RemoveBackupSchedule;
        write CreateAccount;
        read ListAccounts;
        write CloseAccount;
        write ReopenAccount;
        write CreateVirtualMFADevice;
        write DeleteVirtualMFADevice;
        write EnableMFADevice;
        write DeactivateMFADevice;
        write ResyncMFADevice;
        read ListMFADevices;
        read ListVirtualMFADevices;
        write TagMFADevice;
        write UntagMFADevice;
        read ListMFADeviceTags;
        write CreateOpenIDConnectProvider;
        read GetOpenIDConnectProvider;
        read ListOpenIDConnectProviders;
        write DeleteOpenIDConnectProvider;
        write AddClientIDToOpenIDConnectProvider;
        write RemoveClientIDFromOpenIDConnectProvider;
        write UpdateOpenIDConnectProviderThumbprint;
        write UpdateOpenIDConnectProviderKeys;
        write UpdateOpenIDConnectProviderTokenReview;
        write TagOpenIDConnectProvider;
        write UntagOpenIDConnectProvider;
        read ListOpenIDConnectProviderTags;
        write RevokeRoleSessions;
        write RevokeUserSessions;
        read GetAccessKeyInfo;
        read ListTrails;
        read DescribeTrails;
        read GetTrail;
        read GetTrailStatus;
        read GetEventSelectors;
        write PutMetricAlarm;
        write PutCompositeAlarm;
        write SetAlarmState;
        write EnableAlarmActions;
        write DisableAlarmActions;
        write DeleteAlarms;
        write TagAlarm;
        write UntagAlarm;
        read ListAlarmTags;
        write CreateTopic;
        write DeleteTopic;
        read ListTopics;
        read GetTopicAttributes;
        write SetTopicAttributes;
        write Unsubscribe;
        read ListSubscriptions;
        read ListSubscriptionsByTopic;
        read GetSubscriptionAttributes;
        write SetSubscriptionAttributes;
        write Publish;
        write TagTopic;
        write UntagTopic;
        read ListTopicTags;
        read DescribeLogGroups;
        read DescribeLogStreams;
        read ListLogGroupTags;
        write PutMetricFilter;
        read DescribeMetricFilters;
        write DeleteMetricFilter;
        read TestMetricFilter;
        read GetUsageReport;
        read GetLoginProfile;
        write DeleteLoginProfile;
        write CreateConsoleLink;
        read DescribeSecretHistory;
        read ExplainOwnAccess;
        read PreviewSchedule;
        administer DescribeNodeLoad;
    }
}

#[cfg(test)]
mod tests {
    use api::{Kind, Slot};

    use super::*;

    #[test]
    fn every_field_of_a_request_has_its_place_in_the_input() {
        for operation in api::OPERATIONS {
            let mut request = Catalog::new().request(operation);
            let fields = operation.request.fields;
            for (place, field) in fields.iter().enumerate() {
                let fits = match request.input().slot(place).unwrap() {
                    Slot::Text(_) | Slot::Texts(_) if field.kind == Kind::Text => true,
                    Slot::Secret(_) => matches!(field.kind, Kind::Text | Kind::Blob),
                    Slot::Flag(_) => field.kind == Kind::Flag,
                    Slot::Whole(_) => matches!(field.kind, Kind::Whole | Kind::Whole32),
                    Slot::Number(_) | Slot::Numbers(_) => field.kind == Kind::Number,
                    Slot::Blob(_) => field.kind == Kind::Blob,
                    Slot::Moment(_) => field.kind == Kind::Moment,
                    Slot::Texts(_) => field.wrapped().is_some(),
                    Slot::Text(_) => matches!(field.kind, Kind::Enumeration(_)),
                    Slot::Map(_) | Slot::One(_) | Slot::Many(_) => field.message.is_some(),
                };
                assert!(fits, "{} of {}", field.name, operation.path);
            }
            assert!(request.input().slot(fields.len()).is_none(), "{}", operation.path);
        }
    }
}
