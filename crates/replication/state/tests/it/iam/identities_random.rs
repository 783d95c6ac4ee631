//! Model-based randomized tests of IAM identities.
//!
//! `CONCLAVE_TEST_SCALE` multiplies the number of cases. A failure prints the `CONCLAVE_TEST_SEED` that reproduces it.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;

use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::strategy::ValueTree;
use proptest::test_runner::{Config, RngAlgorithm, TestError, TestRng, TestRunner};
use state::{
    Applied, BuiltInPolicy, CertificateName, Holder, IdentityApplied, IdentityChange as I, IdentityRefusal as R,
    NewBinding, NewGroup, NewPolicy, NewRole, NewUser, Owner, PolicyRef, Proposal, Refusal, State,
};
use types::{IdentityKind, Principal, UniqueId, limits};

use crate::records::{Records, rebuilt, records_of, write};
use crate::support::iam::{
    command, document, group_name, id, key, new_policy, new_role, new_user, path, policy_name, role_name, session, tag,
    user_name,
};
use crate::support::node::{Node, account};

/// The documents of a principal's policies and of its permissions boundary.
type Texts = (Vec<Arc<str>>, Option<Arc<str>>);
/// The permissions of a principal at a log index.
type PermissionsAt = (u64, Option<Texts>);

const NAMES: [&str; 4] = ["anna", "ANNA", "bert", "cleo"];
const PATHS: [&str; 2] = ["/", "/x/"];
const INLINE: [&str; 2] = ["a", "b"];
const KEYS: [&str; 4] = ["AKIA1", "AKIA2", "AKIA3", "AKIA4"];
const URIS: [&str; 2] = ["urn:1", "urn:2"];
const TAGS: [&str; 3] = ["Team", "team", "x"];

/// A change whose operands are picked from the current and deleted identities when it runs.
#[derive(Clone, Debug)]
struct Draft {
    what: u8,
    ids: [Index; 2],
    name: &'static str,
    path: Option<&'static str>,
    inline: &'static str,
    key: &'static str,
    uri: &'static str,
    tag: &'static str,
    text: u8,
    flag: bool,
    number: u32,
}

#[derive(Clone, Debug)]
enum Step {
    Change { draft: Draft, by: Index, lag: u64 },
    Checkpoint,
}

fn step() -> impl Strategy<Value = Step> {
    let texts = (select(&NAMES[..]), prop::option::of(select(&PATHS[..])), select(&INLINE[..]), select(&KEYS[..]));
    let more = (select(&URIS[..]), select(&TAGS[..]), 0..4_u8, any::<bool>(), 1..8_u32);
    let draft = (0..31_u8, any::<[Index; 2]>(), texts, more).prop_map(
        |(what, ids, (name, path, inline, key), (uri, tag, text, flag, number))| Draft {
            what,
            ids,
            name,
            path,
            inline,
            key,
            uri,
            tag,
            text,
            flag,
            number,
        },
    );
    let lag = prop_oneof![6 => Just(0), 1 => 1..4_u64];
    prop_oneof![
        30 => (draft, any::<Index>(), lag).prop_map(|(draft, by, lag)| Step::Change { draft, by, lag }),
        1 => Just(Step::Checkpoint),
    ]
}

/// A user, group, role or policy. One struct has the fields of all four.
#[derive(Clone, Debug, Default)]
struct Entity {
    name: String,
    path: String,
    boundary: Option<PolicyRef>,
    attached: Vec<PolicyRef>,
    inline: BTreeMap<String, Arc<str>>,
    groups: BTreeSet<UniqueId>,
    /// Keyed by the lowercased tag key.
    tags: BTreeMap<String, (String, String)>,
    versions: BTreeMap<u32, Arc<str>>,
    default: u32,
    next: u32,
    touched: u64,
}

#[derive(Clone, Debug, Default)]
struct Model {
    entities: BTreeMap<UniqueId, Entity>,
    keys: BTreeMap<String, (Owner, bool, u64)>,
    bindings: BTreeMap<String, (Holder, u64)>,
    root_touched: u64,
}

/// The expected rejection of a change.
enum Refused {
    Conflict,
    Because(R),
}

type Predicted = Result<Option<u32>, Refused>;

fn must(holds: bool, rejection: R) -> Result<(), Refused> {
    if holds { Ok(()) } else { Err(Refused::Because(rejection)) }
}

fn length(text: &str) -> usize {
    text.chars().filter(|c| !c.is_whitespace()).count()
}

impl Model {
    /// Returns whether the principal exists and the state used to authorize it is unchanged since `at`.
    fn is_settled(&self, principal: &Principal, at: u64) -> bool {
        let Some(id) = principal.unique_id() else {
            return *principal == Principal::System || self.root_touched <= at;
        };
        let Some(entity) = self.entities.get(&id) else { return false };
        let mut basis = vec![id];
        basis.extend(&entity.groups);
        let of = |id: &UniqueId| self.entities[id].attached.clone();
        let attached: Vec<_> = basis.iter().flat_map(of).chain(entity.boundary).collect();
        basis.extend(attached.iter().filter_map(|policy| match policy {
            PolicyRef::Customer(id) => Some(*id),
            PolicyRef::BuiltIn(_) => None,
        }));
        basis.iter().all(|id| self.entities[id].touched <= at)
    }

    /// Returns a principal's policy and boundary documents by naive lookup.
    fn texts(&self, id: UniqueId) -> Option<Texts> {
        let entity = self.entities.get(&id)?;
        let managed = |policy: &PolicyRef| match policy {
            PolicyRef::BuiltIn(policy) => policy.first_version().text.as_str().into(),
            PolicyRef::Customer(id) => self.entities[id].versions[&self.entities[id].default].clone(),
        };
        let mut texts = Vec::new();
        for of in [entity].into_iter().chain(entity.groups.iter().map(|group| &self.entities[group])) {
            texts.extend(of.inline.values().cloned());
            texts.extend(of.attached.iter().map(managed));
        }
        Some((texts, entity.boundary.as_ref().map(managed)))
    }

    fn is_free(&self, id: UniqueId, name: &str) -> Result<(), Refused> {
        let taken = |(other, entity): (&UniqueId, &Entity)| {
            *other != id && other.kind() == id.kind() && entity.name.eq_ignore_ascii_case(name)
        };
        must(!self.entities.iter().any(taken), R::EntityAlreadyExists)
    }

    fn holders(&self, policy: UniqueId) -> (bool, bool) {
        let policy = PolicyRef::Customer(policy);
        let attached = self.entities.values().any(|entity| entity.attached.contains(&policy));
        (attached, self.entities.values().any(|entity| entity.boundary == Some(policy)))
    }

    fn is_bound(&self, id: UniqueId) -> bool {
        self.bindings.values().any(|(holder, _)| holder.id() == Some(id))
    }

    fn check_deletable(&self, id: UniqueId) -> Result<(), Refused> {
        let entity = &self.entities[&id];
        must(entity.attached.is_empty(), R::MustDetachPolicies)?;
        must(entity.inline.is_empty(), R::MustDeleteInlinePolicies)?;
        must(!self.is_bound(id), R::MustUnbindCertificates)
    }

    /// Returns whether the identities that a change targets exist and are unchanged since `at`.
    fn targets_are_settled(&self, change: &I, at: u64) -> bool {
        let there = |id: &UniqueId| self.entities.get(id).is_some_and(|entity| entity.touched <= at);
        let policy = |policy: &PolicyRef| match policy {
            PolicyRef::Customer(id) => there(id),
            PolicyRef::BuiltIn(_) => true,
        };
        let owner = |owner: &Owner| match owner {
            Owner::User(id) => there(id),
            Owner::Root(_) => true,
        };
        match change {
            I::CreateUser(NewUser { id, boundary, .. }) | I::CreateRole(NewRole { id, boundary, .. }) => {
                !self.entities.contains_key(id) && boundary.iter().all(policy)
            }
            I::CreateGroup(NewGroup { id, .. }) | I::CreatePolicy(NewPolicy { id, .. }) => {
                !self.entities.contains_key(id)
            }
            I::AddUserToGroup { user, group } | I::RemoveUserFromGroup { user, group } => there(user) && there(group),
            I::AttachPolicy { to: id, policy: it }
            | I::DetachPolicy { from: id, policy: it }
            | I::SetBoundary { of: id, policy: it } => there(id) && policy(it),
            I::CreateAccessKey { owner: of, id, .. } => owner(of) && !self.keys.contains_key(id.as_str()),
            I::UpdateAccessKey { id, .. } | I::DeleteAccessKey(id) => {
                self.keys.get(id.as_str()).is_some_and(|(of, _, changed)| owner(of) && *changed <= at)
            }
            I::BindCertificate(new) => new.holder.id().is_none_or(|id| there(&id)),
            I::UnbindCertificate(name) => (self.bindings.get(&**name.text()))
                .is_some_and(|(holder, changed)| *changed <= at && holder.id().is_none_or(|id| there(&id))),
            I::UpdateUser { user: id, .. }
            | I::DeleteUser(id)
            | I::UpdateGroup { group: id, .. }
            | I::DeleteGroup(id)
            | I::UpdateRole { role: id, .. }
            | I::UpdateTrustPolicy { role: id, .. }
            | I::DeleteRole(id)
            | I::DeletePolicy(id)
            | I::CreatePolicyVersion { policy: id, .. }
            | I::DeletePolicyVersion { policy: id, .. }
            | I::SetDefaultPolicyVersion { policy: id, .. }
            | I::PutInlinePolicy { of: id, .. }
            | I::DeleteInlinePolicy { of: id, .. }
            | I::DeleteBoundary(id)
            | I::RevokeSessions(id)
            | I::Tag { of: id, .. }
            | I::Untag { of: id, .. } => there(id),
            // These changes are tested separately.
            I::CreateMfaDevice(_)
            | I::DeleteMfaDevice(_)
            | I::ChangeMfaDevice { .. }
            | I::TagMfaDevice { .. }
            | I::CreateOidcProvider(_)
            | I::ChangeOidcProvider(_)
            | I::DeleteOidcProvider(_)
            | I::ReviewTokens { .. }
            | I::ConfigureSso { .. }
            | I::RevokeRootSessions
            | I::RevokeSubject(_) => panic!("no draft generates it"),
        }
    }

    fn create(&mut self, index: u64, id: UniqueId, name: &str, path: &str, boundary: Option<PolicyRef>) -> Predicted {
        self.is_free(id, name)?;
        let entity = Entity { name: name.into(), path: path.into(), boundary, touched: index, ..Entity::default() };
        self.entities.insert(id, entity);
        Ok(None)
    }

    fn rename(&mut self, index: u64, id: UniqueId, name: Option<&str>, path: Option<&str>) -> Predicted {
        let entity = self.entities[&id].clone();
        let name = name.unwrap_or(&entity.name);
        self.is_free(id, name)?;
        let path = path.unwrap_or(&entity.path).into();
        self.entities.insert(id, Entity { name: name.into(), path, touched: index, ..entity });
        Ok(None)
    }

    fn perform(&mut self, index: u64, change: &I) -> Predicted {
        match change {
            I::CreateUser(new) => {
                return self.create(index, new.id, new.name.as_str(), new.path.as_str(), new.boundary);
            }
            I::CreateGroup(new) => return self.create(index, new.id, new.name.as_str(), new.path.as_str(), None),
            I::CreateRole(new) => {
                return self.create(index, new.id, new.name.as_str(), new.path.as_str(), new.boundary);
            }
            I::CreatePolicy(new) => {
                self.create(index, new.id, new.name.as_str(), new.path.as_str(), None)?;
                let entity = self.entities.get_mut(&new.id).unwrap();
                entity.default = 1;
                entity.next = 2;
                entity.versions.insert(1, new.document.clone());
                return Ok(Some(1));
            }
            I::UpdateUser { user, name, path } => {
                return self.rename(index, *user, name.as_ref().map(|n| n.as_str()), path.as_ref().map(|p| p.as_str()));
            }
            I::UpdateGroup { group, name, path } => {
                return self.rename(
                    index,
                    *group,
                    name.as_ref().map(|n| n.as_str()),
                    path.as_ref().map(|p| p.as_str()),
                );
            }
            I::DeleteUser(id) => {
                must(!self.keys.values().any(|(owner, ..)| *owner == Owner::User(*id)), R::MustDeleteAccessKeys)?;
                must(self.entities[id].groups.is_empty(), R::MustLeaveGroups)?;
                self.check_deletable(*id)?;
                self.entities.remove(id);
            }
            I::DeleteGroup(id) => {
                must(!self.entities.values().any(|user| user.groups.contains(id)), R::MustRemoveUsers)?;
                self.check_deletable(*id)?;
                self.entities.remove(id);
            }
            I::DeleteRole(id) => {
                self.check_deletable(*id)?;
                self.entities.remove(id);
            }
            I::DeletePolicy(id) => {
                let (attached, bounds) = self.holders(*id);
                must(!attached, R::PolicyIsAttached)?;
                must(!bounds, R::PolicyIsBoundary)?;
                must(self.entities[id].versions.len() == 1, R::MustDeleteVersions)?;
                self.entities.remove(id);
            }
            I::CreateAccessKey { owner, id, .. } => {
                let has = self.keys.values().filter(|(of, ..)| of == owner).count();
                must(has < limits::ACCESS_KEYS_PER_USER, R::AccessKeyQuota)?;
                self.keys.insert(id.as_str().into(), (*owner, true, index));
            }
            I::UpdateAccessKey { id, active } => {
                let (owner, was, changed) = self.keys.get_mut(id.as_str()).unwrap();
                if was != active {
                    *was = *active;
                    *changed = index;
                    let owner = *owner;
                    self.lose_credential(index, owner);
                }
            }
            I::DeleteAccessKey(id) => {
                let (owner, ..) = self.keys.remove(id.as_str()).unwrap();
                self.lose_credential(index, owner);
            }
            I::BindCertificate(new) => {
                let name = new.name.text().to_string();
                must(!self.bindings.contains_key(&name), R::EntityAlreadyExists)?;
                self.bindings.insert(name, (new.holder.clone(), index));
            }
            I::UnbindCertificate(name) => {
                let (holder, _) = self.bindings.remove(&**name.text()).unwrap();
                match holder.id() {
                    Some(id) => self.entities.get_mut(&id).unwrap().touched = index,
                    None => self.root_touched = index,
                }
            }
            change => return self.perform_on_entity(index, change),
        }
        Ok(None)
    }

    fn lose_credential(&mut self, index: u64, owner: Owner) {
        match owner {
            Owner::User(id) => self.entities.get_mut(&id).unwrap().touched = index,
            Owner::Root(_) => self.root_touched = index,
        }
    }

    fn perform_on_entity(&mut self, index: u64, change: &I) -> Predicted {
        let id = match change {
            I::AddUserToGroup { user: id, .. }
            | I::RemoveUserFromGroup { user: id, .. }
            | I::UpdateRole { role: id, .. }
            | I::UpdateTrustPolicy { role: id, .. }
            | I::CreatePolicyVersion { policy: id, .. }
            | I::DeletePolicyVersion { policy: id, .. }
            | I::SetDefaultPolicyVersion { policy: id, .. }
            | I::PutInlinePolicy { of: id, .. }
            | I::DeleteInlinePolicy { of: id, .. }
            | I::AttachPolicy { to: id, .. }
            | I::DetachPolicy { from: id, .. }
            | I::SetBoundary { of: id, .. }
            | I::DeleteBoundary(id)
            | I::RevokeSessions(id)
            | I::Tag { of: id, .. }
            | I::Untag { of: id, .. } => *id,
            other => panic!("{other:?} has no target entity"),
        };
        let has_boundary = matches!(id.kind(), IdentityKind::User | IdentityKind::Role);
        let mut entity = self.entities[&id].clone();
        let before = entity.touched;
        entity.touched = index;
        let mut version = None;
        match change {
            I::AddUserToGroup { group, .. } if !entity.groups.insert(*group) => {
                entity.touched = before;
            }
            I::RemoveUserFromGroup { group, .. } if !entity.groups.remove(group) => {
                entity.touched = before;
            }
            I::CreatePolicyVersion { document, set_default, .. } => {
                must(entity.versions.len() < limits::POLICY_VERSIONS, R::VersionQuota)?;
                entity.versions.insert(entity.next, document.clone());
                version = Some(entity.next);
                match set_default {
                    true => entity.default = entity.next,
                    false => entity.touched = before,
                }
                entity.next += 1;
            }
            I::DeletePolicyVersion { version, .. } => {
                must(entity.versions.contains_key(version), R::NoSuchVersion)?;
                must(entity.default != *version, R::VersionIsDefault)?;
                entity.versions.remove(version);
                entity.touched = before;
            }
            I::SetDefaultPolicyVersion { version, .. } => {
                must(entity.versions.contains_key(version), R::NoSuchVersion)?;
                if entity.default == *version {
                    entity.touched = before;
                }
                entity.default = *version;
            }
            I::PutInlinePolicy { name, document, .. } => {
                entity.inline.insert(name.to_string(), document.clone());
                let quota = match id.kind() {
                    IdentityKind::User => limits::USER_INLINE_CHARS,
                    IdentityKind::Group => limits::GROUP_INLINE_CHARS,
                    _ => limits::ROLE_INLINE_CHARS,
                };
                must(entity.inline.values().map(|text| length(text)).sum::<usize>() <= quota, R::InlineQuota)?;
            }
            I::DeleteInlinePolicy { name, .. } => {
                must(entity.inline.remove(name.as_str()).is_some(), R::NoSuchInlinePolicy)?;
            }
            I::AttachPolicy { policy, .. } => match entity.attached.contains(policy) {
                true => entity.touched = before,
                false => entity.attached.push(*policy),
            },
            I::DetachPolicy { policy, .. } => {
                must(entity.attached.contains(policy), R::NoSuchAttachment)?;
                entity.attached.retain(|attached| attached != policy);
            }
            I::SetBoundary { policy, .. } => {
                must(has_boundary, R::WrongKind)?;
                entity.boundary = Some(*policy);
            }
            I::DeleteBoundary(_) => {
                must(has_boundary, R::WrongKind)?;
                must(entity.boundary.take().is_some(), R::NoSuchBoundary)?;
            }
            I::Tag { tags, .. } => {
                must(id.kind() != IdentityKind::Group, R::WrongKind)?;
                for tag in tags {
                    entity.tags.insert(tag.key.to_lowercase(), (tag.key.to_string(), tag.value.to_string()));
                }
            }
            I::Untag { keys, .. } => {
                must(id.kind() != IdentityKind::Group, R::WrongKind)?;
                for key in keys.iter() {
                    entity.tags.remove(&key.to_lowercase());
                }
            }
            I::RevokeSessions(_) => must(has_boundary, R::WrongKind)?,
            _ => {}
        }
        self.entities.insert(id, entity);
        Ok(version)
    }
}

struct World {
    node: Node,
    model: Model,
    /// Every ID generated so far, excluding root.
    drawn: Vec<UniqueId>,
    /// Every principal that has ever existed, with its permissions by log index.
    seen: BTreeMap<UniqueId, (Principal, Vec<PermissionsAt>)>,
    checkpoint: State,
    store: Records,
}

impl World {
    fn new() -> Self {
        let node = Node::new();
        let checkpoint = node.state.clone();
        let keys = [("AKIAROOT".to_owned(), (Owner::Root(account()), true, 1))].into();
        let model = Model { root_touched: 1, keys, ..Model::default() };
        let store = records_of(&checkpoint);
        Self { node, model, drawn: Vec::new(), seen: BTreeMap::new(), checkpoint, store }
    }

    /// Picks a previously generated ID of this kind, or an unknown ID if there is none.
    fn one(&self, kind: IdentityKind, which: Index) -> UniqueId {
        let of: Vec<_> = self.drawn.iter().filter(|id| id.kind() == kind).collect();
        // Prefer identities that still exist; otherwise most picks would be deleted ones.
        let live: Vec<_> = of.iter().filter(|id| self.model.entities.contains_key(id)).collect();
        match (which.index(8), live.is_empty(), of.is_empty()) {
            (1.., false, _) => **live[which.index(live.len())],
            (_, _, false) => *of[which.index(of.len())],
            (_, _, true) => id(kind, 0),
        }
    }

    fn holder(&self, which: Index, kinds: &[IdentityKind]) -> UniqueId {
        self.one(kinds[which.index(kinds.len())], which)
    }

    fn policy(&self, which: Index, flag: bool) -> PolicyRef {
        match flag {
            true => PolicyRef::Customer(self.one(IdentityKind::Policy, which)),
            false => {
                let usable: Vec<_> = BuiltInPolicy::ALL.iter().filter(|it| it.level() == state::Level::FIRST).collect();
                PolicyRef::BuiltIn(*usable[which.index(usable.len())])
            }
        }
    }

    fn change(&mut self, draft: &Draft) -> I {
        use IdentityKind::{Group, Policy, Role, User};
        let Draft { what, ids: [one, two], name, path: at, inline, key: key_text, uri, tag: tag_key, .. } = *draft;
        let Draft { text, flag, number, .. } = *draft;
        let fresh = |kind| id(kind, self.node.index + 1);
        // The larger size exceeds a user's limit on its own, and the smaller one only together with a second policy.
        let filler = if text == 0 { "x".repeat(if flag { 2_100 } else { 1_100 }) } else { String::new() };
        let document = document(&format!("s:A{text}{filler}"));
        let at = at.map(path);
        let path = at.clone().unwrap_or_else(|| path("/"));
        let boundary = flag.then(|| self.policy(two, text > 1));
        let of_three = self.holder(one, &[User, Group, Role]);
        let change = match what {
            0 | 1 => I::CreateUser(NewUser { path, boundary, ..new_user(fresh(User), name) }),
            2 => I::CreateGroup(NewGroup { id: fresh(Group), name: group_name(name), path }),
            3 => I::CreateRole(NewRole { path, boundary, ..new_role(fresh(Role), role_name(name).as_str()) }),
            4 | 5 => I::CreatePolicy(NewPolicy { path, document, ..new_policy(fresh(Policy), name, "s:A") }),
            6 => I::UpdateUser { user: self.one(User, one), name: flag.then(|| user_name(name)), path: at },
            7 => I::UpdateGroup { group: self.one(Group, one), name: flag.then(|| group_name(name)), path: at },
            8 => I::DeleteUser(self.one(User, one)),
            9 => I::DeleteGroup(self.one(Group, one)),
            10 => I::DeleteRole(self.one(Role, one)),
            11 => I::DeletePolicy(self.one(Policy, one)),
            12 | 13 => I::AddUserToGroup { user: self.one(User, one), group: self.one(Group, two) },
            14 => I::RemoveUserFromGroup { user: self.one(User, one), group: self.one(Group, two) },
            15 => I::UpdateTrustPolicy { role: self.one(Role, one), document: crate::support::iam::trust_of_account() },
            16 => I::CreatePolicyVersion { policy: self.one(Policy, one), document, set_default: flag },
            17 => I::DeletePolicyVersion { policy: self.one(Policy, one), version: number },
            18 => I::SetDefaultPolicyVersion { policy: self.one(Policy, one), version: number },
            19 => I::PutInlinePolicy { of: of_three, name: policy_name(inline), document },
            20 => I::DeleteInlinePolicy { of: of_three, name: policy_name(inline) },
            21 | 22 => I::AttachPolicy { to: of_three, policy: self.policy(two, flag) },
            23 => I::DetachPolicy { from: of_three, policy: self.policy(two, flag) },
            24 => match flag {
                true => I::SetBoundary { of: of_three, policy: self.policy(two, text > 1) },
                false => I::DeleteBoundary(of_three),
            },
            25 => {
                let of = self.holder(one, &IdentityKind::ALL);
                match flag {
                    true => I::Tag { of, tags: vec![tag(tag_key, name)] },
                    false => I::Untag { of, keys: vec![tag_key.into()] },
                }
            }
            26 => {
                let owner = if text == 0 { Owner::Root(account()) } else { Owner::User(self.one(User, one)) };
                I::CreateAccessKey { owner, id: key(key_text), secret: b"s".as_slice().into() }
            }
            27 => match flag {
                true => I::UpdateAccessKey { id: key(key_text), active: text > 1 },
                false => I::DeleteAccessKey(key(key_text)),
            },
            28 => {
                let holder = match text {
                    0 => Holder::Root(account()),
                    1 => Holder::User(self.one(User, one)),
                    _ => Holder::Role { role: self.one(Role, one), session: session("web") },
                };
                I::BindCertificate(NewBinding {
                    name: CertificateName::Uri(uri.into()),
                    holder,
                    pinned_ca: None,
                    spares_roots: true,
                })
            }
            29 => I::UnbindCertificate(CertificateName::Uri(uri.into())),
            _ => I::RevokeSessions(self.holder(one, &IdentityKind::ALL)),
        };
        if let I::CreateUser(NewUser { id, .. })
        | I::CreateGroup(NewGroup { id, .. })
        | I::CreateRole(NewRole { id, .. })
        | I::CreatePolicy(NewPolicy { id, .. }) = &change
        {
            self.drawn.push(*id);
        }
        change
    }

    fn step(&mut self, step: &Step) {
        match step {
            Step::Change { draft, by, lag } => {
                let change = self.change(draft);
                let principals: Vec<_> = self.seen.values().map(|(principal, _)| principal.clone()).collect();
                let principal = match by.index(4) {
                    0 if !principals.is_empty() => by.get(&principals).clone(),
                    1 => Principal::System,
                    _ => Principal::Root(account()),
                };
                self.apply(&principal, self.node.index.saturating_sub(*lag), change);
            }
            Step::Checkpoint => self.checkpoint(),
        }
    }

    fn apply(&mut self, principal: &Principal, decided_at: u64, change: I) {
        let at = self.node.index + 1;
        let settled =
            self.model.is_settled(principal, decided_at) && self.model.targets_are_settled(&change, decided_at);
        let mut next = self.model.clone();
        let expected = if settled { next.perform(at, &change) } else { Err(Refused::Conflict) };
        let expected = match expected {
            Ok(version) => {
                self.model = next;
                let applied = IdentityApplied { at: self.node.now.max(self.node.state.time()), version };
                Ok(Applied::Identity(applied))
            }
            Err(Refused::Conflict) => Err(Refusal::Conflict),
            Err(Refused::Because(refusal)) => Err(Refusal::Identity(refusal)),
        };
        let proposal = self.node.proposal_of(principal.clone(), decided_at, command(change.clone()));
        self.apply_to_a_copy(&proposal);
        assert_eq!(self.node.apply_without_checkpoint(self.node.now, proposal), expected, "{change:?}");
        self.check_entities();
        self.check_principals();
    }

    /// Checks that two nodes reach the same state.
    fn apply_to_a_copy(&self, proposal: &Proposal) {
        let mut one = rebuilt(self.node.state.records()).unwrap();
        let mut two = self.node.state.clone();
        let at = self.node.index + 1;
        let envelope = self.node.appended(proposal.clone());
        assert_eq!(one.apply(at, envelope.clone()), two.apply(at, envelope));
        assert_eq!(one, two);
    }

    fn check_entities(&self) {
        let state = &self.node.state;
        for kind in IdentityKind::ALL {
            let mut expected: Vec<_> = self.model.entities.iter().filter(|(id, _)| id.kind() == kind).collect();
            expected.sort_by_key(|(_, entity)| entity.name.to_lowercase());
            let expected: Vec<_> =
                expected.into_iter().map(|(id, entity)| (*id, entity.name.clone(), entity.path.clone())).collect();
            let all: Option<&str> = None;
            let root = account();
            let listed: Vec<_> = match kind {
                IdentityKind::User => {
                    state.users(root, all).map(|it| (it.id, it.name.to_string(), it.path.to_string())).collect()
                }
                IdentityKind::Group => {
                    state.groups(root, None).map(|it| (it.id, it.name.to_string(), it.path.to_string())).collect()
                }
                IdentityKind::Role => {
                    state.roles(root, None).map(|it| (it.id, it.name.to_string(), it.path.to_string())).collect()
                }
                IdentityKind::Policy => state
                    .managed_policies(root, None)
                    .map(|it| (it.id, it.name.to_string(), it.path.to_string()))
                    .collect(),
            };
            assert_eq!(listed, expected);
        }
        for (id, entity) in &self.model.entities {
            let tags = match id.kind() {
                IdentityKind::User => state.user(id).unwrap().tags.clone(),
                IdentityKind::Role => state.role(id).unwrap().tags.clone(),
                IdentityKind::Policy => state.managed_policy(id).unwrap().tags.clone(),
                IdentityKind::Group => Vec::new(),
            };
            let tags: BTreeMap<_, _> =
                tags.iter().map(|tag| (tag.key.to_lowercase(), (tag.key.to_string(), tag.value.to_string()))).collect();
            assert_eq!(tags, entity.tags);
            if let Some(group) = state.group(id) {
                let members: Vec<_> = state.members(group, None).map(|user| user.name.to_string()).collect();
                let in_group = self.model.entities.values().filter(|it| it.groups.contains(id));
                let mut expected: Vec<_> = in_group.map(|it| it.name.clone()).collect();
                expected.sort_by_key(|name| name.to_lowercase());
                assert_eq!(members, expected);
            }
            if id.kind() == IdentityKind::Policy {
                let (attached, bounds) = self.model.holders(*id);
                let policy = PolicyRef::Customer(*id);
                assert_eq!(state.attachment_count(policy, account()) > 0, attached);
                assert_eq!(state.boundary_count(policy, account()) > 0, bounds);
                let versions = &state.managed_policy(id).unwrap().versions;
                let versions: BTreeMap<_, _> =
                    versions.iter().map(|it| (it.number, it.document.text().clone())).collect();
                assert_eq!(versions, entity.versions);
            }
        }
        for text in KEYS {
            let known = state.access_key(&key(text)).map(|it| (it.owner, it.active));
            assert_eq!(known, self.model.keys.get(text).map(|(owner, active, _)| (*owner, *active)));
        }
    }

    /// Checks each principal's policies, and when they last changed.
    fn check_principals(&mut self) {
        let state = &self.node.state;
        let now = self.node.index;
        for id in &self.drawn {
            let principal = match id.kind() {
                IdentityKind::User => state.user(id).map(|user| user.principal()),
                IdentityKind::Role => state.role(id).map(|role| role.session(session("web"))),
                IdentityKind::Group | IdentityKind::Policy => None,
            };
            if let Some(principal) = principal {
                let (known, _) = self.seen.entry(*id).or_insert_with(|| (principal.clone(), Vec::new()));
                *known = principal;
            }
        }
        for (id, (principal, history)) in &mut self.seen {
            let expected = self.model.texts(*id);
            let policies = state.principal_policies(principal);
            assert_eq!(policies.is_some(), expected.is_some());
            if let (Some(policies), Some((identity, boundary))) = (&policies, &expected) {
                let parsed = |text: &Arc<str>| policy::Policy::parse(text, policy::Kind::Identity).unwrap();
                assert!(policies.identity.iter().map(|held| (*held.policy).clone()).eq(identity.iter().map(parsed)));
                let bounds = policies.boundary.as_ref().map(|held| (*held.policy).clone());
                assert_eq!(bounds, boundary.as_ref().map(parsed));
            }
            history.push((now, expected.clone()));
            for at in now.saturating_sub(6)..=now {
                let unchanged = state.principal_unchanged_since(principal, at);
                assert_eq!(unchanged, self.model.is_settled(principal, at), "{principal:?} since {at} at {now}");
                // Regardless of the model's rules, a principal whose permissions were different at `at` must be
                // reported as changed.
                let then = history.iter().rev().find(|(index, _)| *index <= at);
                assert!(!unchanged || then.is_none_or(|(_, then)| *then == expected), "{principal:?} since {at}");
            }
        }
    }

    fn checkpoint(&mut self) {
        write(&mut self.store, self.node.state.changes_since(&self.checkpoint).collect());
        assert_eq!(self.store, records_of(&self.node.state));
        assert_eq!(rebuilt(self.store.clone()), Ok(self.node.state.clone()));
        self.checkpoint = self.node.state.clone();
    }
}

fn from_env<T: std::str::FromStr>(variable: &str) -> Option<T> {
    let text = std::env::var(variable).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{variable} is not a number")))
}

#[test]
fn random_identity_histories_match_model() {
    let cases = 40 * from_env::<u32>("CONCLAVE_TEST_SCALE").unwrap_or(1);
    let seed: u64 = from_env("CONCLAVE_TEST_SEED").unwrap_or_else(|| RandomState::new().hash_one(0));
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    let config = Config { cases, failure_persistence: None, ..Config::default() };
    let mut runner = TestRunner::new_with_rng(config, TestRng::from_seed(RngAlgorithm::ChaCha, &bytes));
    let outcome = runner.run(&prop::collection::vec(step(), 1..100), |steps| {
        let mut world = World::new();
        for step in steps.iter() {
            world.step(step);
        }
        world.checkpoint();
        Ok(())
    });
    if let Err(error) = outcome {
        let steps = match &error {
            TestError::Fail(_, steps) => format!("{steps:#?}"),
            TestError::Abort(_) => String::new(),
        };
        panic!("{error}\n{steps}\nreplay: CONCLAVE_TEST_SEED={seed} cargo xtask test -p state identities_random");
    }
}

/// The generator must reach every possible outcome, or the randomized test would prove little.
#[test]
fn random_identity_histories_cover_all_outcomes() {
    let mut runner = TestRunner::new_with_rng(
        Config { failure_persistence: None, ..Config::default() },
        TestRng::from_seed(RngAlgorithm::ChaCha, &[7; 32]),
    );
    let mut met = BTreeSet::new();
    for _ in 0..150 {
        let steps = prop::collection::vec(step(), 60..100).new_tree(&mut runner).unwrap().current();
        let mut world = World::new();
        for step in &steps {
            let Step::Change { draft, lag, .. } = step else { continue };
            let change = world.change(draft);
            let decided_at = world.node.index.saturating_sub(*lag);
            let at = world.node.index + 1;
            let root = Principal::Root(account());
            let mut next = world.model.clone();
            let settled = next.is_settled(&root, decided_at) && next.targets_are_settled(&change, decided_at);
            let outcome = if settled { next.perform(at, &change) } else { Err(Refused::Conflict) };
            let outcome = match outcome {
                Ok(_) => {
                    world.model = next;
                    format!("{change:?}")
                }
                Err(Refused::Conflict) => "Conflict".to_owned(),
                Err(Refused::Because(refusal)) => format!("{refusal:?}"),
            };
            met.insert(outcome);
            world.node.index += 1;
        }
    }
    let expected = "AddUserToGroup AttachPolicy BindCertificate Conflict CreateAccessKey CreateGroup CreatePolicy \
         CreatePolicyVersion CreateRole CreateUser DeleteAccessKey DeleteGroup DeleteInlinePolicy \
         DeletePermissionsBoundary DeletePolicy DeletePolicyVersion DeleteRole DeleteUser DetachPolicy \
         EntityAlreadyExists InlineQuota MustDeleteAccessKeys MustDeleteInlinePolicies MustDetachPolicies \
         MustDeleteVersions MustLeaveGroups MustRemoveUsers MustUnbindCertificates NoSuchAttachment NoSuchBoundary \
         NoSuchInlinePolicy NoSuchVersion PolicyIsAttached PolicyIsBoundary PutInlinePolicy PutPermissionsBoundary \
         RemoveUserFromGroup SetDefaultPolicyVersion TagIdentity UnbindCertificate UntagIdentity UpdateAccessKey \
         UpdateAssumeRolePolicy UpdateGroup UpdateUser VersionIsDefault WrongKind AccessKeyQuota";
    for outcome in expected.split_whitespace() {
        assert!(met.contains(outcome), "{outcome} never occurred: {met:?}");
    }
}
