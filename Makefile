# The targets need make, git and Linux. Only as root on Debian or Ubuntu do they install packages and build labs.
VENV ?= .venv
BIN := $(VENV)/bin
READY := $(VENV)/.ready
# two workers recover clusters, and two run the other tests while those wait (tests/conftest.py)
JOBS ?= 4
# whether this machine allows a lab: asked before any package is installed
PROBE := $(BIN)/python -m fleetrecover.lab.install --probe

# hundreds of processes are started by the tests: none compiles the sources anew, whatever the machine's default is
export PYTHONDONTWRITEBYTECODE :=

.PHONY: help install drill test combinations test-all durations check lint types types-macos unit lab-tools test-tools slow-tools browser shellcheck e2e generated fault-matrix soak mutants wheel archive deb docs clean

help:  ## this list
	@grep -hE '^[a-z0-9-]+:.*##' $(MAKEFILE_LIST) | sed 's/:.*## /\t/' | expand -t 18

install:  ## link fleetrecover and fab into ~/.local/bin; needs no root, and fetches Python 3.15 if it is missing
	@scripts/install.sh

$(READY): requirements-test.txt pyproject.toml scripts/bootstrap.sh
	@VENV=$(VENV) scripts/bootstrap.sh

lab-tools: $(READY)  ## install what the lab needs (dockerd, sshd, …); starts none of it
	@$(BIN)/python -m fleetrecover.lab.install

drill: $(READY)  ## build a cluster here, break it and recover it; without root, show a recorded outage
	@if $(PROBE) 2>/dev/null; then $(MAKE) --no-print-directory lab-tools; fi
	@$(BIN)/fleetrecover drill $(ARGS)

browser:  ## install what shows a report as a person sees it; where apt has none, those tests are skipped
	@command -v chromedriver >/dev/null \
	  || DEBIAN_FRONTEND=noninteractive apt-get install -qq --yes --no-install-recommends chromium chromium-driver >/dev/null \
	  || echo "no chromium here: the tests of a report in a real browser are skipped" >&2

shellcheck:  ## install the linter of the scripts that run on nodes
	@command -v shellcheck >/dev/null || DEBIAN_FRONTEND=noninteractive apt-get install -qq --yes shellcheck >/dev/null

test-tools: $(READY)
	@if $(PROBE); then $(MAKE) --no-print-directory lab-tools browser shellcheck; else [ "$(REQUIRE_LAB)" != 1 ]; fi

slow-tools: test-tools
	@if $(PROBE) 2>/dev/null; then $(BIN)/python -m tests.machine; fi

test: test-tools  ## check, the two promises, and a real recovery and restore; ALL=1: every test but the slow ones
	@# collecting once saves every worker from compiling the tests; errors show below
	@$(BIN)/pytest --collect-only >/dev/null 2>&1 & $(MAKE) --no-print-directory -j2 lint types; code=$$?; wait; exit $$code
	@$(BIN)/pytest -m "$(if $(ALL),not slow,essential or not (lab or long or slow))" -n $(JOBS) --dist worksteal --no-loadscope-reorder

combinations: test-tools  ## one life of a cluster in every pair of settings, judged by a witness
	@$(BIN)/pytest -m slow tests/combinations -n 2 --maxschedchunk 1 --durations=12

check: $(READY)  ## lint, types and the fast tests
	@$(MAKE) --no-print-directory --output-sync -j2 lint types unit

lint: $(READY)
	@$(BIN)/ruff check .
	@$(BIN)/ruff format --check -q .

types: $(READY)
	@$(BIN)/mypy

types-macos: $(READY)
	@$(BIN)/mypy --platform darwin --cache-dir .mypy_cache/darwin --exclude fleetrecover/lab/ --follow-imports silent

unit: $(READY)
	@$(BIN)/pytest -m "not lab and not long and not slow" -n 3 --dist worksteal

e2e: lab-tools  ## only the tests on the lab
	@$(BIN)/pytest -m "lab and not slow" -n $(JOBS) --dist worksteal --no-loadscope-reorder --durations=15

test-all: ALL = 1
test-all: export FLEETRECOVER_SEED ?= 1
test-all: slow-tools types-macos $(if $(SLICE),,test)  ## every test, on fixed seeds; SLICE=1..24 runs only that part of the slow tier
	@$(BIN)/pytest -m slow $(SLICE:%=--slice=%) $(if $(CHANGED),--changed) \
	  -n $(JOBS) --dist worksteal --no-loadscope-reorder --durations=15 --junitxml=out/durations/$(or $(SLICE),all).xml

durations: $(READY)  ## store the times of the last runs of test-all; ARGS=--balance also evens out the slices
	@$(BIN)/python -m tests.slices --record $$(ls -tr out/durations/*.xml) $(ARGS)

generated: FLEETRECOVER_SEED ?= 1
generated: $(READY)  ## 100,000 outages, 100,000 Raft histories, and larger samples of the other generators: hours
	@$(BIN)/python -m tests.worlds --worlds 100000 --seed $(FLEETRECOVER_SEED)
	@$(BIN)/python -m tests.simulation --histories 100000 --seed $(FLEETRECOVER_SEED)
	@$(BIN)/python -m tests.etcd.fuzz 1000000 $(FLEETRECOVER_SEED)
	@FLEETRECOVER_RESEEDS=100000 FLEETRECOVER_LAB_WORLDS=200 $(BIN)/pytest -m slow tests/simulation/test_reseed.py tests/e2e/test_worlds.py
	@FLEETRECOVER_SEED=$(FLEETRECOVER_SEED) FLEETRECOVER_HISTORIES=12 FLEETRECOVER_FILES=1000 FLEETRECOVER_SSH_CONFIGS=2000 \
	  FLEETRECOVER_INVENTORIES=1000 $(BIN)/pytest -m "long or slow" tests/etcd/test_real_seed.py tests/cli/test_malformed_files.py \
	  tests/remote/test_ssh_worlds.py tests/inventory/test_ansible_conformance.py

fault-matrix: lab-tools  ## break everything at every moment, run again; writes benchmarks/results/fault-matrix.md
	@$(BIN)/python -m tests.harness.fault_matrix $(ARGS)

soak: lab-tools  ## 20 recoveries in a row on one lab, each from another break
	@$(BIN)/python -m tests.harness.soak $(ARGS)

mutants: $(READY)  ## change one line at a time: do the unit tests notice? (400 drawn; ARGS=--all, or ARGS="--since COMMIT")
	@$(BIN)/python -m tests.mutation $(ARGS)

roundtrip: $(READY)  ## 500 generated containers, rebuilt and compared on a real dockerd (runlike beside it if installed)
	@$(BIN)/python -m tests.harness.roundtrip $(ARGS)

wheel: $(READY)  ## dist/fleetrecover-VERSION-py3-none-any.whl: for pip, pipx or uv
	@$(BIN)/python -m pip wheel --quiet --no-deps --no-build-isolation --wheel-dir dist .

archive: $(READY)  ## dist/fleetrecover-VERSION-linux-ARCH.tar.gz: one file with its own Python, for a workstation without network
	@$(BIN)/python scripts/archive.py

deb: archive  ## dist/fleetrecover_VERSION_ARCH.deb: the archive as a package for Debian or Ubuntu
	@$(BIN)/python scripts/deb.py $(ARGS)

docs: $(READY) .venv-docs/.ready  ## the site, in English and Chinese: site/index.html
	@$(BIN)/python scripts/pages.py
	@NO_MKDOCS_2_WARNING=1 .venv-docs/bin/mkdocs build --strict
	@echo "site/index.html"

.venv-docs/.ready: docs/requirements.txt | $(READY)
	@$(BIN)/python -m venv --clear .venv-docs
	@.venv-docs/bin/pip install -q -r docs/requirements.txt
	@touch $@

clean:  ## remove the virtual environment and what tools left
	rm -rf $(VENV) .venv-python .venv-docs site out/pages .pytest_cache .mypy_cache .ruff_cache .hypothesis
