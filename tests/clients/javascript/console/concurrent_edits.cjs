// Concurrent edits are merged, results survive a reload, and the forms accept and offer only what works.

const {
  CANARY, PASSWORD, allow, assert, axe, conclave, createUsers, open, python, run, secretUrl, secrets, shots, signIn, signedIn, signedInAs, totp,
  valueOf: read,
} = require("./kit.cjs");

const create = (Name, value) => secrets.createSecret({ Name, SecretString: typeof value === "string" ? value : JSON.stringify(value) });
const put = (SecretId, value) => secrets.putSecretValue({ SecretId, SecretString: typeof value === "string" ? value : JSON.stringify(value) });
const masking = (page) => page.locator("main pre").evaluateAll((all) => [...new Set(all.map((it) => getComputedStyle(it).webkitTextSecurity))]);
const editorOf = (page) => page.getByRole("textbox", { name: /^Policy \(JSON\)/ });

async function mergedKeys(page) {
  await create("merged", { HOST: "old", PORT: 1, PASSWORD: "old", TLS: true });
  await page.goto(secretUrl("merged"));
  await page.send("Edit");
  await page.textbox("HOST").fill("mine");
  await page.textbox("PORT").fill("2");
  await put("merged", { HOST: "old", PORT: 1, PASSWORD: CANARY, TLS: false });
  await page.send("Review changes");
  await page.sees("The secret was changed while you were editing it: version 2 by root.");
  assert.equal(await page.getByRole("radio").count(), 0);

  await put("merged", { HOST: "theirs", PORT: 3, PASSWORD: CANARY, TLS: false, ADDED: [1] });
  await page.send("Save");
  assert.deepEqual(await page.locator("legend").allInnerTexts(), ["HOST", "PORT"]);
  assert.equal(await page.locator("[type=radio]:checked").count(), 0);
  assert.deepEqual(await masking(page), ["disc"]);
  await shots(page, "secret-conflict");
  await page.getByRole("group", { name: "HOST" }).getByLabel("Keep theirs").check();
  await page.getByRole("group", { name: "PORT" }).getByLabel("Use mine").check();
  await page.send("Review changes");
  await page.send("Save");
  assert.deepEqual(JSON.parse(await read("merged")), { HOST: "theirs", PORT: 2, PASSWORD: CANARY, TLS: false, ADDED: [1] });
}

async function disputedText(page) {
  await create("text", "old");
  await page.goto(secretUrl("text"));
  await page.send("Edit");
  await page.textbox("New value").fill("mine");
  await put("text", CANARY);
  await page.send("Review changes");
  assert.deepEqual(await masking(page), ["disc"]);
  await page.checkbox("Show values").check();
  assert.deepEqual(await masking(page), ["none"]);
  await page.radio("Keep theirs").check();
  await page.send("Review changes");
  await page.sees("Nothing was saved.");
  assert.equal(await read("text"), CANARY);
}

async function staleRollback(page) {
  await create("history", { A: 1, B: 1 });
  await put("history", { A: 2, B: 1 });
  await page.goto(secretUrl("history", "versions"));
  await put("history", { A: 3, B: 1 });
  await page.send("Roll back to 1");
  await page.sees("The secret has changed since this page was loaded, and version 3 is now current.");
  await page.send("Roll back to 1");
  await put("history", { A: 4, B: 1 });
  await page.send("Roll back");
  await page.sees("version 4 is now current");
  assert.equal(JSON.parse(await read("history")).A, 4);
}

async function keysAfterRollback(page) {
  await create("keys", { A: 1, B: 1 });
  await put("keys", { A: 2, B: 1 });
  conclave("secret", "rollback", "keys", "--to", "1");
  await put("keys", { A: 1, B: 2 });
  await page.goto(secretUrl("keys", "versions"));
  assert.deepEqual(await page.locator(".changed-keys bdi").allInnerTexts(), ["B", "A"]);
}

async function utf16Files(page) {
  const file = (text) => ({ name: ".env", mimeType: "text/plain", buffer: Buffer.from(`\ufeff${text}\r\n`, "utf16le") });
  await page.goto("/us-east-1/import?name=windows");
  await page.getByLabel("Or choose a file").setInputFiles(file("A=ä"));
  await page.send("Review changes");
  await page.send("Create secret");
  await page.goto(secretUrl("windows", "upload"));
  await page.getByLabel("File (up to 64 KiB)").setInputFiles(file("B=2\r\nC=3"));
  await page.send("Review changes");
  await page.send("Save");
  assert.deepEqual(JSON.parse(await read("windows")), { A: "ä", B: "2", C: "3" });
}

async function removedPerson(page) {
  await page.goto("/person?kind=user&name=leaver");
  await page.send("Delete user");
  await page.textbox("Type “leaver” to confirm").fill("leaver");
  await page.send("Delete user");
  conclave("iam", "create-user", "leaver");
  assert.equal((await page.reload()).request().method(), "GET");
  await page.heading("Removed user/leaver").waitFor();
  conclave("iam", "get-user", "leaver");
}

async function prunedTrust(page) {
  conclave("access", "remove", "user/trusted", "--yes");
  await page.goto("/person?kind=role&name=ops&tab=trust");
  await page.send("Save trust policy");
  await page.sees("Changes saved.");
  assert.deepEqual(JSON.parse(await editorOf(page).inputValue()).Statement[0].Principal.AWS, ["arn:aws:iam::123456789012:user/dev"]);
}

async function mergedPolicy(page) {
  const policy = (...actions) => JSON.stringify({ Version: "2012-10-17", Statement: actions.map((action) => allow(action)) });
  const store = (text) => python(`iam.put_user_policy(UserName="member", PolicyName="p", PolicyDocument='${text}')`);
  store(policy("kms:ListKeys"));
  await page.goto("/person?kind=user&name=member&tab=inline&policy=p");
  await editorOf(page).fill(policy("kms:ListKeys", "iam:ListRoles"));
  store(policy("kms:ListAliases"));
  await page.send("Save policy");
  await page.sees("Your changes were merged with theirs.");
  assert.equal(await editorOf(page).inputValue(), policy("kms:ListAliases", "iam:ListRoles"));
  await page.send("Save policy");
  await page.sees("Changes saved.");
}

async function folderAdvice(page) {
  await page.goto("/people?kind=policy&create=1");
  const statement = allow("secretsmanager:GetSecretValue", "arn:aws:secretsmanager:*:*:secret:prod/");
  await editorOf(page).fill(JSON.stringify({ Version: "2012-10-17", Statement: [statement] }));
  await page.sees("Add * to match every secret in the folder.");
}

async function oneNewGroup(page) {
  await page.goto("/add-person");
  await page.textbox("Name").fill("newcomer");
  await page.textbox("New group (optional)").fill("Dev Team");
  await page.send("Add person");
  await page.sees("and no spaces");
  assert(!conclave("iam", "list-groups").includes("Team"));
}

async function grantReport(page) {
  await page.goto("/us-east-1/grant?to=user/member&name=empty/");
  await page.send("Grant access");
  assert.equal((await page.reload()).request().method(), "GET");
  await page.sees("No secret matches empty/ yet.");
  await page.send("Continue", "link");
}

async function replacedRow(page) {
  await page.goto("/us-east-1/access?name=empty/");
  await page.send("Revoke empty/ from user/member");
  conclave("access", "remove", "user/member", "--yes");
  conclave("iam", "create-user", "member");
  conclave("access", "grant", "empty/", "--to", "user/member");
  await page.send("Revoke access");
  await page.sees("The user has been deleted or replaced");
  await page.button("Revoke empty/ from user/member").waitFor();
}

async function offeredSettings() {
  await create("dev/app", "x");
  conclave("access", "grant", "dev/", "--to", "user/dev", "--write");
  const page = await signedInAs("dev");
  await page.goto(secretUrl("dev/app", "more"));
  assert.match(await page.button("Add tag").getAttribute("title"), /condition on aws:TagKeys/);
  assert.match(await page.button("Change key").getAttribute("title"), /condition on secretsmanager:KmsKeyId/);
  assert(await page.button("Save expiry date").isEnabled());
  assert(await page.button("Save description").isEnabled());
  await page.goto(secretUrl("forbidden"));
  await page.sees("because no identity-based policy allows the secretsmanager:GetSecretValue action");
}

async function namedObstacles(page) {
  const key = python(`print(kms.create_key()["KeyMetadata"]["KeyId"])`).trim();
  await secrets.createSecret({ Name: "keyed", SecretString: "x", KmsKeyId: key });
  const tagger = await signedInAs("tagger");
  await tagger.goto(secretUrl("keyed"));
  await tagger.sees("because it needs kms:Decrypt on the secret's KMS key");
  await tagger.goto(secretUrl("keyed", "more"));
  assert(await tagger.button("Add tag").isEnabled());

  python(`kms.disable_key(KeyId="${key}")`);
  await page.goto(secretUrl("keyed"));
  await page.sees(`the KMS key ${key} is disabled`);
  await axe(page);
  await page.send("View the key", "link");
  assert(page.url().includes(key));
}

async function spacedCode() {
  const created = python(`print(iam.create_virtual_mfa_device(VirtualMFADeviceName="dev")["VirtualMFADevice"]["Base32StringSeed"].decode())`);
  const code = (offset) => totp(created.trim(), step + offset);
  const step = Math.floor(Date.now() / 30_000);
  python(`iam.enable_mfa_device(UserName="dev", SerialNumber="arn:aws:iam::123456789012:mfa/dev", AuthenticationCode1="${code(-1)}", AuthenticationCode2="${code(0)}")`);
  const page = await open();
  await page.goto("/sign-in");
  await signIn(page, "dev", PASSWORD, { "MFA code (if enabled)": code(1).replace(/^.../, "$& ") });
  await page.heading("Secrets").waitFor();
}

run(async () => {
  const onlyTeam = { "ForAllValues:StringEquals": { "aws:TagKeys": ["team"] } };
  createUsers({ dev: [], tagger: [allow("secretsmanager:*", "*", onlyTeam)] });
  python(`
for name in ["leaver", "trusted", "member"]:
    iam.create_user(UserName=name)
principals = [f"arn:aws:iam::123456789012:user/{name}" for name in ["dev", "trusted"]]
statement = {"Effect": "Allow", "Principal": {"AWS": principals}, "Action": "sts:AssumeRole"}
iam.create_role(RoleName="ops", AssumeRolePolicyDocument=json.dumps({"Version": "2012-10-17", "Statement": [statement]}))`);
  const page = await signedIn();
  const checks = [
    mergedKeys, disputedText, staleRollback, keysAfterRollback, utf16Files, removedPerson, prunedTrust, mergedPolicy, folderAdvice, oneNewGroup,
    grantReport, replacedRow, offeredSettings, namedObstacles, spacedCode,
  ];
  for (const check of checks) await check(page);
});
