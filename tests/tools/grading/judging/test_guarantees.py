"""The guarantee checker names each violation, and accepts every correct design."""

from collections import Counter
from itertools import islice, product
from random import Random

import pytest
from submissions.variants import FREEDOMS, ClientCache, ClientRelay, ErrKeyForErrDep, Plain, Volatile
from support.any_store import possible_answers
from support.cases import case, guarantee_case, marked, run_variant, small_script

from scripts.dev.driver import run
from tools.grading.bug_search.portable import Commands, make_portable
from tools.grading.judging.guarantees import GuaranteeChecker
from tools.grading.judging.marking import mark
from tools.grading.random_scripts import random_scripts
from tools.grading.running.program import RunResult

START = "joinServer 0, joinServer 1, joinClient 5 0, joinClient 6 1, "
MOVED = "put 5 x a, stabilize, breakConnection 0 1, put 5 x b, breakConnection 5 0, createConnection 5 1, get 5 x"
RESTARTED = "breakConnection 0 1, put 5 x a, killServer 0, joinServer 0, printStore 0"


def violations(script: str, values: str, **settings: object) -> list[str]:
    """Check a script that starts in line 5, given the values printed for the key x."""
    output = "".join(f"x:{value}\n" for value in values.split()).encode()
    result = marked(output, script=(START + script).replace(", ", "\n").encode(), check="guarantees", **settings)
    assert result.share == result.correct == (not result.violations)
    return [f"{violation.kind.value}: {violation.message} {violation.hint}" for violation in result.violations]


@pytest.mark.parametrize(
    ("script", "values", "message"),
    [
        (
            "put 5 y a, get 5 x",
            "a",
            "Validity: Client 5 read x = a in line 6, but no earlier put wrote that value to that key.",
        ),
        (
            "breakConnection 0 1, put 5 x a, get 6 x",
            "a",
            "Partition Isolation: Client 6 read x = a in line 7, but x = a was put in line 6, when client 5 was "
            "connected only to server 0 (line 3), and no link has led from there to server 1 since (line 5). In line "
            "7, client 6 was connected only to server 1 (line 4).",
        ),
        (MOVED, "a", "Read Your Writes: Client 5 wrote x = b in line 8, then read the older a in line 11."),
        (
            "put 5 x a, get 6 x, put 6 x b, get 6 x",
            "a a",
            "Read Your Writes is violated if the answer to line 6 is right: client 6 wrote x = b in line 7, then read "
            "the older a in line 8; client 6 read x = a in line 6 before writing b.",
        ),
        (MOVED, "ERR_KEY", "Read Your Writes: Client 5 wrote x = b in line 8, then got ERR_KEY in line 11."),
        (
            "put 5 x a, put 5 x b, get 6 x, get 6 x",
            "b a",
            "Monotonic Reads: Client 6 read x = b in line 7, then the older a in line 8.",
        ),
        (
            "put 5 x a, put 6 x b, get 5 x, get 6 x",
            "b a",
            "Read Your Writes is violated if the answer to line 7 is right: client 6 wrote x = b in line 6, then read "
            "the older a in line 8; line 7 implies that b supersedes a.",
        ),
        (
            "put 5 x a, stabilize, printStore 1",
            "",
            "Eventual Consistency: Line 7 printed no x for server 1, but x = a was put in line 5, when client 5 was "
            "connected only to server 0 (line 3), and the stabilize in line 6 had to bring it to server 1.",
        ),
        (
            "put 5 x a, put 6 x b, stabilize, get 5 x, printStore 1",
            "a b",
            "Eventual Consistency: Client 5 read x = a in line 8, and line 9 printed x = b for server 1, but the "
            "stabilize in line 7 had to make those answers agree.",
        ),
        (
            "put 5 x a, printStore 0",
            "",
            "Write Retention: Line 6 printed no x for server 0, but x = a was put in line 5, when client 5 was "
            "connected only to server 0 (line 3), so server 0 must have it or a newer value.",
        ),
        (
            "put 5 x a, get 6 x",
            "ERR_DEP",
            "Availability: Client 6 got ERR_DEP for x in line 6, but client 6 had not written or read any value.",
        ),
        (
            "put 5 x a, get 5 x",
            "ERR_DEP",
            "Availability: Client 5 got ERR_DEP for x in line 6, but after the put in line 5, when client 5 was "
            "connected only to server 0 (line 3), server 0 must have every write that the client could depend on.",
        ),
    ],
    ids=lambda text: text.partition(":")[0][:20],
)
def test_violation_names_its_lines(script: str, values: str, message: str) -> None:
    (violation,) = violations(script, values)
    kind, _, sentence = message.partition(": ")
    assert violation.startswith(kind.partition(" is violated")[0]) and sentence in violation
    assert kind in violation and ("is violated if" in kind) == ("is violated if" in violation)


def test_durability_is_optional() -> None:
    assert violations(RESTARTED, "") == violations(RESTARTED, "a") == []
    (lost,) = violations(RESTARTED, "", durable=True)
    assert lost.startswith("Durability: ") and "must survive the kill in line 7" in lost


def test_client_cache_can_be_forbidden() -> None:
    assert violations(MOVED, "b") == violations(MOVED, "ERR_DEP", client_cache=False) == []
    assert "answer from a cache" in violations(MOVED, "b", client_cache=False)[0]


@pytest.mark.parametrize(("access", "values"), [("put 5 x a", ""), ("put 6 x a, stabilize, get 5 x", "a")])
def test_err_key_from_a_server_that_may_lack_the_key(access: str, values: str) -> None:
    script = f"{access}, joinServer 2, breakConnection 5 0, createConnection 5 2, get 5 x"
    (violation,) = violations(script, f"{values} ERR_KEY")
    assert violation.startswith("ERR_KEY instead of ERR_DEP: ") and "must get a value or ERR_DEP." in violation
    assert violations(script, f"{values} ERR_KEY", allow_err_key=True) == []


@pytest.mark.parametrize(("script", "value"), [(MOVED, "a"), (MOVED, "ERR_KEY"), ("put 5 x a, get 5 x", "ERR_KEY")])
def test_allow_err_key_accepts_no_stale_or_lost_value(script: str, value: str) -> None:
    (violation,) = violations(script, value, allow_err_key=True)
    assert violation.startswith("Read Your Writes: ")


def test_partition_agrees_on_a_write_that_may_be_lost() -> None:
    script = "joinServer 2, joinClient 7 2, put 7 x a, killServer 2, stabilize, get 5 x, get 6 x"
    assert violations(script, "a a") == violations(script, "ERR_KEY ERR_KEY") == []
    assert violations(script, "ERR_KEY a")


def test_repeated_values() -> None:
    script = "put 5 x a, put 5 x b, put 5 x a, get 6 x, get 6 x, get 6 x, stabilize, get 6 x"
    assert violations(script, "a b a a") == []
    assert violations(script, "a b b b")
    assert violations("put 5 x ERR_KEY, get 5 x, printStore 0", "ERR_KEY ERR_KEY") == []


def test_stale_repeated_value_is_not_called_a_leak() -> None:
    script = "joinClient 7 0, put 5 x a, put 5 x b, breakConnection 0 1, put 6 x a, get 7 x"
    (violation,) = violations(script, "a")
    assert violation.startswith("Write Retention: ")


def test_no_script_has_too_many_outputs() -> None:
    script = [b"joinServer %d\njoinClient %d %d" % (n, n + 5, n) for n in range(5)]
    script += [b"put %d k v%d\nget %d k" % (5 + n % 5, n, 5 + (n + 1) % 5) for n in range(500)]
    test = case(b"\n".join(script), check="guarantees")
    assert mark(test, run_variant(Plain(), test)).correct


@pytest.mark.long
def test_no_false_alarm(pytestconfig: pytest.Config) -> None:
    """Each script runs on a random combination of the freedoms. Some scripts lack markers, or repeat values."""
    rng = Random(0)
    for seed, script in enumerate(islice(random_scripts(1), 20_000 if pytestconfig.getoption("search") else 300)):
        freedoms = rng.sample(FREEDOMS, rng.randrange(len(FREEDOMS)))
        if seed % 4 == 0:
            script = tuple(command for command in script if command.key != b"end")
        if seed % 5 == 0:
            script = tuple(command._replace(value=command.value and rng.choice((b"a", b"b"))) for command in script)
        caches = ClientCache in freedoms or ClientRelay in freedoms
        err_key = seed % 7 == 0
        freedoms += [ErrKeyForErrDep] * err_key
        test = guarantee_case(script, durable=Volatile not in freedoms, client_cache=caches, allow_err_key=err_key)
        store = type("Combination", (*freedoms, Plain), {})(seed)
        assert mark(test, run_variant(store, test)).violations == (), (seed, freedoms)


@pytest.mark.long
def test_no_false_alarm_for_daadkvs_on_lossy_links(pytestconfig: pytest.Config) -> None:
    options = ("--gossip-interval", "0.001", "--delay", "1ms", "--jitter", "1ms", "--loss", "20%", "--no-pipeline")
    for script in islice(random_scripts(2), 300 if pytestconfig.getoption("search") else 5):
        test = guarantee_case(script, durable=True, client_cache=False)
        result = run(b"\n".join(test.script).decode(), *options)
        assert (result.stderr, result.status) == ("", 0)
        assert mark(test, RunResult(result.stdout, b"", "ended")).violations == ()


def accepts(script: Commands, values: tuple[bytes, ...], durable: bool, client_cache: bool) -> bool:
    checker, remaining = GuaranteeChecker(durable, client_cache), iter(values)
    for line, command in enumerate(script, 1):
        answer = {b"x": next(remaining)} if command.name in ("get", "printStore") else None
        if answer and checker.check(line, command, answer):
            return False
        checker.apply(line, command, answer)
    return True


@pytest.mark.long
@pytest.mark.parametrize(("durable", "client_cache"), [(False, True), (True, False)])
def test_against_brute_force(pytestconfig: pytest.Config, durable: bool, client_cache: bool) -> None:
    """The checker accepts every possible output of tiny scripts, and rejects nearly all others."""
    counts: Counter[str] = Counter()
    for seed in range(1000 if pytestconfig.getoption("search") else 60):
        commands = case(small_script(Random(seed), 2 + seed % 2, (b"x",)), check="guarantees").commands.values()
        script = tuple(command for command in make_portable(commands) if command.key != b"end")
        written, choices = [b"ERR_KEY"], []
        for command in script:
            if command.name == "put":
                written.append(command.value)
            elif command.name in ("get", "printStore"):
                choices.append([*written, b"ERR_DEP"] if command.key else [*written])
        if not (2 <= len(written) <= 4 and 1 <= len(choices) <= 4):
            continue
        possible = possible_answers(script, durable, client_cache)
        accepted = {values for values in product(*choices) if accepts(script, values, durable, client_cache)}
        assert possible and possible <= accepted, script
        impossible = set(product(*choices)) - possible
        counts.update(scripts=1, possible=len(possible), impossible=len(impossible), missed=len(accepted - possible))
        counts.update(missed_with_err_dep=sum(b"ERR_DEP" in values for values in accepted - possible))
    print(dict(counts))
    assert counts["missed"] < 0.05 * counts["impossible"]
