// Opens chaos reports offline in both color schemes, and prints the visible text of each as a JSON array.
// If SCREENS names a directory, screenshots are saved there.
"use strict";

const assert = require("node:assert/strict");
const { pathToFileURL } = require("node:url");
const { chromium } = require("playwright-core");

const { CHROMIUM, SCREENS } = process.env;

async function render(browser, file, colorScheme, name) {
  const page = await browser.newPage({ colorScheme, offline: true, viewport: { width: 1200, height: 800 } });
  const url = pathToFileURL(file).href;
  const problems = [];
  page.on("console", (message) => problems.push(message.text()));
  page.on("pageerror", (error) => problems.push(error.message));
  page.on("request", (request) => request.url() === url || problems.push(`requested ${request.url()}`));
  await page.goto(url);
  if (SCREENS) await page.screenshot({ path: `${SCREENS}/${name}-${colorScheme}.png`, fullPage: true });
  assert.ok((await page.locator("svg path").count()) > 0, "nothing is drawn");
  const text = await page.locator("body").innerText();
  assert.deepEqual(problems, []);
  return text;
}

async function main() {
  const browser = await chromium.launch({ executablePath: CHROMIUM, args: ["--host-resolver-rules=MAP * ~NOTFOUND"] });
  try {
    const texts = [];
    for (const [number, file] of process.argv.slice(2).entries()) {
      await render(browser, file, "dark", number);
      texts.push(await render(browser, file, "light", number));
    }
    console.log(JSON.stringify(texts));
  } finally {
    await browser.close();
  }
}

main();
