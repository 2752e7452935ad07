"""The section frameworks: CPU time per task, and the latency from enqueue to start."""

from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from statistics import median

from bench.harness.command import progress, temporary_directory
from bench.harness.tables import VELOCITY, counted, latency_cell, table
from bench.workloads.frameworks.catalog import FRAMEWORKS, Framework
from bench.workloads.frameworks.deployment import Deployment

PAUSE_S = 0.02  # between single tasks: longer than a task takes in any framework


@dataclass
class Figures:
    """Nanoseconds per task, one item per round."""

    burst_cpu: list[float] = field(default_factory=list)
    single_cpu: list[float] = field(default_factory=list)
    latency: list[float] = field(default_factory=list)


@dataclass
class Results:
    rounds: int
    burst: int  # tasks in a round
    single: int
    figures: dict[str, dict[str, Figures]] = field(default_factory=dict)  # by framework, backend


def compare(framework: Framework, sizes: Results, parent: Path | None) -> dict[str, Figures]:
    with temporary_directory(parent) as folder, ExitStack() as stack:
        deployments = {
            backend: Deployment(framework, backend, folder / backend, stack)
            for backend in framework.backends()
        }
        figures = {backend: Figures() for backend in deployments}
        for deployment in deployments.values():  # warm up
            deployment.run_tasks(sizes.single, 0)
        for backend, deployment in sizes.rounds * list(deployments.items()):
            figures[backend].burst_cpu.append(deployment.run_tasks(sizes.burst, 0)[0])
            cpu, latencies = deployment.run_tasks(sizes.single, PAUSE_S)
            figures[backend].single_cpu.append(cpu)
            figures[backend].latency.append(median(latencies))
    return figures


def measure(rounds: int, burst: int, single: int, parent: Path | None) -> Results:
    results = Results(rounds, burst, single)
    for framework in FRAMEWORKS:
        progress(f"frameworks: {framework.name}")
        results.figures[framework.name] = compare(framework, results, parent)
    return results


def frameworks_table(results: Results) -> str:
    rows = []
    for name, backends in results.figures.items():
        for backend, figures in backends.items():
            ours = {} if backend == VELOCITY else vars(backends[VELOCITY])
            cells = [latency_cell(times, ours.get(key)) for key, times in vars(figures).items()]
            rows.append(["" if ours else name, backend, *cells])
    head = ["Framework", "Backend", "CPU, burst", "CPU, one by one", "Enqueue to start, p50"]
    return (
        f"**CPU time of all processes, and latency, in µs per task** (`persistent`; "
        f"{counted(results.rounds, 'round')} of {counted(results.burst, 'task')} in a burst and "
        f"{results.single} one by one)\n\n{table(head, rows, labels=2)}"
    )
