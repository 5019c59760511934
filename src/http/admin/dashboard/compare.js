"use strict";
// Compares two values line by line, with jsdiff.

const DIFF_LIMITS = { maxEditLength: 1000, timeout: 1000 };
const INDENTED_DIFF_BYTES = 1 << 18;
const CONTEXT_LINES = 3;
// The most lines of one insertion or removal, and of a whole comparison.
const SHOWN_RUN_LINES = 200;
const SHOWN_DIFF_LINES = 1000;

// A long line counts as several, so that a change far into it is shown.
const linesOf = text => text.match(/[^\n]{1,400}\n?|\n/gu) ?? [];

// Two texts that differ if the values do, and a note on how to read them.
function comparable(values) {
  if (values.every(value => value === "" || value.length <= INDENTED_DIFF_BYTES && parsedJson(value))) {
    const texts = values.map(value => Array.from(indented(value), ([text]) => text).join(""));
    if (texts[0] !== texts[1]) return { texts, note: "JSON is indented." };
  }
  const [first, second] = values.map(readerNotationOf);
  const notation = first === second ? first : ESCAPES;
  return { texts: values.map(notation.show), note: notation.note };
}

// Returns [tag, text] for each shown line of a run of added, removed or unchanged ones.
function shownLines({ added, removed, value: lines }, at, runs) {
  const tag = added ? "ins" : removed ? "del" : "span";
  const [head, tail] = tag !== "span" ? [SHOWN_RUN_LINES, 0]
    : [at > 0 ? CONTEXT_LINES : 0, at < runs.length - 1 ? CONTEXT_LINES : 0];
  const tagged = part => part.map(line => [tag, line]);
  const hidden = lines.length - head - tail;
  if (hidden <= 1) return tagged(lines);
  const gap = ["i", `… ${number(hidden)} ${tag === "span" ? "unchanged" : "more"} lines`];
  return [...tagged(lines.slice(0, head)), gap, ...tagged(lines.slice(head + hidden))];
}

// Each side is a name and an entry, which is null if the key does not exist.
function comparison([oldName, oldEntry], [newName, newEntry]) {
  const side = (style, name, entry) => element("span", { class: `badge ${style}` }, name, !entry && ": no key");
  const legend = [side("deleted", `− ${oldName}`, oldEntry), " ", side("created", `+ ${newName}`, newEntry), " "];
  const values = [oldEntry?.value ?? "", newEntry?.value ?? ""];
  if (values[0] === values[1]) {
    return [remark(legend, !oldEntry === !newEntry ? "There is no difference." : "The value is empty.")];
  }
  const { texts, note } = comparable(values);
  const [oldLines, newLines] = texts.map(linesOf);
  const runs = Diff.diffArrays(oldLines, newLines, DIFF_LIMITS);
  const lines = (runs ?? [{ removed: true, value: oldLines }, { added: true, value: newLines }]).flatMap(shownLines);
  const hasBoth = values.every(Boolean);
  return [
    remark(legend, note),
    block(lines.slice(0, SHOWN_DIFF_LINES).map(([tag, text]) => element(tag, {}, text)), "diff"),
    hasBoth && values[0].endsWith("\n") !== values[1].endsWith("\n") && remark("Only one of them ends with a line break."),
    hasBoth && !runs && warning("They differ too much to match their lines."),
    lines.length > SHOWN_DIFF_LINES && warning(`Only the first ${number(SHOWN_DIFF_LINES)} lines are shown.`),
  ].filter(Boolean);
}
