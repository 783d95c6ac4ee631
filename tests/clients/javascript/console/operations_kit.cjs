// Fixtures for the tests of the overview, alarms and the audit trail.
const { once } = require("node:events");
const { readFileSync } = require("node:fs");
const net = require("node:net");
const { createInterface } = require("node:readline");
const { SecretsManager } = require("@aws-sdk/client-secrets-manager");
const { assert, conclave, eventually, open, python } = require("./kit.cjs");

/** Creates a user who is allowed `actions` on every resource, plus `statements`. Returns the user's access key. */
function createUser(name, actions, statements = []) {
  const policy = JSON.stringify({ Version: "2012-10-17", Statement: [{ Effect: "Allow", Action: actions, Resource: "*" }, ...statements] });
  const [accessKeyId, secretAccessKey] = python(`iam.create_user(UserName="${name}")
iam.put_user_policy(UserName="${name}", PolicyName="test", PolicyDocument='${policy}')
key = iam.create_access_key(UserName="${name}")["AccessKey"]
print(key["AccessKeyId"], key["SecretAccessKey"])`).split(" ");
  return { accessKeyId, secretAccessKey };
}

/** Signs in with an access key, and opens `next`. */
async function signInWithKey({ accessKeyId, secretAccessKey }, next, options = {}) {
  const page = await open(options);
  await page.goto(`/sign-in?${new URLSearchParams({ with: "key", next })}`);
  await page.textbox("Access key ID").fill(accessKeyId);
  await page.getByLabel("Secret access key").fill(secretAccessKey);
  await page.send("Sign in");
  return page;
}

async function readAndBeDenied(credentials, SecretId) {
  await assert.rejects(new SecretsManager({ credentials }).getSecretValue({ SecretId }), { name: "AccessDeniedException" });
}

const card = (page, name) => page.getByRole("region", { name, exact: true });

/** Reloads the overview until a card's text matches. */
const waitForCard = (page, name, pattern, seconds) =>
  eventually(`${name} matches ${pattern}`, async () => (await page.reload()).ok() && pattern.test(await card(page, name).innerText()), seconds);

/** Follows a link that downloads a file. */
async function download(page, link) {
  const [file] = await Promise.all([page.waitForEvent("download"), page.link(link).first().click()]);
  const path = await file.path();
  return { name: file.suggestedFilename(), path, text: readFileSync(path, "utf8") };
}

/** Starts a mail server on loopback, and makes the cluster use it. Returns the lines that it receives. */
async function startMailServer() {
  const lines = [];
  const server = net.createServer((socket) => {
    let isInMessage = false;
    socket.unref().write("220 test\r\n");
    const reader = createInterface({ input: socket }).on("error", () => socket.destroy());
    reader.on("line", (line) => {
      lines.push(line);
      if (isInMessage && line !== ".") return;
      isInMessage = line === "DATA";
      socket.write(isInMessage ? "354 continue\r\n" : "250 ok\r\n");
    });
  });
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  const settings = { address: `127.0.0.1:${server.address().port}`, from: "conclave@example.com", tls: "none", allow_domains: '["example.com"]' };
  conclave("cluster", "config", "set", ...Object.entries(settings).map(([key, value]) => `notify.smtp.${key}=${value}`));
  return lines;
}

module.exports = { card, createUser, download, readAndBeDenied, signInWithKey, startMailServer, waitForCard };
