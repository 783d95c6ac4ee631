// The policy editor, the pickers and the page that shows a new access key.
{
  const CHECK_DELAY_MS = 300;

  /**
   * Indents JSON. It works on tokens, because parsing would drop duplicate keys and round numbers.
   * @param {string} text
   */
  const indent = (text) => {
    let depth = 0;
    const newline = () => `\n${"  ".repeat(depth)}`;
    return text.replace(/"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g, (token) => {
      if (token === "{" || token === "[") depth += 1;
      if (token === "}" || token === "]") depth -= 1;
      if (["{", "[", ","].includes(token)) return token + newline();
      if (["}", "]"].includes(token)) return newline() + token;
      return token === ":" ? ": " : token.trim();
    });
  };

  /**
   * Splits a line of JSON into text, and elements for its strings.
   * @param {string} line
   */
  const highlight = (line) =>
    line.split(/("(?:[^"\\]|\\.)*"?)/).map((textContent, index, parts) => {
      if (index % 2 === 0) return textContent;
      const valueClass = textContent === '"Deny"' ? "json-deny" : "json-string";
      const className = parts[index + 1].trimStart().startsWith(":") ? "json-key" : valueClass;
      return Object.assign(document.createElement("span"), { textContent, className });
    });

  class PolicyEditor extends HTMLElement {
    #lines = Object.assign(document.createElement("div"), { className: "policy-lines", ariaHidden: "true" });
    #pending = new AbortController();

    get #text() {
      return /** @type {HTMLTextAreaElement} */ (this.querySelector("textarea"));
    }

    get #findings() {
      return /** @type {HTMLElement} */ (this.querySelector(".policy-findings"));
    }

    connectedCallback() {
      if (this.contains(this.#lines)) return;
      this.#text.before(this.#lines);
      this.#renderLines();
      this.#text.addEventListener("input", () => {
        this.#renderLines();
        this.#scheduleCheck();
      });
      // The browser restores a field's text after Back without an input event.
      window.addEventListener("pageshow", () => this.#renderLines());
      this.querySelector(".policy-format")?.addEventListener("click", () => this.#format());
      for (const button of this.querySelectorAll(".policy-use")) {
        button.addEventListener("click", () => {
          button.closest("details")?.removeAttribute("open");
          this.#replace(button.parentElement?.querySelector("pre")?.textContent ?? "");
        });
      }
    }

    #renderLines() {
      const flagged = new Set([...this.#findings.querySelectorAll("li")].map((finding) => Number(finding.dataset.line)));
      const lines = document.createDocumentFragment();
      for (const [index, text] of this.#text.value.split("\n").entries()) {
        const line = Object.assign(document.createElement("div"), { className: flagged.has(index + 1) ? "flagged" : "" });
        line.append(...highlight(text));
        lines.append(line);
      }
      this.#lines.replaceChildren(lines);
    }

    #format() {
      try {
        JSON.parse(this.#text.value);
      } catch {
        // The findings below the editor already point to the error.
        return this.#text.focus();
      }
      this.#replace(indent(this.#text.value));
    }

    /** @param {string} text */
    #replace(text) {
      this.#text.focus();
      this.#text.select();
      // Unlike an assignment to `value`, this can be undone.
      document.execCommand("insertText", false, text);
    }

    #scheduleCheck() {
      this.#pending.abort();
      this.#pending = new AbortController();
      const { signal } = this.#pending;
      // A failed check needs no message: saving checks the policy again.
      setTimeout(() => this.#check(signal).catch(() => {}), CHECK_DELAY_MS);
    }

    /** @param {AbortSignal} signal */
    async #check(signal) {
      const editor = this.querySelector("[name=editor]")?.getAttribute("value") ?? "";
      const body = new URLSearchParams({ editor, policy: this.#text.value });
      const response = await fetch("/policy-check", { method: "POST", body, signal, redirect: "error" });
      if (!response.ok) return;
      const result = new DOMParser().parseFromString(await response.text(), "text/html").body;
      // Replacing identical findings would clear the "Save despite these warnings" box.
      if (result.textContent?.trim() === this.#findings.textContent?.trim()) return;
      this.#findings.replaceChildren(...result.childNodes);
      this.#renderLines();
    }
  }

  class ChoiceList extends HTMLElement {
    connectedCallback() {
      const filter = /** @type {HTMLInputElement} */ (this.querySelector("[type=search]"));
      filter.onkeydown = (event) => event.key === "Enter" ? event.preventDefault() : undefined;
      filter.oninput = (event) => {
        // Filtering is not an edit of the form.
        event.stopPropagation();
        const text = filter.value.trim().toLowerCase();
        for (const label of this.querySelectorAll("label")) {
          // A selected item stays visible, because it is still submitted.
          label.hidden = !label.querySelector(":checked") && !label.querySelector("span")?.textContent?.toLowerCase().includes(text);
        }
      };
    }
  }

  customElements.define("policy-editor", PolicyEditor);
  customElements.define("choice-list", ChoiceList);

  // Turn the history entry into a GET, so that reloading does not submit the form again.
  if (document.querySelector("#new-access-key")) history.replaceState(history.state, "", location.href);
}
