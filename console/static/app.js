// Everything here is a convenience: the pages work without it.
"use strict";

// Times read as people say them; the exact one is in the title. What ends is never said to last longer than it does.
const units = [["day", 86400, 2 * 86400], ["hour", 3600, 2 * 3600], ["minute", 60, 60]]; // each from how many seconds on
const relative = new Intl.RelativeTimeFormat("en");
function tellTimes(root) {
  for (const t of root.querySelectorAll("time")) {
    const at = new Date(t.dateTime), seconds = (at - Date.now()) / 1000;
    t.title = at.toLocaleString();
    if (t.dataset.exact) continue;
    const unit = units.find(([, , from]) => Math.abs(seconds) >= from);
    if (!unit) t.textContent = seconds > 0 ? "in a moment" : "just now";
    else if (seconds > -86400 && seconds < 30 * 86400) t.textContent = relative.format(Math.trunc((seconds + (seconds > 0 ? 30 : 0)) / unit[1]), unit[0]);
    else t.textContent = at.toLocaleString("en-GB", { day: "numeric", month: "short", hour: "2-digit", minute: "2-digit", year: at.getFullYear() === new Date().getFullYear() ? undefined : "numeric" });
  }
}

// The address of what is shown, also where the page came of a form. What came of that form is said here, and not again to
// whoever gets or keeps the address.
const search = location.search;
const here = () => (document.querySelector("[data-stream]")?.dataset.stream.replace(/\/live$/, "") || location.pathname) + search;
if (new URLSearchParams(search).has("done")) history.replaceState(null, "", location.pathname + location.hash);

// What is marked data-live is taken over from the page as it is now, where that has changed; what somebody has typed, opened
// or focused stays, and so does what they were told of their form.
const live = "[data-live][id]", fields = "textarea[id], input[id], select[id]";
const was = new Map([...document.querySelectorAll(live)].map((e) => [e.id, e.innerHTML]));
async function renew() {
  const answer = await fetch(here(), { headers: { Accept: "text/html" } });
  if (answer.status >= 500) return; // the next time, then
  if (!answer.ok || answer.redirected) { leave(); return; }
  document.getElementById("gone")?.remove();
  const fresh = new DOMParser().parseFromString(await answer.text(), "text/html");
  for (const old of document.querySelectorAll(live)) {
    const now = fresh.getElementById(old.id);
    if (!now || now.innerHTML === was.get(old.id) || old.querySelector(":scope > [data-stays]")) continue;
    was.set(old.id, now.innerHTML);
    swap(old, document.importNode(now, true));
  }
}
function swap(old, next) {
  const focused = old.contains(document.activeElement) ? document.activeElement : null;
  const selected = focused && focused.matches("textarea") ? [focused.selectionStart, focused.selectionEnd] : null;
  const key = (d, i) => d.querySelector(fields)?.id || i;
  const open = new Map([...old.querySelectorAll("details")].map((d, i) => [key(d, i), d.open]));
  const typed = new Map([...old.querySelectorAll(fields)].map((f) => [f.id, f.value]));
  [...next.querySelectorAll("details")].forEach((d, i) => { d.open = open.get(key(d, i)) ?? d.open; });
  for (const f of next.querySelectorAll(fields)) f.value = typed.get(f.id) || f.value;
  old.replaceWith(next);
  tellTimes(next);
  if (!focused) return;
  const same = (e) => e.tagName === focused.tagName && (e.id || e.href || e.textContent) === (focused.id || focused.href || focused.textContent);
  const again = [...next.querySelectorAll("a, button, summary, input, textarea")].find(same);
  again?.focus({ preventScroll: true });
  if (again && selected) again.setSelectionRange(...selected);
}

// Who is not let in any more is led to where they can log in, unless that would take away what they have typed.
function leave() {
  if (![...document.querySelectorAll("main " + fields.replace(", ", ", main "))].some((f) => f.value !== f.defaultValue)) { location.replace(here()); return; }
  if (document.getElementById("gone")) return;
  const p = document.createElement("p"), a = document.createElement("a");
  p.id = "gone";
  p.className = "trouble";
  p.setAttribute("role", "alert");
  a.href = "/console/login?to=" + encodeURIComponent(here());
  a.target = "_blank";
  a.textContent = "Log in in another tab";
  p.append("You are logged out. ", a, " and come back: what you have typed stays here.");
  document.getElementById("main").prepend(p);
}

function follow() {
  const again = () => { if (!document.hidden && document.querySelector(live)) renew().catch(() => {}); };
  addEventListener("visibilitychange", again); // somebody comes back to it
  const head = document.querySelector("[data-stream]");
  if (!head) { setInterval(again, 60000); return; }
  let running = Promise.resolve(), source;
  const listen = () => { // while somebody looks at it: a browser has six connections for all its tabs
    source?.close();
    if (document.hidden) return;
    source = new EventSource(head.dataset.stream + "?v=" + head.dataset.version);
    source.addEventListener("changed", () => { running = running.then(renew).catch(() => {}); });
    source.addEventListener("error", () => { // a browser does not come back to what it was refused
      if (source.readyState === EventSource.CLOSED) { again(); setTimeout(listen, 30000); }
    });
  };
  listen();
  addEventListener("visibilitychange", listen);
  addEventListener("pagehide", () => source?.close());
  addEventListener("pageshow", (e) => { if (e.persisted) { again(); listen(); } }); // the browser had kept it as it was
}

// j and k go through lists, as in other inboxes.
addEventListener("keydown", (e) => {
  if (e.ctrlKey || e.metaKey || e.altKey || e.target.closest("input, textarea")) return;
  const step = { j: 1, k: -1 }[e.key], items = [...document.querySelectorAll(".item")];
  if (!step || !items.length) return;
  const at = items.indexOf(document.activeElement);
  items[Math.min(Math.max(at + step, 0), items.length - 1)].focus();
});

// Passkeys: the page asks what is to be signed, the authenticator signs, and the form is sent
// with the answer.
async function ceremony(form, where, ask) {
  const answer = await fetch(where, { method: "POST", body: new URLSearchParams(new FormData(form)) });
  const known = { 401: "You are logged out. Log in in another tab, then come back and try again.", 409: "You have no confirmed passkey." };
  if (!answer.ok) throw new Error(known[answer.status] || "The server refused the request.");
  const { ceremony, options } = await answer.json();
  put(form, "ceremony", ceremony);
  return JSON.stringify((await ask(options)).toJSON());
}
function put(form, name, value) {
  let field = form.querySelector(`input[type=hidden][name="${name}"]`);
  if (!field) { field = document.createElement("input"); field.type = "hidden"; field.name = name; form.append(field); }
  field.value = value;
}
function complain(form, why) {
  let p = form.querySelector(".trouble");
  if (!p) { p = document.createElement("p"); p.className = "trouble"; p.setAttribute("role", "alert"); form.append(p); }
  p.textContent = why;
}
addEventListener("submit", async (e) => {
  const form = e.target, verdict = e.submitter && e.submitter.name === "verdict" ? e.submitter.value : "";
  const signs = form.dataset.sign && verdict !== "deny";
  if (!signs && !form.dataset.register) return;
  e.preventDefault();
  e.stopImmediatePropagation();
  if (verdict) put(form, "verdict", verdict);
  try {
    if (signs) {
      put(form, "assertion", await ceremony(form, form.dataset.sign, (o) => navigator.credentials.get({ publicKey: PublicKeyCredential.parseRequestOptionsFromJSON(o) })));
    } else {
      put(form, "credential", await ceremony(form, form.dataset.register, (o) => navigator.credentials.create({ publicKey: PublicKeyCredential.parseCreationOptionsFromJSON(o) })));
    }
    form.submit();
  } catch (why) {
    form.querySelector('input[type=hidden][name="verdict"]')?.remove();
    complain(form, "The passkey did not sign. " + (why.name === "NotAllowedError" ? "It was cancelled, or took too long." : why.message));
  }
}, true);

// One press is one request.
addEventListener("submit", (e) => {
  if (e.target.dataset.sent) { e.preventDefault(); return; }
  e.target.dataset.sent = "yes";
  setTimeout(() => { delete e.target.dataset.sent; }, 15000); // it did not get through, or was stopped
});
addEventListener("pageshow", () => { for (const f of document.forms) delete f.dataset.sent; });

tellTimes(document);
setInterval(() => tellTimes(document), 30000);
follow();

// A file that is dropped on a field is read into it.
for (const f of document.querySelectorAll("[data-drop]")) {
  f.addEventListener("dragover", (e) => e.preventDefault());
  f.addEventListener("drop", async (e) => {
    const [file] = e.dataTransfer.files;
    if (!file) return;
    e.preventDefault();
    f.value = await file.text();
  });
}
