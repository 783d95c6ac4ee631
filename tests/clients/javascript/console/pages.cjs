// Exercises every page and its forms. Checks each page with axe-core and saves light, dark and narrow screenshots.
"use strict";

const { execFileSync } = require("node:child_process");
const { once } = require("node:events");
const http = require("node:http");
const { source: axe } = require("axe-core");
const { assert, conclave, open, python, run, secretUrl, secrets, signedIn, valueOf } = require("./kit.cjs");

const violations = [];
let looks = 0;

async function look(page, name) {
  await page.evaluate(axe);
  for (const [form, colorScheme, width] of [["dark", "dark", 1280], ["narrow", "light", 390], ["light", "light", 1280]]) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize({ width, height: 800 });
    await page.screenshot({ path: `${process.env.SCREENS}/${name}-${form}.png`, fullPage: true, caret: "initial" });
    if (await page.evaluate(() => document.documentElement.scrollWidth > innerWidth)) violations.push(`${name}, ${form}: wider than the window`);
    if (form === "narrow") continue;
    // The dark theme differs only in its colours.
    const found = await page.evaluate((options) => window.axe.run(options), { preload: false, ...(form === "dark" && { runOnly: ["color-contrast", "link-in-text-block"] }) });
    violations.push(...found.violations.map(({ id, nodes }) => `${name}, ${form}: ${id} at ${nodes[0].html} (${nodes[0].failureSummary})`));
  }
  looks += 1;
  // The CLI must accept the command in the footer.
  const [command] = await page.getByText(/^conclave [a-z]+ /).filter({ visible: true }).allTextContents().then((texts) => texts.slice(-1));
  if (command) execFileSync("sh", ["-c", `conclave() { "$CONCLAVE_BIN" "$@" --help; }; ${command}`]);
}

async function fill() {
  const all = [
    ["prod/payments/db", "PostgreSQL of the payment service", "payments"], ["prod/payments/stripe", "Key for card payments", "payments"],
    ["prod/search/token", "Token of the indexer", "search"], ["prod/mail/smtp", "Relay for receipts", "platform"],
    ["stage/payments/db", "Copy of production, each night", "payments"], ["ci/registry", "Pushes images", "platform"], ["legacy/ftp", "", "platform"],
  ];
  for (const [Name, Description, team] of all) {
    const SecretString = JSON.stringify({ engine: "postgres", host: "db.example.com", username: "app", password: "correct horse" });
    await secrets.createSecret({ Name, Description, SecretString, Tags: [{ Key: "team", Value: team }] });
  }
  for (const name of ["prod/payments/db", "prod/payments/stripe", "prod/mail/smtp"]) await valueOf(name);
  await secrets.putSecretValue({ SecretId: "prod/payments/db", SecretString: '{"engine":"postgres","host":"db.example.com","username":"app","password":"battery staple","port":5432}' });
  await secrets.deleteSecret({ SecretId: "legacy/ftp" });
  // The secrets' host is not on the rotator's allow list, so rotation fails before it connects.
  conclave("rotator", "create", "postgres", "--builtin", "postgres", "--allow-host", "allowed.invalid", "--allow-user", "app");
  // This function passes the test that runs when a schedule is saved.
  const lambda = http.createServer((request, response) => request.resume().on("end", () => response.end("null"))).listen(0, "127.0.0.1").unref();
  await once(lambda, "listening");
  conclave("rotator", "create", "payments", "--lambda-url", `http://127.0.0.1:${lambda.address().port}`);
}

async function secretPages(page, at) {
  await at("/us-east-1/store", "store-1");
  await page.textbox("Key").fill("TwitterAPIKey");
  await page.button("Generate").click();
  await page.button("Next").click();
  await page.textbox("Secret name").fill("ci/registry");
  await page.sees("A secret with this name already exists.");
  await look(page, "store-2");
  await page.textbox("Secret name").fill("taken-meanwhile");
  await page.sees("The name is available.");
  await secrets.createSecret({ Name: "taken-meanwhile", SecretString: "x" });
  await page.button("Next").click();
  await page.checkbox("Automatic rotation").check();
  await page.getByRole("combobox", { name: "Rotation function" }).selectOption("postgres");
  await page.sees("Next five rotation windows");
  await look(page, "store-3");
  await page.button("Next").click();
  await look(page, "store-4");
  await page.send("Store");
  await page.getByRole("alert").waitFor();
  assert(await page.textbox("Secret name").isVisible());
  await look(page, "store-refused");
  await secrets.deleteSecret({ SecretId: "taken-meanwhile", ForceDeleteWithoutRecovery: true });

  for (const [name, rotator] of [["prod/payments/db", "payments"], ["prod/search/token", "payments"], ["stage/payments/db", "postgres"]]) {
    await page.goto(secretUrl(name, "rotation"));
    await page.getByRole("combobox", { name: "Rotation function" }).selectOption(rotator);
    await page.checkbox("Rotate immediately after saving").setChecked(name.startsWith("stage"));
    await page.send("Save rotation");
    await page.sees("Changes saved.");
  }
  for (let tries = 0; !(await page.getByText("Failed attempts").count()); tries += 1) await page.reload().then(() => assert(tries < 300));
  await look(page, "secret-rotation");
  await at("/us-east-1/secrets", "secrets");
  await page.goto(secretUrl("stage/payments/db"));
  await page.sees("The last rotation failed.");
  await at(secretUrl("prod/payments/db"), "secret");
  await page.button("Show").click();
  await page.link("Hide").waitFor();
  await look(page, "secret-shown");
  await page.send("Edit");
  await page.textbox("Value").nth(1).fill("db2.example.com");
  await page.button("Remove").last().click();
  await page.send("Review changes");
  await look(page, "secret-edit");
  await at(secretUrl("prod/payments/db", "versions"), "secret-versions");
  await page.send("Roll back to 1");
  await page.sees("Rotation is enabled for this secret");
  await page.send("Compare");
  await look(page, "secret-compare");
  await at(secretUrl("prod/payments/db", "more"), "secret-more");
  await page.textbox("Type the secret name to confirm").fill("another");
  await page.send("Schedule deletion");
  await page.sees("Nothing was deleted.");

  await page.goto("/us-east-1/secrets?prefix=ci/");
  await page.button("Select all").click();
  await page.textbox("Tag key").fill("owner");
  await page.send("Add tag");
  assert((await secrets.describeSecret({ SecretId: "ci/registry" })).Tags.some((tag) => tag.Key === "owner"));
  await page.goto("/us-east-1/secrets?state=deleted");
  await page.send("Restore");
  await valueOf("legacy/ftp");

  const Name = `long/${"a-very-long-name/".repeat(28)}end`;
  await secrets.createSecret({ Name, Description: "W".repeat(2000), SecretBinary: Buffer.alloc(300, 7), Tags: [{ Key: "K".repeat(128), Value: "V".repeat(256) }] });
  await at("/us-east-1/secrets?q=long", "secrets-long");
  await at(secretUrl(Name), "secret-long");
}

async function peoplePages(page, at) {
  await at("/us-east-1/grant?name=prod/payments/db", "grant");
  await page.getByLabel("User or role name").fill("billing");
  await page.send("Review policy");
  await page.send("Grant access");
  await look(page, "new-key");
  await at(secretUrl("prod/payments/db", "access"), "secret-access");
  await at("/people", "people");
  await at("/person?kind=user&name=billing", "user");
  await page.send("Deactivate");
  assert.equal(python(`print(iam.list_access_keys(UserName="billing")["AccessKeyMetadata"][0]["Status"])`), "Inactive");
  await page.textbox("Device name").fill("phone");
  await page.send("Add device");
  await look(page, "mfa");
  for (const kind of ["policy", "group", "role"]) {
    await page.goto(`/people?kind=${kind}`);
    await page.textbox("Name").fill("operators");
    await page.send(`Create ${kind}`);
    if (kind !== "policy") {
      await page.textbox("Managed policy").fill("operators");
      await page.send("Attach");
      await page.link("operators").waitFor();
    }
    await look(page, kind);
  }
}

run(async () => {
  const anonymous = await open();
  await anonymous.goto("/sign-in?with=key");
  await anonymous.textbox("Access key ID").fill(process.env.AWS_ACCESS_KEY_ID);
  await anonymous.getByLabel("Secret access key").fill("wrong");
  await anonymous.send("Sign in");
  await look(anonymous, "sign-in-refused");
  await anonymous.getByLabel("Secret access key").fill(process.env.AWS_SECRET_ACCESS_KEY);
  await anonymous.send("Sign in");
  await anonymous.heading("Secrets").waitFor();

  const page = await signedIn();
  const at = (url, name) => page.goto(url).then((response) => assert.equal(response.status(), name === "not-found" ? 404 : 200, url)).then(() => look(page, name));
  await look(page, "secrets-empty");
  await fill();
  await secretPages(page, at);
  await peoplePages(page, at);

  await page.goto("/us-east-1/keys");
  await page.textbox("Alias").fill("payments");
  await page.send("Create key");
  await page.send("Enable yearly rotation");
  await look(page, "key");
  await page.send("Disable");
  assert.equal(python(`print(kms.describe_key(KeyId="alias/payments")["KeyMetadata"]["KeyState"])`), "Disabled");
  await page.goto("/accounts");
  await page.textbox("Name").fill("payments");
  await page.send("Create account");
  await page.sees("AWS_ACCESS_KEY_ID=AKIA");
  for (const name of ["keys", "rotators"]) await at(`/us-east-1/${name}`, name);
  for (const name of ["accounts", "usage", "me", "sign-in"]) await at(`/${name}`, name);
  await at(secretUrl("none"), "not-found");
  await at("/audit?event=GetSecretValue&secret=prod/payments/db", "audit");
  assert((await page.getByRole("row").count()) > 2, "the reads in the console are in the trail");
  for (let tries = 0; !(await page.goto("/cluster").then(() => page.getByRole("figure").count())); tries += 1) assert(tries < 1000);
  await look(page, "cluster");
  await at("/health", "health");
  assert.deepEqual(violations, []);
  return { pages: looks };
});
