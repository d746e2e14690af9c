// Whether the page is up to date, and the line on top that says so when it is not.

import { all, find, say } from "./page.js";
import { timeOf } from "./times.js";

/** live, wait (for the first connection), poll (without a stream), off, gone or out (signed out). */
export let state = "";
let lostAt = null;
let held = "";
let away = "";

const words = {
  off: (since) => `The server has not answered since ${since}. Trying again… This page may be out of date.`,
  poll: (since) => `No live updates since ${since}. This page refreshes every 10 seconds.`,
  gone: () => "What this page shows no longer exists.",
  out: () => "You are signed out. Reload the page.",
};

export function setState(now) {
  if (state === now || state === "out") return;
  state = now;
  lostAt = now === "live" ? null : lostAt ?? new Date();
  paint();
}

export function setDatabaseAway(isAway) {
  if (isAway === Boolean(away)) return;
  away = isAway ? "The database is unavailable. Trying again… This page may be out of date." : "";
  paint();
}

/** Say why a form was not sent. It stays until the page is loaded again. */
export function hold(text) {
  held = text;
  paint();
}

function paint() {
  const [badge, banner] = [find("#live"), find("#stale")];
  if (!badge) return;
  badge.dataset.state = state;
  badge.hidden = state === "live" || state === "wait";
  const text = held || away || (words[state]?.(lostAt && timeOf(lostAt)) ?? "");
  banner.hidden = !text;
  banner.classList.toggle("is-held", Boolean(held));
  say(banner, text);
  // An open sheet covers the line on top.
  for (const place of all("[data-held]")) {
    place.hidden = !held;
    say(place, held);
  }
}
