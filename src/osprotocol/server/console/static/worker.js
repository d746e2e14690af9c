// Works while no page is open: shows a notification, and opens what it is about.

self.addEventListener("push", (event) => {
  const { text, link } = event.data.json();
  event.waitUntil(self.registration.showNotification(text, { tag: link, data: link }));
});

self.addEventListener("notificationclick", (event) => {
  event.notification.close();
  const { scope } = self.registration;
  const there = new URL(event.notification.data, location.origin);
  event.waitUntil(self.clients.openWindow(there.href.startsWith(scope) ? there.href : `${scope}inbox`));
});
