// Keyboard shortcuts. The on/off preference is the only data kept in local storage.

const hasShortcuts = () => localStorage.getItem("shortcuts") !== "off";
/** @type {Record<string, () => void>} */
const SHORTCUTS = {
  "/": () => {
    const search = one("[role=search] input:not([type=hidden])");
    if (search) search.focus();
    else one("#navigation a[href$='/secrets']")?.click();
  },
  n: () => one("#new")?.click(),
  e: () => one("#value [value=edit]")?.click(),
  "?": () => one("#navigation") && location.assign("/me"),
};

/** @type {HTMLInputElement} */
const shortcutsSwitch = one("#shortcuts");
if (shortcutsSwitch) {
  shortcutsSwitch.checked = hasShortcuts();
  shortcutsSwitch.addEventListener("change", () => localStorage.setItem("shortcuts", shortcutsSwitch.checked ? "on" : "off"));
}

document.addEventListener("keydown", (event) => {
  if (event.key === "Escape") {
    hideValues();
    for (const menu of openMenus()) menu.open = false;
  }
  const isTyped = targetOf(event).matches("input, textarea, select") || event.ctrlKey || event.metaKey || event.altKey;
  // Most shortcuts leave the page.
  if (isTyped || !Object.hasOwn(SHORTCUTS, event.key) || !hasShortcuts() || hasUnsavedInput()) return;
  event.preventDefault();
  SHORTCUTS[event.key]();
});
