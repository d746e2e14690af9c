// A form is sent once, and only to a server that answers: nothing that was typed is lost.

import { fragmentOf, LIGHT } from "./fragment.js";
import { all, find, isSignedIn, on, pause } from "./page.js";
import { hold, state } from "./state.js";

export const turnOff = (root) => all("button", root).forEach((button) => { button.disabled = true; });

const freshToken = async () => (await fragmentOf(LIGHT).catch(() => null))?.page.body.dataset.csrf;
const checking = new WeakSet();
let sure = null;
let isHeld = false;

on("submit", async (event) => {
  const { target: form, submitter } = event;
  if (form.method !== "post") return;
  const unseen = submitter?.value === "approve" && find("[data-viewed]:not(:checked)", form);
  if (unseen) unseen.focus();
  if (unseen || form.dataset.sent || form.closest("[data-stale]")) return event.preventDefault();
  if (isSignedIn && sure !== form) {
    event.preventDefault();
    if (checking.has(form)) return;
    checking.add(form);
    const token = await freshToken();
    checking.delete(form);
    if (!token) return waitForServer();
    form.elements.csrf.value = token;
    sure = form;
    form.requestSubmit(submitter);
    sure = null;
  } else if ("submit" in form.dataset) {
    form.dataset.sent = "yes";
    setTimeout(turnOff, 0, form);
  }
});

async function waitForServer() {
  hold(state === "out"
    ? "You are signed out, but your text is still here. Sign in in another window, then send it again."
    : "The server does not answer, so nothing was sent. Your text is still here. Trying again…");
  if (isHeld) return;
  isHeld = true;
  while (!(await freshToken())) await pause(2000);
  isHeld = false;
  hold("The server answers again. Nothing was sent yet: send it again.");
}

// The browser's way back shows a form that was sent: its buttons are off.
addEventListener("pageshow", (event) => event.persisted && find("[data-sent]") && location.reload());

// The browser can only point at a half-typed date that is in sight.
on("invalid", ({ target }) => target.closest("details")?.setAttribute("open", ""), true);

// A new time is in the reader's own zone.
on("input", ({ target }) => {
  const zone = target.closest(".moment")?.querySelector("input[type=text]");
  if (target === zone) zone.dataset.typed = "yes";
  else if (zone && target.type === "datetime-local" && !target.defaultValue && !zone.dataset.typed) {
    zone.value = new Date(target.value || Date.now()).toString().replace(/.*GMT(...)(..).*/, "$1:$2");
  }
});

on("change", (event) => event.target.closest("[data-theme-form]")?.requestSubmit());
