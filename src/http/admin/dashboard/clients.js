"use strict";
// The Clients tab: who uses the cluster. The heaviest applications come first, and dashboards last.

const SHOWN_CLIENTS = 100;

const clientText = words => brief(fromText(words));

// Heading -> the field that it shows, the class of its cells, and how a value is written.
const CLIENT_COLUMNS = {
  user: ["user", "medium", user => user === null ? "-" : clientText(user)],
  address: ["address", "medium", (address, { dashboard }) => [address, dashboard === true && element("i", {}, " (dashboard)")]],
  connections: ["connections", "short", number],
  "requests/s": ["requestsPerSecond", "short", number],
  "in flight": ["inFlight", "short", number],
  "bytes/s": ["bytesPerSecond", "short", rate => bytes(Math.round(rate))],
  watchers: ["watchers", "short", number],
  leases: ["leases", "short", number],
  rejections: ["rejections", "short", number],
  "busiest prefixes": ["prefixes", "name", prefixes => prefixes.map(clientText).join(" ")],
};

// Numbers fall, and texts rise. Clients that are equal stay in the order of their load.
function clientOrder(field = "dashboard") {
  const compareTexts = new Intl.Collator("en", { numeric: true }).compare;
  return ({ [field]: one = false }, { [field]: other = false }) =>
    typeof one === "number" ? other - one : compareTexts(String(one ?? ""), String(other ?? ""));
}

view("clients", "clients", ({ sort }, signal) => async () => {
  const { clients, omitted, failures } = await ask("clients", signal);
  const columns = Object.values(CLIENT_COLUMNS);
  const rows = clients.sort(clientOrder(sort)).slice(0, SHOWN_CLIENTS)
    .map(client => columns.map(([field, , draw]) => draw(client[field], client)));
  const drawHeading = words => {
    const [field] = CLIENT_COLUMNS[words];
    const toggle = () => location.hash = fragment("clients", { sort: field !== sort && field });
    return button(words, toggle, { name: field, "aria-pressed": field === sort && "true" });
  };
  const styles = Object.fromEntries(Object.entries(CLIENT_COLUMNS).map(([words, [, style]]) => [words, style]));
  const more = clients.length - rows.length + omitted;
  const content = [
    failures.map(({ node, error }) => warning(`${clientText(node)} is not included: ${clientText(error)}`)),
    table(styles, rows, drawHeading),
    more > 0 && remark(`${counted(more, "more client")} not shown.`),
  ];
  return { content, origin: "The sum over all nodes, with the rates of the last 5 to 10 s." };
}, ["sort"]);
