// Root, two developers, an auditor and a user who must enrol MFA each complete a task by following links. No link that
// they are offered leads to a dead end, and following links adds no denials to the audit trail.

const { execFileSync } = require("node:child_process");
const { crawl } = require("./crawler.cjs");
const { teamWorkflow } = require("./team.cjs");
const { CANARY, PASSWORD, allow, assert, conclave, createUsers, open, python, run, screenshot, secretUrl, secrets, shots, signIn, signedIn, signedInAs, totp } = require("./kit.cjs");

const SECRET = "prod/checkout/db";
const PREFIX = "arn:aws:secretsmanager:*:*:secret:prod/checkout/*";
const OWN_USER = "arn:aws:iam::*:user/$" + "{aws:username}";
const ENROLMENT = ["iam:CreateVirtualMFADevice", "iam:EnableMFADevice", "iam:ListMFADevices"];

const currentStep = () => Math.floor(Date.now() / 30_000);
const faults = [];
const pages = {};
const section = (page, name) => page.getByRole("navigation", { name: "Main" }).getByRole("link", { name });
const sections = async (page) => (await section(page).allInnerTexts()).map((text) => text.replace(/\s+/g, " ").trim());

async function fill() {
  conclave("rotator", "create", "postgres", "--builtin", "postgres", "--allow-host", "allowed.invalid", "--allow-user", "app");
  const key = python(`key = kms.create_key()["KeyMetadata"]["KeyId"]; kms.create_alias(AliasName="alias/billing", TargetKeyId=key); print(key)`);
  for (const [Name, KmsKeyId] of [[SECRET], ["prod/billing/db", key], ["legacy/ftp"]]) {
    await secrets.createSecret({ Name, KmsKeyId, SecretString: JSON.stringify({ password: CANARY }), Tags: [{ Key: "team", Value: "checkout" }] });
  }
  await secrets.putSecretValue({ SecretId: SECRET, SecretString: JSON.stringify({ user: "app", password: CANARY }) });
  await secrets.deleteSecret({ SecretId: "legacy/ftp" });
  createUsers({
    developer: [allow(["secretsmanager:GetSecretValue", "secretsmanager:DescribeSecret"], PREFIX)],
    reader: [allow("secretsmanager:GetSecretValue", PREFIX)],
    auditor: [],
    newcomer: [
      allow(["secretsmanager:ListSecrets", "iam:CreateVirtualMFADevice"]),
      allow(["secretsmanager:GetSecretValue", "secretsmanager:DescribeSecret"], PREFIX),
      allow(["iam:EnableMFADevice", "iam:ListMFADevices", "iam:DeactivateMFADevice"], OWN_USER),
      { Effect: "Deny", NotAction: [...ENROLMENT, "signin:*"], Resource: "*", Condition: { BoolIfExists: { "aws:MultiFactorAuthPresent": "false" } } },
    ],
  });
  python(`
iam.attach_user_policy(UserName="auditor", PolicyArn="arn:aws:iam::aws:policy/ConclaveAuditor")
iam.create_group(GroupName="checkout")
iam.add_user_to_group(GroupName="checkout", UserName="developer")
iam.create_role(RoleName="deploy", AssumeRolePolicyDocument=json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": {"AWS": "123456789012"}, "Action": "sts:AssumeRole"}]}))
cloudwatch.put_metric_alarm(AlarmName="load", Namespace="App", MetricName="Load", Statistic="Sum", Period=60, EvaluationPeriods=1, Threshold=1, ComparisonOperator="GreaterThanThreshold")`);
}

async function explore(page, who, starts) {
  const { visited, commands, deadEnds } = await crawl(page, starts);
  faults.push(...deadEnds.map((fault) => `${who}: ${fault}`));
  pages[who] = visited.length;
  return { visited, commands };
}

/** Returns the audit events of each user's denied requests. */
const denials = (users) =>
  JSON.parse(python(`
lookup = boto3.client("cloudtrail").get_paginator("lookup_events")
events = [(user, json.loads(event["CloudTrailEvent"])) for user in ${JSON.stringify(users)}
          for page in lookup.paginate(LookupAttributes=[{"AttributeKey": "Username", "AttributeValue": user}]) for event in page["Events"]]
print(json.dumps(sorted({f"{user}: {event['eventName']}" for user, event in events if "AccessDenied" in event.get("errorCode", "")})))`));

async function openByName(page, name) {
  await page.textbox("Secret name or ARN").fill(name);
  await page.send("Open");
}

async function readsValue(page) {
  await page.getByRole("button", { name: /^Show/ }).first().click();
  await page.sees(CANARY);
}

async function root() {
  const page = await signedIn();
  await teamWorkflow(page, explore);
  await phoneMenu(page);
  const { visited, commands } = await explore(page, "root");
  // The CLI must accept the command in each page's footer.
  assert(commands.length > 15, commands.join("\n"));
  for (const command of commands) execFileSync("sh", ["-c", `conclave() { "$CONCLAVE_BIN" "$@"; }; ${command.replace(" < FILE", "").replace(/ -- |$/, " --help$&")}`]);
  for (const path of ["/overview", "/alarm", "/person", "/us-east-1/key", "/us-east-1/secret", "/us-east-1/compare", "/us-east-1/access", "/accounts"]) {
    assert(visited.some((url) => url.split("?")[0] === path), path);
  }
}

async function developer(user, name) {
  const page = await signedInAs(user);
  assert.deepEqual(await sections(page), ["Secrets"]);
  assert.equal(await page.locator(".side").count(), 0);
  if (user === "developer") {
    for (const part of name.split(/(?<=\/)/)) await page.send(part, "link");
  } else {
    await page.sees("Your policies allow prod/checkout/*.");
    await openByName(page, name);
  }
  await readsValue(page);
  await explore(page, user, ["/", page.url()]);
  return page;
}

/** Without ListSecrets, every way to the list shows the developer's own secret, and no trace of the others. */
async function findsOwnSecrets(page) {
  const onlyOwn = async () => {
    assert.equal(await page.locator("#count").textContent(), "1 secret");
    assert.doesNotMatch(await page.content(), /billing|legacy/);
  };
  await page.send("checkout", "link");
  await onlyOwn();
  await shots(page, "secrets-developer");
  await page.goto("/home");
  await openByName(page, "prod/");
  await onlyOwn();

  await page.goto("/home");
  await page.send("Secrets", "link");
  await onlyOwn();
}

async function phoneMenu(page) {
  await page.goto("/home");
  await page.setViewportSize({ width: 390, height: 800 });
  assert.equal(await section(page).count(), 0);
  await page.button("Menu Secrets").click();
  await screenshot(page, "menu-narrow");
  await page.send("Secrets", "link");
  await page.button("Menu Secrets").waitFor();
  await page.setViewportSize({ width: 1280, height: 800 });
}

/** An error page offers only pages that work, and never itself. */
async function errorPages(page) {
  await page.goto("/home");
  await openByName(page, "prod/billing/db");
  await page.heading("Access denied").waitFor();
  await page.sees("not authorized to perform: secretsmanager:GetSecretValue");
  await page.sees("`--for 2h`, ask an administrator to run: conclave access grant prod/billing/db --to");
  await shots(page, "denied");
  await openByName(page, "prod/checkout/typo");
  await page.heading("Not found").waitFor();
  assert.equal(await page.textbox("Secret name or ARN").inputValue(), "prod/checkout/typo");
  for (const url of ["/people", "/audit", "/cluster", "/nowhere"]) {
    assert([403, 404].includes((await page.goto(url)).status()), url);
    const links = await page.locator("a[href^='/']").evaluateAll((all) => all.map((link) => link.getAttribute("href")));
    assert(links.includes("/us-east-1/secrets") && !links.includes(url), `${url}: ${links}`);
    assert.deepEqual((await crawl(page, links)).deadEnds, []);
  }
}

async function auditor() {
  const page = await signedInAs("auditor");
  await page.send("Audit trail", "link");
  await page.send("Reads", "link");
  await page.getByRole("row").filter({ hasText: "developer" }).filter({ hasText: SECRET }).first().waitFor();
  await page.send(SECRET, "link");
  await page.heading(SECRET).waitFor();
  assert(!(await page.content()).includes(CANARY));
  await explore(page, "auditor");
}

async function newcomer() {
  const [page, other] = [await signedInAs("newcomer"), await signedInAs("newcomer")];
  await page.heading("Your secrets").waitFor();
  assert((await sections(page)).includes("Secrets MFA"));
  await shots(page, "home-newcomer");
  await explore(page, "newcomer");
  await section(page, "Secrets").click();
  await page.heading("Set up MFA").waitFor();
  await shots(page, "mfa-setup");
  await page.textbox("Device name").fill("phone");
  await page.send("Add device");
  await page.getByRole("img", { name: "QR code for MFA setup" }).waitFor();
  await shots(page, "mfa-enrol");
  const seed = await page.getByText(/^[A-Z2-7=]{26,}$/).textContent();
  const enrol = async (first, second) => {
    await page.textbox("MFA code 1").fill(totp(seed, first));
    await page.textbox("MFA code 2").fill(totp(seed, second));
    await page.send("Add device");
  };
  await enrol(1, 2);
  await page.sees("Authentication code for device is not valid.");
  const step = currentStep();
  await enrol(step - 1, step);
  await page.heading("Secrets").waitFor();
  await page.goto("/home");
  await openByName(page, SECRET);
  await readsValue(page);
  await explore(page, "newcomer with MFA");
  return { page, other, seed, step };
}

/** A session from before the enrolment is asked for a code, and returns to the page that was denied. */
async function stepUp({ page, other, seed, step }) {
  assert.equal((await other.goto(secretUrl(SECRET))).status(), 403);
  await other.heading("Enter your MFA code").waitFor();
  await shots(other, "mfa-code");
  const before = await other.context().cookies();
  // The enrolment has used this code.
  await other.textbox("MFA code").fill(totp(seed, step));
  await other.send("Verify");
  await other.sees("The MFA code is incorrect or was already used.");
  await other.textbox("MFA code").fill(totp(seed, Math.max(step + 1, currentStep())));
  await other.send("Verify");
  await other.heading(SECRET).waitFor();
  await readsValue(other);

  const stale = await open();
  await stale.context().addCookies(before);
  await stale.goto("/home");
  await stale.heading("Sign in").waitFor();

  // Removing the device revokes both sessions that used it.
  await page.goto("/me");
  await page.send("Remove");
  await page.sees("console sessions that used it are signed out");
  await page.send("Remove device");
  await other.goto("/home");
  await other.heading("Sign in").waitFor();
  await signIn(page, "newcomer", PASSWORD);
  await page.sees("No MFA devices.");
}

run(async () => {
  await fill();
  const page = await developer("developer", SECRET);
  await findsOwnSecrets(page);
  await developer("reader", (await secrets.describeSecret({ SecretId: SECRET })).ARN);
  await auditor();
  await root();
  const enrolled = await newcomer();
  faults.push(...denials(["developer", "reader", "auditor", "newcomer", "maria"]).map((denial) => `denied while following links: ${denial}`));
  await stepUp(enrolled);
  await errorPages(page);
  assert.deepEqual(faults, []);
  return pages;
});
