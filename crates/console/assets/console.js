// The script of the console. Every page works without it.
//
// It does only what it names here, and takes no address from an attribute: a hole in the escaping must not become an action.
"use strict";

const SHOWN_MS = 30_000;
const CLIPBOARD_MS = 60_000;
const VALUE_BYTES = 65_536;
const one = (selector, root = document) => root.querySelector(selector);
const all = (selector, root = document) => [...root.querySelectorAll(selector)];
const parsed = (html) => new DOMParser().parseFromString(html, "text/html");

let saying;
/** Tells the result of an action; a quiet one is for screen readers alone. */
function say(text, quiet = false) {
  Object.assign(one("#said"), { textContent: text, className: quiet ? "unseen" : "" });
  clearTimeout(saying);
  saying = setTimeout(() => (one("#said").textContent = ""), 6000);
}

/** Asks this console. At the end of the session the page is loaded again, which leads to the sign-in. */
async function ask(address, options = {}) {
  const response = await fetch(address, { redirect: "manual", ...options });
  if (response.type === "opaqueredirect") {
    location.assign(location.href);
    throw new Error("The session has ended.");
  }
  return response;
}

/** Returns the message of an answer that is a refusal. */
async function refusal(response) {
  const page = parsed(await response.text());
  return new Error((one("[role=alert], .empty p, .alone .card p", page) ?? page.body).textContent);
}

/** Returns a function that runs a GET a moment after its last call, and drops the answers to earlier calls. */
function latest(address, use) {
  let timer, running;
  return () => {
    clearTimeout(timer);
    running?.abort();
    timer = setTimeout(async () => {
      running = new AbortController();
      try {
        const asked = address();
        const response = await ask(asked, { signal: running.signal });
        if (!response.ok) throw await refusal(response);
        use(parsed(await response.text()), asked);
      } catch (error) {
        if (error.name !== "AbortError") say(error.message);
      }
    }, 80);
  };
}

// Values: in the page only while they are shown.

let veiled, hiding;
let hidings = 0;

function hideValues() {
  hidings += 1;
  clearTimeout(hiding);
  if (veiled) {
    const hadFocus = one("#value").contains(document.activeElement);
    one("#value").replaceWith(veiled);
    if (hadFocus) one("button", veiled).focus();
  }
  veiled = null;
  for (const button of all(".unmask")) mask(button, true);
}

async function showValue(body) {
  const before = hidings;
  const response = await ask(location.href, { method: "POST", body });
  if (!response.ok) throw await refusal(response);
  const shown = one("#value", parsed(await response.text()));
  // The tab was hidden while the answer was on its way.
  if (before !== hidings) return;
  const hasValues = one("#hide", shown);
  veiled = hasValues ? (veiled ?? one("#value")) : null;
  one("#value").replaceWith(shown);
  one("#hide, button", shown).focus();
  clearTimeout(hiding);
  if (hasValues) hiding = setTimeout(hideValues, SHOWN_MS);
  say(hasValues ? "Shown for 30 seconds." : "The keys are listed.", true);
}

let clearing;
async function copyValue(body) {
  const text = ask(location.href, { method: "POST", body }).then(async (response) => {
    if (!response.ok) throw await refusal(response);
    return new Blob([await response.text()], { type: "text/plain" });
  });
  // The clipboard takes a promise during the click, and nothing after it.
  await Promise.all([text, navigator.clipboard.write([new ClipboardItem({ "text/plain": text })])]);
  say("Copied, and not shown.");
  one("#clear-clipboard").hidden = false;
  clearTimeout(clearing);
  clearing = setTimeout(() => (one("#clear-clipboard").hidden = true), CLIPBOARD_MS);
}

function mask(button, masked) {
  one("textarea", button.parentElement).classList.toggle("masked", masked);
  button.textContent = masked ? "Show" : "Hide";
}

/** Returns 32 random letters and digits. */
function password() {
  const letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";
  let drawn = "";
  // Six bits that are no letter are dropped, so that all letters are equally likely.
  while (drawn.length < 32) drawn += letters[crypto.getRandomValues(new Uint8Array(1))[0] & 63] ?? "";
  return drawn;
}

document.addEventListener("visibilitychange", () => document.hidden && hideValues());
window.addEventListener("pagehide", hideValues);

let sent = 0;
document.addEventListener("submit", (event) => {
  const [form, action] = [event.target, event.submitter?.value];
  const withValue = { show: showValue, keys: showValue, "reveal-comparison": showValue, copy: copyValue };
  if (form.closest("#value") && Object.hasOwn(withValue, action)) {
    event.preventDefault();
    withValue[action](new URLSearchParams(new FormData(form, event.submitter))).catch((error) => say(error.message));
  } else if (form.method === "post") {
    // The second click of a double click sends nothing.
    if (Date.now() - sent < 1000) event.preventDefault();
    else sent = Date.now();
  }
});

const CLICKS = {
  "#hide": hideValues,
  "#clear-clipboard": async (button) => {
    await navigator.clipboard.writeText("");
    button.hidden = true;
    say("The clipboard is cleared. A history of the system may still have the value.");
  },
  ".copy": (button) => navigator.clipboard.writeText(button.previousElementSibling.textContent).then(() => say("Copied.")),
  ".unmask": (button) => mask(button, button.textContent === "Hide"),
  ".generate": (button) => {
    one("textarea", button.parentElement).value = password();
    button.dispatchEvent(new Event("input", { bubbles: true }));
    say("Generated a 32-character password.");
  },
  ".remove": (button) => {
    if (all("#rows > .entry").length === 1) addRow();
    button.parentElement.remove();
    one("#add-row").focus();
  },
  "#all": () => {
    const checked = !one("[name=chosen]:checked");
    for (const box of all("[name=chosen]")) box.checked = checked;
  },
  "#add-row": () => one("input", addRow()).focus(),
};

document.addEventListener("click", async (event) => {
  for (const menu of all(".menu[open]")) menu.open = menu.contains(event.target);
  const [, act] = Object.entries(CLICKS).find(([selector]) => event.target.matches(selector)) ?? [];
  if (!act) return;
  event.preventDefault();
  try {
    await act(event.target);
  } catch (error) {
    say(error.message);
  }
});

// The wizard: one form, one step at a time.

function addRow(key = "", value = "") {
  const row = one("#rows > .entry").cloneNode(true);
  one("input", row).value = key;
  one("textarea", row).value = value;
  mask(one(".unmask", row), true);
  all("#rows > .entry").at(-1).after(row);
  return row;
}

/** Makes rows of pasted lines like NAME=text. */
function pasteRows(event) {
  const lines = event.clipboardData.getData("text").split(/\r?\n/).filter((line) => !/^\s*(#|$)/.test(line));
  const pairs = lines.map((line) => /^\s*(?:export\s+)?([^=\s]+)\s*=(.*)$/.exec(line));
  if (event.target.name !== "key" || !pairs.length || pairs.includes(null)) return;
  event.preventDefault();
  for (const [, key, value] of pairs) addRow(key, value.replace(/^(["'])(.*)\1$/, "$2"));
  const row = event.target.closest(".entry");
  if (all("input, textarea", row).every((field) => !field.value)) row.remove();
  one("#add-row").focus();
  say(`Rows added: ${pairs.length}.`);
}

one("#rows")?.addEventListener("paste", pasteRows);

function wizard(form) {
  const steps = all(".step", form);
  const field = (name) => one(`[name=${name}]:is(:checked, :not([type=radio]))`, form);
  const pairs = () => all("#rows > .entry").map((row) => [one("input", row).value.trim(), one("textarea", row).value]).filter(([key, value]) => key || value);
  const isDatabase = () => field("type").value === "database";
  const isPlain = () => field("form").value === "plain";
  const bytesLeft = () => VALUE_BYTES - new Blob([isPlain() ? field("plaintext").value : JSON.stringify(Object.fromEntries(pairs()))]).size;
  let at = 0;

  /** Returns the field of the first step that lacks something, and the words for that. */
  function lack() {
    if (field("kms").value === "new" && !field("alias").value) return [field("alias"), "Give the new key an alias."];
    if (isDatabase()) return [["username", "password", "host"].map(field).find((input) => !input.value), "Fill in this field."];
    const first = field(isPlain() ? "plaintext" : "key");
    if (bytesLeft() < 0) return [first, "The value is longer than 65,536 bytes."];
    if (isPlain() ? !first.value : !pairs().length) return [first, "Enter the value of the secret."];
    const keys = new Set(pairs().map(([key]) => key).filter(Boolean));
    return [!isPlain() && keys.size < pairs().length && first, "Each row needs a unique key."];
  }

  function review() {
    const or = (name, otherwise) => field(name).value.trim() || otherwise;
    const facts = {
      Name: or("name"),
      Content: isDatabase() ? `Credentials of ${or("username")} at ${or("host")}` : isPlain() ? "Plaintext" : `${pairs().map(([key]) => key).join(", ")} (values hidden)`,
      "Encrypted by": field("kms").value === "new" ? `${or("alias")} (new)` : field("kms").selectedOptions[0].text,
      Description: or("description", "none"),
      Tags: or("tags", "none").split(/\n+/).join(", "),
      "Resource policy": or("policy") ? "yes" : "none",
      Replicas: all("[name=replica]:checked").map((box) => box.value).join(", ") || "none",
      Rotation: field("rotates").checked ? or("schedule") : "off",
    };
    const element = (name, textContent) => Object.assign(document.createElement(name), { textContent });
    one("#review").replaceChildren(...Object.entries(facts).flatMap(([name, fact]) => [element("dt", name), element("dd", fact)]));
    for (const name of all(".sample-name")) name.textContent = facts.Name;
  }

  function show(step) {
    at = step;
    steps.forEach((section, place) => (section.hidden = place !== at));
    all(".steps li").forEach((item, place) => (item.ariaCurrent = place === at ? "step" : null));
    const isLast = at === steps.length - 1;
    [one("#previous").hidden, one("#next").hidden, one("#store").hidden] = [at === 0, isLast, !isLast];
    if (isLast) review();
  }

  function go(by) {
    const fields = all("input, textarea, select", steps[at]);
    const noRotator = at === 2 && field("rotates").checked && !field("rotator").value;
    const isTaken = one("#name-check a") && field("name");
    const [lacking, words] = [lack(), [isTaken, "Choose another name."], [noRotator && field("rotator"), "Choose a rotation function."]][at] ?? [];
    if (lacking) lacking.setCustomValidity(words);
    const isValid = by < 0 || fields.every((input) => input.reportValidity());
    if (!isValid) return;
    clearWords();
    say("");
    show(at + by);
    one("h2", steps[at]).focus();
  }

  function clearWords() {
    for (const input of all(":is(input, textarea, select):invalid", form)) input.setCustomValidity("");
    one("#bytes-left").textContent = `${bytesLeft().toLocaleString("en")} bytes left`;
  }

  one("#next").addEventListener("click", () => (clearWords(), go(1)));
  one("#previous").addEventListener("click", () => go(-1));
  form.addEventListener("input", clearWords);
  form.addEventListener("keydown", (event) => {
    if (event.key !== "Enter" || !event.target.matches("input") || at === steps.length - 1) return;
    event.preventDefault();
    one("#next").click();
  });
  const nameCheck = () => `name-check?${new URLSearchParams({ name: field("name").value })}`;
  field("name").addEventListener("input", () => one("#name-check").replaceChildren());
  field("name").addEventListener("input", latest(nameCheck, (page) => one("#name-check").replaceChildren(...page.body.children)));
  clearWords();
  show(Number(form.dataset.step) ? 1 : 0);
}

if (one("#wizard")) wizard(one("#wizard"));

// Answers while one types.

if (one("#search")) {
  const address = () => `?${new URLSearchParams([...new FormData(one("#search"))].filter(([, value]) => value))}`;
  one("#search").addEventListener("input", latest(address, (page, asked) => {
    for (const part of ["#found", ".command"]) one(part).replaceWith(one(part, page));
    history.replaceState(null, "", asked);
    say(one("#count").textContent, true);
  }));
}

if (one("#schedule-check")) {
  const fields = all("[name=schedule], [name=window]");
  const address = () => `schedule-check?${new URLSearchParams(fields.map((input) => [input.name, input.value]))}`;
  const check = latest(address, (page) => one("#schedule-check").replaceChildren(...page.body.children));
  for (const input of [...fields, ...all("[name=rotates]")]) input.addEventListener("input", check);
  if (!one("#wizard")) check();
}

// A link that the person has opened needs no further click.
one("#link")?.requestSubmit(one("#link button"));

// Shortcuts. The browser keeps one thing: that they are switched off.

const hasShortcuts = () => localStorage.getItem("shortcuts") !== "off";
const SHORTCUTS = {
  "/": () => one("[role=search] input:not([type=hidden])")?.focus() ?? (one("[role=search]") || one(".side a")?.click()),
  n: () => one("#new")?.click(),
  e: () => one("#value [value=edit]")?.click(),
  "?": () => one(".side") && location.assign("/me"),
};

if (one("#shortcuts")) {
  one("#shortcuts").checked = hasShortcuts();
  one("#shortcuts").addEventListener("change", (event) => localStorage.setItem("shortcuts", event.target.checked ? "on" : "off"));
}

document.addEventListener("keydown", (event) => {
  if (event.key === "Escape") {
    hideValues();
    for (const menu of all(".menu")) menu.open = false;
  }
  const isTyped = event.target.matches("input, textarea, select") || event.ctrlKey || event.metaKey || event.altKey;
  if (isTyped || !Object.hasOwn(SHORTCUTS, event.key) || !hasShortcuts()) return;
  event.preventDefault();
  SHORTCUTS[event.key]();
});
