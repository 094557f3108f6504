"""The timeline of a chaos run, as one HTML page that loads nothing else."""

from __future__ import annotations

import bisect
import html
import itertools
import pathlib
import string
from collections.abc import Callable, Iterable

from .chaos_record import Event, Record, Sample
from .memory_watch import MIB

_TEMPLATE = pathlib.Path(__file__).with_suffix(".html")
_STYLE = pathlib.Path(__file__).with_suffix(".css")
# The coordinates of a chart. The page stretches it to its width.
WIDTH, HEIGHT = 1000, 100

# Each chart's value for the time between two samples.
CHARTS: dict[str, Callable[[Sample, Sample], float]] = {
    "Checked reads a second": lambda old, new: (new.reads - old.reads) / max(new.seconds - old.seconds, 0.001),
    "Stale and wrong values": lambda old, new: new.stale + new.wrong - old.stale - old.wrong,
    "Lost items, in total": lambda _, new: new.lost,
    "Failed operations": lambda old, new: new.failed - old.failed,
    "Longest wait, ms": lambda _, new: new.longest_seconds * 1e3,
    "Resident memory of the largest process, MiB": lambda _, new: new.resident_bytes / MIB,
}


def page(record: Record) -> str:
    end = max(1.0, record.samples[-1].seconds, *(event.ended for event in record.events))
    kinds = dict.fromkeys(event.fault.kind.value for event in record.events)
    return string.Template(_TEMPLATE.read_text()).substitute(
        style=_STYLE.read_text(),
        seed=record.seed,
        verdict=html.escape(record.verdict()[1]),
        summary="\n".join(_row(cells) for cells in record.summary()),
        legend=" ".join(f'<span class="{kind}">{kind}</span>' for kind in kinds),
        charts="\n".join(_chart(title, value, record, end) for title, value in CHARTS.items()),
        ticks="".join(f"<span>{clock(end * step / 4)}</span>" for step in range(5)),
        events="\n".join(_row(_event_cells(event, record.samples)) for event in record.events),
        violations=html.escape("\n".join(record.violations) or "None."),
    )


def clock(seconds: float) -> str:
    return f"{int(seconds) // 60}:{int(seconds) % 60:02}"


def _row(cells: Iterable[str]) -> str:
    return f"<tr>{''.join(f'<td>{html.escape(cell)}</td>' for cell in cells)}</tr>"


def _event_cells(event: Event, samples: list[Sample]) -> list[str]:
    """What was counted from the last sample before the fault to the first one after its recovery."""
    times = [sample.seconds for sample in samples]
    during = samples[max(0, bisect.bisect_right(times, event.began) - 1) : bisect.bisect_left(times, event.ended) + 1]
    old, new = during[0], during[-1]
    longest = max((sample.longest_seconds for sample in during[1:]), default=0.0)
    counts = (new.stale + new.wrong - old.stale - old.wrong, max(0, new.lost - old.lost), new.failed - old.failed)
    return [
        *(clock(event.began), str(event.fault), f"{event.ended - event.began:.1f}"),
        *(f"{count:,.0f}" for count in (*counts, longest * 1e3)),
    ]


def _chart(title: str, value: Callable[[Sample, Sample], float], record: Record, end: float) -> str:
    steps = [(old.seconds, new.seconds, value(old, new)) for old, new in itertools.pairwise(record.samples)]
    highest = max((height for _, _, height in steps), default=0.0)
    points = " ".join(
        f"{WIDTH * seconds / end:.1f},{HEIGHT * (1 - height / (highest or 1)):.1f}"
        for *times, height in steps
        for seconds in times
    )
    bands = "".join(
        f'<rect class="{event.fault.kind.value}" x="{WIDTH * event.began / end:.1f}"'
        f' width="{WIDTH * (event.ended - event.began) / end:.1f}" height="{HEIGHT}">'
        f"<title>{clock(event.began)} {html.escape(str(event.fault))}</title></rect>"
        for event in record.events
    )
    return (
        f"<figure><figcaption>{html.escape(title)} <small>0 to {highest:,.0f}</small></figcaption>"
        f'<svg viewBox="0 0 {WIDTH} {HEIGHT}" preserveAspectRatio="none" role="img" aria-label="{html.escape(title)}">'
        f'{bands}<polyline points="{points}"/></svg></figure>'
    )
