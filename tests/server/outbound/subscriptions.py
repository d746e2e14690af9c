"""A browser's subscription to push messages: its keys, and a script that gives them to a page."""

BROWSER = "BCVxsr7N_eNgVRqvHtD0zTZsEc6-VV-JvLexhqUzORcxaOzi6-AYWXvTBHm4bjyPjs7Vd8pZGH6SRpkNtoIAiw4"
AUTH = "BTBZMqHH6r4Tts7J_aSIgg"
# No push service can be reached here: the browser gives an address as if there were one.
SUBSCRIBED = f"""
const plain = (text) => atob(text.replaceAll("-", "+").replaceAll("_", "/"));
const data = (text) => Uint8Array.from(plain(text), (one) => one.charCodeAt(0));
PushManager.prototype.subscribe = async (options) => {{
  if (options.applicationServerKey.length !== 65) throw new Error("no key");
  const keys = {{ p256dh: data("{BROWSER}"), auth: data("{AUTH}") }};
  return {{ endpoint: "https://push.example/1", getKey: (name) => keys[name].buffer }};
}};
"""
