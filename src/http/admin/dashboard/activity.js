"use strict";
// The chart of the Changes tab: how many keys of a prefix were written and deleted in each interval.

const PERIODS = { "10 min": "600", hour: "3600", day: "86400", "whole history": "" };
const ACTIVITY_HEIGHT = 140;

// Of several that are equally large, it is the latest.
const largestDeletion = changes => changes.filter(change => change?.deletes)
  .sort((one, other) => other.deletes - one.deletes || Number(other.revision - one.revision))[0];

// Of a busy interval, the node counts the latest changes, and before those only the deletions of
// ranges and leases. `peak` is the change with the most deletions.
async function countChanges(ranges, { first, last }, signal) {
  const request = { min_mod_revision: first, max_mod_revision: last, count_only: true, serializable: true };
  const parts = await mapFew(ranges, each => gateway("dashboard/changes", { ...span(...each), ...request }, signal));
  const total = field => parts.reduce((count, part) => count + part[field], 0);
  const peak = largestDeletion(mergeChanges(parts, 0));
  const isPartial = parts.some(part => BigInt(part.next) >= first);
  return { puts: total("puts"), deletes: total("deletes"), isPartial, peak };
}

// Each is { time, length, first, last, counts }. Those among `known` keep their counts.
async function readIntervals(period, known, signal) {
  const { bounds } = await gateway("dashboard/intervals", { seconds: Number(period) || 0 }, signal);
  return bounds.slice(1).map((end, at) => {
    const [time, first, last] = [bounds[at].time_ms, BigInt(bounds[at].revision), BigInt(end.revision) - 1n];
    const counts = first > last ? { puts: 0, deletes: 0 } : known.find(each => each.first === first && each.last === last)?.counts;
    return { time, length: end.time_ms - time, first, last, counts };
  });
}

// What the chart shows. It outlasts the pages of the list.
const activity = { subject: null, intervals: [], chart: null };

const intervalCount = ({ counts }, field) => `${counts.isPartial ? "at least " : ""}${number(counts[field])}`;

// Lists the changes up to an interval's largest deletion, which may lie many pages before its end.
function listInterval({ counts, last }) {
  location.hash = fragment("changes", { ...place().parameters, until: counts?.peak?.revision ?? last, expand: false });
}

function newActivityChart() {
  const legend = describe => (_chart, _value, _series, at) => activity.intervals[at]?.counts ? describe(activity.intervals[at]) : "-";
  const bars = (label, field, colour) => ({
    label, fill: colour, width: 0, points: { show: false }, paths: uPlot.paths.bars({ size: [0.8] }),
    value: legend(interval => intervalCount(interval, field)),
  });
  const compact = new Intl.NumberFormat("en", { notation: "compact" });
  const chart = new uPlot({
    width: $("activity-chart").clientWidth, height: ACTIVITY_HEIGHT,
    cursor: { y: false, drag: { x: false }, points: { show: false } },
    scales: {
      x: { range: ({ data: [middles] }, low, high) => [low - (middles[1] - low) / 2, high + (middles[1] - low) / 2] },
      y: { range: (_, low, high) => [0, Math.max(high, 4) * 1.05] },
    },
    axes: [
      { ...chartAxis(), grid: { show: false }, size: 30, space: 130, values: (_, ticks) => ticks.map(tick => moment(tick * 1000)) },
      { ...chartAxis(), size: 48, space: 28, values: (_, ticks) => ticks.map(compact.format) },
    ],
    series: [{ label: "from", value: legend(({ time }) => moment(time)) }, bars("written", "puts", "#7fb0e0"), bars("deleted", "deletes", "#e5484d")],
  }, [[], [], []], $("activity-chart"));
  chart.over.onclick = () => {
    const interval = activity.intervals[chart.cursor.idx];
    if (interval) listInterval(interval);
  };
  new ResizeObserver(([{ contentRect: { width } }]) => width > 0 && chart.setSize({ width, height: ACTIVITY_HEIGHT }))
    .observe($("activity-chart"));
  return chart;
}

function drawActivity(intervals) {
  activity.intervals = intervals;
  $("activity-chart").classList.toggle("blank", intervals.length === 0);
  if (intervals.length === 0) return;
  // The bars are stacked: that of the deletions covers the foot of the total.
  (activity.chart ??= newActivityChart()).setData([
    intervals.map(({ time, length }) => (time + length / 2) / 1000),
    intervals.map(({ counts }) => counts?.puts + counts?.deletes || null),
    intervals.map(({ counts }) => counts?.deletes || null),
  ]);
}

function activityCaption(intervals) {
  if (intervals.length === 0) return remark("No change has a time yet.");
  const peak = largestDeletion(intervals.map(({ counts }) => counts?.peak));
  const worst = peak && intervals.find(({ counts }) => counts?.peak === peak);
  const words = worst && `Most deletions: ${worst.counts.isPartial ? "at least " : ""}${number(peak.deletes)} at ${moment(peak.time ?? worst.time)}`;
  return remark(
    worst && button(words, () => listInterval(worst), { class: "bad" }),
    ` Each bar is ${seconds(intervals[0].length / 1000)}.`,
    intervals.some(({ counts }) => counts?.isPartial) && " Busy intervals are counted in part.",
    intervals.some(({ counts }) => !counts) && " Still counting…");
}

view("changes", "activity", (parameters, signal) => {
  const ranges = readable(parameters.prefix ?? "");
  if (ranges.length === 0) return null;
  const subject = JSON.stringify(ranges);
  if (subject !== activity.subject) drawActivity([]);
  activity.subject = subject;
  let isBusy = false;
  return async () => {
    const intervals = isBusy ? activity.intervals : await readIntervals(parameters.period, activity.intervals, signal);
    const uncounted = intervals.filter(({ counts }) => !counts);
    // After a failure, the intervals are read again.
    isBusy = false;
    for (const deadline = Date.now() + SEARCH_TURN_MS; uncounted.length > 0 && Date.now() < deadline;) {
      while (listedSearch.isBusy && !signal.aborted) await pause(100);
      const interval = uncounted.pop();
      interval.counts = await countChanges(ranges, interval, signal);
    }
    signal.throwIfAborted();
    isBusy = uncounted.length > 0;
    drawActivity(intervals);
    const content = element("div", { class: "bar tools" }, activityCaption(intervals), choice("changes", parameters, "period", PERIODS));
    return { content, isBusy, origin: `From the history of ${own.name}.` };
  };
}, ["period", "until", "expand"]);
