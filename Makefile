# All targets use the virtual environment .venv, created from PYTHON (3.15 or newer). They require
# a C23 compiler, which CC selects. The core is built in place, incrementally.

PYTHON ?= python3
VENV := .venv
PY := $(VENV)/bin/python
PIP := $(PY) -m pip --disable-pip-version-check -q
PINS := .ci/pins/current.txt
PIP_INSTALL := $(PIP) install --constraint $(PINS)
JOBS := $(shell getconf _NPROCESSORS_ONLN 2>/dev/null || echo 1)
# Some tests mostly wait for subprocesses, so use one more worker than there are CPUs.
export PYTEST_XDIST_AUTO_NUM_WORKERS ?= $(shell expr $(JOBS) + 1)
PYTEST := $(PY) -m pytest -n auto --dist worksteal
# Install without the extensions: an editable install would recompile them from scratch every time.
INSTALL := VELOCITY_EXTENSIONS= $(PIP_INSTALL) --no-build-isolation -e
# The profile of the in-place build. See docs/internals/building.md.
VELOCITY_BUILD ?= development
comma := ,
# Runs a command, and shows its output only if it fails.
quietly = output=$$($(1) 2>&1) || { printf '%s\n' "$$output" >&2; exit 1; }
# Container images often set this. Each of the tests' many interpreters would recompile the package.
unexport PYTHONDONTWRITEBYTECODE

.PHONY: build demo cluster-demo sharded-demo colonyos-demo test test-all test-sharded large-copy large-workflow test-workers test-integrations conformance handles crash debug asan tsan newest freethreaded coverage analyze fuzz soak soak-frameworks soak-workers soak-cluster replacing procedures upgrade simulate bench lint portability docs pins wheel sdist clean

build: $(VENV)/.base
	@VELOCITY_BUILD=$(VELOCITY_BUILD) $(PY) setup.py -q build_ext --inplace -j $(JOBS)

$(VENV)/.base: pyproject.toml $(PINS)
	@$(PYTHON) -c 'import sys; sys.exit(sys.version_info < (3, 15) and "Python 3.15 or newer is required. Set PYTHON to it")'
	@echo "Installing the build tools in $(VENV)."
	@$(call quietly,$(PYTHON) -m venv $(VENV))
	@$(call quietly,$(PIP_INSTALL) --no-compile pip setuptools cython)
	@$(call quietly,$(INSTALL) .)
	@touch $@

$(VENV)/.test: $(VENV)/.base
	@$(call quietly,$(INSTALL) ".[test]")
	@$(PY) -c 'import sys, sysconfig; sys.exit(sysconfig.get_config_var("Py_GIL_DISABLED") == 1)' || exit 0; \
		$(call quietly,$(INSTALL) ".[search$(comma)libraries]")
	@touch $@

$(VENV)/.cluster: $(VENV)/.base
	@$(call quietly,$(INSTALL) ".[cluster]")
	@touch $@

$(VENV)/.mongodb: $(VENV)/.base
	@$(call quietly,$(INSTALL) ".[mongodb]")
	@touch $@

$(VENV)/.colonyos: $(VENV)/.base
	@$(call quietly,$(INSTALL) ".[colonyos]" pycolonies)
	@touch $@

$(VENV)/.dev: $(VENV)/.test
	@$(call quietly,$(INSTALL) ".[dev]")
	@touch $@

# The dependency group `tools`. The tasks of Celery's own tests use a Redis client.
$(VENV)/.gcovr $(VENV)/.redis $(VENV)/.uv $(VENV)/.ziglang: $(VENV)/.%: $(VENV)/.base
	@$(call quietly,$(PIP_INSTALL) $*)
	@touch $@

# The databases that `make bench` compares with.
$(VENV)/.peers: $(VENV)/.dev
	@$(call quietly,$(INSTALL) ".[peers]")
	@tools/install-peers.sh
	@touch $@

$(VENV)/.docs: $(VENV)/.base
	@$(call quietly,$(INSTALL) ".[docs]")
	@touch $@

# Omits the test-only extensions, which are in a subdirectory.
demo:
	@VELOCITY_EXTENSIONS="$(basename $(notdir $(wildcard velocity/_core/*.pyx)))" $(MAKE) --no-print-directory build
	@$(PY) -m velocity demo $(ARGS)

cluster-demo: build $(VENV)/.cluster
	@$(PY) -m examples.cluster $(ARGS)

sharded-demo: build $(VENV)/.mongodb
	@tools/with-mongodb.sh $(PY) -m examples.sharded $(ARGS)

colonyos-demo: build $(VENV)/.colonyos
	@$(PY) -m examples.colonyos_site

# The tests that are not marked slow, each in a sample of its storage modes and cases.
test: build $(VENV)/.test
	$(PYTEST) --modes=some $(ARGS)

# Every test in every mode, then the conformance suite on the other backends.
test-all: build $(VENV)/.test
	$(PYTEST) $(ARGS)
	$(MAKE) conformance

# The MongoDB backend's own tests, then the conformance and ColonyOS tests, on a real sharded cluster.
# SAMPLE=--part=K/N selects a part of the latter.
MONGODB := PYTHONPATH=tests tools/with-mongodb.sh $(PY) -m support.mongodb
SHARDED := $(MONGODB) $(PYTEST)
test-sharded: build $(VENV)/.test $(VENV)/.mongodb
	$(SHARDED) tests/mongodb $(ARGS)
	$(SHARDED) tests/conformance tests/colonyos --backend=mongodb $(SAMPLE) $(ARGS)
	$(SHARDED) tests/conformance/writes --backend=mongodb-unsharded $(SAMPLE) $(ARGS)
	$(MONGODB) --logins $(PYTEST) tests/conformance tests/colonyos --backend=mongodb-read-write $(SAMPLE) $(ARGS)

# A live move of DOCUMENTS documents in 512 MB, with a failover and a kill. It starts its own cluster.
DOCUMENTS ?= 5000000
large-copy: build $(VENV)/.test $(VENV)/.mongodb
	VELOCITY_TEST_MONGODB=unused VELOCITY_TEST_DOCUMENTS=$(DOCUMENTS) tools/with-mongodb.sh \
		$(PY) -m pytest -s tests/mongodb/test_large_copy.py $(ARGS)

# A ColonyOS workflow of TASKS tasks on three servers, one of which is killed.
TASKS ?= 20000
large-workflow: build $(VENV)/.test $(VENV)/.colonyos
	VELOCITY_TEST_TASKS=$(TASKS) $(PY) -m pytest -s tests/colonyos/server/test_large_workflow.py $(ARGS)

# The conformance suite, and the tests of tests/embedded that apply, on each backend in turn.
BACKENDS ?= traced served shared tcp tls role asyncio asyncio-tcp sqlite \
	strong quorum eventual strong-client quorum-client eventual-client
TESTS ?= tests/conformance tests/embedded
conformance: build $(VENV)/.test
	for backend in $(BACKENDS); do $(PYTEST) $(TESTS) --backend=$$backend $(ARGS) || exit 1; done

handles: conformance

# Kills real workers of the queue, Celery, Django, APScheduler and Huey, and their database's owner.
test-workers: build $(VENV)/.test
	$(PYTEST) tests/queues tests/integrations -m slow $(ARGS)

# Downloads those frameworks' own backend suites, and runs them. See tests/upstream.
test-integrations: build $(VENV)/.test $(VENV)/.redis
	VELOCITY_TEST_UPSTREAM=1 $(PY) -m pytest tests/upstream $(ARGS)

# Simulates power failures, and fails each file operation in turn. See docs/internals/testing.md.
crash: build $(VENV)/.test
	$(PYTEST) tests/crash/test_power_loss.py tests/crash/test_each_call.py -q \
		--crash-states=100000 --crash-calls=all $(ARGS)

# Runs the tests on a special build of the core, in a copy of the tree. See docs/internals/testing.md.
debug asan newest freethreaded:
	tools/test-build.sh $@ $(ARGS)

# Reports which lines of the C sources the tests run, in build/coverage-report.
coverage: $(VENV)/.gcovr
	tools/test-build.sh $@ $(ARGS)
	mkdir -p build/coverage-report
	cd build/coverage && $(abspath $(VENV))/bin/gcovr -j $(JOBS) --filter velocity/_core/ \
		--gcov-exclude-directory '.*/generated.*' --gcov-suspicious-hits-threshold 0 \
		--gcov-ignore-parse-errors negative_hits.warn_once_per_file \
		--txt - --html-details ../coverage-report/index.html build

# Runs Clang's static analyzer on the C sources.
analyze: $(VENV)/.base
	tools/analyze.sh $(ARGS)

tsan: $(VENV)/.test
	tools/stress-core.sh
	tools/test-build.sh $@ tests/stress $(ARGS)

fuzz: build
	tools/fuzz.sh $(ARGS)

# Runs an hour of mixed load in each storage mode, by default. See tests/support/soak.
# glibc does not reuse freed memory across arenas, so each reopen's new threads would look like a leak.
soak: build $(VENV)/.test
	MALLOC_ARENA_MAX=1 PYTHONPATH=tests $(PY) -m support.soak $(ARGS)

# Restarts and kills gunicorn and each framework's workers for 30 minutes. See tests/support/sites.
soak-frameworks: build $(VENV)/.test
	PYTHONPATH=tests $(PY) -m support.sites $(ARGS)

# Deploys `velocity worker` with faulty jobs for 20 minutes. See tests/support/worker_soak.py.
soak-workers: build $(VENV)/.test
	PYTHONPATH=tests $(PY) -m support.worker_soak $(ARGS)

# Runs jobs and locks on a cluster under faults for 30 minutes. See tests/support/cluster/scheduler.
soak-cluster: build $(VENV)/.test
	PYTHONPATH=tests $(PY) -m support.cluster.scheduler.soak $(ARGS)

# Kills and replaces cluster nodes for ten minutes. Requires Go. See docs/internals/testing.md.
replacing: build $(VENV)/.test build/porcupine
	PYTHONPATH=tests $(PY) -m support.cluster.replacing $(ARGS)

# The slow cluster tests, including the procedures of the operator's guide.
procedures: build $(VENV)/.test
	$(PYTEST) tests/cluster tests/procedures -m slow $(ARGS)

# Upgrades a cluster of the previous release under load. Requires the git history.
COMMIT_0.4.0 := 3fe6edc2
upgrade: build $(VENV)/.test build/release-0.4.0/.built
	VELOCITY_OLD_PYTHON=$(CURDIR)/build/release-0.4.0/.venv/bin/python \
		$(PYTEST) tests/procedures/test_rolling_upgrade.py $(ARGS)

# A debug build, because it compiles faster.
build/release-%/.built: | $(VENV)/.base
	rm -rf $(@D) && mkdir -p $(@D)
	git archive -o $(@D)/source.tar $(COMMIT_$*)
	tar -xf $(@D)/source.tar -C $(@D)
	$(PYTHON) -m venv --without-pip $(@D)/.venv
	@echo "Compiling release $*; this takes a few minutes."
	@$(call quietly,VELOCITY_DEBUG=1 $(PIP) --python $(@D)/.venv install \
		--constraint $(PINS) --build-constraint $(PINS) "./$(@D)[cluster]")
	@touch $@

# Runs fault-injection simulations of a cluster on all CPUs. See docs/internals/replication.md.
SCHEDULES ?= 100000
SEED := 1
simulate: build $(VENV)/.test
	seq -f %.0f $(SEED) 500 $$(($(SEED) + $(SCHEDULES) - 1)) | xargs -P $(JOBS) -I FIRST \
		$(PY) -m velocity simulate --seed FIRST --schedules 500 $(ARGS)

build/porcupine: $(wildcard tests/porcupine/*)
	cd tests/porcupine && go build -o ../../$@ .

bench: $(VENV)/.peers
	@$(MAKE) --no-print-directory build VELOCITY_BUILD=release
	$(PY) -m bench.report $(ARGS)

lint: build $(VENV)/.dev
	$(VENV)/bin/ruff check
	$(VENV)/bin/ruff format --check
	$(VENV)/bin/mypy
	$(VENV)/bin/lint-imports --no-cache

# Checks that the core compiles for macOS and Linux with musl.
portability: build $(VENV)/.ziglang
	$(PY) tools/check_portability.py

# Builds the documentation site in build/site. Warnings are errors.
docs: build $(VENV)/.docs
	NO_MKDOCS_2_WARNING=1 $(VENV)/bin/mkdocs build --strict --quiet $(ARGS)

# Updates the pinned versions after a change of the requirements. ARGS=--upgrade takes the newest.
pins:
	tools/pin-versions.sh $(ARGS)

wheel: $(VENV)/.base
	rm -rf dist
	VELOCITY_BUILD=release $(PIP) wheel --no-build-isolation --no-deps -w dist .

sdist: $(VENV)/.base
	rm -rf dist/*.tar.gz
	VELOCITY_EXTENSIONS= $(PY) -c 'from setuptools import build_meta; build_meta.build_sdist("dist")' > /dev/null

clean:
	rm -rf $(VENV) build dist *.egg-info .mypy_cache .ruff_cache .pytest_cache
	find velocity -name '*.so' -delete
	find . -name __pycache__ -prune -exec rm -rf {} +
