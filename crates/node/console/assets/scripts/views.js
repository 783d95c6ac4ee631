// Protects unsaved input. It stays in the page, never in browser storage, until the server has accepted it.
// biome-ignore-all lint/correctness/noUnusedVariables: other scripts use these declarations

/** The `<main>` elements of this document, one for each history entry that a form's response has added. */
const views = [one("main")];
const titles = [document.title];
let viewIndex = 0;
// A reload discards the other views, and keeps the state of its history entry. Replacing the entry of a form's response
// also turns it into a GET, so that neither a reload nor Back submits the form again.
if (history.state?.view || views[0]?.hasAttribute("data-posted")) history.replaceState(null, "");
const editedForms = new WeakSet();
let isLeaving = false;

/** @param {HTMLFormElement} form */
function isUnsaved(form) {
  if (form.hasAttribute("data-unsaved")) return true;
  if (form.hasAttribute("data-fetch")) return editedForms.has(form);
  /** @type {(HTMLInputElement | HTMLTextAreaElement)[]} */
  const fields = all("textarea, input:not([type=hidden], [type=checkbox], [type=radio], [name=confirm], [name=code])", form);
  return editedForms.has(form) && fields.some((field) => field.value !== field.defaultValue);
}

/** @type {(view: HTMLElement) => HTMLFormElement[]} */
const postForms = (view) => all("form[method=post]", view);
/** @param {HTMLElement} view */
const unsavedForms = (view) => (view.matches(".alone") ? [] : postForms(view).filter(isUnsaved));
const hasUnsavedInput = (lastView = viewIndex) => views.slice(0, lastView + 1).some((view) => unsavedForms(view).length > 0);

/**
 * Loads a page without the warning about unsaved input.
 * @param {string} address
 */
function navigate(address) {
  const target = new URL(address, location.href);
  isLeaving = true;
  if (target.pathname + target.search !== location.pathname + location.search) return location.assign(target);
  history.replaceState(null, "", target);
  location.reload();
}

/** @param {number} index */
function showView(index) {
  hideValues();
  viewIndex = index;
  document.title = titles[index];
  one("main").replaceWith(views[index]);
  scrollTo(0, 0);
  (one("[autofocus]", views[index]) ?? views[index]).focus();
}

/**
 * Displays the response to `form`. Anything but the same form gets its own history entry, so that Back returns.
 * @param {Document} page
 * @param {HTMLFormElement} form
 */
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

document.addEventListener("input", (event) => {
  const form = targetOf(event).closest("form");
  if (form) editedForms.add(form);
});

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
  if (viewIndex === 0 || !targetOf(event).matches(".confirmation .cancel, #value-review .back")) return;
  event.preventDefault();
  history.back();
});

// A page restored from the back/forward cache would show input that has since been saved.
window.addEventListener("pageshow", (event) => event.persisted && isLeaving && location.reload());
