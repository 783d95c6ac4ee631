// The fields in which secret values are entered.

/**
 * @param {HTMLElement} button
 * @param {boolean} masked
 */
function mask(button, masked) {
  one("textarea", /** @type {HTMLElement} */ (button.parentElement)).classList.toggle("masked", masked);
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

/** @type {(element: Element) => HTMLElement} */
const entryOf = (element) => /** @type {HTMLElement} */ (element.closest(".entry"));
/** @param {Element} element */
const notifyInput = (element) => element.dispatchEvent(new Event("input", { bubbles: true }));

/** @param {string} character */
function characterName(character) {
  const code = Number(character.codePointAt(0)).toString(16).toUpperCase().padStart(4, "0");
  return { " ": "a space", "\t": "a tab", "\n": "a line break" }[character] ?? `the invisible character U+${code}`;
}

/**
 * Describes the characters in a field that the user cannot see, whether or not it is masked.
 * @param {{ value: string, rows?: number }} field
 */
function invisibleCharacters({ value, rows = 1 }) {
  const inner = value.trim();
  const hidden = inner.match(rows > 1 ? /[^\P{C}\n\t]|[^\P{Z} ]/u : /\p{C}|[^\P{Z} ]/u)?.[0];
  return [
    /^\s/.test(value) && `Starts with ${characterName(value[0])}.`,
    hidden && `Contains ${characterName(hidden)}.`,
    inner && /\s$/.test(value) && `Ends with ${characterName(value.slice(-1))}.`,
  ].flatMap((finding) => finding || []);
}

/** Fields whose pasted CRLF line endings the browser has converted. */
const convertedFields = new WeakSet();

/** @param {HTMLTextAreaElement} field */
function showWhitespace(field) {
  const entry = entryOf(field);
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

/** @type {(event: Event) => HTMLTextAreaElement} */
const textAreaOf = (event) => /** @type {HTMLTextAreaElement} */ (event.target);

onRender(() => /** @type {HTMLTextAreaElement[]} */ (all("[data-value]")).forEach(showWhitespace));
document.addEventListener("input", (event) => targetOf(event).matches("[data-value]") && showWhitespace(textAreaOf(event)));

/**
 * Replaces the value of the field that `button` belongs to.
 * @param {HTMLElement} button
 * @param {(value: string) => string} change
 */
function changeValue(button, change) {
  /** @type {HTMLTextAreaElement} */
  const field = one("textarea", entryOf(button));
  field.value = change(field.value);
  notifyInput(field);
  return field;
}

/**
 * Makes a row's key the accessible name of its value field.
 * @param {HTMLElement} row
 */
function nameValueField(row) {
  /** @type {HTMLInputElement} */
  const key = one("[name=key]", row);
  one("[name=value]", row).setAttribute("aria-label", key.value.trim() || "Value");
}

document.addEventListener("input", (event) => targetOf(event).matches("#rows [name=key]") && nameValueField(entryOf(targetOf(event))));

function addRow(key = "", value = "") {
  const row = /** @type {HTMLElement} */ (one("#rows > .entry").cloneNode(true));
  for (const input of row.querySelectorAll("input")) input.value = input.name === "key" ? key : "";
  nameValueField(row);
  mask(one(".unmask", row), true);
  all("#rows > .entry").at(-1)?.after(row);
  changeValue(row, () => value);
  return row;
}

/**
 * Converts a pasted .env file into rows. The server parses it, so the result matches the command line's.
 * @param {string} text
 * @param {HTMLElement} row
 */
async function pasteVariables(text, row) {
  const response = await sendRequest("paste", { method: "POST", body: new URLSearchParams({ text }) });
  if (response.status === 422) throw new Error(await response.text());
  if (!response.ok) throw await responseError(response);
  const pairs = await response.json();
  for (const [key, value] of pairs) addRow(key, value);
  /** @type {HTMLInputElement[]} */
  const fields = all("[name=key], [name=value]", row);
  if (fields.every((field) => !field.value)) row.remove();
  one("#add-row").focus();
  announce(`Rows added: ${pairs.length}.`);
}

document.addEventListener("paste", (event) => {
  const [field, text] = [targetOf(event), event.clipboardData?.getData("text") ?? ""];
  if (event.defaultPrevented) return;
  // Anything else is an ordinary key. Other text must not end up in that field, which is not masked.
  if (field.matches("#rows [name=key]") && /[=\n]/.test(text.trim())) {
    event.preventDefault();
    pasteVariables(text, entryOf(field)).catch((error) => announce(error.message));
  } else if (field.matches("[data-value]") && /\r(?!\n)|\0|\p{Surrogate}/u.test(text)) {
    event.preventDefault();
    announce("Nothing was pasted: a text field cannot preserve a lone carriage return, a NUL or an incomplete character.");
  } else if (field.matches("[data-value]") && text.includes("\r\n")) {
    convertedFields.add(field);
  }
});

// In a one-line field, Enter presses the form's `data-enter` button, and Shift+Enter adds a line break.
document.addEventListener("keydown", (event) => {
  const field = textAreaOf(event);
  if (event.key !== "Enter" || event.shiftKey || event.isComposing || !field.matches("[data-value][rows='1']")) return;
  event.preventDefault();
  one("[data-enter]:not([hidden])", /** @type {HTMLFormElement} */ (field.form))?.click();
});

onClick({
  ".unmask": (button) => mask(button, button.textContent === "Hide"),
  ".generate": (button) => {
    changeValue(button, password);
    announce("Generated a 32-character password.");
  },
  ".trim": (button) => changeValue(button, (value) => value.trim()).focus(),
  ".remove": (button) => {
    if (all("#rows > .entry").length === 1) addRow();
    button.parentElement?.remove();
    notifyInput(one("#rows"));
    one("#add-row").focus();
  },
  "#add-row": () => one("input", addRow()).focus(),
});
