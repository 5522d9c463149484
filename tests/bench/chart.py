#!/usr/bin/python3
"""Prints the tables of the benchmarks page and draws the README's chart, for tests/bench/peers/run.

    tests/bench/chart.py RESULTS.jsonl CHART.svg

The chart needs at least five rounds of every workload on every system. After any other run there
is no chart, so that it cannot show only the favorable results or those of an earlier run.
"""

import json
import statistics
import sys
from collections import defaultdict
from pathlib import Path
from typing import NamedTuple

Results = dict[tuple[str, str, str], list[float]]  # the rounds of a workload, figure and system


class Row(NamedTuple):
    label: str
    workload: str
    figure: str = "per_second"
    scale: float = 1


SYSTEMS = {"kvd": "#1f6fc5", "etcd": "#8c959f", "ZooKeeper": "#d98a2b"}
RATES = [
    Row("Puts, 1 client", "put 1"),
    Row("Puts, 64 clients", "put 64"),
    Row("Puts, 256 clients", "put 256"),
    Row("Consistent reads, 64 clients", "consistent read 64"),
    Row("Local reads, 64 clients", "local read 64"),
    Row("Lock handoffs, 16 waiters", "lock 16"),
    Row("Lock handoffs, 256 waiters", "lock 256"),
]
COSTS = [
    Row("CPU time per put, µs", "put 64", "server_us"),
    Row("Disk writes per put, bytes", "put 64", "disk_bytes"),
    Row("Memory of a member, MiB", "put 64", "resident_mib"),
    Row("1,000 idle locks, % of a core", "idle holders", "server_us", 1e-4),
    Row("1,000 idle locks, kB/s to disk", "idle holders", "disk_bytes", 1e-3),
    Row("Killed leader, pause in ms", "killed leader", "pause_ms"),
    Row("Frozen leader, pause in ms", "frozen leader", "pause_ms"),
]
PANELS = {"Per second (more is better)": RATES, "Cost (less is better)": COSTS}
MIN_ROUNDS = 5
PANEL_WIDTH, LABEL_WIDTH, BAR_WIDTH, BAR_HEIGHT, ROW_HEIGHT, TOP = 430, 205, 165, 14, 54, 68


def load(path: Path) -> Results:
    results: Results = defaultdict(list)
    for line in map(json.loads, path.read_text(encoding="utf-8").splitlines()):
        for figure, value in line["figures"].items():
            results[line["workload"], figure, line["system"]].append(value)
    return results


def rounds_by_system(results: Results, row: Row) -> list[list[float]]:
    return [[value * row.scale for value in results[row.workload, row.figure, system.lower()]]
            for system in SYSTEMS]


def rounded(value: float) -> str:
    return f"{value if value < 100 else float(f'{value:.3g}'):,.0f}"


def print_table(results: Results, title: str, rows: list[Row]) -> None:
    print(f"| {title} | {' | '.join(SYSTEMS)} | kvd/etcd | kvd/ZooKeeper |\n|" + " --- |" * 6)
    for row in rows:
        systems = rounds_by_system(results, row)
        if all(systems):
            ours, *others = map(statistics.median, systems)
            cells = [f"{rounded(statistics.median(one))} ({rounded(min(one))}–{rounded(max(one))})"
                     for one in systems]
            cells += [f"{ours / other:.2f}" if other >= 1 else "–" for other in others]
            print(f"| {row.label} | {' | '.join(cells)} |")
    print()


def draw_row(results: Results, row: Row, x: int, y: int) -> list[str]:
    """Each row has its own linear scale, which begins at zero."""
    medians = [statistics.median(one) for one in rounds_by_system(results, row)]
    lines = [f'<text x="{x - 8}" y="{y + 25}" text-anchor="end">{row.label}</text>']
    for median, color in zip(medians, SYSTEMS.values()):
        width = round(BAR_WIDTH * median / max(1, *medians), 1)
        lines += [
            f'<rect x="{x}" y="{y}" width="{width}" height="{BAR_HEIGHT - 2}" fill="{color}"/>',
            f'<text x="{x + width + 4:.0f}" y="{y + 10}" font-size="12">{rounded(median)}</text>']
        y += BAR_HEIGHT
    return lines


def draw(results: Results) -> str:
    lines = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{PANEL_WIDTH * len(PANELS)}" '
        f'height="{TOP + ROW_HEIGHT * max(map(len, PANELS.values()))}" '
        'font-family="sans-serif" font-size="13" fill="#1f2328">',
        '<rect width="100%" height="100%" fill="#fff"/>']
    for index, (system, color) in enumerate(SYSTEMS.items()):
        x = PANEL_WIDTH - 115 + 70 * index
        lines += [f'<rect x="{x}" y="12" width="12" height="12" fill="{color}"/>',
                  f'<text x="{x + 17}" y="23">{system}</text>']
    for panel, (title, rows) in enumerate(PANELS.items()):
        x = PANEL_WIDTH * panel + LABEL_WIDTH
        lines.append(f'<text x="{x}" y="{TOP - 14}" font-weight="bold">{title}</text>')
        for index, row in enumerate(rows):
            lines += draw_row(results, row, x, TOP + ROW_HEIGHT * index)
    return "\n".join([*lines, "</svg>\n"])


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit("usage: tests/bench/chart.py RESULTS.jsonl CHART.svg")
    chart = Path(sys.argv[2])
    chart.unlink(missing_ok=True)
    results = load(Path(sys.argv[1]))
    for title, rows in PANELS.items():
        print_table(results, title, rows)
    for row in RATES + COSTS:
        if min(map(len, rounds_by_system(results, row))) < MIN_ROUNDS:
            print(f"no chart: {row.workload!r} has fewer than {MIN_ROUNDS} rounds", file=sys.stderr)
            return
    chart.write_text(draw(results), encoding="utf-8")
    print(f"wrote {chart}", file=sys.stderr)


if __name__ == "__main__":
    main()
