//! Authorization targets and condition keys of STS requests.

use super::validate::{AccessKeyInfoRequest, AssumeRoleRequest, CallerIdentityRequest, SessionTokenRequest};
use crate::pipeline::RequestContext;
use crate::pipeline::authorize::object::Object;
use crate::pipeline::authorize::sessions::RoleObject;
use crate::pipeline::authorize::{Conditions, Target};
use crate::pipeline::macros::no_resource;

no_resource!(CallerIdentityRequest, AccessKeyInfoRequest, SessionTokenRequest);

impl Target for AssumeRoleRequest {
    fn resource(&self) -> Option<&str> {
        Some(&self.role_arn)
    }

    fn object<'v>(&'v self, ctx: &'v RequestContext<'_>) -> Object<'v> {
        Object::Role(RoleObject::of(&self.role_arn, ctx))
    }

    fn conditions<'v>(&'v self, keys: &mut Conditions<'_, 'v>, ctx: &'v RequestContext<'_>) {
        keys.set("sts:RoleSessionName", self.session.as_str());
        keys.set_some("sts:ExternalId", self.external_id.as_deref());
        let known = ctx.session.as_ref().and_then(|session| session.source_identity.as_deref());
        keys.set_some("sts:SourceIdentity", self.source_identity.as_deref().or(known));
        keys.request_tags(&self.tags);
        keys.set_many("sts:TransitiveTagKeys", self.transitive.iter().map(|key| &**key));
        if self.code.is_some() {
            // The code is verified later, after authorization has shown that the request would be allowed with a valid
            // code.
            keys.flag("aws:MultiFactorAuthPresent", true);
            keys.set("aws:MultiFactorAuthAge", "0");
        }
    }
}
