// The page of a secret needs only the permissions of its task, and viewing it is not a read.

const {
  CANARY, allow, assert, conclave, createUsers, python, run, secretUrl, secrets, shots, signedIn, signedInAs, valueOf: read,
} = require("./kit.cjs");

const describe = (SecretId) => secrets.describeSecret({ SecretId });

async function viewing(page) {
  const SecretString = JSON.stringify({ user: "app", password: CANARY, padded: "x\n" });
  await secrets.createSecret({ Name: "prod/db", SecretString, Tags: [{ Key: "team", Value: "payments" }] });
  const response = await page.goto(secretUrl("prod/db"));
  assert(!(await response.text()).includes(CANARY));
  await page.link("team=payments").waitFor();
  await page.sees("Nobody has read this secret.");
  assert.equal((await describe("prod/db")).LastAccessedDate, undefined);
  assert(!conclave("audit", "lookup", "--event", "GetSecretValue").includes("GetSecretValue"));
  assert(conclave("audit", "lookup", "--event", "ListSecretFields").includes("ListSecretFields"));

  await page.button("Copy password").click();
  await page.sees("Value copied to the clipboard.");
  assert.equal(await page.evaluate(() => navigator.clipboard.readText()), CANARY);
  await page.reload();
  await page.getByRole("list", { name: "Last readers" }).getByText("root").waitFor();
  await page.button("Show padded").click();
  await page.locator('[data-name="line break"]').waitFor();
  await shots(page, "secret-value");

  const [download] = await Promise.all([page.waitForEvent("download"), page.button("Download").click()]);
  assert.equal(download.suggestedFilename(), "prod-db.json");

  assert(!(await page.link("cluster's CA certificate").isVisible()));
  await page.getByText("Sample code").click();
  assert.equal(await page.link("cluster's CA certificate").getAttribute("href"), "/ca.pem");
  await page.sees("NODE_EXTRA_CA_CERTS");
}

async function leastPrivilege() {
  const only = (action) => [allow(`secretsmanager:${action}`)];
  createUsers({ reader: only("GetSecretValue"), viewer: only("DescribeSecret"), writer: only("PutSecretValue") });
  const openAs = async (user) => {
    const page = await signedInAs(user);
    assert.equal((await page.goto(secretUrl("prod/db"))).status(), 200, user);
    assert.equal(await page.getByText("Versions", { exact: true }).count(), 0);
    return page;
  };
  const reader = await openAs("reader");
  await reader.button("Show password").click();
  await reader.sees(CANARY);
  assert(await reader.button("Edit").isDisabled());
  await shots(reader, "secret-reader");

  const viewer = await openAs("viewer");
  await viewer.sees("team=payments");
  assert.equal(await viewer.button("Show").count(), 0);

  const writer = await openAs("writer");
  await writer.send("Set new value");
  await writer.textbox("New value").fill("blind");
  await writer.send("Review changes");
  await writer.send("Save");
  await writer.sees("New version saved.");
  assert.equal(await read("prod/db"), "blind");
  assert(!conclave("audit", "lookup", "--error", "*").includes("AccessDenied"));
}

async function versions(page) {
  await page.goto(secretUrl("prod/db", "versions"));
  await page.sees("value replaced");
  assert(!(await page.content()).includes(CANARY));
  await page.send("Version 1", "link");
  await page.button("Show password").click();
  await page.sees(CANARY);
  await page.send("Versions", "link");
  await page.send("Roll back to 1");
  await page.sees("Applications receive version 1 immediately.");
  assert.equal(await read("prod/db"), "blind");
  await page.send("Roll back");
  assert((await read("prod/db")).includes(CANARY));
}

async function settings(page) {
  python(`kms.create_alias(AliasName="alias/app", TargetKeyId=kms.create_key()["KeyMetadata"]["KeyId"])`);
  await secrets.updateSecret({ SecretId: "prod/db", Description: "two\nlines" });
  await page.goto(secretUrl("prod/db", "more"));
  await shots(page, "secret-settings");
  await page.send("Save description");
  await page.sees("Changes saved.");
  assert.equal((await describe("prod/db")).Description, "two\nlines");

  await page.textbox("Key").fill("team");
  await page.textbox("Value").fill("billing");
  await page.send("Add tag");
  await page.sees("“payments” → “billing”");
  assert.equal((await describe("prod/db")).Tags[0].Value, "payments");
  await page.send("Change tag");
  assert.equal((await describe("prod/db")).Tags[0].Value, "billing");

  await page.getByRole("combobox", { name: "New key" }).selectOption("alias/app");
  await page.send("Change key");
  await page.sees("Reads fail immediately for every application");
  assert.equal((await describe("prod/db")).KmsKeyId, undefined);
  await page.send("Change key");
  assert.notEqual((await describe("prod/db")).KmsKeyId, undefined);

  await page.send("Delete secret");
  await page.sees("Reads fail immediately");
  assert.equal((await describe("prod/db")).DeletedDate, undefined);
  await page.textbox("Type “prod/db” to confirm").fill("prod/db");
  await page.send("Schedule deletion");
  assert.notEqual((await describe("prod/db")).DeletedDate, undefined);
}

async function uploading(page, Name) {
  await secrets.createSecret({ Name, SecretString: "old" });
  const choose = async (buffer) => {
    await page.goto(secretUrl(Name));
    await page.send("Upload file", "link");
    await page.getByLabel("File (up to 64 KiB)").setInputFiles({ name: "file", mimeType: "text/plain", buffer });
  };
  await choose(Buffer.alloc(65_537));
  await page.button("Review changes").click();
  await page.sees("the limit is 65536");
  const bytes = Buffer.from(Array.from({ length: 65_536 }, (_, index) => index % 256));
  await choose(bytes);
  await page.send("Review changes");
  await page.send("Save");
  assert(bytes.equals((await secrets.getSecretValue({ SecretId: Name })).SecretBinary));
  await choose(Buffer.from("\ufeffa\r\nb\n\0"));
  await page.getByLabel("Store as").selectOption("text");
  await page.send("Review changes");
  await page.send("Save");
  assert.equal(await read(Name), "\ufeffa\r\nb\n\0");

  await secrets.putSecretValue({ SecretId: Name, SecretString: '{"KEPT":1,"A":"old"}' });
  await choose(Buffer.from(`\ufeffA=${CANARY}\r\nB=2\r\n`));
  await page.send("Review changes");
  assert.equal(await read(Name), '{"KEPT":1,"A":"old"}');
  await page.send("Save");
  assert.deepEqual(JSON.parse(await read(Name)), { KEPT: 1, A: CANARY, B: "2" });
}

run(async () => {
  const page = await signedIn({ permissions: ["clipboard-read", "clipboard-write"] });
  await viewing(page);
  await leastPrivilege();
  await versions(page);
  await settings(page);
  await uploading(page, "file");
  await uploading(await signedIn({ javaScriptEnabled: false }), "file-without-script");
});
