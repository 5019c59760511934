"use strict";
// Logs in and out. The page keeps the credentials and sends them with each request, because a browser
// offers no way to forget those of its own prompt. They stay in memory, since a browser writes its
// storage to disk. When a login ends, the page is loaded again, which leaves nothing that the user
// has read.

// With this header, a rejection does not make the browser prompt for a password.
const PAGE_HEADERS = { "x-requested-with": "gryadka-dashboard" };

const basic = (name, password) => `Basic ${btoa(`${name.replaceAll(":", "%3A")}:${password}`)}`;

// The storage has a login only while the page of a URL with a login replaces itself.
let credentials = sessionStorage.getItem("login");
sessionStorage.removeItem("login");

const loginHeaders = () => ({ ...PAGE_HEADERS, ...credentials && { authorization: credentials } });

// Takes the login out of a URL such as http://NAME:PASSWORD@HOST/. Returns whether there was one.
function adoptLoginOfUrl() {
  const { username, password } = new URL(document.URL);
  if (!username) return false;
  sessionStorage.setItem("login", basic(unquoted(username), unquoted(password)));
  sessionStorage.removeItem("farewell");
  location.replace(here("") + location.hash);
  return true;
}

let hasLeft = false;

// Clears the page, and shows the login form with these words.
function leave(words) {
  if (hasLeft) return;
  hasLeft = document.body.hidden = true;
  sessionStorage.setItem("farewell", words);
  // An open editor would ask before the page goes.
  $("editor").close();
  location.reload();
}

// The APIs report an ended login in several ways, which look like other rejections. But every user
// may read /viewer, so that is denied only without a valid login.
function checkLogin(error) {
  if (error.isDenied) leave(viewerName() ? "Your login has ended." : "This node now needs a login.");
}

const viewerName = () => viewer.user ?? viewer.etcdUser;

function showLogOut() {
  const hasPassword = credentials !== null;
  $("log-out").hidden = !hasPassword && !viewerName();
  // A page cannot make the browser withhold its certificate.
  $("log-out").textContent = hasPassword ? "Log out" : "Switch user";
  $("log-out").onclick = () => logOut(hasPassword ? "You have logged out." : "To go on with your certificate instead, reload the page.");
}

// The fragment may name the user's keys.
const clearFragment = () => history.replaceState(null, "", here(""));

function logOut(words) {
  clearFragment();
  leave(words);
}

// A page cannot delete entries of the browser's history. So each one records its user, and loses
// its fragment when anybody else returns to it.
const claimHistoryEntry = () => history.replaceState({ user: viewerName() }, "");

function clearForeignEntry() {
  if (history.state?.user && history.state.user !== (viewer && viewerName())) clearFragment();
}

const isLoadedFromHistory = performance.getEntriesByType("navigation")[0]?.type === "back_forward";

addEventListener("popstate", clearForeignEntry);
// A page that the browser has kept in memory does not know whether its user has logged out since.
addEventListener("pageshow", ({ persisted }) => persisted && credentials && logOut("Your login has ended."));

// Resolves once the node has accepted a name and a password.
function askForLogin(words) {
  credentials = null;
  if (isLoadedFromHistory) clearForeignEntry();
  sessionStorage.removeItem("farewell");
  [$("summary").textContent, $("login-said").textContent] = ["", words];
  $("silent").hidden = true;
  $("login").hidden = false;
  $("user").focus();
  return new Promise(resolve => $("login").onsubmit = async event => {
    event.preventDefault();
    const authorization = basic(fromText($("user").value), fromText($("password").value));
    $("login-said").textContent = "";
    try {
      await call("viewer", { headers: { authorization } }, response => response.json());
    } catch ({ status, message }) {
      $("login-said").textContent = status === 401 ? "The name or the password is wrong." : message;
      return;
    }
    credentials = authorization;
    $("login").hidden = true;
    $("password").value = "";
    resolve();
  });
}

// Runs `enter`, and asks for a login whenever the node denies it.
async function withLogin(enter) {
  for (let words = sessionStorage.getItem("farewell"); ;) {
    if (words !== null) await askForLogin(words);
    try {
      return await enter();
    } catch (error) {
      if (!error.isDenied) throw error;
      words = credentials ? "Your login has ended." : "";
    }
  }
}
