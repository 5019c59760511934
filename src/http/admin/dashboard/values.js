"use strict";
// How a value is shown: as text, as indented JSON, or as a Kubernetes object.

const SHOWN_VALUE_BYTES = 1 << 16;
const SHOWN_JSON_PIECES = 10000;
const DEEPEST_INDENT = 24;

// ---- Text ----

// A text area holds only Unicode with LF line ends. Each notation turns the values that it is
// chosen for into such text, and that text back into the same bytes. Only ESCAPES gives a backslash
// a meaning, so it is never chosen for text.
const PLAIN = { show: toText, read: fromText };
const CRLF = {
  show: value => toText(value).replaceAll("\r\n", "\n"),
  read: text => fromText(text).replaceAll("\n", "\r\n"),
};
const MIXED = {
  show: value => toText(value).replaceAll("\r", "␍"),
  read: text => fromText(text.replaceAll("␍", "\r")),
  note: "The line ends are mixed, so ␍ stands for a carriage return.",
};
const ESCAPES = {
  show: value => value.split("\n").map(escaped).join("\n"),
  read: strictlyUnescaped,
  note: "Shown with escapes: \\xFF is one byte, and \\\\ is one backslash.",
};

function notationOf(value) {
  const text = toText(value);
  if (text === null || /(?![\t\n\r])\p{Cc}/u.test(text)) return ESCAPES;
  if (!text.includes("\r")) return PLAIN;
  if (!/(?<!\r)\n|\r(?!\n)/.test(text)) return CRLF;
  return text.includes("␍") ? ESCAPES : MIXED;
}

// A reader must also see the characters that are invisible or reorder others. Joiners and tags are
// ordinary parts of words and emoji.
const readerNotationOf = value =>
  /(?![\u200d\t\n\r\u200c\u{e0020}-\u{e007f}])[\p{C}\p{Zl}\p{Zp}]/u.test(toText(value) ?? "") ? ESCAPES : notationOf(value);

function strictlyUnescaped(text) {
  if (!text.replace(/\\(\\|x[0-9a-f]{2})/gi, "").includes("\\")) return unescaped(text);
  throw new Error("A backslash must begin \\\\ or a byte such as \\xFF.");
}

// ---- JSON ----

// Null unless the value is an object or an array. What is shown never comes from the result,
// which has rounded numbers and lacks duplicate names.
function parsedJson(value) {
  try {
    return /^\s*[[{]/.test(value) ? JSON.parse(toText(value)) : null;
  } catch {
    return null;
  }
}

function isJson(value) {
  try {
    JSON.parse(toText(value) ?? "");
    return true;
  } catch {
    return false;
  }
}

// Yields [text, style] for the tokens of valid JSON and for new white space between them.
function* indented(value) {
  const tokens = /("[^"\\]*(?:\\.[^"\\]*)*")(\s*:)?|([[{]\s*[\]}])|[[\]{},]|[^\s[\]{},]+/g;
  const escape = hidden => hidden.split("").map(unit => `\\u${hex(unit).padStart(4, "0")}`).join("");
  let depth = 0;
  const newLine = change => `\n${"  ".repeat(Math.min(depth += change, DEEPEST_INDENT))}`;
  for (const [token, string, colon, empty] of toText(value).matchAll(tokens)) {
    if (string) yield [string.replace(/[\p{C}\p{Zl}\p{Zp}]/gu, escape), colon ? "json-name" : "json-string"];
    else if (empty) yield [empty[0] + empty.at(-1)];
    else if (token === "{" || token === "[") yield [token + newLine(1)];
    else if (token === "}" || token === "]") yield [newLine(-1) + token];
    else if (token === ",") yield [token + newLine(0)];
    else yield [token, "json-literal"];
    if (colon) yield [": "];
  }
}

// ---- Kubernetes ----

// The first string or message with this number in a protobuf message, which may be cut short.
function protobufField(message, wanted) {
  let at = 0;
  const varint = () => {
    let result = 0;
    for (let shift = 0, byte = 0x80; byte >= 0x80 && shift < 35; shift += 7) {
      byte = message.charCodeAt(at++);
      result += (byte & 0x7f) * 2 ** shift;
    }
    return result;
  };
  // Kubernetes writes fields in order, and only strings and messages precede those that matter here.
  for (let passed = 0; passed < wanted; passed++) {
    const [tag, length] = [varint(), varint()];
    if (tag % 8 !== 2) break;
    if (tag >> 3 === wanted) return message.slice(at, at + length);
    at += length;
  }
  return "";
}

// Such as "Pod shop/web-1", or null. Custom resources are JSON. The others are a `runtime.Unknown`,
// whose field 1 is the TypeMeta, and whose field 2 is the object, which begins with its ObjectMeta.
function kubernetesName(value, json) {
  const field = path => path.reduce(protobufField, value.slice(4));
  const text = part => json?.apiVersion && typeof part === "string" ? fromText(part) : "";
  const [kind, namespace, name] = value.startsWith("k8s\0") ? [[1, 2], [2, 1, 3], [2, 1, 1]].map(field)
    : [json?.kind, json?.metadata?.namespace, json?.metadata?.name].map(text);
  return kind ? brief(`${kind} ${namespace && `${namespace}/`}${name}`) : null;
}

// ---- Elements ----

// The start of a value. Text has an arrow for each line break, and binary data keeps its escapes.
function oneLine(value, most) {
  const start = cut(value, most);
  if (toText(start) === null || start.includes("\0")) return brief(value, most);
  return start.replaceAll("\t", " ").split(/\r?\n/).map(asText).join("↵") + (value.length > most ? "…" : "");
}

const preview = value => kubernetesName(value, parsedJson(value)) ?? oneLine(value, 80);

// It can be scrolled by keyboard.
const block = (children, style) => element("pre", { tabindex: "0", class: style }, children);

function drawJson(value) {
  const pieces = [];
  let room = SHOWN_VALUE_BYTES;
  for (const [text, style] of indented(value)) {
    pieces.push(style ? element("span", { class: style }, text.slice(0, room)) : text);
    room -= text.length;
    if (room < 0 || pieces.length > SHOWN_JSON_PIECES) return [block(pieces), warning("Only the beginning is shown.")];
  }
  return [block(pieces)];
}

function drawBytes(value) {
  const shown = cut(value, SHOWN_VALUE_BYTES);
  const notation = readerNotationOf(shown);
  return [
    value === "" ? remark("The value is empty.") : block(notation.show(shown)),
    notation === CRLF ? remark("The lines end with CRLF.") : notation.note && remark(notation.note),
    shown.length < value.length && warning(`Only the first ${bytes(shown.length)} are shown.`),
  ];
}

function download({ key, value }) {
  const href = URL.createObjectURL(new Blob([toArray(value)], { type: "application/octet-stream" }));
  element("a", { href, download: `${key.match(/[\w-]+/g)?.at(-1) ?? "value"}.bin` }).click();
  URL.revokeObjectURL(href);
}
