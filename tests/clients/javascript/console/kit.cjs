// Shared fixtures for the console tests: a browser that records security violations, and CLI and SDK clients.
// Elements are found by role and visible name.
"use strict";

const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { createHmac, randomUUID } = require("node:crypto");
const { readFileSync } = require("node:fs");
const { setTimeout: delay } = require("node:timers/promises");
const { SecretsManager } = require("@aws-sdk/client-secrets-manager");
const { chromium } = require("playwright-core");
const { python } = require("./python.cjs");

const { CONCLAVE_BIN, CHROMIUM, CLUSTER_DIR, CANARY, SCREENS } = process.env;
const nodes = () => require(`${CLUSTER_DIR}/nodes.json`);
const consoles = nodes().map((node) => `http://${node.console_addr}`);
const secrets = new SecretsManager({ maxAttempts: 10 });
const axeSource = readFileSync(require.resolve("axe-core/axe.min.js"), "utf8");
const HEADERS = {
  "content-security-policy":
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
  "x-content-type-options": "nosniff",
  "cross-origin-opener-policy": "same-origin",
  "referrer-policy": "no-referrer",
};
/** The manual is public, static text with an inline stylesheet. It may run no script at all. */
const MANUAL_HEADERS = {
  ...HEADERS,
  "content-security-policy": "default-src 'none'; style-src 'unsafe-inline'; img-src data:; form-action 'none'; base-uri 'none'; frame-ancestors 'none'",
};

const conclave = (...words) => execFileSync(CONCLAVE_BIN, words, { encoding: "utf8" }).trim();
const conclaveJson = (...words) => JSON.parse(conclave(...words, "--output", "json"));

/** The main element of a console page, a plain-text response or a test's own page. */
const CONTENT = ":is(main, body > pre, body > form)";

let browser;
const violations = [];

function checkHeaders(url, headers) {
  const isManual = new URL(url).pathname === "/manual";
  for (const [name, value] of Object.entries(isManual ? MANUAL_HEADERS : HEADERS)) if (headers[name] !== value) violations.push(`${url} lacks ${name}`);
  if (!isManual && !url.includes("/assets/") && headers["cache-control"] !== "no-store") violations.push(`${url} is cacheable`);
  if (headers["access-control-allow-origin"] || headers["content-encoding"]) violations.push(`${url} has CORS or is compressed`);
}

/** Opens a page in a new browser context. `page.requests` records its requests. `others` lists additional allowed origins. */
async function open({ others = [], ...options } = {}) {
  const context = await browser.newContext({ baseURL: consoles[0], viewport: { width: 1280, height: 800 }, ...options });
  context.setDefaultTimeout(30_000);
  const page = await context.newPage();
  const isOwn = (url) => consoles.includes(new URL(url).origin);
  page.requests = [];
  page.on("request", (request) => {
    page.requests.push(request);
    if (!isOwn(request.url()) && !others.includes(new URL(request.url()).origin)) violations.push(`a request to ${request.url()}`);
    if (request.url().includes(CANARY)) violations.push(`a value in ${request.url()}`);
  });
  page.on("response", (response) => isOwn(response.url()) && checkHeaders(response.url(), response.headers()));
  page.leaveWarnings = 0;
  page.staysOnWarning = false;
  page.on("dialog", (dialog) => {
    if (dialog.type() === "beforeunload" || /^(Leave this form|Discard your unsaved changes)/.test(dialog.message())) {
      page.leaveWarnings += 1;
      return page.staysOnWarning ? dialog.dismiss() : dialog.accept();
    }
    violations.push(`a dialog: ${dialog.message()}`);
    return dialog.dismiss();
  });
  page.on("pageerror", (error) => violations.push(`script error: ${error.stack}`));
  page.on("console", (message) => /Content.Security.Policy/i.test(message.text()) && violations.push(message.text()));
  for (const role of ["link", "button", "textbox", "radio", "checkbox", "combobox", "heading"]) {
    page[role] = (name) => page.getByRole(role, { name, exact: true });
  }
  page.sees = (text) => page.getByText(text).filter({ visible: true }).first().waitFor();
  /** Presses a button or follows a link, and waits for the next page, or for the script to replace `<main>`. */
  page.send = async (name, role = "button") => {
    const target = page[role](name).first();
    await target.waitFor();
    // An element handle would do too, but makes Playwright inject its large script into each page a second time.
    const mark = randomUUID();
    await page.evaluate(([content, value]) => document.querySelector(content).setAttribute("data-left", value), [CONTENT, mark]);
    await target.click();
    await page.locator(`${CONTENT}:not([data-left="${mark}"])`).first().waitFor();
    await page.waitForLoadState();
  };
  return page;
}

/** Like `open`, and signs in as root with a sign-in link. */
async function signedIn(options = {}) {
  const page = await open(options);
  await page.goto(conclave("console", "--print", "--endpoints", nodes()[0].client_addr));
  if (options.javaScriptEnabled === false) await page.button("Sign in").click();
  await page.heading("Secrets").waitFor();
  return page;
}

async function signIn(page, user, password, more = {}) {
  for (const [label, text] of Object.entries({ "User name": user, Password: password, ...more })) {
    await page.getByLabel(label, { exact: true }).fill(text);
  }
  await page.send("Sign in");
}

const PASSWORD = `${CANARY}-password`;
const allow = (Action, Resource = "*", Condition = undefined) => ({ Effect: "Allow", Action, Resource, Condition });

/** Creates IAM users who sign in with `PASSWORD`. Each name maps to the statements of the user's inline policy. */
function createUsers(users) {
  python(`
for name, statements in json.loads(${JSON.stringify(JSON.stringify(users))}).items():
    iam.create_user(UserName=name)
    iam.create_login_profile(UserName=name, Password="${PASSWORD}")
    if statements:
        iam.put_user_policy(UserName=name, PolicyName="own", PolicyDocument=json.dumps({"Version": "2012-10-17", "Statement": statements}))`);
}

/** Like `open`, and signs in as a user from `createUsers`. */
async function signedInAs(user, options = {}) {
  const page = await open(options);
  await page.goto("/sign-in");
  await signIn(page, user, PASSWORD);
  return page;
}

/** Returns the code of an MFA device for a 30-second time step (RFC 6238). `seed` is in base32. */
function totp(seed, step) {
  const bits = [...seed.replace(/=+$/, "")].map((letter) => "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567".indexOf(letter).toString(2).padStart(5, "0"));
  const key = Buffer.from(bits.join("").match(/.{8}/g).map((byte) => Number.parseInt(byte, 2)));
  const counter = Buffer.alloc(8);
  counter.writeBigUInt64BE(BigInt(step));
  const digest = createHmac("sha1", key).update(counter).digest();
  return String((digest.readUInt32BE(digest[19] & 15) & 0x7fffffff) % 1_000_000).padStart(6, "0");
}

/** Checks the page with axe-core, which needs JavaScript. A violation fails the test when it ends. */
async function axe(page, name = page.url(), options = {}) {
  if (!(await page.evaluate(() => "axe" in window))) await page.evaluate(axeSource);
  const found = await page.evaluate(async (given) => (await window.axe.run(given)).violations, { preload: false, resultTypes: ["violations"], ...options });
  violations.push(...found.map(({ id, nodes }) => `${name}: ${id} at ${nodes[0].html} (${nodes[0].failureSummary})`));
}

/** Saves a screenshot if `SCREENS` names a directory. */
async function screenshot(page, name) {
  if (SCREENS) await page.screenshot({ path: `${SCREENS}/${name}.png`, fullPage: true, caret: "initial" });
}

/** Checks both themes with axe-core, and that the page fits a phone. Takes a screenshot of each. */
async function shots(page, name) {
  for (const [form, colorScheme, width] of [["dark", "dark", 1280], ["narrow", "light", 390], ["light", "light", 1280]]) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize({ width, height: 800 });
    await screenshot(page, `${name}-${form}`);
    if (await page.evaluate(() => document.documentElement.scrollWidth > innerWidth)) violations.push(`${name}, ${form}: wider than the window`);
    // The dark theme differs only in its colours.
    if (form === "dark") await axe(page, `${name}, dark`, { runOnly: ["color-contrast", "link-in-text-block"] });
  }
  await axe(page, name);
}

/** Polls until `condition` holds. Alarms, backups, rotations and elections run on the cluster's timers. */
async function eventually(what, condition, seconds = 60) {
  for (const deadline = Date.now() + seconds * 1000; !(await condition()); await delay(500)) assert(Date.now() < deadline, `timed out: ${what}`);
}

/** Reloads the page once the server's response contains `text`. Polling with `fetch` renders nothing meanwhile. */
async function reloadWhen(page, text, seconds) {
  await eventually(text, () => page.evaluate(async (wanted) => (await (await fetch(location.href)).text()).includes(wanted), text), seconds);
  await page.reload();
}

const secretUrl = (name, tab = "value") => `/us-east-1/secret?${new URLSearchParams({ name, tab })}`;
const valueOf = async (SecretId) => (await secrets.getSecretValue({ SecretId })).SecretString;
const versionsOf = async (SecretId) => (await secrets.listSecretVersionIds({ SecretId, IncludeDeprecated: true })).Versions.length;

/** Runs a test, and prints what it returns as JSON. */
function run(test) {
  (async () => {
    // Only the test's own host name resolves.
    const args = ["--host-resolver-rules=MAP stranger.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"];
    browser = await chromium.launch({ executablePath: CHROMIUM, args });
    try {
      const measurements = await test();
      assert.deepEqual(violations, []);
      console.log(JSON.stringify(measurements ?? {}));
    } catch (error) {
      for (const page of browser.contexts().flatMap((context) => context.pages())) {
        console.error(page.url(), (await page.locator("body").innerText().catch(() => "")).slice(0, 1500));
      }
      console.error(error, violations);
      process.exitCode = 1;
    } finally {
      await browser.close();
    }
  })();
}

module.exports = {
  CANARY, PASSWORD, allow, assert, axe, checkHeaders, conclave, conclaveJson, consoles, createUsers, eventually, nodes, open, python, reloadWhen, run,
  screenshot, secretUrl, secrets, shots, signIn, signedIn, signedInAs, totp, valueOf, versionsOf,
};
