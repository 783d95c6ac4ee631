// Progressive enhancement for the console. Every page works without JavaScript.
//
// All actions are hard-coded, and the only URL read from an attribute is the action of a form that the user submits,
// so an escaping bug cannot trigger arbitrary requests.
"use strict";

const SHOWN_MS = 30_000;
const CLIPBOARD_MS = 60_000;
const VALUE_BYTES = 65_536;
const one = (selector, root = document) => root.querySelector(selector);
const all = (selector, root = document) => [...root.querySelectorAll(selector)];
const parsed = (html) => new DOMParser().parseFromString(html, "text/html");
const createElement = (name, properties) => Object.assign(document.createElement(name), properties);

const renderHooks = [];
/** Runs `hook` now, and again whenever a form's response replaces `<main>` without a page load. */
function onRender(hook) {
  renderHooks.push(hook);
  hook();
}

let announcementTimer;
/** Shows a status message. A `quiet` message is announced only to screen readers. */
function announce(text, quiet = false) {
  Object.assign(one("#status-message"), { textContent: text, className: quiet ? "unseen" : "" });
  clearTimeout(announcementTimer);
  announcementTimer = setTimeout(() => (one("#status-message").textContent = ""), 6000);
}

class SessionExpired extends Error {}

/** Returns the target of a redirect, which the server reports in a header because a script cannot read `Location`. */
const redirectTarget = (response) => response.headers.get("conclave-location");

/** Sends a request to the console. If the session has expired, goes to the sign-in page unless that would lose input. */
async function sendRequest(address, options = {}) {
  const response = await fetch(address, { redirect: "manual", headers: { "conclave-fetch": "1" }, ...options });
  const isRedirectedToSignIn = response.type === "opaqueredirect" || /^\/sign-in($|\?)/.test(redirectTarget(response));
  if (response.status !== 401 && !isRedirectedToSignIn) return response;
  if (!hasUnsavedInput()) navigate(location.href);
  throw new SessionExpired("Your session has expired or was revoked. Sign in again.");
}

/** Builds an `Error` from the message in an error response. */
async function responseError(response) {
  return new Error(errorMessage(parsed(await response.text())));
}

const errorMessage = (page) => (one("[role=alert], .empty p, .alone .card p", page) ?? page.body).textContent.trim();

/** Returns a debounced function that sends a GET request. Each call aborts the request in flight. */
function debouncedGet(address, use) {
  let timer, running;
  return () => {
    clearTimeout(timer);
    running?.abort();
    timer = setTimeout(async () => {
      running = new AbortController();
      try {
        const url = address();
        const response = await sendRequest(url, { signal: running.signal });
        if (!response.ok) throw await responseError(response);
        use(parsed(await response.text()), url);
      } catch (error) {
        if (error.name !== "AbortError") announce(error.message);
      }
    }, 80);
  };
}

// Secret values. They are in the DOM only while they are displayed.

let maskedSection, hideTimer;
let hideCount = 0;

function hideValues() {
  hideCount += 1;
  clearTimeout(hideTimer);
  if (maskedSection) {
    const hadFocus = one("#value").contains(document.activeElement);
    one("#value").replaceWith(maskedSection);
    if (hadFocus) one("button", maskedSection).focus();
  }
  maskedSection = null;
  for (const button of all(".unmask")) mask(button, true);
}

async function showValue(body) {
  const before = hideCount;
  const response = await sendRequest(location.href, { method: "POST", body });
  if (!response.ok) throw await responseError(response);
  const shown = one("#value", parsed(await response.text()));
  // Values were hidden (by a tab switch, for example) while the request was in flight.
  if (before !== hideCount) return;
  maskedSection ??= one("#value");
  one("#value").replaceWith(shown);
  one("#hide", shown).focus();
  clearTimeout(hideTimer);
  hideTimer = setTimeout(hideValues, SHOWN_MS);
  announce("Value shown for 30 seconds.", true);
}

let clipboardTimer;
async function copyValue(body) {
  const text = sendRequest(location.href, { method: "POST", body }).then(async (response) => {
    if (!response.ok) throw await responseError(response);
    return new Blob([await response.arrayBuffer()], { type: "text/plain" });
  });
  // Browsers allow clipboard writes only during the click, so pass a promise instead of awaiting the response.
  await Promise.all([text, navigator.clipboard.write([new ClipboardItem({ "text/plain": text })])]);
  announce("Value copied to the clipboard.");
  one("#clear-clipboard").hidden = false;
  clearTimeout(clipboardTimer);
  clipboardTimer = setTimeout(() => (one("#clear-clipboard").hidden = true), CLIPBOARD_MS);
}

document.addEventListener("visibilitychange", () => document.hidden && hideValues());
window.addEventListener("pagehide", hideValues);

/** Handles the buttons that reveal or copy a value. Returns false for other buttons. */
function submitValueAction(form, submitter) {
  const actions = { show: showValue, "reveal-comparison": showValue, copy: copyValue };
  if (!form.closest("#value") || !Object.hasOwn(actions, submitter?.value)) return false;
  actions[submitter.value](new URLSearchParams(new FormData(form, submitter))).catch((error) => announce(error.message));
  return true;
}

// Form protection. Input stays in the page, never in browser storage, until the server has accepted it.

/** The `<main>` elements of this document, one for each history entry that a form's response has added. */
const views = [one("main")];
const titles = [document.title];
let viewIndex = 0;
// A reload discards the other views, and keeps the state of its history entry.
if (history.state?.view) history.replaceState(null, "");
const editedForms = new WeakSet();
let isLeaving = false;

function isUnsaved(form) {
  if (form.hasAttribute("data-unsaved")) return true;
  if (form.hasAttribute("data-fetch")) return editedForms.has(form);
  const fields = all("textarea, input:not([type=hidden], [type=checkbox], [type=radio], [name=confirm], [name=code])", form);
  return editedForms.has(form) && fields.some((field) => field.value !== field.defaultValue);
}

const unsavedForms = (view) => (view.matches(".alone") ? [] : all("form[method=post]", view).filter(isUnsaved));
const hasUnsavedInput = (lastView = viewIndex) => views.slice(0, lastView + 1).some((view) => unsavedForms(view).length > 0);

/** Loads a page without the warning about unsaved input. */
function navigate(address) {
  const target = new URL(address, location.href);
  isLeaving = true;
  if (target.pathname + target.search !== location.pathname + location.search) return location.assign(target);
  history.replaceState(null, "", target);
  location.reload();
}

function showView(index) {
  hideValues();
  viewIndex = index;
  document.title = titles[index];
  one("main").replaceWith(views[index]);
  scrollTo(0, 0);
  (one("[autofocus]", views[index]) ?? views[index]).focus();
}

/** Displays the response to `form`. Anything but the same form gets its own history entry, so that Back returns. */
function render(page, form) {
  const id = form.getAttribute("id");
  const isSameForm = id ? page.getElementById(id) : one("[role=alert]", page);
  const index = isSameForm ? viewIndex : viewIndex + 1;
  if (!isSameForm) history.pushState({ view: index }, "");
  views.splice(index, Infinity, document.adoptNode(one("main", page)));
  titles[index] = page.title;
  // The parser ran with scripting disabled, so it turned the content of these elements into fields.
  for (const fallback of all("noscript", views[index])) fallback.remove();
  showView(index);
  for (const hook of renderHooks) hook();
}

function showFormError(form, ...content) {
  for (const stale of all(".form-error, main > [role=alert], main > .note.good")) stale.remove();
  const note = createElement("div", { className: "note bad form-error", tabIndex: -1 });
  note.setAttribute("role", "alert");
  note.append(...content);
  form.prepend(note);
  note.focus();
}

/** Reports a submission that got no usable response. If it `wasSent`, the server may have processed it. */
function showInterruption(form, error, wasSent) {
  if (error instanceof SessionExpired) {
    const link = createElement("a", { href: "/sign-in", target: "_blank", textContent: "Sign in again in a new tab" });
    return showFormError(form, "Your session has expired or was revoked. Nothing was saved. ", link, ", then submit this form again.");
  }
  const reason = error instanceof TypeError ? "The console did not respond." : error.message;
  const outcome = wasSent ? "The change was not confirmed." : "Nothing was saved.";
  showFormError(form, `${reason} ${outcome} Your input is still here, so you can submit it again.`);
}

/** Encodes a form as the browser would, including its CRLF line endings. */
function formBody(form, submitter) {
  const data = new FormData(form, submitter);
  if (form.getAttribute("enctype") === "multipart/form-data") return data;
  return new URLSearchParams([...data].map(([name, value]) => [name, value.replace(/\r\n?|\n/g, "\r\n")]));
}

/** Submits a form that has `data-fetch`. Whatever goes wrong, the form stays as it is. */
async function submitWithFetch(form, submitter) {
  const address = submitter?.getAttribute("formaction") ?? form.getAttribute("action") ?? location.href;
  const response = await sendRequest(address, { method: "POST", body: formBody(form, submitter) });
  if (redirectTarget(response)) return navigate(redirectTarget(response));
  if (response.status >= 500) throw await responseError(response);
  const page = parsed(await response.text());
  // A conflict page shows the concurrent change next to the user's input.
  const isConflict = response.status === 409 && one("main form", page);
  if ((response.ok || isConflict) && one("main", page)) return render(page, form);
  const alert = one("main [role=alert]", page);
  for (const link of alert ? all("a", alert) : []) link.target = "_blank";
  showFormError(form, ...(alert?.childNodes ?? [errorMessage(page)]));
  form.dispatchEvent(new CustomEvent("rejected", { bubbles: true, detail: { page } }));
}

let checkedForm;
/** Submits any other form that holds input, once the node has confirmed that the session is still valid. */
async function submitAfterCheck(form, submitter) {
  const response = await sendRequest("/", { method: "HEAD" });
  if (response.status >= 500) throw new Error("The node is sealed or unavailable.");
  checkedForm = form;
  form.requestSubmit(submitter);
  checkedForm = null;
}

let lastSubmission = { form: null, time: 0 };
const isSubmitting = (form) => lastSubmission.form === form && Date.now() - lastSubmission.time < 1000;

document.addEventListener("submit", async (event) => {
  const { target: form, submitter } = event;
  if (event.defaultPrevented || form.getAttribute("method") !== "post") return;
  if (submitValueAction(form, submitter)) return event.preventDefault();
  const usesFetch = form.hasAttribute("data-fetch") || submitter?.hasAttribute("data-fetch");
  // Prevent a double-click from submitting the form twice.
  if (isSubmitting(form) && submitter === lastSubmission.submitter) return event.preventDefault();
  const carriesInput = unsavedForms(views[viewIndex]).includes(form) || (viewIndex > 0 && form.closest("main"));
  if (form === checkedForm || (!usesFetch && !carriesInput)) {
    lastSubmission = { form, submitter, time: Date.now() };
    return;
  }
  event.preventDefault();
  if (form.hasAttribute("aria-busy") || (usesFetch && isLeaving)) return;
  // Encoding would silently replace half of a surrogate pair with U+FFFD.
  if (all("input, textarea", form).some((field) => /\p{Surrogate}/u.test(field.value))) {
    return showFormError(form, "A field contains an incomplete Unicode character, which cannot be stored. Remove it.");
  }
  const oversized = all("input[type=file]", form).find((field) => field.files[0]?.size > VALUE_BYTES);
  if (oversized) return showFormError(form, `The file is ${oversized.files[0].size} bytes long, but the limit is ${VALUE_BYTES}.`);
  // The response replaces the whole page, and the browser warns only about the navigations that it starts itself.
  const losesInput = usesFetch && unsavedForms(views[viewIndex]).some((other) => other !== form);
  if (losesInput && !confirm("Discard your unsaved changes in the other form on this page?")) return;
  form.setAttribute("aria-busy", "true");
  try {
    await (usesFetch ? submitWithFetch : submitAfterCheck)(form, submitter);
  } catch (error) {
    showInterruption(form, error, usesFetch);
  } finally {
    form.removeAttribute("aria-busy");
  }
});

document.addEventListener("input", (event) => event.target.closest("form") && editedForms.add(event.target.closest("form")));

window.addEventListener("beforeunload", (event) => {
  // Submitting a later step, such as a confirmation, completes the forms that led to it.
  const isCompleting = viewIndex > 0 && all("form", views[viewIndex]).some(isSubmitting);
  const unsaved = views.slice(isCompleting ? viewIndex : 0, viewIndex + 1).flatMap(unsavedForms);
  if (!isLeaving && unsaved.some((form) => !isSubmitting(form))) event.preventDefault();
});

window.addEventListener("popstate", (event) => {
  const index = event.state?.view ?? 0;
  if (index === viewIndex || !views[index]) return;
  const losesInput = hasUnsavedInput() && !hasUnsavedInput(index);
  if (losesInput && !confirm("Leave this form? Your changes have not been saved.")) history.go(viewIndex - index);
  else showView(index);
});

// Cancelling a confirmation returns to the form that led to it, which still holds its input.
document.addEventListener("click", (event) => {
  if (viewIndex === 0 || !event.target.matches(".confirmation .cancel")) return;
  event.preventDefault();
  history.back();
});

// A page restored from the back/forward cache would show input that has since been saved.
window.addEventListener("pageshow", (event) => event.persisted && isLeaving && location.reload());

// Fields for secret values.

function mask(button, masked) {
  one("textarea", button.parentElement).classList.toggle("masked", masked);
  button.textContent = masked ? "Show" : "Hide";
}

/** Returns 32 random letters and digits. */
function password() {
  const letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";
  let generated = "";
  // Rejection sampling: discard 6-bit values outside the alphabet to avoid bias.
  while (generated.length < 32) generated += letters[crypto.getRandomValues(new Uint8Array(1))[0] & 63] ?? "";
  return generated;
}

const notifyInput = (element) => element.dispatchEvent(new Event("input", { bubbles: true }));

function characterName(character) {
  const code = character.codePointAt(0).toString(16).toUpperCase().padStart(4, "0");
  return { " ": "a space", "\t": "a tab", "\n": "a line break" }[character] ?? `the invisible character U+${code}`;
}

/** Describes the characters in a field that the user cannot see, whether or not it is masked. */
function invisibleCharacters({ value, rows }) {
  const inner = value.trim();
  const hidden = inner.match(rows > 1 ? /[^\P{C}\n\t]|[^\P{Z} ]/u : /\p{C}|[^\P{Z} ]/u)?.[0];
  return [
    /^\s/.test(value) && `Starts with ${characterName(value[0])}.`,
    hidden && `Contains ${characterName(hidden)}.`,
    inner && /\s$/.test(value) && `Ends with ${characterName(value.at(-1))}.`,
  ].filter(Boolean);
}

/** Fields whose pasted CRLF line endings the browser has converted. */
const convertedFields = new WeakSet();

function showWhitespace(field) {
  const entry = field.closest(".entry");
  const note = one(".whitespace", entry) ?? entry.appendChild(createElement("p", { className: "whitespace", ariaLive: "polite" }));
  if (!field.value.includes("\n")) convertedFields.delete(field);
  const findings = invisibleCharacters(field);
  if (convertedFields.has(field)) findings.push("Pasted CRLF line endings were converted to LF.");
  const text = findings.join(" ");
  if ((note.firstChild?.textContent ?? "") !== text) note.replaceChildren(...(text ? [text] : []));
  if (field.value !== field.value.trim() && !one(".trim", note)) {
    note.append(createElement("button", { type: "button", className: "small trim", textContent: "Trim" }));
  }
}

onRender(() => all("[data-value]").forEach(showWhitespace));
document.addEventListener("input", (event) => event.target.matches("[data-value]") && showWhitespace(event.target));

/** Replaces the value of the field that `button` belongs to. */
function changeValue(button, change) {
  const field = one("textarea", button.closest(".entry"));
  field.value = change(field.value);
  notifyInput(field);
  return field;
}

function addRow(key = "", value = "") {
  const row = one("#rows > .entry").cloneNode(true);
  for (const input of all("input", row)) input.value = input.name === "key" ? key : "";
  mask(one(".unmask", row), true);
  all("#rows > .entry").at(-1).after(row);
  changeValue(row, () => value);
  return row;
}

/** Converts a pasted .env file into rows. The server parses it, so the result matches the command line's. */
async function pasteVariables(text, row) {
  const response = await sendRequest("paste", { method: "POST", body: new URLSearchParams({ text }) });
  if (response.status === 422) throw new Error(await response.text());
  if (!response.ok) throw await responseError(response);
  const pairs = await response.json();
  for (const [key, value] of pairs) addRow(key, value);
  if (all("[name=key], [name=value]", row).every((field) => !field.value)) row.remove();
  one("#add-row").focus();
  announce(`Rows added: ${pairs.length}.`);
}

document.addEventListener("paste", (event) => {
  const [field, text] = [event.target, event.clipboardData.getData("text")];
  if (event.defaultPrevented) return;
  // Anything else is an ordinary key. Other text must not end up in that field, which is not masked.
  if (field.matches("#rows [name=key]") && /[=\n]/.test(text.trim())) {
    event.preventDefault();
    pasteVariables(text, field.closest(".entry")).catch((error) => announce(error.message));
  } else if (field.matches("[data-value]") && /\r(?!\n)|\0|\p{Surrogate}/u.test(text)) {
    event.preventDefault();
    announce("Nothing was pasted: a text field cannot preserve a lone carriage return, a NUL or an incomplete character.");
  } else if (field.matches("[data-value]") && text.includes("\r\n")) {
    convertedFields.add(field);
  }
});

// In a one-line field, Enter presses the form's `data-enter` button, and Shift+Enter adds a line break.
document.addEventListener("keydown", (event) => {
  const field = event.target;
  if (event.key !== "Enter" || event.shiftKey || event.isComposing || !field.matches("[data-value][rows='1']")) return;
  event.preventDefault();
  one("[data-enter]:not([hidden])", field.form)?.click();
});

const CLICKS = {
  // Following the link would add a history entry without a view, which would replace an open form.
  ".skip": () => one("main").focus(),
  "#hide": hideValues,
  "#clear-clipboard": async (button) => {
    await navigator.clipboard.writeText("");
    button.hidden = true;
    announce("Clipboard cleared. The value may still be in your system's clipboard history.");
  },
  ".copy": (button) => navigator.clipboard.writeText(button.previousElementSibling.textContent).then(() => announce("Copied.")),
  ".unmask": (button) => mask(button, button.textContent === "Hide"),
  ".generate": (button) => {
    changeValue(button, password);
    announce("Generated a 32-character password.");
  },
  ".trim": (button) => changeValue(button, (value) => value.trim()).focus(),
  ".remove": (button) => {
    if (all("#rows > .entry").length === 1) addRow();
    button.parentElement.remove();
    notifyInput(one("#rows"));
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
    announce(error.message);
  }
});

// Submit a sign-in link automatically if the user opened it directly.
one("#link")?.requestSubmit(one("#link button"));

// Keyboard shortcuts. The on/off preference is the only data kept in local storage.

const hasShortcuts = () => localStorage.getItem("shortcuts") !== "off";
const SHORTCUTS = {
  "/": () => {
    const search = one("[role=search] input:not([type=hidden])");
    if (search) search.focus();
    else one(".side a[href$='/secrets']")?.click();
  },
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
  // Most shortcuts leave the page.
  if (isTyped || !Object.hasOwn(SHORTCUTS, event.key) || !hasShortcuts() || hasUnsavedInput()) return;
  event.preventDefault();
  SHORTCUTS[event.key]();
});
