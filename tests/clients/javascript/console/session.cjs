// A user's own access keys and password, switching roles, and forms that outlive their session or the quorum.

const { CANARY, PASSWORD, allow, assert, conclave, consoles, createUsers, eventually, nodes, python, run, screenshot, secretUrl, secrets, shots, signIn, signedInAs } = require("./kit.cjs");

const OWN_USER = "arn:aws:iam::*:user/$" + "{aws:username}";
const DESCRIPTION = `"Quoted" <b>&amp; ünïcode`;

const keysOf = (user) => JSON.parse(python(`print(json.dumps([key["Status"] for key in iam.list_access_keys(UserName="${user}")["AccessKeyMetadata"]]))`));
const descriptionOf = async (SecretId) => (await secrets.describeSecret({ SecretId })).Description;

async function accessKeys(page) {
  await page.goto("/me");
  await page.send("Create access key");
  await page.sees("AWS_ACCESS_KEY_ID=AKIA");
  await page.reload();
  await page.heading("Security credentials").waitFor();
  assert.deepEqual(keysOf("ann"), ["Active"]);
  await shots(page, "me");
  await page.send("Deactivate");
  await page.sees("fail immediately");
  assert.deepEqual(keysOf("ann"), ["Active"]);
  await page.send("Deactivate key");
  assert.deepEqual(keysOf("ann"), ["Inactive"]);
  await page.send("Delete");
  await page.send("Delete key");
  assert.deepEqual(keysOf("ann"), []);
}

/** Creating a key needs no permission to list keys, and nothing else is offered. */
async function singlePermission() {
  const page = await signedInAs("bert", { javaScriptEnabled: false });
  await page.goto("/me");
  assert.deepEqual(await page.locator("main form button").allInnerTexts(), ["Switch role", "Create access key"]);
  await page.send("Create access key");
  // Without JavaScript, a reload sends the form again.
  await page.reload();
  await page.sees("no other key was created");
  assert.deepEqual(keysOf("bert"), ["Active"]);
}

async function switchRole(page, role, shownAs = role) {
  await page.goto("/me");
  await page.textbox("Role").fill(role);
  await page.send("Switch role");
  await page.locator("header").getByText(`ann as ${shownAs}`).waitFor();
}

/** Returns whether this cookie alone is a valid session. */
async function isValid({ value }) {
  const response = await fetch(`${consoles[0]}/home`, { headers: { cookie: `__Host-conclave=${value}` } });
  return response.ok && new URL(response.url).pathname === "/home";
}

const validities = (cookies) => Promise.all(cookies.map(isValid));

async function roles(page) {
  await switchRole(page, "first");
  await shots(page, "switched");
  await switchRole(page, "second");
  const switched = (await page.context().cookies()).sort((one, other) => one.name.localeCompare(other.name));
  await page.send("Switch back to ann");
  await page.locator("header").getByText("ann", { exact: true }).waitFor();
  assert.equal(await page.getByRole("button", { name: /^Switch back/ }).count(), 0);
  assert.deepEqual(await validities(switched), [false, true], "switching back revokes the role's session");

  await switchRole(page, "first");
  const both = await page.context().cookies();
  await page.locator("header").getByText("ann as first").click();
  await page.send("Sign out");
  assert.deepEqual(await page.context().cookies(), []);
  assert.deepEqual(await validities(both), [false, false], "signing out revokes both sessions");

  // The role's session can end first. Signing out still revokes the other, and any other request returns to it.
  for (const isSignOut of [true, false]) {
    await signIn(page, "ann", PASSWORD);
    await switchRole(page, "first");
    const held = await page.context().cookies();
    conclave("iam", "revoke-sessions", "--role-name", "first");
    assert.equal((await validities(held)).filter(Boolean).length, 1);
    if (isSignOut) await page.locator("header").getByText("ann as first").click();
    await page.send(isSignOut ? "Sign out" : "Switch back to ann");
    assert(!(await page.context().cookies()).some(({ name }) => name.endsWith("-original")));
    if (isSignOut) assert.deepEqual(await validities(held), [false, false]);
  }

  await page.sees("You are back in your own session.");
  await page.locator("header").getByText("ann", { exact: true }).waitFor();

  for (const name of ["ops", "team/ops", "/team/ops", "role/team/ops"]) {
    await switchRole(page, name, "ops");
    await page.send("Switch back to ann");
  }

  // The browser's next user does not inherit the session to switch back to.
  await switchRole(page, "first");
  await page.goto("/sign-in");
  await signIn(page, "ann", PASSWORD);
  assert.deepEqual((await page.context().cookies()).map(({ name }) => name), ["__Host-conclave"]);
}

async function password(page) {
  await page.goto("/me");
  const change = async (again) => {
    for (const [label, text] of [["Current password", PASSWORD], ["New password", `${CANARY}-new`], ["Confirm new password", again]]) {
      await page.getByLabel(label, { exact: true }).fill(text);
    }
    await page.send("Change password");
  };
  await change("something else entirely");
  await page.sees("The new passwords do not match.");
  await change(`${CANARY}-new`);
  assert.equal(new URL(page.url()).searchParams.get("reason"), "changed");
  await signIn(page, "ann", `${CANARY}-new`);
  await page.heading("Security credentials").waitFor();
}

async function editDescription(page, text) {
  await page.goto(secretUrl("app", "more"));
  await page.textbox("Description").fill(text);
  return page.locator("form", { has: page.textbox("Description") }).getByRole("button").first();
}

async function revokedSession(page) {
  const save = await editDescription(page, DESCRIPTION);
  conclave("iam", "revoke-sessions", "--user-name", "carol");
  await save.click();
  await page.heading("Session ended").waitFor();
  await screenshot(page, "resend-light");
  assert(!(await page.locator("body").innerText()).includes("Quoted"));
  assert.equal(await descriptionOf("app"), undefined);

  const tab = await page.context().newPage();
  await tab.goto("/me");
  assert.equal(new URL(tab.url()).search, "?reason=revoked&next=%2Fme");
  await tab.getByLabel("User name").fill("carol");
  await tab.getByLabel("Password", { exact: true }).fill(PASSWORD);
  await tab.getByRole("button", { name: "Sign in", exact: true }).click();
  await tab.waitForURL("/me");
  await tab.close();
  await page.send("Send again");
  assert.equal(await descriptionOf("app"), DESCRIPTION);
}

/** A user's own password is never returned for sending again. */
async function revokedPasswordChange(page) {
  await page.goto("/me");
  for (const label of ["Current password", "New password", "Confirm new password"]) await page.getByLabel(label, { exact: true }).fill(PASSWORD);
  conclave("iam", "revoke-sessions", "--user-name", "carol");
  await page.send("Change password");
  await page.sees("Your session was revoked or is no longer valid. Nothing was saved.");
  assert(!(await page.content()).includes(CANARY));
  await signIn(page, "carol", PASSWORD);
}

async function lostQuorum(page) {
  const save = await editDescription(page, "saved later");
  const signal = (name) => nodes().slice(1).map(({ pid }) => process.kill(pid, name));
  signal("SIGSTOP");
  try {
    await save.click({ timeout: 90_000 });
    await page.heading("Change not confirmed").waitFor();
  } finally {
    signal("SIGCONT");
  }
  await eventually("the quorum returns", () => descriptionOf("app").then(() => true, () => false));
  await page.send("Send again");
  // A resumed node can still force an election. The page then offers the same input again.
  const retry = page.button("Send again").or(page.button("Save description"));
  for (let tries = 0; await page.getByRole("alert").count(); tries += 1) {
    assert(tries < 5);
    await page.send(await retry.textContent());
  }
  await page.sees("Changes saved.");
  assert.equal(await descriptionOf("app"), "saved later");
}

run(async () => {
  createUsers({
    ann: [allow(["iam:*AccessKey*", "iam:ChangePassword", "iam:*MFADevice*"], [OWN_USER, "arn:aws:iam::*:mfa/*"]), allow("sts:AssumeRole")],
    bert: [allow("iam:CreateAccessKey", OWN_USER)],
    carol: [allow(["secretsmanager:*", "iam:ChangePassword"])],
  });
  python(`
for name, path in [("first", "/"), ("second", "/"), ("ops", "/team/")]:
    iam.create_role(RoleName=name, Path=path, AssumeRolePolicyDocument=json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": {"AWS": "123456789012"}, "Action": "sts:AssumeRole"}]}))
iam.put_role_policy(RoleName="first", PolicyName="chain", PolicyDocument=json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "sts:AssumeRole", "Resource": "*"}]}))`);
  await secrets.createSecret({ Name: "app", SecretString: CANARY });
  const ann = await signedInAs("ann");
  await accessKeys(ann);
  await singlePermission();
  await roles(ann);
  await password(ann);
  const carol = await signedInAs("carol", { javaScriptEnabled: false });
  await revokedSession(carol);
  await revokedPasswordChange(carol);
  await lostQuorum(carol);
});
