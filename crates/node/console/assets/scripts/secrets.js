// The secrets list: live search results, and the selection.

if (document.querySelector("#search")) {
  const form = /** @type {HTMLFormElement} */ (document.querySelector("#search"));

  const address = () => {
    const query = new URLSearchParams();
    new FormData(form).forEach((value, name) => {
      if (value) query.append(name, String(value));
    });
    return `?${query}`;
  };

  /** @type {(page: Document, url: string) => void} */
  const showResults = (page, url) => {
    for (const part of ["#found", ".command"]) document.querySelector(part)?.replaceWith(page.querySelector(part) ?? "");
    history.replaceState(null, "", url);
    announce(document.querySelector("#count")?.textContent ?? "", true);
  };
  form.addEventListener("input", debouncedGet(address, showResults));

  onClick({
    "#all": () => {
      const checked = !one("[name=chosen]:checked");
      for (const box of /** @type {HTMLInputElement[]} */ (all("[name=chosen]"))) box.checked = checked;
    },
  });

  const countSelected = () => {
    const label = document.querySelector("#selected");
    if (label) label.textContent = `: ${document.querySelectorAll("[name=chosen]:checked").length}`;
  };
  // "Select all" fires no change event. A listener on the window runs after its handler on the document.
  for (const type of ["click", "pageshow"]) window.addEventListener(type, countSelected);
}
