"""Benchmark results stand only where the benchmarks update them."""

import re

from support.manual import PAGES, read_page

GENERATED = {"README.md", "docs/operations/benchmarks.md"}
BLOCK = re.compile(r"<!-- bench:start.*?<!-- bench:end", re.DOTALL)
# A speedup other than 1×, a throughput, or a time that is too short or precise to be a setting.
FIGURE = re.compile(r"(?:[\d.]\d|[2-9])×|\d (?:ops|[MG]i?B)/s|(?:\.|takes? |about )\d+ [µn]s\b")


def test_no_page_quotes_a_benchmark():
    found = []
    for page in PAGES:
        text = BLOCK.sub("", read_page(page)) if page in GENERATED else read_page(page)
        found += [(page, line) for line in text.splitlines() if FIGURE.search(line)]
    assert found == []
