// Requests to the console.
// biome-ignore-all lint/correctness/noUnusedVariables: other scripts use these declarations

class SessionExpired extends Error {}

/**
 * Returns the target of a redirect, which the server reports in a header because a script cannot read `Location`.
 * @param {Response} response
 */
const redirectTarget = (response) => response.headers.get("conclave-location") ?? "";

/**
 * Sends a request to the console. If the session has expired, goes to the sign-in page unless that would lose input.
 * @param {string} address
 * @param {RequestInit} options
 */
async function sendRequest(address, options = {}) {
  const response = await fetch(address, { redirect: "manual", headers: { "conclave-fetch": "1" }, ...options });
  const isRedirectedToSignIn = response.type === "opaqueredirect" || /^\/sign-in($|\?)/.test(redirectTarget(response));
  if (response.status !== 401 && !isRedirectedToSignIn) return response;
  if (!hasUnsavedInput()) navigate(location.href);
  throw new SessionExpired("Your session has expired or was revoked. Sign in again.");
}

/**
 * Builds an `Error` from the message in an error response.
 * @param {Response} response
 */
async function responseError(response) {
  return new Error(errorMessage(parsed(await response.text())));
}

/** @param {Document} page */
const errorMessage = (page) => (one("[role=alert], .empty p, .alone .card p", page) ?? page.body).textContent.trim();

/**
 * Returns a debounced function that sends a GET request. Each call aborts the request in flight.
 * @param {() => string} address
 * @param {(page: Document, url: string) => void} use
 */
function debouncedGet(address, use) {
  /** @type {Timer} */
  let timer;
  /** @type {AbortController | undefined} */
  let running;
  return () => {
    clearTimeout(timer);
    running?.abort();
    timer = setTimeout(async () => {
      running = new AbortController();
      try {
        const url = address();
        const response = await sendRequest(url, { signal: running.signal });
        if (!response.ok) throw await responseError(response);
        use(parsed(await response.text()), url);
      } catch (error) {
        const { name, message } = /** @type {Error} */ (error);
        if (name !== "AbortError") announce(message);
      }
    }, 80);
  };
}
