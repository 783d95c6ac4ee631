// Tests the overview's cards, the CA download and the cluster page, on three nodes.
const { mkdtempSync, rmSync } = require("node:fs");
const { tmpdir } = require("node:os");
const { join } = require("node:path");
const { assert, conclave, conclaveJson, eventually, nodes, open, python, run, secrets, shots, signedIn } = require("./kit.cjs");
const { card, createUser, download, signInWithKey, waitForCard } = require("./operations_kit.cjs");

/** Returns each card's status by its title. */
const statuses = (page) =>
  page.locator("main section").evaluateAll((all) => Object.fromEntries(all.map((it) => [it.querySelector("h2").textContent, it.querySelector(".badge").textContent])));

async function cards(page, backups) {
  await page.send("Overview", "link");
  await page.sees("No backups are scheduled.");
  await card(page, "Cluster health").getByText(/^conclave backup schedule set/).waitFor();
  await page.sees("No rotation has failed or is overdue in any region.");
  conclave("backup", "schedule", "set", "--to", backups, "--every", "1h");
  // The secret's host is not on the rotator's allow list, so rotation fails before it connects.
  conclave("rotator", "create", "postgres", "--builtin", "postgres", "--allow-host", "allowed.invalid", "--allow-user", "app");
  await secrets.createSecret({ Name: "prod/db", AddReplicaRegions: [{ Region: "eu-west-1" }], SecretString: JSON.stringify({ engine: "postgres", host: "db.invalid", username: "app", password: "x" }) });
  conclave("secret", "rotate", "prod/db", "--rotator", "postgres", "--automatically-after-days", "30");
  conclave("alarm", "put", "quiet", "--metric", "PendingDeletionKeyUse");

  await waitForCard(page, "Rotations", /^1 failed rotation in /m);
  await page.goto("/overview?region=us-west-2");
  assert.match(await card(page, "Rotations").innerText(), /^1 failed rotation in .*us-east-1/m, "a replica is not counted again");
  await waitForCard(page, "Backups", /Last backup: /);
  await waitForCard(page, "Certificates", /No certificate needs renewal/);
  const { Alarms, Rotations, Backups, Certificates } = await statuses(page);
  assert.deepEqual([Alarms, Rotations, Backups, Certificates], ["OK", "Problem", "OK", "OK"]);
  await shots(page, "overview");
  const urls = await page.getByRole("region").getByRole("link").evaluateAll((all) => all.map((link) => link.href));
  for (const url of urls) assert.equal((await page.goto(url.split("#")[0])).status(), 200, url);
  await page.goto("/health");
  await card(page, "Cluster health").locator("[href$='#check-rotation']").first().click();
  await page.locator("tr:target > :last-child a").click();
  await page.locator("h2:target", { hasText: "Fix a failed rotation" }).waitFor();
  assert.equal(await page.locator("header").evaluate((header) => getComputedStyle(header).position), "sticky");
  await page.goto("/overview");
  await page.send("prod/db", "link");
  await page.heading("prod/db").waitFor();
}

async function limitedUsers() {
  const unknown = { "Cluster health": "Unknown", Alarms: "Unknown", Rotations: "Unknown", Backups: "Unknown", Certificates: "Unknown" };
  const watcher = await signInWithKey(createUser("watcher", ["cloudwatch:DescribeAlarms"]), "/overview");
  assert.deepEqual(await statuses(watcher), { ...unknown, Alarms: "OK" });
  await watcher.sees("Could not be checked: cluster health, rotations, backups, certificates.");
  await watcher.sees("You need the permission secretsmanager:ListSecrets.");
  await shots(watcher, "overview-limited");
  assert.equal(conclave("audit", "lookup", "--user", "watcher", "--error", "AccessDenied"), "");

  const lister = await signInWithKey(createUser("lister", ["secretsmanager:ListSecrets", "conclave:DescribeBackups"]), "/overview");
  assert.deepEqual(await statuses(lister), { ...unknown, Rotations: "Problem", Backups: "OK" });
  assert.equal(await lister.link("prod/db").count(), 0);

  const account = conclaveJson("account", "create", "tenant");
  const tenant = await signInWithKey({ accessKeyId: account.access_key_id, secretAccessKey: account.secret_access_key }, "/overview");
  assert.deepEqual(await statuses(tenant), { Alarms: "Warning", Rotations: "OK" });
  assert.doesNotMatch(await tenant.getByRole("main").innerText(), /prod\/db/);
  return tenant;
}

async function caDownload(page) {
  const verify = ({ path }) => assert.equal(python(`print(boto3.client("sts", verify="${path}").get_caller_identity()["Account"])`), "123456789012");
  const before = await download(page, "Download CA certificate");
  assert.equal(before.name, "conclave-ca.pem");
  assert.doesNotMatch(before.text, /PRIVATE KEY/);
  verify(before);

  conclave("cluster", "authority", "rotate", "server");
  verify(before);
  conclave("cluster", "authority", "rotate", "server", "--drop");
  await page.reload();
  const after = await download(page, "Download CA certificate");
  assert(!after.text.includes(before.text), "the dropped CA is no longer offered");
  verify(after);

  const anonymous = await open();
  await anonymous.goto("/ca.pem");
  await anonymous.heading("Sign in").waitFor();
}

async function leaderTransfer(page) {
  const leader = () => page.getByRole("row").filter({ has: page.getByText("leader", { exact: true }) }).locator("b").allTextContents();
  await page.goto("/cluster");
  const before = await leader();
  await page.send("Make leader");
  await page.sees("Reads and writes pause");
  await page.send("Cancel", "link");
  assert.deepEqual(await leader(), before);
  await page.send("Make leader");
  const [, target] = /node (\d)/.exec(await page.getByRole("heading", { level: 1 }).textContent());
  await page.send("Make leader");
  await eventually("the leader changes", async () => (await page.reload()).ok() && (await leader()).join() === target);

  const observer = await signInWithKey(createUser("observer", ["conclave:DescribeCluster"]), "/cluster");
  await observer.sees("3 of 3 nodes are serving.");
  assert.equal(await observer.button("Make leader").count(), 0);
  assert.equal(conclave("audit", "lookup", "--user", "observer", "--error", "AccessDenied"), "");
}

async function lostQuorum(page) {
  await page.goto("/overview");
  for (const { pid } of nodes().slice(1)) process.kill(pid, "SIGKILL");
  await waitForCard(page, "Alarms", /The cluster has no quorum/);
  assert.deepEqual(await statuses(page), { "Cluster health": "Problem", Alarms: "Unknown", Rotations: "Unknown", Backups: "Unknown", Certificates: "Unknown" });
  assert.match(await card(page, "Cluster health").innerText(), /quorum/);
  await shots(page, "overview-no-quorum");
}

run(async () => {
  const backups = mkdtempSync(join(tmpdir(), "console-backups-"));
  try {
    const page = await signedIn();
    await cards(page, backups);
    await caDownload(await limitedUsers());
    await leaderTransfer(page);
    await lostQuorum(page);
  } finally {
    rmSync(backups, { recursive: true, force: true });
  }
});
