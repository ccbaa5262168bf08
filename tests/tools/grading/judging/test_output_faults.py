"""What is said about a wrong output before any rerun."""

import pytest
from support.cases import CORRECT, case, marked

from tools.grading.judging.findings import ADDED_KEY_HINT, NO_VALUE_HINT, UNKNOWN_DATA_HINT
from tools.grading.judging.guarantees import Kind
from tools.grading.judging.marking import mark
from tools.grading.judging.verdict import check_run
from tools.grading.running.program import RunResult

START = b"joinServer 0\njoinServer 1\njoinClient 5 0\n"

ONE_LINE = "At least one line is missing, extra or malformed. If only one line is wrong, it is "


@pytest.mark.parametrize(
    ("output", "message"),
    [
        (
            b"a:red\n",
            "At least 3 lines are missing, extra or malformed, and the first is at or before line 9 (get 6 b).",
        ),
        (CORRECT + b"b:big\n" * 2, "At least 2 lines are missing, extra or malformed."),
        (CORRECT + b"b:big\n", ONE_LINE + "output line 7 ('b:big')."),
        (CORRECT.replace(b"c:ERR_KEY\n", b""), ONE_LINE + "a missing answer to line 11 (get 6 c)."),
        (CORRECT.replace(b"c:", b"b:"), ONE_LINE + "output line 5 ('b:ERR_KEY')."),
        (CORRECT.replace(b"b:big\nc", b"b:ERR_KEY\nc"), ONE_LINE + "output line 4 ('b:ERR_KEY')."),
        (
            b"a:big\n" + CORRECT.replace(b"a:red", b"a:big"),
            "At least one line is missing, extra or malformed, and the first is at or before line 9 (get 6 b).",
        ),
        (b"hello\n\na:red\nb=big\n", "It printed a line that is not an answer: output line 4 ('b=big')."),
        (b"a:big\n" + CORRECT[6:] + b"bye\n", "It printed a line that is not an answer: output line 7 ('bye')."),
        (CORRECT + b"A:red\n", "It printed a line that is not an answer: output line 7 ('A:red')."),
        (CORRECT + b"old:value\n", "('old:value'). The script has no key old."),
        (CORRECT.replace(b"ERR_KEY", b"None"), "'None' is not ERR_KEY, ERR_DEP or a value from the script."),
        (CORRECT.replace(b"ERR_KEY", b"no key"), "'no key' is not ERR_KEY, ERR_DEP or a value from the script."),
    ],
)
def test_wrong_format_is_one_violation(output: bytes, message: str) -> None:
    result = marked(output, check="guarantees")
    (violation,) = result.violations
    assert violation.kind is Kind.FORMAT and violation.message.endswith(message) and not result.differences


@pytest.mark.parametrize("missing", [1, 2])
def test_faults_of_a_huge_output_are_neither_counted_nor_repaired(missing: int) -> None:
    (note,) = marked(b"x:ERR_KEY\n" * (450 - missing), script=START + b"get 5 x\n" * 450, check="guarantees").notes
    assert note.startswith("At least one line is missing, extra or malformed, and the first")


def test_truncated_value() -> None:
    script = START + b"put 5 x " + b"a" * 2000 + b"\nget 5 x"
    (violation,) = marked(b"x:" + b"a" * 1022, script=script, check="guarantees").violations
    assert violation.message.endswith("only the first 1,022 of the value's 2,000 characters.")


@pytest.mark.parametrize(
    ("words", "hint"),
    [
        (
            b"NotFound KeyNotFound NOKEY NoSuchKey NoValue KeyError missing MissingKey absent unknown empty unset",
            NO_VALUE_HINT,
        ),
        (b"RED re red1 v17 key found nothing2 notfoundland", UNKNOWN_DATA_HINT),
    ],
    ids=["no value", "stale or altered"],
)
def test_word_for_no_value_suggests_no_earlier_run(words: bytes, hint: str) -> None:
    for word in words.split():
        (violation,) = marked(CORRECT.replace(b"ERR_KEY", word), check="guarantees").violations
        assert violation.hint == hint, word


def test_stale_answers_are_not_shifted_into_place() -> None:
    script = START + b"\n".join(b"put 5 x v%d\nget 5 x" % number for number in range(5))
    violations = marked(b"x:ERR_KEY\nx:v0\nx:v1\nx:v2\nx:v3\n", script=script, check="guarantees").violations
    assert [violation.kind for violation in violations] == [Kind.READ_YOUR_WRITES]


@pytest.mark.parametrize(
    ("script", "output", "fault", "guarantee", "lines"),
    [
        (b"put 5 x a\nget 5 x\nprintStore 0", b"x:a", "a missing answer to line 5 (get 5 x)", "Retention", (5, 6)),
        (b"breakConnection 0 1\nput 5 x a\nget 5 x\nprintStore 1", b"x:a\nx:a", "a repetition in", "Isolation", (7,)),
    ],
    ids=["omitted", "repeated"],
)
def test_both_possibilities_are_named(
    script: bytes, output: bytes, fault: str, guarantee: str, lines: tuple[int, ...]
) -> None:
    result = marked(output, script=START + script, check="guarantees")
    (tie,) = result.violations
    assert (tie.kind, tie.lines, result.differences) == (Kind.UNCLEAR, lines, ())
    assert fault in tie.message and guarantee in tie.message


def test_each_division_has_another_violation() -> None:
    script = START + b"joinServer 2\nput 5 x a" + b"\nprintStore 1\nprintStore 2\nget 5 y" * 2
    (violation,) = marked(b"x:a\ny:ERR_KEY\ny:ERR_KEY\n", script=script, check="guarantees").violations
    assert violation.kind is Kind.UNCLEAR and violation.message.startswith("However the output is divided")
    assert "One possible division violates Write Retention: The answers to lines 6 and 9" in violation.message


def test_store_with_a_disputed_end_is_not_quoted() -> None:
    """Either store may have printed x:a, but neither has y."""
    script = START + b"put 5 y b\nstabilize\nput 5 x a\nprintStore 1\nprintStore 1"
    result = marked(b"x:a\n", script=script, check="guarantees")
    assert [one.kind for one in result.violations] == [Kind.CONVERGENCE] and not result.differences
    assert result.notes[0].startswith("Line 7 printed no y for server 1") and result.notes[0].endswith("to server 1.")


def test_key_that_either_store_may_lack_is_blamed_on_neither() -> None:
    """Nor is the last store blamed, which the hang has cut off."""
    script = START + b"put 5 x a\nstabilize\nprintStore 0\nprintStore 1\nget 5 z\nprintStore 0"
    assert marked(b"x:a\nz:ERR_KEY\n", "time", script, check="guarantees").violations[0].kind is Kind.UNCLEAR


@pytest.mark.parametrize(
    ("output", "kind", "hint"),
    [
        (b"y:ERR_KEY\ny:\n", Kind.VALIDITY, NO_VALUE_HINT),
        (b"y:None\ny:None\n", Kind.FORMAT, NO_VALUE_HINT),
        (b"y:ERR_KEY\ny:old\n", Kind.FORMAT, UNKNOWN_DATA_HINT),
        (b"y:ERR_KEY\ny:\ny:\n", Kind.FORMAT, NO_VALUE_HINT),
        (b"y:ERR_KEY\ny:ERR_KEY\n", Kind.FORMAT, ADDED_KEY_HINT),
        (b"y:ERR_KEY\ny:ERR_DEP\n", Kind.FORMAT, ""),
        (b"y:ERR_KEY\nx:ERR_KEY\n", Kind.FORMAT, ""),
    ],
)
def test_key_that_a_get_has_added(output: bytes, kind: Kind, hint: str) -> None:
    script = START + b"get 5 y\nprintStore 0\nput 5 x a"
    (violation,) = marked(output, script=script, check="guarantees").violations
    assert (violation.kind, violation.hint) == (kind, hint)


def test_repeated_err_key_is_no_added_key_without_a_store() -> None:
    assert not marked(b"y:ERR_KEY\n" * 2, script=START + b"get 5 y", check="guarantees").violations[0].hint


@pytest.mark.parametrize("check", ["guarantees", "outputs"])
@pytest.mark.parametrize("output", [b"x:ERR_KEY\n", b"x:a\nx a\n", b""], ids=["wrong", "malformed", "none"])
def test_error_status_is_stated_once(check: str, output: bytes) -> None:
    test = case(START + b"put 5 x a\nget 5 x\nprintStore 0", check=check)
    assert [str(mark(test, RunResult(output, b"", "ended", n)).notes).count("status") for n in (0, 1)] == [0, 1]


def test_answers_of_a_malformed_output_are_unknown() -> None:
    assert not check_run(case(check="guarantees"), RunResult(CORRECT + b"b:big\n", b"", "ended")).answers


@pytest.mark.parametrize(
    ("output", "status", "kinds", "unanswered"),
    [
        (b"a:ERR_KEY\n", 1, [Kind.READ_YOUR_WRITES, Kind.CRASH], 9),
        (b"a:red\n" + CORRECT, 1, [Kind.FORMAT], 0),
        (b"a:red\nAborting\n", -6, [Kind.CRASH], 9),
        (b"c:ERR_KEY\n", -6, [Kind.FORMAT, Kind.CRASH], 0),
    ],
)
def test_faults_before_a_crash(output: bytes, status: int, kinds: list[Kind], unanswered: int) -> None:
    violations = mark(case(check="guarantees"), RunResult(output, b"", "ended", status)).violations
    assert [one.kind for one in violations] == kinds and violations[-1].unanswered == unanswered
    assert "At least one line" in violations[0].message or Kind.FORMAT not in kinds


@pytest.mark.parametrize(
    ("settings", "right"), [({}, "x:c or x:ERR_DEP"), ({"allow_err_key": True}, "x:c or x:ERR_KEY or x:ERR_DEP")]
)
def test_stale_read_is_told_the_right_answers(settings: dict[str, bool], right: str) -> None:
    script = b"put 5 x a\nput 5 y b\nput 5 x c\ncreateConnection 5 1\nbreakConnection 5 0\nget 5 x\nput 5 x d"
    (violation,) = marked(b"x:a\n", script=START + script, check="guarantees", **settings).violations
    assert violation.message.endswith(f"in line 9. After the earlier answers, {right} would have been right in line 9.")


@pytest.mark.parametrize(("puts", "ending"), [(4, "x:v0 or x:ERR_KEY would"), (5, "x:v1 or one of 2 more would")])
def test_single_other_right_answer_is_named(puts: int, ending: str) -> None:
    script = b"joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\n"
    script += b"".join(b"put 5 x v%d\n" % number for number in range(puts)) + b"get 6 x"
    assert ending in marked(b"x:ERR_DEP", script=script, check="guarantees").violations[0].message
