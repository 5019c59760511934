"use strict";
// The list of the Changes tab: what happened to the v3 keys of a prefix, newest first.
// It begins at the revision `until`. With `expand`, it shows more keys, of that revision alone.

const CHANGES_PAGE = { rows: 50, limit: 5 };
const EXPANDED_PAGE = { rows: 1, limit: 1000 };

// The search behind the list. The chart waits for it, because they compete for the node.
let listedSearch = null;

async function showChange({ key, modified }) {
  const side = async revision => [`revision ${revision}`, await v3.get(key, undefined, revision)];
  await showDialog("What changed", [keyTitle("v3", key), comparison(await side(modified - 1n), await side(modified))]);
}

function entryLine(entry) {
  const { key, value, modified, version, lease } = entry;
  const undo = () => restoreKey(key, modified - 1n, entry);
  const actions = [
    actionButton("Compare", "compare", () => showChange(entry)), " ",
    lease ? element("span", { class: "remark" }, "leased") : !whyReadOnly("v3") && actionButton(version ? "Undo" : "Restore", "undo", undo),
  ];
  return { cells: [kindBadge(entry), keyLink("v3", key), preview(value)], actions };
}

function summaryLine({ puts, deletes }) {
  const parts = [deletes > 0 && `${counted(deletes, "key")} deleted`, puts > 0 && `${counted(puts, "key")} written`];
  return { style: "summary", cells: ["", element("b", { class: deletes > 0 && "bad" }, parts.filter(Boolean).join(", ")), ""] };
}

function changeRows(change, { prefix = "", period, expand }) {
  const { revision, time, puts, deletes, entries } = change;
  const hidden = puts + deletes - entries.length;
  const more = expand ? element("i", {}, `${number(hidden)} are not listed; enter a longer prefix`)
    : link(`${number(hidden)} more`, "changes", { prefix, period, until: revision, expand: true });
  const lines = [puts + deletes > 1 && summaryLine(change), ...entries.map(entryLine), hidden > 0 && { cells: ["", more, ""] }];
  const revert = actionButton("Revert prefix…", "revert", () => showRevert(prefix, change));
  return lines.filter(Boolean).map(({ style, cells, actions = [] }, at) => ({
    id: `${revision} ${at}`, style: at > 0 ? "continued" : style,
    cells: at > 0 ? ["", "", ...cells, actions] : [drawTime(time), String(revision), ...cells, [...actions, revert]],
  }));
}

view("changes", "changes", (parameters, signal) => {
  const { prefix = "", period, expand } = parameters;
  const [ranges, until] = [readable(prefix), toRevision(parameters.until)];
  const search = new ChangeSearch(ranges, { ...expand ? EXPANDED_PAGE : CHANGES_PAGE, until });
  listedSearch = search;
  return async () => {
    if (ranges.length === 0) return { content: warning("This user may not read these keys."), isFinal: true };
    await search.advance(signal);
    const { changes, isBusy, top } = search;
    const columns = { time: "time", revision: "revision", change: "kind", key: "name", value: "preview", "": "actions" };
    const content = [
      element("div", { class: "bar" }, parents("changes", { prefix }),
        remark(until ? `Up to revision ${top}` : whyReadOnly("v3")),
        link(until ? "follow new changes" : "pause", "changes", { prefix, period, until: !until && top })),
      changes.length > 0 ? table(columns, changes.flatMap(change => changeRows(change, parameters)))
        : !isBusy && element("p", {}, "No changes here."),
      historyEnd(search, "changes", { ...parameters, expand: false }),
    ];
    return { content, isBusy };
  };
}, ["period", "until"]);
