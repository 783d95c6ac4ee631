// An OpenID provider on loopback: npm's `oidc-provider` with a login form that asks only for a name.
"use strict";

const { execFileSync } = require("node:child_process");
const { generateKeyPairSync, sign } = require("node:crypto");
const { once } = require("node:events");
const fs = require("node:fs");
const https = require("node:https");
const { text } = require("node:stream/consumers");
const { pathToFileURL } = require("node:url");

const LOGIN_FORM = `<!doctype html><title>Provider</title><link rel="icon" href="data:,">
<form method="post"><label>Person <input name="person"></label><button>Log in</button><button name="deny" value="1">Deny</button></form>`;

/** Writes a CA and a server certificate for 127.0.0.1 to `dir`. */
function createCertificate(dir) {
  const create = (name, ...options) => {
    const key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", `${name}.key`];
    const words = ["req", "-x509", "-days", "1", "-subj", `/CN=${name}`, ...key, "-out", `${name}.pem`, ...options];
    execFileSync("openssl", words, { cwd: dir, stdio: "pipe" });
  };
  create("ca");
  create("server", "-CA", "ca.pem", "-CAkey", "ca.key", "-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE");
  return { key: fs.readFileSync(`${dir}/server.key`), cert: fs.readFileSync(`${dir}/server.pem`) };
}

/** Returns `token` with `changes` to its claims and a valid signature. */
function withClaims(token, changes, key) {
  const [header, payload] = token.split(".");
  const claims = { ...JSON.parse(Buffer.from(payload, "base64url")), ...changes };
  const signed = `${header}.${Buffer.from(JSON.stringify(claims)).toString("base64url")}`;
  return `${signed}.${sign("sha256", Buffer.from(signed), key).toString("base64url")}`;
}

/**
 * Starts the provider. `people` maps names to groups, and a person's subject is `id-NAME`. `redirectUris` is a function
 * of the issuer.
 *
 * Browsers reach it at `origin`, which is another site than the console, so that `SameSite` cookies behave as in production.
 * `issued` collects every code and token. `changeNextToken` alters the claims of the next ID token.
 */
async function startProvider({ dir, clientSecret, redirectUris, people }) {
  // Standard output carries the test's result.
  console.info = console.error;
  const { default: Provider } = await import(pathToFileURL(require.resolve("oidc-provider")));
  const server = https.createServer(createCertificate(dir)).listen(0, "127.0.0.1");
  await once(server, "listening");
  const [issuer, origin] = ["127.0.0.1", "stranger.test"].map((host) => `https://${host}:${server.address().port}`);
  const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
  const provider = new Provider(issuer, {
    clients: [{ client_id: "conclave", client_secret: clientSecret, redirect_uris: redirectUris(issuer) }],
    jwks: { keys: [{ ...privateKey.export({ format: "jwk" }), kid: "test", alg: "RS256", use: "sig" }] },
    claims: { openid: ["sub"], profile: ["preferred_username", "groups"], email: ["email"] },
    conformIdTokenClaims: false,
    cookies: { keys: ["test"] },
    features: { devInteractions: { enabled: false } },
    pkce: { required: () => true },
    ttl: { AccessToken: 600, Grant: 600, IdToken: 600, Interaction: 600, Session: 600 },
    findAccount: (_context, sub) => {
      const name = sub.slice("id-".length);
      return { accountId: sub, claims: () => ({ sub, preferred_username: name, groups: people[name] }) };
    },
  });

  const issued = [];
  let changes;
  provider.on("authorization_code.saved", (code) => issued.push(code.jti));
  provider.use(async (context, next) => {
    await next();
    if (context.oidc?.route === "discovery") context.body.authorization_endpoint = `${origin}/auth`;
    if (context.oidc?.route === "token" && context.body.id_token) {
      if (changes) context.body.id_token = withClaims(context.body.id_token, changes, privateKey);
      changes = undefined;
      issued.push(context.body.id_token.split(".")[2], context.body.access_token);
    }
  });

  async function logIn(request, response) {
    if (request.method !== "POST") return response.setHeader("content-type", "text/html").end(LOGIN_FORM);
    const form = new URLSearchParams(await text(request));
    if (form.has("deny")) return provider.interactionFinished(request, response, { error: "access_denied" });
    const accountId = `id-${form.get("person")}`;
    const grant = new provider.Grant({ accountId, clientId: "conclave" });
    grant.addOIDCScope("openid profile email");
    return provider.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await grant.save() } });
  }
  const handle = provider.callback();
  server.on("request", (request, response) => (request.url.startsWith("/interaction/") ? logIn : handle)(request, response));

  return {
    issuer,
    origin,
    issued,
    caFile: `${dir}/ca.pem`,
    changeNextToken: (claims) => {
      changes = claims;
    },
    stop: () => server.close().closeAllConnections(),
  };
}

module.exports = { startProvider };
