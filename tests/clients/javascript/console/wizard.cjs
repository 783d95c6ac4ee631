// Stores secrets through the wizard: with a mouse, with only the keyboard, and without JavaScript.
"use strict";

const { execFileSync } = require("node:child_process");
const { CANARY, assert, python, run, secretUrl, secrets, shots, signedIn, valueOf, versionsOf } = require("./kit.cjs");

async function withMouse() {
  const keyId = python(`key = kms.create_key()["KeyMetadata"]["KeyId"]; kms.create_alias(AliasName="alias/app", TargetKeyId=key); print(key)`);
  const page = await signedIn();
  await page.link("Secrets").click();
  await page.link("Store a new secret").click();
  await page.getByRole("radio", { name: "Other type of secret" }).check();
  await page.button("Next").click();
  assert(await page.textbox("Key").isVisible(), "no value, no next step");
  await page.textbox("Key").fill("TwitterAPIKey");
  await page.textbox("TwitterAPIKey").fill(CANARY);
  await page.getByRole("combobox", { name: "Encryption key" }).selectOption("app");
  await page.button("Next").click();
  await page.textbox("Secret name").fill("a".repeat(513));
  await page.sees("The secret name has 513 characters, but the limit is 512.");
  await page.textbox("Secret name").fill("MyTestSecret");
  await page.sees("The name is available.");
  await page.button("Next").click();
  await page.button("Next").click();
  await page.sees('SecretId="MyTestSecret"');
  const sample = await page.getByText("import boto3").textContent();
  await page.button("Store").dblclick();
  await page.sees("Secret stored.");

  const printed = execFileSync(process.env.PYTHON, ["-c", sample], { encoding: "utf8" });
  assert.deepEqual(JSON.parse(printed), { TwitterAPIKey: CANARY });
  const withValue = page.requests.filter((request) => request.postData()?.includes(CANARY));
  assert.equal(withValue.length, 1);
  assert.equal(python(`print(kms.describe_key(KeyId="${(await secrets.describeSecret({ SecretId: "MyTestSecret" })).KmsKeyId}")["KeyMetadata"]["KeyId"])`), keyId);
  // Resubmit the form, as a double-click does without JavaScript.
  const again = (body) => fetch("store", { method: "POST", body: new URLSearchParams(body) }).then((response) => response.url);
  assert.match(await page.evaluate(again, withValue[0].postData()), /done=stored/);
  assert.equal(await versionsOf("MyTestSecret"), 1);

  await page.goto("/us-east-1/store");
  const paste = (field, text) => {
    const clipboardData = new DataTransfer();
    clipboardData.setData("text", text);
    field.dispatchEvent(new ClipboardEvent("paste", { clipboardData, bubbles: true, cancelable: true }));
  };
  await page.textbox("Key").evaluate(paste, "A=1\nB='x\n");
  await page.sees("Nothing was pasted: line 2 opens a quote that is never closed.");
  await page.textbox("Key").evaluate(paste, "# three\nA = 1 # note\r\nexport B='x=y' \nC=\"a\nb\"\n");
  await page.sees("Rows added: 3.");
  assert.equal(await page.textbox("B").inputValue(), "x=y");
  await page.getByRole("combobox", { name: "Encryption key" }).selectOption("Add new key");
  await page.textbox("Alias").fill("pasted");
  await page.button("Next").click();
  await page.textbox("Secret name").fill("MyTestSecret");
  await page.sees("A secret with this name already exists.");
  await page.button("Next").click();
  await page.textbox("Secret name").fill("prod/../pasted");
  await page.textbox("Tags").fill("team=payments");
  await page.getByText("Resource permissions").click();
  const statement = { Effect: "Allow", Principal: { AWS: "123456789012" }, Action: "secretsmanager:GetSecretValu", Resource: "*" };
  const policy = JSON.stringify({ Version: "2012-10-17", Statement: [statement] }, null, 2);
  await page.textbox("Policy (JSON)").fill(policy);
  await page.sees("There is no action secretsmanager:GetSecretValu.");
  await page.button("Next").click();
  await shots(page, "store-policy");
  await page.checkbox("Save despite these warnings").check();
  await page.button("Next").click();
  await page.button("Next").click();
  await page.send("Store");
  await page.heading("prod/../pasted").waitFor();
  assert.equal(await valueOf("prod/../pasted"), '{"A":"1","B":"x=y","C":"a\\nb"}');
  assert.equal((await secrets.getResourcePolicy({ SecretId: "prod/../pasted" })).ResourcePolicy, policy);
}

/** Enter, Back and Forward neither lose nor alter input. */
async function withHistory() {
  const page = await signedIn();
  const hasFocus = (element) => element.and(page.locator(":focus")).waitFor();
  await page.goto("/us-east-1/store?name=prod/");
  await hasFocus(page.getByRole("radio", { name: "Other type of secret" }));
  await page.textbox("Key").fill("token");
  await page.textbox("token").pressSequentially(`${CANARY} \n`);
  await hasFocus(page.textbox("Secret name"));
  await page.keyboard.press("Enter");
  await page.keyboard.type("app/typed\n");
  await hasFocus(page.checkbox("Automatic rotation"));
  await page.keyboard.type("\n/n\n");
  await hasFocus(page.heading("Review"));
  await page.getByRole("definition").getByText("Ends with a space.").waitFor();

  for (const field of [page.checkbox("Automatic rotation"), page.textbox("Secret name"), page.getByRole("radio", { name: "Other type" })]) {
    await page.goBack();
    await hasFocus(field);
  }
  assert.equal(await page.textbox("token").inputValue(), `${CANARY} `);
  await page.checkbox("Keep whitespace around values").check();
  // Forward does not skip validation.
  await page.textbox("Key").fill("");
  await page.goForward();
  await page.textbox("Key").fill("token");
  await page.goForward();
  await page.goForward();
  await hasFocus(page.heading("Review"));
  const stored = await page.evaluate(() => JSON.stringify([localStorage, sessionStorage, history.state, location.href]));
  assert(!stored.includes(CANARY) && !stored.includes("typed"), stored);
  await page.send("Store");
  assert.deepEqual(JSON.parse(await valueOf("prod/app/typed")), { token: `${CANARY} ` });
}

/** Presses Tab until an element has the focus. */
async function tabTo(page, element) {
  await element.waitFor();
  for (let presses = 0; !(await element.evaluate((one) => one === document.activeElement)); presses += 1) {
    assert(presses < 60, `Tab does not reach ${element}`);
    await page.keyboard.press("Tab");
  }
}

async function withKeyboard() {
  const page = await signedIn();
  const enter = (element, text = "") => tabTo(page, element).then(() => page.keyboard.type(text));
  const press = (element) => enter(element).then(() => page.keyboard.press("Enter"));
  await page.waitForLoadState();
  await Promise.all([page.waitForEvent("load"), page.keyboard.press("n")]);
  await enter(page.textbox("Key"), "token");
  await enter(page.textbox("token"), "first");
  await press(page.button("Next"));
  await enter(page.textbox("Secret name"), "by-keyboard\n");
  await press(page.button("Next"));
  await press(page.button("Store"));
  await page.sees("Secret stored.");
  await secrets.putSecretValue({ SecretId: "by-keyboard", SecretString: "second" });
  await press(page.link("Versions"));
  await press(page.button("Roll back to 1"));
  await press(page.button("Roll back"));
  await page.sees("Rolled back.");
  assert.equal(await valueOf("by-keyboard"), '{"token":"first"}');
}

async function withoutScript() {
  const page = await signedIn({ javaScriptEnabled: false });
  await page.link("Store a new secret").click();
  await page.getByRole("radio", { name: "Credentials for a database" }).check();
  const typed = { "User name": "app", Password: CANARY, "Server address": "db.example.com", Port: "none", "Secret name": "no-script" };
  for (const [name, text] of Object.entries(typed)) await page.textbox(name).fill(text);
  await page.textbox("Password").press("Enter");
  await page.send("Store");
  await page.sees("The port must be a number");
  await page.textbox("Port").fill("5432");
  await page.textbox("Password").fill(`${CANARY} `);
  await page.send("Store");
  await page.sees("The password begins or ends with white space");
  await page.textbox("Password").fill(CANARY);
  // A rejected submission leaves neither a secret nor a key behind.
  const keys = () => python(`print(len(kms.list_keys()["Keys"]))`);
  const [before, everybody] = [keys(), '{"Version":"2012-10-17","Statement":{"Effect":"Allow","Principal":"*","Action":"*","Resource":"*"}}'];
  await page.getByRole("combobox", { name: "Encryption key" }).selectOption("Add new key");
  await page.getByText("Resource permissions").click();
  const misspelled = everybody.replace('"*","Action":"*"', '{"AWS":"123456789012"},"Action":"secretsmanager:GetSecretValu"');
  for (const [name, alias, policy, error] of [
    ["no-script", "fresh", everybody, /public|broad/i],
    ["no-script", "fresh", misspelled, "The policy has warnings"],
    ["no-script", "app", "", "A key with this alias already exists."],
    ["MyTestSecret", "fresh", "", "A secret with this name already exists."],
  ]) {
    await page.textbox("Secret name").fill(name);
    await page.textbox("Alias").fill(alias);
    if (await page.textbox("Policy (JSON)").isVisible()) await page.textbox("Policy (JSON)").fill(policy);
    await page.send("Store");
    await page.getByRole("alert").getByText(error).waitFor();
    assert.equal(keys(), before);
    await assert.rejects(valueOf("no-script"), { name: "ResourceNotFoundException" });
  }
  await page.textbox("Secret name").fill("no-script");
  await page.send("Store");
  const stored = { engine: "postgres", host: "db.example.com", username: "app", password: CANARY, port: 5432 };
  assert.deepEqual(JSON.parse(await valueOf("no-script")), stored);
  await page.send("Show");
  await page.sees(CANARY);
  await secrets.putSecretValue({ SecretId: "no-script", SecretString: "second" });
  await page.goto(secretUrl("no-script", "versions"));
  await page.send("Roll back to 1");
  await page.send("Roll back");
  assert.deepEqual(JSON.parse(await valueOf("no-script")), stored);
}

run(async () => {
  await withMouse();
  await withHistory();
  await withKeyboard();
  await withoutScript();
});
