"use strict";
// What all tabs share: elements, bytes as text, links, and views that refresh themselves.
// Keys and values are strings with one character per byte. They enter the page only as text nodes.

const $ = id => document.getElementById(id);

function element(tag, attributes, ...children) {
  const made = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) if (value) made.setAttribute(name, value);
  made.append(...children.flat(2).filter(child => child != null && child !== false));
  return made;
}

function make(tag, words, into, style) {
  const made = element(tag, { class: style }, words);
  into.append(made);
  return made;
}

const remark = (...children) => element("p", { class: "remark" }, ...children);
const warning = (...children) => element("p", { class: "warning" }, ...children);

function button(words, onclick, attributes = {}) {
  return Object.assign(element("button", { type: "button", ...attributes }, words), { onclick });
}

// `columns` maps each heading to the class of its cells. A row is its cells, or { cells, id, style }.
function table(columns, rows, drawHeading = words => words) {
  const styles = Object.values(columns);
  const headings = Object.keys(columns);
  const row = (tag, { cells, id, style }) => element("tr", { "data-id": id, class: style },
    cells.map((cell, at) => element(tag, { class: styles[at], "data-label": headings[at] }, cell)));
  return element("table", { class: "data", "data-id": headings.join() },
    element("thead", {}, row("th", { cells: headings.map(drawHeading) })),
    element("tbody", {}, rows.map(each => row("td", each.cells ? each : { cells: each }))));
}

// Changes only what differs, so that a refresh keeps the selection, the focus and a begun click.
// An element with a `data-id` also survives when others come or go before it.
function patch(parent, wanted) {
  const idOf = node => node.dataset?.id;
  const named = new Map([...parent.children].filter(idOf).map(node => [idOf(node), node]));
  let old = parent.firstChild;
  const pass = () => {
    const passed = old;
    old = old.nextSibling;
    named.delete(idOf(passed));
    return passed;
  };
  for (const node of wanted) {
    while (named.has(idOf(node)) && idOf(old) !== idOf(node)) pass().remove();
    if (old?.nodeName === node.nodeName && idOf(old) === idOf(node)) update(pass(), node);
    else parent.insertBefore(node, old);
  }
  while (old) pass().remove();
}

function update(old, node) {
  if (old.nodeValue !== node.nodeValue) old.nodeValue = node.nodeValue;
  if (!(old instanceof Element)) return;
  for (const name of old.getAttributeNames()) if (!node.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of node.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  old.onclick = node.onclick;
  patch(old, [...node.childNodes]);
}

const fill = (parent, ...content) => patch(parent, content.flat(Infinity).filter(Boolean));

const chartAxis = () =>
  ({ stroke: getComputedStyle(document.body).color, grid: { stroke: "#8883" }, ticks: { stroke: "#8883" } });

// ---- Numbers and text ----

// Such as "1 min 29 s". What does not fit into `units` adjacent units is left out, never rounded up.
function seconds(time, units = 2) {
  let rest = Math.round(time);
  const parts = Object.entries({ d: 86400, h: 3600, min: 60, s: 1 }).map(([unit, length]) => {
    const count = Math.floor(rest / length);
    rest %= length;
    return count > 0 && `${count} ${unit}`;
  });
  return parts.slice(parts.findIndex(Boolean)).slice(0, units).filter(Boolean).join(" ") || "0 s";
}

const exactSeconds = time => seconds(time, Infinity);
const bytes = count => count == null ? "-" : count < 1e3 ? `${count} B`
  : count < 1e6 ? `${(count / 1e3).toFixed(count < 1e4 ? 1 : 0)} kB`
  : count < 1e9 ? `${(count / 1e6).toFixed(count < 1e7 ? 1 : 0)} MB` : `${(count / 1e9).toFixed(1)} GB`;
const number = value => value == null ? "-" : value.toLocaleString("en");
const counted = (count, noun) => `${number(count)} ${noun}${count === 1 ? "" : "s"}`;
const clock = time => new Date(time).toLocaleTimeString("en-GB");
const day = time => new Date(time).toLocaleDateString("sv");
const moment = time => day(time) === day(Date.now()) ? clock(time) : `${day(time)} ${clock(time)}`;

// Unlike those of Math, these also take a BigInt or a string.
const max = (one, other) => one > other ? one : other;
const min = (one, other) => one < other ? one : other;

function commonPrefix(one, other) {
  let same = 0;
  while (same < one.length && one[same] === other[same]) same += 1;
  return one.slice(0, same);
}

const fromArray = array => Array.from(array, byte => String.fromCharCode(byte)).join("");
const toArray = data => Uint8Array.from(data, byte => byte.charCodeAt(0));
const fromText = text => /[^\0-\x7f]/.test(text) ? fromArray(new TextEncoder().encode(text)) : text;
const hex = byte => byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0");
const unhex = (_, digits) => String.fromCharCode(parseInt(digits, 16));

// Null unless the bytes are UTF-8.
function toText(data) {
  if (!/[^\0-\x7f]/.test(data)) return data;
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(toArray(data));
  } catch {
    return null;
  }
}

// One line in which no character is hidden or reorders the others. `unescaped` reverses it.
function escaped(data) {
  const text = toText(data);
  const escape = part => part === "\\" ? "\\\\" : [...part].map(byte => `\\x${hex(byte)}`).join("");
  return text === null ? data.replace(/[^ -[\]-~]/g, escape)
    : text.replace(/[\\\p{C}\p{Zl}\p{Zp}]/gu, part => escape(fromText(part)));
}

const unescaped = text => fromText(text)
  .replace(/\\(?:\\|x([0-9a-f]{2}))/gi, (all, digits) => digits ? unhex(all, digits) : "\\");

// Whether bytes are one line of text that hides nothing. Joiners and tags are ordinary parts of emoji
// and of words in other scripts.
const isPlain = data => toText(data) !== null
  && !/[\p{C}\p{Zl}\p{Zp}]/u.test(toText(data).replace(/(?<=[^\0-\x7f])[\u200c\u200d\u{e0020}-\u{e007f}]/gu, ""));

// Plain text is shown as it is typed. Only other bytes need escapes.
const asText = data => isPlain(data) ? toText(data) : escaped(data);

// Drops the start of a UTF-8 sequence that was cut.
const wholeCharacters = data => data.replace(/(?:[\xc2-\xdf]|[\xe0-\xef][\x80-\xbf]?|[\xf0-\xf4][\x80-\xbf]{0,2})$/, "");

const cut = (data, most) => data.length <= most ? data : wholeCharacters(data.slice(0, most));
const brief = (data, most = 200) => asText(cut(data, most)) + (data.length > most ? "…" : "");

// ---- Links ----

// Such as #keys?prefix=/a/&space=v3.
function fragment(tab, parameters = {}) {
  const query = Object.entries(parameters).filter(([, value]) => value).map(([name, value]) =>
    `${name}=${String(value).replace(/[^\w/:.~-]/g, byte => `%${hex(byte)}`)}`);
  return `#${tab}${query.length ? "?" : ""}${query.join("&")}`;
}

// The bytes that a part of a URL stands for.
const unquoted = text => fromText(text).replace(/%([0-9a-f]{2})/gi, unhex);

function place() {
  const [tab, query = ""] = location.hash.slice(1).split(/\?(.*)/s);
  const pairs = query.split("&").map(pair => pair.split(/=(.*)/s));
  return { tab, parameters: Object.fromEntries(pairs.map(([name, value = ""]) => [name, unquoted(value)])) };
}

const link = (words, tab, parameters) => element("a", { href: fragment(tab, parameters) }, words);
const keyLink = (space, key, words = brief(key)) => link(words, "keys", { prefix: key, in: space, key });
const leaseLink = id => link(leaseName(id), "leases", { id: leaseName(id) });
const badge = space => element("span", { class: `badge ${isRedis(space) ? "redis" : space}` }, space);

// Links of which one is in effect. `options` maps their words to the values of the parameter `name`.
const choice = (tab, parameters, name, options) => element("span", { class: "choice", "data-id": name },
  Object.entries(options).map(([words, value]) => element("a", {
    href: fragment(tab, { ...parameters, [name]: value }), "aria-current": (parameters[name] ?? "") === value && "true",
  }, words)));

// The prefix, with a link to each of its parents.
function parents(tab, { space, by, prefix = "" }) {
  const parts = prefix.match(by === ":" ? /:?[^:]+:?|:+/g : /\/?[^/]+\/?|\/+/g) ?? [];
  return element("p", { class: "parents" }, prefix !== "" && link("all", tab, { space, by }), parts.map((part, at) =>
    [" › ", link(brief(part), tab, { space, by, prefix: parts.slice(0, at + 1).join("") })]));
}

// ---- Views ----

const STALE_MS = 6000;
const pause = ms => new Promise(resolve => setTimeout(resolve, ms));

// What the page knows of the node that serves it.
const own = { name: "this node", isRaft: false, lacksQuorum: false };

// Says whose view a section shows, and marks it when that is out of date.
class Source {
  static all = [];

  constructor(id) {
    this.section = $(id);
    this.line = this.section.querySelector(".source");
    this.reset();
    Source.all.push(this);
  }

  reset() {
    Object.assign(this, { time: null, error: null, words: "", isLive: true, isLocal: false });
    this.draw();
  }

  updated(words, isLive = true, isLocal = false) {
    Object.assign(this, { time: Date.now(), error: null, words, isLive, isLocal });
    this.draw();
  }

  failed(error) {
    this.error = error.message;
    this.draw();
  }

  draw() {
    const { time, error, words, isLive, isLocal } = this;
    const isStale = time !== null && (error !== null || isLive && Date.now() - time > STALE_MS);
    const text = time === null ? error ?? "Loading…"
      : isStale ? `Stale since ${clock(time)}: ${error ?? `waiting for ${own.name}`}.`
      : !isLive ? `${words} As of ${clock(time)}.` : isLocal ? words : `${words} Live.`;
    if (this.line.textContent !== text) this.line.textContent = text;
    this.line.classList.toggle("bad", isStale || error !== null);
    this.section.classList.toggle("stale", isStale);
  }
}
setInterval(() => Source.all.forEach(source => source.draw()), 1000);

// Tab -> its views. `open(parameters, signal)` returns a function that reads the view once and
// returns { content, isBusy, isFinal }: a busy view is read again at once, a final one never.
// A view that does not read the keyspace also returns `origin`, which says where its data is from.
// The content stays on the screen, and so does the scroll position, if only `minor` parameters change.
const views = {};
function view(tab, id, open, minor = []) {
  (views[tab] ??= []).push({ source: new Source(id), open, minor, subject: null });
}

async function follow(shown, parameters, signal) {
  const { source, open, minor } = shown;
  const body = source.section.querySelector(".content");
  const read = open(parameters, signal);
  source.section.hidden = !read;
  const subject = JSON.stringify(Object.entries(parameters).filter(([name]) => name && !minor.includes(name)).sort());
  if (minor.length === 0 || subject !== shown.subject) {
    source.reset();
    body.replaceChildren();
  }
  shown.subject = subject;
  while (read && !signal.aborted) {
    const began = Date.now();
    try {
      if (!document.hidden) {
        const isLocal = readsLocally();
        const whose = isLocal ? `${own.name} has no quorum, so this is its own copy, which may be behind.`
          : `Quorum read through ${own.name}.`;
        const { content, isBusy, isFinal, origin } = await read();
        if (signal.aborted) return;
        fill(body, content);
        source.updated(origin ?? whose, !isFinal, isLocal && !origin);
        source.line.classList.toggle("warning", isLocal && !origin);
        if (isFinal) return;
        if (isBusy) continue;
      }
    } catch (error) {
      if (signal.aborted) return;
      if (error.isDenied) {
        body.replaceChildren();
        source.reset();
      }
      source.failed(error);
    }
    // A slow node is asked less often.
    await pause(Math.min(1000 + Date.now() - began, 3000));
  }
}

// Opens the views of the current tab again.
const reopen = () => dispatchEvent(new Event("hashchange"));

const readsLocally = () => own.isRaft && own.lacksQuorum;

// Like `map`, but leaves some of the browser's six connections to the other views.
async function mapFew(items, work) {
  const results = [];
  let next = 0;
  await Promise.all([0, 1, 2].map(async () => {
    for (let at; (at = next++) < items.length;) results[at] = await work(items[at]);
  }));
  return results;
}
