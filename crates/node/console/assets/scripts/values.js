// Shows and copies secret values. They are in the DOM only while they are displayed.
// biome-ignore-all lint/correctness/noUnusedVariables: other scripts use these declarations

const SHOWN_MS = 30_000;
const CLIPBOARD_MS = 60_000;

/** @type {HTMLElement | null} */
let maskedSection = null;
/** @type {Timer} */
let hideTimer;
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
  for (const box of /** @type {HTMLInputElement[]} */ (all("#reveal"))) box.checked = false;
}

// The values in a review are part of its form, so they are only masked.
document.addEventListener("change", (event) => {
  if (!targetOf(event).matches("#reveal:checked")) return;
  clearTimeout(hideTimer);
  hideTimer = setTimeout(hideValues, SHOWN_MS);
});

/** @param {URLSearchParams} body */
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

/** @type {Timer} */
let clipboardTimer;
/** @param {URLSearchParams} body */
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
  clipboardTimer = setTimeout(() => one("#clear-clipboard").toggleAttribute("hidden", true), CLIPBOARD_MS);
}

document.addEventListener("visibilitychange", () => document.hidden && hideValues());
window.addEventListener("pagehide", hideValues);

/**
 * Handles the buttons that reveal or copy a value. Returns false for other buttons.
 * @param {HTMLFormElement} form
 * @param {HTMLButtonElement | null} submitter
 */
function submitValueAction(form, submitter) {
  /** @type {Record<string, (body: URLSearchParams) => Promise<void>>} */
  const actions = { show: showValue, "reveal-comparison": showValue, copy: copyValue };
  if (!form.closest("#value") || !submitter || !Object.hasOwn(actions, submitter.value)) return false;
  const fields = /** @type {string[][]} */ ([...new FormData(form, submitter)]);
  actions[submitter.value](new URLSearchParams(fields)).catch((error) => announce(error.message));
  return true;
}

onClick({
  "#hide": hideValues,
  "#clear-clipboard": async (button) => {
    await navigator.clipboard.writeText("");
    button.hidden = true;
    announce("Clipboard cleared. The value may still be in your system's clipboard history.");
  },
});
