# Third-party packages for the functions. `sam build` runs this in a copy of the folder, `holdfast local up` in place.
# requirements.txt is a symbolic link to the compiled set in requirements/: SAM copies what it points to.
UV ?= uv

# Unused by the functions: the asynchronous kubernetes client and its dependencies, zstandard's backend for non-CPython
# interpreters, invoke, which paramiko needs only for `Match exec` in configuration files, and the examples from which
# botocore generates its manual.
UNUSED = kubernetes/aio aiohappyeyeballs* aiohttp* aiosignal* attr attrs* frozenlist* multidict* propcache* yarl* \
	invoke invoke-* zstandard/_cffi.*.so zstandard/backend_cffi.py botocore/data/*/*/examples-1.json*

# Lambda cannot cache bytecode (/opt is read-only), so functions would otherwise recompile at every cold start. The
# bytecode is unchecked, because archiving changes the source timestamps that Python uses to detect staleness.
COMPILE = PYTHONHASHSEED=0 $(UV) run --quiet --no-project --python 3.14 python -W ignore -m compileall -q \
	--invalidation-mode unchecked-hash -s "$(ARTIFACTS_DIR)" -p /opt
# One module for each kind of resource and group of the API. No function imports them, but the client imports the packages.
GENERATED = kubernetes/client/api kubernetes/client/models

.PHONY: build-DependenciesLayer
build-DependenciesLayer:
	@command -v $(UV) >/dev/null || { echo "error: uv is not on PATH; run 'make build', or set UV=/path/to/uv" >&2; exit 1; }
	$(UV) pip install --quiet --target "$(ARTIFACTS_DIR)/python" --require-hashes -r requirements.txt \
		--python-version 3.14 --python-platform x86_64-manylinux_2_28 --only-binary :all:
	cd "$(ARTIFACTS_DIR)/python" && rm -rf bin .lock $(UNUSED) \
		&& find . -depth -type d \( -name __pycache__ -o -name tests \) -exec rm -rf {} + \
		&& find . -type f -name '*.pyi' -delete \
		&& find $(GENERATED) -type f ! -name __init__.py -delete
	$(COMPILE) "$(ARTIFACTS_DIR)/python"
