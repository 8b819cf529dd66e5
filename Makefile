# Everything that a person or CI does with this repository. `make` alone lists it.
SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

CONFIG ?=
SOURCES := Sources Tests Package.swift

# Without it the order of the package's trait flags changes from run to run, and everything is compiled anew every other
# time. It is for the compiler's driver alone: tests and servers run with random hashing, as users do.
BUILD := SWIFT_DETERMINISTIC_HASHING=1 swift build

# One test after the other: many of them block a thread on a disk, and on a small machine those would starve the ones that
# wait for each other. Clusters of processes run by themselves, two at a time.
define RUN_TESTS
.ci/check-python
Tests/Simulation/Model/run
Tests/Simulation/Mutants/run --list | tail -n 3
.ci/repeat-failures swift test --skip-build --no-parallel --skip KVClusterTests
.ci/repeat-failures swift test --skip-build --filter KVClusterTests
KV_EXECUTABLE=.build/debug/kv Tests/System/API/run
Tests/System/Docs/settings
KV_EXECUTABLE=.build/debug/kv Tests/System/Docs/run --self-test
KV_EXECUTABLE=.build/debug/kv Tests/System/Docs/run
KV_EXECUTABLE=.build/debug/kv Tests/System/PythonClient/run --seconds 20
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
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | awk -F ':.*## ' '{ printf "  make %-12s %s\n", $$1, $$2 }'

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
build: dependencies ## Compile kv for use: .build/release/kv
	@if [ ! -e .build/release/kv ]; then echo "The first build takes about 10 minutes on two cores; the number in brackets grows."; fi
	$(BUILD) $(RELEASE) --product kv

.PHONY: up
up: build ## Run a whole cluster on this machine: make up [CONFIG=configs/mixed.json]
	exec .build/release/kv up $(if $(CONFIG),--config '$(CONFIG)')

PREFIX ?= /usr/local
DESTDIR ?=

.PHONY: install
install: build ## Install kv with completions and its manual page: make install [PREFIX=/usr/local]
	Sources/Packaging/install .build/release/kv '$(PREFIX)' '$(DESTDIR)'

.PHONY: deb
deb: build ## Make a Debian package with systemd's units: .build/kvstore_*.deb
	Sources/Packaging/deb .build/release/kv

.PHONY: plugins
plugins: plugin-dependencies ## Build the example storage engines into .build/plugins: see docs/plugins.md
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
test: test-dependencies ## Build and run every test
	$(BUILD) --build-tests
	$(RUN_TESTS)

.PHONY: proof
proof: fault-dependencies ## The long tests, some 40 minutes for all ten parts: make proof [PART=0]
	Tests/System/Proof/run $(PART)

.PHONY: check
check: test-dependencies lint ## All that must hold before a commit: format, rooms, no warnings, tests
	.ci/build-without-warnings
	$(RUN_TESTS)

.PHONY: lint
lint: python-dependencies ## Check the format, Python's rules and types, and what each room imports
	swift format lint --strict --recursive --parallel $(SOURCES)
	.ci/check-rooms
	.ci/check-comments
	.ci/check-python

.PHONY: bench
bench: dependencies ## Measure a cluster on this machine
	Tests/Bench/run

.PHONY: bench-smoke
bench-smoke: dependencies ## Fail when a put or a get has become much more expensive
	Tests/Bench/smoke

.PHONY: sim
sim: ## Run simulated replica groups: make sim [SEEDS=0...4999] [JOBS=2] [PROFILE=swarm]
	$(BUILD) $(RELEASE) --product kv-sim
	.build/release/kv-sim run --seeds '$(SEEDS)' --jobs $(JOBS) $(if $(PROFILE),--profile $(PROFILE))

.PHONY: model
model: ## Play the model of replication: see Tests/Simulation/Model/README.md
	Tests/Simulation/Model/run

.PHONY: mutants
mutants: ## Put deliberate bugs into protocol and storage, one by one, and look whether the tests notice
	Tests/Simulation/Mutants/run --self-test
	Tests/Simulation/Mutants/run

.PHONY: nemesis
nemesis: fault-dependencies ## Faults against a real cluster, a few minutes over all backends (as root links are cut too)
	Tests/System/Nemesis/run --self-test
	Tests/System/Nemesis/run --backend all --seconds 45

.PHONY: soak
soak: fault-dependencies ## The same for hours, a new seed each time; stops at the first violation: make soak [ROUNDS=60]
	for round in $$(seq $(ROUNDS)); do Tests/System/Nemesis/run --backend all --seconds 90; done

.PHONY: corruption
corruption: fault-dependencies ## Corrupt one running node's files under load, on each backend: make corruption [INJECTIONS=200]
	for backend in file sqlite lmdb; do Tests/System/Nemesis/corruption --backend $$backend --injections $(INJECTIONS); done

.PHONY: availability
availability: fault-dependencies ## How long keys are unusable when nodes are killed, beside etcd
	Tests/System/Nemesis/availability

# The last release, whose programs must work beside this one's. Built once and kept.
# For the release before it: make upgrade-test RELEASED=f6fa3a7
RELEASED := 7e3bfc3
RELEASED_KV := .build/releases/$(RELEASED)/kv

$(RELEASED_KV):
	rm -rf $(@D)
	mkdir -p $(@D)/source
	git archive $(RELEASED) | tar -x -C $(@D)/source
	if [ -f Package.resolved ]; then cp Package.resolved $(@D)/source; fi
	$(BUILD) $(RELEASE) --product kv --package-path $(@D)/source
	mv $(@D)/source/.build/release/kv $@
	rm -rf $(@D)/source

.PHONY: upgrade-test
upgrade-test: fault-dependencies $(RELEASED_KV) ## Exchange the last release's processes under load, and back, and for good
	Tests/System/Nemesis/upgrade --old $(RELEASED_KV)

.PHONY: format
format: python-dependencies ## Format all Swift and Python files
	swift format --in-place --recursive --parallel $(SOURCES)
	.ci/check-python --format

.PHONY: clean
clean: ## Remove what was built; data stays
	swift package clean

.PHONY: dependencies
dependencies:
	@.ci/install-dependencies

.PHONY: test-dependencies
test-dependencies:
	@.ci/install-dependencies plugins links schemas certificates python

.PHONY: python-dependencies
python-dependencies:
	@.ci/install-dependencies python

.PHONY: plugin-dependencies
plugin-dependencies:
	@.ci/install-dependencies plugins

.PHONY: fault-dependencies
fault-dependencies:
	@.ci/install-dependencies links
