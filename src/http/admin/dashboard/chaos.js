"use strict";
// Fault injection, on the Cluster tab.

// The nodes whose metrics report fault injection, and those that simulate a crash, which serve no metrics.
const injected = { active: [], killed: [] };

function drawChaosBanner() {
  const { active, killed } = injected;
  const nodes = [...new Set([...active, ...killed])].sort();
  $("chaos").hidden = nodes.length === 0;
  $("chaos").textContent = nodes.length === 0 ? "" : `Fault injection is active on ${nodes.join(", ")}.`
    + (killed.length > 0 ? ` The crash of ${killed.join(", ")} is simulated.` : "")
    + " To stop it, click \"Heal all\" or run gryadkactl chaos heal.";
}

function describeRevival(node, { nodes, drop }) {
  const at = nodes.findIndex(({ name }) => name === node);
  const losesMessages = drop[at].some(Boolean) || drop.some(row => row[at]);
  return `${node} does not simulate a crash now`
    + (losesMessages ? ", but its messages are still dropped. Click \"Heal all\" to reconnect it." : ".");
}

// The node's own message is meant for the command line, and names only the version of the matrix.
function describeOrder({ edit, partition, isolate, kill, revive }, matrix) {
  if (edit) return "The loss and the delay are set as the table shows.";
  if (partition) return `The network is partitioned into ${partition}.`;
  if (isolate) return `${isolate} is isolated from the other nodes.`;
  if (kill) return `${kill} simulates a crash until you revive it.`;
  return revive ? describeRevival(revive, matrix) : "All nodes are connected again, and none simulates a crash.";
}

async function order(what) {
  const failure = await call("chaos/cluster", post(undefined, what), () => null).catch(error => error);
  $("ordered").textContent = failure?.message ?? "";
  const matrix = await showMatrix();
  if (!failure) $("ordered").textContent = describeOrder(what, matrix);
}

// The fields also take what the cells show, such as "50 %" and "40 ms".
const typedDrop = () => $("drop").value.trim().replace(/^(\d*\.?\d+)\s*%$/, (_, percent) => Number(`${percent}e-2`));
const typedDelay = () => $("delay").value.trim().replace(/\s*ms$/, "");

// Asks what is to become of the messages between these pairs of nodes, and does it.
function upset(title, pairs, lost, late) {
  $("between").textContent = title;
  [$("drop").value, $("delay").value] = [`${Number((lost * 100).toPrecision(12))}%`, late];
  $("cell").returnValue = "";
  $("cell").onclose = async () => {
    if ($("cell").returnValue !== "apply") return;
    const [drop, delay] = [typedDrop(), typedDelay()];
    for (const [from, to] of pairs) await order({ edit: { from, to, drop, delay } });
  };
  $("cell").showModal();
}

async function showMatrix() {
  const matrix = await ask("chaos/cluster");
  injected.killed = matrix.killed ?? [];
  drawChaosBanner();
  $("chaos-part").hidden = !matrix.nodes?.length;
  if (matrix.nodes?.length) drawMatrix(matrix);
  return matrix;
}

function drawMatrix({ nodes, drop, delay }) {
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
