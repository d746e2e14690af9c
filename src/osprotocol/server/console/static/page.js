// What the other modules share.

export const find = (query, root = document) => root.querySelector(query);
export const all = (query, root = document) => [...root.querySelectorAll(query)];
export const on = (...what) => document.addEventListener(...what);
export const pause = (milliseconds) => new Promise((done) => setTimeout(done, milliseconds));
export const place = () => new URL(location.href);
export const plural = (number, word) => `${number} ${word}${number === 1 ? "" : "s"}`;

/** The address of one of the server's paths, which may be under a prefix. This file is in PREFIX/static/HASH/. */
export const url = (path) => new URL("../..", import.meta.url).pathname + path.slice(1);

/** The content of the page. The element stays; what is in it is exchanged. */
export const main = find("#main");
export const isSignedIn = "cursor" in document.body.dataset;

/** Whether a click is for this page: with a key held down, the browser opens another window. */
export const isPlain = (event) =>
  event.button === 0 && !event.metaKey && !event.ctrlKey && !event.shiftKey && !event.altKey;

export function say(element, text) {
  if (element && element.textContent !== text) element.textContent = text;
}

/** Tell people who do not see the page. */
export const announce = (text) => say(find("#announce"), text);
