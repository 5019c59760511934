"use strict";
// The key browser and editor. Values are bytes; a text area holds only Unicode with LF line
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

const address = key => `v2/keys/${key.split("/").filter(Boolean).map(encodeURIComponent).join("/")}`;
let shown = null;            // The key that was read last: { key, modifiedIndex }.

async function list(directory, after = "") {
  const parts = directory.split("/").filter(Boolean);
  const path = $("path");
  path.replaceChildren();
  make("button", "/", path).onclick = () => list("");
  parts.forEach((part, at) => {
    make("button", `${part}/`, path).onclick = () => list(parts.slice(0, at + 1).join("/"));
  });
  const answer = await fetch(`${address(directory)}?after=${encodeURIComponent(after)}&limit=1000&values=false`);
  const entries = $("list");
  const told = await answer.json();
  entries.replaceChildren();
  const nodes = told.node?.nodes ?? [];
  if (nodes.length === 0 && !told.next) make("li", answer.ok || answer.status === 404 ? "no keys here" : told.message, entries);
  for (const { key, dir, ttl } of nodes) {
    const name = key.split("/").at(-1);
    const button = make("button", dir ? `${name}/` : name, make("li", "", entries));
    if (ttl != null) button.append(` (TTL ${seconds(ttl)})`);
    button.onclick = () => dir ? list(key) : read(key.slice(1));
  }
  if (told.next) make("button", "next page →", make("li", "", entries)).onclick = () => list(directory, told.next);
}

function show(node) {
  shown = node && { key: node.key.slice(1), modifiedIndex: node.modifiedIndex };
  $("about").textContent = node ? `modified index ${node.modifiedIndex}, created index ${node.createdIndex}` : "";
  if (node?.ttl != null) $("about").textContent += `, expires in ${seconds(node.ttl)}`;
  if (node) showCopies(shown.key);
  document.querySelector("[value=swap]").disabled = !node;
}

// What each acceptor holds of the key; of a Raft cluster, what this node does.
async function showCopies(key) {
  const copies = Object.entries(await ask(`copies?key=${encodeURIComponent(key)}`));
  if (shown?.key !== key) return;
  $("about").textContent += "; " + copies.map(([name, copy]) =>
    `${name} ${copy ? `has index ${copy.modifiedIndex}` : "is unreachable"}`).join(", ");
}

// The key that was read, until its name is edited: the input field drops line breaks.
let selected = null;

// JSON replaces invalid UTF-8 with U+FFFD, so such a value is read again as bytes.
async function exactValue(key, text) {
  if (!text.includes("\ufffd")) return new TextEncoder().encode(text);
  const type = "application/octet-stream";
  const answer = await fetch(address(key), { headers: { accept: type }, cache: "no-store" });
  return answer.headers.get("content-type") === type ? new Uint8Array(await answer.arrayBuffer()) : null;
}

async function read(key) {
  selected = key;
  $("name").value = key;
  const answer = await fetch(address(key));
  const told = await answer.json();
  const isKey = answer.ok && !told.node.dir;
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
  $("said").textContent = isKey ? "" : told.message ?? "it is a directory";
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
  let answer, told;
  try {
    answer = await fetch(address(key) + condition, request);
    told = await answer.json();
  } catch (error) {
    $("said").textContent = `outcome unknown: ${error.message}`;
    return;
  }
  const failure = answer.status === 504 ? "outcome unknown" : "failed";
  $("said").textContent = answer.ok ? `${what === "delete" ? "deleted" : "set"}` : `${failure}: ${told.message}`;
  if ([209, 300].includes(told.errorCode)) $("said").textContent += `: ${told.cause}`;
  if (answer.ok) show(what === "delete" ? null : told.node);
  list(key.split("/").slice(0, -1).join("/"));
};
$("name").oninput = () => {
  selected = null;
  if (!shown || $("name").value === shown.key) return;
  show(null);
  $("ttl").value = "";
};

// The node may have stopped since it sent the page.
const listRoot = () => list("").catch(() => setTimeout(listRoot, 1000));
listRoot();
