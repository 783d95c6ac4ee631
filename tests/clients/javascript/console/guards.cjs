// User input is escaped, and cross-origin forms, unknown hosts and invalid cookies are rejected.
"use strict";

const { spawn } = require("node:child_process");
const { X509Certificate } = require("node:crypto");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const tls = require("node:tls");
const { assert, checkHeaders, conclave, consoles, nodes, open, python, run, secretUrl, secrets, signedIn } = require("./kit.cjs");

const CORES = [
  "<script>alert(1)</script>", "<img src=/injected onerror=alert(1)>", '<b hx-post="/injected" hx-trigger="load">x</b>', "javascript:alert(1)",
  "{{ 7*7 }} {% raw %} ${7*7}", "\u202egnp.exe \u0645\u0631\u062d\u0628\u0627", "<meta http-equiv=refresh content=0;url=/injected>",
  "<form id=link action=/injected><button>", "<link rel=stylesheet href=/injected>", "&lt;b&gt; &amp; =cmd|' /C calc'!A0",
];
const TEXTS = ["", '">', "'>", "</textarea>", "</title></pre>"].flatMap((start) => CORES.map((core) => start + core));
const legal = (text, others) => text.replace(others, "").slice(0, 50);

/** Runs in the browser. Describes the response to a request or, without one, the current page. */
async function inspect({ url, form } = {}) {
  const response = url && (await fetch(url, form && { method: "POST", body: new URLSearchParams(form) }));
  const page = response ? new DOMParser().parseFromString(await response.text(), "text/html") : document;
  const all = (selector) => [...page.querySelectorAll(selector)];
  const injected = [
    ...all("main :is(script, img, link, meta, #link), [hx-post], [onerror], a[href^=javascript]"),
    ...all("[href='/injected'], [src='/injected'], [action='/injected'], [content*='/injected'], script:not([src])"),
  ];
  const description = page.querySelector("[name=description]")?.value;
  return { injected: injected.map((element) => element.outerHTML), cells: all("td").map((cell) => cell.textContent), description };
}

async function texts() {
  const page = await signedIn();
  const users = TEXTS.map((text, index) => `${legal(text, /[^\w+=,.@-]/g)}${index}`);
  python(`
for user, text in json.loads(${JSON.stringify(JSON.stringify(users.map((user, index) => [user, TEXTS[index]])))}):
    iam.create_user(UserName=user)
    statement = {"Effect": "Allow", "Action": "secretsmanager:*", "Resource": "*", "Condition": {"StringEquals": {"aws:UserAgent": text.encode("ascii", "ignore").decode().replace("$", "")}}}
    iam.put_user_policy(UserName=user, PolicyName="p", PolicyDocument=json.dumps({"Version": "2012-10-17", "Statement": [statement]}))`);
  const visit = async (url) => {
    await page.goto(url);
    assert.deepEqual((await page.evaluate(inspect)).injected, [], url);
  };
  // Parsing a response is much faster than rendering it, and suffices where no script handles the text.
  const parse = async (url, form) => {
    const found = await page.evaluate(inspect, { url, form });
    assert.deepEqual(found.injected, [], url);
    return found;
  };
  for (const [index, text] of TEXTS.entries()) {
    const [Name, tag] = [`${legal(text, /[^\w/+=.@-]/g)}/../${index}`, legal(text, /[^\p{L}\p{N} _.:/=+@-]/gu)];
    await secrets.createSecret({ Name, Description: text, SecretString: JSON.stringify({ [text]: text }), Tags: [{ Key: `k${tag}`, Value: tag }] });
    const Condition = { StringEquals: { "aws:UserAgent": text.replace(/[^ -~]|\$/g, "") } };
    const Statement = [{ Effect: "Allow", Principal: { AWS: "123456789012" }, Action: "secretsmanager:DescribeSecret", Resource: "*", Condition }];
    const ResourcePolicy = JSON.stringify({ Version: "2012-10-17", Statement });
    await secrets.putResourcePolicy({ SecretId: Name, ResourcePolicy });
    await parse(secretUrl(Name));
    assert.deepEqual((await parse(secretUrl(Name), "do=show")).cells.slice(0, 2), [text, text]);
    // The other pages share the same escaping, so each is tested with every fifth input.
    const query = encodeURIComponent(text);
    const others = [
      async () => assert.equal((await parse(secretUrl(Name, "more"))).description, text),
      async () => visit(secretUrl(Name, "access")).then(async () => assert.equal(await page.getByRole("textbox", { name: /^Policy/ }).inputValue(), ResourcePolicy)),
      () => visit(`/person?kind=user&name=${encodeURIComponent(users[index])}&tab=inline&policy=p`),
      () => parse(`/us-east-1/secrets?q=${query}&tag=${query}&prefix=${query}&done=${query}`).then(() => parse(`/audit?user=${query}&secret=${query}`)),
      () => parse(secretUrl(text)).then(() => parse(`/sign-in?next=${query}&with=key`)),
    ];
    await others[(index + Math.floor(index / CORES.length)) % others.length]();
  }
  // The script inserts revealed values into the page.
  await secrets.createSecret({ Name: "all", SecretString: JSON.stringify(Object.fromEntries(TEXTS.map((text) => [text, text]))) });
  await secrets.createSecret({ Name: "dev/all", SecretString: JSON.stringify(Object.fromEntries(TEXTS.map((text) => [text, ""]))) });
  await secrets.createSecret({ Name: "prod/all", SecretString: '{"a":""}' });
  assert.equal((await parse("/us-east-1/compare")).cells.filter((cell) => cell.startsWith("Missing")).length, TEXTS.length + 1);
  const hostile = TEXTS.filter((text) => text.includes("<img")).join("");
  const fields = `${new URLSearchParams(["name", "path", "to", "text", "identity", "who"].map((name) => [name, hostile]))}`;
  for (const path of ["compare", "access", "grant", "import"]) {
    for (const form of [undefined, fields]) await parse(`/us-east-1/${path}?${fields}`, form);
  }
  await visit(secretUrl("all"));
  await page.button("Show").click();
  await page.link("Hide").waitFor();
  const { injected, cells } = await page.evaluate(inspect);
  assert.deepEqual([injected, cells.filter((cell) => TEXTS.includes(cell))], [[], TEXTS.flatMap((text) => [text, text])]);
  for (const url of ["/us-east-1/secrets", "/people", "/audit", "/usage?by=principal", "/nowhere", "/mars-1/secrets", "/assets/x"]) await visit(url);
  assert.deepEqual(page.requests.filter((request) => new URL(request.url()).pathname === "/injected"), []);
}

function ask(path, options = {}, body = "") {
  const url = consoles[0] + path;
  return new Promise((resolve, reject) => {
    const request = http.request(url, options, (response) => (checkHeaders(url, response.headers), resolve(response.resume())));
    request.on("error", reject).end(body);
  });
}

/** Returns the hidden field without which the console would only ask again. It is not a secret. */
async function consequencesOfDeletion(url) {
  const page = await signedIn();
  await page.goto(consoles[0] + url);
  const html = await page.evaluate(async () => (await fetch("", { method: "POST", body: new URLSearchParams({ do: "delete", days: "7" }) })).text());
  return html.match(/name="consequences" value="([^"]+)"/)[1];
}

async function crossOriginRequests() {
  await secrets.createSecret({ Name: "kept", SecretString: "x" });
  const action = secretUrl("kept", "more");
  const fields = { do: "delete", confirm: "kept", days: "7", consequences: await consequencesOfDeletion(action) };
  const inputs = Object.entries(fields).map(([name, value]) => `<input name=${name} value=${value}>`).join("");
  const html = `<a href="${consoles[0]}${secretUrl("kept")}">Ticket</a><form method=post action="${consoles[0]}${action}">${inputs}<button>Send</button></form>`;
  const server = http.createServer((_, response) => response.setHeader("content-type", "text/html").end(html)).listen(0, "127.0.0.1").unref();
  await once(server, "listening");
  const others = ["127.0.0.1", "stranger.test"].map((host) => `http://${host}:${server.address().port}`);
  const rebound = consoles[0].replace("127.0.0.1", "stranger.test");
  const page = await signedIn({ others: [...others, rebound] });
  for (const origin of others) {
    await page.goto(origin);
    const [response] = await Promise.all([page.waitForResponse(/secret\?/), page.send("Send")]);
    assert.equal(response.status(), 403, origin);
  }
  await page.goto(others[1]);
  await page.link("Ticket").click();
  await page.heading("kept").waitFor();
  assert.equal((await page.goto(rebound)).status(), 421);

  const [{ name, value }] = await page.context().cookies();
  const post = (headers) => ask(action, { method: "POST", headers: { cookie: `${name}=${value}`, ...headers } }, `${new URLSearchParams(fields)}`);
  for (const headers of [{}, { "sec-fetch-site": "same-origin" }, { origin: consoles[0] }, { origin: "null", "sec-fetch-site": "same-origin" }]) {
    assert.equal((await post(headers)).statusCode, 403);
  }
  await ask(`${action}&${new URLSearchParams(fields)}`, { headers: { cookie: `${name}=${value}` } });
  assert.equal((await secrets.describeSecret({ SecretId: "kept" })).DeletedDate, undefined);
  assert.equal((await post({ origin: consoles[0], "sec-fetch-site": "same-origin" })).statusCode, 303);
  assert.notEqual((await secrets.describeSecret({ SecretId: "kept" })).DeletedDate, undefined);

  const link = new URL(conclave("console", "--print")).searchParams.get("token");
  for (const token of [python(`print(sts.get_session_token()["Credentials"]["SessionToken"])`), link, value.slice(0, -4), "x"]) {
    const response = await ask("/people", { headers: { cookie: `${name}=${token}` } });
    assert.equal(response.headers.location, "/sign-in?reason=revoked&next=%2Fpeople");
  }

  // Only the console's own form is returned for sending again. `ask` also checks that the response is not cacheable.
  const resend = (origin, site) => ask(action, { method: "POST", headers: { origin, "sec-fetch-site": site, "sec-fetch-mode": "navigate" } }, `${new URLSearchParams(fields)}`);
  assert.equal((await resend(others[0], "same-site")).statusCode, 403);
  assert.equal((await resend(others[1], "cross-site")).statusCode, 403);
  assert.equal((await resend(consoles[0], "same-origin")).statusCode, 401);
  return { name, value };
}

/** Restarts the node with TLS, as it runs outside `dev`. */
async function overTls({ name, value }) {
  const [node] = nodes();
  process.kill(node.pid, "SIGKILL");
  const config = `${node.data_dir}/../conclave.toml`;
  const start = () => spawn(process.env.CONCLAVE_BIN, ["server", "--config", config], { env: { CONCLAVE_CONSOLE_LISTEN: node.console_addr }, stdio: "ignore" });
  let [server, fingerprint] = [start()];
  try {
    for (let tries = 0; !fingerprint; tries += 1) {
      await new Promise((resolve) => setTimeout(resolve, 200));
      // The killed process may still have been holding the ports.
      if (server.exitCode !== null) server = start();
      try {
        fingerprint = conclave("console", "--fingerprint");
      } catch (error) {
        if (tries === 20) throw error;
      }
    }
    const origin = consoles[0].replace("http:", "https:");
    const socket = tls.connect({ host: "127.0.0.1", port: new URL(origin).port, ca: fs.readFileSync(process.env.AWS_CA_BUNDLE) });
    await once(socket, "secureConnect");
    assert.equal(new X509Certificate(socket.getPeerCertificate().raw).fingerprint256, fingerprint);
    socket.destroy();
    const page = await open({ others: [origin], ignoreHTTPSErrors: true });
    await page.goto(conclave("console", "--print"));
    await page.heading("Secrets").waitFor();
    assert(page.url().startsWith(origin));
    await page.context().addCookies([{ name, value, url: origin, secure: true }]);
    await page.goto(origin + secretUrl("kept"));
    await page.send("Restore");
    await page.sees("Deletion cancelled.");
  } finally {
    server.kill("SIGKILL");
  }
}

run(async () => {
  await texts();
  await overTls(await crossOriginRequests());
  return { texts: TEXTS.length };
});
