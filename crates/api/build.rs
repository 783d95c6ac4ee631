//! Writes Rust for what `proto/` declares: an input for each request, and the tables that fronts go by.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::fmt::Write;
use std::path::Path;

use protox::Compiler;
use protox::prost_reflect::{
    DescriptorPool, EnumDescriptor, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor, MethodDescriptor,
};

/// Modules for the inputs, with the files that declare them.
const MODULES: &[(&str, &str)] = &[
    ("secrets", "conclave/secrets/v1/secrets.proto"),
    ("keys", "conclave/keys/v1/keys.proto"),
    ("identity", "conclave/identity/v1/identity.proto"),
    ("sessions", "conclave/identity/v1/sessions.proto"),
    ("mfa_devices", "conclave/identity/v1/mfa_devices.proto"),
    ("oidc_providers", "conclave/identity/v1/oidc_providers.proto"),
    ("cluster", "conclave/cluster/v1/cluster.proto"),
    ("accounts", "conclave/cluster/v1/accounts.proto"),
    ("backups", "conclave/cluster/v1/backups.proto"),
    ("rotations", "conclave/rotations/v1/rotations.proto"),
    ("audit", "conclave/audit/v1/audit.proto"),
    ("monitoring", "conclave/monitoring/v1/monitoring.proto"),
    ("topics", "conclave/topics/v1/topics.proto"),
    ("logs", "conclave/logs/v1/logs.proto"),
    ("login_profiles", "conclave/identity/v1/login_profiles.proto"),
    ("console", "conclave/console/v1/console.proto"),
];
/// Members that only AWS has.
const ONLY_AWS: &str = "only_aws.proto";

/// gRPC services whose operations AWS has too, with the name of AWS's service in signatures.
const AWS_SERVICES: &[(&str, &str)] = &[
    ("conclave.secrets.v1.Secrets", "secretsmanager"),
    ("conclave.keys.v1.Keys", "kms"),
    ("conclave.identity.v1.Identity", "iam"),
    ("conclave.identity.v1.LoginProfiles", "iam"),
    ("conclave.identity.v1.MfaDevices", "iam"),
    ("conclave.identity.v1.OidcProviders", "iam"),
    ("conclave.identity.v1.Sessions", "sts"),
    ("conclave.audit.v1.Audit", "cloudtrail"),
    ("conclave.monitoring.v1.Monitoring", "monitoring"),
    ("conclave.topics.v1.Topics", "sns"),
    ("conclave.logs.v1.Logs", "logs"),
];
/// Operations of those services that AWS does not have.
const NOT_OF_AWS: &[&str] = &[
    "BindCertificate",
    "UnbindCertificate",
    "ListCertificateBindings",
    "ExplainDecision",
    "UpdateOpenIDConnectProviderKeys",
    "UpdateOpenIDConnectProviderTokenReview",
    "RevokeRoleSessions",
    "RevokeUserSessions",
    "SearchEvents",
];

/// Parts of names that AWS spells in another way than `proto/`.
const SPELLINGS: &[(&str, &str)] = &[
    ("Mfa", "MFA"),
    ("Oidc", "OpenIDConnect"),
    ("OpenIdConnect", "OpenIDConnect"),
    ("ClientId", "ClientID"),
    ("CrossAccountPrimaryArn", "CrossAccountPrimaryARN"),
    ("CrossAccountReplicaArn", "CrossAccountReplicaARN"),
    ("ReplicationRoleArn", "ReplicationRoleARN"),
    ("RotationLambdaArn", "RotationLambdaARN"),
    ("TrailArn", "TrailARN"),
    ("OkActions", "OKActions"),
    // CloudTrail has both spellings in one API.
    ("TrailList", "trailList"),
    ("TrailNameList", "trailNameList"),
    ("IncludeShadowTrails", "includeShadowTrails"),
];
/// The package whose service spells `ResourceARN`, and the one whose members begin with a small letter.
const CLOUDWATCH: &str = "conclave.monitoring.v1";
const LOGS: &str = "conclave.logs.v1";
/// Secret members of requests. They are zeroed after use.
const SECRET: &[&str] = &[
    "authentication_code1",
    "authentication_code2",
    "new_password",
    "old_password",
    "passphrase",
    "password",
    "plaintext",
    "private_key",
    "rotation_token",
    "secret_binary",
    "secret_string",
    "server_credential",
    "share",
    "token_code",
    "web_identity_token",
];
/// Members that are no secrets and yet are not printed, beside encryption contexts.
const UNPRINTED: &[&str] = &["endpoint", "grant_token", "grant_tokens"];
/// Members of requests and answers that the audit trail may show, by AWS's names. A member that is not here stays out of
/// every record, those of its structure too.
const RECORDED: &[&str] = &[
    "AWSAccountId",
    "AccessKey",
    "AccessKeyId",
    "Account",
    "AccountId",
    "ActionName",
    "ActionNames",
    "ActionsEnabled",
    "AddProvider",
    "AddReplicaRegions",
    "AlarmActions",
    "AlarmName",
    "AlarmNames",
    "AlarmRule",
    "AliasName",
    "AllAccounts",
    "AllowCidrs",
    "AllowHosts",
    "AllowUsers",
    "Arn",
    "AssumeRolePolicyDocument",
    "AssumedRoleId",
    "AssumedRoleUser",
    "AtMs",
    "AtOnce",
    "AttributeKey",
    "AttributeName",
    "AttributeValue",
    "AttachmentCount",
    "Attributes",
    "Authority",
    "AutomaticallyAfterDays",
    "BarrierTerm",
    "Binding",
    "BlockPublicPolicy",
    "BuiltIn",
    "BypassPolicyLockoutSafetyCheck",
    "CallerArn",
    "CertificateUri",
    "ClientAddress",
    "ClientID",
    "ClientIDList",
    "ClientRequestToken",
    "Compact",
    "ComparisonOperator",
    "Constraints",
    "CreateDate",
    "CreateKey",
    "CreationDate",
    "Credentials",
    "CredentialsSecret",
    "CrossAccountPrimaryARN",
    "CrossAccountReplicaARN",
    "CustomerMasterKeySpec",
    "Database",
    "DatapointsToAlarm",
    "DefaultVersionId",
    "DeletionDate",
    "Description",
    "DestinationEncryptionAlgorithm",
    "DestinationEncryptionContext",
    "DestinationKeyId",
    "Dimensions",
    "DryRun",
    "Duration",
    "DurationSeconds",
    "Enabled",
    "EncryptionAlgorithm",
    "EncryptionAlgorithms",
    "EncryptionContext",
    "EncryptionContextEquals",
    "EncryptionContextSubset",
    "EntityFilter",
    "EndTime",
    "EndpointUrl",
    "Epoch",
    "ErrorCode",
    "EvaluationPeriods",
    "EventCategory",
    "EverySeconds",
    "ExcludeLowercase",
    "ExcludeNumbers",
    "ExcludePunctuation",
    "ExcludeUppercase",
    "Expiration",
    "ExtendedStatistic",
    "ExternalId",
    "Filters",
    "ForceDeleteWithoutRecovery",
    "ForceOverwriteReplicaSecret",
    "Full",
    "GrantId",
    "GranteePrincipal",
    "GranteeServicePrincipal",
    "Group",
    "GroupBy",
    "GroupId",
    "GroupName",
    "Id",
    "IncludeDeprecated",
    "IncludeKeyMaterial",
    "IncludePlannedDeletion",
    "IncludeSpace",
    "InsufficientDataActions",
    "IsAttachable",
    "IsDefaultVersion",
    "KeepSeconds",
    "Key",
    "KeyId",
    "KeyManager",
    "KeyMetadata",
    "KeySpec",
    "KeyState",
    "KeyUsage",
    "Keyfile",
    "Kind",
    "KmsKeyId",
    "Leader",
    "Level",
    "Limit",
    "LookupAttributes",
    "MasterSecrets",
    "MaxItems",
    "MaxResults",
    "MaxSessionDuration",
    "MessageId",
    "MetricName",
    "Month",
    "MoveToVersionId",
    "MultiRegion",
    "Name",
    "Namespace",
    "NewGroupName",
    "NewName",
    "NewPath",
    "NewUserName",
    "NumberOfBytes",
    "OKActions",
    "OnlyAttached",
    "OpenIDConnectProviderArn",
    "Operations",
    "Origin",
    "Pairs",
    "PasswordLength",
    "PasswordResetRequired",
    "Path",
    "PathPrefix",
    "PeerAddress",
    "PendingWindowInDays",
    "Period",
    "PermissionsBoundary",
    "PermissionsBoundaryArn",
    "PermissionsBoundaryType",
    "PermissionsBoundaryUsageCount",
    "Pkcs11",
    "Place",
    "Policy",
    "PolicyArn",
    "PolicyArns",
    "PolicyDocument",
    "PolicyId",
    "PolicyName",
    "PolicySourceArn",
    "PolicyUsageFilter",
    "PolicyVersion",
    "PrincipalArn",
    "Protocol",
    "ProviderId",
    "Providers",
    "RecoveryWindowInDays",
    "Region",
    "RemoveFromVersionId",
    "RemoveProvider",
    "RemoveReplicaRegions",
    "ReplicaRestriction",
    "ReplicationRoleARN",
    "RequireEachIncludedType",
    "Resource",
    "ResourceARN",
    "ResourceArn",
    "ResourceArns",
    "ResourceOwners",
    "ResourcePolicy",
    "RetiringPrincipal",
    "RetiringServicePrincipal",
    "Revision",
    "Role",
    "RoleArn",
    "RoleId",
    "RoleName",
    "RoleSessionName",
    "Rotate",
    "RotateBarrier",
    "RotateImmediately",
    "RotateRoot",
    "RotationLambdaARN",
    "RotationPeriodInDays",
    "RotationRules",
    "Rotator",
    "Schedule",
    "ScheduleExpression",
    "Scope",
    "SecretId",
    "SecretIdList",
    "SerialNumber",
    "SetAsDefault",
    "Shares",
    "SortBy",
    "SortOrder",
    "SourceArn",
    "SourceEncryptionAlgorithm",
    "SourceEncryptionContext",
    "SourceIdentity",
    "SourceKeyId",
    "Stages",
    "StartTime",
    "StateReason",
    "StateValue",
    "Statistic",
    "Status",
    "SubscriptionArn",
    "TagKey",
    "TagKeys",
    "TagValue",
    "Tags",
    "TargetArn",
    "TargetKeyId",
    "Threshold",
    "ThumbprintList",
    "TimeoutMs",
    "TlsMode",
    "TopicArn",
    "TrailName",
    "TransitiveTagKeys",
    "TreatMissingData",
    "Trusted",
    "UpdateDate",
    "Url",
    "User",
    "UserId",
    "UserName",
    "Value",
    "Values",
    "VersionId",
    "VersionStage",
    "VersionStages",
    "VirtualMFADevice",
    "VirtualMFADeviceName",
    "Voters",
    "WindowInDays",
    "endTime",
    "filterName",
    "filterPattern",
    "logGroupIdentifier",
    "logGroupName",
    "metricName",
    "metricNamespace",
    "metricTransformations",
    "metricValue",
    "resourceArn",
    "startTime",
    "trailNameList",
];
/// Members without `optional` that are present when they are empty: AWS lets them be empty, and requires them.
const PRESENT_WHEN_EMPTY: &[&str] = &[
    "conclave.secrets.v1.Tag.value",
    "conclave.secrets.v1.ExternalSecretRotationMetadataItem.key",
    "conclave.secrets.v1.ExternalSecretRotationMetadataItem.value",
    "conclave.keys.v1.Tag.tag_key",
    "conclave.keys.v1.Tag.tag_value",
    "conclave.identity.v1.Tag.key",
    "conclave.identity.v1.Tag.value",
    "conclave.monitoring.v1.Tag.value",
    "conclave.topics.v1.Tag.value",
    "conclave.identity.v1.ContextEntry.context_key_name",
    "conclave.identity.v1.ContextEntry.context_key_type",
    "conclave.identity.v1.UpdateOidcProviderThumbprintRequest.thumbprint_list",
];
/// Members with `optional` that are absent when they are empty too: loops over pages begin with an empty token, and a
/// version to read that is not chosen is often an empty text.
const ABSENT_WHEN_EMPTY: &[&str] = &["marker", "next_token", "version_id", "version_stage"];
/// Lists of texts whose entries AWS puts into a structure with one member.
const WITHIN: &[(&str, &str)] = &[("policy_arns", "arn")];

fn main() -> Result<(), Box<dyn Error>> {
    let here = std::env::var("CARGO_MANIFEST_DIR")?;
    let here = Path::new(&here);
    let proto = here.join("../../proto");
    let mut compiler = Compiler::new([proto.as_path(), here])?;
    println!("cargo:rerun-if-changed={}", here.join(ONLY_AWS).display());
    compiler.open_file(ONLY_AWS)?;
    for (_, file) in MODULES {
        println!("cargo:rerun-if-changed={}", proto.join(file).display());
        compiler.open_file(file)?;
    }
    let mut generator = Generator::new(compiler.descriptor_pool());
    generator.inputs()?;
    generator.operations()?;
    generator.streams()?;
    generator.messages()?;
    generator.recorded()?;
    std::fs::write(Path::new(&std::env::var("OUT_DIR")?).join("api.rs"), generator.out)?;
    Ok(())
}

struct Generator {
    pool: DescriptorPool,
    /// Comments by file and place.
    comments: BTreeMap<(String, Vec<i32>), String>,
    /// Structures in inputs that are written, with their modules and members.
    structures: BTreeMap<String, (&'static str, Vec<Member>)>,
    out: String,
}

/// A member of an input: its type, and the variant of `Slot` that gives access to it.
#[derive(Clone, PartialEq)]
struct Member {
    type_name: String,
    slot: &'static str,
}

impl Generator {
    fn new(pool: DescriptorPool) -> Self {
        let comments = pool.files().flat_map(|file| comments(&file)).collect();
        Self { pool, comments, structures: BTreeMap::new(), out: String::new() }
    }

    /// The operations, with their modules.
    fn methods(&self) -> Vec<(MethodDescriptor, &'static str)> {
        // A stream is no operation: it has an answer without an end.
        self.all_methods().into_iter().filter(|(method, _)| !method.is_server_streaming()).collect()
    }

    fn all_methods(&self) -> Vec<(MethodDescriptor, &'static str)> {
        let of_file = |(module, file): &(&'static str, &str)| {
            let services = self.pool.get_file_by_name(file).into_iter();
            let services = services.flat_map(|file| file.services().collect::<Vec<_>>());
            let methods = services.flat_map(|service| service.methods().collect::<Vec<_>>());
            methods.map(|method| (method, *module)).collect::<Vec<_>>()
        };
        MODULES.iter().flat_map(of_file).collect()
    }

    /// Writes the inputs, a module for each file.
    fn inputs(&mut self) -> Result<(), Box<dyn Error>> {
        let places: BTreeMap<String, usize> =
            self.sorted().into_iter().enumerate().map(|(at, key)| (key.2, at)).collect();
        for &(module, file) in MODULES {
            writeln!(self.out, "/// Inputs that `{file}` declares.")?;
            self.out.push_str(
                "#[allow(unused, unused_qualifications, clippy::all, rustdoc::all, reason = \"generated\")]\n",
            );
            writeln!(
                self.out,
                "pub mod {module} {{\nuse std::collections::BTreeMap;\nuse types::Plaintext;\nuse crate::*;\n"
            )?;
            for (method, _) in self.methods().into_iter().filter(|(_, of)| *of == module) {
                let (name, place) = (operation_name(&method), places[&path(&method)]);
                let type_name = format!("{name}Input");
                let members = self.members(module, &method.input())?;
                self.input(&type_name, &format!("{name} as it came."), &method.input(), &members)?;
                writeln!(self.out, "impl RequestInput for {type_name} {{ const OPERATION: usize = {place}; }}\n")?;
            }
            self.out.push_str("}\n\n");
        }
        Ok(())
    }

    /// Writes an input.
    fn input(
        &mut self,
        type_name: &str,
        doc: &str,
        message: &MessageDescriptor,
        members: &[Member],
    ) -> std::fmt::Result {
        let fields = self.fields(message);
        let is_printed = |field: &FieldDescriptor| {
            !UNPRINTED.contains(&field.name()) && !wrapped(field).unwrap_or(field.clone()).is_map()
        };
        let all_printed = fields.iter().all(is_printed);
        let derived = if all_printed { "Debug, Default" } else { "Default" };
        writeln!(self.out, "/// {doc}\n#[derive({derived})]\npub struct {type_name} {{")?;
        for (field, member) in fields.iter().zip(members) {
            self.out.push_str(&self.doc(field));
            writeln!(self.out, "pub {}: Option<{}>,", field.name(), member.type_name)?;
        }
        writeln!(
            self.out,
            "}}\n\nimpl Input for {type_name} {{\nfn slot(&mut self, place: usize) -> Option<Slot<'_>> {{"
        )?;
        self.out.push_str("Some(match place {\n");
        for (place, (field, member)) in fields.iter().zip(members).enumerate() {
            writeln!(self.out, "{place} => Slot::{}(&mut self.{}),", member.slot, field.name())?;
        }
        self.out.push_str("_ => return None,\n})\n}\n}\n\n");
        if !all_printed {
            writeln!(
                self.out,
                "impl std::fmt::Debug for {type_name} {{\nfn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {{"
            )?;
            write!(self.out, "f.debug_struct({type_name:?})")?;
            for field in fields.iter().filter(|field| is_printed(field)) {
                write!(self.out, ".field({0:?}, &self.{0})", field.name())?;
            }
            self.out.push_str(".finish_non_exhaustive()\n}\n}\n\n");
        }
        Ok(())
    }

    /// The members of an input. Structures that they hold are written first.
    fn members(&mut self, module: &'static str, message: &MessageDescriptor) -> Result<Vec<Member>, Box<dyn Error>> {
        self.fields(message).iter().map(|field| self.member(module, field)).collect()
    }

    /// Writes the input that a structure in requests is, and tells its module. Structures of one name are one type.
    fn structure(&mut self, module: &'static str, message: &MessageDescriptor) -> Result<&'static str, Box<dyn Error>> {
        let type_name = format!("{}Input", message.name());
        let members = self.members(module, message)?;
        if let Some((module, known)) = self.structures.get(&type_name) {
            let is_same = *known == members;
            return if is_same { Ok(*module) } else { Err(format!("two structures are called {type_name}").into()) };
        }
        let doc = self.comment(message.parent_file().name(), message.path()).replace('\n', " ");
        let doc = if doc.is_empty() { format!("{} as it came.", message.name()) } else { doc };
        if !holds_secret(message) {
            self.out.push_str("#[derive(Clone)]\n");
        }
        self.input(&type_name, &doc, message, &members)?;
        self.structures.insert(type_name, (module, members));
        Ok(module)
    }

    /// The member of an input that a field is.
    fn member(&mut self, module: &'static str, field: &FieldDescriptor) -> Result<Member, Box<dyn Error>> {
        let inner = wrapped(field).unwrap_or_else(|| field.clone());
        let member = |type_name: &str, slot| Ok(Member { type_name: type_name.to_owned(), slot });
        match inner.kind() {
            Kind::Message(message) if is_timestamp(&message) => member("types::Timestamp", "Moment"),
            Kind::Message(_) if inner.is_map() => member("BTreeMap<String, String>", "Map"),
            Kind::Message(message) => {
                let type_name = format!("super::{}::{}Input", self.structure(module, &message)?, message.name());
                match inner.is_list() {
                    true => member(&format!("Vec<{type_name}>"), "Many"),
                    false => member(&type_name, "One"),
                }
            }
            Kind::String if inner.is_list() => member("Vec<String>", "Texts"),
            Kind::String | Kind::Bytes if SECRET.contains(&inner.name()) => member("Plaintext", "Secret"),
            Kind::String => member("String", "Text"),
            Kind::Enum(_) if !inner.is_list() => member("String", "Text"),
            Kind::Bytes => member("Vec<u8>", "Blob"),
            Kind::Bool => member("bool", "Flag"),
            Kind::Double if inner.is_list() => member("Vec<f64>", "Numbers"),
            Kind::Double => member("f64", "Number"),
            Kind::Int32 | Kind::Int64 | Kind::Uint32 | Kind::Uint64 => member("i64", "Whole"),
            _ => Err(format!("{}: no request has a member of this type yet", field.full_name()).into()),
        }
    }

    /// The fields of a message, and those that only AWS has.
    fn fields(&self, message: &MessageDescriptor) -> Vec<FieldDescriptor> {
        let more = self.pool.get_message_by_name(&format!("only_aws.{}", message.name()));
        let more = more.filter(|more| more != message);
        message.fields().chain(more.iter().flat_map(MessageDescriptor::fields)).collect()
    }

    /// The operations in their order: by service of AWS, name and path.
    fn sorted(&self) -> BTreeSet<(Option<&'static str>, String, String)> {
        let key = |(method, _): (MethodDescriptor, _)| (aws_service(&method), operation_name(&method), path(&method));
        self.methods().into_iter().map(key).collect()
    }

    /// Writes the table of operations, and their places by path.
    fn operations(&mut self) -> Result<(), Box<dyn Error>> {
        let sorted = self.sorted();
        let methods = self.methods().into_iter().map(|(method, _)| (path(&method), method));
        let methods: BTreeMap<String, MethodDescriptor> = methods.collect();
        writeln!(
            self.out,
            "/// All operations, by service of AWS and name.\npub const OPERATIONS: &[Operation] = &TABLE;\n\nstatic TABLE: [Operation; {}] = [",
            sorted.len()
        )?;
        for (place, (aws_service, name, path)) in sorted.iter().enumerate() {
            let method = &methods[path];
            let (request, response) = (table(&method.input()), table(&method.output()));
            write!(
                self.out,
                "Operation {{ name: {name:?}, aws_service: {aws_service:?}, path: {path:?}, place: {place}, "
            )?;
            writeln!(self.out, "request: &messages::{request}, response: &messages::{response}, absent: None }},")?;
        }
        let mut by_path: Vec<usize> = (0..sorted.len()).collect();
        let paths: Vec<&String> = sorted.iter().map(|(_, _, path)| path).collect();
        by_path.sort_by_key(|place| paths[*place]);
        writeln!(
            self.out,
            "];\n\n/// Places of the operations, in the order of their paths.\nstatic BY_PATH: [usize; {}] = {by_path:?};\n",
            sorted.len()
        )?;
        Ok(())
    }

    /// Writes the table of methods that answer with a stream.
    fn streams(&mut self) -> std::fmt::Result {
        let methods = self.all_methods().into_iter().filter(|(method, _)| method.is_server_streaming());
        let rows = methods.map(|(method, _)| {
            let (request, response) = (table(&method.input()), table(&method.output()));
            format!(
                "Stream {{ path: {:?}, request: &messages::{request}, response: &messages::{response} }},\n",
                path(&method)
            )
        });
        let rows: Vec<String> = rows.collect();
        let text = "/// Methods that answer with a stream.\npub static STREAMS";
        writeln!(self.out, "{text}: [Stream; {}] = [\n{}];\n", rows.len(), rows.concat())
    }

    /// Writes the tables of all messages that methods have.
    fn messages(&mut self) -> Result<(), Box<dyn Error>> {
        let mut open: Vec<MessageDescriptor> =
            self.all_methods().iter().flat_map(|(method, _)| [method.input(), method.output()]).collect();
        let mut tables = BTreeMap::new();
        while let Some(message) = open.pop() {
            if let Entry::Vacant(place) = tables.entry(table(&message)) {
                let fields = self.fields(&message);
                open.extend(fields.iter().filter_map(inner_message));
                place.insert((message, fields));
            }
        }
        self.out.push_str("mod messages {\nuse crate::table::{Field, Kind, Message, Presence};\n\n");
        for (name, (message, fields)) in tables {
            writeln!(
                self.out,
                "pub(crate) static {name}: Message = Message {{ name: {:?}, fields: &[",
                message.full_name()
            )?;
            for field in fields {
                self.out.push_str(&row(&field));
            }
            self.out.push_str("] };\n");
        }
        self.out.push_str("}\n");
        Ok(())
    }

    /// Writes the names of the members that records may show.
    fn recorded(&mut self) -> Result<(), Box<dyn Error>> {
        let hidden: Vec<String> = SECRET.iter().chain(UNPRINTED).map(|name| in_aws_words(name)).collect();
        if let Some(name) = RECORDED.iter().find(|name| hidden.iter().any(|hidden| hidden == *name)) {
            return Err(format!("{name} may not stand in records").into());
        }
        let mut sorted: Vec<(&str, String)> = RECORDED.iter().map(|name| (*name, with_small_letter(name))).collect();
        sorted.sort_unstable();
        writeln!(
            self.out,
            "/// Members that records may show, and their names there.\nstatic RECORDED: [(&str, &str); {}] = {sorted:?};\n",
            sorted.len()
        )?;
        Ok(())
    }

    fn comment(&self, file: &str, path: &[i32]) -> String {
        self.comments.get(&(file.to_owned(), path.to_vec())).cloned().unwrap_or_default()
    }

    /// The comment of a field as documentation, or else the name of the member.
    fn doc(&self, field: &FieldDescriptor) -> String {
        let comment = self.comment(field.parent_message().parent_file().name(), field.path());
        let comment = if comment.is_empty() { format!("`{}`.", aws_name(field)) } else { comment };
        comment.lines().map(|line| format!("/// {line}\n")).collect()
    }
}

/// The comments in a file, by the places of what they stand in front of.
fn comments(file: &FileDescriptor) -> Vec<((String, Vec<i32>), String)> {
    let info = file.file_descriptor_proto().source_code_info.iter();
    let commented = info.flat_map(|info| &info.location).filter_map(|location| {
        let lines = location.leading_comments.as_deref()?.lines().map(str::trim).collect::<Vec<_>>();
        Some(((file.name().to_owned(), location.path.clone()), lines.join("\n").trim().to_owned()))
    });
    commented.collect()
}

/// Tells whether a structure has a secret, or holds one that has.
fn holds_secret(message: &MessageDescriptor) -> bool {
    let is_secret = |field: FieldDescriptor| {
        SECRET.contains(&field.name()) || inner_message(&field).is_some_and(|inner| holds_secret(&inner))
    };
    message.fields().any(is_secret)
}

/// The names of an enumeration by their numbers, in lower case and without their common prefix. That of 0 is empty: it
/// stands for an absent value.
fn names(declared: &EnumDescriptor) -> Vec<String> {
    let values: Vec<_> = declared.values().collect();
    let numbers = values.iter().map(|value| usize::try_from(value.number()).ok());
    assert!(numbers.eq((0..values.len()).map(Some)), "{}: numbers are missing", declared.full_name());
    let prefix = values[0].name().trim_end_matches("UNSPECIFIED");
    values
        .iter()
        .map(|value| value.name().trim_start_matches(prefix).replace("UNSPECIFIED", "").to_lowercase())
        .collect()
}

/// A row of a message's table.
fn row(field: &FieldDescriptor) -> String {
    let is_only_aws = field.parent_message().package_name() == "only_aws";
    let number = if is_only_aws { 0 } else { field.number() };
    let message = inner_message(field).map(|message| format!("&{}", table(&message)));
    let message = message.map_or_else(|| "None".to_owned(), |message| format!("Some({message})"));
    let enumeration;
    let kind = match field.kind() {
        Kind::Enum(declared) => {
            enumeration = format!("Enumeration(&{:?})", names(&declared));
            enumeration.as_str()
        }
        Kind::String => "Text",
        Kind::Bytes => "Blob",
        Kind::Bool => "Flag",
        Kind::Int32 => "Whole32",
        Kind::Double => "Number",
        Kind::Message(message) if is_timestamp(&message) => "Moment",
        Kind::Message(_) => "Message",
        _ => "Whole",
    };
    let presence = match field.kind() {
        _ if ABSENT_WHEN_EMPTY.contains(&field.name()) => "WhenFilled",
        _ if field.supports_presence() => "Explicit",
        _ if PRESENT_WHEN_EMPTY.contains(&field.full_name()) || field.is_map() => "Always",
        Kind::Bool => "Always",
        _ => "WhenFilled",
    };
    let within = WITHIN.iter().find(|(name, _)| *name == field.name()).map(|(_, member)| *member);
    let recorded = RECORDED.iter().find(|name| **name == aws_name(field)).map(|name| with_small_letter(name));
    format!(
        "Field {{ number: {number}, name: {:?}, kind: Kind::{kind}, is_list: {}, presence: Presence::{presence}, message: {message}, \
         within: {within:?}, recorded: {recorded:?} }},\n",
        aws_name(field),
        field.is_list() || field.is_map(),
    )
}

/// The list in a message that holds nothing else, so that a list can be present and empty.
fn wrapped(field: &FieldDescriptor) -> Option<FieldDescriptor> {
    let message =
        inner_message(field).filter(|message| !field.is_list() && !field.is_map() && message.fields().len() == 1)?;
    message.fields().next().filter(|only| only.is_list() || only.is_map())
}

fn inner_message(field: &FieldDescriptor) -> Option<MessageDescriptor> {
    field.kind().as_message().filter(|message| !is_timestamp(message)).cloned()
}

fn is_timestamp(message: &MessageDescriptor) -> bool {
    message.full_name() == "google.protobuf.Timestamp"
}

/// The name of a message's table.
fn table(message: &MessageDescriptor) -> String {
    message.full_name().replace('.', "_").to_uppercase()
}

fn path(method: &MethodDescriptor) -> String {
    format!("/{}/{}", method.parent_service().full_name(), method.name())
}

fn aws_service(method: &MethodDescriptor) -> Option<&'static str> {
    let service = method.parent_service();
    let (_, aws) = AWS_SERVICES.iter().find(|(ours, _)| *ours == service.full_name())?;
    (!NOT_OF_AWS.contains(&operation_name(method).as_str())).then_some(aws)
}

fn operation_name(method: &MethodDescriptor) -> String {
    spelled(method.name().to_owned())
}

/// The name of a member in AWS's API.
fn aws_name(field: &FieldDescriptor) -> String {
    let name = in_aws_words(field.name());
    match field.parent_message().package_name() {
        CLOUDWATCH if name == "ResourceArn" => "ResourceARN".to_owned(),
        LOGS => with_small_letter(&name),
        _ => name,
    }
}

fn in_aws_words(name: &str) -> String {
    let capital = |word: &str| word[..1].to_uppercase() + &word[1..];
    spelled(name.split('_').map(capital).collect())
}

/// The name of a member in the records of CloudTrail.
fn with_small_letter(name: &str) -> String {
    name[..1].to_lowercase() + &name[1..]
}

fn spelled(name: String) -> String {
    SPELLINGS.iter().fold(name, |name, (ours, aws)| name.replace(ours, aws))
}
