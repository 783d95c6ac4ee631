"""boto3: makes, changes, lists and deletes every kind of identity. It prints `done` if all was as on AWS."""

import json

import boto3
from botocore.config import Config

iam = boto3.client('iam')
READ = {
    'Version': '2012-10-17',
    'Statement': [{'Effect': 'Allow', 'Action': 'secretsmanager:GetSecretValue', 'Resource': '*'}],
}
TRUST = {
    'Version': '2012-10-17',
    'Statement': [{'Effect': 'Allow', 'Principal': {'AWS': '*'}, 'Action': 'sts:AssumeRole'}],
}


def refused(code, call, **arguments):
    try:
        call(**arguments)
    except iam.exceptions.ClientError as error:
        assert error.response['Error']['Code'] == code, error
        return error.response
    raise AssertionError(f'{code} did not come')


# Users, and pages of them.
for number in range(5):
    iam.create_user(UserName=f'user-{number}', Path='/pages/')
pages = list(iam.get_paginator('list_users').paginate(PathPrefix='/pages/', PaginationConfig={'PageSize': 2}))
assert [len(page['Users']) for page in pages] == [2, 2, 1], pages
assert [user['UserName'] for page in pages for user in page['Users']] == [f'user-{n}' for n in range(5)]
refused('ValidationError', iam.list_users, Marker='forged')
iam.update_user(UserName='user-4', NewUserName='renamed', NewPath='/')
assert iam.get_user(UserName='renamed')['User']['Path'] == '/'
response = refused('NoSuchEntity', iam.get_user, UserName='user-4')
assert response['ResponseMetadata']['HTTPStatusCode'] == 404
assert response['Error']['Type'] == 'Sender'
refused('EntityAlreadyExists', iam.create_user, UserName='RENAMED')
refused('ValidationError', iam.create_user, UserName='<!ENTITY x "y">&x;')
refused('ValidationError', iam.create_user, UserName='a b')

# Tags.
iam.tag_user(UserName='renamed', Tags=[{'Key': 'a', 'Value': '1'}, {'Key': 'b', 'Value': ''}])
iam.untag_user(UserName='renamed', TagKeys=['a'])
assert iam.list_user_tags(UserName='renamed')['Tags'] == [{'Key': 'b', 'Value': ''}]
refused('InvalidInput', iam.tag_user, UserName='renamed', Tags=[{'Key': 'c', 'Value': ''}, {'Key': 'C', 'Value': ''}])

# Access keys.
key = iam.create_access_key(UserName='renamed')['AccessKey']
assert key['Status'] == 'Active' and len(key['SecretAccessKey']) == 40
iam.create_access_key(UserName='renamed')
assert refused('LimitExceeded', iam.create_access_key, UserName='renamed')['ResponseMetadata']['HTTPStatusCode'] == 409
iam.update_access_key(UserName='renamed', AccessKeyId=key['AccessKeyId'], Status='Inactive')
known = {k['AccessKeyId']: k['Status'] for k in iam.list_access_keys(UserName='renamed')['AccessKeyMetadata']}
assert known[key['AccessKeyId']] == 'Inactive' and len(known) == 2
used = iam.get_access_key_last_used(AccessKeyId=key['AccessKeyId'])
assert used['UserName'] == 'renamed' and used['AccessKeyLastUsed']['ServiceName'] == 'N/A'
refused('NoSuchEntity', iam.delete_access_key, UserName='user-0', AccessKeyId=key['AccessKeyId'])
for access_key in known:
    iam.delete_access_key(UserName='renamed', AccessKeyId=access_key)

# Groups.
group = iam.create_group(GroupName='readers')['Group']
iam.add_user_to_group(GroupName='readers', UserName='renamed')
assert [user['UserName'] for user in iam.get_group(GroupName='readers')['Users']] == ['renamed']
assert [g['GroupId'] for g in iam.list_groups_for_user(UserName='renamed')['Groups']] == [group['GroupId']]
refused('DeleteConflict', iam.delete_group, GroupName='readers')
iam.put_group_policy(GroupName='readers', PolicyName='read', PolicyDocument=json.dumps(READ))
assert iam.get_group_policy(GroupName='readers', PolicyName='read')['PolicyDocument'] == READ
assert iam.list_group_policies(GroupName='readers')['PolicyNames'] == ['read']

# Managed policies.
policy = iam.create_policy(PolicyName='read', PolicyDocument=json.dumps(READ), Description='a <b> & "c"')['Policy']
arn = policy['Arn']
assert policy['DefaultVersionId'] == 'v1' and policy['Description'] == 'a <b> & "c"'
version = iam.create_policy_version(PolicyArn=arn, PolicyDocument=json.dumps(READ), SetAsDefault=True)['PolicyVersion']
assert version['VersionId'] == 'v2' and version['IsDefaultVersion']
assert [v['VersionId'] for v in iam.list_policy_versions(PolicyArn=arn)['Versions']] == ['v2', 'v1']
assert iam.get_policy_version(PolicyArn=arn, VersionId='v1')['PolicyVersion']['Document'] == READ
refused('DeleteConflict', iam.delete_policy_version, PolicyArn=arn, VersionId='v2')
refused('NoSuchEntity', iam.get_policy_version, PolicyArn=arn, VersionId='v9')
iam.set_default_policy_version(PolicyArn=arn, VersionId='v1')
iam.delete_policy_version(PolicyArn=arn, VersionId='v2')
iam.tag_policy(PolicyArn=arn, Tags=[{'Key': 'k', 'Value': 'v'}])
assert iam.list_policy_tags(PolicyArn=arn)['Tags'] == [{'Key': 'k', 'Value': 'v'}]
refused('EntityAlreadyExists', iam.create_policy, PolicyName='READ', PolicyDocument=json.dumps(READ))
malformed = refused('MalformedPolicyDocument', iam.create_policy, PolicyName='bad', PolicyDocument='{')
assert malformed['ResponseMetadata']['HTTPStatusCode'] == 400
deep = '{"a":' * 1000 + '1' + '}' * 1000
refused('MalformedPolicyDocument', iam.create_policy, PolicyName='deep', PolicyDocument=deep)
administrator = 'arn:aws:iam::aws:policy/AdministratorAccess'
assert iam.get_policy(PolicyArn=administrator)['Policy']['PolicyName'] == 'AdministratorAccess'
refused('AccessDenied', iam.delete_policy, PolicyArn=administrator)
assert [p['PolicyName'] for p in iam.list_policies(Scope='Local')['Policies']] == ['read']
assert administrator in [p['Arn'] for p in iam.list_policies(Scope='AWS', MaxItems=1000)['Policies']]

# Roles.
role = iam.create_role(RoleName='web', AssumeRolePolicyDocument=json.dumps(TRUST), MaxSessionDuration=7200)['Role']
assert role['AssumeRolePolicyDocument'] == TRUST
iam.update_role(RoleName='web', Description='of the web', MaxSessionDuration=3600)
assert iam.get_role(RoleName='web')['Role']['MaxSessionDuration'] == 3600
assert iam.update_role_description(RoleName='web', Description='x')['Role']['Description'] == 'x'
iam.update_assume_role_policy(RoleName='web', PolicyDocument=json.dumps(TRUST))
iam.put_role_policy(RoleName='web', PolicyName='read', PolicyDocument=json.dumps(READ))
assert iam.list_role_policies(RoleName='web')['PolicyNames'] == ['read']
assert [r['RoleName'] for r in iam.list_roles()['Roles']] == ['web']
refused('MalformedPolicyDocument', iam.update_assume_role_policy, RoleName='web', PolicyDocument=json.dumps(READ))

# Attachments and boundaries.
iam.attach_user_policy(UserName='renamed', PolicyArn=arn)
iam.attach_group_policy(GroupName='readers', PolicyArn=arn)
iam.attach_role_policy(RoleName='web', PolicyArn=administrator)
iam.put_user_permissions_boundary(UserName='renamed', PermissionsBoundary=arn)
iam.put_role_permissions_boundary(RoleName='web', PermissionsBoundary=arn)
assert iam.list_attached_user_policies(UserName='renamed')['AttachedPolicies'] == [
    {'PolicyName': 'read', 'PolicyArn': arn}
]
boundary = iam.get_user(UserName='renamed')['User']['PermissionsBoundary']
assert boundary == {'PermissionsBoundaryType': 'Policy', 'PermissionsBoundaryArn': arn}
entities = iam.list_entities_for_policy(PolicyArn=arn)
assert [user['UserName'] for user in entities['PolicyUsers']] == ['renamed']
assert [found['GroupName'] for found in entities['PolicyGroups']] == ['readers']
assert [found['RoleName'] for found in entities['PolicyRoles']] == ['web']
assert iam.get_policy(PolicyArn=arn)['Policy']['AttachmentCount'] == 2
refused('DeleteConflict', iam.delete_policy, PolicyArn=arn)
refused('NoSuchEntity', iam.attach_user_policy, UserName='renamed', PolicyArn=arn + '-that-is-not-there')
refused('NoSuchEntity', iam.detach_role_policy, RoleName='web', PolicyArn=arn)

# Simulations.
results = iam.simulate_principal_policy(
    PolicySourceArn=iam.get_user(UserName='renamed')['User']['Arn'],
    ActionNames=['secretsmanager:GetSecretValue', 'secretsmanager:DeleteSecret'],
)['EvaluationResults']
assert [result['EvalDecision'] for result in results] == ['allowed', 'implicitDeny'], results
condition = {'StringEquals': {'aws:username': 'anna', 'custom:key': 'yes'}}
custom = iam.simulate_custom_policy(
    PolicyInputList=[json.dumps({**READ, 'Statement': [{**READ['Statement'][0], 'Condition': condition}]})],
    ActionNames=['secretsmanager:GetSecretValue'],
    ResourceArns=['arn:aws:secretsmanager:eu-west-1:999999999999:secret:nowhere-a1B2c3'],
    CallerArn='arn:aws:iam::999999999999:user/anna',
    ContextEntries=[{'ContextKeyName': 'custom:key', 'ContextKeyValues': ['yes'], 'ContextKeyType': 'string'}],
)['EvaluationResults'][0]
assert custom['EvalDecision'] == 'allowed' and custom['MatchedStatements'][0]['StartPosition']['Line'] == 1, custom
summary = iam.get_account_summary()['SummaryMap']
assert (summary['Users'], summary['Groups'], summary['Roles'], summary['Policies']) == (5, 1, 1, 1), summary

# Every operation of IAM that botocore knows is answered, but for these. A caller without permissions changes nothing.
NOT_SERVED = """
    AcceptDelegationRequest AcquireRole AssociateDelegationRequest CreateAccountAlias CreateDelegationRequest
    CreateInstanceProfile CreateSAMLProvider CreateServiceLinkedRole
    CreateServiceSpecificCredential DeleteServiceLinkedRole DisableOrganizationsRootCredentialsManagement
    DisableOrganizationsRootSessions DisableOutboundWebIdentityFederation
    EnableOrganizationsRootCredentialsManagement EnableOrganizationsRootSessions
    EnableOutboundWebIdentityFederation GenerateCredentialReport GenerateOrganizationsAccessReport
    GenerateServiceLastAccessedDetails GetAccountAuthorizationDetails GetAccountProperties GetCredentialReport
    GetDelegationRequest GetHumanReadableSummary GetMFADevice GetOutboundWebIdentityFederationInfo
    GetRoleTemplateVersion ListDelegationRequests ListOrganizationsFeatures ListPoliciesGrantingServiceAccess
    PutAccountProperties RejectDelegationRequest SendDelegationToken SetSecurityTokenServicePreferences
    UpdateAccountPasswordPolicy UpdateDelegationRequest UpdateOpenIDConnectProvider UploadSSHPublicKey
    UploadServerCertificate UploadSigningCertificate DisableOrganizationLevelResources EnableOrganizationLevelResources
""".split()
NOT_SERVED += [operation for operation in iam.meta.service_model.operation_names if 'WorkloadIdentity' in operation]
key = iam.create_access_key(UserName='user-0')['AccessKey']
stranger = boto3.client(
    'iam',
    aws_access_key_id=key['AccessKeyId'],
    aws_secret_access_key=key['SecretAccessKey'],
    config=Config(parameter_validation=False),
)
for operation in iam.meta.service_model.operation_names:
    code = None
    try:
        stranger._make_api_call(operation, {})
    except iam.exceptions.ClientError as error:
        code = error.response['Error']['Code']
    assert (code == 'InvalidAction') == (operation in NOT_SERVED), (operation, code)
iam.delete_access_key(UserName='user-0', AccessKeyId=key['AccessKeyId'])

# Everything goes again.
iam.delete_user_permissions_boundary(UserName='renamed')
iam.delete_role_permissions_boundary(RoleName='web')
iam.detach_user_policy(UserName='renamed', PolicyArn=arn)
iam.detach_group_policy(GroupName='readers', PolicyArn=arn)
iam.detach_role_policy(RoleName='web', PolicyArn=administrator)
iam.remove_user_from_group(GroupName='readers', UserName='renamed')
iam.delete_group_policy(GroupName='readers', PolicyName='read')
iam.delete_role_policy(RoleName='web', PolicyName='read')
refused('NoSuchEntity', iam.delete_role_policy, RoleName='web', PolicyName='read')
iam.delete_policy(PolicyArn=arn)
iam.delete_role(RoleName='web')
iam.delete_group(GroupName='readers')
for name in ['renamed', 'user-0', 'user-1', 'user-2', 'user-3']:
    iam.delete_user(UserName=name)
assert iam.list_users()['Users'] == []
print('done')
