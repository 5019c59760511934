"use strict";
// The dialog that creates or edits a key of any keyspace.

// `seen` is the entry that a save replaces, `original` the value that the text began as, and
// `notation` how the text stands for bytes.
let draft = null;

const draftValue = () => draft.notation.read($("value").value);

function isDraftChanged() {
  try {
    return $("editor").open && draftValue() !== draft.original;
  } catch {
    // Only the user can have written an invalid escape.
    return true;
  }
}

function showDraft(value, notation = notationOf(value)) {
  draft.notation = notation;
  $("encoded").checked = notation === ESCAPES;
  $("notation").textContent = notation.note ?? "";
  $("value").value = notation.show(value);
  $("value").setSelectionRange(0, 0);
}

// Makes the next save conditional on an entry, or on the key's absence.
function baseDraftOn(seen, action = seen ? "Save" : "Create") {
  draft.seen = seen;
  $("save").textContent = action;
  $("said").textContent = "";
  $("ttl").disabled = $("ttl").parentElement.hidden = $("target").value === "v3";
  $("ttl").placeholder = seen?.ttl == null ? "none" : "unchanged";
  fill($("conflict"));
  fill($("about"),
    seen?.lease && remark(`The key keeps its lease, ${leaseName(seen.lease)}.`),
    seen?.ttl != null && remark("The key keeps its TTL, unless you enter another, or 0 for none."),
    seen && mayBeLock(seen) && warning("This key may be a lock, whose holder may rely on its value."),
    draft.isNew && viewer.v3 && whyReadOnly("v3") && remark(whyReadOnly("v3")));
}

function openDraft(title, { space, key, value }, seen) {
  draft = { original: value, isNew: seen === null };
  $("editor-title").textContent = title;
  $("target").replaceChildren(...(seen ? [space] : writableSpaces()).map(each => new Option(each, each, false, each === space)));
  setSaving(false);
  [$("name").value, $("ttl").value] = [asText(key), ""];
  $("encoded-name").checked = !isPlain(key);
  showDraft(value);
  baseDraftOn(seen);
  $("editor").showModal();
  $(seen ? "value" : "name").focus();
}

const openEditor = entry => openDraft("Edit key", entry, entry);
const openCreator = (space, prefix) => openDraft("New key", { space, key: prefix, value: "" }, null);

function describeConflict(seen, current) {
  if (!seen) return "This key already exists.";
  if (current) return "The key has changed since you opened it.";
  if (!seen.lease && seen.ttl == null) return "The key has been deleted since you opened it.";
  return `The key has expired or been deleted. If you create it again, it will not have its ${seen.lease ? "lease" : "TTL"}.`;
}

function showConflict({ seen, value }, current) {
  baseDraftOn(current, current ? "Overwrite" : "Create again");
  // An earlier attempt with an unknown outcome may have written it.
  const isSame = current?.value === value;
  $("said").textContent = isSame ? "The key has changed, and now has the same value as your text."
    : `${describeConflict(seen, current)} Your text is kept above.`;
  fill($("conflict"), current && !isSame && [
    element("h3", {}, "Stored now"), drawBytes(current.value), comparison(["stored now", current], ["your text", { value }]),
  ]);
  // A repeated key press must not overwrite what the user has yet to read.
  $("value").focus();
  $("said").scrollIntoView({ block: "nearest" });
}

// Resolves to false if the text would replace JSON with something else, and the user declines that.
async function confirmFormat({ seen, value }) {
  if (!seen || !parsedJson(seen.value) || isJson(value)) return true;
  const why = warning("The stored value is JSON, but your text is not valid JSON. Applications may fail to read it.");
  return showDialog("Save invalid JSON?", why, "Save anyway", "danger");
}

async function saveDraft() {
  const read = $("encoded-name").checked ? strictlyUnescaped : fromText;
  const [space, name] = [$("target").value, read($("name").value)];
  const key = space === "v2" ? rooted(name) : name;
  if (name === "" && !draft.seen) throw new Error("Enter a key.");
  if (!keyspaces[space].canAddress(key)) throw new Error(`This is not a valid ${space} key.`);
  const ttl = $("ttl").value === "" ? null : $("ttl").valueAsNumber;
  const change = { space, key, seen: draft.seen, value: draftValue(), ttl };
  if (!await confirmFormat(change)) return;
  if (!await write(change)) return showConflict(change, await keyspaces[space].get(key));
  $("editor").close();
  showWritten(`Saved ${brief(key)}.`, { in: space, key });
}

// Reports a write, and shows the current state of its key without waiting for a refresh.
function showWritten(words, selection) {
  notify(words);
  const { tab, parameters } = place();
  if (tab !== "keys") return;
  const current = fragment(tab, { ...parameters, ...selection, revision: 0, base: 0, until: 0 });
  if (location.hash === current) reopen();
  else location.hash = current;
}

async function closeEditor(event) {
  event.preventDefault();
  if (draft.isSaving) return;
  if (!isDraftChanged() || await showDialog("Discard your text?", [], "Discard", "danger")) $("editor").close();
}

// The response must find the draft as it was sent, or a conflict would base it on another key.
function setSaving(isSaving) {
  draft.isSaving = $("value").readOnly = $("ttl").readOnly = $("key").ariaBusy = isSaving;
  $("target").disabled = $("encoded-name").disabled = $("name").readOnly = isSaving || !draft.isNew;
}

$("key").onsubmit = async event => {
  event.preventDefault();
  if (draft.isSaving) return;
  setSaving(true);
  $("said").textContent = "";
  await saveDraft().catch(error => $("said").textContent = error.message);
  setSaving(false);
};

$("encoded").onchange = ({ target: { checked } }) => {
  try {
    showDraft(draftValue(), checked ? ESCAPES : undefined);
    $("said").textContent = $("encoded").checked === checked ? "" : "This value is not plain text.";
  } catch (error) {
    $("encoded").checked = true;
    $("said").textContent = error.message;
  }
};

$("name").oninput = $("encoded-name").onchange = $("target").onchange = () => baseDraftOn(null);
// The second click of a double click could otherwise land on "Overwrite".
$("save").onclick = event => event.detail < 2;
$("cancel").onclick = $("editor").oncancel = closeEditor;
$("editor").onkeydown = event => {
  // A browser lets a page prevent only the first of several `cancel` events.
  if (event.key === "Escape" && !event.isComposing) closeEditor(event);
  if (event.key === "Enter" && (event.ctrlKey || event.metaKey) && !event.repeat) $("key").requestSubmit();
};
addEventListener("beforeunload", event => isDraftChanged() && event.preventDefault());
