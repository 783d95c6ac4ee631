// Follows every link that a signed-in user is offered, and reports those that lead to a dead end.

/** Links that differ only in a resource's name lead to the same kind of page, so only this many are followed. */
const PER_SHAPE = 2;
/** The values of these parameters select a different page. */
const SELECTORS = ["tab", "kind", "state", "preset", "create"];
/** The test's resources are in us-east-1, so the pages of all other regions are alike. */
const OTHER_REGION = /^\/(?!us-east-1\/)[a-z]+-[a-z]+-\d\//;
const MAX_PAGES = 600;

function shapeOf(url) {
  const parameters = [...url.searchParams].map(([name, value]) => (SELECTORS.includes(name) ? `${name}=${value}` : name));
  const path = url.pathname.replace(OTHER_REGION, "/other-region/");
  return `${path}?${[...new Set(parameters)].sort().join("&")}`;
}

/** Runs in the browser. Loads a URL with the page's session, and returns its links, its command and what is wrong with it. */
async function inspect(address) {
  const response = await fetch(address);
  const text = await response.text();
  // The manual is large, and has its own link test.
  const isPage = address !== "/manual" && response.headers.get("content-type")?.startsWith("text/html");
  if (!isPage) return { links: [], fault: response.ok ? null : `status ${response.status}` };
  const page = new DOMParser().parseFromString(text, "text/html");
  const main = page.querySelector("main");
  const targets = new Set([...page.querySelectorAll("a[href]")].map((link) => link.getAttribute("href")));
  const links = [...targets].map((target) => new URL(target, response.url).href);
  const summary = main.textContent.replace(/\s+/g, " ").slice(0, 200);
  if (!response.ok || main.querySelector("[role=alert]:not([hidden], :empty)")) return { links: [], fault: `status ${response.status}: ${summary}` };
  if (new URL(response.url).pathname === "/sign-in") return { links: [], fault: "signed out" };
  // A page may deny some of its parts, but not all of them.
  const isDenied = main.querySelector(".denied") && !main.querySelector(":is(table, dl, figure, input, textarea, li, pre, .card a, .card button):not(footer *, nav *)");
  const command = page.querySelector("footer code")?.textContent;
  return { links, command, fault: isDenied ? `everything is denied: ${summary}` : null };
}

/** Crawls from `starts`. Returns the visited URLs, the commands in their footers and a description of each dead end. */
async function crawl(page, starts = ["/"]) {
  const { origin } = new URL(page.url());
  const queue = starts.map((start) => ({ url: new URL(start, origin), from: "the start" }));
  const [visited, shapes, commands, deadEnds] = [new Set(), new Map(), new Map(), []];
  for (const { url, from } of queue) {
    const [address, shape] = [url.pathname + url.search, shapeOf(url)];
    if (url.origin !== origin) deadEnds.push(`${from} links to another host: ${url}`);
    if (url.origin !== origin || visited.has(address) || shapes.get(shape) === PER_SHAPE) continue;
    if (visited.add(address).size > MAX_PAGES) throw new Error(`more than ${MAX_PAGES} pages, such as ${address}`);
    shapes.set(shape, (shapes.get(shape) ?? 0) + 1);
    const { links, command, fault } = await page.evaluate(inspect, address);
    if (command) commands.set(shape, command);
    if (fault) deadEnds.push(`${from} links to ${address}: ${fault}`);
    queue.push(...links.map((link) => ({ url: new URL(link), from: address })));
  }
  return { visited: [...visited], commands: [...new Set(commands.values())], deadEnds };
}

module.exports = { crawl };
