// Find anything: Ctrl or Cmd K opens one field, and the server answers while one types.

import { fragmentOf } from "./fragment.js";
import { all, find, isPlain, main, on, plural, say, url } from "./page.js";

const isMac = /Mac|iP/.test(navigator.platform);
const dialog = find("#find");
const field = dialog && find("input", dialog);
const list = dialog && find("[data-found]", dialog);
let timer = 0;
let shown = null;

/** The buttons of the page below that fit. Choosing one leads to it; to press it is a step of its own. */
function buttonsFor(text) {
  const has = (button) => button.textContent.toLowerCase().includes(text.toLowerCase());
  const inSight = all(":is(a, button, summary).button", main).filter((button) => button.getClientRects().length);
  return inSight.filter(has).slice(0, text ? 6 : 0).map((button) => {
    const item = document.createElement("li");
    const way = document.createElement("a");
    way.href = "#main";
    way.textContent = `${button.textContent.trim()} (on this page)`;
    way.onclick = (event) => {
      event.preventDefault();
      dialog.close();
      button.focus();
    };
    item.append(way);
    return item;
  });
}

async function look() {
  const text = field.value.trim();
  const found = await fragmentOf(url(`/find?q=${encodeURIComponent(text)}`)).catch(() => null);
  if (!found || text !== field.value.trim()) return;
  const here = document.createElement("ul");
  here.className = "rows";
  here.append(...buttonsFor(text));
  list.replaceChildren(here, document.importNode(find(".found", found.content), true));
  shown = text;
  say(find("[role=status]", dialog), plural(all("a", list).length, "result"));
}

function open() {
  if (!dialog.open) dialog.showModal();
  field.select();
  look();
}

if (dialog) {
  for (const key of all("[data-find] kbd")) say(key, isMac ? "⌘K" : "Ctrl K");
  on("keydown", (event) => {
    if (event.key.toLowerCase() !== "k" || !(isMac ? event.metaKey : event.ctrlKey) || event.shiftKey) return;
    event.preventDefault();
    if (!find("dialog[open]:not(#find)")) open();
  });
  on("click", (event) => {
    if (!event.target.closest("[data-find]") || !isPlain(event)) return;
    event.preventDefault();
    open();
  });
  field.addEventListener("input", () => {
    clearTimeout(timer);
    timer = setTimeout(look, 150);
  });
  dialog.addEventListener("keydown", (event) => {
    const results = all("a", list);
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step) {
      event.preventDefault();
      const next = results.indexOf(document.activeElement) + step;
      (results[Math.min(next, results.length - 1)] ?? field).focus();
    } else if (event.key === "Enter" && event.target === field && shown === field.value.trim() && results.length) {
      event.preventDefault();
      results[0].click();
    }
  });
}
