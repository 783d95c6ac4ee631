// The "Store a new secret" wizard, which shows one form step by step, and the rotation settings.

{
  /** @typedef {HTMLInputElement | HTMLSelectElement | HTMLTextAreaElement} Field */
  /** @typedef {[field: Field, message: string]} Problem */

  const MAX_VALUE_BYTES = 65_536;
  const SCHEDULE_FIELDS = ["frequency", "days", "hours", "weekday", "day", "hour", "schedule", "window"];
  /** Delays between checks of a running rotation. There are few, because each check is audited. */
  const PROGRESS_DELAYS_MS = [1000, 2000, 4000, 8000, 16_000];

  /** @type {(selector: string, root?: ParentNode) => HTMLElement[]} */
  const elements = (selector, root = document) => Array.from(root.querySelectorAll(selector));
  /** @type {(id: string) => HTMLElement} */
  const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));
  /** @type {(tag: string, textContent: string, className?: string) => HTMLElement} */
  const create = (tag, textContent, className = "") => Object.assign(document.createElement(tag), { textContent, className });
  /** @type {(name: string, root: ParentNode) => Field} Returns a field, or the checked button of a radio group. */
  const fieldOf = (name, root) => /** @type {Field} */ (elements(`[name=${name}]:is(:checked, :not([type=radio]))`, root)[0]);
  /** @type {(target: Element | null) => (page: Document) => void} */
  const fillFromPage = (target) => (page) => target?.replaceChildren(...page.body.children);

  /**
   * Previews the schedule while it is being edited and visible.
   * @param {HTMLElement} form
   */
  function previewSchedule(form) {
    const preview = byId("schedule-check");
    const address = () => `schedule-check?${new URLSearchParams(SCHEDULE_FIELDS.map((name) => [name, fieldOf(name, form).value]))}`;
    const request = debouncedGet(address, (page) => {
      fillFromPage(preview)(page);
      form.dispatchEvent(new Event("preview"));
    });
    let previewed = "";
    const update = () => {
      if (address() === previewed || form.closest("details:not([open])") || form.matches(":has([name=rotates]:not(:checked))")) return;
      previewed = address();
      request();
    };
    form.addEventListener("input", update);
    form.closest("details")?.addEventListener("toggle", update);
    update();
  }

  /** Updates the Rotation tab until the running rotation has ended. */
  async function followRotation() {
    const section = byId("rotation-history");
    for (const delay of PROGRESS_DELAYS_MS) {
      await new Promise((resolve) => setTimeout(resolve, delay));
      if (!section.isConnected) return;
      const response = await fetch(location.href, { redirect: "manual" }).catch(() => null);
      if (!response?.ok) continue;
      const page = new DOMParser().parseFromString(await response.text(), "text/html");
      for (const id of ["rotation-status", "rotation-history"]) {
        const [shown, fresh] = [document.getElementById(id), page.getElementById(id)];
        if (fresh && !shown?.matches(":focus-within")) shown?.replaceChildren(...fresh.childNodes);
      }
      if (!page.querySelector("[data-running]")) return;
    }
  }

  /** Reads the wizard's form, validates its steps and summarizes it. */
  class WizardInput {
    /** @param {HTMLElement} form */
    constructor(form) {
      this.form = form;
      /** @type {(name: string) => Field} */
      this.field = (name) => fieldOf(name, form);
      /** @type {(name: string) => string} Fields that the user may not use are missing, and count as empty. */
      this.text = (name) => this.field(name)?.value.trim() ?? "";
      /** @type {(name: string) => boolean} */
      this.isChecked = (name) => form.querySelector(`[name=${name}]:checked`) !== null;
    }

    get mode() {
      return this.text("type") === "database" ? "database" : this.text("form");
    }

    get rows() {
      const rows = elements("#rows > .entry").map((row) => ({ key: fieldOf("key", row), value: fieldOf("value", row) }));
      return rows.filter(({ key, value }) => key.value.trim() || value.value);
    }

    get bytesLeft() {
      const pairs = this.rows.map(({ key, value }) => [key.value.trim(), value.value]);
      const value = this.mode === "plain" ? this.field("plaintext").value : JSON.stringify(Object.fromEntries(pairs));
      return MAX_VALUE_BYTES - new Blob([value]).size;
    }

    get isAlternating() {
      const isRedis = ["redis", "valkey"].includes(this.text("engine"));
      return this.mode === "database" && !isRedis && this.text("strategy") === "alternating";
    }

    get defaultRotatorName() {
      return this.text("name").replace(/\W/g, "-").slice(0, 64);
    }

    /** Says what a rotator that is derived from the secret may do. Values in rows stay masked. */
    get rotatorScope() {
      if (this.mode !== "database") return "The rotator may connect only to the secret's host, and change only its username.";
      const user = this.text("username");
      const users = this.isAlternating ? `the users ${user} and ${user}_clone` : `the user ${user}`;
      return `The rotator may connect only to ${this.text("host")}, and change only ${users}.`;
    }

    /** @type {(names: string[]) => Problem | undefined} */
    missing(names) {
      const name = names.find((candidate) => !(candidate === "password" ? this.field(candidate).value : this.text(candidate)));
      return name ? [this.field(name), "This field is required."] : undefined;
    }

    /** @returns {Problem | undefined} */
    valueProblem() {
      if (this.mode === "database") {
        const port = this.text("port");
        const isPort = /^\d*$/.test(port) && (!port || (Number(port) > 0 && Number(port) < 65_536));
        const portProblem = /** @type {Problem} */ ([this.field("port"), "The port must be a number from 1 to 65535."]);
        return this.missing(["username", "password", "host"]) ?? (isPort ? undefined : portProblem);
      }
      const first = this.field(this.mode === "plain" ? "plaintext" : "key");
      if (this.bytesLeft < 0) return [first, "The secret value exceeds the limit of 65,536 bytes."];
      if (this.mode === "plain" ? !first.value : !this.rows.length) return [first, "Enter a secret value."];
      const keys = this.mode === "plain" ? [] : this.rows.map(({ key }) => key.value.trim());
      const index = keys.findIndex((key, position) => !key || keys.indexOf(key) < position);
      return index < 0 ? undefined : [this.rows[index].key, "Each row needs a unique key."];
    }

    /** @returns {Problem | undefined} */
    detailsProblem() {
      const name = this.field("name");
      if (this.form.querySelector("#name-check a")) return [name, "Choose a different name."];
      if (name.value.endsWith("/") && name.value === new URLSearchParams(location.search).get("name")) {
        return [name, "Enter a secret name after the folder."];
      }
      // An empty message selects the browser's own.
      const invalid = [name, this.field("description")].find((field) => !field.validity.valid);
      if (invalid) return [invalid, ""];
      const acceptance = this.field("accept_warnings");
      return acceptance && !this.isChecked("accept_warnings") ? [acceptance, "Fix the policy's warnings, or accept them."] : undefined;
    }

    /** @returns {Problem | undefined} */
    rotationProblem() {
      if (!this.isChecked("rotates")) return undefined;
      const master = this.isAlternating ? ["master"] : [];
      if (this.text("rotator_source") !== "new") return this.missing(["rotator", ...master]);
      const type = this.text("rotator_type");
      const hosts = this.text("allow_cidrs") ? [] : ["allow_hosts"];
      /** @type {Record<string, string[]>} */
      const byType = { secret: [], generator: [], worker: ["worker"], lambda: ["rotator_url"], grpc: ["rotator_url"] };
      const required = byType[type] ?? [...hosts, "allow_users"];
      return this.missing([...required, ...master]);
    }

    /** @type {(step: number) => Problem | undefined} */
    problem(step) {
      if (step === 0) return this.valueProblem() ?? this.missing({ new: ["alias"], other: ["key_id"] }[this.text("kms")] ?? []);
      return step === 1 ? this.detailsProblem() : this.rotationProblem();
    }

    /** Describes each part of the value without revealing it, and points out what the user cannot see. */
    valueSummary() {
      /** @type {(label: string, field: Field) => HTMLElement} */
      const describe = (label, field) => {
        const length = Array.from(field.value).length;
        const line = create("div", `${label}: ${length ? `hidden, ${length} character${length > 1 ? "s" : ""}` : "empty"} `);
        line.append(...invisibleCharacters(field).map((finding) => create("span", finding, "badge warn")));
        return line;
      };
      /** @type {(label: string, field: Field) => HTMLElement[]} */
      const inspect = (label, field) => {
        const findings = invisibleCharacters(/** @type {Field} */ ({ value: field.value.trim() }));
        if (field.value !== field.value.trim()) findings.push("The whitespace around it is removed.");
        return findings.map((finding) => create("div", `${label}: ${finding}`, "whitespace"));
      };
      if (this.mode === "plain") return [describe("Plaintext", this.field("plaintext"))];
      if (this.mode === "rows") {
        return this.rows.flatMap(({ key, value }) => [describe(key.value.trim(), value), ...inspect(`Key ${key.value.trim()}`, key)]);
      }
      const server = [this.text("host"), this.text("port")].filter(Boolean).join(":");
      return [
        create("div", `Credentials for ${this.text("username")} at ${server}`),
        describe("Password", this.field("password")),
        ...inspect("User name", this.field("username")),
        ...inspect("Server address", this.field("host")),
        ...inspect("Database name", this.field("dbname")),
      ];
    }

    rotationSummary() {
      if (!this.isChecked("rotates")) return [create("div", "disabled")];
      const isNew = this.text("rotator_source") === "new";
      const name = isNew ? `${this.text("rotator_name") || this.defaultRotatorName} (new)` : this.text("rotator").split(":").pop();
      const schedule = document.getElementById("schedule-summary");
      const lines = [
        `Rotator: ${name}`,
        isNew && this.text("rotator_type") === "secret" ? this.rotatorScope : "",
        this.isAlternating ? `Alternating users, with the master secret ${this.text("master")}` : "",
      ];
      return [
        create("div", schedule?.textContent ?? "", schedule?.className),
        ...lines.filter(Boolean).map((line) => create("div", line)),
        ...(this.isChecked("immediately") ? [create("div", elements(".of-immediately")[0].textContent ?? "", "note warn")] : []),
      ];
    }

    /** Returns the terms and descriptions of the review. */
    summary() {
      const listedKey = /** @type {HTMLSelectElement} */ (this.field("kms")).selectedOptions[0].text;
      const facts = {
        Name: [this.text("name")],
        Value: this.valueSummary(),
        "Encryption key": [{ new: `${this.text("alias")} (new)`, other: this.text("key_id") }[this.text("kms")] ?? listedKey],
        Description: [this.text("description") || "none"],
        Tags: [this.text("tags").split(/\n+/).join(", ") || "none"],
        "Resource policy": [this.text("policy") ? "attached" : "none"],
        Replicas: [elements("[name=replica]:checked").map((box) => box.getAttribute("value")).join(", ") || "none"],
        Rotation: this.rotationSummary(),
      };
      return Object.entries(facts).flatMap(([term, content]) => {
        const description = create("dd", "");
        description.append(...content);
        return [create("dt", term), description];
      });
    }
  }

  /**
   * Each step gets a history entry that holds only its index. The input stays in the form, and is never stored.
   * @param {HTMLElement} form
   */
  function runWizard(form) {
    const input = new WizardInput(form);
    const steps = elements(".step", form);
    const last = steps.length - 1;
    const fields = (/** @type {ParentNode} */ root) => /** @type {Field[]} */ (elements("input, select, textarea", root));
    let current = 0;

    const refresh = () => {
      for (const field of fields(form)) field.setCustomValidity("");
      byId("bytes-left").textContent = `${input.bytesLeft.toLocaleString("en")} bytes remaining`;
      document.getElementById("rotator-scope")?.replaceChildren(input.rotatorScope);
      input.field("rotator_name")?.setAttribute("placeholder", input.defaultRotatorName);
      if (current !== last) return;
      byId("review").replaceChildren(...input.summary());
      for (const name of elements(".sample-name")) name.textContent = input.text("name");
    };

    /** @param {number} step */
    const show = (step) => {
      current = step;
      for (const [index, section] of steps.entries()) section.hidden = index !== step;
      for (const [index, item] of elements(".steps li").entries()) item.ariaCurrent = index === step ? "step" : null;
      byId("previous").hidden = step === 0;
      byId("store").hidden = step === 0;
      byId("next").hidden = step === last;
      byId("next").classList.toggle("primary", step === 0);
      refresh();
      // The review focuses its heading, so that pressing Enter once too often does not store the secret.
      const first = step === last ? undefined : fields(steps[step]).find((field) => field.matches(":checked, :not([type=radio])"));
      (first ?? elements("h2", steps[step])[0]).focus({ preventScroll: true });
      if (first instanceof HTMLInputElement && first.type === "text") first.setSelectionRange(first.value.length, first.value.length);
      scrollTo(0, 0);
    };

    /** @type {(step: number) => number} Returns `step`, or the first invalid step before it. */
    const reachable = (step) => {
      refresh();
      const invalid = steps.findIndex((_, index) => index < step && input.problem(index));
      return invalid < 0 ? step : invalid;
    };

    /** @param {number} target */
    const go = (target) => {
      const step = reachable(target);
      if (step !== current) {
        history.replaceState({ step: current }, "");
        history.pushState({ step }, "");
        show(step);
      }
      const problem = step < target && input.problem(step);
      if (!problem) return;
      problem[0].closest("details")?.setAttribute("open", "");
      problem[0].setCustomValidity(problem[1]);
      problem[0].reportValidity();
    };

    /** @type {(page: ParentNode) => number} */
    const rejectedStep = (page) => Number(elements("[role=alert][data-step]", page)[0]?.dataset.step ?? current);

    // The browser cannot report an invalid field in a hidden step.
    form.setAttribute("novalidate", "");
    byId("next").addEventListener("click", () => go(Math.min(current + 1, last)));
    byId("previous").addEventListener("click", () => go(Math.max(current - 1, 0)));
    for (const [index, button] of elements(".steps button").entries()) button.addEventListener("click", () => go(index));
    window.addEventListener("popstate", (event) => form.isConnected && show(reachable(event.state?.step ?? 0)));
    form.addEventListener("input", refresh);
    form.addEventListener("preview", refresh);
    form.addEventListener("submit", (event) => {
      if (current === last || (current > 0 && reachable(last) === last)) return;
      event.preventDefault();
      go(last);
    });
    // "Store" appears where "Next" was, so the second click of a double click must not press it.
    byId("store").addEventListener("click", (event) => event.detail > 1 && event.preventDefault());
    form.addEventListener("rejected", (event) => go(rejectedStep(/** @type {CustomEvent} */ (event).detail.page)));
    form.addEventListener("keydown", (event) => {
      if (event.key !== "Enter" || event.isComposing || !(event.target instanceof HTMLInputElement)) return;
      event.preventDefault();
      if (current !== last) go(current + 1);
    });

    const checkName = debouncedGet(() => `name-check?${new URLSearchParams({ name: input.text("name") })}`, fillFromPage(byId("name-check")));
    input.field("name").addEventListener("input", () => {
      byId("name-check").replaceChildren();
      checkName();
    });
    const suggestions = document.getElementById("secret-names");
    const suggest = debouncedGet(() => `name-suggestions?${new URLSearchParams({ q: input.text("master") })}`, fillFromPage(suggestions));
    for (const type of suggestions ? ["focus", "input"] : []) input.field("master").addEventListener(type, suggest);
    show(rejectedStep(document));
  }

  onRender(() => {
    const [wizard, settings] = [document.getElementById("wizard"), document.getElementById("schedule-check")?.closest("form")];
    if (wizard) runWizard(wizard);
    if (settings) previewSchedule(settings);
    if (document.querySelector("#rotation-history[data-running]")) followRotation();
  });
}
