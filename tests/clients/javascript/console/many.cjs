// Measures the secrets list at scale and checks that pagination returns each name once.
// The argument is the secret count.
"use strict";

const { assert, run, screenshot, signedIn } = require("./kit.cjs");

const ROUNDS = 20;
const p95 = (times) => Math.round(times.toSorted((a, b) => a - b)[Math.ceil(times.length * 0.95) - 1]);

run(async () => {
  const [count, page] = [Number(process.argv[2]), await signedIn()];
  await page.sees(`${count.toLocaleString("en")} secrets`);
  await screenshot(page, `many-${count}`);
  const measurements = { secrets: count, bytes: 0 };
  for (const [name, url] of Object.entries({ first_page_p95_ms: "/us-east-1/secrets?sort=name", rare_word_p95_ms: "/us-east-1/secrets?q=zebra" })) {
    const times = [];
    for (let round = 0; round < ROUNDS; round += 1) {
      await page.goto(url);
      const { domInteractive, transferSize } = await page.evaluate(() => performance.getEntriesByType("navigation")[0].toJSON());
      times.push(domInteractive);
      measurements.bytes = Math.max(measurements.bytes, transferSize);
    }
    measurements[name] = p95(times);
  }
  assert(measurements.bytes > 0 && measurements.bytes <= 30_000, `${measurements.bytes} bytes`);

  await page.goto("/us-east-1/secrets");
  await page.keyboard.press("/");
  await page.keyboard.type("ZEBRA");
  await page.waitForURL(/q=ZEBRA/);
  assert.equal(await page.getByRole("checkbox").count(), 1);

  const namesFrom = (start) => page.evaluate(async (next) => {
    const names = [];
    while (next) {
      const list = new DOMParser().parseFromString(await (await fetch(next)).text(), "text/html");
      names.push(...[...list.querySelectorAll("td:nth-child(2)")].map((cell) => cell.textContent));
      next = [...list.links].find((link) => link.text === "Next page")?.getAttribute("href");
    }
    return [names.length, new Set(names).size];
  }, start);
  assert.deepEqual(await namesFrom("?q=db"), [count, count]);
  const folders = Math.ceil(count / 12);
  assert.deepEqual(await namesFrom("?prefix=team-0/"), [folders, folders]);
  return measurements;
});
