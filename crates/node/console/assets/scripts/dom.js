// Helpers for all scripts. The scripts are concatenated in the order of `assets.rs`, and share one global scope.
//
// Every page works without JavaScript. All actions are hard-coded, and the only URL read from an attribute is the action
// of a form that the user submits, so an escaping bug cannot trigger arbitrary requests.
// biome-ignore-all lint/correctness/noUnusedVariables: other scripts use these declarations

/** @typedef {ReturnType<typeof setTimeout> | undefined} Timer */

/**
 * Returns the first match. Its type omits null, because the templates guarantee most elements.
 * @template {Element} [T=HTMLElement]
 * @param {string} selector
 * @param {ParentNode} root
 */
const one = (selector, root = document) => /** @type {T} */ (root.querySelector(selector));
/**
 * @template {Element} [T=HTMLElement]
 * @param {string} selector
 * @param {ParentNode} root
 */
const all = (selector, root = document) => /** @type {T[]} */ ([...root.querySelectorAll(selector)]);
/** @type {(event: Event) => HTMLElement} */
const targetOf = (event) => /** @type {HTMLElement} */ (event.target);
/** @type {(html: string) => Document} */
const parsed = (html) => new DOMParser().parseFromString(html, "text/html");
/** @type {(name: string, properties: object) => HTMLElement} */
const createElement = (name, properties) => Object.assign(document.createElement(name), properties);

/** @type {(() => void)[]} */
const renderHooks = [];
/**
 * Runs `hook` now, and again whenever a form's response replaces `<main>` without a page load.
 * @param {() => void} hook
 */
function onRender(hook) {
  renderHooks.push(hook);
  hook();
}

/** @type {Timer} */
let announcementTimer;
/**
 * Shows a status message. A `quiet` message is announced only to screen readers.
 * @param {string} text
 */
function announce(text, quiet = false) {
  Object.assign(one("#status-message"), { textContent: text, className: quiet ? "unseen" : "" });
  clearTimeout(announcementTimer);
  announcementTimer = setTimeout(() => one("#status-message").replaceChildren(), 6000);
}

/** @type {Record<string, (element: HTMLElement) => unknown>} */
const clickHandlers = {};
/**
 * Handles clicks on the elements that match each selector, and announces the handlers' errors.
 * @param {typeof clickHandlers} handlers
 */
function onClick(handlers) {
  Object.assign(clickHandlers, handlers);
}

/** @type {Element | null | undefined} */
let clickedControl;
// The first click of a double click can change the page, and so put another control under the pointer.
document.addEventListener(
  "click",
  (event) => {
    const control = targetOf(event).closest("a, button, input, label, summary");
    if (event.detail <= 1 || control === clickedControl) {
      clickedControl = control;
      return;
    }
    event.preventDefault();
    event.stopImmediatePropagation();
  },
  { capture: true },
);

document.addEventListener("click", async (event) => {
  const [, act] = Object.entries(clickHandlers).find(([selector]) => targetOf(event).matches(selector)) ?? [];
  if (!act) return;
  event.preventDefault();
  try {
    await act(targetOf(event));
  } catch (error) {
    announce(/** @type {Error} */ (error).message);
  }
});
