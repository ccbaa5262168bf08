# docs/outcomes.md, "For programs": outcomes.analysis, with the checkout on sys.path.
PYTHONPATH=$DAADKVS python - <<'END'
import outcomes.analysis

script = b"joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\nput 5 colour red\nget 6 colour\n"
result = outcomes.analysis.outcomes(script, limit=1000, deaths=0)
print(result.is_always_the_same, result.is_complete, result.is_exact, result.at_least, len(result.errors))
print(sorted(result.stdouts), sorted(outcome.stdout for outcome in result.outcomes), result.lines[-1].depends)
limited = outcomes.analysis.outcomes(script, limit=1)
print(limited.is_complete, [limited.allows(b"colour:%s\n" % value) for value in (b"red", b"ERR_KEY", b"blue")])
END
PYTHONPATH=$DAADKVS python -c 'from outcomes.analysis import outcomes; print(outcomes(b"joinServer 0\n").allows(b""))'
