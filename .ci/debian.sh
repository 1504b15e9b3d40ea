# shellcheck shell=bash disable=SC2034 # the sourcing script uses these variables
# Download and unpack Debian packages from the machine's mirror, without installing them or changing its package lists.
# The sourcing script must define `fail REASON`, which exits.

fetch_package_lists() { # SUITES: sets work (a folder removed on exit), mirror, and apt (options for apt-get)
	for each in apt-get dpkg; do command -v $each >/dev/null || fail "$each is required to fetch Debian packages, but is not on PATH"; done
	work=$(mktemp -d)
	trap 'rm -rf "$work"' EXIT
	# Container images have no package lists, hence --no-release-info.
	mirror=$(apt-get indextargets --no-release-info --format "\$(REPO_URI) \$(RELEASE) \$(COMPONENT)" "Created-By: Packages" |
		awk -v own="$(own_suite)" '$2 == own && $3 == "main" && !found++ { print $1 }') || mirror=""
	[ -n "$mirror" ] || fail "the apt sources have no mirror for Debian $(own_suite), component main"
	mkdir -p "$work/lists/partial" "$work/cache/archives/partial" "$work/packages"
	for suite in $1; do
		echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $suite main"
	done >"$work/sources.list"
	apt=(-o "Dir::Etc::sourcelist=$work/sources.list" -o Dir::Etc::sourceparts=- -o "Dir::State::lists=$work/lists"
		-o "Dir::Cache=$work/cache" -o Acquire::Languages=none -o Acquire::Retries=2 -o APT::Sandbox::User=root)
	output=$(apt-get "${apt[@]}" -o APT::Update::Error-Mode=any update -qq 2>&1) || fail "apt-get update failed for $mirror: $output"
}

own_suite() {
	# shellcheck source=/dev/null
	(. /etc/os-release && echo "${VERSION_CODENAME:-(no release)}")
}

unpack() { # PACKAGE...: downloads and unpacks them into $work/root; on failure, the error is in $work/output
	rm -rf "$work/root"
	(cd "$work/packages" && apt-get "${apt[@]}" download -qq "$@") >/dev/null 2>"$work/output" || return 1
	for package in "$work"/packages/*.deb; do dpkg -x "$package" "$work/root"; done
	rm "$work"/packages/*.deb
}
