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
  for (const [name, url] of Object.entries({ first_page_p95_ms: "/us-east-1/secrets", rare_word_p95_ms: "/us-east-1/secrets?q=zebra" })) {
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

  await page.goto("/us-east-1/secrets");
  const names = await page.evaluate(async () => {
    const names = [];
    for (let next = location.href; next; ) {
      const list = new DOMParser().parseFromString(await (await fetch(next)).text(), "text/html");
      names.push(...[...list.querySelectorAll("[type=checkbox]")].map((box) => box.ariaLabel));
      next = [...list.links].find((link) => link.text === "Next page")?.getAttribute("href");
    }
    return names;
  });
  assert.deepEqual([names.length, new Set(names).size], [count, count]);
  return measurements;
});
