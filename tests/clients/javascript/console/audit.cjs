// Searches the audit trail, follows its links and exports it.
const { SecretsManager } = require("@aws-sdk/client-secrets-manager");
const { CANARY, assert, eventually, python, run, secrets, shots, signedIn, valueOf: storedValue } = require("./kit.cjs");
const { createUser, download, readAndBeDenied, signInWithKey } = require("./operations_kit.cjs");

const FORMULA = "=1+1";
const [TIME, USER, EVENT, RESOURCE, OUTCOME] = [0, 1, 2, 3, 5];

/** Returns the distinct values of a column, sorted. */
async function column(page, index) {
  const cells = await page.locator("tbody tr").evaluateAll((rows, at) => rows.map((row) => row.cells[at].textContent.trim()), index);
  return [...new Set(cells)].sort();
}

async function search(page, fields) {
  await page.goto("/audit");
  for (const [label, text] of Object.entries(fields)) await page.getByLabel(label, { exact: true }).fill(text);
  await page.send("Search");
}

/** Parses CSV with Python's strict parser. */
const parseCsv = ({ path }) => JSON.parse(python(`import csv\nrows = list(csv.reader(open("${path}", encoding="utf-8-sig", newline=""), strict=True))
print(json.dumps({"count": len(rows) - 1, "widths": list({len(row) for row in rows}), "last": dict(zip(rows[0], rows[-1]))}))`));

async function presets(page) {
  await page.send("Audit trail", "link");
  await shots(page, "audit");
  const activity = await column(page, EVENT);
  assert(activity.includes("GetSecretValue") && !activity.some((name) => name.startsWith("Search")), activity.join());
  await page.send("Reads", "link");
  assert.deepEqual(await column(page, EVENT), ["GetSecretValue"]);
  assert.deepEqual(await column(page, USER), ["anna", "root"]);
  await page.send("Changes", "link");
  const changes = await column(page, EVENT);
  assert(changes.includes("CreateSecret") && !changes.includes("GetSecretValue"), changes.join());
  await page.textbox("Secret or resource").fill("prod/db");
  await page.send("Search");
  assert.deepEqual(await column(page, EVENT), ["CreateSecret"], "the search keeps the preset");
  await page.send("Denied", "link");
  assert.deepEqual([await column(page, USER), await column(page, RESOURCE), await column(page, OUTCOME)], [["anna"], ["prod/db"], ["AccessDenied"]]);
}

async function spelling(page) {
  await search(page, { Event: "get-secret-value", Outcome: "accessdeniedexception", "Secret or resource": "prod/db" });
  assert.deepEqual(await column(page, USER), ["anna"]);
  await search(page, { User: "ann" });
  await page.sees("No matching events");
  assert.equal(parseCsv(await download(page, "Download CSV")).count, 0, "an exact search exports nobody else's events");
  await search(page, { User: "ANN", "Secret or resource": "Prod/" });
  await page.send("Search for parts of names", "link");
  assert.deepEqual([await column(page, USER), await column(page, RESOURCE)], [["anna"], ["prod/db"]]);
  await search(page, { "Secret or resource": "prod/db", Event: "CreateSecret" });
  assert.deepEqual(await column(page, RESOURCE), ["prod/db"]);
  await page.checkbox("Match parts of names").check();
  await page.send("Search");
  assert.deepEqual(await column(page, RESOURCE), ["prod/db", "prod/db-replica"]);
  await search(page, { "Secret or resource": "prod/", Event: "CreateSecret" });
  assert.deepEqual(await column(page, RESOURCE), ["prod/db", "prod/db-replica"], "a folder needs no partial match");
}

async function successes(page) {
  await page.goto("/audit?show=reads&secret=prod/db");
  assert.deepEqual(await column(page, USER), ["anna", "root"]);
  await page.getByLabel("Outcome").fill("success");
  await page.send("Search");
  assert.deepEqual([await column(page, USER), await column(page, OUTCOME)], [["root"], ["success"]]);
}

async function replicaReads(page) {
  const { ARN } = await secrets.createSecret({ Name: "shared", SecretString: "x", AddReplicaRegions: [{ Region: "eu-west-1" }] });
  const credentials = createUser("faraway", ["secretsmanager:GetSecretValue"]);
  await new SecretsManager({ credentials, region: "eu-west-1" }).getSecretValue({ SecretId: "shared" });
  const url = `/audit?${new URLSearchParams({ show: "reads", secret: ARN })}`;
  await eventually("the primary's ARN finds the read", async () => (await page.goto(url)).ok() && (await column(page, USER)).includes("faraway"), 10);
}

async function oneMinute(page) {
  await page.goto("/audit?range=1h");
  const time = (await column(page, TIME)).find((text) => !text.endsWith(":00"));
  await page.getByLabel("Time range").selectOption("Between dates");
  for (const label of ["From (UTC)", "To (UTC)"]) await page.getByLabel(label).fill(time.slice(0, -3));
  await page.send("Search");
  assert((await column(page, TIME)).some((text) => text >= time), "the range covers the whole minute");
}

async function timeRanges(page) {
  await page.goto("/audit");
  await page.getByLabel("Time range").selectOption("Between dates");
  await page.getByLabel("To (UTC)").fill("2020-01-01");
  await page.send("Search");
  await page.sees("No matching events");
  await page.getByLabel("From (UTC)").fill("2020-02-02");
  await page.send("Search");
  await page.sees("The start of the time range is after its end.");
  assert.equal(await page.getByLabel("From (UTC)").inputValue(), "2020-02-02");
  await page.getByLabel("Time range").selectOption("Last hour");
  await page.send("Search");
  assert((await column(page, USER)).includes("anna"));
  assert.equal((await page.goto("/audit?from=yesterday")).status(), 400);
}

/** Returns the names that link to their own pages, after checking that each page opens. */
async function linkedNames(page) {
  await page.goto("/audit?range=1h");
  const links = await page.locator("tbody a:not([href^='/event'])").evaluateAll((all) => all.map((link) => [link.textContent, link.href]));
  for (const url of new Set(links.map(([, url]) => url))) assert.equal((await page.goto(url)).status(), 200, url);
  return links.map(([name]) => name);
}

async function links(page) {
  const auditor = createUser("auditor", ["cloudtrail:LookupEvents"], [
    { Effect: "Allow", Action: "secretsmanager:DescribeSecret", Resource: "arn:aws:secretsmanager:*:*:secret:prod/db-??????" },
  ]);
  python(`iam.create_user(UserName="former"); iam.delete_user(UserName="former")`);
  const names = await linkedNames(page);
  for (const name of ["anna", "user/anna", "prod/db", "prod/db-replica"]) assert(names.includes(name), name);
  for (const name of ["user/former", FORMULA]) assert(!names.includes(name), name);
  assert.deepEqual([...new Set(await linkedNames(await signInWithKey(auditor, "/audit")))], ["prod/db"]);

  await page.goto("/audit?show=denied&secret=prod/db");
  await page.send("GetSecretValue", "link");
  await page.sees("anna is not authorized to perform: secretsmanager:GetSecretValue");
  await shots(page, "audit-event");
  await page.send("Events by this user", "link");
  assert.deepEqual(await column(page, USER), ["anna"]);
  assert.equal((await page.goto("/event?id=00000000-0000-0000-0000-000000000000")).status(), 404);
}

async function exportsAndPages(page) {
  await search(page, { User: "anna", "Secret or resource": FORMULA });
  const small = await download(page, "Download CSV");
  const { count, last } = parseCsv(small);
  assert.deepEqual([small.name, count, last.resource, last.outcome], ["audit.csv", 1, `'${FORMULA}`, "AccessDenied"]);

  const mallory = new SecretsManager({ credentials: createUser("mallory", ["sts:GetCallerIdentity"]) });
  await assert.rejects(mallory.getSecretValue({ SecretId: `x;${FORMULA};y` }), { name: "ValidationException" });
  await eventually("the request is searchable", async () => (await page.goto("/audit?user=mallory")).ok() && (await column(page, USER)).length === 1);
  assert.equal(parseCsv(await download(page, "Download CSV")).last.resource, `x;'${FORMULA};y`);

  // Each secret in a batch has its own record.
  const SecretIdList = Array.from({ length: 20 }, (_, index) => `bulk/${index}`);
  await Promise.all(SecretIdList.map((Name) => secrets.createSecret({ Name, SecretString: "x" })));
  for (let round = 0; round < 26; round += 1) await Promise.all(Array.from({ length: 10 }, () => secrets.batchGetSecretValue({ SecretIdList })));
  await page.goto("/audit?show=reads&range=1h");
  const large = await download(page, "Download CSV");
  const parsed = parseCsv(large);
  assert.deepEqual([large.name, parsed.count, parsed.widths.length], ["audit-truncated.csv", 5001, 1]);
  assert.match(parsed.last.time, /^TRUNCATED: this file has only the newest 5000/);
  assert(!large.text.includes(CANARY));

  const events = () => page.getByRole("link", { name: "GetSecretValue" }).evaluateAll((all) => all.map((link) => link.href));
  const first = await events();
  await page.send("Next page", "link");
  assert.equal(new Set([...first, ...(await events())]).size, 100, "a relative range stays valid on the next page");

  // The match is now older than the events that one page of a partial search covers.
  await page.goto("/audit?user=ANN&match=partial");
  await page.sees("The search is not complete.");
  await page.send("Next page", "link");
  assert.deepEqual(await column(page, USER), ["anna"]);
}

run(async () => {
  for (const Name of ["prod/db", "prod/db-replica"]) await secrets.createSecret({ Name, SecretString: CANARY });
  await storedValue("prod/db");
  const anna = createUser("anna", ["sts:GetCallerIdentity"]);
  for (const name of ["prod/db", FORMULA]) await readAndBeDenied(anna, name);
  const page = await signedIn();
  await eventually("the denials are searchable", async () => (await page.goto("/audit?user=anna")).ok() && (await column(page, RESOURCE)).length === 2);
  await presets(page);
  await spelling(page);
  await timeRanges(page);
  await links(page);
  await successes(page);
  await oneMinute(page);
  await replicaReads(page);
  await exportsAndPages(page);
});
