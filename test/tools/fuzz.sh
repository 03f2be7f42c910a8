#!/usr/bin/env bash
# fuzz.sh RECORDS TIME PACKAGE...: runs every Fuzz target of the packages for TIME (as go test -fuzztime takes it), one after the other, and lists
# those that failed. Each package is built once, because linking takes longer than a short run.
#
# Passes are recorded in the directory RECORDS. A package is skipped until its code, dependencies, test data or TIME change.
set -euo pipefail
records=${1-} time=${2:?usage: fuzz.sh RECORDS TIME PACKAGE...}
mkdir -p "$records"
go=${GO:-go}
corpus=$("$go" env GOCACHE)/fuzz
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

# fuzz PACKAGE NAME TIME runs one target. Minimizing is limited, because it would use up a short run.
fuzz() {
	echo "fuzz: $1 $2 for $3"
	(cd "$1" && "$tmp/test" -test.paniconexit0 -test.run '^$' -test.fuzz "^$2\$" -test.fuzztime "$3" -test.fuzzminimizetime 20x -test.fuzzcachedir "$corpus/$path") 2>&1 |
		tee "$tmp/output"
}

# last PATTERN prints the number that the last matching line of the output has in place of \([0-9]*\), or 0.
last() { { echo 0; sed -n "s|.*$1.*|\1|p" "$tmp/output"; } | tail -n 1; }

# inputs PACKAGE prints a hash of what its result depends on.
inputs() {
	{
		echo "$time" && cat "$0" && "$go" list -deps -test -export -f '{{.ImportPath}} {{.BuildID}}' "$1" &&
			find "$1" -path "$1/testdata/*" -type f -exec sha256sum {} + | sort
	} | sha256sum | cut -c-32
}

# On a busy machine, the time can end before the known inputs have run. Such a target runs again for a number of inputs.
new_inputs=200
failed=()
for package in "${@:3}"; do
	record=$records/$(inputs "$package")
	if [ -e "$record" ]; then
		echo "fuzz: $package is unchanged since its last pass"
		continue
	fi
	failures=${#failed[@]}
	"$go" test -c -vet=off -ldflags="-s -w" -fuzz . -o "$tmp/test" "$package"
	path=$("$go" list "$package")
	names=$(cd "$package" && "$tmp/test" -test.list '^Fuzz')
	for name in $names; do
		fuzz "$package" "$name" "$time" && {
			least=$(($(last '/\([0-9]*\) completed') + new_inputs))
			(($(last 'execs: \([0-9]*\)') >= least)) || fuzz "$package" "$name" "${least}x"
		} || failed+=("$package $name")
	done
	rm "$tmp/test"
	((${#failed[@]} > failures)) || touch "$record"
done
if ((${#failed[@]})); then
	printf 'fuzz: failed: %s\n' "${failed[@]}" >&2
	exit 1
fi
