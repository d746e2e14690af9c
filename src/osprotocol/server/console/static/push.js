// Notifications on this device: its browser gives an address at the push service of its maker, and a form sends that.

import { find, on, say, url } from "./page.js";

const WORKER = url("/worker.js");
const form = find("#add-device");
const problem = find("#device-problem");
const policy = globalThis.trustedTypes?.createPolicy("osprotocol-worker", { createScriptURL: () => WORKER });

// Binary data as base64 for addresses, and back.
const plain = (text) => atob(text.replaceAll("-", "+").replaceAll("_", "/"));
const data = (text) => Uint8Array.from(plain(text), (one) => one.charCodeAt(0));
const text = (buffer) =>
  btoa(String.fromCharCode(...new Uint8Array(buffer))).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");

async function subscribe() {
  if (!("PushManager" in globalThis)) throw new Error("This browser cannot show notifications of this page.");
  if ((await Notification.requestPermission()) !== "granted") {
    throw new Error("Notifications are blocked. Allow them for this page in the settings of the browser.");
  }
  const { pushManager } = await navigator.serviceWorker.register(policy ? policy.createScriptURL(WORKER) : WORKER);
  await navigator.serviceWorker.ready;
  // An address that was made for another server is of no use to this one.
  await (await pushManager.getSubscription())?.unsubscribe();
  return pushManager.subscribe({ userVisibleOnly: true, applicationServerKey: data(form.dataset.key) });
}

on("click", async ({ target }) => {
  if (!form || target !== find("button", form)) return;
  problem.hidden = true;
  try {
    const device = await subscribe();
    form.elements.endpoint.value = device.endpoint;
    form.elements.key.value = text(device.getKey("p256dh"));
    form.elements.auth.value = text(device.getKey("auth"));
    form.requestSubmit();
  } catch (error) {
    problem.hidden = false;
    say(problem, error.message);
  }
});
