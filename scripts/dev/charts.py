"""The charts in docs/performance.md."""

from pathlib import Path

from checking.simulator.measurements import save_figure
from scripts.dev.measure import cluster, median, puts, timed_master
from scripts.dev.scale_benchmarks import cluster_sizes, join_costs, run_mesh


def plot(path: str) -> None:
    """Draw how throughput, stabilize, joins and whole runs change with size, into a file. Needs matplotlib."""
    import matplotlib

    matplotlib.use("agg")
    from matplotlib import pyplot

    servers = [1, 2, 5, 10, 20, 35, 50]
    keys = [100, 1000, 10000, 100000]
    rates, fresh, idle_checks, few = [], [], [], []
    for count in servers:
        with timed_master("--gossip-interval", "0") as master:
            master.do(cluster(count, count) + "joinClient 99 0")
            rates.append(20000 / master.do(puts(20000, 1000, 16, count)))
            fresh.append(master.do("stabilize") * 1e3)
            idle_checks.append(median(lambda: master.do("stabilize") - master.do("")) * 1e3)
    rates_by_keys = []
    for count in keys:
        with timed_master("--gossip-interval", "0") as master:
            master.do(cluster(5, 5) + "joinClient 99 0")
            master.do(puts(count, count, 16, 5) + "stabilize")
            rates_by_keys.append(20000 / master.do(puts(20000, count, 16, 5)))
            master.do("stabilize")

            def few_writes() -> float:
                master.do(puts(10, 10, 16, 5))
                return master.do("stabilize")

            few.append(median(few_writes, 11) * 1e3)
    figure, ((a, b), (c, d), (e, f)) = pyplot.subplots(3, 2, figsize=(10, 9.5), layout="constrained")
    a.plot(servers, rates, "o-")
    a.set(xlabel="servers, each with a client", ylabel="puts per second", title="Throughput: 20,000 puts of 16 bytes")
    b.plot(servers, fresh, "o-", label="after 20,000 puts over 1,000 keys")
    b.plot(servers, idle_checks, "s--", label="with nothing new")
    b.set(xlabel="servers, fully connected", ylabel="ms", title="stabilize", yscale="log")
    b.legend()
    c.semilogx(keys, rates_by_keys, "o-")
    c.set(xlabel="keys in the store", ylabel="puts per second", title="Throughput: 5 servers, 5 clients")
    d.semilogx(keys, few, "o-")
    d.set(xlabel="keys in the store", ylabel="ms", title="stabilize with 10 new writes, 5 servers")
    sizes = cluster_sizes()
    e.semilogx(sizes, [cost * 1e3 for cost in join_costs(sizes)], "o-")
    e.set(xlabel="servers, fully connected", ylabel="ms of CPU, all processes", title="The last joinServer")
    f.loglog(sizes, [*map(run_mesh, sizes)], "o-")
    f.set(xlabel="servers, fully connected", ylabel="s", title="A whole run: start, 5,000 puts, stabilize, print")
    for axes in (a, c, d, e):
        axes.set_ylim(0, 1.1 * axes.get_ylim()[1])
    for axes in figure.axes:
        axes.grid(alpha=0.3)
    matplotlib.rcParams["svg.hashsalt"] = "daadkvs"
    save_figure(figure, Path(path))
