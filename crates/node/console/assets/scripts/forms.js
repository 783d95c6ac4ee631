// Submits forms so that a failure leaves their input in place.

const VALUE_BYTES = 65_536;

/**
 * @param {HTMLFormElement} form
 * @param {(Node | string)[]} content
 */
function showFormError(form, ...content) {
  for (const stale of all(".form-error, main > [role=alert], main > .note.good")) stale.remove();
  const note = createElement("div", { className: "note bad form-error", tabIndex: -1 });
  note.setAttribute("role", "alert");
  note.append(...content);
  form.prepend(note);
  note.focus();
}

/**
 * Reports a submission that got no usable response. If it `wasSent`, the server may have processed it.
 * @param {HTMLFormElement} form
 * @param {Error} error
 * @param {boolean | undefined} wasSent
 */
function showInterruption(form, error, wasSent) {
  if (error instanceof SessionExpired) {
    const link = createElement("a", { href: "/sign-in", target: "_blank", textContent: "Sign in again in a new tab" });
    return showFormError(form, "Your session has expired or was revoked. Nothing was saved. ", link, ", then submit this form again.");
  }
  const reason = error instanceof TypeError ? "The console did not respond." : error.message;
  const outcome = wasSent ? "The change was not confirmed." : "Nothing was saved.";
  showFormError(form, `${reason} ${outcome} Your input is still here, so you can submit it again.`);
}

/**
 * Encodes a form as the browser would, including its CRLF line endings.
 * @param {HTMLFormElement} form
 * @param {HTMLButtonElement | null} submitter
 */
function formBody(form, submitter) {
  const data = new FormData(form, submitter);
  if (form.getAttribute("enctype") === "multipart/form-data") return data;
  return new URLSearchParams([...data].map(([name, value]) => [name, /** @type {string} */ (value).replace(/\r\n?|\n/g, "\r\n")]));
}

/**
 * Submits a form that has `data-fetch`. Whatever goes wrong, the form stays as it is.
 * @param {HTMLFormElement} form
 * @param {HTMLButtonElement | null} submitter
 */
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
  for (const link of alert ? all("a", alert) : []) link.setAttribute("target", "_blank");
  showFormError(form, ...(alert?.childNodes ?? [errorMessage(page)]));
  form.dispatchEvent(new CustomEvent("rejected", { bubbles: true, detail: { page } }));
}

/** @type {HTMLFormElement | null | undefined} */
let checkedForm;
/**
 * Submits any other form that holds input, once the node has confirmed that the session is still valid.
 * @param {HTMLFormElement} form
 * @param {HTMLButtonElement | null} submitter
 */
async function submitAfterCheck(form, submitter) {
  const response = await sendRequest("/", { method: "HEAD" });
  if (response.status >= 500) throw new Error("The node is sealed or unavailable.");
  checkedForm = form;
  form.requestSubmit(submitter);
  checkedForm = null;
}

/** @type {{ form: Element | null, submitter?: Element | null, time: number }} */
let lastSubmission = { form: null, time: 0 };
/** @param {Element} form */
const isSubmitting = (form) => lastSubmission.form === form && Date.now() - lastSubmission.time < 1000;

document.addEventListener("submit", async (event) => {
  const form = /** @type {HTMLFormElement} */ (event.target);
  const submitter = /** @type {HTMLButtonElement | null} */ (event.submitter);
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
  /** @type {HTMLInputElement[]} */
  const fields = all("input, textarea", form);
  // Encoding would silently replace half of a surrogate pair with U+FFFD.
  if (fields.some((field) => /\p{Surrogate}/u.test(field.value))) {
    return showFormError(form, "A field contains an incomplete Unicode character, which cannot be stored. Remove it.");
  }
  const oversized = fields.map((field) => field.files?.[0]).find((file) => file && file.size > VALUE_BYTES);
  if (oversized) return showFormError(form, `The file is ${oversized.size} bytes long, but the limit is ${VALUE_BYTES}.`);
  // The response replaces the whole page, and the browser warns only about the navigations that it starts itself.
  const losesInput = usesFetch && unsavedForms(views[viewIndex]).some((other) => other !== form);
  if (losesInput && !confirm("Discard your unsaved changes in the other form on this page?")) return;
  form.setAttribute("aria-busy", "true");
  try {
    await (usesFetch ? submitWithFetch : submitAfterCheck)(form, submitter);
  } catch (error) {
    showInterruption(form, /** @type {Error} */ (error), usesFetch);
  } finally {
    form.removeAttribute("aria-busy");
  }
});
