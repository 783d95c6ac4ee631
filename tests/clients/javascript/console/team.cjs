// A part of personas.cjs: an administrator imports and aligns environments, then adds and removes a team member.

const { execFileSync } = require("node:child_process");
const { mkdtempSync, rmSync } = require("node:fs");
const { tmpdir } = require("node:os");
const { join } = require("node:path");
const { CANARY, PASSWORD, allow, assert, axe, conclave, createUsers, open, secrets, shots, signIn, signedInAs, valueOf: read } = require("./kit.cjs");

const COMPARE = "/us-east-1/compare?path=shop";
const row = (page, name) => page.getByRole("row", { name, exact: true }).waitFor();
const namesakes = (page) => page.getByRole("navigation", { name: "Other environments" }).getByRole("link").allInnerTexts();

async function importFile(page, name, text) {
  await page.goto("/us-east-1/import");
  await page.textbox("Secret name").fill(name);
  await page.textbox("Paste the variables").fill(text);
  await page.button("Review changes").click();
}

async function alignEnvironments(page) {
  await importFile(page, "dev/shop", `URL='${CANARY}`);
  assert.equal(await page.getByRole("alert").textContent(), "Nothing was imported: line 1 opens a quote that is never closed.");
  await axe(page);
  await importFile(page, "dev/shop", `URL=${CANARY}\nTOKEN=dev`);
  const masking = () => page.locator("pre").first().evaluate((value) => getComputedStyle(value).webkitTextSecurity);
  assert.equal(await masking(), "disc");
  await page.checkbox("Show values").check();
  assert.equal(await masking(), "none");
  await page.keyboard.press("Escape");
  assert.equal(await masking(), "disc");
  await page.send("Back", "link");
  await page.send("Review changes");
  await page.send("Create secret");
  await secrets.createSecret({ Name: "prod/shop", SecretString: JSON.stringify({ URL: CANARY }) });
  await secrets.createSecret({ Name: "staging/other", SecretString: CANARY });

  await page.send("Compare environments", "link");
  await shots(page, "compare");
  assert(!(await page.content()).includes(CANARY));
  assert.match(conclave("audit", "lookup", "--resource", "prod/shop"), /ListSecretFields/);
  assert.equal(await page.getByRole("rowheader", { name: "URL" }).count(), 0);
  await page.send("Missing: add TOKEN to prod/shop");
  await page.sees("conclave secret set prod/shop TOKEN");
  await page.locator("textarea:focus").pressSequentially("prod\n");
  await page.send("Save");
  assert.deepEqual(JSON.parse(await read("prod/shop")), { URL: CANARY, TOKEN: "prod" });

  await page.goto(COMPARE);
  await page.send("Missing: create staging/shop", "link");
  for (const key of ["TOKEN", "URL"]) await page.textbox(key).fill(CANARY);
  await page.button("Next").click();
  await page.send("Store");
  assert.deepEqual(await namesakes(page), ["dev/shop", "prod/shop"]);
  await shots(page, "secret-namesakes");
  await page.goto(COMPARE);
  await page.heading("Nothing is missing from these secrets").waitFor();
  await shots(page, "compare-complete");
  await page.send("All keys", "link");
  await row(page, "TOKEN Present Present Present");
}

async function headingsStayInView(page) {
  const keys = Array.from({ length: 60 }, (_, index) => [`KEY_${index}`, ""]);
  await secrets.createSecret({ Name: "staging/long", SecretString: JSON.stringify(Object.fromEntries(keys)) });
  await secrets.createSecret({ Name: "prod/long", SecretString: "{}" });
  for (const [more, width] of [["", 390], ["&env=qa", 390], ["&env=qa", 1280], ["", 1280]]) {
    await page.setViewportSize({ width, height: 800 });
    await page.goto(`/us-east-1/compare?path=long&env=dev&env=staging&env=prod${more}`);
    await page.button("Missing: add KEY_9 to prod/long").evaluate((last) => last.scrollIntoView());
    const isOnTop = await page.getByRole("table").getByText("prod/", { exact: true }).evaluate((heading) => {
      const { x, y } = heading.getBoundingClientRect();
      return document.elementFromPoint(x + 2, y + 5) === heading;
    });
    assert(isOnTop, `${width} pixels${more}`);
  }
}

/** Returns the one-time password. */
async function addMember(page) {
  await page.goto("/us-east-1/secrets?prefix=dev/");
  await page.send("Folder access", "link");
  await page.send("Grant access", "link");
  await page.combobox("Name").fill("shop-team");
  await page.textbox("Folders or secrets").fill("dev");
  await page.send("Grant access");
  await page.sees("dev is a folder");
  await page.textbox("Folders or secrets").fill("dev/");
  await page.send("Grant access");
  await page.send("Create group and grant access");
  await page.getByRole("table", { name: "Who has access" }).getByText("group/shop-team", { exact: true }).waitFor();
  await axe(page);

  await page.send("Add a person", "link");
  await page.textbox("Name").fill("maria");
  await page.checkbox("shop-team").check();
  await page.textbox("New group (optional)").fill("in/valid");
  await page.send("Add person");
  await page.sees("Nothing was created");
  await page.textbox("New group (optional)").fill("");
  await page.send("Add person");
  const password = await page.locator("pre").first().textContent();
  await page.send("Done", "link");
  await page.link("own-credentials").waitFor();
  return password;
}

/** Runs the commands on a secret's page as they are, and returns the program's environment. */
async function runCommands(page) {
  const home = mkdtempSync(join(tmpdir(), "console-member-"));
  const commands = await page.locator("pre", { hasText: /^conclave / }).allTextContents();
  const script = `conclave() { "$BIN" "$@"; }; ${commands.join(" && ").replace("./your-program", "env")}`;
  const { CONCLAVE_BIN: BIN, AWS_ENDPOINT_URL } = process.env;
  const env = { HOME: home, PATH: "/usr/bin:/bin", BIN, AWS_ENDPOINT_URL, AWS_EC2_METADATA_DISABLED: "true" };
  try {
    return execFileSync("sh", ["-c", script], { cwd: home, env, input: PASSWORD, encoding: "utf8" });
  } finally {
    rmSync(home, { recursive: true });
  }
}

async function teamWorkflow(root, explore) {
  await alignEnvironments(root);
  await headingsStayInView(root);
  const password = await addMember(root);
  const member = await open();
  await member.goto("/");
  await signIn(member, "maria", password);
  await signIn(member, "maria", password, { "New password": PASSWORD, "Confirm new password": PASSWORD });
  for (const name of ["dev/", "shop"]) await member.send(name, "link");
  assert.match(await runCommands(member), /^TOKEN=dev$/m);
  assert.equal(await member.link("Compare environments").count(), 0);
  assert.deepEqual(await namesakes(member), []);
  await explore(member, "member");
  await member.goto(COMPARE);
  assert.doesNotMatch(await member.content(), /staging|legacy/);
  // A secret that exists and one that does not look alike.
  await member.goto(`${COMPARE}&env=dev&env=prod&env=qa`);
  await row(member, "shop 2 keys No access No access");

  const own = (folder) => allow("secretsmanager:DescribeSecret", `arn:aws:secretsmanager:*:*:secret:${folder}/*`);
  createUsers({ tester: [own("dev"), own("staging")] });
  const tester = await signedInAs("tester");
  await tester.goto("/us-east-1/secret?name=dev/shop");
  assert.deepEqual(await namesakes(tester), ["staging/shop"]);

  await secrets.createSecret({ Name: "dev/changed", SecretString: JSON.stringify({ TOKEN: "known" }) });
  await member.goto("/us-east-1/secret?name=dev/changed");
  assert.match(await runCommands(member), /^TOKEN=known$/m);
  await secrets.putSecretValue({ SecretId: "dev/changed", SecretString: JSON.stringify({ TOKEN: "known", LEVEL: "debug" }) });

  await root.send("Revoke dev/ from group/shop-team");
  await root.send("Revoke access");
  await member.goto("/");
  await member.sees("No secrets to show");
  await root.send("Delete user");
  await root.textbox("Type “maria” to confirm").fill("maria");
  await root.send("Delete user");
  const listed = (table) => root.getByRole("table").nth(table).getByRole("link").allInnerTexts();
  assert.deepEqual(await listed(0), ["dev/changed", "dev/shop"]);
  await root.sees("TOKEN");
}

module.exports = { teamWorkflow };
