// The KMS key pages: aliases, confirmation of changes that stop reads, and users with few permissions.

const { PASSWORD, allow, assert, createUsers, open, python, run, secrets, shots, signIn, signedIn, valueOf: read } = require("./kit.cjs");

const KEYS = "/us-east-1/keys";

const keyUrl = (name) => `/us-east-1/key?${new URLSearchParams({ name })}`;
const stateOf = (key) => python(`print(kms.describe_key(KeyId="${key}")["KeyMetadata"]["KeyState"])`);
const affected = (page) => page.locator("tbody td:first-child").allInnerTexts();
const actions = (page) => page.locator("main button[name=do]").allInnerTexts();

function setUp() {
  return JSON.parse(
    python(`
key, other = (kms.create_key(Description=text)["KeyMetadata"] for text in ["Payment credentials", "Spare"])
kms.create_alias(AliasName="alias/payments", TargetKeyId=key["KeyId"])
kms.create_alias(AliasName="alias/moving", TargetKeyId=other["KeyId"])
print(json.dumps([key["KeyId"], other["KeyId"]]))`),
  );
}

async function disableAndDelete(page) {
  await page.goto(KEYS);
  await shots(page, "keys");
  await page.textbox("Open a key").fill("payments");
  await page.send("Open");
  await shots(page, "key");
  await page.send("Disable");
  await page.heading("Disable alias/payments?").waitFor();
  await page.sees("fail immediately");
  assert.deepEqual(await affected(page), ["prod/used", "prod/idle"]);
  await page.send("Cancel", "link");
  assert.equal(await read("prod/used"), "value");

  await page.send("Disable");
  await page.send("Disable key");
  await assert.rejects(read("prod/used"), { name: "DecryptionFailure" });
  await page.send("Enable");
  assert.equal(await read("prod/used"), "value");

  await page.getByLabel("Waiting period (days)").fill("9");
  await page.send("Schedule deletion");
  await page.sees("fail immediately, not after 9 days");
  assert.deepEqual(await affected(page), ["prod/used", "prod/idle"]);
  await shots(page, "confirm-key-deletion");
  assert.equal(await read("prod/used"), "value");
  await page.textbox("Type “delete” to confirm").fill("delete");
  await page.send("Schedule deletion");
  await page.sees("already fail");
  await page.send("Cancel deletion");
  await page.sees("The key is still disabled");
  await shots(page, "key-disabled");
  await assert.rejects(read("prod/used"), { name: "DecryptionFailure" });
  await page.send("Enable");
  assert.equal(await read("prod/used"), "value");
}

/** A button acts on the key that the page shows, even if the alias has moved since. */
async function movedAlias(page, key, other) {
  await page.goto(keyUrl("alias/moving"));
  python(`kms.update_alias(AliasName="alias/moving", TargetKeyId="${key}")`);
  await page.send("Enable yearly rotation");
  assert.equal(python(`print(*(kms.get_key_rotation_status(KeyId=key)["KeyRotationEnabled"] for key in ["${key}", "${other}"]))`), "False True");
}

async function as(user) {
  const page = await open();
  await page.goto(KEYS);
  await signIn(page, user, PASSWORD);
  return page;
}

async function leastPrivilege(key, other) {
  const arn = `arn:aws:kms:*:*:key/${key}`;
  createUsers({
    viewer: [allow("kms:DescribeKey", arn)],
    creator: [allow(["kms:CreateKey", "kms:CreateAlias", "kms:PutKeyPolicy"])],
    responder: [allow(["kms:ListKeys", "kms:ListAliases"]), allow("kms:DisableKey", arn)],
  });
  const viewer = await as("viewer");
  await viewer.sees("Listing keys requires the kms:ListKeys permission.");
  await viewer.textbox("Open a key").fill("alias/payments");
  await viewer.send("Open");
  await viewer.sees("Requires the kms:GetKeyPolicy permission.");
  assert.deepEqual(await actions(viewer), []);

  const creator = await as("creator");
  await creator.textbox("Alias").fill("created");
  await creator.send("Create key");
  assert.equal(stateOf("alias/created"), "Enabled");

  const responder = await as("responder");
  assert.deepEqual(await responder.locator("tbody a").evaluateAll((links) => links.map((link) => link.search)), [`?name=${key}`]);
  await responder.goto(keyUrl("alias/payments"));
  assert.deepEqual(await actions(responder), ["Disable"]);
  await shots(responder, "key-least-privilege");
  await responder.send("Disable");
  await responder.sees("The secrets that use this key cannot be listed.");
  await responder.send("Disable key");
  assert.equal(stateOf(key), "Disabled");
  assert.equal((await responder.goto(keyUrl(other))).status(), 403);
}

run(async () => {
  const [key, other] = setUp();
  for (const [Name, KmsKeyId] of [["prod/idle", key], ["prod/used", "alias/payments"], ["prod/unrelated", undefined]]) {
    await secrets.createSecret({ Name, KmsKeyId, SecretString: "value" });
  }
  await read("prod/used");
  const page = await signedIn();
  await disableAndDelete(page);
  await movedAlias(page, key, other);
  await leastPrivilege(key, other);
});
