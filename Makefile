# Run `make` to list the targets.
SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

CONFIG ?=
SOURCES := Sources Tests Package.swift $(wildcard Examples/*/Package.swift Examples/*/Sources Examples/*/Tests)

# Without it the order of the package's trait flags changes from run to run, and everything is compiled anew every other
# time. It is for the compiler's driver alone: tests and servers run with random hashing, as users do.
STABLE_FLAGS := SWIFT_DETERMINISTIC_HASHING=1

# The compiler is faster with its heap on huge pages, which many systems provide only on request.
BUILD := $(STABLE_FLAGS) GLIBC_TUNABLES=glibc.malloc.hugetlb=1 swift build

# Debug information and the index only serve debuggers and editors, and slow the build down. The argument is the build directory.
build_debug = TEST_INDEX_STORE="$$(swift build --show-bin-path --scratch-path $1)/index/store" \
    $(BUILD) -debug-info-format none --disable-index-store --scratch-path $1

# Compiling each module in one process speeds up a full build. `make unit` compiles by file, which is faster after an edit.
WHOLE_MODULES := $(addprefix -Xswiftc ,-whole-module-optimization -no-emit-module-separately-wmo -disable-batch-mode -num-threads 2)

# These passes only look for bugs in the compiler. Release builds keep them.
UNVERIFIED := $(foreach option,-disable-llvm-verify -sil-verify-none,-Xswiftc -Xfrontend -Xswiftc $(option))

# All debug builds in .build have the same options, so that they share their work. The argument selects the products.
debug = OPTIMIZE_CODECS=1 WITH_TEST_PLUGINS=1 $(call build_debug,.build) $(WHOLE_MODULES) $(UNVERIFIED) \
    $(shell Sources/Packaging/precompile-headers debug) $1 2>&1 | sed -u '/^remark: Incremental compilation/d'

SEEDS ?= 0...4999
JOBS ?= 2

# The plugins. A compiler comes with Swift where the system has none.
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
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | awk -F ':.*## ' '{ printf "  make %-15s %s\n", $$1, $$2 }'

# It is expanded only in recipes, because it runs the compiler.
RELEASE = $(shell Sources/Packaging/release-flags)

.PHONY: demo
demo: debug-kv ## Start a local cluster on the debug binary, which builds quickly [CONFIG=configs/mixed.json]
	@echo 'This cluster is unoptimized. That of `make up` is six to ten times as fast, and takes longer to build.'
	exec .build/debug/kv up $(if $(CONFIG),--config '$(CONFIG)')

.PHONY: build
build: dependencies ## Build the release binary: .build/release/kv
	@if [ ! -e .build/release/kv ]; then echo "The first build takes up to 20 minutes on two cores."; fi
	$(BUILD) $(RELEASE) --product kv

.PHONY: up
up: build ## Start a local cluster on the release binary [CONFIG=configs/mixed.json]
	exec .build/release/kv up $(if $(CONFIG),--config '$(CONFIG)')

PREFIX ?= /usr/local
DESTDIR ?=

.PHONY: install
install: build ## Install kv, its documentation and shell completions [PREFIX=/usr/local]
	Sources/Packaging/install .build/release/kv '$(PREFIX)' '$(DESTDIR)'

.PHONY: install-rocksdb
install-rocksdb: rocksdb ## Install the optional RocksDB backend [PREFIX=/usr/local]
	Sources/Packaging/install-rocksdb $(PLUGINS)/libkv_rocksdb.so '$(PREFIX)' '$(DESTDIR)'

ROCKSDB ?= yes

.PHONY: deb
deb: tested-versions build package-dependencies $(if $(filter yes,$(ROCKSDB)),rocksdb) ## Build the Debian packages kvstore and kvstore-rocksdb in .build [ROCKSDB=no]
	Sources/Packaging/deb .build/release/kv
	$(if $(filter yes,$(ROCKSDB)),Sources/Packaging/deb-rocksdb .build/release/kv $(PLUGINS)/libkv_rocksdb.so)

.PHONY: tarball
tarball: tested-versions build ## Build a binary archive: .build/kvstore-*.tar.gz
	Sources/Packaging/tarball .build/release/kv

.PHONY: wheel
wheel: python-dependencies ## Build the Python client: .build/kvstore-*.whl
	.build/python/bin/python -m pip wheel --no-index --no-build-isolation --wheel-dir .build Sources/Clients/Python

.PHONY: npm-package
npm-package: javascript-dependencies ## Build the JavaScript client: .build/kvstore-*.tgz
	mkdir -p .build
	npm pack --pack-destination .build

.PHONY: packages
packages: deb tarball wheel npm-package ## Build all packages

.PHONY: rocksdb
rocksdb: plugin-dependencies
	$(MAKE) $(PLUGINS)/libkv_rocksdb.so

.PHONY: plugins
plugins: rocksdb ## Build the RocksDB backend and the example plugins into .build/plugins
	$(MAKE) $(PLUGINS)/libkv_memory.so $(PLUGINS)/libkv_tiny.so $(PLUGINS)/libkv_page.so

# Test processes build these concurrently, so a library gets its name only when it is complete.
define build_plugin
mkdir -p $(PLUGINS)
$1 $(PLUGIN_FLAGS) -o $@.$$$$ $< $2 && mv $@.$$$$ $@
endef

$(PLUGINS)/libkv_memory.so: Sources/Backends/PluginExamples/memory/kv_memory.c $(PLUGIN_HEADER)
	$(call build_plugin,$(CC),-pthread)

$(PLUGINS)/libkv_tiny.so: Sources/Backends/PluginExamples/tiny/kv_tiny.c $(PLUGIN_HEADER)
	$(call build_plugin,$(CC),-llmdb)

$(PLUGINS)/libkv_page.so: Sources/Backends/PluginExamples/page/kv_page.c $(PLUGIN_HEADER)
	$(call build_plugin,$(CC),-pthread)

$(PLUGINS)/libkv_rocksdb.so: Sources/Backends/RocksDB/kv_rocksdb.cc $(PLUGIN_HEADER) $(wildcard Sources/Backends/RocksDB/*.h)
	$(call build_plugin,$(CXX) -std=c++20,-lrocksdb -pthread)

.PHONY: test
test: test-dependencies debug-tests ## Build and run the unit tests and a short test of real processes
	KV_EXECUTABLE=.build/debug/kv Tests/run short

.PHONY: test-all
test-all: all-test-dependencies plugins examples release-tools cost-program cluster-simulator ## Run all suites with fixed seeds, with real processes on the release binary
	KV_EXECUTABLE=.build/release/kv Tests/run all

.PHONY: test-long
test-long: test-dependencies ## Run the long jobs of Tests/Runner/catalog.py, which take hours [ONLY='mutants upgrade'] [SEED=1]
	Tests/run --list $(or $(ONLY),long)
	$(MAKE) debug-build release-tools
	KV_EXECUTABLE=.build/release/kv Tests/run $(or $(ONLY),long) $(if $(SEED),--seed $(SEED))

# It has its own build directory, because a different set of targets would invalidate the main build's plan.
.PHONY: unit
unit: test-dependencies ## Build and run one test target: make unit T=KVStorageTests [F=PATTERN]
	$(if $(wildcard Tests/*/$(filter %Tests,$(T))/*.swift),,$(error Name a test target, as in `make unit T=KVStorageTests`. They are the directories in Tests/Unit))
	ONLY_TESTS='$(T)' $(call build_debug,.build/unit) --build-tests 2>&1 | sed -u '/is not used by any target/d'
	Tests/run '$(T)' --products .build/unit/debug $(if $(F),-k '$(F)')

.PHONY: debug-kv
debug-kv: dependencies
	$(call debug,--product kv)

# This includes kv, which the tests depend on.
.PHONY: debug-tests
debug-tests: dependencies
	$(call debug,--product kvstorePackageTests)

.PHONY: debug-build
debug-build: dependencies ## Build the debug binary, all Swift tests and their tools
	$(call debug,--build-tests)

# The same build with the programs that embed a node. `make test` leaves them out, because they need all of Hummingbird.
.PHONY: examples
examples:
	WITH_EXAMPLES=1 $(MAKE) debug-build

# The failover tests expect the client driver next to kv.
.PHONY: release-tools
release-tools: build
	$(BUILD) $(RELEASE) --product kv-client-driver

.PHONY: release-simulator
release-simulator:
	$(BUILD) $(RELEASE) --product kv-sim

.PHONY: cluster-simulator
cluster-simulator: dependencies
	$(BUILD) $(RELEASE) --product kv-cluster-sim

.PHONY: ui-test
ui-test: browser-dependencies $(if $(KV_EXECUTABLE),,debug-build) ## Test the web console in Chromium
	KV_EXECUTABLE='$(or $(KV_EXECUTABLE),.build/debug/kv)' Tests/run console

.PHONY: check
check: lint ## Lint, then run `make test` and fail on compiler warnings
	.ci/build-without-warnings $(MAKE) test debug-build

.PHONY: no-warnings
no-warnings: dependencies ## Rebuild this package's modules and fail on any warning
	.ci/build-without-warnings

.PHONY: lint
lint: python-dependencies javascript-dependencies ## Check formatting, types, module rules and vocabulary
	swift format lint --strict --recursive --parallel $(SOURCES)
	.ci/check-modules
	.ci/check-comments
	.ci/check-words
	.ci/check-doc-names
	.ci/check-python
	.ci/check-javascript

.PHONY: bench
bench: dependencies ## Benchmark a local cluster against etcd and Valkey
	Tests/Bench/run

.PHONY: profile
profile: dependencies ## Record a new profile for release builds, and build with it
	@.ci/install-dependencies certificates
	$(BUILD) $(shell Sources/Packaging/release-flags instrumented) --product kv
	KV_EXECUTABLE=.build/release/kv Tests/Bench/run profile
	$(MAKE) build

.PHONY: cost
cost: cost-program ## Count instructions, cache misses, allocations and retains per operation
	Tests/Bench/Cost/run

.PHONY: cost-program
cost-program:
	@.ci/install-dependencies counting
	$(BUILD) $(RELEASE) --product kv-cost

.PHONY: sim
sim: release-simulator ## Run the deterministic simulator [SEEDS=0...4999] [JOBS=2] [PROFILE=swarm]
	.build/release/kv-sim run --seeds '$(SEEDS)' --jobs $(JOBS) $(if $(PROFILE),--profile $(PROFILE))

.PHONY: sim-cluster
sim-cluster: cluster-simulator ## Simulate whole clusters [SEEDS=0...4999] [PROFILE=swarm] [TRACE=1] [KEEP_GOING=1]
	.build/release/kv-cluster-sim run '$(SEEDS)' $(if $(PROFILE),--profile $(PROFILE)) $(if $(TRACE),--trace) $(if $(KEEP_GOING),--keep-going)

# An earlier release's binary, by its commit. It is built once and kept.
.build/releases/%/kv:
	git cat-file -e '$*^{commit}' || git fetch --unshallow
	rm -rf .build/releases/source
	mkdir -p $(@D) .build/releases/source
	git archive $* | tar -x -C .build/releases/source
	if [ -f Package.resolved ]; then cp Package.resolved .build/releases/source; fi
	KV_COMMIT=$* $(BUILD) $$(Sources/Packaging/release-flags plain) --product kv \
	    --package-path .build/releases/source --scratch-path .build/releases/build
	cp .build/releases/build/release/kv $@

.PHONY: api-check
api-check: debug-build ## Compare the CLI, HTTP API, settings and libraries with the last release
	Tests/System/Compatibility/run

.PHONY: api-docs
api-docs: debug-build ## Build the libraries' API documentation into .build/api-docs, and fail on warnings
	Tests/System/Docs/api

.PHONY: format
format: python-dependencies javascript-dependencies ## Format all Swift and Python files, and generate kvstore.d.ts
	swift format --in-place --recursive --parallel $(SOURCES)
	.ci/check-python --format
	.ci/check-javascript --format

.PHONY: clean
clean: ## Remove build products and keep cluster data
	swift package clean

.PHONY: dependencies
dependencies:
	@.ci/install-dependencies

.PHONY: tested-versions
tested-versions:
	Sources/Packaging/resolve

.PHONY: test-dependencies
test-dependencies:
	@.ci/install-dependencies links certificates shell

.PHONY: all-test-dependencies
all-test-dependencies:
	@.ci/install-dependencies plugins links schemas certificates shell packaging python javascript s3 monitoring helm counting proxies
	@.ci/install-browser
	@.ci/install-redis-clients

.PHONY: browser-dependencies
browser-dependencies:
	@.ci/install-dependencies certificates shell python proxies
	@.ci/install-browser

.PHONY: package-dependencies
package-dependencies:
	@.ci/install-dependencies packaging python javascript

.PHONY: python-dependencies
python-dependencies:
	@.ci/install-dependencies python

.PHONY: javascript-dependencies
javascript-dependencies:
	@.ci/install-dependencies javascript

.PHONY: plugin-dependencies
plugin-dependencies:
	@.ci/install-dependencies plugins
