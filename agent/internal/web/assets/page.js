// Refreshes the server-rendered status page from the same view as JSON. Everything shown is
// untrusted text from other members: it is only ever assigned as text or as an attribute's
// value, never parsed as markup.

const eventsURL = "./v1/events";
const viewURL = "./page.json";
const minRefreshInterval = 250; // minimum ms between two refreshes triggered by events
const idleRefreshInterval = 2000; // ms between refreshes without events, so that ages and leases advance
const staleAfter = 6000; // ms without a refresh after which the page is marked as stale
const hiddenRefreshInterval = 15000; // ms between refreshes of a hidden tab, whose title is still visible

// --- Binding -------------------------------------------------------------

// getPath returns the field of item at a dotted path such as "verdict.text".
const getPath = (item, path) => path.split(".").reduce((v, k) => v?.[k], item);

function setText(el, value) {
  const text = value == null ? "" : String(value);
  if (el.textContent !== text) el.textContent = text;
}

// setAttr sets an attribute, or removes it for false, null and "". An href is set only if it
// starts like one of the agent's own paths, so an untrusted name cannot turn it into an external
// link. It is made relative, because a proxy may serve the page under a path of its own.
function setAttr(el, name, value) {
  if (value === false || value == null || value === "") {
    if (el.hasAttribute(name)) el.removeAttribute(name);
    return;
  }
  let text = value === true ? "" : String(value);
  if (name === "href") {
    if (!/^\/($|\?|#|v1\/)/.test(text)) return;
    text = `.${text}`;
  }
  if (el.getAttribute(name) !== text) el.setAttribute(name, text);
}

const openedByReader = new WeakSet(); // of <details> elements

// setOpen opens or closes a <details>, but only when the agent's choice has changed, so that a
// refresh does not undo a click. It never closes one that the reader has opened.
function setOpen(details, open) {
  if (details.hasAttribute("data-opened") === open) return;
  details.toggleAttribute("data-opened", open);
  details.open = open || openedByReader.has(details);
}

document.addEventListener("click", (e) => {
  const details = e.target.closest("summary")?.parentElement;
  if (!details) return;
  // The browser toggles it after this event.
  if (details.open) openedByReader.delete(details);
  else openedByReader.add(details);
});

// bind updates el and its descendants from item, as their data-text, data-attr, data-show,
// data-open and data-each attributes specify. The top of page.html describes these attributes.
function bind(el, item) {
  const { text, attr, show, open, each } = el.dataset;
  if (text) setText(el, getPath(item, text));
  if (attr) {
    for (const pair of attr.split(" ")) {
      const [name, path] = pair.split(":");
      setAttr(el, name, getPath(item, path));
    }
  }
  if (show) {
    const negated = show.startsWith("!");
    el.hidden = Boolean(getPath(item, negated ? show.slice(1) : show)) === negated;
  }
  if (open) setOpen(el, Boolean(getPath(item, open)));
  if (each) {
    bindList(el, getPath(item, each) ?? []);
    return; // its rows are bound to their own items
  }
  for (const child of el.children) {
    if (child.localName !== "template") bind(child, item);
  }
}

// bindList renders one row for each item. It reuses a row's element as long as its key exists,
// so that focus, selection and scroll position survive a refresh.
function bindList(el, items) {
  const template = el.querySelector(":scope > template");
  const rows = new Map();
  for (const row of el.children) {
    if (row === template) continue;
    rows.get(row.dataset.key)?.remove(); // of two rows with the same key, keep one
    rows.set(row.dataset.key, row);
  }
  let previous = template;
  for (const item of items) {
    let row = rows.get(item.key);
    if (row) {
      rows.delete(item.key);
    } else {
      // Inside an svg a template is an ordinary element, which is not drawn.
      row = (template.content ?? template).firstElementChild.cloneNode(true);
      row.dataset.key = item.key;
    }
    bind(row, item);
    if (previous.nextElementSibling !== row) previous.after(row);
    previous = row;
  }
  for (const row of rows.values()) row.remove();
}

// --- Refreshing ----------------------------------------------------------

const byId = (id) => document.getElementById(id);
const staleBanner = byId("stale");
const liveIndicator = byId("pulse");
let lastRefresh = Date.now(); // time of the last successful refresh
let lastError = "";
let view = null;
let paused = false;
let stream = null;
let timer = 0;
let fetching = false;
let refreshPending = false;

// refresh fetches and draws the view, and schedules the next refresh. A call during a fetch only
// makes the next refresh come sooner.
async function refresh() {
  clearTimeout(timer);
  if (fetching) {
    refreshPending = true;
    return;
  }
  fetching = true;
  try {
    const response = await fetch(viewURL + location.search, {
      headers: { Accept: "application/json" },
      cache: "no-store",
      signal: AbortSignal.timeout(10000),
    });
    if (!response.ok) throw new Error(`the agent responded with status ${response.status}`);
    const next = await response.json();
    if (paused && view) next.events = view.events;
    view = next;
    lastRefresh = Date.now();
    lastError = "";
    draw();
  } catch (err) {
    const isSilent = err instanceof TypeError || err instanceof DOMException; // refused, or timed out
    lastError = isSilent ? "the agent does not answer" : err.message;
  }
  fetching = false;
  showFreshness();
  const delay = refreshPending ? minRefreshInterval : document.hidden ? hiddenRefreshInterval : idleRefreshInterval;
  refreshPending = false;
  timer = setTimeout(refresh, delay);
}

// refreshSoon schedules a refresh as early as minRefreshInterval allows.
function refreshSoon() {
  if (fetching) {
    refreshPending = true;
    return;
  }
  clearTimeout(timer);
  timer = setTimeout(refresh, Math.max(0, minRefreshInterval - (Date.now() - lastRefresh)));
}

function draw() {
  const focus = document.activeElement;
  bind(document.head, view);
  bind(document.body, view);
  // Moving a row makes it lose the focus, so restore it.
  if (focus !== document.activeElement && focus?.isConnected) focus.focus({ preventScroll: true });
}

// showFreshness shows whether the data is live or stale: old figures must not look current.
function showFreshness() {
  const age = Date.now() - lastRefresh;
  const live = stream?.readyState === EventSource.OPEN;
  // Browsers throttle timers in hidden tabs, so there only a failed refresh marks the page as
  // stale.
  const isStale = lastError !== "" || (!document.hidden && age > staleAfter);
  document.documentElement.toggleAttribute("data-stale", isStale);
  liveIndicator.hidden = false;
  liveIndicator.toggleAttribute("data-live", live && !isStale);
  setText(liveIndicator, isStale ? "not live" : live ? "live" : "every 2 s");
  staleBanner.hidden = !isStale;
  if (isStale) {
    // The next draw restores the verdict.
    setText(byId("headline"), "The cluster's state is unknown");
    document.querySelector(".verdict").dataset.state = "unknown";
    document.title = `? no answer · ${document.querySelector('[data-text="node"]').textContent}`;
    const reason = lastError || "no update from the agent";
    setText(staleBanner, `This page is ${Math.round(age / 1000)} s old: ${reason}. Trying again.`);
  }
}

// subscribe opens the agent's event stream, and refreshes the page after each event.
function subscribe() {
  stream?.close();
  stream = new EventSource(eventsURL);
  stream.onopen = refreshSoon;
  stream.onerror = () => {
    // Browsers do not reconnect after a response that is not an event stream.
    if (stream.readyState === EventSource.CLOSED) setTimeout(() => !document.hidden && subscribe(), 5000);
    refreshSoon(); // finds out whether the agent has stopped
    showFreshness();
  };
  for (const type of [
    "joined", "updated", "suspect", "alive", "failed", "left", "forgotten", "stalled", "reset",
    "lock_acquired", "lock_released", "lock_lost", "redis_up", "redis_down",
  ]) stream.addEventListener(type, refreshSoon);
  stream.onmessage = refreshSoon;
}

// A hidden tab closes its stream, because browsers allow only six connections to a host.
document.addEventListener("visibilitychange", () => {
  if (document.hidden) stream?.close();
  else subscribe();
  refresh();
});

// --- Sorting, filtering and pausing ---------------------------------------

// setQueryParam changes a parameter of the page's URL and refreshes. The agent does the
// filtering and sorting, because the page has only the first rows of long lists. Both are part
// of the URL, so that they survive a reload.
function setQueryParam(parameter, value) {
  const url = new URL(location);
  if (value) url.searchParams.set(parameter, value);
  else url.searchParams.delete(parameter);
  history.replaceState(null, "", url);
  refreshSoon();
}

const columns = document.querySelectorAll("th[data-sort]");
const sortParam = () => new URLSearchParams(location.search).get("sort");

function markSortColumn() {
  for (const th of columns) {
    const by = th.dataset.sort;
    setAttr(th, "aria-sort", { [by]: "ascending", [`-${by}`]: "descending" }[sortParam()]);
  }
}

for (const th of columns) {
  const by = th.dataset.sort;
  const button = document.createElement("button");
  button.type = "button";
  button.textContent = th.textContent;
  th.replaceChildren(button);
  button.addEventListener("click", () => {
    // The third click returns to the agent's own order.
    setQueryParam("sort", { [by]: `-${by}`, [`-${by}`]: "" }[sortParam()] ?? by);
    markSortColumn();
  });
}
markSortColumn();

// Following the link to another span would load the page again, and close the opened timelines.
document.addEventListener("click", (e) => {
  const link = e.target.closest(".spans a");
  if (!link || e.ctrlKey || e.metaKey || e.shiftKey || e.altKey) return;
  e.preventDefault();
  setQueryParam("span", new URL(link.href).searchParams.get("span"));
});

const filter = byId("filter");
let filterTimer = 0;
filter.hidden = false;
filter.addEventListener("input", () => {
  clearTimeout(filterTimer);
  filterTimer = setTimeout(() => setQueryParam("filter", filter.value.trim()), 150); // debounce
});
// Back and Forward change the URL, but may keep the page as it was. The URL counts.
function followURL() {
  clearTimeout(filterTimer);
  filter.value = new URLSearchParams(location.search).get("filter") ?? "";
  markSortColumn();
  refreshSoon();
}
window.addEventListener("popstate", followURL);
window.addEventListener("pageshow", (e) => {
  const [navigation] = performance.getEntriesByType("navigation");
  if (e.persisted || navigation?.type === "back_forward") followURL();
});
document.addEventListener("keydown", (e) => {
  if (e.key !== "/" || e.target === filter || e.ctrlKey || e.metaKey || e.altKey) return;
  e.preventDefault();
  filter.select();
  filter.focus();
});

const pause = byId("pause");
pause?.removeAttribute("hidden");
pause?.addEventListener("click", () => {
  paused = !paused;
  pause.setAttribute("aria-pressed", String(paused));
  setText(pause, paused ? "resume" : "pause");
  if (!paused) refresh();
});

if (!document.hidden) subscribe(); // a tab that opens in the background subscribes when it is shown
timer = setTimeout(refresh, idleRefreshInterval);
setInterval(showFreshness, 1000);
