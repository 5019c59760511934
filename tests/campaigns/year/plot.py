"""Draws the daily samples as an SVG file, with a panel for each quantity."""

import math
from collections.abc import Iterator

from year.schedule import Sample
from year.verdicts import periods

TITLES = {
    "memory": "Anonymous memory of the service, MiB",
    "disk": "Used disk space, including logs, MiB",
    "window": "How far back undo can reach, seconds",
    "descriptors": "Open descriptors",
    "cpu": "CPU time of the host, seconds a day",
    "latency": "Latency of single writes, ms",
    "reference": "The machine alone: a round trip and a synced write, ms",
}
COLORS = ("#0072b2", "#e69f00", "#009e73", "#cc79a7")
LEFT, TOP, WIDTH, HEIGHT, STEP = 55, 62, 780, 100, 140


def text(x: float, y: float, words: object, anchor: str = "start", color: str = "#222") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" text-anchor="{anchor}" fill="{color}">{words}</text>'


def panel(quantity: str, days: list[dict[str, float]], top: int) -> Iterator[str]:
    values = [value for day in days for value in day.values()] or [1]
    is_logarithmic = quantity in ("latency", "reference")
    scale = math.log10 if is_logarithmic else float
    if is_logarithmic:
        low, high = math.floor(scale(min(values))), math.floor(scale(max(values))) + 1
        ticks = [10.0**power for power in range(low, high + 1)]
    else:
        unit = 10 ** math.floor(math.log10(max(values) / 5))
        step = next(unit * n for n in (1, 2, 5, 10) if 5 * unit * n >= max(values))
        ticks = [step * n for n in range(math.ceil(max(values) / step) + 1)]

    def y(value: float) -> float:
        return top + HEIGHT * (scale(ticks[-1]) - scale(value)) / (scale(ticks[-1]) - scale(ticks[0]))

    yield text(LEFT, top - 9, f'<tspan font-weight="bold">{TITLES[quantity]}</tspan>')
    for tick in ticks:
        yield f'<path d="M{LEFT} {y(tick):.0f}h{WIDTH}" stroke="#ddd"/>'
        yield text(LEFT - 6, y(tick) + 4, f"{tick:g}", "end")
    names = list(dict.fromkeys(name for day in days for name in day))
    for place, name in enumerate(names):
        path = "".join(
            f"{'L' if n and name in days[n - 1] else 'M'}"
            f"{LEFT + WIDTH * n / len(days):.0f} {y(day[name]):.0f}"
            for n, day in enumerate(days)
            if name in day
        )
        yield f'<path d="{path}" fill="none" stroke="{COLORS[place]}" stroke-linejoin="round"/>'
        yield text(LEFT + WIDTH + 8, top + 12 + 16 * place, name, color=COLORS[place])


def draw(samples: list[Sample], spans: dict[str, range]) -> str:
    quantities = [it for it in TITLES if any(it in sample for sample in samples)]
    day_width, bottom = WIDTH / len(samples), TOP + STEP * (len(quantities) - 1) + HEIGHT
    size = f'width="{LEFT + WIDTH + 65}" height="{bottom + 30}"'
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="sans-serif" font-size="12">',
        f'<rect {size} fill="white"/>',
    ]
    early, late = periods(len(samples))
    bands = {"early period": early, **spans, "late period": late}
    for place, (name, span) in enumerate(sorted(bands.items(), key=lambda band: band[1].start)):
        x, width = LEFT + day_width * span.start, day_width * (span.stop - span.start)
        color, top = "#fbe3dc" if name in spans else "#f2f2f2", 20 + 14 * (place % 2)
        if width:
            parts.append(f'<path d="M{x:.0f} {top}h{width:.0f}V{bottom}H{x:.0f}" fill="{color}"/>')
            parts.append(text(x + width / 2, top - 4, name, "middle"))
    for place, quantity in enumerate(quantities):
        parts += panel(quantity, [it.get(quantity, {}) for it in samples], TOP + STEP * place)
    for day in range(0, len(samples) + 1, 28):
        parts.append(text(LEFT + day_width * day, bottom + 20, day // 7 or "week 0", "middle"))
    return "\n".join([*parts, "</svg>\n"])
