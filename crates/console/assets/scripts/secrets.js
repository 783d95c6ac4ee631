// Live search results.

if (one("#search")) {
  const address = () => `?${new URLSearchParams([...new FormData(one("#search"))].filter(([, value]) => value))}`;
  one("#search").addEventListener("input", latest(address, (page, asked) => {
    for (const part of ["#found", ".command"]) one(part).replaceWith(one(part, page));
    history.replaceState(null, "", asked);
    say(one("#count").textContent, true);
  }));
}
