# Run `make` to list the targets.
SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

CONFIG ?=
SOURCES := Sources Tests Package.swift

# Without it the order of the package's trait flags changes from run to run, and everything is compiled anew every other
# time. It is for the compiler's driver alone: tests and servers run with random hashing, as users do.
BUILD := SWIFT_DETERMINISTIC_HASHING=1 swift build

UI_TEST := PATH="$(CURDIR)/.build/browser/bin:$$PATH" Tests/System/UI/run

# One test after the other: many of them block a thread on a disk, and on a small machine those would starve the ones that
# wait for each other. Clusters of processes run by themselves, two at a time.
define RUN_TESTS
.ci/check-python
Tests/Simulation/Model/run
Tests/Simulation/Mutants/run --list | tail -n 3
.ci/repeat-failures swift test --skip-build --no-parallel --skip KVClusterTests
.ci/repeat-failures swift test --skip-build --filter KVClusterTests
KV_EXECUTABLE=.build/debug/kv Tests/System/API/run
KV_EXECUTABLE=.build/debug/kv Tests/System/Embedded/run
KV_EXECUTABLE=.build/debug/kv Tests/System/Backup/run
Tests/System/Docs/settings
KV_EXECUTABLE=.build/debug/kv Tests/System/Docs/run --self-test
KV_EXECUTABLE=.build/debug/kv Tests/System/Docs/run
KV_EXECUTABLE=.build/debug/kv Tests/System/Docs/readme
KV_EXECUTABLE=.build/debug/kv Tests/System/Packages/run
KV_EXECUTABLE=.build/debug/kv Tests/System/Joining/run
Tests/System/Compatibility/run --self-test
KV_EXECUTABLE=.build/debug/kv $(UI_TEST)
KV_EXECUTABLE=.build/debug/kv Tests/System/PythonClient/run --seconds 20
KV_EXECUTABLE=.build/debug/kv Tests/System/Rollback/run
KV_EXECUTABLE=.build/debug/kv Tests/System/Failover/run
KV_EXECUTABLE=.build/debug/kv Tests/System/Locks/run
KV_EXECUTABLE=.build/debug/kv Tests/System/Migration/run
KV_EXECUTABLE=.build/debug/kv Tests/System/Redis/run
KV_EXECUTABLE=.build/debug/kv Tests/System/Redis/queues huey --seed 1
Tests/Bench/smoke --self-test
KV_EXECUTABLE=.build/debug/kv Tests/Bench/smoke --build debug
Tests/System/Nemesis/run --self-test
KV_EXECUTABLE=.build/debug/kv Tests/System/Nemesis/run --seed 11 --seconds 60 --backend lmdb --links proxy
endef

SEEDS ?= 0...4999
JOBS ?= 2
ROUNDS ?= 60
INJECTIONS ?= 200

# The example engines. A compiler comes with Swift where the system has none.
ifeq ($(origin CC),default)
CC := $(shell command -v cc || command -v clang || echo cc)
endif
ifeq ($(origin CXX),default)
CXX := $(shell command -v c++ || command -v clang++ || echo c++)
endif
PLUGINS := .build/plugins
PLUGIN_HEADER := Sources/Backends/CPlugin/kv_backend.h
PLUGIN_FLAGS := -shared -fPIC -O2 -Wall -Wextra -Werror -fvisibility=hidden -I$(dir $(PLUGIN_HEADER))

.PHONY: help
help: ## List the targets
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | awk -F ':.*## ' '{ printf "  make %-13s %s\n", $$1, $$2 }'

# What the servers are built with. Calls into the standard library cost less when it is part of the program, and code that is
# generic over other modules' types is specialised. That nobody reads what somebody else is changing is checked where
# the tests run, in debug builds. docs/performance.md has what it brings; docker/Dockerfile compiles with the same optimisations.
# Without line numbers, which only debuggers read, it compiles faster and has half the size.
RELEASE := -c release -debug-info-format none -Xswiftc -cross-module-optimization \
    -Xswiftc -enforce-exclusivity=unchecked
ifeq ($(shell uname),Linux)
RELEASE += --static-swift-stdlib
endif

.PHONY: build
build: dependencies ## Build the release binary: .build/release/kv
	@if [ ! -e .build/release/kv ]; then echo "The first build takes about 10 minutes on two cores."; fi
	$(BUILD) $(RELEASE) --product kv

.PHONY: up
up: build ## Start a local cluster [CONFIG=configs/mixed.json]
	exec .build/release/kv up $(if $(CONFIG),--config '$(CONFIG)')

PREFIX ?= /usr/local
DESTDIR ?=

.PHONY: install
install: build ## Install kv, its documentation and shell completions [PREFIX=/usr/local]
	Sources/Packaging/install .build/release/kv '$(PREFIX)' '$(DESTDIR)'

.PHONY: deb
deb: build package-dependencies ## Build a Debian package with systemd units: .build/kvstore_*.deb
	Sources/Packaging/deb .build/release/kv

.PHONY: tarball
tarball: build ## Build a binary archive: .build/kvstore-*.tar.gz
	Sources/Packaging/tarball .build/release/kv

.PHONY: wheel
wheel: python-dependencies ## Build the Python client: .build/kvstore-*.whl
	.build/python/bin/python -m pip wheel --no-index --no-build-isolation --wheel-dir .build Sources/Clients/Python

.PHONY: packages
packages: deb tarball wheel ## Build all three packages

.PHONY: plugins
plugins: plugin-dependencies ## Build the example backend plugins into .build/plugins
	$(MAKE) $(PLUGINS)/libkv_memory.so $(PLUGINS)/libkv_tiny.so $(PLUGINS)/libkv_page.so $(PLUGINS)/libkv_rocksdb.so

$(PLUGINS)/libkv_memory.so: Sources/Backends/PluginExamples/memory/kv_memory.c $(PLUGIN_HEADER)
	mkdir -p $(PLUGINS)
	$(CC) $(PLUGIN_FLAGS) -o $@ $< -pthread

$(PLUGINS)/libkv_tiny.so: Sources/Backends/PluginExamples/tiny/kv_tiny.c $(PLUGIN_HEADER)
	mkdir -p $(PLUGINS)
	$(CC) $(PLUGIN_FLAGS) -o $@ $< -llmdb

$(PLUGINS)/libkv_page.so: Sources/Backends/PluginExamples/page/kv_page.c $(PLUGIN_HEADER)
	mkdir -p $(PLUGINS)
	$(CC) $(PLUGIN_FLAGS) -o $@ $< -pthread

$(PLUGINS)/libkv_rocksdb.so: Sources/Backends/PluginExamples/rocksdb/kv_rocksdb.cc $(PLUGIN_HEADER)
	mkdir -p $(PLUGINS)
	$(CXX) -std=c++17 $(PLUGIN_FLAGS) -o $@ $< -lrocksdb -pthread

.PHONY: test
test: test-dependencies ## Build and run the test suite
	$(BUILD) --build-tests
	$(RUN_TESTS)

.PHONY: debug-build
debug-build: dependencies
	$(BUILD) --build-tests

.PHONY: ui-test
ui-test: browser-dependencies $(if $(KV_EXECUTABLE),,debug-build) ## Test the web console in Chromium
	KV_EXECUTABLE='$(or $(KV_EXECUTABLE),.build/debug/kv)' $(UI_TEST)

.PHONY: proof
proof: fault-dependencies ## Run simulation and fault injection with new seeds, in ten parts [PART=0]
	Tests/System/Proof/run $(PART)

.PHONY: check
check: lint no-warnings ## Lint, build without warnings and run the test suite
	$(MAKE) test

.PHONY: no-warnings
no-warnings: dependencies ## Rebuild this package's modules and fail on any warning
	.ci/build-without-warnings

.PHONY: lint
lint: python-dependencies ## Check formatting, Python types and module rules
	swift format lint --strict --recursive --parallel $(SOURCES)
	.ci/check-rooms
	.ci/check-comments
	.ci/check-doc-names
	.ci/check-python

.PHONY: bench
bench: dependencies ## Benchmark a local cluster against etcd and Redis
	Tests/Bench/run

.PHONY: bench-smoke
bench-smoke: dependencies ## Check for regressions in the CPU cost of puts and gets
	Tests/Bench/smoke

.PHONY: sim
sim: ## Run the deterministic simulator [SEEDS=0...4999] [JOBS=2] [PROFILE=swarm]
	$(BUILD) $(RELEASE) --product kv-sim
	.build/release/kv-sim run --seeds '$(SEEDS)' --jobs $(JOBS) $(if $(PROFILE),--profile $(PROFILE))

.PHONY: sim-cluster
sim-cluster: debug-build ## Simulate whole clusters [SEEDS=0...4999] [PROFILE=swarm] [TRACE=1]
	KV_SIM_SEEDS='$(SEEDS)' KV_SIM_PROFILE='$(PROFILE)' KV_SIM_TRACE='$(TRACE)' swift test --skip-build --filter selectedSeeds

.PHONY: model
model: ## Check the executable model of the replication protocol
	Tests/Simulation/Model/run

.PHONY: mutants
mutants: ## Run mutation tests: insert known bugs and check that tests catch them
	Tests/Simulation/Mutants/run --self-test
	Tests/Simulation/Mutants/run

.PHONY: nemesis
nemesis: fault-dependencies ## Inject faults into real clusters; network partitions need root [SEED=1]
	Tests/System/Nemesis/run --self-test
	Tests/System/Nemesis/run --backend all --seconds 45 $(if $(SEED),--seed $(SEED))

.PHONY: ha-faults
ha-faults: fault-dependencies ## Inject faults into clusters with an embedded controller [SEED=1]
	Tests/System/Nemesis/run --embedded --seconds 90 $(if $(SEED),--seed $(SEED))
	Tests/System/Embedded/run --long

.PHONY: app-faults
app-faults: fault-dependencies ## Check backups and locks under faults [SEED=1]
	Tests/System/Nemesis/bank-backups $(if $(SEED),--seed $(SEED))
	Tests/System/Nemesis/locks $(if $(SEED),--seed $(SEED))

.PHONY: redis-long
redis-long: fault-dependencies ## Test more Redis clients, job queues and Redis under faults [SEED=1]
	@.ci/install-redis-clients long
	Tests/System/Redis/run --long $(if $(SEED),--seed $(SEED))
	Tests/System/Redis/queues $(if $(SEED),--seed $(SEED))
	Tests/System/Redis/faults $(if $(SEED),--seed $(SEED))

.PHONY: soak
soak: fault-dependencies ## Repeat the fault injection with new seeds, stopping at the first violation [ROUNDS=60]
	for round in $$(seq $(ROUNDS)); do Tests/System/Nemesis/run --backend all --seconds 90; done

.PHONY: corruption
corruption: fault-dependencies ## Corrupt a running node's files under load, on each backend [INJECTIONS=200]
	for backend in file sqlite lmdb; do Tests/System/Nemesis/corruption --backend $$backend --injections $(INJECTIONS); done

.PHONY: availability
availability: fault-dependencies ## Measure failover time and compare it with etcd's
	Tests/System/Nemesis/availability

# The last release. Its debug binary is built once and kept, unless RELEASED_KV names an existing binary.
# For the release before it: make upgrade-test RELEASED=f6fa3a7
RELEASED := 7e3bfc3
RELEASED_KV ?= .build/releases/$(RELEASED)/kv

.build/releases/$(RELEASED)/kv:
	git cat-file -e '$(RELEASED)^{commit}' || git fetch --unshallow
	rm -rf $(@D)
	mkdir -p $(@D)/source
	git archive $(RELEASED) | tar -x -C $(@D)/source
	if [ -f Package.resolved ]; then cp Package.resolved $(@D)/source; fi
	$(BUILD) -debug-info-format none --product kv --package-path $(@D)/source
	mv $(@D)/source/.build/debug/kv $@
	rm -rf $(@D)/source

.PHONY: upgrade-test
upgrade-test: fault-dependencies $(RELEASED_KV) ## Test a rolling upgrade from the last release, and a rollback [RELEASED_KV=BINARY]
	Tests/System/Nemesis/upgrade --old $(RELEASED_KV)
	RELEASED_KV=$(RELEASED_KV) KV_EXECUTABLE='$(or $(KV_EXECUTABLE),.build/release/kv)' Tests/System/Backup/run -k ReleaseTests

.PHONY: api-check
api-check: debug-build ## Compare the CLI, HTTP API, settings and libraries with the last release
	Tests/System/Compatibility/run Tests/Releases/api-$(RELEASED)

.PHONY: format
format: python-dependencies ## Format all Swift and Python files
	swift format --in-place --recursive --parallel $(SOURCES)
	.ci/check-python --format

.PHONY: clean
clean: ## Remove build products and keep cluster data
	swift package clean

.PHONY: dependencies
dependencies:
	@.ci/install-dependencies

.PHONY: test-dependencies
test-dependencies: browser-dependencies
	@.ci/install-dependencies plugins links schemas certificates shell packaging python s3
	@.ci/install-redis-clients

.PHONY: browser-dependencies
browser-dependencies:
	@.ci/install-dependencies certificates shell python
	@.ci/install-browser

.PHONY: package-dependencies
package-dependencies:
	@.ci/install-dependencies packaging python

.PHONY: python-dependencies
python-dependencies:
	@.ci/install-dependencies python

.PHONY: plugin-dependencies
plugin-dependencies:
	@.ci/install-dependencies plugins

.PHONY: fault-dependencies
fault-dependencies:
	@.ci/install-dependencies links
