// Checkboxes that pick rows: `#select-all` ticks those that are there now, and Shift ticks a range.

import { find, on, say } from "./page.js";

/** Take care of the boxes that `boxes` finds. Gives the function that brings `#selected-count` up to date. */
export function picking(boxes, label) {
  function count() {
    const number = boxes().filter((box) => box.checked).length;
    say(find("#selected-count"), label(number));
    const everything = find("#select-all");
    if (!everything) return;
    everything.checked = number > 0 && number === boxes().length;
    everything.indeterminate = number > 0 && !everything.checked;
  }

  let last = null;
  on("click", ({ target, shiftKey }) => {
    const there = boxes();
    if (target.id === "select-all") {
      for (const box of there) box.checked = target.checked;
    } else if (there.includes(target)) {
      const ends = [target, last].map((box) => there.indexOf(box));
      if (shiftKey && ends[1] >= 0) {
        for (const box of there.slice(Math.min(...ends), Math.max(...ends) + 1)) box.checked = target.checked;
      }
      last = target;
    } else return;
    count();
  });
  count();
  return count;
}
