"use strict";
// The chart of the Changes tab: how many keys of a prefix were written and deleted in each interval.

const PERIODS = { "10 min": "600", hour: "3600", day: "86400", "whole history": "" };
const ACTIVITY_HEIGHT = 140;

// Counts one page of an interval's changes. For the rest, it adds how the number of keys changed.
// That is a lower bound, which shows a deletion of any size without reading it.
async function countChanges(ranges, { first, last }, signal) {
  const { changes, next } = await readChanges(ranges, { first, last, limit: 0 }, signal);
  const isPartial = next <= last;
  const growth = isPartial ? await countKeys(ranges, signal, last) - await countKeys(ranges, signal, next - 1n) : 0;
  const total = (field, rest) => changes.reduce((count, change) => count + change[field], Math.max(rest, 0));
  return { puts: total("puts", growth), deletes: total("deletes", -growth), isPartial };
}

// Follows the half with more deletions down to one revision.
async function findDeletion(ranges, { first, last }) {
  while (first < last) {
    const middle = (first + last) / 2n;
    const halves = [{ first, last: middle }, { first: middle + 1n, last }];
    const [earlier, later] = await mapFew(halves, half => countChanges(ranges, half));
    ({ first, last } = halves[earlier.deletes > later.deletes ? 0 : 1]);
  }
  return last;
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
async function listInterval(interval) {
  const origin = location.hash;
  const { parameters } = place();
  const until = interval.counts?.deletes ? await findDeletion(readable(parameters.prefix ?? ""), interval) : interval.last;
  if (location.hash === origin) location.hash = fragment("changes", { ...parameters, until, expand: false });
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
    if (interval) act(() => listInterval(interval));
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
  const [worst] = intervals.filter(({ counts }) => counts?.deletes).sort((one, other) => other.counts.deletes - one.counts.deletes);
  const words = worst && `Most deletions: ${intervalCount(worst, "deletes")} at ${moment(worst.time)}`;
  return remark(
    worst && button(words, () => act(() => listInterval(worst)), { class: "bad" }),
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
    // After a failure, such as a compaction, the intervals are read again.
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
