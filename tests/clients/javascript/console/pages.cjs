// Checks the pages that no other script does with axe-core, and saves light, dark and narrow screenshots of them.
"use strict";

const { once } = require("node:events");
const http = require("node:http");
const { assert, conclave, open, reloadWhen, run, secretUrl, secrets, shots, signedIn, valueOf } = require("./kit.cjs");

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
  conclave("secret", "rotate", "stage/payments/db", "--rotator", "postgres", "--automatically-after-days", "30");
  // This function passes the test that runs when a schedule is saved.
  const lambda = http.createServer((request, response) => request.resume().on("end", () => response.end("null"))).listen(0, "127.0.0.1").unref();
  await once(lambda, "listening");
  conclave("rotator", "create", "payments", "--lambda-url", `http://127.0.0.1:${lambda.address().port}`);
}

async function signInPage() {
  const page = await open();
  await page.goto("/sign-in?with=key");
  await page.textbox("Access key ID").fill(process.env.AWS_ACCESS_KEY_ID);
  await page.getByLabel("Secret access key").fill("wrong");
  await page.send("Sign in");
  await shots(page, "sign-in-refused");
  await page.getByLabel("Secret access key").fill(process.env.AWS_SECRET_ACCESS_KEY);
  await page.send("Sign in");
  await page.heading("Secrets").waitFor();
}

async function wizard(page, at) {
  await at("/us-east-1/store", "store-1");
  await page.textbox("Key").fill("TwitterAPIKey");
  await page.button("Generate").click();
  await page.button("Next").click();
  await page.textbox("Secret name").fill("ci/registry");
  await page.sees("A secret with this name already exists.");
  await shots(page, "store-2");
  await page.textbox("Secret name").fill("taken-meanwhile");
  await page.sees("The name is available.");
  await secrets.createSecret({ Name: "taken-meanwhile", SecretString: "x" });
  await page.button("Next").click();
  await page.checkbox("Automatic rotation").check();
  await page.getByRole("combobox", { name: "Rotator" }).selectOption({ index: 1 });
  await page.sees("Next five rotation windows");
  await shots(page, "store-3");
  await page.button("Next").click();
  await shots(page, "store-4");
  await page.button("Store").click();
  await page.getByRole("alert").waitFor();
  await page.textbox("Secret name").waitFor();
  await secrets.deleteSecret({ SecretId: "taken-meanwhile", ForceDeleteWithoutRecovery: true });
}

async function secretPages(page, at) {
  for (const SecretId of ["prod/payments/db", "prod/search/token"]) {
    const RotationLambdaARN = "arn:aws:lambda:us-east-1:123456789012:function:payments";
    await secrets.rotateSecret({ SecretId, RotationLambdaARN, RotationRules: { AutomaticallyAfterDays: 30 }, RotateImmediately: false });
  }
  await page.goto(secretUrl("stage/payments/db", "rotation"));
  await reloadWhen(page, "Failed attempts", 90);
  await shots(page, "secret-rotation");
  await at("/us-east-1/secrets?sort=name", "secrets");
  await page.goto(secretUrl("stage/payments/db"));
  await page.sees("A rotation is half-applied");
  await page.button("Show").click();
  await page.link("Hide").waitFor();
  await shots(page, "secret-shown");
  await page.send("Upload file", "link");
  await shots(page, "secret-upload");
  await at(secretUrl("prod/payments/db", "versions"), "secret-versions");
  assert.match(await page.getByRole("row", { name: /^Version 2/ }).ariaSnapshot(), /added port changed password/);
  await page.send("Roll back to 1");
  await page.sees("Rotation is enabled for this secret");
  await page.send("Cancel", "link");
  await page.send("Compare");
  await shots(page, "secret-compare");
  await page.goto(secretUrl("prod/payments/db", "more"));
  await page.send("Delete secret");
  await page.textbox("Type “prod/payments/db” to confirm").fill("another");
  await page.send("Schedule deletion");
  await page.sees("Nothing was changed.");

  const Name = `long/${"a-very-long-name/".repeat(28)}end`;
  await secrets.createSecret({ Name, Description: "W".repeat(2000), SecretBinary: Buffer.alloc(300, 7), Tags: [{ Key: "K".repeat(128), Value: "V".repeat(256) }] });
  await at("/us-east-1/secrets?q=long", "secrets-long");
  await at(secretUrl(Name), "secret-long");
}

async function grant(page, at) {
  await at("/us-east-1/grant?name=prod/payments/db", "grant");
  await page.goto("/add-service");
  await page.textbox("Name").fill("billing");
  await page.send("Add service");
  await page.sees("AWS_ACCESS_KEY_ID=AKIA");
  await shots(page, "new-key");
}

run(async () => {
  await signInPage();
  const page = await signedIn();
  const at = async (url, name) => {
    assert.equal((await page.goto(url)).status(), 200, url);
    await shots(page, name);
  };
  await shots(page, "secrets-empty");
  await fill();
  await wizard(page, at);
  await secretPages(page, at);
  await grant(page, at);
  await at("/usage", "usage");
  await page.goto("/cluster");
  await reloadWhen(page, "<figure", 90);
  await shots(page, "cluster");
});
