"use strict";
// Questions and notices. They lie outside the views, so no refresh touches them.

const NOTICE_MS = 6000;

const keyTitle = (space, key) => element("h3", { class: "key" }, badge(space), " ", brief(key, 4096),
  !isPlain(key) && element("span", { class: "remark" }, " (with escapes)"));

// Resolves to whether the user chose the action. Without one, the dialog only informs.
function showDialog(title, content, action = "", style = "primary") {
  $("question-title").textContent = title;
  $("question-body").replaceChildren();
  fill($("question-body"), content);
  $("decline").textContent = action ? "Cancel" : "Close";
  Object.assign($("accept"), { textContent: action, className: style, hidden: !action });
  $("question").showModal();
  return new Promise(resolve => {
    $("accept").onclick = $("decline").onclick = $("question").oncancel = ({ target, detail }) => {
      // The second click of a double click would answer a question that the user has yet to read.
      if (detail > 1) return;
      $("question").close();
      resolve(target === $("accept"));
    };
  });
}

let noticeTimer;

const clearNotice = () => $("notice").replaceChildren();

// A notice is about the last action, so the next one ends it.
for (const kind of ["click", "keydown"]) addEventListener(kind, clearNotice, { capture: true });

function notify(words) {
  $("notice").textContent = words;
  clearTimeout(noticeTimer);
  noticeTimer = setTimeout(clearNotice, NOTICE_MS);
}

let isActing = false;

// Runs an action that reads, asks and writes. Only one runs at a time, so that a slow response
// cannot replace the question that the user is about to answer.
async function act(work) {
  if (isActing) return notify("The previous action is still waiting for a response.");
  isActing = true;
  try {
    await work();
  } catch (error) {
    await showDialog(error.isUnknown ? "The outcome is unknown" : "That did not work", warning(error.message));
  } finally {
    isActing = false;
  }
}

const actionButton = (words, name, work) => button(words, () => act(work), { name, "data-id": name });
