// Filling the gaps between environments, and forms that must act on what they showed and keep what they did not mention.

const { CANARY, allow, assert, axe, conclave, conclaveJson, createUsers, run, secretUrl, secrets, shots, signedIn, signedInAs, valueOf: read } = require("./kit.cjs");

const COMPARE = "/us-east-1/compare?env=dev&env=prod";
const SHOP = { HOST: CANARY, PORT: 5432, TLS: false, POOL: { max: 5 } };

const create = (Name, value, more = {}) => secrets.createSecret({ Name, SecretString: typeof value === "string" ? value : JSON.stringify(value), ...more });
const describe = (SecretId) => secrets.describeSecret({ SecretId });
const fieldsOf = async (name) => JSON.parse(await read(name));
const isAbsent = (name) => assert.rejects(describe(name), { name: "ResourceNotFoundException" });

async function typedRowsKeepTheirTypes(page) {
  await create("dev/shop", SHOP);
  await create("prod/other", CANARY);
  await page.goto(`${COMPARE}&path=shop`);
  await page.send("Missing: create prod/shop", "link");
  assert(!("LastAccessedDate" in (await describe("dev/shop"))), "the types are listed without a read");
  for (const [key, text] of Object.entries({ HOST: "007", PORT: "many", TLS: "false", POOL: '{"max":9}' })) await page.textbox(key).fill(text);
  await page.button("Next").click();
  await page.button("Store").click();
  await page.sees('"PORT" is a number');
  await page.textbox("PORT").fill("6432");
  await page.button("Next").click();
  await page.send("Store");
  assert.deepEqual(await fieldsOf("prod/shop"), { HOST: "007", PORT: 6432, TLS: false, POOL: { max: 9 } });

  await secrets.putSecretValue({ SecretId: "dev/shop", SecretString: JSON.stringify({ ...SHOP, DEBUG: true, LIMIT: 1.5, TOKEN: CANARY }) });
  await page.goto(`${COMPARE}&path=shop`);
  await page.send("Missing: add DEBUG to prod/shop");
  await page.locator("textarea:focus").pressSequentially("false\n");
  await page.send("Save");
  assert.equal((await fieldsOf("prod/shop")).DEBUG, false);
}

async function keyIsCopied(page) {
  await page.goto(`${COMPARE}&path=shop`);
  await shots(page, "compare-copy");
  await page.send("Copy from dev/ to prod/shop: LIMIT");
  await page.sees("Add LIMIT to prod/shop.");
  await axe(page);

  const changed = { ...(await fieldsOf("prod/shop")), HOST: "colleague" };
  await secrets.putSecretValue({ SecretId: "prod/shop", SecretString: JSON.stringify(changed) });
  await page.send("Copy");
  await page.sees("have changed since you reviewed the copy");
  assert.deepEqual(await fieldsOf("prod/shop"), changed);
  await page.send("Copy");
  await page.sees("Copied.");
  assert.deepEqual(await fieldsOf("prod/shop"), { ...changed, LIMIT: 1.5 });
}

async function folderIsCopied(page) {
  const deny = { Effect: "Deny", Principal: "*", Action: "secretsmanager:CancelRotateSecret", Resource: "*" };
  await create("dev/mail/relay", CANARY, { Tags: [{ Key: "team", Value: "mail" }] });
  await secrets.putResourcePolicy({ SecretId: "dev/mail/relay", ResourcePolicy: JSON.stringify({ Version: "2012-10-17", Statement: [deny] }) });
  await secrets.createSecret({ Name: "dev/keystore", SecretBinary: new Uint8Array([0x80, 0]) });
  await create("dev/other", "dev's own");
  for (const name of ["dev/zombie", "prod/zombie"]) await create(name, CANARY);
  await secrets.deleteSecret({ SecretId: "prod/zombie" });
  const before = await fieldsOf("prod/shop");

  await page.goto(COMPARE);
  await page.send("Copy all that is missing");
  await page.sees("Nothing was copied. Cannot copy dev/zombie to prod/zombie");
  await isAbsent("prod/keystore");

  await secrets.restoreSecret({ SecretId: "prod/zombie" });
  await page.send("Copy all that is missing");
  assert.deepEqual(await page.getByRole("main").getByRole("listitem").allInnerTexts(), [
    "Create prod/keystore.",
    "Create prod/mail/relay, with the Deny statements of the source, the tag team=mail.",
    "Add TOKEN to prod/shop.",
  ]);
  assert(!(await page.content()).includes(CANARY));
  await page.send("Copy");
  await page.heading("Nothing is missing from these secrets").waitFor();
  assert.deepEqual(await fieldsOf("prod/shop"), { ...before, TOKEN: CANARY });
  assert.equal(await read("prod/other"), CANARY);
  assert.equal(await read("prod/mail/relay"), CANARY);
  assert.deepEqual([...(await secrets.getSecretValue({ SecretId: "prod/keystore" })).SecretBinary], [0x80, 0]);
  assert.deepEqual(JSON.parse((await secrets.getResourcePolicy({ SecretId: "prod/mail/relay" })).ResourcePolicy).Statement, [deny]);
}

async function developerIsOfferedWhatWorks() {
  const dev = "arn:aws:secretsmanager:*:*:secret:dev/*";
  const limits = { "ForAllValues:StringEquals": { "aws:TagKeys": ["team"] }, Null: { "secretsmanager:KmsKeyId": "true" } };
  createUsers({ ann: [], bob: [allow("secretsmanager:*", dev, limits)] });
  conclave("access", "grant", "dev/", "qa/", "--to", "ann", "--write");
  const ann = await signedInAs("ann");
  await ann.goto("/us-east-1/store");
  assert.equal(await ann.locator("[name=tags]").count(), 0);
  await ann.goto("/us-east-1/secrets?prefix=dev/");
  await ann.checkbox("dev/shop").check();
  assert.equal(await ann.button("Add tag").count(), 0);
  await ann.goto("/us-east-1/compare?env=dev&env=qa");
  await ann.send("Copy all that is missing");
  await ann.sees("Nothing was copied.");
  await isAbsent("qa/keystore");
  await ann.send("Copy from dev/ to qa/shop");
  await ann.send("Copy");
  assert.equal(await read("qa/shop"), await read("dev/shop"));

  const bob = await signedInAs("bob");
  await bob.goto("/us-east-1/store?name=dev/tagged");
  assert.deepEqual(await bob.combobox("Encryption key").getByRole("option").allTextContents(), ["aws/secretsmanager (default)"]);
  await bob.textbox("Key").fill("KEY");
  await bob.textbox("KEY").fill(CANARY);
  await bob.button("Next").click();
  for (const [tags, error] of [["owner=bob", "with the tag “owner”"], ["conclave:expires=03/04/2027", "is ambiguous"]]) {
    await bob.textbox("Tags").fill(tags);
    await bob.button("Store").click();
    await bob.sees(error);
  }
}

async function bulkActionsSpareWhatWasNotShown(page) {
  const Tags = [{ Key: "tier", Value: "web" }];
  for (const name of ["bulk/a", "bulk/b"]) await create(name, CANARY, { Tags });
  await page.goto("/us-east-1/secrets?prefix=bulk/");
  await page.checkbox("bulk/a").check();
  await page.textbox("Tag key").fill("tier");
  await page.send("Remove tag");
  await secrets.tagResource({ SecretId: "bulk/a", Tags: [{ Key: "tier", Value: "data" }] });
  await page.send("Remove tag");
  await page.sees("“data” → no tag");

  await page.goto("/us-east-1/secrets?prefix=bulk/");
  await page.button("Select all").click();
  await page.send("Delete selected");
  await secrets.deleteSecret({ SecretId: "bulk/b", ForceDeleteWithoutRecovery: true });
  await create("bulk/b", CANARY);
  await page.textbox("Type “delete” to confirm").fill("delete");
  await page.send("Delete 2 secrets");
  await page.heading("The action failed for 1 of 2 secrets").waitFor();
  assert.equal(await read("bulk/b"), CANARY);
}

async function rotationKeepsItsSchedule(page) {
  for (const name of ["first", "second"]) conclave("rotator", "create", name, "--generate", "hex");
  for (const [name, ...schedule] of [["monthly", "--automatically-after-days", "30"], ["manual"]]) {
    await create(name, CANARY);
    conclave("secret", "rotate", name, "--rotator", "first", ...schedule, "--wait");
    const { RotationRules } = await describe(name);
    await page.goto(secretUrl(name, "rotation"));
    await page.getByText("Edit rotation").click();
    await page.combobox("Rotator").selectOption("second");
    await page.send("Save rotation");
    const saved = await describe(name);
    assert.match(saved.RotationLambdaARN, /:second$/);
    assert.deepEqual(saved.RotationRules, RotationRules);
  }
}

/** The test has created more older secrets than twenty pages of a listing hold. */
async function rotatorNamesItsSecrets(page) {
  await page.goto("/us-east-1/rotators?name=second");
  await page.send("Delete rotator");
  assert.deepEqual((await page.locator("tbody td:first-child").allInnerTexts()).sort(), ["manual", "monthly"]);
  await page.textbox("Type “second” to confirm").fill("second");
  await page.send("Delete rotator");
  await page.goto("/us-east-1/secrets?q=monthly");
  await page.getByText("rotation failed", { exact: true }).waitFor();
}

async function hostWithPortIsRefused(page) {
  await page.goto("/us-east-1/rotators?create=1");
  const typed = { "Rotator name": "db", "Allowed hosts": "db.example.com:5432", "Allowed users": "app" };
  for (const [name, text] of Object.entries(typed)) await page.textbox(name).fill(text);
  await page.button("Create rotator").click();
  await page.sees("has a port, so no host name matches it");
  assert(!conclaveJson("rotator", "list").rotators.some(({ name }) => name === "db"));
}

run(async () => {
  const page = await signedIn();
  await typedRowsKeepTheirTypes(page);
  await keyIsCopied(page);
  await folderIsCopied(page);
  await developerIsOfferedWhatWorks();
  await bulkActionsSpareWhatWasNotShown(page);
  await rotationKeepsItsSchedule(page);
  await rotatorNamesItsSecrets(page);
  await hostWithPortIsRefused(page);
});
