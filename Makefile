# make          create ./master and ./daadkvs, which work from any directory
# make run      show the tour line by line; SCRIPT=path runs another script, SCRIPT=- reads standard input;
#               ARGS="--data-dir data" passes options to the master
# make play     open a live cluster in the browser; ARGS=2-sessions opens a lesson
# make test     run the quick tests; ARGS=--all runs all of them, ARGS="tests/test_model.py -k pull" a selection
# make coverage run the quick tests and list the branches that they miss, subprocesses included; ARGS as for make test
# make check    run ruff, mypy (for Linux and macOS) and Biome
# make lesson   run a random script, check its history and write lesson/report.html;
#               ARGS="--operations 100 --kill-every 20" configures the script, SCRIPT=path (or -) replaces it
# make checksums  allow batches for a change that is meant to ship; a student never needs it
# make pages    regenerate docs/lessons/ from examples/
# make book     build the documentation site, book/index.html, which works offline
# make plots    regenerate the charts in docs/ (several minutes)
# make clean    remove .venv, the launchers and other generated files
# make lock     pin the dependencies of pyproject.toml in the requirements files;
#               ARGS=--upgrade upgrades all of them, ARGS="--upgrade-package rpyc" one
# make help     list these targets
# Targets create or update .venv as needed. PYTHON=… selects the interpreter for a new .venv (default: the newest).

# Only the command line overrides these: script(1) on macOS, for example, puts SCRIPT into the environment.
# Pass arguments through the environment, so that spaces, quotes and dollar signs survive.
SCRIPT = examples/tour.txt
LESSON = lesson
export python := $(value PYTHON)
export script := $(value SCRIPT)
export lesson := $(value LESSON)
export words := $(value ARGS)
unexport PYTHON SCRIPT LESSON ARGS CDPATH $(filter-out PYTHON,$(filter PYTHON%,$(.VARIABLES)))
IN_VENV := .venv/bin/python -E
INSTALL := PIP_USER=0 .venv/bin/python -I -m pip install --quiet --disable-pip-version-check --require-hashes

# A stamp is a copy of the requirements file that was installed. It is stale if that has changed, or a package is gone.
INSTALLED := $(shell { .venv/bin/python -I scripts/dev/installed.py requirements.txt requirements-dev.txt; } 2>/dev/null || true)
if_stale = $(if $(filter $1,$(INSTALLED)),$(shell cmp -s $1 $2 || echo stale),stale)

commands: master daadkvs
	@echo "./master is ready: ./master < script" >&2

help:
	@sed -n '/^$$/q; s/^# //p' Makefile

master daadkvs: .venv/ready scripts/master.sh
	@env --block-signal=INT true 2>/dev/null && cp scripts/master.sh $@ \
		|| sed "s/^exec env --block-signal=INT/exec/" scripts/master.sh > $@
	@chmod +x $@

run: master daadkvs
	@printf 'running %s\n' "$$script" >&2
	@eval "set -- $$words" && $(IN_VENV) master.py $(if $(findstring file,$(origin SCRIPT)),--show) "$$@" -- "$$script"

play: master daadkvs
	@eval "set -- $$words" && exec $(IN_VENV) scripts/play.py "$$@"

test: .venv/dev
	@eval "set -- $$words" && $(IN_VENV) -m pytest -n 4 --dist worksteal "$$@"

coverage: .venv/dev
	@cp scripts/dev/coverage_plugin.py "$$($(IN_VENV) -c 'import site; print(site.getsitepackages()[0])')/daadkvs_coverage.py"
	@rm -rf .coverage
	-@eval "set -- $$words" && $(IN_VENV) -m coverage run -m pytest -n 4 --dist worksteal "$$@"
	@$(IN_VENV) -m coverage combine --quiet
	@$(IN_VENV) -m coverage report $$(git ls-files '*.py' ':!tests')

check: .venv/dev
	@$(IN_VENV) -m ruff check .
	@$(IN_VENV) -m ruff format --check .
	@$(IN_VENV) -m mypy --platform linux
	@if [ -x .venv/bin/biome ]; then .venv/bin/biome check --error-on-warnings tools/report/page tools/play/page; \
		else echo "the pages are not checked: Biome has no wheel for this machine" >&2; fi
	@$(IN_VENV) -m mypy --platform darwin --cache-dir .mypy_cache/darwin

lesson: master daadkvs
	@eval "set -- $$words" && $(IN_VENV) scripts/lesson.py --output="$$lesson" \
		$(if $(findstring file,$(origin SCRIPT)),"$$@",-- "$$script")

checksums: .venv/ready
	@$(IN_VENV) -m scripts.dev.checksums

pages: .venv/ready
	@$(IN_VENV) scripts/lessons.py

book: .venv/ready
	@$(INSTALL) -r scripts/requirements-book.txt >&2
	@$(IN_VENV) scripts/book.py

plots: .venv/ready
	@$(INSTALL) -r scripts/requirements-plots.txt >&2
	@$(IN_VENV) scripts/bench.py --plot docs/performance.svg
	@$(IN_VENV) scripts/simulate.py --plot docs/scaling.svg
	@$(IN_VENV) scripts/simulate.py --plot-delay docs/staleness.svg

# Index URLs are machine-specific and stay out of the files. Constraints keep versions equal across files.
COMPILE = .venv/bin/uv pip compile --quiet --no-config --universal --python-version 3.14 --generate-hashes \
	--no-emit-index-url --no-emit-find-links --annotation-style line --custom-compile-command "make lock"
lock: .venv/ready
	@$(INSTALL) -r scripts/requirements-lock.txt >&2
	@eval "set -- $$words" && lock() { out=$$1; shift; echo "locking $$out …" >&2; $(COMPILE) "$$@" -o "$$out"; } \
		&& lock scripts/requirements-lock.txt --group lock "$$@" \
		&& lock requirements.txt pyproject.toml --extra test "$$@" \
		&& lock requirements-dev.txt -c requirements.txt pyproject.toml --extra test --extra check --extra grading "$$@" \
		&& lock tests/requirements-browser.txt -c requirements-dev.txt pyproject.toml --extra browser "$$@" \
		&& lock tests/requirements-notebook.txt -c requirements-dev.txt pyproject.toml --extra notebook "$$@" \
		&& lock scripts/requirements-book.txt -c requirements-dev.txt pyproject.toml --extra book "$$@" \
		&& lock scripts/requirements-plots.txt -c requirements-dev.txt pyproject.toml --extra plots "$$@" \
		&& lock scripts/requirements-grading.txt -c requirements-dev.txt pyproject.toml --extra grading "$$@" \
		&& lock scripts/requirements-fuzz.txt -c requirements-dev.txt pyproject.toml --extra fuzz "$$@" \
		&& lock scripts/requirements-cluster.txt -c requirements-dev.txt pyproject.toml --extra cluster "$$@" \
		&& lock tests/requirements-slurm.txt -c scripts/requirements-cluster.txt --group slurm "$$@"

clean:
	if [ -d .venv ] || [ -L .venv ]; then rm -rf .venv; fi
	rm -rf master daadkvs lesson book .coverage .hypothesis .mypy_cache .ruff_cache
	find . -name __pycache__ -prune -exec rm -rf {} +

.venv/ready: $(call if_stale,requirements.txt,.venv/ready)
	@sh scripts/setup.sh

.venv/dev: .venv/ready $(call if_stale,requirements-dev.txt,.venv/dev)
	@echo "installing development tools into .venv …" >&2
	@$(INSTALL) -r requirements-dev.txt >&2
	@cp requirements-dev.txt $@

.PHONY: commands help run play test coverage check lesson checksums pages book plots lock clean stale
