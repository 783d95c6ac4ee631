// The secrets list: filters, folders, paging, and bulk actions with their confirmation and undo.

const { PASSWORD, allow, assert, createUsers, open, run, screenshot, secrets, shots, signIn, signedIn, valueOf: read } = require("./kit.cjs");

const LIST = "/us-east-1/secrets";

const listed = (page) => page.locator("[name=chosen]").evaluateAll((boxes) => boxes.map((box) => box.ariaLabel));
const cells = (page) => page.locator("tbody tr").evaluateAll((rows) => rows.map((row) => [...row.cells].map((cell) => cell.textContent.trim())));
const describe = (SecretId) => secrets.describeSecret({ SecretId });
const areDeleted = (...names) => Promise.all(names.map(async (name) => "DeletedDate" in (await describe(name))));
const tagValues = (key, ...names) => Promise.all(names.map(async (name) => (await describe(name)).Tags.find((tag) => tag.Key === key)?.Value));

function create(Name, tags = {}, Description = undefined) {
  const Tags = Object.entries(tags).map(([Key, Value]) => ({ Key, Value }));
  return secrets.createSecret({ Name, Description, SecretString: "value", ...(Tags.length > 0 && { Tags }) });
}

async function confirmDeletion(page, count) {
  await page.textbox("Type “delete” to confirm").fill("delete");
  await page.send(`Delete ${count}`);
}

async function fill() {
  for (const stage of ["dev", "prod"]) {
    await create(`${stage}/checkout/db`, { team: "checkout", tier: "data", "cost-center": "4103" }, "PostgreSQL login of the checkout service");
    await create(`${stage}/checkout/smtp`, { team: "checkout" }, "Relay for receipts");
    await create(`${stage}/payments/db`, { team: "payments", tier: "data" }, "Ledger database");
  }
  await Promise.all(["ci", "edge", "legacy", "mail"].map((folder) => create(`${folder}/token`)));
  await Promise.all(Array.from({ length: 110 }, (_, index) => create(`tenants/${String(index).padStart(3, "0")}`)));
  await read("prod/checkout/db");
}

async function filtersCombine(page) {
  await page.goto(LIST);
  await shots(page, "list");
  assert.deepEqual((await cells(page)).map(([, name]) => name), ["ci/", "dev/", "edge/", "legacy/", "mail/", "prod/", "tenants/"]);

  await page.send("dev/", "link");
  assert.deepEqual((await cells(page))[0], ["Folder", "checkout/", "2 secrets"]);
  assert.deepEqual(await listed(page), []);
  await page.getByRole("combobox", { name: "Sort by" }).selectOption("Last read");
  await page.send("team=checkout", "link");
  assert.deepEqual(await listed(page), ["dev/checkout/db", "dev/checkout/smtp"]);
  await page.send("tier=data", "link");
  assert.deepEqual(await listed(page), ["dev/checkout/db"]);

  // Live search keeps the folder and both tags.
  await page.getByRole("searchbox").fill("login");
  await page.link("Remove filter Text: login").waitFor();
  await page.getByRole("combobox", { name: "Status" }).selectOption("Rotation disabled");
  await page.link("Remove filter Status: Rotation disabled").waitFor();
  assert.deepEqual(await listed(page), ["dev/checkout/db"]);
  await shots(page, "list-filtered");
  await page.send("Remove filter Text: login", "link");
  await page.send("Remove filter Tag: team=checkout", "link");
  assert.deepEqual(await listed(page), ["dev/checkout/db", "dev/payments/db"]);
  await page.send("All secrets", "link");
  assert.deepEqual(await listed(page), ["prod/checkout/db", "dev/checkout/db", "dev/payments/db", "prod/payments/db"]);

  const { ARN } = await describe("prod/checkout/smtp");
  for (const [q, names] of [["team=payments", ["dev/payments/db", "prod/payments/db"]], [ARN, ["prod/checkout/smtp"]]]) {
    await page.goto(`${LIST}?${new URLSearchParams({ q })}`);
    assert.deepEqual(await listed(page), names);
  }
  await page.getByRole("searchbox").fill("STRIPE_KEY");
  await page.sees("but not the keys or values inside a secret");
  await shots(page, "list-no-match");
  assert.equal((await page.goto(`${LIST}?prefix=dev/&state=unknown`)).status(), 400);
  await page.send("Remove filter Status: unknown", "link");
  await page.send("Store a new secret", "link");
  assert.equal(await page.getByLabel("Secret name").inputValue(), "dev/");
}

async function paging(page) {
  await page.goto(`${LIST}?prefix=tenants/`);
  const rowsInView = await page.locator("tbody tr").evaluateAll((rows) => rows.filter((row) => row.getBoundingClientRect().bottom <= 800).length);
  assert(rowsInView >= 14, `${rowsInView} rows fit 800 pixels`);
  const steps = [[null, "1–50", "000"], ["Next", "51–100", "050"], ["Next", "101–110", "100"], ["Previous", "51–100", "050"], ["Previous", "1–50", "000"]];
  for (const [link, range, first] of steps) {
    if (link) await page.send(`${link} page`, "link");
    await page.sees(`${range} of 110`);
    assert.equal((await listed(page))[0], `tenants/${first}`);
  }
  assert(await page.button("Previous").isDisabled());
}

async function deleteAndUndo(page) {
  const names = ["prod/checkout/db", "prod/checkout/smtp", "prod/payments/db"];
  await secrets.deleteSecret({ SecretId: names[2] });
  await page.goto(`${LIST}?prefix=prod/&sort=name`);
  await page.button("Select all").click();
  await page.sees("Selected secrets: 3");
  await shots(page, "list-selected");
  await page.send("Delete selected");
  await page.heading("Delete 2 secrets?").waitFor();
  await page.sees("Reads fail immediately");
  await page.sees("1 of these secrets was read in the last 7 days");
  const rows = await cells(page);
  assert.match(rows[0].join(" "), /^prod\/checkout\/db (today|yesterday)$/);
  assert.deepEqual(rows.slice(1), [[names[1], "never"]]);
  await shots(page, "confirm-deletion");
  await page.textbox("Type “delete” to confirm").fill("yes");
  await page.send("Delete 2 secrets");
  await page.sees("Nothing was changed.");
  assert.deepEqual(await areDeleted(...names), [false, false, true]);

  await confirmDeletion(page, "2 secrets");
  await assert.rejects(read(names[0]), { name: "InvalidRequestException" });
  await page.reload();
  await shots(page, "list-undo");
  await page.send("Undo");
  await page.sees("Restored 2 secrets.");
  assert.deepEqual(await areDeleted(...names), [false, false, true], "undo leaves an earlier deletion alone");

  // Undoing a restore is a deletion, so it asks again.
  await page.send("Undo");
  await confirmDeletion(page, "2 secrets");
  await page.goto(`${LIST}?state=deleted`);
  await page.button("Select all").click();
  await page.send("Restore selected");
  await page.sees("Restored 3 secrets.");
  assert.deepEqual(await areDeleted(...names), [false, false, false]);
}

async function tagAndUndoWithoutScript() {
  const page = await signedIn({ javaScriptEnabled: false });
  const names = ["dev/checkout/db", "dev/checkout/smtp"];
  const submit = async (button, key, value = "") => {
    for (const name of names) await page.checkbox(name).check();
    await page.textbox("Tag key").fill(key);
    await page.textbox("Tag value").fill(value);
    await page.send(button);
  };
  await page.goto(`${LIST}?prefix=dev/checkout/`);
  await submit("Add tag", "", "typed");
  await page.sees("Enter a tag key.");
  assert(await page.checkbox(names[1]).isChecked());
  assert.equal(await page.textbox("Tag value").inputValue(), "typed");

  await submit("Add tag", "owner");
  assert.deepEqual(await tagValues("owner", ...names), ["", ""]);
  await submit("Remove tag", "owner");
  await page.heading("Remove the tag “owner” from 2 secrets?").waitFor();
  await page.send("Remove tag");
  assert.deepEqual(await tagValues("owner", ...names), [undefined, undefined]);

  await submit("Add tag", "tier", "web");
  await page.sees("“data” → “web”");
  await page.send("Change tag");
  assert.deepEqual(await tagValues("tier", ...names), ["web", "web"]);
  await page.send("Undo");
  await page.send("Change tag");
  assert.deepEqual(await tagValues("tier", ...names), ["data", undefined]);
}

/** Names that do not fit in a URL can be restored all the same. */
async function undoLongNames(page) {
  const names = Array.from({ length: 8 }, (_, index) => `long/${index}${"x".repeat(500)}`);
  await Promise.all(names.map((name) => create(name)));
  await page.goto(`${LIST}?prefix=long/`);
  await page.button("Select all").click();
  await page.send("Delete selected");
  await confirmDeletion(page, "8 secrets");
  assert(page.url().length < 400);
  await page.reload();
  await page.send("Undo");
  await page.sees("Restored 8 secrets.");
  assert(!(await areDeleted(...names)).includes(true));
}

/** A crafted Undo link cannot delete a secret that the confirmation page does not list. */
async function craftedReceipt(page) {
  const { ARN } = await describe("ci/token");
  await page.goto(`${LIST}?${new URLSearchParams({ did: "restore", on: ARN })}`);
  await page.send("Undo");
  await page.sees("This secret no longer exists");
  await confirmDeletion(page, "1 secret");
  assert.deepEqual(await areDeleted("ci/token"), [false]);
}

async function partialFailure() {
  const actions = ["DescribeSecret", "DeleteSecret", "RestoreSecret"].map((action) => `secretsmanager:${action}`);
  createUsers({ ann: [allow("secretsmanager:ListSecrets"), allow(actions, "arn:aws:secretsmanager:*:*:secret:prod/*")] });
  const [page, names] = [await open(), ["dev/payments/db", "prod/payments/db"]];
  await page.goto(`${LIST}?tag=team=payments`);
  await signIn(page, "ann", PASSWORD);
  await page.button("Select all").click();
  assert.deepEqual(await Promise.all(names.map((name) => page.link(name).count())), [0, 1], "only usable secrets are links");
  assert.equal((await page.link("Store a new secret").count()) + (await page.button("Add tag").count()), 0);
  await page.send("Delete selected");
  await page.sees("You do not have permission to delete this secret.");
  await confirmDeletion(page, "2 secrets");
  await page.heading("The action failed for 1 of 2 secrets").waitFor();
  const failures = await cells(page);
  assert.deepEqual(failures.map(([name]) => name), [names[0]]);
  assert.match(failures[0][1], /secretsmanager:DeleteSecret/);
  assert.deepEqual(await areDeleted(...names), [false, true]);
  await shots(page, "bulk-failure");
  await page.send("Undo");
  assert.deepEqual(await areDeleted(...names), [false, false]);

  await page.checkbox(names[0]).check();
  await page.send("Delete selected");
  await confirmDeletion(page, "1 secret");
  assert.equal(await page.button("Undo").count(), 0);
  await page.send("Retry failures");
  await page.heading("Delete 1 secret?").waitFor();
  await page.send("Cancel", "link");
  assert.deepEqual(await listed(page), names);
}

async function expiryDates(page) {
  const inDays = (days) => new Date(Date.now() + days * 86_400_000).toISOString().slice(0, 10);
  const markup = '"><img src=x onerror=alert(1)>';
  const dates = { license: inDays(200), maps: inDays(12), sms: inDays(-3), typo: "03/04/2027" };
  for (const [name, date] of Object.entries(dates)) await create(`vendor/${name}`, { team: "web", "conclave:expires": date }, "Renewed in the vendor's portal");
  await page.goto(`${LIST}?prefix=vendor/`);
  const statuses = (await cells(page)).map((row) => row.at(-1)).join();
  assert.match(statuses, /^expires \d{4}-\d\d-\d\d,expires in 1[01] days,expired [34] days ago,expiry date unreadable$/);
  await screenshot(page, "expiry-list");
  await page.goto(`${LIST}?state=expiring`);
  assert.deepEqual(await listed(page), ["vendor/maps", "vendor/sms", "vendor/typo"]);

  await page.send("vendor/typo", "link");
  await page.send("Settings", "link");
  const field = page.textbox("Expiry date (UTC)");
  await page.send("Save expiry date");
  await page.sees("is ambiguous");
  await field.fill(markup);
  await page.send("Save expiry date");
  assert.equal(await field.inputValue(), markup);
  await field.fill(dates.maps);
  await page.send("Save expiry date");
  await page.sees(`expires ${dates.maps}`);
  await shots(page, "expiry-detail");
  await page.send("Remove expiry date");
  assert.deepEqual(await tagValues("conclave:expires", "vendor/typo"), [undefined]);
}

run(async () => {
  await fill();
  const page = await signedIn();
  await filtersCombine(page);
  await paging(page);
  await deleteAndUndo(page);
  await tagAndUndoWithoutScript();
  await undoLongNames(page);
  await craftedReceipt(page);
  await partialFailure();
  await expiryDates(page);
});
