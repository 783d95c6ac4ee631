// Tests the policy editors: templates, line numbers, lint and concurrent edits. Also tests granting read access.

const { CANARY, assert, axe, python, run, secretUrl, secrets, shots, signedIn } = require("./kit.cjs");

const ROOT = { Principal: { AWS: "arn:aws:iam::123456789012:root" } };
const MANAGED = "arn:aws:iam::123456789012:policy/edited";
const OWN = { Action: "kms:ListKeys", Resource: "*" };
const policy = (Sid, fields) => JSON.stringify({ Version: "2012-10-17", Statement: [{ Sid, Effect: "Allow", ...fields }] }, null, 2);
const editorOf = (page) => page.getByRole("textbox", { name: /^Policy \(JSON\)/ });

/** Creates one policy of each type, and returns its editor. */
function createPolicies() {
  const key = python(`
iam.create_user(UserName="ann")
iam.put_user_policy(UserName="ann", PolicyName="p", PolicyDocument='''${policy("first", OWN)}''')
iam.create_policy(PolicyName="edited", PolicyDocument='''${policy("first", OWN)}''')
iam.create_role(RoleName="app", AssumeRolePolicyDocument='''${policy("first", { ...ROOT, Action: "sts:AssumeRole" })}''')
boto3.client("secretsmanager").create_secret(Name="db", SecretString="x")
print(kms.create_key()["KeyMetadata"]["KeyId"])`);
  return [
    { name: "inline", url: "/person?kind=user&name=ann&tab=inline&policy=p", button: "Save policy", fields: OWN },
    { name: "managed", url: `/person?kind=policy&name=${MANAGED}`, button: "Save as a new version", fields: OWN },
    { name: "trust", url: "/person?kind=role&name=app&tab=trust", button: "Save trust policy", fields: { ...ROOT, Action: "sts:AssumeRole" } },
    { name: "resource", url: secretUrl("db", "access"), button: "Save policy", fields: { ...ROOT, Action: "secretsmanager:DescribeSecret", Resource: "*" } },
    { name: "key", url: `/us-east-1/key?name=${key}`, button: "Save policy", fields: { ...ROOT, Action: "kms:*", Resource: "*" } },
  ];
}

/** Returns the text that a fresh editor would show. */
const storedText = (page, url) =>
  page.evaluate(async (address) => new DOMParser().parseFromString(await (await fetch(address)).text(), "text/html").querySelector("[name=policy]").value, url);

async function secondEditorSeesBothTexts(first, second, { name, url, button, fields }) {
  for (const page of [first, second]) {
    await page.goto(url);
    if (name !== "resource") continue;
    assert(!(await editorOf(page).isVisible()));
    if (page === first) await shots(page, "secret-access");
    await page.getByText("Add a resource policy").click();
  }
  await editorOf(first).fill(policy("theirs", fields));
  await editorOf(second).fill(policy("mine", fields));
  await first.send(button);
  await second.button(button).click();
  await second.sees("The policy was changed while you were editing it");
  assert.equal(await second.locator(".policy-conflict pre").textContent(), policy("theirs", fields), name);
  assert.equal(await editorOf(second).inputValue(), policy("mine", fields), name);
  assert.equal(await storedText(first, url), policy("theirs", fields), name);
  if (name === "trust") await shots(second, "policy-conflict");
  await second.checkbox("Discard their change, and save my version").check();
  await second.send(button);
  assert.equal(await storedText(first, url), policy("mine", fields), name);
}

async function warningsNeedAcceptance(page, observer, { name, url, button, fields }) {
  const misspelled = policy("typo", { ...fields, Action: [fields.Action, "sts:AssumeRol"] });
  await page.goto(url);
  await editorOf(page).fill(misspelled);
  await page.sees("Line 4: There is no action sts:AssumeRol.");
  await page.button(button).click();
  await page.sees("The policy has warnings, and nothing was saved.");
  assert.equal(await page.locator(".policy-lines > div").count(), misspelled.split("\n").length, name);
  assert.equal(await page.locator(".policy-lines > .flagged").textContent(), misspelled.split("\n")[3], name);
  assert.equal(await storedText(observer, url), policy("mine", fields), name);
  await (name === "resource" ? shots(page, "policy-warnings") : axe(page));
  await page.checkbox("Save despite these warnings").check();
  await page.send(button);
  assert.equal(await storedText(observer, url), misspelled, name);
}

/** The earlier edits removed no access, and were saved at once. */
async function removalIsConfirmed(page, observer, { name, url, button, fields }) {
  const before = await storedText(observer, url);
  await page.goto(url);
  await editorOf(page).fill(policy("narrowed", fields));
  await page.send(button);
  await page.sees("Allow removed or narrowed: sts:AssumeRol");
  assert.equal(await storedText(observer, url), before, name);
  if (name === "key") {
    await shots(page, "policy-confirmation");
    await page.send("Cancel");
    await page.send(button);
  }
  await page.send(button);
  await page.sees("Changes saved.");
  assert.equal(await storedText(observer, url), policy("narrowed", fields), name);
}

/** Without JavaScript, cancelling keeps the draft too. */
async function denialIsConfirmed(page) {
  const denial = policy("no", { ...OWN, Effect: "Deny" });
  await page.goto("/person?kind=user&name=ann&tab=inline");
  await page.textbox("Policy name").fill("denies");
  await editorOf(page).fill(denial.replace('"no"', '"“no”"'));
  await page.send("Create policy");
  assert.match(await page.getByRole("alert").textContent(), /^The policy document may contain only Latin-1 characters/);
  await editorOf(page).fill(denial);
  await page.send("Create policy");
  await page.sees("Deny added or widened: kms:ListKeys on *");
  await page.send("Cancel");
  assert.deepEqual([await page.textbox("Policy name").inputValue(), await editorOf(page).inputValue()], ["denies", denial]);

  python(`iam.create_policy(PolicyName="denies", PolicyDocument='''${denial}''')`);
  const attached = () => python(`print(len(iam.list_attached_user_policies(UserName="ann")["AttachedPolicies"]))`);
  await page.goto("/person?kind=user&name=ann&tab=attach");
  await page.getByRole("checkbox", { name: /^denies/ }).check();
  await page.send("Attach policies");
  await page.sees("ann immediately loses the access that these policies deny.");
  assert.equal(attached(), "0");
  await page.send("Attach policies");
  assert.equal(attached(), "1");
}

async function otherFormKeepsItsInput(page, { url, button }) {
  const days = page.getByLabel("Waiting period (days)");
  await page.goto(url);
  await days.fill("9");
  page.staysOnWarning = true;
  await Promise.all([page.waitForEvent("dialog"), page.button(button).click()]);
  assert.equal(await days.inputValue(), "9");
  page.staysOnWarning = false;
  await page.send(button);
  await page.sees("Changes saved.");
}

async function templatesAndFormatting(page) {
  await page.goto("/person?kind=user&name=ann&tab=inline");
  const compact = '{"Version":"2012-10-17","Statement":[{"Sid":"a, {b}: \\"c\\""},1.10,[]]}';
  await editorOf(page).fill(compact);
  await page.button("Format JSON").click();
  assert.equal(await editorOf(page).inputValue(), JSON.stringify(JSON.parse(compact), null, 2).replace("1.1", "1.10"));
  await page.sees(/^Error$/);
  await page.getByText("Start from a template").click();
  await shots(page, "policy-templates");
  await page.button("Use template: Use KMS keys through Secrets Manager").click();
  await page.sees("No errors or warnings.");
  await page.textbox("Policy name").fill("p");
  await page.button("Create policy").click();
  await page.sees("A policy with this name already exists.");
  await page.textbox("Policy name").fill("reads");
  await page.send("Create policy");
  await page.send("reads", "link");
  assert.match(await editorOf(page).inputValue(), /us-east-1:123456789012:key\/\*/);
}

async function worksWithoutScripts(page) {
  await page.goto("/people?kind=policy&create=1");
  await page.textbox("Name").fill("plain");
  await editorOf(page).fill(policy("a", { Action: "kms:ListKey", Resource: "*" }));
  await page.send("Create policy");
  await page.checkbox("Save despite these warnings").check();
  // Accepting one warning does not accept another.
  await editorOf(page).fill(policy("a", { Action: "kms:Decryp", Resource: "*" }));
  await page.send("Create policy");
  await page.sees("There is no action kms:Decryp.");
  await page.checkbox("Save despite these warnings").check();
  await page.send("Create policy");
  await page.sees("Version v1");
}

async function oldVersionsMakeRoom(page) {
  await page.goto(`/person?kind=policy&name=${MANAGED}`);
  for (const version of [6, 7]) {
    await editorOf(page).fill(policy(`v${version}`, OWN));
    await page.send("Save as a new version");
    await page.sees(`Version v${version}`);
  }
  await page.send("Delete policy");
  await page.textbox("Type “edited” to confirm").fill("edited");
  await page.send("Delete policy");
  await page.sees("Deleted.");
}

/** The secret stays under the key that its alias pointed to when it was stored. */
async function grantFollowsTheRealKey(page) {
  python(`
old, new = (kms.create_key()["KeyMetadata"]["KeyId"] for _ in range(2))
kms.create_alias(AliasName="alias/moved", TargetKeyId=old)
boto3.client("secretsmanager").create_secret(Name="aliased", SecretString="${CANARY}", KmsKeyId="alias/moved")
kms.update_alias(AliasName="alias/moved", TargetKeyId=new)`);
  await page.goto("/add-service");
  await page.textbox("Name").fill("my program");
  await page.send("Add service");
  await page.sees("The user name may contain only letters, digits and + = , . @ _ -");
  await page.textbox("Name").fill("program");
  await page.send("Add service");
  const [, id, key] = /ID=(\S+)\s+AWS_SECRET_ACCESS_KEY=(\S+)/.exec(await page.getByText("AWS_ACCESS_KEY_ID").textContent());
  await page.reload();
  await page.sees("already exists");
  await page.goto(secretUrl("aliased", "access"));
  await page.send("Grant access", "link");
  await page.combobox("Name").fill("user/program");
  await page.send("Grant access");
  const output = python(`
print(boto3.client("secretsmanager", aws_access_key_id="${id}", aws_secret_access_key="${key}").get_secret_value(SecretId="aliased")["SecretString"])
print(len(iam.list_access_keys(UserName="program")["AccessKeyMetadata"]))`);
  assert.deepEqual(output.split("\n"), [CANARY, "1"]);
}

async function emptyEditorRemovesResourcePolicy(page) {
  await page.goto(secretUrl("db", "access"));
  await editorOf(page).fill("");
  await page.send("Save policy");
  await page.sees("Principals immediately lose the access that only this policy grants");
  assert((await secrets.getResourcePolicy({ SecretId: "db" })).ResourcePolicy);
  await page.send("Remove policy");
  assert.equal((await secrets.getResourcePolicy({ SecretId: "db" })).ResourcePolicy, undefined);
}

run(async () => {
  const editors = createPolicies();
  const [first, second] = [await signedIn(), await signedIn()];
  for (const editor of editors) {
    await secondEditorSeesBothTexts(first, second, editor);
    await warningsNeedAcceptance(second, first, editor);
    await removalIsConfirmed(second, first, editor);
  }
  await otherFormKeepsItsInput(first, editors.at(-1));
  await templatesAndFormatting(first);
  await oldVersionsMakeRoom(first);
  await emptyEditorRemovesResourcePolicy(first);
  const plain = await signedIn({ javaScriptEnabled: false });
  for (const task of [worksWithoutScripts, denialIsConfirmed, grantFollowsTheRealKey]) await task(plain);
});
