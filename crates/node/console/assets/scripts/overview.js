// Keeps the overview current while it is visible.

if (document.getElementById("overview")) {
  const REFRESH_MS = 30_000;
  const [verdict, cards, checkedAt] = ["#verdict", "#overview", "#checked-at"].map((id) => one(id));

  /** @type {(className: string, text: string | null) => void} Screen readers announce each change. */
  const setVerdict = (className, text) => {
    verdict.className = className;
    if (verdict.textContent !== text) verdict.textContent = text;
  };

  /** @param {HTMLElement} fresh */
  const replaceCards = (fresh) => {
    if (fresh.isEqualNode(cards)) return;
    const focused = all("a, button", cards).find((control) => control === document.activeElement);
    cards.replaceChildren(...fresh.childNodes);
    all("a, button", cards).find((control) => control.isEqualNode(focused ?? null))?.focus({ preventScroll: true });
  };

  const refresh = async () => {
    if (document.hidden) return;
    try {
      // The second header keeps an unattended page from extending the session.
      const headers = { "conclave-fetch": "1", "conclave-refresh": "1" };
      const response = await sendRequest(location.href, { headers, signal: AbortSignal.timeout(REFRESH_MS) });
      if (!response.ok) throw await responseError(response);
      const page = parsed(await response.text());
      setVerdict(one("#verdict", page).className, one("#verdict", page).textContent);
      replaceCards(one("#overview", page));
      checkedAt.textContent = one("#checked-at", page).textContent;
    } catch {
      setVerdict("note bad", "The overview could not be refreshed, so it may be out of date.");
    }
  };

  setInterval(refresh, REFRESH_MS);
  document.addEventListener("visibilitychange", refresh);
}
