// Checks that the wizard needs only CreateSecret, and that it can be submitted again after each kind of failure.
const { CANARY, PASSWORD, allow, assert, conclave, conclaveJson, createUsers, nodes, python, run, secrets, signedInAs, valueOf: storedValue, versionsOf } = require("./kit.cjs");

const USER = "writer";

function grant(...Statement) {
  python(`iam.put_user_policy(UserName="${USER}", PolicyName="own", PolicyDocument='${JSON.stringify({ Version: "2012-10-17", Statement })}')`);
}

/** Fills in the wizard and stops at the review. */
async function review(page, name) {
  await page.goto("/us-east-1/store");
  await page.textbox("Key").fill("token");
  await page.textbox("token").fill(CANARY);
  await page.button("Next").click();
  await page.textbox("Secret name").fill(name);
  await page.button("Next").click();
  await page.button("Next").click();
}

async function storeAndVerify(page, name) {
  await page.send("Store");
  await page.sees("Secret stored.");
  assert.deepEqual(JSON.parse(await storedValue(name)), { token: CANARY });
  assert.equal(await versionsOf(name), 1);
}

async function withCreateSecretOnly(page) {
  await review(page, "minimal");
  await page.button("Previous").click();
  await page.sees("Setting up rotation requires the secretsmanager:RotateSecret permission.");
  await page.button("Next").click();
  await storeAndVerify(page, "minimal");
}

async function afterSessionExpiry(page) {
  await review(page, "expired");
  conclave("iam", "revoke-sessions", "--user-name", USER);
  await page.button("Store").click();
  await page.sees("Your session has expired or was revoked. Nothing was saved.");
  const other = await page.context().newPage();
  await other.goto("/sign-in");
  await other.getByLabel("User name", { exact: true }).fill(USER);
  await other.getByLabel("Password", { exact: true }).fill(PASSWORD);
  await Promise.all([other.waitForEvent("load"), other.keyboard.press("Enter")]);
  await other.close();
  await storeAndVerify(page, "expired");
}

async function afterPartialFailure(page) {
  const creates = allow(["secretsmanager:CreateSecret", "secretsmanager:DescribeSecret", "kms:*", "conclave:CreateRotator"]);
  grant(creates, allow("secretsmanager:RotateSecret", "arn:aws:secretsmanager:*:*:secret:elsewhere/*"));
  await review(page, "partial");
  await page.getByRole("button", { name: "Choose secret type" }).click();
  await page.combobox("Encryption key").selectOption("Add new key");
  await page.textbox("Alias").fill("partial");
  await page.getByRole("button", { name: "Configure rotation" }).click();
  await page.checkbox("Automatic rotation").check();
  await page.combobox("Rotator type").selectOption("PostgreSQL or Redshift");
  // The value names no host, so the rotator never connects to anything.
  await page.textbox("Allowed hosts").fill("127.0.0.1");
  await page.textbox("Allowed users").fill("app");
  await page.button("Next").click();
  await page.button("Store").click();
  await page.sees("Created: the rotator partial, the key alias/partial, the secret partial. Not created by this attempt: the rotation schedule.");
  const keys = () => python(`print(len(kms.list_keys()["Keys"]))`);
  const keysBefore = keys();

  // A repeated CreateSecret would ignore this change.
  grant(creates, allow("secretsmanager:RotateSecret"));
  await page.button("Previous").click();
  await page.textbox("Description").fill("added too late");
  await page.getByRole("button", { name: "Review" }).click();
  await page.button("Store").click();
  await page.sees("A secret with this name already exists.");
  await page.textbox("Description").fill("");
  await page.getByRole("button", { name: "Review" }).click();
  await page.send("Store");
  await page.sees("Secret stored.");
  assert((await secrets.describeSecret({ SecretId: "partial" })).RotationEnabled);
  assert.equal(keys(), keysBefore);
  assert.equal(conclaveJson("rotator", "list").rotators.length, 1);
}

async function afterQuorumLoss(page) {
  await review(page, "no-quorum");
  const others = nodes().slice(1);
  for (const { pid } of others) process.kill(pid, "SIGSTOP");
  try {
    await page.button("Store").click();
    await page.sees("Your input is still here");
  } finally {
    for (const { pid } of others) process.kill(pid, "SIGCONT");
  }
  // The SDK retries until the cluster has a leader again.
  await storedValue("minimal");
  await storeAndVerify(page, "no-quorum");
}

run(async () => {
  createUsers({ [USER]: [allow("secretsmanager:CreateSecret")] });
  const page = await signedInAs(USER);
  for (const task of [withCreateSecretOnly, afterSessionExpiry, afterPartialFailure, afterQuorumLoss]) await task(page);
});
