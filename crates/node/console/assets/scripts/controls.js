// Controls that many pages have: the menus, the skip link and the copy buttons.

onClick({
  // Following the link would add a history entry without a view, which would replace an open form.
  ".skip": () => one("main").focus(),
  ".copy": (button) => navigator.clipboard.writeText(button.previousElementSibling?.textContent ?? "").then(() => announce("Copied.")),
});

/** @type {() => HTMLDetailsElement[]} */
const openMenus = () => all(".menu[open]");

document.addEventListener("click", (event) => {
  for (const menu of openMenus()) menu.open = menu.contains(targetOf(event));
});

// Submit a sign-in link automatically if the user opened it directly.
/** @type {HTMLFormElement} */ (one("#link"))?.requestSubmit(one("#link button"));
