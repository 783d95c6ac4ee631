// Sets up the rotation of real PostgreSQL passwords entirely in the browser, and returns the rotated credentials.
const { CANARY, assert, conclaveJson, run, secrets, shots, signedIn, valueOf: storedValue } = require("./kit.cjs");

const [port, ca, masterUser, masterPassword] = process.argv.slice(2);
const HOST = "127.0.0.1";

const rotator = (name) => conclaveJson("rotator", "list").rotators.find((listed) => listed.name === name);
const describe = (SecretId) => secrets.describeSecret({ SecretId });
const credentials = async (name) => JSON.parse(await storedValue(name));

/** Fills in the wizard's first two steps. */
async function enterCredentials(page, user, password) {
  await page.send("Secrets", "link");
  await page.send("Store a new secret", "link");
  await page.getByRole("radio", { name: "Credentials for a database" }).check();
  const typed = { "User name": user, Password: password, "Server address": HOST, Port: port };
  for (const [name, text] of Object.entries(typed)) await page.textbox(name).fill(text);
  await page.button("Next").click();
  await page.textbox("Secret name").fill(`db/${user}`);
  await page.button("Next").click();
}

async function store(page) {
  await page.button("Next").click();
  await page.send("Store");
  await page.sees("Secret stored.");
}

/** Waits until the tab, which updates itself, shows `count` finished rotations or tests. */
const succeeded = (page, count = 1) => page.getByText("succeeded", { exact: true }).nth(count - 1).waitFor({ timeout: 60_000 });

async function testConnection(page, result) {
  await page.send("Test connection");
  await page.getByText(result).waitFor({ timeout: 60_000 });
}

async function singleUser(page) {
  await enterCredentials(page, "single", CANARY);
  await page.checkbox("Automatic rotation").check();
  await page.sees(`The rotator may connect only to ${HOST}, and change only the user single.`);
  await page.textbox("CA certificate (PEM)").fill("not a certificate");
  await page.combobox("Frequency").selectOption("Weekly");
  await page.combobox("Day of the week").selectOption("Friday");
  await page.combobox("Start time (UTC)").selectOption("22:00");
  await page.textbox("Window (optional)").fill("3h");
  await page.sees("Starting hour and duration must be within a day.");
  await page.textbox("Window (optional)").fill("2");
  await page.sees("Every Friday at 22:00 UTC");
  await page.checkbox("Rotate immediately after saving").check();
  await page.button("Next").click();
  await page.button("Store").click();
  await page.sees("Not created by this attempt: the rotator db-single, the secret db/single, the rotation schedule.");
  await assert.rejects(describe("db/single"), { name: "ResourceNotFoundException" });
  await page.textbox("CA certificate (PEM)").fill(ca);
  await shots(page, "store-new-rotator");
  await store(page);
  await succeeded(page);

  const { kind, has_ca } = rotator("db-single");
  assert.deepEqual(kind, { builtin: "postgres", allow_hosts: [HOST], allow_cidrs: [], allow_users: ["single"], master_secrets: [] });
  assert(has_ca);
  const { ScheduleExpression, Duration } = (await describe("db/single")).RotationRules;
  assert.deepEqual([ScheduleExpression, Duration], ["cron(0 22 ? * FRI *)", "2h"]);

  const first = await credentials("db/single");
  await page.send("Rotate now");
  await page.heading("Rotate db/single now?").waitFor();
  assert.deepEqual(await credentials("db/single"), first);
  await page.send("Rotate now");
  await succeeded(page, 2);
  assert.notEqual((await credentials("db/single")).password, first.password);

  // The latest connection test determines the status.
  const working = await storedValue("db/single");
  await secrets.putSecretValue({ SecretId: "db/single", SecretString: JSON.stringify({ ...JSON.parse(working), password: "mistyped" }) });
  await testConnection(page, "The connection test failed: cannot log in with the current password");
  await page.getByText("failing", { exact: true }).waitFor();
  await secrets.putSecretValue({ SecretId: "db/single", SecretString: working });
  await testConnection(page, "Connection test succeeded.");
  assert.equal(await page.getByText("failing", { exact: true }).count(), 0);
  assert.equal(await page.locator(".timeline .waiting").count(), 0);
  await shots(page, "rotation-enabled");
}

async function alternatingUsers(page) {
  await enterCredentials(page, masterUser, masterPassword);
  await store(page);
  await enterCredentials(page, "turns", CANARY);
  await page.checkbox("Automatic rotation").check();
  await page.radio("Create a rotator").check();
  await page.textbox("CA certificate (PEM)").fill(ca);
  await page.getByRole("radio", { name: "Alternating users" }).check();
  await page.combobox("Master secret").focus();
  await page.locator(`#secret-names [value="db/${masterUser}"]`).waitFor({ state: "attached" });
  await page.combobox("Master secret").fill(`db/${masterUser}`);
  await page.checkbox("Rotate immediately after saving").check();
  await store(page);
  await succeeded(page);
  assert.deepEqual(rotator("db-turns").kind.master_secrets, [(await describe(`db/${masterUser}`)).ARN]);
}

async function existingSecret(page) {
  await enterCredentials(page, "later", CANARY);
  await store(page);
  await page.send("Rotation", "link");
  await page.radio("Create a rotator").check();
  await page.textbox("CA certificate (PEM)").fill(ca);
  await page.combobox("Frequency").selectOption("Monthly");
  await page.combobox("Day of the month").selectOption("Last day");
  await page.button("Fill in from the secret").click();
  await page.sees("Check its host and user");
  assert.equal(await page.textbox("Allowed hosts").inputValue(), HOST);
  assert.equal(await page.textbox("Allowed users").inputValue(), "later");
  assert(!(await page.content()).includes(CANARY));
  await page.checkbox("Rotate immediately after saving").check();
  await shots(page, "rotation-new-rotator");
  await page.button("Save rotation").click();
  await page.heading("Save and rotate db/later now?").waitFor();
  assert.equal(rotator("db-later"), undefined);
  await page.send("Save and rotate");
  await succeeded(page);
  await page.sees("On the last day of each month at 02:00 UTC");
  assert(rotator("db-later").has_ca);

  await page.send("Turn off rotation");
  await page.sees("Scheduled rotations stop immediately.");
  assert((await describe("db/later")).RotationEnabled);
  await page.send("Turn off rotation");
  assert(!(await describe("db/later")).RotationEnabled);
}

async function rotatorPages(page) {
  await page.send("Rotators", "link");
  await shots(page, "rotator-list");
  await page.send("db-single", "link");
  await page.link("db/single").waitFor();
  await shots(page, "rotator");
  await page.send("Delete rotator");
  await page.sees("stop rotating immediately");
  assert.deepEqual(await page.getByRole("cell", { name: "db/" }).allTextContents(), ["db/single"]);
  assert(rotator("db-single"));
  await page.textbox("Type “db-single” to confirm").fill("db-single");
  await page.send("Delete rotator");
  assert.equal(rotator("db-single"), undefined);

  await page.send("Create rotator", "link");
  const typed = { "Rotator name": "db-turns", "Allowed networks": "127.0.0.1/32", "Allowed users": "single\nturns", "Master secrets": `db/${masterUser}` };
  for (const [name, text] of Object.entries(typed)) await page.textbox(name).fill(text);
  await page.combobox("Minimum TLS mode").selectOption("require");
  await page.button("Create rotator").click();
  await page.sees("A rotator named db-turns already exists with different settings.");
  await shots(page, "rotator-new");
  await page.textbox("Rotator name").fill("db-single");
  await page.send("Create rotator");
  const { kind, tls_mode } = rotator("db-single");
  assert.deepEqual([kind.allow_cidrs, kind.allow_users, tls_mode], [["127.0.0.1/32"], ["single", "turns"], "require"]);
  await page.send("db/single", "link");
  await testConnection(page, "Connection test succeeded.");
}

async function generatedValue(page) {
  await enterCredentials(page, "token", CANARY);
  await page.checkbox("Automatic rotation").check();
  await page.radio("Create a rotator").check();
  await page.combobox("Rotator type").selectOption("Your own script");
  await page.sees("conclave rotator serve");
  await shots(page, "store-worker");
  await page.combobox("Rotator type").selectOption("Generated value");
  await page.combobox("Format").selectOption("Hexadecimal");
  await page.textbox("Length").fill("32");
  await page.textbox("JSON field to replace").fill("password");
  await shots(page, "store-generator");
  await store(page);
  await succeeded(page);
  // This read keeps the first value from being retired.
  await credentials("db/token");
  conclaveJson("secret", "rotate", "db/token", "--wait");

  await page.send("Consumers", "link");
  await page.sees("0 current, 0 old, 1 unknown");
  await shots(page, "secret-consumers");
  assert.match((await credentials("db/token")).password, /^[0-9a-f]{32}$/);

  await page.send("Rotation", "link");
  await shots(page, "rotation-retiring");
  await page.send("Retire now");
  await page.heading("Retire the previous credential of db/token?").waitFor();
  await page.send("Retire now");
  await page.getByText("on request.").waitFor({ timeout: 60_000 });
}

run(async () => {
  const page = await signedIn();
  for (const task of [singleUser, alternatingUsers, existingSecret, rotatorPages, generatedValue]) await task(page);
  return { single: await credentials("db/single"), turns: await credentials("db/turns"), later: await credentials("db/later") };
});
