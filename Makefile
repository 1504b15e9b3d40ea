# On a fresh machine, start with `make demo` or `make test`. `make help` lists the other targets.
SHELL := /bin/sh
.DEFAULT_GOAL := help
# All paths are relative, so in a home folder, `clean` would remove ~/.local.
ifeq ($(wildcard layers/holdfast),)
$(error run make in Holdfast's clone, or use: make -C CLONE $(MAKECMDGOALS))
endif
# The SAM CLI and LocalStack do not run on Python 3.15 yet.
PYTHON ?= python3.14
UV := .tools/uv/bin/uv
SAM := .tools/sam/bin/sam
AWS_CLI := .tools/awscli/bin/aws
BIN := .venv/bin
# Use $(PYTHON) if it runs, otherwise any Python 3.14. uv downloads one if needed.
WANTED = $(shell $(PYTHON) -c '' 2>/dev/null && echo $(PYTHON) || echo 3.14)
NO_PYTHON = { echo "error: no Python 3.14, for the reason above; install one and pass PYTHON=/path/to/python3.14" >&2; exit 1; }
PIP_INSTALL = $(UV) pip install --quiet --require-hashes
COMPILE = ../$(UV) pip compile --quiet --upgrade --python-version 3.14 --generate-hashes --no-emit-index-url --no-emit-find-links --custom-compile-command 'make requirements'
# The embedded stack's other packages stay at LocalStack's date. These need later releases on Python 3.14.
NEWER_FOR_EMBEDDED := aws-sam-translator jpype1 pydantic pydantic-core typing-extensions typing-inspection

# All that `make test` installs on the machine, as program:Debian package. The test nodes see only the machine's /usr.
PLAIN = $(NODES) pgrep:procps dash:dash
# These are unpacked into the clone if the machine lacks them.
UNPACKED := shellcheck busybox
export PATH := $(PATH):$(CURDIR)/.tools/bin
# Programs that the other tests need.
SYSTEM = $(PLAIN) ssh:openssh-client busybox:busybox sqlite3:sqlite3
# Without these, the tests that need them are skipped.
OPTIONAL = sshd:openssh-server sudo:sudo zsh:zsh
# Programs for the test nodes, which run in namespaces. The demo needs them too.
NODES := nsenter:util-linux curl:curl openssl:openssl zstd:zstd
# A real S3 server for tests/interop: 67 MB to download, 250 MB on disk, 13 seconds.
CEPH := ceph-mon:ceph-mon ceph-osd:ceph-osd radosgw:radosgw ceph-authtool:ceph-common

# Each machine of the test cluster (tests/lab) has its own network namespace. Its pods get a bridge and kube-proxy,
# and run this machine's Python.
NETWORK := ip:iproute2 nft:nftables /usr/lib/cni/bridge:containernetworking-plugins /usr/bin/python3:python3

# The Dockerfile's packages, for the base image of its test.
IMAGE := /usr/lib/x86_64-linux-gnu/libnss_wrapper.so:libnss-wrapper

# A browser for tests/page, and the tool that fetches axe-core for its accessibility checks.
BROWSER := chromium:chromium npm:npm
AXE := .tools/page/node_modules/axe-core/axe.min.js

# A real local Kubernetes cluster, with Docker's container runtime and the newest etcd.
KUBERNETES := .ci/docker.sh .tools/docker >/dev/null && .ci/newest_etcd.sh .tools/etcd && .ci/kubernetes.sh .tools/kubernetes

# Container images often set this variable, which would make every test process recompile every module.
unexport PYTHONDONTWRITEBYTECODE

PARALLEL := --no-print-directory --jobs 3 --output-sync
# With "auto", tests/conftest.py chooses the number of test processes from the cores and memory.
PROCESSES ?= auto
TESTS = $(BIN)/pytest --quiet --numprocesses $(PROCESSES) --no-loadscope-reorder
# `test` and `test-rest`. tests/slow.txt sets the marker.
FIRST := -m 'not slow and not exhaustive'
REST := -m 'slow and not exhaustive'
# What is not shared out between the parts of `test-all` runs in the first.
once = $(if $(filter-out 1,$(PART)),,$1)
# The unit tests, except those that run shells, nodes and stacks.
QUICK = tests/unit $(addprefix --ignore=tests/unit/,common/node_scripts adapters/transports emulator runtime/workstation)

.PHONY: help setup system tools platform requirements proto iam-page openapi cluster-schema commands-page parts golden lint lint-quick lint-types lint-template check format test test-rest test-all test-release suite slow-checks before-tests before-rest compile-tests programs packages newest-python optional-axe page-test newest-etcd simulate mutants e2e demo demo-aws recording samples picture local bench build package clean

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / {printf "  make %-14s %s\n", $$1, $$2}' Makefile

setup: .venv/.installed ## create .venv and install the package

# Environments hold absolute paths. In a clone that was copied, they would run the original's source.
PLACE := .tools/place-$(firstword $(shell pwd -P | cksum))
$(PLACE):
	@if [ -n "$(wildcard .tools/place-*)" ]; then echo "This clone was moved or copied: recreating .venv."; rm -rf .venv; fi
	@rm -rf .tools/place-* .tools/uv .tools/sam .tools/awscli .local/env
	@mkdir -p .tools && touch $@

$(UV): requirements/uv.txt $(PLACE)
	.ci/uv.sh .tools/uv $(PYTHON)
	@test -x $@ && touch $@

# With compiled modules, the CLI starts in a third of the time.
.venv/.installed: $(UV) requirements/development.txt pyproject.toml
	@$(UV) venv --quiet --allow-existing --python $(WANTED) .venv || $(NO_PYTHON)
	$(PIP_INSTALL) --compile-bytecode -p $(BIN)/python -r requirements/runtime.txt
	$(PIP_INSTALL) -p $(BIN)/python -r requirements/development.txt
	$(UV) pip install --quiet -p $(BIN)/python --no-deps --no-build-isolation -e .
	$(BIN)/python -m compileall -q layers/holdfast/src
	@touch $@

$(SAM): $(UV) requirements/sam.txt
	@$(UV) venv --quiet --allow-existing --python $(WANTED) .tools/sam || $(NO_PYTHON)
	$(PIP_INSTALL) -p .tools/sam/bin/python -r requirements/sam.txt
	@touch $@

$(AWS_CLI): $(UV) requirements/awscli.txt
	@$(UV) venv --quiet --allow-existing --python $(WANTED) .tools/awscli || $(NO_PYTHON)
	$(PIP_INSTALL) -p .tools/awscli/bin/python -r requirements/awscli.txt
	@touch $@

# A program that was unpacked into the clone does not count as installed, because the test nodes cannot see it.
system:
	@PATH=$${PATH%%:"$(CURDIR)"/.tools/bin*} .ci/system.sh '$(SYSTEM)' '$(OPTIONAL)'

tools:
	@.ci/tools.sh .tools/bin $(UNPACKED)

platform:
	@.ci/platform.sh '$(MAKECMDGOALS)'

# The functions get the versions that the tests use, even if only a test's tool rules out a newer one.
requirements: $(UV) ## pin the newest versions that requirements/*.in allow (needs the registry)
	cd requirements && for set in development lambda sam awscli uv etcd; do $(COMPILE) $$set.in -o $$set.txt || exit 1; done
	cd requirements && for set in runtime mutants; do $(COMPILE) --constraints development.txt $$set.in -o $$set.txt || exit 1; done
	cd requirements && $(COMPILE) --exclude-newer 2026-03-05 $(NEWER_FOR_EMBEDDED:%=--exclude-newer-package %=false) \
		--overrides embedded-overrides.in embedded.in -o embedded.txt

proto: setup ## regenerate the etcd messages (a test compares them with rpc.proto)
	$(BIN)/python -m grpc_tools.protoc -I layers/holdfast/src --python_out=layers/holdfast/src --pyi_out=layers/holdfast/src holdfast/adapters/etcd/rpc.proto

iam-page: setup ## regenerate docs/reference/iam.md from the template (a test compares them)
	PYTHONPATH=tests $(BIN)/python -m template.iam_page

openapi: setup ## regenerate docs/reference/openapi.json from the code (a test compares them)
	$(BIN)/python -m holdfast.api.openapi > docs/reference/openapi.json

cluster-schema: setup ## regenerate docs/reference/cluster.schema.json from the model (a test compares them)
	PYTHONPATH=tests $(BIN)/python -m builders.cluster_schema > docs/reference/cluster.schema.json

commands-page: setup ## regenerate docs/reference/commands.md from the help (a test compares them)
	$(BIN)/python -m holdfast.cli.usage.reference > docs/reference/commands.md

parts: setup ## share the test files between the parts of test-all again, by their recorded durations
	PYTHONPATH=tests $(BIN)/python -m builders.parts

golden: setup ## regenerate the printed plans in tests/data/golden (tests compare them)
	HOLDFAST_UPDATE_GOLDEN=1 $(BIN)/pytest --quiet -n0 tests/unit/distributions -k matches_golden_file

lint: ## check formatting, lint rules, types, import layers, shell scripts and the template
	@$(MAKE) $(PARALLEL) lint-quick lint-types lint-template UNPACKED=shellcheck

lint-types: setup
	$(BIN)/mypy --no-error-summary layers/holdfast/src tests bench functions hatch_build.py

lint-quick: setup tools
	$(BIN)/ruff format --check --quiet .
	$(BIN)/ruff check --quiet .
	$(BIN)/lint-imports --no-logo
	shellcheck .ci/run .ci/no-services/* $$(find .ci bench docker docs layers tests -name '*.sh')

lint-template: .build/template-linted

EXAMPLE_TEMPLATES := $(addprefix docs/examples/,copies.yaml node-role.yaml proof-cluster.yaml)
# This linter has no cache of its own.
.build/template-linted: $(SAM) template.yaml $(wildcard statemachine/*) $(EXAMPLE_TEMPLATES)
	SAM_CLI_TELEMETRY=0 AWS_DEFAULT_REGION=eu-west-1 $(SAM) validate --lint
	$(dir $(SAM))cfn-lint --regions eu-west-1 --template $(EXAMPLE_TEMPLATES)
	@mkdir -p $(@D) && touch $@

check: lint ## lint, and run the template and unit tests that start no program or server (needs no root)
	$(TESTS) --quick -m 'not builds and not exhaustive' tests/template $(QUICK)

format: setup ## format the code and apply ruff's fixes
	$(BIN)/ruff format .
	$(BIN)/ruff check --fix .

test: platform ## lint, and run the quick tests in memory, and a backup and a restore of a real etcd
	@echo "Installing and linting."
	@$(MAKE) $(PARALLEL) before-tests
	@$(MAKE) --no-print-directory --jobs 2 suite slow-checks SELECTION="$(FIRST)"

test-rest: platform ## run what test leaves out: the slow tests, the stack, real kubeadm, Ceph and the browser
	@$(MAKE) $(PARALLEL) before-rest
	@$(MAKE) --no-print-directory suite SELECTION="$(REST)"

test-all: platform ## test and test-rest, with every run on stacks and nodes, every shell and the benchmarks; PART=N runs one part
	@.ci/oc.sh .tools/oc || echo "NOT TESTED with a real oc, for the reason above" >&2
	@.ci/patroni.sh .tools/patroni || echo "NOT TESTED with a real Patroni, for the reason above" >&2
	@.ci/s3_servers.sh .tools seaweedfs rclone minio-client || echo "NOT TESTED with SeaweedFS, rclone and MinIO users, for the reason above" >&2
	@.ci/restic.sh .tools/restic || echo "NOT TESTED with restic, for the reason above" >&2
	@$(MAKE) $(PARALLEL) before-rest lint-quick
	@.ci/system.sh '' '$(IMAGE)' && .ci/wheels.sh .tools/wheels || echo "NOT TESTED in an image, for the reason above" >&2
	@HOLDFAST_TEST_SHELLS=all $(MAKE) --no-print-directory --jobs 2 suite $(call once,slow-checks) SELECTION="-m '' $(PART:%=--part %)"
	$(call once,@$(MAKE) --no-print-directory newest-etcd)

suite:
	$(TESTS) $(SELECTION)

# These run alongside the suite, whose tests often wait for nodes. With `nice`, the linters use only idle CPU time.
slow-checks:
	@nice $(MAKE) --no-print-directory lint-types lint-template

before-tests: SYSTEM = $(PLAIN)
before-tests: OPTIONAL =
before-tests: system tools compile-tests lint-quick $(SAM)

before-rest: OPTIONAL += $(CEPH) $(BROWSER) $(NETWORK)
before-rest: system tools compile-tests programs packages newest-python optional-axe $(SAM) $(AWS_CLI)

# Compile the modules once, or all test processes would do so at the same time. The test run reports any errors.
compile-tests: setup
	@$(BIN)/pytest --collect-only >/dev/null 2>&1 || true

programs: system
	@.ci/newest_etcd.sh .tools/etcd || echo "NOT TESTED on the newest etcd, for the reason above" >&2
	@.ci/old_etcd.sh .tools/etcd-3.4 || echo "NOT TESTED on etcd 3.4, for the reason above" >&2
	@.ci/docker.sh .tools/docker || echo "NOT TESTED with a real Docker, for the reason above" >&2
	@.ci/minio.sh .tools/minio || echo "NOT TESTED with a real MinIO, for the reason above" >&2
	@.ci/s3_servers.sh .tools garage || echo "NOT TESTED with a real Garage, for the reason above" >&2
	@.ci/actionlint.sh .tools/actionlint || echo "NOT TESTED with actionlint, for the reason above" >&2
	@.ci/age.sh .tools/age || echo "NOT TESTED with the age program, for the reason above" >&2
	@.ci/promtool.sh .tools/promtool || echo "NOT TESTED with promtool, for the reason above" >&2
	@.ci/kubernetes.sh .tools/kubernetes || echo "NOT TESTED on a real Kubernetes, for the reason above" >&2

packages: setup ## download the packages of the stack and the layers, which the tests install without a network
	@PYTHONPATH=tests $(BIN)/python -m builders.packages

# The command line also runs on the newest Python. tests/unit/test_wheel.py installs the wheel beside these dependencies.
newest-python: $(UV)
	@$(UV) venv --quiet --allow-existing --python 3.15 .tools/newest-python \
		&& $(UV) pip install --quiet --no-build -p .tools/newest-python/bin/python -r pyproject.toml -c requirements/development.txt \
		|| echo "NOT TESTED on Python 3.15, for the reason above" >&2

# npm installs next to package.json, so use a copy to keep the checkout clean.
$(AXE): tests/page/package.json tests/page/package-lock.json | system
	@mkdir -p .tools/page && cp $^ .tools/page && cd .tools/page && npm ci --silent --ignore-scripts
	@touch $@

optional-axe: system
	@command -v npm >/dev/null && $(MAKE) --silent $(AXE) SYSTEM= OPTIONAL= || echo "NOT TESTED in a browser: npm is missing or failed" >&2

page-test picture samples: OPTIONAL =
page-test: SYSTEM = $(BROWSER)
page-test: setup system $(AXE) ## test the fleet page in a real browser: wide, narrow, light, dark and by keyboard
	$(BIN)/pytest --quiet tests/page

newest-etcd: setup system ## run the etcd tests against Debian's newest etcd (part of test-all)
	@if .ci/newest_etcd.sh .tools/etcd; then \
		HOLDFAST_LOCAL_ETCD="$(CURDIR)/.tools/etcd" $(TESTS) tests/contract/test_etcd_*.py; \
	else echo "NOT TESTED on the newest etcd, for the reason above" >&2; fi

RELEASE_TESTS = tests/contract/test_etcd_*.py tests/contract/test_salvage_judged_by_etcd.py \
	$(patsubst %,tests/scenario/test_%.py,real_kubernetes real_undelete undone_upgrade object_round_trip drills_against_api_server)
test-release: platform ## run the etcd and kubeadm tests on the official builds of RELEASE=1.37, and upgrade from PREVIOUS=1.36
	@$(MAKE) $(PARALLEL) before-rest
	@.ci/official.sh $(RELEASE) .tools/official-$(RELEASE) && .ci/official.sh $(PREVIOUS) .tools/official-$(PREVIOUS)
	@ln -sf ../kubernetes/bin/helm .tools/official-$(RELEASE)/
	@HOLDFAST_LOCAL_KUBERNETES=$(CURDIR)/.tools/official-$(RELEASE) HOLDFAST_LOCAL_ETCD=$(CURDIR)/.tools/official-$(RELEASE) \
		HOLDFAST_PREVIOUS_RELEASE=$(CURDIR)/.tools/official-$(PREVIOUS) \
		$(MAKE) --no-print-directory suite PROCESSES=2 SELECTION="-m '' $(RELEASE_TESTS)"

simulate: setup ## simulate clusters' lives for MINUTES=5, or replay SEED=N or STORY=FILE (tests/README.md)
	@PYTHONPATH=tests $(BIN)/python -m simulation $(if $(MINUTES),--minutes $(MINUTES)) $(if $(SEED),--seed $(SEED)) $(if $(STORY),--story $(STORY))

mutants: setup ## mutate the rules for trust, retention and restores, and list what no quick test notices (tests/README.md)
	$(PIP_INSTALL) -p $(BIN)/python -r requirements/mutants.txt
	PYTHONPATH=tests $(BIN)/python -m builders.mutants run $(ONLY:%='%')
	PYTHONPATH=tests $(BIN)/python -m builders.mutants results

e2e: SYSTEM += $(NETWORK) $(OPTIONAL)
e2e: setup system packages ## back up and restore a real cluster, created locally or set by HOLDFAST_E2E_KUBECONFIG (tests/README.md)
	@[ -n "$$HOLDFAST_E2E_KUBECONFIG" ] || { $(KUBERNETES); }
	$(BIN)/pytest --quiet tests/cluster

demo demo-aws: SYSTEM =
demo demo-aws: OPTIONAL = $(NODES)
demo: platform setup system ## in one process: schedule and verify a backup, damage etcd, diagnose it, and restore the last write
	$(BIN)/holdfast demo --in-process

demo-aws: platform setup system ## the same on an emulation of AWS, with object restores, continuous backup and a drill
	$(BIN)/holdfast demo

recording: setup ## record the demo as docs/demo.svg
	$(BIN)/python -m bench.recording

samples: SYSTEM = $(NODES)
samples: setup system ## follow docs/tutorial.md and docs/emergency.md on the demo's machines, and update their samples and the README's
	@.ci/newest_etcd.sh .tools/etcd
	HOLDFAST_UPDATE_SAMPLES=1 $(BIN)/pytest --quiet -m exhaustive -k folder tests/e2e/test_tutorial.py

picture: SYSTEM = $(BROWSER)
picture: setup system $(AXE) ## save a screenshot of the fleet page as docs/fleet.png
	PYTHONPATH=tests $(BIN)/python -m bench.picture

local: platform setup ## start the embedded AWS stack and deploy template.yaml into it
	$(BIN)/holdfast local up

bench: setup ## benchmark a 400 MB backup
	$(BIN)/python -m bench.backup

# Put uv first on PATH, because the layers are built with it.
build: $(SAM) ## run sam build without a container
	PATH="$(CURDIR)/.tools/uv/bin:$$PATH" SAM_CLI_TELEMETRY=0 AWS_DEFAULT_REGION=eu-west-1 $(SAM) build --template template.yaml

package: setup ## write a release's template and zip files to dist/, for deploying without Holdfast's tools
	$(BIN)/python -m holdfast.runtime.deploy.release dist

clean: ## stop the embedded stack, and remove its state, the environments and the builds
	@.ci/clean.sh
