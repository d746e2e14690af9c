// What running steps send, on the page of their run. It grows here until the result of the step takes its place.

import { find, main, pause, url } from "./page.js";
import { blocksOf } from "./stream.js";

const area = find("#parts");
const cards = new Map();

// The server's list of invisible characters. Its first group matches those that are part of an emoji or a word.
const hidden = new RegExp(area.dataset.invisible, "gu");
const named = (one) => `[U+${one.codePointAt(0).toString(16).toUpperCase().padStart(4, "0")}]`;
const visible = (text) => text.replace(hidden, (one, kept) => (kept || "\n\t".includes(one) ? one : named(one)));

function element(name, style, ...content) {
  const made = document.createElement(name);
  made.className = style;
  made.append(...content);
  return made;
}

/** A card for the text of a step; those of steps that have ended make room for it. */
function begin({ key, step }) {
  for (const [old, card] of cards) if ("over" in card.dataset) end(old);
  const text = element("pre", "code");
  text.tabIndex = 0;
  text.setAttribute("aria-label", `Output of ${visible(step)}`);
  const head = element("div", "card-head", element("h2", "", visible(step)));
  const card = element("section", "card", head, element("div", "card-body", text));
  cards.set(key, card);
  area.append(card);
  return card;
}

function end(key) {
  cards.get(key)?.remove();
  cards.delete(key);
}

function grow(part) {
  const { key, data, missed, ended } = part;
  let card = cards.get(key);
  if (ended) {
    if (card) card.dataset.over = "";
    return;
  }
  if (typeof data !== "string") return;
  if (card && "over" in card.dataset) end(key), (card = null);
  const text = (card ?? begin(part)).querySelector("pre");
  const isAtEnd = text.scrollHeight - text.scrollTop - text.clientHeight < 40;
  text.append((missed ? "…" : "") + visible(data));
  while (text.childNodes.length > 10000) text.firstChild.remove();
  if (isAtEnd) text.scrollTop = text.scrollHeight;
}

/** The outcome of a step takes the place of its text. */
function settle({ key, type, data }) {
  const card = cards.get(key);
  if (!card || !["step.completed", "step.failed"].includes(type)) return;
  const outcome = type === "step.failed" ? `${data.type}: ${data.message}` : data.result;
  card.dataset.over = "";
  const text = typeof outcome === "string" ? outcome : JSON.stringify(outcome, null, 2);
  card.querySelector("pre").textContent = visible(text);
}

async function read(control) {
  const address = url(`/api/v1/runs/${main.dataset.run}/events?after=${main.dataset.event}`);
  const headers = { Accept: "text/event-stream", Prefer: "return=minimal" };
  const answer = await fetch(address, { headers, signal: control.signal, cache: "no-store" });
  if (!answer.ok) return;
  for (const key of [...cards.keys()]) end(key);
  for await (const blocks of blocksOf(answer)) {
    for (const { event, data } of blocks) {
      if (event === "part") grow(JSON.parse(data));
      else if (event === "end") main.dataset.final = "";
      else if (data && !event) settle(JSON.parse(data));
    }
  }
}

// A browser has few connections to a server: a page that nobody sees needs none.
while (!("final" in main.dataset)) {
  if (!document.hidden) {
    const control = new AbortController();
    document.addEventListener("visibilitychange", () => control.abort(), { signal: control.signal });
    window.addEventListener("pagehide", () => control.abort(), { signal: control.signal });
    await read(control).catch(() => null);
    control.abort();
  }
  await pause(2000);
}
