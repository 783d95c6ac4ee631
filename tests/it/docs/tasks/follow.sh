# shellcheck shell=bash disable=SC2016,SC2034,SC2154
# Follows the task pages. Alex is an administrator, Olga an operator, and Maria a developer.

# shellcheck source=shell.sh
. "${0%/*}/shell.sh"

follow_upgrades() {
    page=operations/upgrades.md
    follow alex Downgrade
    root cluster upgrade status --output json | jq -e '.level == 7'
    follow olga 'Finalize the upgrade'
    root cluster upgrade status --output json | jq -e '.level == 8'
}

follow_programs() {
    page=guides/programs.md
    root secret create shop/db <<< '{"password": "first"}'
    root access grant shop/db --to maria
    printf '#!/bin/sh\necho "$password" > password; exec sleep 600\n' > server
    chmod +x server
    start maria 'Follow rotations' 30s 1s
    local supervisor=$started
    echo 'password: {{ secret("shop/db").password | yaml }}' > shop.yaml.j2
    start maria 'Keep a file up to date' /run/shop/ '' 'systemctl reload shop' 'cp shop.yaml reloaded'
    eventually grep -s first password
    eventually grep -s first shop.yaml
    root secret put shop/db <<< '{"password": "second"}'
    eventually grep -s second password
    eventually grep -s second reloaded
    stop "$supervisor"
    stop "$started"
}

follow_secrets() {
    page=guides/secrets.md
    root alarm subscribe reminders team@example.com
    follow alex 'Track expiry dates' TOPIC reminders
    follow alex 'Replicate a secret to another region'
    prints 'correct horse' root secret get prod/db --region eu-west-1
}

follow_console() {
    page=guides/console.md
    BROWSER=true prints /sign-in follow alex 'Sign in' <<< 'a temporary password'
}

# The mail server is down.
follow_alarms() {
    page=guides/alarms.md
    follow alex 'Manage alarms with the conclave command'
    eventually prints 'the SMTP connection failed' follow root 'Diagnose failed deliveries'
    PYTHONUNBUFFERED=1 start root 'Alarm on audit events 2' > records
    eventually grep -q SetAlarmState records
    stop "$started"
    root alarm delete denied --yes
}

follow_rotation() {
    page=guides/rotation.md
    local task="Rotate a vendor's key with a script"
    python "$VENDOR" > vendor-port &
    eventually grep -s . vendor-port
    VENDOR_URL=http://127.0.0.1:$(< vendor-port)
    export VENDOR_URL
    root secret create prod/vendor <<< '{"id": "key-1", "token": "token-1"}'
    root access add-service vendor-worker --out vendor-worker
    root access grant prod/vendor --to vendor-worker --write
    root rotator create vendor --worker vendor-worker
    example "$task" > rotate.sh
    start worker "$task 2"
    follow alex "$task 3"
    prints '{"id":"key-2","token":"token-2"}' root secret get prod/vendor
    follow alex 'See who has moved' prod/app prod/vendor
    prints CredentialRetired follow alex 'Retire the previous credential' prod/app prod/vendor
    prints '[2]' curl --silent --header 'Authorization: Bearer token-2' "$VENDOR_URL/account"

    stop "$started"
    VENDOR_URL=$VENDOR_URL/wrong start worker "$task 2"
    exits 1 root secret rotate prod/vendor --wait
    stop "$started"
    start worker "$task 2"
    follow alex 'Fix a failed rotation' prod/app prod/vendor
    prints token-3 root secret get prod/vendor
}

follow_audit() {
    page=operations/audit.md
    local key
    root access add-service billing --out billing
    root access grant prod/db --to billing
    key=$(sed -n 's/^AWS_ACCESS_KEY_ID=//p' billing/env)
    (set -a; . billing/env; as billing conclave secret get prod/db)
    prints billing follow olga 'Search the trail'
    start olga 'Search the trail 2' ARN "$provider" 2027-01-02 "$(date +%F -d yesterday)" role/billing role/web > records
    eventually eval 'root iam list-groups; grep -q ListGroups records'
    stop "$started"
    echo '{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}}' > new.json
    follow olga 'Search the trail 3'
    prints GetSecretValue follow olga 'Follow a leaked key' KEY_ID "$key"
    follow olga 'Verify the trail'
    follow olga 'Verify the trail 2'
    test -s anchors
    follow alex Retention
    follow alex 'Size the trail'
    follow alex 'Forward records' /var/log/conclave "$PWD"
    eventually grep -qs GetSecretValue audit.json
}

follow_troubleshooting() {
    page=operations/troubleshooting.md
    follow olga Troubleshooting NODE:7400 "$ENDPOINT"
    follow olga 'Quorum is lost'
    follow olga 'A node is sealed'
    follow olga 'A disk is full'
    follow olga 'A node is slow or behind'
    follow olga 'Node states differ'
    follow olga 'Backups fail'
    follow olga 'The cluster is paused'
    follow olga 'Create a support bundle' /etc/conclave "$CLUSTER/nodes/1" less 'grep -ac .'
    page=operations/recovery.md
    prints token-3 follow alex 'Outdated database passwords' ARN prod/vendor
    page=operations/backups.md
    follow olga 'Create a backup' 'ssh store' 'sh -c'
    test -s today.backup
    page=operations/monitoring.md
    prints requests_total follow olga Monitoring node1.example.com:7400 "$ENDPOINT"
}

follow_leaks() {
    page=operations/incidents.md
    follow alex 'Leaked access key' KEY_ID "$(create_key anna)" USER anna
    follow alex 'Leaked password' USER anna SERIAL "$MFA_SERIAL" <<< 'another temporary password'
    follow alex 'Leaked session' USER maria ARN "$provider" SUB system:serviceaccount:shop:web ROLE web
    exits 1 as maria conclave whoami
    bind_certificate anna --user-name anna
    follow alex 'Leaked client certificate' NEW_URI spiffe://corp/anna-2 URI spiffe://corp/anna USER anna
    follow alex 'Check what was left behind' USER anna ARN "$provider" SUB system:serviceaccount:shop:web
    follow alex 'Compromised identity provider' PROVIDER_ARN "$provider"
    bind_certificate web --role-name web --role-session-name olga
    follow alex 'Departing operator' USER 'olga --yes' URI spiffe://corp/web
    exits 1 as olga conclave whoami
}

follow_compromise() {
    page=operations/incidents.md
    local token key
    token=$(root cluster join-token create --host 127.0.0.1 --output json | jq -er .id)
    follow root '1. Cut off the attacker' ID "$token"
    follow root '1. Cut off the attacker 2'
    follow root '3. Rotate the root and barrier keys'
    exits 1 as alex conclave whoami
    follow root '5. Replace the credentials' '--all-except YOUR_OTHER_CA' ''
    follow root '5. Replace the credentials 2' 'profile "$user"' 'profile "$user" || [ $? = 4 ]'
    follow root '5. Replace the credentials 3'
    key=$(root key create --output json | jq -er .KeyMetadata.KeyId)
    follow root '7. Replace the KMS keys' KEY_ID "$key"
    follow root '8. Change the secrets' NAME prod/vendor 2027-01-02T09:00Z "$(date -u +%FT%TZ)"
    follow root '9. Replace the backups' /mnt/backup "$PWD/backup"
    page=operations/keyring.md
    follow root 'Revoke all sessions'
}

follow_membership() {
    page=operations/membership.md
    add_person oscar --operator
    follow oscar 'Remove a node'
}

follow_root_leak() {
    page=operations/incidents.md
    local uri key commands
    uri=$(root iam list-certificate-bindings --output json | jq -er '.Bindings[].CertificateUri | select(endswith("/root"))')
    key=$(root iam list-access-keys --output json | jq -er '.AccessKeyMetadata[].AccessKeyId')
    commands=$(example 'Leaked root credential' ACCOUNT_ID 123456789012)
    commands+=$'\n'$(example 'Leaked root credential 2' URI "$uri" KEY_ID "$key")
    prints :root as root eval "$commands; conclave whoami"
    exits 1 root whoami
}

ln -s "$CLUSTER/operator" operator
cp operator/ca.pem .
mkdir backup
root secret create prod/db <<< 'correct horse'
add_person alex --group admins
root iam attach-group-policy admins AdministratorAccess
add_person olga --operator
follow_upgrades

add_person maria
root access add-service web --issuer https://kubernetes.example.com --jwks jwks --subject system:serviceaccount:shop:web
provider=arn:aws:iam::123456789012:oidc-provider/kubernetes.example.com
follow_programs
follow_secrets
follow_console
follow_alarms
follow_rotation
follow_audit
follow_troubleshooting
follow_leaks
follow_compromise
follow_membership
follow_root_leak
