# docs/reference.md: Installing. docs/python.md: In your own tests.
python -m venv --without-pip ours
python -c 'import site; print(site.getsitepackages()[0])' > "$(echo ours/lib/python*/site-packages)/what-it-needs.pth"
# The packages that it needs are there already, so nothing is fetched.
python -m pip --python ours/bin/python install --quiet --no-deps --no-build-isolation "$DAADKVS" 2> log || cat log
PATH=$HOME/ours/bin:$PATH

printf 'joinServer 0\njoinClient 5 0\nput 5 k v\nget 5 k\n' > script
daadkvs < script
daadkvs --gossip-interval 0 script
daadkvs --help | head -n 1 | cut -c 1-14
daadkvs cleanup
daadkvs outcomes script | head -n 1
daadkvs many script | grep -c 'status 0'
mkdir lessons
cp script lessons/one.txt
daadkvs grade lessons --master daadkvs | tail -n 1
daadkvs autograder lessons
cat > test_mine.py <<'END'
import daadkvs


def test_a_client_reads_its_own_write(daadkvs_run):
    daadkvs_run.join_server(0)
    daadkvs_run.join_client(5, 0)
    daadkvs_run.put(5, "colour", "red")
    assert daadkvs_run.get(5, "colour").value == "red"
    assert isinstance(daadkvs_run, daadkvs.Run)
    assert "put" in [message["name"] for message in daadkvs_run.messages()]
END
python -m pytest -q -p no:cacheprovider test_mine.py | sed 's/ in .*//'
