"use strict";
// The Clients tab: who uses the cluster, the heaviest first.

const SHOWN_CLIENTS = 100;

view("clients", "clients", (_, signal) => async () => {
  const { clients, omitted, failures } = await ask("clients", signal);
  const text = words => brief(fromText(words));
  const columns = {
    user: "medium", address: "medium", connections: "short", "requests/s": "short", "in flight": "short",
    "bytes/s": "short", watchers: "short", leases: "short", rejections: "short", "busiest prefixes": "name",
  };
  const rows = clients.slice(0, SHOWN_CLIENTS).map(client => [
    client.user === null ? "-" : text(client.user), client.address, number(client.connections),
    number(client.requestsPerSecond), number(client.inFlight), bytes(Math.round(client.bytesPerSecond)),
    number(client.watchers), number(client.leases), number(client.rejections), client.prefixes.map(text).join(" "),
  ]);
  const more = clients.length - rows.length + omitted;
  const content = [
    failures.map(({ node, error }) => warning(`${text(node)} is not included: ${text(error)}`)),
    table(columns, rows),
    more > 0 && remark(`${counted(more, "lighter client")} not shown.`),
  ];
  return { content, origin: "The sum over all nodes, with the rates of the last 5 to 10 s." };
});
