// Checks "Who has access" against `policy explain`, and tests passwords, MFA and sessions on three nodes.
"use strict";

const { execFile } = require("node:child_process");
const { promisify } = require("node:util");
const { CANARY, assert, conclaveJson, consoles, nodes, open, python, run, secretUrl, secrets, signIn, signedIn, totp } = require("./kit.cjs");

const PEOPLE = `
import random
draw = random.Random(26)
document = lambda *statements: json.dumps({"Version": "2012-10-17", "Statement": statements})
def statement():
    made = {
        "Effect": draw.choice(["Allow"] * 5 + ["Deny"]),
        "Action": draw.choice(["secretsmanager:GetSecretValue", "secretsmanager:*", "secretsmanager:Describe*"]),
        "Resource": draw.choice(["*", "arn:aws:secretsmanager:*:*:secret:prod/*", "arn:aws:secretsmanager:*:*:secret:test/*"]),
    }
    conditions = [{"Bool": {"aws:MultiFactorAuthPresent": "true"}}, {"StringEquals": {"secretsmanager:ResourceTag/team": draw.choice(["a", "b"])}}]
    return made | ({"Condition": draw.choice(conditions)} if draw.random() < 0.3 else {})
policies = [iam.create_policy(PolicyName=f"p{n}", PolicyDocument=document(statement()))["Policy"]["Arn"] for n in range(40)]
arns = []
for n in range(5):
    iam.create_group(GroupName=f"g{n}")
    iam.attach_group_policy(GroupName=f"g{n}", PolicyArn=draw.choice(policies))
for n in range(200):
    boundary = {"PermissionsBoundary": draw.choice(policies)} if n % 10 == 0 else {}
    arns.append(iam.create_user(UserName=f"u{n}", **boundary)["User"]["Arn"])
    for policy in draw.sample(policies, draw.randrange(3)):
        iam.attach_user_policy(UserName=f"u{n}", PolicyArn=policy)
    if n % 4 == 0:
        iam.add_user_to_group(UserName=f"u{n}", GroupName=f"g{n % 5}")
trust = document({"Effect": "Allow", "Principal": {"AWS": "123456789012"}, "Action": "sts:AssumeRole"})
for n in range(20):
    arns.append(iam.create_role(RoleName=f"r{n}", AssumeRolePolicyDocument=trust)["Role"]["Arn"])
    iam.attach_role_policy(RoleName=f"r{n}", PolicyArn=draw.choice(policies))
print(json.dumps(arns))`;

async function whoCanRead(page) {
  const arns = JSON.parse(python(PEOPLE));
  await secrets.createSecret({ Name: "prod/db", SecretString: CANARY, Tags: [{ Key: "team", Value: "a" }] });
  const named = (Effect, AWS) => ({ Effect, Principal: { AWS }, Action: "secretsmanager:GetSecretValue", Resource: "*" });
  const ResourcePolicy = JSON.stringify({ Version: "2012-10-17", Statement: [named("Allow", arns.slice(0, 15)), named("Deny", arns.slice(190, 203))] });
  await secrets.putResourcePolicy({ SecretId: "prod/db", ResourcePolicy });
  await page.goto(secretUrl("prod/db", "access"));
  const rows = await page.getByRole("table", { name: "Principals" }).getByRole("row").allInnerTexts();
  const shown = new Map(rows.slice(1).map((row) => row.trim().split(/\s+/)).map(([name, , word]) => [name, word]));
  const isAllowed = async (arn, ...more) => {
    const words = ["policy", "explain", "--principal", arn, "--action", "secretsmanager:GetSecretValue", "--resource", "prod/db", "--output", "json"];
    return JSON.parse((await promisify(execFile)(process.env.CONCLAVE_BIN, [...words, ...more])).stdout).EvalDecision === "allowed";
  };
  const counts = { allowed: 0, conditional: 0, denied: 0 };
  const compare = async (arn) => {
    const [plain, withMfa] = [await isAllowed(arn), await isAllowed(arn, "--context", "aws:MultiFactorAuthPresent=true")];
    const expected = plain && withMfa ? "allowed" : plain || withMfa ? "conditional" : "denied";
    assert.equal(shown.get(arn.split("/").at(-1)) ?? "denied", expected, arn);
    counts[expected] += 1;
  };
  const sample = arns.filter((_, at) => at % Number(process.argv[2]) === 0);
  for (let at = 0; at < sample.length; at += 4) await Promise.all(sample.slice(at, at + 4).map(compare));
  assert(Object.values(counts).every((count) => count >= sample.length / 44), JSON.stringify(counts));
  assert.deepEqual(conclaveJson("policy", "who", "prod/db").Principals.map((one) => one.Name), [...shown.keys()]);

  await page.getByRole("textbox", { name: /^Policy/ }).fill("");
  await page.button("Validate").click();
  await page.sees("loses access");
  assert.equal((await secrets.getResourcePolicy({ SecretId: "prod/db" })).ResourcePolicy, ResourcePolicy);
  await page.close();
  return counts;
}

async function passwords(root) {
  await root.goto("/add-service");
  await root.textbox("Name").fill("anna");
  await root.send("Add service");
  const [, id, key] = /ID=(\S+)\s+AWS_SECRET_ACCESS_KEY=(\S+)/.exec(await root.getByText("AWS_ACCESS_KEY_ID").textContent());
  await root.send("Grant access to anna", "link");
  await root.textbox("Folders or secrets").fill("prod/db");
  await root.getByLabel("Duration").selectOption("2 hours");
  await root.send("Grant access");
  await root.sees("Read until 20");
  const read = `boto3.client("secretsmanager", aws_access_key_id="${id}", aws_secret_access_key="${key}").get_secret_value(SecretId="prod/db")`;
  assert.equal(python(`print(${read}["SecretString"])`), CANARY);
  await root.send("Password and MFA", "link");
  await root.getByLabel("New password").fill(`${CANARY}-first`);
  await root.send("Set password");

  const page = await open();
  await page.goto(secretUrl("prod/db"));
  const refusals = [];
  for (const user of ["anna", "nobody"]) {
    await signIn(page, user, "a wrong password");
    refusals.push(await page.getByRole("alert").textContent());
  }
  assert.equal(refusals[0], refusals[1]);
  await signIn(page, "anna", `${CANARY}-first`);
  await page.sees("You must choose a new password.");
  await signIn(page, "anna", `${CANARY}-first`, { "New password": `${CANARY}-typo`, "Confirm new password": `${CANARY}-own` });
  await page.sees("The new passwords do not match.");
  await signIn(page, "anna", `${CANARY}-first`, { "New password": `${CANARY}-own`, "Confirm new password": `${CANARY}-own` });
  await page.button("Show").click();
  await page.sees(CANARY);
  assert.match(await page.button("Edit").getAttribute("title"), /anna is not authorized to perform: secretsmanager:PutSecretValue/);
  await page.goto("/us-east-1/secrets");
  await page.sees("only the secrets that you have access to");
  assert.equal((await page.goto("/cluster")).status(), 403);
  python(`iam.put_user_policy(UserName="anna", PolicyName="self", PolicyDocument=json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "iam:GetUser", "Resource": "*"}]}))`);
  await page.goto("/person?kind=user&name=anna");
  await page.sees("not authorized to perform: iam:ListUserPolicies");
  await page.send("Access keys", "link");
  await page.sees("not authorized to perform: iam:ListAccessKeys");

  const everywhere = async (heading) => {
    for (const origin of consoles) await page.goto(origin + secretUrl("prod/db")).then(() => page.heading(heading).waitFor());
  };
  await everywhere("prod/db");
  await root.send("Revoke all sessions");
  await root.send("Revoke sessions");
  await everywhere("Sign in");

  // The first device is never enabled, and does not block its name.
  for (let tries = 0; tries < 2; tries += 1) {
    await root.goto("/person?kind=user&name=anna&tab=sign-in");
    await root.textbox("Device name").fill("phone");
    await root.send("Add device");
  }
  const [seed, step] = [await root.getByText(/^[A-Z2-7=]{26,}$/).textContent(), Math.floor(Date.now() / 30_000)];
  await root.textbox("MFA code 1").fill(totp(seed, step - 1));
  await root.textbox("MFA code 2").fill(totp(seed, step));
  await root.send("Add device");
  await root.sees("Changes saved.");
  await page.goto(secretUrl("prod/db"));
  await signIn(page, "anna", `${CANARY}-own`);
  await page.sees("Enter the six-digit code");
  await signIn(page, "anna", `${CANARY}-own`, { "MFA code (if enabled)": totp(seed, step + 1) });
  await page.heading("prod/db").waitFor();

  const guesser = await open();
  python(`iam.create_user(UserName="bert"); iam.create_login_profile(UserName="bert", Password="the right password")`);
  await guesser.goto("/sign-in");
  for (let guess = 0; guess < 6; guess += 1) await signIn(guesser, "bert", guess < 5 ? `wrong guess ${guess}` : "the right password");
  await guesser.sees("temporarily locked out");
  return page;
}

run(async () => {
  const counts = await whoCanRead(await signedIn());
  const root = await signedIn();
  const anna = await passwords(root);

  python(`iam.put_user_policy(UserName="anna", PolicyName="roles", PolicyDocument=json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "sts:AssumeRole", "Resource": "*"}]}))`);

  process.kill(nodes()[0].pid, "SIGKILL");
  for (const origin of consoles.slice(1)) {
    // The first click may come before a leader is elected.
    for (let tries = 0; (await anna.goto(origin + secretUrl("prod/db"))).status() !== 200; tries += 1) assert(tries < 5);
    await anna.heading("prod/db").waitFor();
  }
  await root.goto(`${consoles[1]}/cluster`);
  await root.sees("2 of 3 nodes are serving. One more node failure will stop the cluster.");
  await anna.goto(`${consoles[1]}/me`);
  await anna.textbox("Role").fill("r1");
  await anna.send("Switch role");
  await anna.sees("anna as r1");
  process.kill(nodes()[2].pid, "SIGKILL");
  for (let tries = 0; !(await root.reload().then(() => root.content())).includes("There is no quorum"); tries += 1) assert(tries < 50);
  return counts;
});
