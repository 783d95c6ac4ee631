// The KMS key pages: aliases, confirmation of changes that stop reads, signing keys, and users with few permissions.

const { verify } = require("node:crypto");
const { PASSWORD, allow, assert, createUsers, open, python, run, secretUrl, secrets, shots, signIn, signedIn, valueOf: read } = require("./kit.cjs");
const { download } = require("./operations_kit.cjs");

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

async function createKey(page, alias, spec) {
  await page.goto(KEYS);
  await page.textbox("Alias").fill(alias);
  await page.combobox("Key spec").selectOption(spec);
  await page.send("Create key");
}

async function signingAndHmacKeys(page) {
  await createKey(page, "tokens", "HMAC_256");
  await page.sees("HMAC_SHA_256");
  assert.equal(await page.link("Download public key").count(), 0);

  await createKey(page, "release", "ECC_NIST_P256");
  await page.sees("ECDSA_SHA_256");
  await shots(page, "signing-key");
  assert.deepEqual(await actions(page), ["Disable", "Save policy", "Schedule deletion"]);
  assert.doesNotMatch(await page.locator("main").innerText(), /rotation|encrypt/i);
  const { name, text } = await download(page, "Download public key");
  const signature = python(`print(kms.sign(KeyId="alias/release", Message=b"app", SigningAlgorithm="ECDSA_SHA_256")["Signature"].hex())`);
  assert.match(name, /^[0-9a-f-]{36}\.pem$/);
  assert(verify("sha256", Buffer.from("app"), text, Buffer.from(signature, "hex")));
  await page.send("Disable");
  await page.sees("Requests to sign or verify with this key fail immediately");

  for (const url of ["/us-east-1/store", secretUrl("prod/unrelated", "more")]) {
    await page.goto(url);
    const offered = await page.locator("select[name=kms] option").evaluateAll((options) => options.map((option) => option.value));
    assert.deepEqual(offered.filter((value) => value.startsWith("alias/")), ["alias/moving", "alias/payments"]);
  }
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
  await signingAndHmacKeys(page);
  await leastPrivilege(key, other);
});
