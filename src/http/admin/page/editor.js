"use strict";
// The editor of v2 keys. Values are bytes; a text area holds only Unicode with LF line
// ends, so any other value is shown percent-encoded.

const escapeByte = byte => `%${byte.toString(16).toUpperCase().padStart(2, "0")}`;
const percentEncode = (value, plain) => Array.from(value, byte =>
  plain.test(String.fromCharCode(byte)) ? String.fromCharCode(byte) : escapeByte(byte)).join("");

// The value as text, or null if a text area would alter it or hide part of it.
function asText(value) {
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(value);
    return /[\0-\x08\x0b-\x1f\x7f]/.test(text) ? null : text;
  } catch {
    return null;
  }
}

function showValue(value, encoded = false) {
  const text = encoded ? null : asText(value);
  $("encoded").checked = text === null;
  $("value").value = text ?? percentEncode(value, /[\n -$&-~]/);
}

// The bytes in the editor, or null after reporting an invalid escape.
function editedValue(encoded) {
  const [text, encoder] = [$("value").value, new TextEncoder()];
  if (!encoded) return encoder.encode(text);
  if (/%(?![0-9a-f]{2})/i.test(text)) {
    $("said").textContent = "invalid value: % must be followed by two hex digits";
    return null;
  }
  return Uint8Array.from(text.split(/%(..)/).flatMap((part, at) =>
    at % 2 ? parseInt(part, 16) : [...encoder.encode(part)]));
}

$("encoded").onchange = () => {
  const wanted = $("encoded").checked;
  const value = editedValue(!wanted);
  if (!value) return void ($("encoded").checked = true);
  showValue(value, wanted);
  $("said").textContent = $("encoded").checked === wanted ? "" : "this value is not plain text";
};

let shown = null;            // The key that was read last: { key, modifiedIndex }.

function show(node) {
  shown = node && { key: node.key.slice(1), modifiedIndex: node.modifiedIndex };
  $("about").textContent = node
    ? `value as of ${clock(Date.now())}, modified index ${node.modifiedIndex}, created index ${node.createdIndex}` : "";
  if (node?.ttl != null) $("about").textContent += `, expires in ${seconds(node.ttl)}`;
  if (node && !viewer.isLimited && !viewer.replacesEtcd) showCopies(shown.key);
  document.querySelector("[value=swap]").disabled = !node;
}

// What each acceptor holds of the key; of a Raft cluster, what this node does.
async function showCopies(key) {
  const copies = Object.entries(await ask(`copies?key=${encodeURIComponent(key)}`).catch(() => ({})));
  if (shown?.key !== key || copies.length === 0) return;
  $("about").textContent += "; " + copies.map(([name, copy]) =>
    `${name} ${copy ? `has index ${copy.modifiedIndex}` : "is unreachable"}`).join(", ");
}

// The key that was read, until its name is edited: the input field drops line breaks.
let selected = null;

async function read(key) {
  selected = key;
  $("name").value = key;
  const told = await ask(`${address(key)}?limit=1`).catch(error => error);
  const isKey = told.node && !told.node.dir;
  const hint = told.status === 404 && await elsewhere("v2", fromText(key)).catch(() => null);
  const value = isKey && await exactValue(key, told.node.value);
  if (selected !== key) return;
  if (value === null) {
    show(null);
    $("said").textContent = "the value could not be read; try again";
    return;
  }
  if (isKey) showValue(value);
  // A write without a TTL would make the key permanent.
  if (isKey) $("ttl").value = told.node.ttl == null ? "" : Math.max(told.node.ttl, 1);
  show(isKey ? told.node : null);
  $("said").replaceChildren(...hint || [isKey ? "" : told.message ?? "it is a directory"]);
}

function openEditor({ in: space, key }) {
  $("editor").hidden = !viewer.v2 || viewer.role === "read" || space === "v3" || isRedis(space);
  if (!$("editor").hidden && key && v2.mayRead(key)) read(toText(rooted(key)).slice(1));
}

$("key").onsubmit = async event => {
  event.preventDefault();
  const [key, what] = [selected ?? $("name").value.replace(/^\/+/, ""), event.submitter?.value ?? "get"];
  if (what === "get") return read(key);
  if (what === "delete" && !confirm(`Delete ${key}?`)) return;
  const condition = what === "swap" ? `?prevIndex=${shown.modifiedIndex}` : "";
  let request = { method: "DELETE" };
  if (what !== "delete") {
    const value = editedValue($("encoded").checked);
    if (!value) return;
    const ttl = $("ttl").value === "" ? "" : `&ttl=${$("ttl").valueAsNumber}`;
    const headers = { "content-type": "application/x-www-form-urlencoded" };
    request = { method: "PUT", headers, body: `value=${percentEncode(value, /\w/)}${ttl}` };
  }
  $("said").textContent = "sending…";
  let answer, told;
  try {
    answer = await fetch(here(address(key) + condition), request);
    told = await answer.json();
  } catch (error) {
    $("said").textContent = `outcome unknown: ${error.message}`;
    return;
  }
  const failure = answer.status === 504 ? "outcome unknown" : "failed";
  $("said").textContent = answer.ok ? `${what === "delete" ? "deleted" : "set"}` : `${failure}: ${told.message}`;
  if ([209, 300].includes(told.errorCode)) $("said").textContent += `: ${told.cause}`;
  if (answer.ok) show(what === "delete" ? null : told.node);
};
$("name").oninput = () => {
  selected = null;
  if (!shown || $("name").value === shown.key) return;
  show(null);
  $("ttl").value = "";
};
