// Progressive enhancement for the console. Every page works without JavaScript.
//
// All actions are hard-coded and no URL is read from an attribute, so an escaping bug cannot trigger arbitrary
// requests.
"use strict";

const SHOWN_MS = 30_000;
const CLIPBOARD_MS = 60_000;
const VALUE_BYTES = 65_536;
const one = (selector, root = document) => root.querySelector(selector);
const all = (selector, root = document) => [...root.querySelectorAll(selector)];
const parsed = (html) => new DOMParser().parseFromString(html, "text/html");

let saying;
/** Shows a status message. A `quiet` message is announced only to screen readers. */
function say(text, quiet = false) {
  Object.assign(one("#said"), { textContent: text, className: quiet ? "unseen" : "" });
  clearTimeout(saying);
  saying = setTimeout(() => (one("#said").textContent = ""), 6000);
}

/** Sends a request to the console. If the session has expired, reloads the page, which redirects to sign-in. */
async function ask(address, options = {}) {
  const response = await fetch(address, { redirect: "manual", ...options });
  if (response.type === "opaqueredirect") {
    location.assign(location.href);
    throw new Error("Your session has expired. Sign in again.");
  }
  return response;
}

/** Builds an `Error` from the message in an error response. */
async function refusal(response) {
  const page = parsed(await response.text());
  return new Error((one("[role=alert], .empty p, .alone .card p", page) ?? page.body).textContent);
}

/** Returns a debounced function that sends a GET request. Each call aborts the request in flight. */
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

// Secret values. They are in the DOM only while they are displayed.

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
  // Values were hidden (by a tab switch, for example) while the request was in flight.
  if (before !== hidings) return;
  const hasValues = one("#hide", shown);
  veiled = hasValues ? (veiled ?? one("#value")) : null;
  one("#value").replaceWith(shown);
  one("#hide, button", shown).focus();
  clearTimeout(hiding);
  if (hasValues) hiding = setTimeout(hideValues, SHOWN_MS);
  say(hasValues ? "Value shown for 30 seconds." : "Keys listed.", true);
}

let clearing;
async function copyValue(body) {
  const text = ask(location.href, { method: "POST", body }).then(async (response) => {
    if (!response.ok) throw await refusal(response);
    return new Blob([await response.text()], { type: "text/plain" });
  });
  // Browsers allow clipboard writes only during the click, so pass a promise instead of awaiting the response.
  await Promise.all([text, navigator.clipboard.write([new ClipboardItem({ "text/plain": text })])]);
  say("Value copied to the clipboard.");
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
  // Rejection sampling: discard 6-bit values outside the alphabet to avoid bias.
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
    // Prevent a double-click from submitting the form twice.
    if (Date.now() - sent < 1000) event.preventDefault();
    else sent = Date.now();
  }
});

const CLICKS = {
  "#hide": hideValues,
  "#clear-clipboard": async (button) => {
    await navigator.clipboard.writeText("");
    button.hidden = true;
    say("Clipboard cleared. The value may still be in your system's clipboard history.");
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

// Submit a sign-in link automatically if the user opened it directly.
one("#link")?.requestSubmit(one("#link button"));

// Keyboard shortcuts. The on/off preference is the only data kept in local storage.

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
