// The "Store a new secret" wizard: a single form, displayed one step at a time.

function addRow(key = "", value = "") {
  const row = one("#rows > .entry").cloneNode(true);
  one("input", row).value = key;
  one("textarea", row).value = value;
  mask(one(".unmask", row), true);
  all("#rows > .entry").at(-1).after(row);
  return row;
}

/** Converts a pasted .env file into rows. The server parses it, so the result matches the command line's. */
async function pasteRows(event) {
  const text = event.clipboardData.getData("text");
  // Anything else is an ordinary key. Other text must not end up in that field, which is not masked.
  if (event.target.name !== "key" || !/[=\n]/.test(text.trim())) return;
  event.preventDefault();
  const row = event.target.closest(".entry");
  const response = await ask("paste", { method: "POST", body: new URLSearchParams({ text }) });
  if (response.status === 422) throw new Error(await response.text());
  if (!response.ok) throw await refusal(response);
  const pairs = await response.json();
  for (const [key, value] of pairs) addRow(key, value);
  if (all("input, textarea", row).every((field) => !field.value)) row.remove();
  one("#add-row").focus();
  say(`Rows added: ${pairs.length}.`);
}

one("#rows")?.addEventListener("paste", (event) => pasteRows(event).catch((error) => say(error.message)));

function wizard(form) {
  const steps = all(".step", form);
  const field = (name) => one(`[name=${name}]:is(:checked, :not([type=radio]))`, form);
  const pairs = () => all("#rows > .entry").map((row) => [one("input", row).value.trim(), one("textarea", row).value]).filter(([key, value]) => key || value);
  const isDatabase = () => field("type").value === "database";
  const isPlain = () => field("form").value === "plain";
  const bytesLeft = () => VALUE_BYTES - new Blob([isPlain() ? field("plaintext").value : JSON.stringify(Object.fromEntries(pairs()))]).size;
  let at = 0;

  /** Validates the first step. Returns the invalid field (falsy if there is none) and its error message. */
  function lack() {
    if (field("kms").value === "new" && !field("alias").value) return [field("alias"), "Enter an alias for the new key."];
    if (isDatabase()) return [["username", "password", "host"].map(field).find((input) => !input.value), "This field is required."];
    const first = field(isPlain() ? "plaintext" : "key");
    if (bytesLeft() < 0) return [first, "The secret value exceeds the limit of 65,536 bytes."];
    if (isPlain() ? !first.value : !pairs().length) return [first, "Enter a secret value."];
    const keys = new Set(pairs().map(([key]) => key).filter(Boolean));
    return [!isPlain() && keys.size < pairs().length && first, "Each row needs a unique key."];
  }

  function review() {
    const or = (name, otherwise) => field(name).value.trim() || otherwise;
    const facts = {
      Name: or("name"),
      Value: isDatabase() ? `Credentials for ${or("username")} at ${or("host")}` : isPlain() ? "Plaintext" : `${pairs().map(([key]) => key).join(", ")} (values hidden)`,
      "Encryption key": field("kms").value === "new" ? `${or("alias")} (new)` : field("kms").selectedOptions[0].text,
      Description: or("description", "none"),
      Tags: or("tags", "none").split(/\n+/).join(", "),
      "Resource policy": or("policy") ? "attached" : "none",
      Replicas: all("[name=replica]:checked").map((box) => box.value).join(", ") || "none",
      Rotation: field("rotates").checked ? or("schedule") : "disabled",
    };
    const element = (name, textContent) => Object.assign(document.createElement(name), { textContent });
    one("#review").replaceChildren(...Object.entries(facts).flatMap(([name, fact]) => [element("dt", name), element("dd", fact)]));
    for (const name of all(".sample-name")) name.textContent = facts.Name;
  }

  function show(step) {
    at = step;
    steps.forEach((section, place) => (section.hidden = place !== at));
    all(".steps li").forEach((item, place) => (item.ariaCurrent = place === at ? "step" : null));
    const isLast = at === steps.length - 1;
    [one("#previous").hidden, one("#next").hidden, one("#store").hidden] = [at === 0, isLast, !isLast];
    if (isLast) review();
  }

  function go(by) {
    const fields = all("input, textarea, select", steps[at]);
    const noRotator = at === 2 && field("rotates").checked && !field("rotator").value;
    const isTaken = one("#name-check a") && field("name");
    const [lacking, words] = [lack(), [isTaken, "Choose a different name."], [noRotator && field("rotator"), "Choose a rotation function."]][at] ?? [];
    if (lacking) lacking.setCustomValidity(words);
    const isValid = by < 0 || fields.every((input) => input.reportValidity());
    if (!isValid) return;
    clearWords();
    say("");
    show(at + by);
    one("h2", steps[at]).focus();
  }

  function clearWords() {
    for (const input of all(":is(input, textarea, select):invalid", form)) input.setCustomValidity("");
    one("#bytes-left").textContent = `${bytesLeft().toLocaleString("en")} bytes remaining`;
  }

  one("#next").addEventListener("click", () => (clearWords(), go(1)));
  one("#previous").addEventListener("click", () => go(-1));
  form.addEventListener("input", clearWords);
  form.addEventListener("keydown", (event) => {
    if (event.key !== "Enter" || !event.target.matches("input") || at === steps.length - 1) return;
    event.preventDefault();
    one("#next").click();
  });
  const nameCheck = () => `name-check?${new URLSearchParams({ name: field("name").value })}`;
  field("name").addEventListener("input", () => one("#name-check").replaceChildren());
  field("name").addEventListener("input", latest(nameCheck, (page) => one("#name-check").replaceChildren(...page.body.children)));
  clearWords();
  show(Number(form.dataset.step) ? 1 : 0);
}

if (one("#wizard")) wizard(one("#wizard"));

if (one("#schedule-check")) {
  const fields = all("[name=schedule], [name=window]");
  const address = () => `schedule-check?${new URLSearchParams(fields.map((input) => [input.name, input.value]))}`;
  const check = latest(address, (page) => one("#schedule-check").replaceChildren(...page.body.children));
  for (const input of [...fields, ...all("[name=rotates]")]) input.addEventListener("input", check);
  if (!one("#wizard")) check();
}
