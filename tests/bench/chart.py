#!/usr/bin/python3
"""Prints the table of the benchmarks page and draws the README's chart, for tests/bench/peers/run.

    tests/bench/chart.py RESULTS.jsonl CHART.svg

The chart needs at least five rounds of every workload on every system that has it. After any other
run there is no chart, so that it cannot show only the favorable results or those of an earlier run.
The table also has a column for each further build or client of kvd. kvd's targets follow it.
"""

import json
import statistics
import sys
from collections import defaultdict
from pathlib import Path
from typing import NamedTuple

Results = dict[tuple[str, str, str], list[float]]  # the rounds of a workload, figure and system


class System(NamedTuple):
    label: str
    color: str


PACKAGE, PLAIN, ETCD, ZOOKEEPER, OXIA = "kvd/connect", "kvd/clientv3", "etcd", "zookeeper", "oxia"
SYSTEMS = {
    PACKAGE: System("kvd, Go package", "#0b4f9e"),
    PLAIN: System("kvd, clientv3", "#6cb0f0"),
    ETCD: System("etcd", "#8c959f"),
    ZOOKEEPER: System("ZooKeeper", "#d98a2b"),
    OXIA: System("Oxia", "#3d9a6b"),
}
PEERS = (ETCD, ZOOKEEPER, OXIA)


class Row(NamedTuple):
    label: str
    workload: str
    figure: str = "per_second"
    scale: float = 1
    without: tuple[str, ...] = ()  # the systems that are not measured

    def systems(self) -> list[str]:
        return [system for system in SYSTEMS if system not in self.without]


class Target(NamedTuple):
    """A bound for the package's median divided by another: lower for rates, upper for costs."""
    workload: str
    other: str
    bound: float
    figure: str = "per_second"


PANELS = {
    "Separate clients, per second": [
        Row("Puts, 1 client", "put 1"),
        Row("Puts, 64 clients", "put 64"),
        Row("Puts, 256 clients", "put 256"),
        Row("Puts in transactions of 125, 16 clients", "txn put 16", without=(OXIA,)),
        Row("Consistent reads, 64 clients", "consistent read 64", without=(OXIA,)),
        Row("Local reads, 64 clients", "local read 64"),
        Row("Lock handoffs, 16 clients", "lock 16", without=(OXIA,)),
    ],
    "Three shared clients, per second": [
        Row("Puts, 64 goroutines", "shared put 64"),
        Row("Puts, 256 goroutines", "shared put 256"),
        Row("Consistent reads, 64 goroutines", "shared consistent read 64", without=(OXIA,)),
        Row("Local reads, 64 goroutines", "shared local read 64"),
    ],
    "Costs (less is better)": [
        Row("Server CPU time per put, µs", "put 64", "server_us"),
        Row("Client CPU time per put, µs", "put 64", "client_us"),
        Row("Disk writes per put, bytes", "put 64", "disk_bytes"),
        Row("Memory of a member, MiB", "put 64", "resident_mib"),
        Row("1,000 idle locks, % of a core", "idle holders", "server_us", 1e-4, (OXIA,)),
        Row("1,000 idle locks, kB/s to disk", "idle holders", "disk_bytes", 1e-3, (OXIA,)),
        Row("Killed leader, pause in ms", "killed leader", "pause_ms", without=(PACKAGE, OXIA)),
        Row("Frozen leader, pause in ms", "frozen leader", "pause_ms", without=(PACKAGE, OXIA)),
    ],
}
ROWS = [row for rows in PANELS.values() for row in rows]
TARGETS = [
    Target("shared put 64", PLAIN, 1.25),
    Target("shared put 256", PLAIN, 1.25),
    Target("shared local read 64", PLAIN, 1.5),
    Target("shared put 256", OXIA, 1.1),
    Target("shared local read 64", OXIA, 1.2),
    Target("put 64", ZOOKEEPER, 1.25),
    Target("put 1", ZOOKEEPER, 1.0),
    Target("idle holders", ZOOKEEPER, 1.5, "server_us"),
]
MIN_ROUNDS = 5
MARGIN, TOP, PANEL_WIDTH, BAR_WIDTH = 16, 58, 285, 205
LABEL_HEIGHT, BAR_HEIGHT, ROW_GAP = 24, 12, 2


def load(path: Path) -> Results:
    results: Results = defaultdict(list)
    for line in map(json.loads, path.read_text(encoding="utf-8").splitlines()):
        for figure, value in line["figures"].items():
            results[line["workload"], figure, line["system"]].append(value)
    return dict(results)


def rounds(results: Results, row: Row, system: str) -> list[float]:
    return [value * row.scale for value in results.get((row.workload, row.figure, system), [])]


def medians(results: Results, row: Row) -> dict[str, float]:
    return {system: statistics.median(values) for system in row.systems()
            if (values := rounds(results, row, system))}


def rounded(value: float) -> str:
    return f"{value if value < 100 else float(f'{value:.3g}'):,.0f}"


def cell(values: list[float]) -> str:
    if not values:
        return "–"
    return f"{rounded(statistics.median(values))} ({rounded(min(values))}–{rounded(max(values))})"


def against_best_peer(results: Results, row: Row) -> str:
    """Compares kvd's first client in the row. The text is bold where kvd loses."""
    measured = medians(results, row)
    ours = measured.get(row.systems()[0])
    peers = [measured[peer] for peer in PEERS if peer in measured]
    if ours is None or not peers:
        return "–"
    is_rate = row.figure == "per_second"
    best = max(peers) if is_rate else min(peers)
    if best < 1:
        return "**higher**" if ours >= 1 else "–"
    ratio = round(ours / best, 2)
    return f"**{ratio:.2f}**" if (ratio < 1 if is_rate else ratio > 1) else f"{ratio:.2f}"


def print_table(results: Results) -> None:
    present = {system for _, _, system in results}
    systems = [system for system in SYSTEMS if system in present] + sorted(present - set(SYSTEMS))
    labels = [SYSTEMS[system].label if system in SYSTEMS else system for system in systems]
    print(f"| Workload | {' | '.join(labels)} | kvd/best peer |")
    print("|" + " --- |" * (len(systems) + 2))
    for title, rows in PANELS.items():
        shown = [row for row in rows if any(rounds(results, row, system) for system in systems)]
        if shown:
            print(f"| **{title}** |" + " |" * (len(systems) + 1))
        for row in shown:
            cells = " | ".join(cell(rounds(results, row, system)) for system in systems)
            print(f"| {row.label} | {cells} | {against_best_peer(results, row)} |")


def print_targets(results: Results) -> None:
    print("\nTargets of the Go package:")
    for workload, other, bound, figure in TARGETS:
        measured = medians(results, Row("", workload, figure))
        is_rate = figure == "per_second"
        outcome = "not measured"
        if PACKAGE in measured and measured.get(other):
            ratio = measured[PACKAGE] / measured[other]
            is_met = ratio >= bound if is_rate else ratio <= bound
            outcome = f"{ratio:.3f}, {'met' if is_met else 'missed'}"
        print(f"  {workload} against {other}, at {'least' if is_rate else 'most'} {bound}: "
              f"{outcome}")


def draw_panel(results: Results, title: str, x: int) -> tuple[list[str], int]:
    """Returns the elements and their lower edge. Each row has its own linear scale from zero."""
    lines, y = [f'<text x="{x}" y="{TOP}" font-size="14" font-weight="bold">{title}</text>'], TOP
    for row in PANELS[title]:
        y += ROW_GAP + LABEL_HEIGHT
        lines.append(f'<text x="{x}" y="{y - 5}" font-size="13">{row.label}</text>')
        measured = medians(results, row)
        for system, median in measured.items():
            width = round(BAR_WIDTH * median / max(1, *measured.values()), 1)
            lines += [f'<rect x="{x}" y="{y}" width="{max(width, 1)}" height="{BAR_HEIGHT - 2}" '
                      f'fill="{SYSTEMS[system].color}"/>',
                      f'<text x="{x + width + 4:.0f}" y="{y + 9}">{rounded(median)}</text>']
            y += BAR_HEIGHT
    return lines, y


def draw(results: Results) -> str:
    lines, x, bottom = [], MARGIN, 0
    for label, color in SYSTEMS.values():
        lines += [f'<rect x="{x}" y="14" width="12" height="12" fill="{color}"/>',
                  f'<text x="{x + 17}" y="25" font-size="13">{label}</text>']
        x += 40 + 8 * len(label)
    for index, title in enumerate(PANELS):
        panel, end = draw_panel(results, title, MARGIN + PANEL_WIDTH * index)
        lines, bottom = lines + panel, max(bottom, end)
    return "\n".join([
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{MARGIN + PANEL_WIDTH * len(PANELS)}" '
        f'height="{bottom + MARGIN}" font-family="sans-serif" font-size="11" fill="#1f2328">',
        '<rect width="100%" height="100%" fill="#fff"/>', *lines, "</svg>\n"])


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit("usage: tests/bench/chart.py RESULTS.jsonl CHART.svg")
    chart = Path(sys.argv[2])
    chart.unlink(missing_ok=True)
    results = load(Path(sys.argv[1]))
    print_table(results)
    print_targets(results)
    for row in ROWS:
        for system in row.systems():
            if len(rounds(results, row, system)) < MIN_ROUNDS:
                print(f"no chart: {system} has fewer than {MIN_ROUNDS} rounds of {row.workload!r}",
                      file=sys.stderr)
                return
    chart.write_text(draw(results), encoding="utf-8")
    print(f"wrote {chart}", file=sys.stderr)


if __name__ == "__main__":
    main()
