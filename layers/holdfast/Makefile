# Build the package as a layer, omitting code that never runs in AWS: the CLI, deployment and data folders. `rm` fails if
# one of these has moved.
UV ?= uv
RUN_PYTHON = $(UV) run --quiet --no-project --python 3.14 python
OMITTED = __main__.py cli $(addprefix adapters/,faults.py storage/encrypted.py storage/memory.py) \
	$(addprefix runtime/,data_folder deploy encrypted_copy workstation wiring/folder.py wiring/without_stack.py)

# With bytecode, for the reasons that layers/dependencies/Makefile gives.
COMPILE = PYTHONHASHSEED=0 $(RUN_PYTHON) -W ignore -m compileall -q \
	--invalidation-mode unchecked-hash -s "$(ARTIFACTS_DIR)" -p /opt

.PHONY: build-HoldfastLayer
build-HoldfastLayer:
	mkdir -p "$(ARTIFACTS_DIR)/python"
	cp -R src/holdfast "$(ARTIFACTS_DIR)/python/"
	PYTHONPATH=src $(RUN_PYTHON) -B -c 'from holdfast.version import build_id; print(build_id())' >"$(ARTIFACTS_DIR)/python/holdfast/build-id"
	cd "$(ARTIFACTS_DIR)/python/holdfast" && rm -r $(OMITTED) </dev/null && find . -depth -type d -name __pycache__ -exec rm -rf {} +
	$(COMPILE) "$(ARTIFACTS_DIR)/python"
