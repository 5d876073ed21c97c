// Only passkeys need this script. Everything else works without it.
"use strict";

// Times are shown relative to now, with the exact time in the title. A deadline is rounded down to whole units.
const units = [["day", 86400, 2 * 86400], ["hour", 3600, 2 * 3600], ["minute", 60, 60]]; // name, seconds, and the seconds from which it is used
const long = new Intl.RelativeTimeFormat("en"), narrow = new Intl.RelativeTimeFormat("en", { style: "narrow" });
function showRelativeTimes(root) {
  for (const t of root.querySelectorAll("time")) {
    const at = new Date(t.dateTime), seconds = (at - Date.now()) / 1000;
    t.title = at.toLocaleString();
    if (t.dataset.exact) continue;
    const unit = units.find(([, , from]) => Math.abs(seconds) >= from);
    const inRow = t.closest(".when"), relative = inRow ? narrow : long; // a row has little room
    if (!unit) t.textContent = seconds <= 0 ? "just now" : inRow ? "in <1m" : "in a moment";
    else if ((seconds > -86400 || inRow) && seconds > -30 * 86400 && seconds < 30 * 86400) t.textContent = relative.format(Math.trunc((seconds + (seconds > 0 ? 30 : 0)) / unit[1]), unit[0]);
    else if (inRow) t.textContent = at.toLocaleDateString("en-GB", { day: "2-digit", month: "short", year: "2-digit" });
    else t.textContent = at.toLocaleString("en-GB", { day: "numeric", month: "short", hour: "2-digit", minute: "2-digit", year: at.getFullYear() === new Date().getFullYear() ? undefined : "numeric" });
  }
}

// The page's GET address, also if it was rendered for a POST. "done" is removed from the address bar, so that a
// bookmark or a shared link does not repeat the notice.
const search = location.search;
const pageURL = () => (document.querySelector("[data-stream]")?.dataset.stream.replace(/\/live$/, "") || location.pathname) + search;
if (new URLSearchParams(search).has("done")) history.replaceState(null, "", location.pathname + location.hash);

// Elements with data-live are replaced when the server's version of them changes. Typed text, ticks, open details, the focus
// and a form's error message are kept. Those with data-follows are replaced too, but are no reason to fetch the page.
const live = "[data-live][id]", replaced = live + ", [data-follows][id]", fields = "textarea[id], input[id], select[id]";
const rendered = new Map([...document.querySelectorAll(replaced)].map((e) => [e.id, e.innerHTML]));
async function refresh() {
  const response = await fetch(pageURL(), { headers: { Accept: "text/html" } });
  if (response.status >= 500) return; // try again at the next refresh
  if (!response.ok || response.redirected) { onLoggedOut(); return; }
  document.getElementById("gone")?.remove();
  const fresh = new DOMParser().parseFromString(await response.text(), "text/html");
  for (const old of document.querySelectorAll(replaced)) {
    const now = fresh.getElementById(old.id);
    if (!now || now.innerHTML === rendered.get(old.id) || old.querySelector(":scope > [data-stays]")) continue;
    rendered.set(old.id, now.innerHTML);
    swap(old, document.importNode(now, true));
  }
}
function swap(old, next) {
  const focused = old.contains(document.activeElement) ? document.activeElement : null;
  const selected = focused && focused.matches("textarea") ? [focused.selectionStart, focused.selectionEnd] : null;
  const key = (d, i) => d.id || d.querySelector(fields)?.id || i;
  const open = new Map([...old.querySelectorAll("details")].map((d, i) => [key(d, i), d.open]));
  const typed = new Map([...old.querySelectorAll(fields)].map((f) => [f.id, f.value]));
  [...next.querySelectorAll("details")].forEach((d, i) => { d.open = open.get(key(d, i)) ?? d.open; });
  for (const f of next.querySelectorAll(fields)) f.value = typed.get(f.id) || f.value;
  for (const p of next.querySelectorAll("[data-batch]")) p.hidden = !!document.querySelector(`[data-rows="${p.dataset.batch}"]`);
  for (const box of next.querySelectorAll('[name="row"]')) box.checked = !!document.getElementById(box.id)?.checked;
  old.replaceWith(next);
  offerSelectAll(next);
  showRelativeTimes(next);
  if (!focused) return;
  const nameOf = (e) => [e.tagName, e.form?.getAttribute("action"), e.id || e.href || e.textContent].join(" "); // rows have buttons with equal labels
  const same = (e) => nameOf(e) === nameOf(focused);
  const again = [...next.querySelectorAll("a, button, summary, input, textarea")].find(same);
  again?.focus({ preventScroll: true });
  if (again && selected) again.setSelectionRange(...selected);
}

// A visitor who has lost access is sent to the login, unless that would discard typed text.
function onLoggedOut() {
  if (![...document.querySelectorAll("main " + fields.replace(", ", ", main "))].some((f) => f.value !== f.defaultValue)) { location.replace(pageURL()); return; }
  if (document.getElementById("gone")) return;
  const p = document.createElement("p"), a = document.createElement("a");
  p.id = "gone";
  p.className = "trouble";
  p.setAttribute("role", "alert");
  a.href = "/console/login?to=" + encodeURIComponent(pageURL());
  a.target = "_blank";
  a.textContent = "Log in in another tab";
  p.append("You are logged out. ", a, " and come back: what you have typed stays here.");
  document.getElementById("main").prepend(p);
}

function watchChanges() {
  const again = () => { if (!document.hidden && document.querySelector(live)) refresh().catch(() => {}); };
  addEventListener("visibilitychange", again); // the tab became visible
  const head = document.querySelector("[data-stream]");
  if (!head) { setInterval(again, 60000); return; }
  let running = Promise.resolve(), source;
  const listen = () => { // only while the tab is visible: a browser has six connections for all its tabs
    source?.close();
    if (document.hidden) return;
    source = new EventSource(head.dataset.stream + "?v=" + head.dataset.version);
    source.addEventListener("changed", () => { running = running.then(refresh).catch(() => {}); });
    source.addEventListener("error", () => { // a browser does not reconnect after an error status
      if (source.readyState === EventSource.CLOSED) { again(); setTimeout(listen, 30000); }
    });
  };
  listen();
  addEventListener("visibilitychange", listen);
  addEventListener("pagehide", () => source?.close());
  addEventListener("pageshow", (e) => { if (e.persisted) { again(); listen(); } }); // restored from the back/forward cache
}

// j and k move through lists, as in other inboxes.
addEventListener("keydown", (e) => {
  if (e.ctrlKey || e.metaKey || e.altKey || e.target.closest("input, textarea")) return;
  const step = { j: 1, k: -1 }[e.key], items = [...document.querySelectorAll(".item")];
  if (!step || !items.length) return;
  const at = items.indexOf(document.activeElement);
  items[Math.min(Math.max(at + step, 0), items.length - 1)].focus();
});

// Passkeys: fetch the challenge, let the authenticator sign it, and submit the form with the result.
async function ceremony(form, where, ask) {
  const response = await fetch(where, { method: "POST", body: new URLSearchParams(new FormData(form)) });
  const known = { 401: "You are logged out. Log in in another tab, then come back and try again.", 409: "You have no confirmed passkey." };
  if (!response.ok) throw new Error(known[response.status] || "The server refused the request.");
  const { ceremony, options } = await response.json();
  setHidden(form, "ceremony", ceremony);
  return JSON.stringify((await ask(options)).toJSON());
}
function setHidden(form, name, value) {
  let field = form.querySelector(`input[type=hidden][name="${name}"]`);
  if (!field) { field = document.createElement("input"); field.type = "hidden"; field.name = name; form.append(field); }
  field.value = value;
}
function showError(form, why) {
  let p = form.querySelector(".trouble");
  if (!p) { p = document.createElement("p"); p.className = "trouble"; p.setAttribute("role", "alert"); form.append(p); }
  p.textContent = why;
}
addEventListener("submit", (e) => { // Enter in a form that decides; see parts.html
  if (e.submitter?.getAttribute("formmethod") !== "dialog") return;
  e.preventDefault();
  e.stopImmediatePropagation();
  showError(e.target, "Enter does nothing here. Press the button that you mean.");
}, true);
addEventListener("submit", async (e) => {
  const form = e.target, verdict = e.submitter && e.submitter.name === "verdict" ? e.submitter.value : "";
  const signs = form.dataset.sign && verdict !== "deny";
  if (!signs && !form.dataset.register) return;
  e.preventDefault();
  e.stopImmediatePropagation();
  if (verdict) setHidden(form, "verdict", verdict);
  try {
    if (signs) {
      setHidden(form, "assertion", await ceremony(form, form.dataset.sign, (o) => navigator.credentials.get({ publicKey: PublicKeyCredential.parseRequestOptionsFromJSON(o) })));
    } else {
      setHidden(form, "credential", await ceremony(form, form.dataset.register, (o) => navigator.credentials.create({ publicKey: PublicKeyCredential.parseCreationOptionsFromJSON(o) })));
    }
    form.submit();
  } catch (why) {
    form.querySelector('input[type=hidden][name="verdict"]')?.remove();
    showError(form, "The passkey did not sign. " + (why.name === "NotAllowedError" ? "It was cancelled, or took too long." : why.message));
  }
}, true);

// A double click submits once.
addEventListener("submit", (e) => {
  if (e.target.dataset.sent) { e.preventDefault(); return; }
  e.target.dataset.sent = "yes";
  setTimeout(() => { delete e.target.dataset.sent; }, 15000); // the request failed or was stopped
});
addEventListener("pageshow", () => { for (const f of document.forms) delete f.dataset.sent; });

showRelativeTimes(document);
setInterval(() => showRelativeTimes(document), 30000);
watchChanges();

// A list can be selected or cleared at once. Select all skips the rows that need a tick of their own.
function offerSelectAll(root) {
  for (const p of root.querySelectorAll("[data-select]")) {
    p.hidden = false;
    p.addEventListener("click", ({ target }) => {
      const all = target.value === "all", rows = all ? '[name="row"]:not([data-own-tick])' : '[name="row"]';
      if (target.value) for (const box of target.form.querySelectorAll(rows)) box.checked = all;
      saveTicks();
    });
  }
}
offerSelectAll(document);

// Ticks survive Back and a reload. They are kept by the checkbox's value, which names the call, because the rows may have moved.
function saveTicks() {
  history.replaceState({ ticks: [...document.querySelectorAll('[name="row"]:checked')].map((box) => box.value) }, "");
}
addEventListener("change", (e) => { if (e.target.name === "row") saveTicks(); });
if (history.state?.ticks) for (const box of document.querySelectorAll('[name="row"]')) box.checked = history.state.ticks.includes(box.value);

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
