#!/usr/bin/python3
"""Draws the README's chart of kvd's throughput relative to etcd from a benchmark run.

    tests/bench/chart.py build/bench/results.json build/bench/throughput.svg

The chart needs every workload in BARS, without errors, for both systems. After any other run
there is no chart, so that it cannot show only the favorable results or those of an earlier run.
"""

import json
import statistics
import sys
from pathlib import Path
from typing import Any

Rounds = dict[str, list[dict[str, Any]]]  # by system; each round has its results by workload

UNCACHED = ", 4 MiB cache"  # a variant of kvd alone, compared with etcd's plain workload
BARS = {
    "target: put 256 B, 64": "Puts of 256 bytes",
    "target: Kubernetes mix, TLS": "Kubernetes' requests, mutual TLS",
    "target: get 1 MiB, 4": "Reads of 1 MiB",
    "target: list 20,000 x 4 KiB": "Lists of 80 MB, cached",
    "target: list 20,000 x 4 KiB" + UNCACHED: "Lists of 80 MB, uncached",
    "target: stream 20,000 x 4 KiB" + UNCACHED: "Streamed lists of 80 MB, uncached",
    "target: put 100 KiB, 16": "Puts of 100 KiB",
}
WIDTH, LEFT, RIGHT, TOP, ROW = 740, 270, 60, 60, 28


def rate(rounds: Rounds, system: str, workload: str) -> float:
    """The median rate. Raises LookupError if the workload did not run or had errors."""
    results = [one.get(workload) for one in rounds.get(system, [])]
    rates = [one["per_second"] for one in results if one and not one["errors"]]
    if not rates or len(rates) < len(results) or min(rates) <= 0:
        raise LookupError(f"{system} has no result for {workload!r}")
    return float(statistics.median(rates))


def ratios(rounds: Rounds) -> dict[str, float]:
    return {label: rate(rounds, "kvd", name) / rate(rounds, "etcd", name.removesuffix(UNCACHED))
            for name, label in BARS.items()}


def draw(bars: dict[str, float]) -> str:
    scale = (WIDTH - LEFT - RIGHT) / max(1, *bars.values())
    bottom = TOP + ROW * len(bars)
    parity = f"{LEFT + scale:.0f}"
    lines = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{bottom + 12}" '
        'font-family="sans-serif" font-size="14" fill="#1f2328">',
        '<rect width="100%" height="100%" fill="#fff"/>',
        '<text x="12" y="24" font-weight="bold">Throughput of kvd relative to etcd</text>',
        f'<text x="{parity}" y="{TOP - 12}" text-anchor="middle">etcd = 1</text>',
    ]
    for row, (label, ratio) in enumerate(bars.items()):
        y, length = TOP + ROW * row, ratio * scale
        color, digits = ("#2f6fb3", 1) if ratio >= 1 else ("#c9701c", 2)
        lines += [
            f'<text x="{LEFT - 8}" y="{y + 15}" text-anchor="end">{label}</text>',
            f'<rect x="{LEFT}" y="{y}" width="{length:.0f}" height="20" fill="{color}"/>',
            f'<text x="{LEFT + max(length, scale) + 6:.0f}" y="{y + 15}">'
            f'{ratio:.{digits}f}×</text>',
        ]
    lines += [f'<path d="M{parity} {TOP - 6}V{bottom}" stroke="#1f2328" stroke-dasharray="4"/>',
              "</svg>"]
    return "\n".join(lines) + "\n"


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit("usage: tests/bench/chart.py RESULTS.json CHART.svg")
    results, chart = map(Path, sys.argv[1:])
    chart.unlink(missing_ok=True)
    try:
        bars = ratios(json.loads(results.read_text(encoding="ascii"))["rounds"])
    except LookupError as reason:
        print(f"no chart: {reason}", file=sys.stderr)
        return
    chart.write_text(draw(bars), encoding="utf-8")
    print(f"wrote {chart}", file=sys.stderr)


if __name__ == "__main__":
    main()
