// Opens each CSV export in LibreOffice, and checks that no text has become a formula. The argument is the path of `soffice`.
const { execFileSync } = require("node:child_process");
const { mkdtempSync, readFileSync, rmSync, writeFileSync } = require("node:fs");
const { tmpdir } = require("node:os");
const { join } = require("node:path");
const { pathToFileURL } = require("node:url");
const { SecretsManager } = require("@aws-sdk/client-secrets-manager");
const { assert, eventually, run, secrets, signedIn } = require("./kit.cjs");
const { createUser, download } = require("./operations_kit.cjs");

const SUM = "1+2+39";
/** Names and tags have no separators. A failed request can have any text. */
const NAMES = ["=", "+", "-", "@"].map((start) => start + SUM);
const REQUESTS = [...NAMES, ...[";", "; ", ';"', ",", '",', "\t", "\n", "\r"].map((separator) => `x${separator}=${SUM};y`)];

const command = (...words) => execFileSync(process.env.CONCLAVE_BIN, [...words, "--output", "csv"], { encoding: "utf8" });

/** Returns each export's text by name, once all of them contain the users' text. */
async function createExports() {
  for (const Name of NAMES) {
    await secrets.createSecret({ Name, SecretString: "x", Tags: [{ Key: "team", Value: Name }] });
    await secrets.getSecretValue({ SecretId: Name });
  }
  const mallory = new SecretsManager({ credentials: createUser("mallory", ["sts:GetCallerIdentity"]) });
  for (const SecretId of REQUESTS) await assert.rejects(mallory.getSecretValue({ SecretId }), { name: /^(AccessDenied|Validation)Exception$/ });
  const usageReport = () => command("usage", "report", "--by", "tag:team");
  await eventually("the calls are counted", () => NAMES.every((name) => usageReport().includes(name)), 120);

  const page = await signedIn();
  await eventually("the requests are searchable", async () => (await page.goto("/audit?user=mallory")).ok() && (await page.locator("tbody tr").count()) === REQUESTS.length);
  const audit = await download(page, "Download CSV");
  await page.goto("/usage?tag=team");
  const usage = await download(page, "Download CSV");
  return { audit: audit.text, usage: usage.text, "usage-report": usageReport(), "secret-list": command("secret", "list") };
}

/** Imports files as Calc does with one separator, and returns each spreadsheet's XML by name. */
function open(files, separator) {
  const directory = mkdtempSync(join(tmpdir(), "console-spreadsheets-"));
  try {
    for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, `${name}.csv`), text);
    // The separator, the quote, UTF-8 and the first line. The last two options trim spaces and evaluate formulas.
    const filter = `--infilter=CSV:${separator.charCodeAt(0)},34,76,1,,0,false,true,false,false,true,0,true`;
    const profile = `-env:UserInstallation=${pathToFileURL(join(directory, "profile"))}`;
    const names = Object.keys(files);
    execFileSync(process.argv[2], [profile, "--headless", filter, "--convert-to", "fods", ...names.map((name) => `${name}.csv`)], { cwd: directory });
    return Object.fromEntries(names.map((name) => [name, readFileSync(join(directory, `${name}.fods`), "utf8")]));
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

run(async () => {
  const files = await createExports();
  for (const separator of [",", ";"]) {
    const { unguarded, ...sheets } = open({ ...files, unguarded: `x${separator}=${SUM}\r\n` }, separator);
    assert.match(unguarded, /table:formula=/, `LibreOffice splits on "${separator}" and evaluates formulas`);
    for (const [name, sheet] of Object.entries(sheets)) {
      assert.deepEqual(sheet.match(/table:formula="[^"]*"/g), null, `${name}, split on "${separator}"`);
      for (const text of NAMES) assert(sheet.includes(text), `${name}, split on "${separator}", has the text ${text}`);
    }
  }
  return { exports: Object.keys(files).length };
});
