// A form applies only to what its page showed, and only once: after a colleague's change, a double click, a reload or
// Back, and in a session that has changed or expired. Needs a cluster whose clock can be moved.

const { CANARY, PASSWORD, allow, assert, axe, conclave, conclaveJson, createUsers, python, run, secretUrl, secrets, signedInAs } = require("./kit.cjs");

/** The default idle timeout. */
const IDLE_MINUTES = 30;

const descriptionOf = async (SecretId) => (await secrets.describeSecret({ SecretId })).Description;

async function describe(page, name, text) {
  await page.goto(secretUrl(name, "more"));
  await page.textbox("Description").fill(text);
}

async function changedSettings(page) {
  await secrets.createSecret({ Name: "app", SecretString: CANARY });
  await describe(page, "app", "mine");
  await secrets.updateSecret({ SecretId: "app", Description: "theirs" });
  await page.send("Save description");
  await page.sees("The secret has changed since this page was loaded");
  await axe(page, "stale form");
  assert.equal(await descriptionOf("app"), "theirs");

  // A new value and a read change nothing that this tab shows.
  await secrets.putSecretValue({ SecretId: "app", SecretString: `${CANARY}-2` });
  await secrets.getSecretValue({ SecretId: "app" });
  await page.send("Save description");
  await page.sees("Changes saved.");
  assert.equal(await descriptionOf("app"), "mine");
}

async function replacedSecret(page) {
  await secrets.createSecret({ Name: "old", SecretString: CANARY });
  await page.goto(secretUrl("old", "more"));
  await page.send("Delete secret");
  await secrets.deleteSecret({ SecretId: "old", ForceDeleteWithoutRecovery: true });
  await secrets.createSecret({ Name: "old", SecretString: CANARY });
  for (const field of await page.locator("input[name=confirm]:visible").all()) await field.fill("old");
  await page.send("Schedule deletion");
  await page.sees("The secret has been deleted or replaced");
  assert.equal((await secrets.describeSecret({ SecretId: "old" })).DeletedDate, undefined);
}

async function replacedUser(page) {
  python(`iam.create_user(UserName="dora")`);
  await page.goto("/person?kind=user&name=dora&tab=keys");
  python(`iam.delete_user(UserName="dora"); iam.create_user(UserName="dora")`);
  await page.send("Create access key");
  await page.sees("The user has been deleted or replaced");
  assert.equal(python(`print(len(iam.list_access_keys(UserName="dora")["AccessKeyMetadata"]))`).trim(), "0");
}

async function replacedChoices(page) {
  const recreate = () => python(`iam.delete_user(UserName="dora"); iam.create_user(UserName="dora")`);
  python(`iam.create_group(GroupName="admins")`);
  await page.goto("/person?kind=group&name=admins&tab=join");
  await page.checkbox("dora").check();
  recreate();
  await page.button("Add users").click();
  await page.sees("The user dora has been changed or replaced");
  assert.equal(python(`print(len(iam.get_group(GroupName="admins")["Users"]))`).trim(), "0");

  await page.goto("/us-east-1/grant?to=user/dora&name=app");
  recreate();
  await page.send("Grant access");
  await page.sees("The user dora has been changed or replaced");
  assert(!conclave("access", "list").includes("dora"));
  await page.send("Grant access");
  assert(conclave("access", "list").includes("dora"));
}

async function changedConsequences(page) {
  const key = python(`print(kms.create_key()["KeyMetadata"]["KeyId"])`).trim();
  await page.goto(`/us-east-1/key?name=${key}`);
  await page.send("Disable");
  await secrets.createSecret({ Name: "on-key", SecretString: CANARY, KmsKeyId: key });
  await page.send("Disable key");
  await page.sees("What this affects has changed");
  await page.sees("on-key");
  await axe(page, "changed confirmation");
  assert.equal((await secrets.getSecretValue({ SecretId: "on-key" })).SecretString, CANARY);
  await page.send("Disable key");
  await page.sees("Changes saved.");
}

async function undoAfterAnotherDeletion(page) {
  const names = ["gone/mine", "gone/theirs"];
  for (const Name of names) await secrets.createSecret({ Name, SecretString: CANARY });
  await page.goto("/us-east-1/secrets?prefix=gone/");
  for (const box of await page.locator("input[name=chosen]").all()) await box.check();
  await page.send("Delete selected");
  await page.locator("input[name=confirm]").fill("delete");
  await page.send("Delete 2 secrets");
  await secrets.restoreSecret({ SecretId: "gone/theirs" });
  await secrets.deleteSecret({ SecretId: "gone/theirs", RecoveryWindowInDays: 7 });
  await page.send("Undo");
  const deleted = await Promise.all(names.map(async (SecretId) => "DeletedDate" in (await secrets.describeSecret({ SecretId }))));
  assert.deepEqual(deleted, [false, true]);
}

async function doubleClicks(page) {
  await secrets.createSecret({ Name: "rows", SecretString: JSON.stringify({ a: CANARY, b: CANARY, c: CANARY }) });
  await page.goto(secretUrl("rows"));
  await page.send("Edit");
  const keys = () => page.textbox("Key").evaluateAll((fields) => fields.map((field) => field.value));
  const remove = await page.button("Remove").first().boundingBox();
  await page.mouse.move(remove.x + 5, remove.y + 5);
  const click = async (clickCount) => {
    await page.mouse.down({ clickCount });
    await page.mouse.up({ clickCount });
  };
  // This is the second click of a double click on Edit.
  await click(2);
  assert.deepEqual(await keys(), ["a", "b", "c"]);
  await click(1);
  await click(2);
  assert.deepEqual(await keys(), ["b", "c"]);
}

async function backAndReload(page) {
  await secrets.createSecret({ Name: "tagged", SecretString: CANARY, Tags: [{ Key: "team", Value: "shop" }] });
  await page.goto(secretUrl("tagged", "more"));
  await page.send("Remove");
  await page.locator(".confirmation .destructive").click();
  await page.sees("Changes saved.");
  await secrets.tagResource({ SecretId: "tagged", Tags: [{ Key: "team", Value: "again" }] });
  const posts = () => page.requests.filter((request) => request.method() === "POST").length;
  const before = posts();
  await page.reload();
  await page.goBack();
  await page.heading("Tags").waitFor();
  await page.reload();
  await page.sees("again");
  assert.equal(posts(), before);
}

async function signInInNewTab(page, user) {
  const tab = await page.context().newPage();
  await tab.goto("/sign-in");
  await tab.getByLabel("User name").fill(user);
  await tab.getByLabel("Password", { exact: true }).fill(PASSWORD);
  await tab.getByRole("button", { name: "Sign in", exact: true }).click();
  await tab.locator("header").getByText(user, { exact: true }).waitFor();
  await tab.close();
}

async function anotherUser(page) {
  await describe(page, "app", "by ann");
  await signInInNewTab(page, "bert");
  await page.send("Save description");
  await page.sees("This form was opened by another user or role");
  assert.equal(await descriptionOf("app"), "mine");
  await signInInNewTab(page, "ann");
}

async function expiredSession(page) {
  await describe(page, "app", "after a break");
  const moveClock = (minutes) => conclave("dev", "fault", "clock", "1", `+${minutes}m`, "--data-dir", process.env.CLUSTER_DIR);
  moveClock(IDLE_MINUTES / 2);
  // A page that refreshes itself does not keep the session alive.
  assert(await page.evaluate(async () => !(await fetch("/home", { headers: { "conclave-refresh": "1" } })).redirected));
  moveClock(IDLE_MINUTES + 1);
  await page.button("Save description").click();
  await page.sees("Your session has expired or was revoked. Nothing was saved.");
  assert.equal(await page.textbox("Description").inputValue(), "after a break");

  await signInInNewTab(page, "ann");
  await page.send("Save description");
  await page.sees("Changes saved.");
  // The SDK's signatures no longer match the node's clock.
  assert.equal(conclaveJson("secret", "describe", "app").Description, "after a break");
}

run(async () => {
  createUsers({ ann: [allow("*")], bert: [allow("secretsmanager:*")] });
  const page = await signedInAs("ann");
  const concurrent = [changedSettings, replacedSecret, replacedUser, replacedChoices, changedConsequences, undoAfterAnotherDeletion];
  for (const check of [...concurrent, doubleClicks, backAndReload, anotherUser, expiredSession]) await check(page);
});
