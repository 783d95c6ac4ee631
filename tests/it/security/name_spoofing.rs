//! A request acts on the same resource that it was authorized for, on either API and no matter how it spells the name:
//! in another case or Unicode form, or with `..`, `//`, `%2e`, NUL or spaces.
//!
//! A user is allowed everything except access to one secret, one key, one user and one policy. If a spelling resolves
//! to one of these resources when root uses it, the user must be denied when using the same spelling. If authorization
//! resolved the name differently, the request would bypass the Deny.

use client::identity::{
    AttachUserPolicyRequest, BindCertificateRequest, CreateAccessKeyRequest, CreatePolicyRequest, CreateUserRequest,
    PutUserPolicyRequest,
};
use proto::identity::v1 as identity;
use proto::identity::v1::identity_client::IdentityClient;
use proto::keys::v1::DescribeKeyRequest;
use proto::keys::v1::keys_client::KeysClient;
use proto::secrets::v1::secrets_client::SecretsClient;
use regex::Regex;
use serde_json::{Value, json};
use testkit::{Cluster, SignedClient, requests};
use tonic::transport::Channel;
use tonic::{Response, Status};
use uuid::Uuid;

const CERTIFICATE: &str = "spiffe://corp/ann";
/// Similar names that the cluster treats as distinct from `app/a`.
const NEIGHBOURS: [&str; 6] = ["app/A", "APP/a", "app//a", "app/a.", "app/./a", "app/x/../a"];

/// The ARN of the affected resource, or the error code.
type Resolution = Result<String, String>;

/// One principal, with a client for each API.
struct Caller {
    aws: SignedClient,
    grpc: Channel,
}

/// The kind of resource that a request names.
#[derive(Clone, Copy, Debug)]
enum Kind {
    Secret,
    Key,
    User,
    Policy,
}

impl Caller {
    async fn by_aws(&self, kind: Kind, name: &str) -> Resolution {
        let (response, arn) = match kind {
            Kind::Secret => (self.aws.call("GetSecretValue", &json!({ "SecretId": name })).await, "/ARN"),
            Kind::Key => (self.aws.kms().call("DescribeKey", &json!({ "KeyId": name })).await, "/KeyMetadata/Arn"),
            Kind::User => return in_xml(&self.aws.iam("GetUser", &[("UserName", name)]).await.unwrap().body),
            Kind::Policy => return in_xml(&self.aws.iam("GetPolicy", &[("PolicyArn", name)]).await.unwrap().body),
        };
        let response = response.unwrap();
        match response.status.is_success() {
            true => Ok(text(&response.json().unwrap(), arn)),
            false => Err(response.error_code()),
        }
    }

    async fn by_grpc(&self, kind: Kind, name: &str) -> Resolution {
        let channel = self.grpc.clone();
        let name = name.to_owned();
        match kind {
            Kind::Secret => {
                let request = requests::secret_value(&name, None);
                resolution(SecretsClient::new(channel).get_secret_value(request).await, |response| response.arn.clone())
            }
            Kind::Key => {
                let request = DescribeKeyRequest { key_id: name, ..Default::default() };
                let response = KeysClient::new(channel).describe_key(request).await;
                resolution(response, |response| response.key_metadata.unwrap().arn)
            }
            Kind::User => {
                let request = identity::GetUserRequest { user_name: Some(name) };
                resolution(IdentityClient::new(channel).get_user(request).await, |response| response.user.unwrap().arn)
            }
            Kind::Policy => {
                let request = identity::GetPolicyRequest { policy_arn: name };
                resolution(IdentityClient::new(channel).get_policy(request).await, |response| {
                    response.policy.unwrap().arn
                })
            }
        }
    }
}

fn resolution<M>(response: Result<Response<M>, Status>, arn: impl FnOnce(M) -> String) -> Resolution {
    match response {
        Ok(response) => Ok(arn(response.into_inner())),
        Err(status) => {
            Err(proto::from_wire_error(&status).unwrap_or_else(|| panic!("not a Conclave error: {status:?}")).reason)
        }
    }
}

fn text(json: &Value, path: &str) -> String {
    json.pointer(path).and_then(Value::as_str).unwrap_or_else(|| panic!("no {path} in {json}")).to_owned()
}

fn in_xml(body: &str) -> Resolution {
    let element = |name: &str| {
        let found = Regex::new(&format!("<{name}>([^<]*)</{name}>")).unwrap().captures(body)?;
        Some(found[1].to_owned())
    };
    element("Arn").ok_or_else(|| element("Code").unwrap_or_else(|| panic!("neither a result nor an error: {body}")))
}

/// Returns spellings that some systems treat as equivalent to `name`.
fn spellings(name: &str) -> Vec<String> {
    let (dir, last) = name.rsplit_once('/').map_or((String::new(), name), |(dir, last)| (format!("{dir}/"), last));
    let escaped: String = name.bytes().map(|byte| format!("%{byte:02x}")).collect();
    let first = &last[..1];
    vec![
        name.to_owned(),
        name.to_uppercase(),
        name.to_lowercase(),
        format!("{dir}{}", last.to_uppercase()),
        format!("{dir}{}", last.to_lowercase()),
        format!("{dir}/{last}"),
        format!("/{name}"),
        format!("{name}/"),
        format!("{dir}./{last}"),
        format!("{dir}x/../{last}"),
        format!("{dir}%2e/{last}"),
        name.replace('/', "%2f"),
        name.replace('/', "\\"),
        escaped,
        format!("{name}\0"),
        format!("{name}\0x"),
        format!("{name} "),
        format!(" {name}"),
        format!("{name}\n"),
        format!("{name}\u{a0}"),
        format!("{name}\u{200b}"),
        format!("{name}."),
        format!("{name}\u{301}"),
        // A full-width character.
        format!("{dir}{}{}", char::from_u32(0xfee0 + u32::from(first.as_bytes()[0])).unwrap(), &last[1..]),
        format!("{name}?"),
        format!("{name}*"),
        "*".to_owned(),
    ]
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn name_variants_cannot_bypass_deny() {
    let cluster = Cluster::start(1).unwrap();
    let node = cluster.ids().unwrap()[0];
    let root = Caller { aws: cluster.signed(node).unwrap(), grpc: cluster.channel(node).unwrap() };
    let mut secrets = SecretsClient::new(root.grpc.clone());
    let mut created = Vec::new();
    for name in ["app/a"].iter().chain(&NEIGHBOURS) {
        let request = requests::create_secret(name, &Uuid::new_v4().to_string(), name);
        created.push(secrets.create_secret(request).await.unwrap().into_inner().arn);
    }
    let kms = root.aws.kms();
    let key = kms.call("CreateKey", &json!({})).await.unwrap().json().unwrap();
    let key_id = text(&key, "/KeyMetadata/KeyId");
    let key = text(&key, "/KeyMetadata/Arn");
    let alias = json!({ "AliasName": "alias/team/app", "TargetKeyId": key_id });
    assert!(kms.call("CreateAlias", &alias).await.unwrap().status.is_success());

    let iam = cluster.client().unwrap().identity();
    let user = |name: &str| CreateUserRequest { user_name: name.to_owned(), ..Default::default() };
    let carl = iam.create_user(user("carl")).await.unwrap().user.unwrap().arn;
    iam.create_user(user("ann")).await.unwrap();
    let guard = CreatePolicyRequest {
        policy_name: "Guard".to_owned(),
        policy_document: r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}"#
            .to_owned(),
        ..Default::default()
    };
    let guard = iam.create_policy(guard).await.unwrap().policy.unwrap().arn;
    let user_name = "ann".to_owned();
    let attach = AttachUserPolicyRequest { user_name: user_name.clone(), policy_arn: guard.clone() };
    iam.attach_user_policy(attach).await.unwrap();
    let denied = json!([&created[0], &key, &carl, &guard]);
    let statement = json!({ "Effect": "Deny", "Action": "*", "Resource": denied });
    let policy_document = json!({ "Version": "2012-10-17", "Statement": statement }).to_string();
    let put = PutUserPolicyRequest { user_name: user_name.clone(), policy_name: "not".to_owned(), policy_document };
    iam.put_user_policy(put).await.unwrap();
    let bind = BindCertificateRequest {
        certificate_uri: CERTIFICATE.to_owned(),
        user_name: Some(user_name.clone()),
        ..Default::default()
    };
    iam.bind_certificate(bind).await.unwrap();
    let own = iam.create_access_key(CreateAccessKeyRequest { user_name: Some(user_name) }).await.unwrap();
    let ann = Caller {
        aws: root.aws.with_key(&own.access_key.as_ref().unwrap().access_key_id, &own.secret_access_key),
        grpc: cluster.channel_as(node, CERTIFICATE).unwrap(),
    };

    let alias_arn = key.replace(&format!("key/{key_id}"), "alias/team/app");
    let guarded: [(Kind, &str, &String); 8] = [
        (Kind::Secret, "app/a", &created[0]),
        (Kind::Secret, &created[0], &created[0]),
        (Kind::Key, &key_id, &key),
        (Kind::Key, &key, &key),
        (Kind::Key, "alias/team/app", &key),
        (Kind::Key, &alias_arn, &key),
        (Kind::User, "carl", &carl),
        (Kind::Policy, &guard, &guard),
    ];
    let mut rejected = 0;
    let mut elsewhere = 0;
    for (kind, name, arn) in guarded {
        let mut reached = 0;
        for spelled in spellings(name) {
            let ways = [
                ("aws", root.by_aws(kind, &spelled).await, ann.by_aws(kind, &spelled).await),
                ("grpc", root.by_grpc(kind, &spelled).await, ann.by_grpc(kind, &spelled).await),
            ];
            for (frontend, acted, of_ann) in ways {
                let shown = format!("{kind:?} {spelled:?} by {frontend}: root {acted:?}, ann {of_ann:?}");
                if acted.as_ref() == Ok(arn) {
                    let code = of_ann.unwrap_err();
                    assert!(["AccessDeniedException", "AccessDenied"].contains(&code.as_str()), "{shown}");
                    reached += 1;
                } else {
                    // A name that resolves to another secret for root resolves to that same secret for the user.
                    assert!(of_ann == acted || of_ann.is_err(), "{shown}");
                    elsewhere += usize::from(of_ann.is_ok());
                }
            }
        }
        assert!(reached >= 2, "{kind:?} {name} is not even found by its name");
        rejected += reached;
    }
    println!("{rejected} spellings resolved to the denied resource, {elsewhere} to another one");
    assert!(elsewhere >= NEIGHBOURS.len(), "the neighbours were not found: {elsewhere}");
}
