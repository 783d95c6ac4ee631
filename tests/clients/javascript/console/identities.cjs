// Tests the pages for users, groups, roles and accounts: lists, pickers, tabs, confirmations and limited permissions.

const { mkdtempSync, rmSync, writeFileSync } = require("node:fs");
const { tmpdir } = require("node:os");
const { join } = require("node:path");
const { PASSWORD, assert, axe, conclaveJson, open, python, run, shots, signIn, signedIn } = require("./kit.cjs");

const SETUP = `
document = lambda *statements: json.dumps({"Version": "2012-10-17", "Statement": statements})
allow = lambda actions, resource="*": {"Effect": "Allow", "Action": actions, "Resource": resource}
for number in range(55):
    iam.create_user(UserName=f"service-{number:02}")
iam.create_access_key(UserName="service-01")
iam.create_policy(PolicyName="read-app", PolicyDocument=document(allow("secretsmanager:GetSecretValue")))
iam.create_open_id_connect_provider(Url="https://idp.invalid", ClientIDList=["conclave"])
iam.create_user(UserName="helpdesk")
iam.create_login_profile(UserName="helpdesk", Password="${PASSWORD}")
iam.put_user_policy(UserName="helpdesk", PolicyName="p", PolicyDocument=document(
    allow(["iam:ListUsers", "iam:CreateUser", "iam:AddUserToGroup", "iam:AttachUserPolicy"]),
    allow(["iam:GetUser", "iam:ListAccessKeys", "iam:DeleteAccessKey", "iam:DeleteUser"], "arn:aws:iam::*:user/service-01"),
))`;

const row = (page, name) => page.getByRole("row").filter({ has: page.getByText(name, { exact: true }) });
const choose = (page, name) => page.getByRole("checkbox", { name: new RegExp(`^${name}( |$)`) }).check();
const query = (expression) => JSON.parse(python(`print(json.dumps(${expression}, default=str))`));

async function confirmByTyping(page, text, button) {
  await page.textbox(`Type “${text}” to confirm`).fill(text);
  await page.send(button);
}

async function createWithPickers(page) {
  await page.goto("/people?kind=group");
  await page.send("Create group", "link");
  await page.textbox("Name").fill("developers");
  await page.getByLabel("Filter users").fill("service-07");
  assert.equal(await page.getByRole("group", { name: "Users" }).getByRole("checkbox").count(), 1);
  await choose(page, "service-07");
  await page.send("Create group");
  await page.getByRole("navigation", { name: "Group details" }).getByRole("link", { name: "Users" }).click();
  await page.link("service-07").waitFor();
  await axe(page);

  await page.goto("/people?kind=user&create=1");
  await page.textbox("Name").fill("helpdesk");
  await page.getByLabel("Console password").fill(PASSWORD);
  for (const name of ["developers", "read-app"]) await choose(page, name);
  await page.getByText("Set a permissions boundary").click();
  await page.getByRole("radio", { name: /^ReadOnlyAccess/ }).check();
  await page.button("Create user").click();
  await page.getByRole("alert").getByText("already exists").waitFor();
  assert.equal(await page.getByLabel("Console password").inputValue(), PASSWORD);
  await shots(page, "iam-create-user");
  await page.textbox("Name").fill("anna");
  await page.send("Create user");
  await page.sees("Permissions boundary: ReadOnlyAccess.");
  await page.link("read-app").waitFor();
  await shots(page, "iam-user");
}

async function createRoles(page) {
  const trustOf = (name) => query(`iam.get_role(RoleName="${name}")["Role"]["AssumeRolePolicyDocument"]["Statement"][0]`);
  await page.goto("/people?kind=role&create=1");
  await page.textbox("Name").fill("operator");
  await choose(page, "anna");
  await page.checkbox("Require MFA").check();
  await page.send("Create role");
  const { Principal, Condition } = trustOf("operator");
  assert.deepEqual([Principal.AWS, Condition], [["arn:aws:iam::123456789012:user/anna"], { Bool: { "aws:MultiFactorAuthPresent": "true" } }]);

  await page.goto("/people?kind=role&create=1");
  await page.textbox("Name").fill("sso");
  await page.getByRole("radio", { name: /^Identity provider/ }).check();
  await choose(page, "read-app");
  await page.button("Create role").click();
  await page.sees("Enter the group or subject to trust.");
  await page.textbox("Group or subject").fill("plat*");
  await shots(page, "iam-create-role");
  await page.send("Create role");
  const decide = (group) => {
    const provider = ["--principal", "arn:aws:iam::123456789012:oidc-provider/idp.invalid", "--context", `idp.invalid:groups=${group}`];
    const request = ["--action", "sts:AssumeRoleWithWebIdentity", "--resource", "arn:aws:iam::123456789012:role/sso"];
    return conclaveJson("policy", "explain", ...provider, ...request).EvalDecision;
  };
  assert.deepEqual([decide("platform"), decide("sales")], ["allowed", "implicitDeny"]);
  await page.goto("/people?kind=role");
  assert.match(await row(page, "sso").innerText(), /idp\.invalid/);
  await shots(page, "iam-roles");
}

async function searchAndPaging(page) {
  await page.goto("/people");
  await page.sees("1–50 of 57");
  assert.match(await row(page, "anna").innerText(), /developers\s+enabled\s+not enabled\s+none/);
  assert.match(await row(page, "service-01").innerText(), /0 days/);
  assert.deepEqual(await page.locator("main .primary").allInnerTexts(), ["Add a person"]);
  await shots(page, "iam-users");
  await page.send("Next", "link");
  await page.sees("51–57 of 57");
  await page.getByLabel("Search users").fill("SERVICE-5");
  await page.send("Search");
  await page.sees("1–5 of 5");
  await page.send("Client certificates", "link");
  await page.getByRole("table", { name: "Client certificates" }).waitFor();
  await page.goto("/people?kind=policy&q=read");
  assert.match(await row(page, "read-app").innerText(), /Customer managed\s+Permissions policy \(2\)/);
  assert.match(await row(page, "ReadOnlyAccess").innerText(), /but not to secret values/);
  await axe(page);
  await page.send("read-app", "link");
  await page.send("Delete policy");
  await page.sees("The policy is in use, and nothing was deleted.");
  await page.send("Entities attached", "link");
  assert.match(await row(page, "sso").innerText(), /Role/);
  await page.send("anna", "link");
}

async function accessKeys(page) {
  const statuses = () => query(`[key["Status"] for key in iam.list_access_keys(UserName="anna")["AccessKeyMetadata"]]`);
  await page.send("Access keys", "link");
  await page.send("Create access key");
  await page.reload();
  await page.send("Deactivate");
  await page.sees("Requests signed with this key fail immediately");
  assert.deepEqual(statuses(), ["Active"]);
  await page.send("Deactivate key");
  await page.sees("Inactive");
  await shots(page, "iam-keys");
  await page.send("Delete");
  await page.send("Delete key");
  await page.sees("No access keys.");

  const plain = await signedIn({ javaScriptEnabled: false });
  await plain.goto(page.url());
  await plain.send("Create access key");
  await plain.reload();
  await plain.sees("so no other key was created");
  assert.deepEqual(statuses(), ["Active"]);
}

async function removalsAreConfirmed(page) {
  await page.send("Password and MFA", "link");
  await axe(page);
  await page.send("Permissions", "link");
  await page.send("Detach");
  await page.sees("anna immediately loses the access that only this policy grants.");
  await page.send("Cancel", "link");
  await page.send("Detach");
  await page.send("Detach policy");
  await page.sees("No policies are attached directly.");
  await page.send("Attach policies", "link");
  await choose(page, "read-app");
  await axe(page);
  await page.send("Attach policies");
  await page.send("Change boundary", "link");
  assert(await page.getByRole("radio", { name: /^ReadOnlyAccess/ }).isChecked());
  await page.getByRole("radio", { name: /^read-app/ }).check();
  await page.send("Set boundary");
  await page.sees("anna immediately loses all access that read-app does not also allow.");
  await page.send("Set boundary");
  await page.sees("Permissions boundary: read-app.");
  await page.send("Remove boundary");
  await page.send("Remove boundary");
  await page.sees("Not set.");

  await page.send("Delete user");
  for (const item of [/Access key AKIA\w+: no recorded use/, "Console password", "Membership in developers", "policy read-app"]) await page.sees(item);
  await axe(page);
  await confirmByTyping(page, "anna", "Delete user");
  for (const [kind, name] of [["group", "developers"], ["role", "sso"]]) {
    await page.goto(`/person?kind=${kind}&name=${name}`);
    await page.send(`Delete ${kind}`);
    await confirmByTyping(page, name, `Delete ${kind}`);
    await page.sees("Deleted.");
  }
  for (const path of ["user&name=anna", "group&name=developers", "role&name=sso"]) {
    assert.equal((await page.goto(`/person?kind=${path}`)).status(), 404);
  }
}

/** A user who may list users but little else sees no details, dead links or denied calls, and can type names. */
async function limitedAdministrator() {
  const page = await open();
  await page.goto("/people");
  await signIn(page, "helpdesk", PASSWORD);
  assert.deepEqual(await page.getByRole("table").getByRole("link").allInnerTexts(), ["service-01"]);
  assert.match(await row(page, "service-01").innerText(), /hidden\s+hidden\s+hidden\s+0 days/);
  assert.match(await row(page, "helpdesk").innerText(), /(hidden\s+){4}/);
  await page.send("service-01", "link");
  await page.sees("not authorized to perform: iam:ListUserPolicies");
  const events = () => conclaveJson("audit", "lookup", "--user", "helpdesk").events.map((event) => event.eventName).filter((name) => name !== "ConsoleLogin");
  for (let tries = 0; !events().includes("GetUser"); tries += 1) assert(tries < 50);
  assert.deepEqual(events().sort(), ["GetUser", "ListUsers"]);

  // The key could be deleted, but not knowing the other dependencies could leave the user half deleted.
  await page.send("Delete user");
  await page.sees("Nothing was deleted.");
  await page.send("Access keys", "link");
  await page.sees(/^AKIA/);

  await page.goto("/people?kind=user&create=1");
  await page.textbox("Name").fill("bert");
  await page.textbox("Groups by name").fill("developers");
  await page.textbox("Policies by name").fill("read-app");
  await axe(page);
  await page.send("Create user");
  const lists = `[iam.list_groups_for_user(UserName="bert")["Groups"][0]["GroupName"], iam.list_attached_user_policies(UserName="bert")["AttachedPolicies"][0]["PolicyName"]]`;
  assert.deepEqual(query(lists), ["developers", "read-app"]);
}

async function accounts(root) {
  const page = await signedIn({ javaScriptEnabled: false });
  await page.goto("/accounts");
  await page.textbox("Name").fill("payments");
  await page.send("Create account");
  await page.reload();
  await page.sees("no other account was created");
  const [account, ...others] = conclaveJson("account", "list").accounts;
  assert.deepEqual(others, []);
  await root.goto("/accounts");
  await root.send("Close");
  await root.sees("credentials stop working immediately");
  await confirmByTyping(root, account.account_id, "Close account");
  await root.sees(/^closed$/);
  await shots(root, "iam-accounts");
  await root.send("Reopen");
  await root.sees(/^open$/);
}

/** Without static keys, the nodes would try to fetch them once a role trusts the provider. */
function setProviderKeys() {
  const directory = mkdtempSync(join(tmpdir(), "console-jwks-"));
  const file = join(directory, "jwks.json");
  writeFileSync(file, JSON.stringify({ keys: [{ kty: "OKP", crv: "Ed25519", x: "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo" }] }));
  conclaveJson("iam", "oidc-provider", "set-keys", "arn:aws:iam::123456789012:oidc-provider/idp.invalid", "--jwks", file);
  rmSync(directory, { recursive: true });
}

run(async () => {
  python(SETUP);
  setProviderKeys();
  const root = await signedIn();
  await createWithPickers(root);
  await createRoles(root);
  await searchAndPaging(root);
  await accessKeys(root);
  await limitedAdministrator();
  await removalsAreConfirmed(root);
  await accounts(root);
});
