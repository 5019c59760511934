"use strict";
// The list of the Keys tab: a page of the keys that have a prefix, or of the children of a folder.

const PAGE_KEYS = 50;
const LAYOUTS = { "all keys": "", "folders at /": "/", "folders at :": ":" };

// The fragment of a page -> the cursor of the page before it.
const earlierPages = new Map();

// Like a keyspace's `page`, but one entry stands for all keys that continue to the same separator.
// It skips the rest of each subfolder, so it needs at most one request for each row.
async function folderPage({ space, prefix, by }, after, limit, signal) {
  const start = Math.max((space === "v2" ? rooted(prefix) : prefix).length, 1);
  const rows = new Map();
  for (let batch = limit, requests = 0; after !== null && rows.size < limit && requests < limit; requests++) {
    const known = rows.size;
    const { entries, next } = await keyspaces[space].page(prefix, after, Math.min(batch, limit - known), signal);
    let folder = "";
    for (const entry of entries) {
      folder = entry.key.slice(0, entry.key.indexOf(by, start) + 1);
      const key = folder || entry.key;
      if (!rows.has(key)) rows.set(key, folder ? { space, key, isDirectory: true } : entry);
    }
    after = next && folder ? max(next, keyspaces[space].past(folder)) : next;
    // Among large subfolders, a large batch would be wasted.
    batch = 2 * (rows.size - known) || limit;
  }
  return { entries: [...rows.values()], next: after };
}

// Keyspaces are listed in the order of their names. `from` is the keyspace that `after` belongs to.
async function readPage({ space, by, prefix = "", from, after = "" }, signal) {
  const entries = [];
  for (const each of spacesOf({ space }).filter(each => !from || each >= from)) {
    const room = PAGE_KEYS - entries.length;
    if (room <= 0) return { entries, next: { from: each } };
    const cursor = each === from ? after : "";
    const page = await (by ? folderPage({ space: each, prefix, by }, cursor, room, signal)
      : keyspaces[each].page(prefix, cursor, room, signal));
    entries.push(...page.entries);
    if (page.next) return { entries, next: { from: each, after: page.next } };
  }
  return { entries };
}

function pager({ space, by, prefix, from, after }, next) {
  const at = cursor => ({ space, by, prefix, ...cursor });
  if (next) earlierPages.set(fragment("keys", at(next)), { from, after });
  const earlier = earlierPages.get(fragment("keys", at({ from, after })));
  return element("span", { class: "pager" }, from && link("first", "keys", at({})),
    earlier && link("← previous", "keys", at(earlier)),
    next && element("a", { href: fragment("keys", at(next)), rel: "next" }, "next →"));
}

// `sizes` has the number of keys in each v3 folder.
function keyRow(entry, { space, by, prefix = "", from, after, ...selected }, { times, sizes }) {
  const { key, value, isDirectory } = entry;
  const parent = by ? (entry.space === "v2" && prefix ? rooted(prefix) : prefix).lastIndexOf(by) + 1 : 0;
  const name = brief(key.slice(parent) || key) || element("i", {}, "empty name");
  const size = entry.space === "v3" && sizes.get(key);
  const cells = isDirectory ? [
    element("a", { class: "folder", href: fragment("keys", { space: key === REDIS_ROOT ? entry.space : space, by, prefix: key }) }, name),
    element("i", {}, size ? counted(size, "key") : by ? "folder" : "directory"), "",
  ] : [
    element("a", {
      href: fragment("keys", { space, by, prefix, from, after, in: entry.space, key }),
      "aria-current": entry.space === selected.in && key === (selected.key ?? "") && "true",
    }, name),
    preview(value), bytes(value.length),
  ];
  return { id: `${entry.space} ${key}`, cells: [badge(entry.space), ...cells, expiry(entry, times)] };
}

function keyTools({ space, by, prefix = "" }) {
  return element("div", { class: "bar tools" }, choice("keys", { space, by, prefix }, "by", LAYOUTS),
    writableSpaces().length > 0 ? button("New key", () => openCreator(space, prefix), { id: "create" })
      : remark(whyReadOnly("v3")));
}

view("keys", "list", (parameters, signal) => {
  const { space, prefix = "" } = parameters;
  const sizes = new Map();
  let shown = null;

  async function read() {
    const { entries, next } = await readPage(parameters, signal);
    const total = spacesOf(parameters).includes("v3") ? await v3.count(prefix, signal) : null;
    const uncounted = entries.filter(entry => entry.isDirectory && entry.space === "v3");
    return { entries, next, total, uncounted, times: await leaseTimes(entries, signal) };
  }

  return async () => {
    // Folders are shown first, and counted in a second step.
    if (!shown?.uncounted.length) shown = await read();
    else await mapFew(shown.uncounted.splice(0), async ({ key }) => sizes.set(key, await v3.count(key, signal)));
    const { entries, next, total, uncounted, times } = shown;
    const rows = entries.map(entry => keyRow(entry, parameters, { times, sizes }));
    const columns = { "": "space", key: "name", value: "preview", size: "short optional", expires: "medium optional" };
    const totals = `${counted(entries.length, "row")} on this page`
      + (total === null ? "" : `; ${counted(total, "v3 key")} in all`);
    const content = [keyTools(parameters), element("div", { class: "bar" }, parents("keys", parameters),
      element("span", { class: "remark" }, totals), pager(parameters, next)), unlistedRedisKeys(parameters)];
    if (rows.length > 0) content.push(table(columns, rows));
    else content.push(remark(next || parameters.from ? "No keys on this page." : "No keys here."));
    if (rows.length === 0 && space && !parameters.from) content.push(await otherMatches(space, prefix, signal));
    return { content, isBusy: uncounted.length > 0 };
  };
}, ["in", "key", "revision", "base", "until", "as"]);

async function otherMatches(space, prefix, signal) {
  const other = space !== "v2" ? "v2" : viewer.redis ? "redis" : "v3";
  const found = viewer[other] && (await keyspaces[other].page(prefix, "", 1, signal)).entries.length > 0;
  return found && warning(link(`Keys with this prefix exist in the ${other} keyspace.`, "keys", { space: other, prefix }));
}
