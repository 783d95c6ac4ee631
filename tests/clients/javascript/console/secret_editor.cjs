// The value editor neither loses nor alters input. Needs three nodes.

const {
  CANARY, PASSWORD, allow, assert, conclave, createUsers, nodes, run, secretUrl, secrets, shots, signedIn, signedInAs, valueOf: read, versionsOf,
} = require("./kit.cjs");

async function edit(page, Name, SecretString) {
  await secrets.createSecret({ Name, SecretString });
  await page.goto(secretUrl(Name));
  await page.send("Edit");
}

async function save(page) {
  await page.send("Review changes");
  await page.send("Save");
  await page.sees("New version saved.");
}

async function rows(page) {
  await edit(page, "rows", '{"Port":5432,"password":"old"}');
  const password = page.textbox("password");
  await page.textbox("Key").first().fill("port");
  await password.fill("hunter2 ");
  await page.sees("Ends with a space.");
  await shots(page, "secret-editor");
  await page.checkbox("Keep whitespace around values").check();
  await password.press("Enter");
  await page.locator('[data-name="space"]').waitFor();
  await shots(page, "secret-review");
  await page.goBack();
  assert.equal(await password.inputValue(), "hunter2 ");

  page.staysOnWarning = true;
  await page.link("Skip to main content").press("Enter");
  for (const key of "/n?e") await page.keyboard.press(key);
  await Promise.all([page.waitForEvent("dialog"), page.link("Versions").click({ noWaitAfter: true })]);
  page.staysOnWarning = false;
  await page.button("Trim").click();
  await save(page);
  assert.equal(page.leaveWarnings, 1);
  assert.equal(await read("rows"), '{"port":5432,"password":"hunter2"}');
}

async function exactText(page) {
  const kept = [
    ["\r\nold\r\n", "\r\nnew\r\n"],
    ['{"a":"\\ud800","b":"old"}', '{"a":"\\ud800","b":"new"}'],
  ];
  for (const [index, [before, after]] of kept.entries()) {
    await edit(page, `kept-${index}`, before);
    await page.textbox("New value").fill((await page.textbox("New value").inputValue()).replace("old", "new"));
    await page.checkbox("Keep whitespace around values").check();
    await save(page);
    assert.equal(await read(`kept-${index}`), after);
  }
  const refused = { "a\r\nb\n": "mixes LF and CRLF", "a\rb": "carriage return without a line feed", "a\0": "NUL character" };
  for (const [index, [text, reason]] of Object.entries(refused).entries()) {
    await edit(page, `refused-${index}`, text);
    await page.sees(reason);
    assert.equal(await page.textbox("New value").inputValue(), "");
  }
}

async function rotated(page) {
  conclave("rotator", "create", "pg", "--builtin", "postgres", "--allow-host", "db.invalid", "--allow-user", "app");
  await secrets.createSecret({ Name: "rotated", SecretString: '{"password":"x"}' });
  const RotationLambdaARN = "arn:aws:lambda:us-east-1:123456789012:function:pg";
  await secrets.rotateSecret({ SecretId: "rotated", RotationLambdaARN, RotationRules: { AutomaticallyAfterDays: 30 }, RotateImmediately: false });
  await page.goto(secretUrl("rotated"));
  await page.send("Edit");
  await page.sees("does not change the password in the database");
}

async function cancelledConfirmation(page) {
  const immediately = page.checkbox("Rotate immediately after saving");
  await page.goto(secretUrl("rotated", "rotation"));
  await page.getByText("Edit rotation").click();
  await immediately.check();
  await page.send("Save rotation");
  await page.send("Cancel");
  assert(await immediately.isChecked());
}

async function expiredSession() {
  createUsers({ ann: [allow("secretsmanager:*")] });
  const page = await signedInAs("ann");
  await edit(page, "expired", "old");
  await page.textbox("New value").fill(CANARY);
  await page.send("Review changes");
  conclave("iam", "revoke-sessions", "--user-name", "ann");
  await page.button("Save").click();
  await page.sees("Your session has expired or was revoked. Nothing was saved.");
  assert.equal(await read("expired"), "old");
  assert(!(await page.evaluate(() => JSON.stringify([localStorage, sessionStorage, history.state]))).includes(CANARY));

  const [tab] = await Promise.all([page.context().waitForEvent("page"), page.link("Sign in again in a new tab").click()]);
  await tab.getByLabel("User name").fill("ann");
  await tab.getByLabel("Password", { exact: true }).fill(PASSWORD);
  await tab.getByRole("button", { name: "Sign in", exact: true }).click();
  await tab.getByRole("heading", { name: "Secrets", exact: true }).waitFor();
  await page.send("Save");
  assert.equal(await read("expired"), CANARY);
}

async function lostQuorum(page) {
  await edit(page, "quorum", "old");
  await page.textbox("New value").fill(CANARY);
  await page.send("Review changes");
  const others = nodes().slice(1);
  for (const { pid } of others) process.kill(pid, "SIGSTOP");
  try {
    await page.button("Save").click();
    await page.sees("Your input is still here");
  } finally {
    for (const { pid } of others) process.kill(pid, "SIGCONT");
  }
  // The SDK retries until the cluster has a leader again.
  await secrets.describeSecret({ SecretId: "quorum" });
  await page.send("Save");
  assert.equal(await read("quorum"), CANARY);
  assert.equal(await versionsOf("quorum"), 2);
}

run(async () => {
  const page = await signedIn();
  await rows(page);
  await exactText(page);
  await rotated(page);
  await cancelledConfirmation(page);
  await expiredSession();
  await lostQuorum(page);
});
