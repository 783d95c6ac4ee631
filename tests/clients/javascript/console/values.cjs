// A secret value is in the DOM only while it is displayed, and an edit never overwrites a concurrent one.
"use strict";

const { CANARY, assert, conclave, consoles, open, run, secretUrl, secrets, signedIn, valueOf, versionsOf } = require("./kit.cjs");

async function showing() {
  const text = `{"user":"app","password":"${CANARY}"}`;
  await secrets.createSecret({ Name: "shown", SecretString: text });
  const page = await signedIn({ permissions: ["clipboard-read", "clipboard-write"] });
  const bodies = [];
  page.on("response", (response) => bodies.push(response.text().catch(() => "")));
  const hasNone = async (when) => {
    const stored = await page.evaluate(() => JSON.stringify([localStorage, sessionStorage, document.cookie, history.state]));
    assert(!(stored + (await page.content())).includes(CANARY), when);
  };
  const show = () => page.button(/^Show( all)?$/).click().then(() => page.sees(CANARY));
  const clipboard = () => page.evaluate(() => navigator.clipboard.readText());

  await page.clock.install();
  await page.goto(secretUrl("shown"));
  await page.button("Copy password").waitFor();
  await hasNone("before Show");
  assert(!(await Promise.all(bodies)).join().includes(CANARY));

  await page.button("Copy password").click();
  await page.sees("Value copied to the clipboard.");
  assert.equal(await clipboard(), CANARY);
  await hasNone("after Copy");
  await page.button("Clear clipboard").click();
  await page.sees("Clipboard cleared.");
  assert.equal(await clipboard(), "");

  await page.button("Show user").click();
  await page.link("Hide").waitFor();
  await hasNone("another key is shown");
  await show();
  await page.clock.fastForward(30_000);
  await hasNone("after 30 s");
  await show();
  await page.keyboard.press("Escape");
  await hasNone("after Esc");
  await show();
  await page.evaluate(() => {
    // A headless browser never hides a tab.
    Object.defineProperty(document, "hidden", { value: true, configurable: true });
    document.dispatchEvent(new Event("visibilitychange"));
    delete document.hidden;
  });
  await hasNone("in a hidden tab");
  await show();
  await page.send("Versions", "link");
  await page.goBack();
  await hasNone("after Back");

  await show();
  const cookies = await page.context().cookies();
  assert.deepEqual(cookies.map(({ name, secure, httpOnly, sameSite }) => [name, secure, httpOnly, sameSite]), [["__Host-conclave", true, true, "Strict"]]);
  await page.getByRole("banner").getByText("root", { exact: true }).click();
  await page.send("Sign out");
  await page.goBack();
  await page.heading("Sign in").waitFor();
  await hasNone("after signing out");
  const thief = await open();
  await thief.context().addCookies(cookies);
  await thief.goto(consoles[0]);
  await thief.heading("Sign in").waitFor();
}

async function editing() {
  await secrets.createSecret({ Name: "edited", SecretString: '{"z": 1.10, "a": "old"}' });
  const pages = [await signedIn(), await signedIn()];
  for (const [index, page] of pages.entries()) {
    await page.goto(secretUrl("edited"));
    await page.send("Edit");
    await page.send("Edit as plaintext");
    assert.equal(await page.textbox("New value").inputValue(), '{"z": 1.10, "a": "old"}');
    await page.textbox("New value").fill(`{"z": 1.10,\n"a": "of browser ${index}"}`);
    await page.send("Review changes");
    await page.getByRole("row", { name: `~ changed a old of browser ${index}` }).waitFor();
  }
  await pages[0].send("Save");
  await pages[1].send("Save");
  await pages[1].sees("The secret was changed while you were editing it: version 2 by root.");
  assert.deepEqual(await pages[1].locator("fieldset pre").allTextContents(), ['"of browser 0"', '"of browser 1"']);
  assert.equal(await versionsOf("edited"), 2);
  assert.equal(await valueOf("edited"), '{"z": 1.10,\n"a": "of browser 0"}');
  await pages[1].radio("Use mine").check();
  await pages[1].send("Review changes");
  await pages[1].send("Save");
  assert.match(await valueOf("edited"), /of browser 1/);

  await pages[0].goto(secretUrl("edited", "versions"));
  await pages[0].send("Compare");
  await pages[0].getByRole("row", { name: "~ changed a hidden hidden" }).waitFor();
  await pages[0].button("Show").click();
  await pages[0].getByRole("row", { name: "~ changed a of browser 0 of browser 1" }).waitFor();
}

async function editingRows() {
  await secrets.createSecret({ Name: "rows", SecretString: '{"port": 5432, "gone": "x", "pin": "1", "deep": {"a": [1.10]}}' });
  const page = await signedIn();
  await page.goto(secretUrl("rows"));
  await page.send("Edit");
  await page.send("Review changes");
  await page.sees("The values are identical.");
  await page.textbox("port").fill("6432");
  await page.textbox("pin").fill("2");
  await page.button("Remove").nth(1).click();
  await page.button("Add row").click();
  await page.textbox("Value").fill(`two\n${CANARY}`);
  await page.textbox("Key").last().fill("pin");
  await page.button("Review changes").click();
  await page.sees("Each row needs a unique key.");
  await page.textbox("Key").last().fill("note");
  assert.equal(await page.textbox("note").inputValue(), `two\n${CANARY}`);
  await page.send("Review changes");
  await page.getByRole("row", { name: "- removed gone x" }).waitFor();
  await page.send("Save");
  assert.equal(await valueOf("rows"), `{"port":6432,"pin":"2","deep":{"a": [1.10]},"note":"two\\n${CANARY}"}`);
}

async function linking() {
  const [link, first, second] = [conclave("console", "--print"), await open(), await open()];
  await first.goto(link);
  await first.heading("Secrets").waitFor();
  await first.goto(conclave("console", "--print"));
  await first.sees("Continue only if you created it yourself.");
  await second.goto(link);
  await second.sees("A sign-in link is valid once");
}

run(async () => {
  await showing();
  await editing();
  await editingRows();
  await linking();
});
