# twgd: build, check and test. "make help" lists the targets; docs/internals/development.md says more.
SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

GO ?= go
FUZZTIME ?= 5s
ROUNDS ?= 20
STEPS ?= 40
FAULTS ?= 200
SEED ?= 0
SEEDS ?= 200
BASE ?= HEAD
SHUTDOWNS ?= 50
SOAK ?= 10m
E2E_TIMEOUT ?= 20m
PARALLEL ?= 4
BUDGET ?= 0
SLOW ?=
# One more package than cores, because the tests of cmd/twgd/internal/cli mostly wait.
JOBS ?= $(shell echo $$(($$(getconf _NPROCESSORS_ONLN) + 1)))
KILL_TIMEOUT ?= $(shell echo $$((600 + 20 * $(ROUNDS))))s
CHURN_TIMEOUT ?= $(shell echo $$((600 + 30 * $(STEPS))))s
CHAOS_TIMEOUT ?= $(shell echo $$((2400 + 5 * $(FAULTS))))s
SHUTDOWN_TIMEOUT ?= $(shell echo $$((600 + 30 * $(SHUTDOWNS))))s
STATICCHECK_VERSION := v0.8.2
GOVULNCHECK_VERSION := v1.11.0
# The toolchain of releases, which the go command downloads if necessary. Raise it when make vuln reports the standard library.
RELEASE_TOOLCHAIN := go1.27.5
VULNDB ?= https://vuln.go.dev

# Like test/servers: what is downloaded or built for the tests is kept between runs.
CACHE := $(or $(TWGD_CACHE),$(XDG_CACHE_HOME),$(HOME)/.cache)/twgd-test
STATICCHECK := $(CACHE)/staticcheck-$(STATICCHECK_VERSION)/staticcheck
# It can only analyze a standard library that is not newer than the toolchain that built it.
GOVULNCHECK := $(CACHE)/govulncheck-$(GOVULNCHECK_VERSION)-$(RELEASE_TOOLCHAIN)/govulncheck
AS_RELEASED := GOTOOLCHAIN=$(RELEASE_TOOLCHAIN)

VERSION ?= $(shell cat cmd/twgd/app/VERSION)
COMMIT ?= $(shell git rev-parse HEAD 2>/dev/null || echo unknown)
LDFLAGS := -s -w -X main.version=$(VERSION) -X main.commit=$(COMMIT)

# $(call packages,REGEXP) lists the packages with a test file that matches. deploy is a separate module.
packages = $(sort $(patsubst %/,%,$(dir $(shell grep -rlE --include='*_test.go' --exclude-dir=deploy --exclude-dir='.?*' '$(1)' .))))

# Packages whose tests do less with -short.
SIMULATION := ./cmd/twgd/internal/simulation
LONG = $(filter-out $(SIMULATION),$(call packages,testing\.Short))

# Every test with the tag e2e belongs to one target: by its package if that is listed here, otherwise by its name.
E2E_CLUSTER := ./test/cluster ./test/netlab
E2E_TAKEOVER := ./test/takeover ./cmd/twgd/internal/fromconnect
E2E_SEPARATE := $(E2E_CLUSTER) ./test/servers ./test/compat ./test/memory ./test/soak ./test/kill ./test/churn ./test/chaos ./test/dist ./test/kubernetes ./test/mysql $(E2E_TAKEOVER)
e2e_packages = $(filter-out $(E2E_SEPARATE),$(call packages,$(1)))
# Outside ./test, those tests call a package instead of the binary, so Go can cache their results.
E2E_PROGRAM = $(filter ./test/%,$(call e2e_packages,^//go:build.*e2e))
E2E_LIBRARIES = $(filter-out ./test/%,$(call e2e_packages,^//go:build.*e2e))
# $(call e2e_tests,PACKAGES) matches the tests in files with the tag, and so none of the unit tests beside them.
e2e_tests = ^($(shell grep -l '^//go:build.*e2e' $(addsuffix /*_test.go,$(1)) | xargs grep -hoE '^func (Test|Fuzz|Example)\w*' | cut -c6- | paste -sd'|' -))$$
SLOW_NAME := _Slow$$
LONG_NAME := Test\w+_Long\b
SPARK_NAME := TestSpark
SHUTDOWN_NAME := TestEveryShutdown
PLANTED_NAME := TestPlantedBugs
UPGRADE_NAME := TestRollingUpgrade

# The vet target covers the tests, and stripped binaries link faster.
TESTFLAGS := -vet=off -ldflags="-s -w"
# test/tools/check sets CHECK_JOB and CHECK, to time the tests and record their results.
GOTEST = $(if $(CHECK_JOB),"$(CHECK)" gotest $(GO),$(GO) test) $(TESTFLAGS)
CACHED = $(if $(UNIT_TMPDIR),TMPDIR="$(UNIT_TMPDIR)") $(GOTEST)
UNIT = $(CACHED) -p $(JOBS) -timeout 20m -short
TIER = $(if $(SLOW),,-skip '$(SLOW_NAME)')
E2E = TWGD_E2E_PROGRAM="$(or $(TWGD_E2E_PROGRAM),$(CURDIR)/bin/twgd)" $(GOTEST) -tags e2e -count=1 -p 1 -timeout $(E2E_TIMEOUT)

ALL = $(shell $(GO) list -e ./... | sed 's|^github.com/stream-arrow/twgd|.|')
# Unit tests that read the tree through another program, which no cache can see. test/structure keeps the list complete.
UNCACHED := ./internal/admin ./pipeline/codec/arrow ./test/connectors ./test/structure

# Packages whose results could depend on the processor: byte orders, hashes, vector instructions.
ARM64 := ./pipeline/codec/... ./dedupset/... ./fsm/... ./lease/... ./internal/format/binenc ./internal/record ./internal/format/avrofile ./sinks/raw \
	./pipeline/tables/internal/floats ./pipeline/tables/internal/sql

# Packages that compute and decide without goroutines, and so have no races.
PURE := /cluster/membership$$|/fsm/members$$|/pipeline/codec/|/pipeline/tables/internal/(sql|syntax|numeric|zones|floats|pattern|scalar|timefmt)$$
# Packages whose code or tests start goroutines. The others are called concurrently by the tests of these.
GOROUTINES = $(sort $(patsubst %/,%,$(dir $(shell grep -rlE --include='*.go' --exclude-dir=deploy --exclude-dir='.?*' '^\s*go [a-z]|\.Go[^A-Za-z]' .))))
# Test support, and packages whose tests are slow and almost entirely sequential.
PASSIVE := /test/|/testdata/|/simulation$$|/backup$$|/internal/(avrofile|objstore)$$|/pipeline/(audit|quarantine|rejects|schema)|/sinks/(fileranges|parquet)$$
# Slow tests, including those that enumerate cases or step a model. The race detector makes them up to ten times slower.
RACE_LATER := ^Test(Model|StageModel|EveryInterleaving|EveryFlipIn|AliasesThatExplode)|$(SLOW_NAME)
# The slowest packages start first.
RACE = ./cluster ./cmd/twgd/internal/cli ./sinks/raw ./sinks/iceberg ./sinks/delta $(shell printf '%s\n' $(GOROUTINES) | grep -Ev '$(PURE)|$(PASSIVE)')

# Stages for test/tools/check. Targets after a plus run beside those before it, and after a slash they use only spare CPU time.
# Suites with deadlines for elections run alone.
CI := "fmt-check build + tools" "test e2e-libs compat e2e / vet lint race-build" race
CI_FULL := $(CI) "race-extra long + soak" \
	"fuzz e2e-long e2e-release e2e-servers e2e-cluster e2e-shutdown e2e-upgrade takeover mysql spark memory kill churn chaos dist-test kubernetes"
# make -n would run a line that names MAKE, and every target would seem to pass.
SUBMAKE := $(MAKE)
# A recorded pass counts only with the same settings.
SETTINGS = $(shell $(GO) version) $(GOFLAGS) $(FUZZTIME) $(ROUNDS) $(STEPS) $(FAULTS) $(SEED) $(SEEDS) $(SHUTDOWNS) $(SOAK)

export CGO_ENABLED := 0
# The version is stamped above; a checkout that git refuses to read must still build.
# Every binary is stripped, so the compiler need not write DWARF. The flag is part of the build cache's key, so all targets share it.
export GOFLAGS := $(strip $(GOFLAGS) -buildvcs=false -trimpath -gcflags=all=-dwarf=false)
export GO
export AWS_EC2_METADATA_DISABLED := true

# Trade memory for speed where only compilers, analyzers and unit tests run.
build test quick vet lint race-build: export GOGC := 300

# The checks run every unit test.
ci ci-full: export SLOW := 1

##   build          build bin/twgd (static, stripped)
.PHONY: build
build: go
	@$(GO) build -ldflags "$(LDFLAGS)" -o bin/twgd ./cmd/twgd & pid=$$!; trap 'kill $$pid 2>/dev/null' INT TERM HUP; \
	for ((s = 1; ; s++)); do \
		sleep 1; kill -0 $$pid 2>/dev/null || break; \
		((s % 10)) || echo "build: compiling for $$s s; the first build takes several minutes"; \
	done; wait $$pid
	@[ "$$(wc -c < bin/twgd)" -lt 130000000 ] || { echo "build: bin/twgd has reached 130 MB; check the size of new dependencies" >&2; exit 1; }

##   test           run the unit tests; needs no servers. SLOW=1 adds those named Test..._Slow
.PHONY: test
test: go
	@$(UNIT) $(TIER) $(filter-out $(UNCACHED),$(ALL))
	$(GO) test $(TESTFLAGS) $(TIER) -short -count=1 $(UNCACHED)

##   quick          check the formatting, and vet and test the packages that differ from BASE (HEAD) and their direct importers
.PHONY: quick
quick: fmt-check
	@packages=$$(test/tools/quick.sh $(BASE)); \
	[ -n "$$packages" ] || { echo "quick: no package with unit tests differs from $(BASE); nothing was tested"; exit; }; \
	$(GO) vet -tags e2e $$packages; \
	$(UNIT) $(TIER) -count=1 $$packages

##   long           run the model and property tests at full length, and the simulation
# The simulation takes hours, so it runs in parts that ci-full records separately. The seeds are divided by their last digit.
.PHONY: long
long: go
	@failed=0; \
	simulate() { $(GOTEST) -timeout 0 -v "$$@" $(SIMULATION) -seeds $(SEEDS) $(ARGS) || failed=1; }; \
	for digit in {0..9}; do simulate -run "^TestSeeds_Slow\$$/$$digit\$$"; done; \
	simulate -run '^TestPlantedBugsAreCaught$$'; \
	simulate -skip '^(TestSeeds_Slow|TestPlantedBugsAreCaught)$$'; \
	$(GOTEST) -timeout 30m $(LONG) || failed=1; \
	exit $$failed

##   simulation     simulate clusters for SEEDS (200) seeds and one node for days, and search for the known faults and planted bugs
.PHONY: simulation
simulation: go
	$(GOTEST) -timeout 0 -v $(SIMULATION) -seeds $(SEEDS) $(ARGS)

##   race           run the fast unit tests of packages that start goroutines with the race detector; needs a C compiler
.PHONY: race
race: race-build
	CGO_ENABLED=1 $(UNIT) -race -skip '$(RACE_LATER)' $(RACE)

##   race-extra     the same for test support, slow tests, and packages that start no goroutines
.PHONY: race-extra
race-extra: race-build
	CGO_ENABLED=1 $(UNIT) -timeout 60m -race $(shell printf '%s\n' $(filter-out $(RACE),$(ALL)) | grep -Ev '$(PURE)')
	CGO_ENABLED=1 $(UNIT) -timeout 60m -race -run '$(RACE_LATER)' $(RACE)

# Fills the build cache for race, without linking or running anything.
.PHONY: race-build
race-build: go
	@command -v $${CC:-gcc} >/dev/null || { echo "race: the race detector needs a C compiler, $${CC:-gcc} is missing: apt-get install gcc libc6-dev" >&2; exit 1; }
	CGO_ENABLED=1 $(GO) list -race -test -export $(RACE) >/dev/null

##   vet            run go vet
# No file is excluded by the tag e2e, so one pass covers everything.
.PHONY: vet
vet: go
	$(GO) vet -tags e2e ./...

##   lint           run staticcheck
.PHONY: lint
lint: $(STATICCHECK)
	$(STATICCHECK) -tags e2e ./...

# $(call install,PACKAGE@VERSION,ENVIRONMENT) builds the target under another name first, so that an interrupted build leaves nothing that looks whole.
install = echo "installing $(1) (once)" && tmp=$$(mktemp -d) && trap 'rm -rf "$$tmp"' EXIT && mkdir -p $(@D) && \
	GOFLAGS= GOBIN=$$tmp $(2) $(GO) install $(1) && cp $$tmp/$(@F) $@.new && mv $@.new $@

$(STATICCHECK): | go
	@$(call install,honnef.co/go/tools/cmd/staticcheck@$(STATICCHECK_VERSION))

##   vuln           fail if a release would call code with a known vulnerability; VULNDB is the database's URL or folder
.PHONY: vuln
vuln: $(GOVULNCHECK)
	@$(AS_RELEASED) test/tools/vuln.sh "$(GOVULNCHECK)" "$(VULNDB)" $(ARGS)

$(GOVULNCHECK): | go
	@$(call install,golang.org/x/vuln/cmd/govulncheck@$(GOVULNCHECK_VERSION),$(AS_RELEASED))

##   fmt-check      list files that are not formatted with gofmt
.PHONY: fmt-check
fmt-check: go
	@bad=$$($$($(GO) env GOROOT)/bin/gofmt -l .); \
	[ -z "$$bad" ] || { echo "fmt-check: gofmt -w would change:" >&2; echo "$$bad" >&2; exit 1; }

##   fuzz           fuzz the packages that changed since their last pass, each target for FUZZTIME (5s) and at least 200 new inputs
.PHONY: fuzz
fuzz: go
	test/tools/fuzz.sh "$(CACHE)/fuzzed" $(FUZZTIME) $(call packages,^func Fuzz)

##   tools          install staticcheck and the test servers into the cache
.PHONY: tools
tools: go $(STATICCHECK)
	$(GO) run ./test/tools

##   compat         check stored data and public interfaces against the recorded releases
.PHONY: compat
compat: build
	$(E2E) -parallel 3 -skip '^$(LONG_NAME)' ./test/compat $(ARGS)

##   e2e            run the end-to-end tests against real servers, PARALLEL (4) at a time
.PHONY: e2e
e2e: build tools
	$(E2E) -parallel $(PARALLEL) -skip '^($(LONG_NAME)|$(SPARK_NAME))' $(E2E_PROGRAM) $(ARGS)

##   e2e-libs       test single packages, such as sinks/postgres, against real servers
.PHONY: e2e-libs
e2e-libs: tools
	@$(CACHED) -tags e2e -p 2 -timeout $(E2E_TIMEOUT) -parallel $(PARALLEL) -run '$(call e2e_tests,$(E2E_LIBRARIES))' \
		-skip '^($(LONG_NAME)|$(SPARK_NAME))' $(E2E_LIBRARIES) $(ARGS)

##   e2e-long       run the slow end-to-end tests, such as those named Test..._Long
.PHONY: e2e-long
e2e-long: E2E_TIMEOUT = 180m
e2e-long: build tools
	$(E2E) -parallel $(PARALLEL) -run '^$(LONG_NAME)' -skip '^$(SPARK_NAME)' $(call e2e_packages,^func $(LONG_NAME)) ./test/compat $(ARGS)

##   e2e-release    run compat and e2e against a binary from RELEASE_TOOLCHAIN
.PHONY: e2e-release
e2e-release: TWGD_E2E_PROGRAM = $(CURDIR)/bin/release/twgd
e2e-release: tools
	$(AS_RELEASED) $(GO) build -ldflags "$(LDFLAGS)" -o "$(TWGD_E2E_PROGRAM)" ./cmd/twgd
	$(E2E) -parallel $(PARALLEL) -skip '^($(LONG_NAME)|$(SPARK_NAME))' ./test/compat $(E2E_PROGRAM) $(ARGS)

##   e2e-servers    test the server wrappers and fault proxies that the other tests use
.PHONY: e2e-servers
e2e-servers: tools
	$(E2E) ./test/servers $(ARGS)

##   e2e-cluster    run the cluster failure and scaling tests in network namespaces; needs root
.PHONY: e2e-cluster
e2e-cluster: build tools
	$(E2E) -skip '^($(SHUTDOWN_NAME)|$(UPGRADE_NAME))' $(E2E_CLUSTER) $(ARGS)

##   e2e-shutdown   stop three voters at once and restore their backup, SHUTDOWNS (50) times; needs root
.PHONY: e2e-shutdown
e2e-shutdown: build tools
	$(E2E) -timeout $(SHUTDOWN_TIMEOUT) -run '^$(SHUTDOWN_NAME)' ./test/cluster -shutdowns $(SHUTDOWNS) $(ARGS)

##   e2e-upgrade    upgrade a cluster under load from each release, and roll it back; needs root and the git history
.PHONY: e2e-upgrade
e2e-upgrade: E2E_TIMEOUT = 40m
e2e-upgrade: build tools
	$(E2E) -run '^$(UPGRADE_NAME)' ./test/cluster $(ARGS)

##   takeover       continue the tables of real Kafka Connect connectors, which are installed on first use
.PHONY: takeover
takeover: E2E_TIMEOUT = 40m
takeover: build tools
	$(E2E) -parallel $(PARALLEL) -run '$(call e2e_tests,$(E2E_TAKEOVER))' $(E2E_TAKEOVER) $(ARGS)

##   mysql          replicate real MySQL through Debezium, which are installed on first use, during changes from SEED (random)
.PHONY: mysql
mysql: E2E_TIMEOUT = 40m
mysql: build tools
	$(E2E) -v ./test/mysql -seed $(SEED) $(ARGS)

##   spark          read the Parquet output with Spark, which is installed on first use
.PHONY: spark
spark: E2E_TIMEOUT = 60m
spark: build tools
	$(E2E) -run '^$(SPARK_NAME)' $(call e2e_packages,^func $(SPARK_NAME)) $(ARGS)

##   memory         run demanding loads under a 512 MiB memory limit and report the peak RSS
.PHONY: memory
memory: E2E_TIMEOUT = 40m
memory: build tools
	$(E2E) -v ./test/memory $(ARGS)

##   soak           for SOAK (10m), overload slow sinks under a 512 MiB memory limit, and change the topics and schemas of another node
.PHONY: soak
soak: build tools
	$(E2E) -timeout 0 -parallel 2 -v ./test/soak -duration $(SOAK) $(ARGS)

##   kill           kill nodes under load for ROUNDS (20) rounds and verify the data
.PHONY: kill
kill: build tools
	$(E2E) -timeout $(KILL_TIMEOUT) ./test/kill -rounds $(ROUNDS) $(ARGS)

##   churn          apply STEPS (40) random faults to a cluster that ingests a stream; needs root
.PHONY: churn
churn: build tools
	$(E2E) -timeout $(CHURN_TIMEOUT) ./test/churn -steps $(STEPS) $(ARGS)

##   chaos          apply FAULTS (200) faults from SEED (random) to five nodes, restore raw, and compare every record; needs root
.PHONY: chaos
chaos: build tools
	$(E2E) -timeout $(CHAOS_TIMEOUT) -v -skip '^$(PLANTED_NAME)' ./test/chaos -faults $(FAULTS) -seed $(SEED) $(ARGS)

##   chaos-planted  show that chaos catches the bugs that it plants in separate builds; needs root
.PHONY: chaos-planted
chaos-planted: E2E_TIMEOUT = 60m
chaos-planted: tools
	$(E2E) -v -run '^$(PLANTED_NAME)' ./test/chaos -seed $(SEED) $(ARGS)

##   bench          run the benchmarks against real servers
.PHONY: bench
bench: tools build $(if $(ARGS),,bench-columns)
	$(GO) run -tags e2e ./test/bench $(ARGS)

##   bench-columns  benchmark the decoders and the typed Parquet writer
.PHONY: bench-columns
bench-columns: go
	$(GO) test -p 1 -run '^$$' -bench '^Benchmark(Append|Typed)$$' -benchtime 3s -count 5 ./pipeline/codec/avro ./pipeline/codec/json ./sinks/parquet

##   bench-peers    benchmark twgd against pyarrow, ClickHouse, Flink and Bento; select with ARGS="-peers ..."
.PHONY: bench-peers
bench-peers: build
	$(GO) run -tags e2e ./test/bench -only peers $(ARGS)

##   demo           build and run twgd demo
.PHONY: demo
demo: build
	@bin/twgd demo $(ARGS)

##   site           build the manual as a static site with an offline search in bin/site; needs Python 3.14 or newer with venv
.PHONY: site
site: MKDOCS = $(CACHE)/mkdocs-$(firstword $(shell cksum docs/site/requirements.txt))
site:
	@[ -f "$(MKDOCS)/installed" ] || { echo "installing MkDocs (once)" && python3 -m venv --clear "$(MKDOCS)" && \
		"$(MKDOCS)/bin/pip" install --quiet --disable-pip-version-check --only-binary :all: -r docs/site/requirements.txt && touch "$(MKDOCS)/installed"; }
	@NO_MKDOCS_2_WARNING=1 "$(MKDOCS)/bin/python" -B -m mkdocs build -f docs/site/mkdocs.yml
	@echo "site: open file://$(CURDIR)/bin/site/index.html"

##   dist           build the release binaries, packages, image, chart and checksums in dist/, with RELEASE_TOOLCHAIN
.PHONY: dist
dist: go
	$(AS_RELEASED) $(GO) -C deploy run ./release -root .. -out ../dist $(ARGS)

##   dist-test      install and test the release artifacts; needs root
.PHONY: dist-test
dist-test: tools
	$(AS_RELEASED) $(GOTEST) -tags e2e -count=1 -timeout $(E2E_TIMEOUT) ./test/dist
	$(AS_RELEASED) $(GO) -C deploy vet -tags e2e ./...
	cd deploy && $(AS_RELEASED) $(GOTEST) -tags e2e -count=1 ./...

##   kubernetes     upgrade, scale and repair the chart in real pods under load; needs root
.PHONY: kubernetes
kubernetes: E2E_TIMEOUT = 40m
kubernetes: build tools
	$(E2E) -v ./test/kubernetes $(ARGS)

##   arm64          run the codec, format, state and SQL tests and the demo under qemu for arm64
.PHONY: arm64
arm64: go
	@command -v qemu-aarch64-static >/dev/null || { echo "arm64: qemu-aarch64-static is missing: apt-get install qemu-user-static" >&2; exit 1; }
	GOARCH=arm64 $(GO) test -short -timeout 20m -exec qemu-aarch64-static $(ARM64)
	GOARCH=arm64 $(GO) run -exec qemu-aarch64-static ./cmd/twgd demo --seconds 8

##   ci             the check for every change: fmt-check, build, test, e2e-libs, compat, e2e, vet, lint, race
.PHONY: ci
ci: bin/check
	@bin/check -logs .cache/timings $(if $(ARGS)$(TWGD_E2E_PROGRAM),,-records .cache/passed -only "compat e2e") -settings "$(SETTINGS)" $(SUBMAKE) $(CI)

##   ci-full        the check for a release: ci and all long suites; runs what has not passed on this tree, for at most BUDGET, such as 100m
.PHONY: ci-full
ci-full: bin/check
	$(if $(ARGS)$(TWGD_E2E_PROGRAM),$(error ci-full checks the whole tree; unset ARGS and TWGD_E2E_PROGRAM, or run a single target))
	@bin/check -logs .cache/timings -records "$(CACHE)/passed" -budget $(BUDGET) -settings "$(SETTINGS)" $(SUBMAKE) $(CI_FULL)

##   save-passes    copy the passes that ci-full has recorded to test/passes.tsv, so that another machine can continue
##   load-passes    let ci-full count the passes in test/passes.tsv
.PHONY: save-passes load-passes
save-passes load-passes: bin/check
	@bin/check $(@:-passes=) "$(CACHE)/passed"

bin/check: go
	$(if $(findstring i,$(firstword -$(MAKEFLAGS))),$(error make -i would count failures as passes))
	@$(GO) build -o $@ ./test/tools/check

##   clean          remove bin/ and dist/
.PHONY: clean
clean:
	rm -rf bin dist

##   help           print this list
.PHONY: help
help:
	@echo "Targets (ARGS passes flags to the end-to-end tests, bench, demo and dist):"; sed -n 's/^##//p' $(firstword $(MAKEFILE_LIST))

.PHONY: go
go:
	@command -v $(GO) >/dev/null || { echo "Go is missing; 1.27 or newer is needed: https://go.dev/dl/" >&2; exit 1; }
	@have=$$($(GO) env GOVERSION 2>/dev/null || (cd / && GOTOOLCHAIN=local $(GO) version | awk '{print $$3}')); \
	[ "$$(printf '%s\n' go1.27 "$$have" | sort -V | head -n 1)" = go1.27 ] || \
		{ echo "Go 1.27 or newer is needed, this is $${have:-unknown}: https://go.dev/dl/" >&2; exit 1; }
