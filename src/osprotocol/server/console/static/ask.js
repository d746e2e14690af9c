// A request on the page, alone, in the inbox or beside its run: nobody answers something else than what they read.

import { turnOff } from "./forms.js";
import { fragmentOf } from "./fragment.js";
import { onEvents } from "./live.js";
import { all, announce, find, on, say, url } from "./page.js";
import { updateBadge } from "./refresh.js";

const open = () => all("[data-mark]:has(form[data-answer])");

/** If the request has changed, the buttons make place for what came of it. */
async function check(ask) {
  const found = await fragmentOf(url(`/requests/${encodeURIComponent(ask.dataset.request)}`)).catch(() => null);
  const now = found && find("[data-mark]", found.content);
  if (!now || now.dataset.mark === ask.dataset.mark) return;
  ask.dataset.stale = "yes";
  turnOff(ask);
  for (const sheet of all("dialog[open]", ask)) sheet.close();
  const [changed, over] = [find("[data-changed]", ask), find(".over", now)];
  find(".bar .over", ask)?.remove();
  if (over) changed.before(document.importNode(over, true));
  changed.hidden = Boolean(over);
  const told = now.dataset.last ? `${now.dataset.last} answered in the meantime.` : "";
  say(find("[data-told]", changed), told);
  announce(over ? find(".note-title", over).textContent : told);
  updateBadge(found.page, document.title);
}

onEvents((events) => {
  if (document.hidden) return;
  for (const ask of open()) if (!events.length || events.some(({ runId }) => runId === ask.dataset.run)) check(ask);
});
addEventListener("focus", () => open().forEach(check));

// Who has opened every folded part has seen all of it.
on("toggle", ({ target }) => {
  target.dataset.opened = "";
  const ask = target.closest("[data-mark]");
  const box = ask && find("[data-viewed]", ask);
  if (box && !find("[data-folded]:not([data-opened])", ask)) box.checked = true;
}, true);
