// Sets up each kind of rotator on a secret's Rotation tab, and lets a schedule run. Returns the rotated values.
// rotation.cjs covers PostgreSQL.

const { spawn } = require("node:child_process");
const { mkdtempSync, readFileSync, rmSync } = require("node:fs");
const { tmpdir } = require("node:os");
const { join } = require("node:path");
const { parseEnv } = require("node:util");
const { CANARY, assert, conclave, eventually, run, secretUrl, secrets, signedIn, valueOf: read } = require("./kit.cjs");

const { databases, redisMaster, redisCa, lambdaUrl, grpcUrl } = JSON.parse(process.argv[2]);
const HOUR = 3_600_000;

const create = (Name, value) => secrets.createSecret({ Name, SecretString: typeof value === "string" ? value : JSON.stringify(value) });

async function openForm(page, name) {
  await page.goto(secretUrl(name, "rotation"));
  await page.radio("Create a rotator").check();
}

async function saveAndRotate(page) {
  await page.checkbox("Rotate immediately after saving").check();
  await page.send("Save rotation");
  await page.send("Save and rotate");
  await page.sees("Changes saved.");
}

async function setUpDatabase(page, name, value) {
  await create(name, value);
  await openForm(page, name);
  await page.send("Fill in from the secret");
  if (name === "redis") await page.textbox("CA certificate (PEM)").fill(redisCa);
  await saveAndRotate(page);
}

async function setUpEndpoint(page, name, value, type, field, text) {
  await create(name, value);
  await openForm(page, name);
  await page.combobox("Rotator type").selectOption(type);
  await page.textbox(field).fill(text);
  await saveAndRotate(page);
}

/** Returns the worker's process. */
async function setUpScript(page) {
  const login = mkdtempSync(join(tmpdir(), "console-worker-"));
  process.on("exit", () => rmSync(login, { recursive: true }));
  conclave("access", "add-service", "worker", "--out", join(login, "worker"));
  conclave("access", "grant", "script", "--to", "worker", "--write");
  await setUpEndpoint(page, "script", CANARY, "Your own script", "Worker", "worker");
  const env = { PATH: "/usr/bin:/bin", HOME: login, ...parseEnv(readFileSync(join(login, "worker/env"), "utf8")) };
  const script = '[ "$1" != create ] || echo from-the-script';
  return spawn(process.env.CONCLAVE_BIN, ["rotator", "serve", "script", "--", "sh", "-c", script, "sh"], { env, stdio: "ignore" });
}

const hasRotated = async (SecretId) => "LastRotatedDate" in (await secrets.describeSecret({ SecretId }));

async function scheduleRuns(page) {
  await create("daily", CANARY);
  await openForm(page, "daily");
  await page.combobox("Rotator type").selectOption("Generated value");
  await page.textbox("Number of days").fill("1");
  await page.send("Save rotation");
  await page.sees("Connection test succeeded.");
  assert.equal(await read("daily"), CANARY);

  // The window is a whole day, and the rotation starts in its first quarter.
  const { NextRotationDate: windowEnd } = await secrets.describeSecret({ SecretId: "daily" });
  const offset = Math.round((windowEnd - 12 * HOUR - Date.now()) / 1000);
  // A running node would wait a minute before it trusts the new time.
  for (const command of [`fault clock 1 +${offset}s`, "fault kill 1", "restart-node 1"]) {
    conclave("dev", "--data-dir", process.env.CLUSTER_DIR, ...command.split(" "));
  }

  // The SDK's signatures and the console's session are now out of date.
  await eventually("the scheduled rotation", () => conclave("secret", "get", "daily") !== CANARY);
  const later = await signedIn();
  await later.goto(secretUrl("daily", "rotation"));
  await later.getByText("succeeded", { exact: true }).nth(1).waitFor();
}

run(async () => {
  const page = await signedIn();
  const { ARN } = await create("redis-master", redisMaster);
  databases.redis.masterarn = ARN;
  for (const [name, value] of Object.entries(databases)) await setUpDatabase(page, name, value);
  await setUpEndpoint(page, "lambda", { username: "app", password: CANARY }, "Lambda function", "URL", lambdaUrl);
  await setUpEndpoint(page, "grpc", CANARY, "Custom gRPC service", "URL", grpcUrl);
  const worker = await setUpScript(page);
  const rotated = {};
  try {
    for (const name of [...Object.keys(databases), "lambda", "grpc", "script"]) {
      await eventually(`the rotation of ${name}`, () => hasRotated(name));
      rotated[name] = await read(name);
    }
  } finally {
    worker.kill();
  }
  await scheduleRuns(page);
  return rotated;
});
