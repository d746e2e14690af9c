// Pages of this server, read by script. No HTML comes from anywhere else.

import { find, url } from "./page.js";
import { setDatabaseAway, setState } from "./state.js";
import { localize } from "./times.js";

const policy = globalThis.trustedTypes?.createPolicy("osprotocol", { createHTML: (text) => text });
const parse = (text) => new DOMParser().parseFromString(policy ? policy.createHTML(text) : text, "text/html");

/** A page that costs little, for what every page has: the number of the inbox and the token of forms. */
export const LIGHT = url("/find");

/** The page at an address as it is now, and its content; null when there is none any more. */
export async function fragmentOf(address) {
  const target = new URL(address, location.href);
  target.searchParams.set("fragment", "1");
  const answer = await fetch(target, { signal: AbortSignal.timeout(10000) });
  setDatabaseAway(answer.headers.has("Osp-Database"));
  const isOut = answer.redirected && new URL(answer.url).pathname === url("/sign-in");
  if (isOut || answer.status === 404) {
    setState(isOut ? "out" : "gone");
    return null;
  }
  if (!answer.ok) throw new Error(`${answer.status}`);
  const page = parse(await answer.text());
  const content = find("#main", page);
  if (!content) return null;
  localize(content);
  return { page, content };
}
