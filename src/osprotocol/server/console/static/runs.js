// The list of runs: rows stay where they are while one reads, and several are picked together.

import { keys } from "./keys.js";
import { morph, renew } from "./morph.js";
import { all, announce, find, main, on, place, plural, say } from "./page.js";
import { picking } from "./picking.js";
import { exchangeWith } from "./refresh.js";

let waiting = null;
const boxes = () => all("#runs input[name=run]");
const picked = () => boxes().filter((box) => box.checked);

exchangeWith((content) => {
  const [table, fresh] = [find("#runs tbody", main), find("#runs tbody", content)];
  const [chart, ended] = [find("#ended", main), find("#ended", content)];
  if (chart && ended) morph(chart, ended);
  if (!table || !fresh) {
    if (Boolean(table) !== Boolean(fresh)) offer(content, (fresh ?? table).rows.length);
    return;
  }
  const [come, gone] = renew(table.rows, fresh.rows);
  offer(content, (!place().searchParams.has("cursor") && come) || gone);
});

/** A button says how much would change, and changes it. */
function offer(content, changes) {
  const button = find("#updates");
  waiting = changes ? content : null;
  if (!button) return;
  button.hidden = !changes;
  if (!changes) return;
  say(button, `Show ${plural(changes, "update")}`);
  announce(`${plural(changes, "update")} to the list of runs`);
}

function apply() {
  if (!waiting) return;
  const kept = new Set(picked().map((box) => box.value));
  morph(main, waiting);
  for (const box of boxes()) box.checked = kept.has(box.value);
  offer(null, 0);
  count();
}
keys.u = apply;

const count = picking(boxes, (number) => (number ? `${plural(number, "run")} selected` : "Select all on this page"));
on("click", ({ target }) => target.closest("#updates") && apply());
