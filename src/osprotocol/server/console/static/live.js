// What comes live. One window of a browser keeps the stream of events, and the others hear from it.

import { fragmentOf } from "./fragment.js";
import { isSignedIn, on, pause, url } from "./page.js";
import { setState, state } from "./state.js";
import { blocksOf } from "./stream.js";

const listeners = new Set();
// Consoles under different paths of one host must not share a stream.
const NAME = `osprotocol${url("/").slice(0, -1)}`;
const channel = isSignedIn && "BroadcastChannel" in globalThis ? new BroadcastChannel(NAME) : null;
let cursor = Number(document.body.dataset.cursor ?? 0);

/** Called with each batch of events; an empty one asks to look again at everything. */
export const onEvents = (listener) => listeners.add(listener);

/** Whether people may be asked something else now. */
export const asks = (events) => !events.length || events.some((event) => event.type.startsWith("request."));

function deliver(events) {
  for (const listener of listeners) listener(events);
}

function receive(events, at) {
  cursor = Math.max(cursor, at);
  channel?.postMessage({ events, at });
  deliver(events);
}

function tell(now) {
  setState(now);
  channel?.postMessage({ state: now, at: cursor });
}

/** Until the stream breaks; two missing heartbeats count as broken. Gives why: out, cut, off or reset. */
async function readStream() {
  const control = new AbortController();
  window.addEventListener("pagehide", () => control.abort(), { signal: control.signal });
  let watchdog = setTimeout(() => control.abort(), 15000);
  let end = "off";
  try {
    const answer = await fetch(url(`/api/v1/events?after=${cursor}`), {
      headers: { Accept: "text/event-stream", Prefer: "return=minimal", "Last-Event-ID": String(cursor) },
      signal: control.signal,
      cache: "no-store",
    });
    if (answer.status === 401) return "out";
    if (answer.status < 500) end = "cut";
    if (!answer.ok) return end;
    tell("live");
    for await (const blocks of blocksOf(answer)) {
      clearTimeout(watchdog);
      watchdog = setTimeout(() => control.abort(), 35000);
      if (blocks.some(({ event }) => event === "reset")) return "reset";
      const events = blocks.filter(({ data, event }) => data && !event).map(({ data }) => JSON.parse(data));
      if (events.length) receive(events, Math.max(...blocks.map(({ id }) => Number(id ?? 0))));
    }
    return end;
  } catch {
    return control.signal.aborted ? "cut" : end;
  } finally {
    clearTimeout(watchdog);
    control.abort();
  }
}

/** Keep the stream for all windows. */
async function lead() {
  if (channel) channel.onmessage = ({ data }) => data.hello && channel.postMessage({ state, at: cursor });
  let failures = 0;
  for (;;) {
    const began = Date.now();
    const end = await readStream();
    if (end === "out") return tell("out");
    if (end === "reset") {
      const newest = await fragmentOf(location.href).catch(() => null);
      if (newest) cursor = Math.max(cursor, Number(newest.page.body.dataset.cursor));
      receive([], cursor);
    }
    failures = Date.now() - began > 5000 ? 0 : failures + 1;
    if (end === "off" || failures > 1) tell(end === "off" ? end : "poll");
    await pause(Math.min(10000, 250 * 2 ** Math.min(failures, 6)));
  }
}

/** Hear from the window that leads. */
function follow() {
  if (!channel) return;
  channel.onmessage = ({ data }) => {
    if (data.state) setState(data.state);
    if (data.events) deliver(data.events);
    else if (data.at > cursor) deliver([]);
    if (data.at) cursor = Math.max(cursor, data.at);
  };
  channel.postMessage({ hello: true });
}

// Then every module of the page listens.
if (isSignedIn) on("DOMContentLoaded", () => {
  setState("wait");
  setInterval(() => ["live", "wait", "out"].includes(state) || deliver([]), 10000);
  follow();
  if (navigator.locks) navigator.locks.request(`${NAME}-stream`, lead);
  else lead();
});
