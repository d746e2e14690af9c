// Keeps the page up to date, and exchanges its content where a link shows it in another way.
// `data-live` of the content says which events are of interest: "all", or "run" for those of the run in `data-run`.

import { fragmentOf, LIGHT } from "./fragment.js";
import { asks, onEvents } from "./live.js";
import { morph } from "./morph.js";
import { all, announce, find, isPlain, main, on, say } from "./page.js";
import { state } from "./state.js";

let exchange = (content) => morph(main, content);
/** Let the page's own module put in what is new. */
export const exchangeWith = (own) => { exchange = own; };

/** The number beside Inbox and in the title, as another page has them. */
export function updateBadge(page, title = page.title) {
  const text = page.body.dataset.inbox ?? "";
  const badge = find("#inbox-count");
  if (badge) {
    const before = badge.hidden ? "" : badge.firstElementChild.textContent;
    badge.hidden = text === "";
    say(badge.firstElementChild, text);
    if (before !== text) announce(text ? `Inbox: ${text} waiting` : "Inbox: no open requests");
  }
  document.title = (text && `(${text}) `) + title.replace(/^\([0-9+]+\) /, "");
}

let isWanted = false;
let isRunning = false;
let tookMs = 0;

/** At most four times a second, and never for a page that nobody sees. */
function refreshSoon() {
  isWanted = true;
  if (isRunning || document.hidden) return;
  isRunning = true;
  setTimeout(refresh, Math.max(250, tookMs * 3));
}

async function refresh() {
  isWanted = false;
  const began = performance.now();
  try {
    const found = await fragmentOf(location.href);
    if (found) {
      updateBadge(found.page);
      exchange(found.content);
    }
  } catch {
    if (state === "live") isWanted = true;
  }
  tookMs = performance.now() - began;
  isRunning = false;
  if (isWanted) refreshSoon();
}

let badgeTimer = 0;
function badgeSoon() {
  badgeTimer ||= setTimeout(async () => {
    badgeTimer = 0;
    const found = await fragmentOf(LIGHT).catch(() => null);
    if (found) updateBadge(found.page, document.title);
  }, 1000);
}

on("visibilitychange", () => !document.hidden && isWanted && refreshSoon());

// No event announces a pause, a growing wait or a database that is away.
if ("watch" in main.dataset) setInterval(refreshSoon, 10000);

onEvents((events) => {
  const { live, run } = main.dataset;
  const isOurs = live === "all" || (live === "run" && (!events.length || events.some(({ runId }) => runId === run)));
  // A child that leaves the queue adds no event to its parent.
  const mayBeOfChild = find("[data-other-runs]") && events.some(({ type }) => type !== "step.completed");
  if (isOurs || mayBeOfChild) refreshSoon();
  else if (asks(events)) badgeSoon();
});

async function swap(address, isNew) {
  const found = await fragmentOf(address).catch(() => null);
  if (!found) return location.assign(address);
  if (isNew) history.pushState(null, "", address);
  morph(main, found.content);
  updateBadge(found.page);
}

addEventListener("popstate", () => find("[data-swap]") && swap(location.href, false));

on("click", async (event) => {
  const link = event.target.closest("a[data-swap]");
  if (!link || !isPlain(event)) return;
  event.preventDefault();
  // What is closed was opened from a row.
  const row = "close" in link.dataset && all("[data-row]", main).find((one) => one.ariaCurrent);
  await swap(link.href, true);
  const target = row || (location.hash && find(location.hash));
  if (!target) return;
  target.focus({ preventScroll: true });
  target.scrollIntoView({ block: "nearest" });
});
