// Single sign-on in the console and on the command line, against a real OpenID provider. Needs three nodes.
"use strict";

const { execFile, spawn } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const net = require("node:net");
const os = require("node:os");
const path = require("node:path");
const { createInterface } = require("node:readline");
const { text } = require("node:stream/consumers");
const { setTimeout: delay } = require("node:timers/promises");
const { startProvider } = require("./identity_provider.cjs");
const { CANARY, PASSWORD, assert, conclave, conclaveJson, consoles, createUsers, nodes, open, run, secretUrl, secrets, shots, signIn, signedIn } = require("./kit.cjs");

const { CONCLAVE_BIN, PYTHON, CLUSTER_DIR, CONCLAVE_CA, PATH } = process.env;
const CLIENT_SECRET = `${CANARY} client:secret+/%`;
const VALUE = `${CANARY}-value`;
const PEOPLE = {
  anna: ["developers"],
  bert: ["developers"],
  carol: ["developers", "auditors"],
  dana: [...Array.from({ length: 499 }, (_, n) => `00000000-0000-4000-8000-${String(n).padStart(12, "0")}`), "developers"],
  erik: ["visitors"],
};
const SECRET_PAGE = secretUrl("prod/db");
const SIGN_IN = `/sign-in?${new URLSearchParams({ next: SECRET_PAGE })}`;

const dir = fs.mkdtempSync(path.join(os.tmpdir(), "conclave-sso-"));
/** Credentials besides the provider's tokens that the cluster must not write anywhere. */
const credentials = [CLIENT_SECRET];
const children = [];
let provider, providerArn, balancer, account;

const roleArn = (name) => `arn:aws:iam::${account}:role/${name}`;
const providerName = () => new URL(provider.issuer).host;
const events = (name) => conclaveJson("audit", "lookup", "--event", name).events;

const exec = (program, words, env = process.env) =>
  new Promise((resolve) => execFile(program, words, { env }, (error, stdout, stderr) => resolve({ code: error?.code ?? 0, stdout, stderr })));

/** Polls until `check` returns a truthy value, and returns that value. */
async function eventually(what, check) {
  for (const deadline = Date.now() + 30_000; Date.now() < deadline; await delay(200)) {
    const found = await check();
    if (found) return found;
  }
  assert.fail(`timed out waiting for ${what}`);
}

/** Starts a TCP load balancer in front of the console of the node at index `target`. */
async function startBalancer() {
  const state = { target: 0 };
  const server = net.createServer((socket) => {
    const { hostname, port } = new URL(consoles[state.target]);
    const upstream = net.connect(Number(port), hostname);
    for (const [from, to] of [[socket, upstream], [upstream, socket]]) from.on("error", () => to.destroy()).pipe(to);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return Object.assign(state, { server, origin: `http://127.0.0.1:${server.address().port}` });
}

async function setUp() {
  balancer = await startBalancer();
  account = conclaveJson("whoami").Account;
  const redirectPath = (issuer) => `/sign-in/callback/${account}/${new URL(issuer).host}`;
  const redirectUris = (issuer) => [...consoles, balancer.origin].map((origin) => origin + redirectPath(issuer));
  provider = await startProvider({ dir, clientSecret: CLIENT_SECRET, redirectUris, people: PEOPLE });
  const created = conclaveJson("iam", "oidc-provider", "create", "--url", provider.issuer, "--client-id", "conclave", "--ca-file", provider.caFile);
  providerArn = created.OpenIDConnectProviderArn;
  const RedirectPath = redirectPath(provider.issuer);

  const settings = (...options) => conclaveJson("iam", "oidc-provider", "sign-in", providerArn, ...options);
  assert.deepEqual(settings(), { Enabled: false, RedirectPath });
  fs.writeFileSync(`${dir}/client-secret`, `${CLIENT_SECRET}\n`);
  settings("--client-id", "conclave", "--client-secret-file", `${dir}/client-secret`, "--name-claim", "preferred_username");
  assert.deepEqual(settings(), { Enabled: true, RedirectPath, ClientId: "conclave", HasClientSecret: true, NameClaim: "preferred_username", Scopes: ["profile", "email"] });

  const policy = (statement) => JSON.stringify({ Version: "2012-10-17", Statement: [{ Effect: "Allow", ...statement }] });
  for (const [role, Action] of [["developer", "secretsmanager:*"], ["auditor", "cloudtrail:LookupEvents"]]) {
    const Condition = { "ForAnyValue:StringEquals": { [`${providerName()}:groups`]: `${role}s` } };
    const trust = policy({ Principal: { Federated: providerArn }, Action: "sts:AssumeRoleWithWebIdentity", Condition });
    conclave("iam", "create-role", role, "--assume-role-policy-document", trust, "--description", `For the ${role}s group`);
    conclave("iam", "put-role-policy", role, "own", "--policy-document", policy({ Action, Resource: "*" }));
  }
  await secrets.createSecret({ Name: "prod/db", SecretString: VALUE });
}

/** Opens `url` in a new browser, and follows its link to the provider's login form. */
async function atProvider(url = SIGN_IN, options = {}) {
  const page = await open({ others: [provider.origin, balancer.origin], ignoreHTTPSErrors: true, ...options });
  await page.goto(url);
  await page.link(`Sign in with ${providerName()}`).click();
  await page.textbox("Person").waitFor();
  return page;
}

async function logIn(page, person) {
  await page.textbox("Person").fill(person);
  await page.button("Log in").click();
  return page;
}

async function signedInAs(person, options) {
  const page = await logIn(await atProvider(SIGN_IN, options), person);
  await page.heading("prod/db").waitFor();
  return page;
}

const cookieOf = async (page, name) => (await page.context().cookies()).find((cookie) => cookie.name === name);

/** Checks that the page shows an error that matches `reason`, that there is no session, and that the trail has the error. */
async function assertRejected(page, reason) {
  await page.heading("Sign-in failed").waitFor();
  const message = await page.getByRole("alert").innerText();
  assert.match(message, reason);
  assert.equal(await cookieOf(page, "__Host-conclave"), undefined);
  await eventually(`a record of "${message}"`, () => events("SsoCallback").some((event) => event.errorCode && event.errorMessage === message));
}

/** A machine with its own home directory, and no credentials or browser. */
function machine(name) {
  const env = { PATH, HOME: `${dir}/${name}`, AWS_EC2_METADATA_DISABLED: "true", AWS_MAX_ATTEMPTS: "1" };
  const endpoint = `https://${nodes()[1].client_addr}`;
  fs.mkdirSync(`${env.HOME}/.aws`, { recursive: true });
  const profile = [`credential_process = ${CONCLAVE_BIN} credential-process`, `endpoint_url = ${endpoint}`, `ca_bundle = ${CONCLAVE_CA}`, "region = us-east-1"];
  return {
    home: env.HOME,
    conclave: (...words) => exec(CONCLAVE_BIN, words, env),
    aws: (...words) => {
      fs.writeFileSync(`${env.HOME}/.aws/config`, `[profile conclave]\n${profile.join("\n")}\n`);
      return exec(path.join(path.dirname(PYTHON), "aws"), ["--profile", "conclave", "--endpoint-url", endpoint, ...words], env);
    },
    /** Starts `conclave login`, and returns its instructions and a promise of its result. */
    login: async (...options) => {
      const child = spawn(CONCLAVE_BIN, ["login", "--cluster", "prod", "--output", "json", ...options], { env, stdio: ["ignore", "pipe", "pipe"] });
      children.push(child);
      const result = text(child.stdout);
      const [line] = await once(createInterface(child.stderr), "line");
      assert.match(line, /UserCode/);
      return { ...JSON.parse(line), result: async () => JSON.parse(await result) };
    },
  };
}

async function approve(page, code) {
  await page.textbox("Code from your terminal").fill(code);
  await page.send("Approve");
}

async function signInPageExplainsItself() {
  const page = await open();
  const messages = {
    expired: "Your session expired.",
    unsaved: "Your session expired. Nothing was saved.",
    revoked: "Your session was revoked or is no longer valid.",
    "revoked-unsaved": "Your session was revoked or is no longer valid. Nothing was saved.",
    changed: "Your credentials were changed, which ended your session. Sign in again.",
  };
  for (const [reason, message] of Object.entries(messages)) {
    await page.goto(`/sign-in?reason=${reason}`);
    assert.equal(await page.getByRole("status").innerText(), message);
  }
  await shots(page, "sso-sign-in");

  for (const [name, providers] of [["unknown", 0], [account, 1]]) {
    await page.getByText("Single sign-on for another account").click();
    await page.textbox("Account ID or name").fill(name);
    await page.send("Continue");
    assert.equal(await page.getByRole("link", { name: "Sign in with" }).count(), providers);
  }

  // A link from elsewhere must not sign the browser in without a click.
  await page.goto(`/sign-in/sso?${new URLSearchParams({ provider: providerArn })}`);
  await page.heading("Sign in").waitFor();
  assert.equal(await cookieOf(page, "__Host-conclave-sso"), undefined);
}

async function groupsDecideRoles() {
  const dana = await signedInAs("dana", { javaScriptEnabled: false });
  const session = await cookieOf(dana, "__Host-conclave");
  assert.equal(session.sameSite, "Strict");
  assert.equal(await cookieOf(dana, "__Host-conclave-sso"), undefined);
  credentials.push(session.value);

  const carol = await logIn(await atProvider(), "carol");
  await carol.heading("Choose a role").waitFor();
  assert.equal(await carol.getByRole("radio").count(), 2);
  await shots(carol, "sso-role");
  await carol.getByRole("radio", { name: "developer" }).check();
  await carol.send("Continue");
  await carol.heading("prod/db").waitFor();

  // A denied attempt spends the grant, so offering the other role would be a dead end.
  const deny = JSON.stringify({ Statement: { Effect: "Deny", Action: "signin:ConsoleLogin", Resource: "*" } });
  conclave("iam", "put-role-policy", "auditor", "deny", "--policy-document", deny);
  const denied = await logIn(await atProvider(), "carol");
  await denied.getByRole("radio", { name: "auditor" }).check();
  await denied.send("Continue");
  await denied.heading("Sign-in failed").waitFor();
  conclave("iam", "delete-role-policy", "auditor", "deny");

  await assertRejected(await logIn(await atProvider(), "erik"), /No role trusts erik/);
  provider.changeNextToken({ groups: undefined, _claim_names: { groups: "src1" }, _claim_sources: { src1: { endpoint: `${provider.issuer}/groups` } } });
  const overage = await logIn(await atProvider(), "dana");
  await assertRejected(overage, /_claim_names/);
  await shots(overage, "sso-failed");
  assert.deepEqual(conclaveJson("iam", "list-users").Users, []);
}

async function invalidCallbacksGiveNoSession() {
  const page = await atProvider();
  const ticket = await cookieOf(page, "__Host-conclave-sso");
  assert.deepEqual([ticket.sameSite, ticket.httpOnly, ticket.secure], ["Lax", true, true]);
  await (await logIn(page, "anna")).heading("prod/db").waitFor();
  const callback = page.requests.map((request) => request.url()).find((url) => url.startsWith(`${consoles[0]}/sign-in/callback`));

  const replay = await open();
  await replay.goto(callback);
  await replay.sees("This browser has no sign-in in progress");
  await replay.context().addCookies([ticket]);
  await replay.goto(callback.replace(consoles[0], consoles[1]));
  await assertRejected(replay, /already been used/);

  const foreign = await atProvider();
  await foreign.goto(callback);
  await assertRejected(foreign, /state belongs to a different sign-in/);

  // The response arrives at the redirect URI of another provider, as in a mix-up attack.
  const mixedUp = await atProvider();
  const authorization = mixedUp.requests.map((request) => new URL(request.url())).find((url) => url.pathname === "/auth");
  const response = new URLSearchParams({ code: "code", state: authorization.searchParams.get("state") });
  await mixedUp.goto(`/sign-in/callback/${account}/other.example?${response}`);
  await assertRejected(mixedUp, /not the identity provider that this sign-in was started with/);

  for (const [claims, reason] of [[{ nonce: "another" }, /nonce/i], [{ aud: "another" }, /audience/i]]) {
    provider.changeNextToken(claims);
    await assertRejected(await logIn(await atProvider(), "anna"), reason);
  }

  // Trying again after a refusal still leads to the page that the person wanted.
  const denied = await atProvider();
  await denied.button("Deny").click();
  await assertRejected(denied, /access_denied/);
  await denied.send("Back to sign-in", "link");
  await denied.link(`Sign in with ${providerName()}`).click();
  await (await logIn(denied, "anna")).heading("prod/db").waitFor();
}

async function commandLineLogsInWithoutBrowser() {
  const anna = machine("anna");
  const endpoints = nodes().map((node) => node.client_addr).join();
  const login = await anna.login("--sso", "--endpoints", endpoints, "--ca", CONCLAVE_CA, "--role-arn", roleArn("developer"));
  assert(!login.VerificationUri.includes(login.UserCode));
  const page = await logIn(await atProvider(login.VerificationUri), "anna");
  await page.sees("Enter only a code from your own terminal");
  await approve(page, login.UserCode.slice(1));
  await page.sees("The code is mistyped");
  assert.equal(await page.textbox("Code from your terminal").inputValue(), login.UserCode.slice(1));
  await shots(page, "sso-approve");

  // This code has a valid check character, but no terminal shows it.
  await approve(page, "AAAA-AAAA-AAAA");
  await page.heading("Check your terminal").waitFor();
  assert.doesNotMatch(await page.locator("main").innerText(), /approved/i);
  await shots(page, "sso-submitted");
  await page.send("Sign in again", "link");
  assert.equal(new URL(page.url()).searchParams.get("role"), roleArn("developer"));
  await page.link(`Sign in with ${providerName()}`).click();
  await approve(page, login.UserCode.toLowerCase());
  await page.heading("Check your terminal").waitFor();
  assert.equal(await cookieOf(page, "__Host-conclave"), undefined);
  const arn = `arn:aws:sts::${account}:assumed-role/developer/anna`;
  assert.equal((await login.result()).Arn, arn);

  const read = await anna.aws("secretsmanager", "get-secret-value", "--secret-id", "prod/db");
  assert.equal(read.code, 0, read.stderr);
  assert.equal(JSON.parse(read.stdout).SecretString, VALUE);
  const record = await eventually("the record of the read", () => events("GetSecretValue").find((event) => event.userAgent?.includes("aws-cli")));
  assert.equal(record.userIdentity.arn, arn);
  assert.equal(record.userIdentity.sessionContext.webIdFederationData.attributes.sub, "id-anna");

  const printed = JSON.parse((await anna.conclave("credential-process")).stdout);
  assert.deepEqual(Object.keys(printed), ["Version", "AccessKeyId", "SecretAccessKey", "SessionToken", "Expiration"]);
  credentials.push(printed.SecretAccessKey, printed.SessionToken);
  return anna;
}

const subjectOf = (event) => event.additionalEventData?.sub ?? event.userIdentity.sessionContext.webIdFederationData.attributes.sub;

/** Waits until every node has the record of a sign-in. A search can reach any node, and records are copied periodically. */
async function signInIsReplicated(name, subject) {
  for (const node of nodes()) {
    const signIns = () => conclaveJson("audit", "lookup", "--event", "ConsoleLogin", "--user", name, "--endpoints", node.client_addr).events;
    await eventually(`the sign-in of ${subject} on ${node.client_addr}`, () => signIns().some((event) => subjectOf(event) === subject));
  }
}

/** Bert changes his name at the provider to Anna's. */
async function trailDistinguishesSubjects() {
  provider.changeNextToken({ preferred_username: "anna" });
  await signedInAs("bert");
  await signInIsReplicated("anna", "id-bert");
  const lookUp = async (...options) => {
    const { stdout, stderr } = await exec(CONCLAVE_BIN, ["audit", "lookup", "--max-items", "1000", "--output", "json", ...options]);
    return { found: JSON.parse(stdout).events, stderr };
  };
  const byName = await lookUp("--user", "anna");
  assert.deepEqual(new Set(byName.found.map(subjectOf)), new Set(["id-anna", "id-bert"]));
  assert.match(byName.stderr, /more than one identity/);
  const { found, stderr } = await lookUp("--provider", providerArn, "--subject", "id-anna");
  assert.deepEqual([new Set(found.map(subjectOf)), stderr], [new Set(["id-anna"]), ""]);
  for (const name of ["SsoCallback", "ApproveDeviceSignIn", "ConsoleLogin", "GetSecretValue"]) assert(found.some((event) => event.eventName === name), name);

  const page = await signedIn();
  await page.goto("/audit?user=anna&event=ConsoleLogin");
  await page.textbox("Subject").fill("id-bert");
  await page.send("Search");
  assert.equal(await page.link("ConsoleLogin").count(), 1);
  await page.send("ConsoleLogin", "link");
  await page.send("Events by this subject", "link");
  await page.sees(`conclave audit lookup --provider ${providerArn} --subject id-bert`);
}

async function revocationAffectsOnePerson(annasMachine) {
  const [anna, bert] = [await signedInAs("anna"), await signedInAs("bert")];
  await signInIsReplicated("bert", "id-bert");
  const revoke = (subject) => exec(CONCLAVE_BIN, ["iam", "revoke-sessions", "--provider", providerArn, "--subject", subject]);
  const byName = await revoke("bert");
  assert.equal(byName.code, 1);
  assert.match(byName.stderr, /"bert" is a person's name, not a subject.*"id-bert"/);
  const unknown = await revoke("id-nobody");
  assert.equal(unknown.code, 0);
  assert.match(unknown.stderr, /warning: the audit trail shows no sign-in by the subject "id-nobody"/);
  assert.deepEqual(await revoke("id-anna"), { code: 0, stdout: "", stderr: "" });
  const printed = await annasMachine.conclave("credential-process");
  assert.deepEqual([printed.code, printed.stdout], [2, ""]);
  assert.match(printed.stderr, /the login session was revoked or predates a restore: run `conclave login --cluster prod`/);
  const session = await cookieOf(anna, "__Host-conclave");
  for (const [index, node] of nodes().entries()) {
    const read = await annasMachine.conclave("secret", "get", "prod/db", "--cluster", "prod", "--endpoints", node.client_addr);
    assert.match(read.stderr, /the login session was revoked or predates a restore: run `conclave login --cluster prod`.*`conclave logout --cluster prod`/);
    // A node may delete a revoked cookie, and every node has to see it.
    await anna.context().addCookies([session]);
    await anna.goto(consoles[index] + SECRET_PAGE);
    await anna.heading("Sign in").waitFor();
    await bert.goto(consoles[index] + SECRET_PAGE);
    await bert.heading("prod/db").waitFor();
  }
}

/** Logs in again on a machine that has saved the cluster, and lets that session expire. */
async function savedClusterRepeatsSingleSignOn(shared) {
  const login = await shared.login();
  const page = await logIn(await atProvider(login.VerificationUri), "carol");
  await page.getByRole("radio", { name: "auditor" }).check();
  await approve(page, login.UserCode);
  assert.match((await login.result()).Arn, /assumed-role\/auditor\/carol$/);

  const sessions = `${shared.home}/.config/conclave/sessions`;
  const file = path.join(sessions, fs.readdirSync(sessions)[0]);
  const saved = fs.readFileSync(file, "utf8");
  fs.writeFileSync(file, JSON.stringify({ ...JSON.parse(saved), Expiration: "2020-01-01T00:00:00Z" }));
  const expired = await shared.conclave("credential-process");
  assert.deepEqual([expired.code, expired.stdout], [2, ""]);
  assert.match(expired.stderr, /the session expired at 2020-01-01T00:00:00Z: run `conclave login --cluster prod`/);

  assert.equal((await shared.conclave("logout")).code, 0);
  assert.match((await shared.conclave("credential-process")).stderr, /no active session/);
  fs.writeFileSync(file, saved, { mode: 0o600 });
  assert.match((await shared.conclave("whoami")).stderr, /the login session was revoked/);
}

async function signInSurvivesNodeFailure() {
  const page = await atProvider(balancer.origin + SIGN_IN);
  process.kill(nodes()[0].pid, "SIGKILL");
  balancer.target = 2;
  const whoami = ["whoami", "--endpoints", nodes()[2].client_addr];
  await eventually("a new leader", async () => (await exec(CONCLAVE_BIN, whoami)).code === 0);
  await (await logIn(page, "bert")).heading("prod/db").waitFor();
  assert.equal(new URL(page.url()).origin, balancer.origin);
  return page;
}

async function passwordsWorkWithoutProvider(existing) {
  provider.stop();
  const page = await open({ baseURL: consoles[1] });
  await page.goto(SIGN_IN);
  await signIn(page, "fallback", PASSWORD);
  await page.heading("prod/db").waitFor();

  await existing.reload();
  await existing.heading("prod/db").waitFor();
  conclave("iam", "oidc-provider", "sign-in", providerArn, "--off");
  await existing.reload();
  await existing.heading("Sign in").waitFor();
  assert.equal(await existing.getByRole("link", { name: "Sign in with" }).count(), 0);
  return page;
}

/** Searches the nodes' files and the decrypted audit trail for the client secret, codes and tokens. */
function assertNothingLeaked(trail) {
  const needles = [...credentials, ...provider.issued, Buffer.from(`conclave:${CANARY}`).toString("base64").slice(0, -4)];
  const files = fs.readdirSync(CLUSTER_DIR, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  assert(files.some((entry) => entry.name.endsWith(".log")) && trail.includes("SsoCallback") && provider.issued.length > 20);
  const search = (where, content) => assert.equal(needles.findIndex((needle) => content.includes(needle)), -1, `a credential is in ${where}`);
  search("the audit trail", trail);
  for (const entry of files) search(entry.name, fs.readFileSync(path.join(entry.parentPath, entry.name)));
}

async function pagesReportLostQuorum(signedIn) {
  process.kill(nodes()[1].pid, "SIGKILL");
  const page = await open({ baseURL: consoles[2] });
  await eventually("the notice", async () => {
    await page.goto("/sign-in");
    return page.getByText("The cluster has no quorum").isVisible();
  });
  await page.sees("conclave cluster status");
  await shots(page, "sso-no-quorum");

  // A read barrier takes at least a second to fail, so three pages in a row cannot have waited for one.
  const { name, value } = await cookieOf(signedIn, "__Host-conclave");
  const home = () => signedIn.request.get(`${consoles[2]}/home`, { headers: { cookie: `${name}=${value}` }, maxRedirects: 0 });
  await eventually("pages that do not wait for the quorum", async () => {
    const start = Date.now();
    for (let count = 0; count < 3; count++) assert.equal((await home()).status(), 200);
    return Date.now() - start < 1500;
  });
}

run(async () => {
  try {
    await setUp();
    await signInPageExplainsItself();
    await groupsDecideRoles();
    await invalidCallbacksGiveNoSession();
    const annasMachine = await commandLineLogsInWithoutBrowser();
    await trailDistinguishesSubjects();
    await revocationAffectsOnePerson(annasMachine);
    await savedClusterRepeatsSingleSignOn(annasMachine);
    createUsers({ fallback: [{ Effect: "Allow", Action: "secretsmanager:*", Resource: "*" }] });
    const trail = conclave("audit", "lookup", "--max-items", "400", "--output", "json");
    await pagesReportLostQuorum(await passwordsWorkWithoutProvider(await signInSurvivesNodeFailure()));
    process.kill(nodes()[2].pid, "SIGKILL");
    assertNothingLeaked(trail);
    return { tokens: provider.issued.length };
  } finally {
    for (const child of children) child.kill();
    provider?.stop();
    balancer?.server.close();
    fs.rmSync(dir, { recursive: true });
  }
});
