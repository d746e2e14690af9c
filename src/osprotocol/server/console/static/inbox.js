// The inbox: a new request waits for a click, and one that is over stays in its place.

import { fragmentOf } from "./fragment.js";
import { keys } from "./keys.js";
import { asks, onEvents } from "./live.js";
import { morph, renew } from "./morph.js";
import { all, find, main, on, place, plural, say } from "./page.js";
import { picking } from "./picking.js";

let fresh = null;
let timer = 0;
const boxes = () => all(".ask:not(.is-gone) [name=pick]");
const count = picking(boxes, (number) => (number ? `${number} selected` : "Select all"));

/** Change the list. A tick is for one version of one request, and passes to no other. */
function keepingPicks(change) {
  const picked = new Set(boxes().filter((box) => box.checked).map((box) => box.value));
  const result = change();
  for (const box of all("[name=pick]")) box.checked = picked.has(box.value) && !box.closest(".is-gone");
  count();
  return result;
}

async function look() {
  timer = 0;
  const address = place();
  const shown = find(".pane .question");
  if (shown) address.searchParams.set("at", shown.dataset.request);
  const found = await fragmentOf(address).catch(() => null);
  if (!found) return;
  if (!find(".asks")) return morph(main, found.content);
  morph(find(".tabs"), find(".tabs", found.content));
  fresh = find(".list", found.content);
  const [come] = keepingPicks(() => renew(find(".asks").children, all("li[data-id]", found.content)));
  const button = find("#news");
  button.hidden = !come;
  say(button, plural(come, "new question"));
}

keys.u = () => {
  if (!fresh) return;
  keepingPicks(() => morph(find(".list"), fresh));
  find("#news").hidden = true;
};
on("click", ({ target }) => target.closest("#news") && keys.u());
onEvents((events) => {
  if (asks(events)) timer ||= setTimeout(look, 300);
});
