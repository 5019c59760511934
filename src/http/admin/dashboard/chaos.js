"use strict";
// Fault injection, on the Cluster tab.

async function order(what) {
  const { message } = await call("chaos/cluster", post(undefined, what), response => response.json()).catch(error => error);
  $("ordered").textContent = message;
  await showMatrix();
}

// Asks what is to become of the messages between these pairs of nodes, and does it.
function upset(title, pairs, lost, late) {
  $("between").textContent = title;
  [$("drop").value, $("delay").value] = [lost, late];
  $("cell").returnValue = "";
  $("cell").onclose = async () => {
    if ($("cell").returnValue !== "apply") return;
    const [drop, delay] = [$("drop").value, $("delay").value];
    for (const [from, to] of pairs) await order({ edit: { from, to, drop, delay } });
  };
  $("cell").showModal();
}

async function showMatrix() {
  const { nodes, drop, delay } = await ask("chaos/cluster");
  $("chaos-part").hidden = !nodes?.length;
  if (!nodes?.length) return;
  matrixSource.updated(`The newest settings that ${own.name} can find.`);
  const said = JSON.stringify([nodes, drop, delay]);
  if ($("matrix").dataset.said === said) return;
  $("matrix").dataset.said = said;
  showGroups(nodes.map(({ name }) => name));
  const table = $("matrix");
  table.replaceChildren();
  const names = nodes.map(({ name }) => name);
  const others = node => names.filter(name => name !== node);
  const head = make("tr", "", make("thead", "", table));
  make("th", "from", head);
  for (const to of names) {
    const button = make("button", `to ${to}`, make("th", "", head));
    button.onclick = () => upset(`From all to ${to}`, others(to).map(from => [from, to]), 0, 0);
  }
  make("th", "", head);
  const body = make("tbody", "", table);
  names.forEach((from, row) => {
    const line = make("tr", "", body);
    make("button", from, make("th", "", line)).onclick =
      () => upset(`From ${from} to all`, others(from).map(to => [from, to]), 0, 0);
    names.forEach((to, column) => {
      const [lost, late] = [drop[row][column], String(delay[row][column])];
      const parts = [lost > 0 && `${+(lost * 100).toFixed(1)} %`, late !== "0" && `${late} ms`];
      const isUpset = parts.some(Boolean);
      const words = parts.filter(Boolean).join(", ") || "ok";
      const button = make("button", words, make("td", "", line), isUpset ? "bad" : "");
      button.ariaLabel = `from ${from} to ${to}: ${words}`;
      button.onclick = () => upset(`From ${from} to ${to}`, [[from, to]], lost, late);
    });
    const cell = make("td", "", line);
    for (const what of ["isolate", "kill", "revive"]) {
      make("button", what, cell).onclick = () => order({ [what]: from });
      cell.append(" ");
    }
  });
}

$("heal").onclick = () => order("heal");

// The partition that is put together: which group each node is in. The last group is empty,
// for one more.
let groups = {};
function showGroups(nodes) {
  const inGroup = group => nodes.filter(node => (groups[node] ?? 0) === group);
  const used = nodes.map(node => groups[node] ?? 0);
  const count = Math.min(Math.max(...used) + 2, nodes.length);
  const move = (node, group) => {
    groups[node] = group;
    // Groups that have become empty go.
    const left = [...new Set(nodes.map(each => groups[each] ?? 0))].sort((one, other) => one - other);
    groups = Object.fromEntries(nodes.map(each => [each, left.indexOf(groups[each] ?? 0)]));
    showGroups(nodes);
  };
  $("groups").replaceChildren();
  for (let group = 0; group < count; group++) {
    const place = make("div", "", $("groups"), "group");
    place.ondragover = event => event.preventDefault();
    place.ondrop = event => {
      event.preventDefault();
      move(event.dataTransfer.getData("text"), group);
    };
    const isLast = group + 1 === count || inGroup(group).length + inGroup(group + 1).length === 1;
    for (const node of inGroup(group)) {
      const chip = make("button", node, place);
      chip.ariaLabel = `${node} is in group ${group + 1}; click to move it to the next group`;
      chip.draggable = true;
      chip.ondragstart = event => event.dataTransfer.setData("text", node);
      chip.onclick = () => move(node, isLast ? 0 : group + 1);
    }
  }
  const parts = [...Array(count).keys()].map(inGroup).filter(part => part.length > 0);
  $("split").disabled = parts.length < 2;
  $("split").onclick = () => order({ partition: parts.map(part => part.join()).join(" / ") });
}
