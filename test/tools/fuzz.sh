#!/usr/bin/env bash
# fuzz.sh TIME PACKAGE...: runs every Fuzz target of the packages for TIME (as go test -fuzztime takes it), one after the other, and lists
# those that failed. Each package is built once, because linking takes longer than a short run.
set -euo pipefail
time=${1:?usage: fuzz.sh TIME PACKAGE...}
go=${GO:-go}
corpus=$("$go" env GOCACHE)/fuzz
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

# overdue: Go before 1.27 may report the end of the time itself as a failure (go.dev/issue/75804). A real one has written its input, or
# says something else.
overdue() { grep -qx '    context deadline exceeded' "$tmp/output" && ! grep -qE 'Failing input|panic|fuzzing process' "$tmp/output"; }

failed=()
for package in "${@:2}"; do
	"$go" test -c -vet=off -ldflags="-s -w" -fuzz . -o "$tmp/test" "$package"
	path=$("$go" list "$package")
	names=$(cd "$package" && "$tmp/test" -test.list '^Fuzz')
	for name in $names; do
		echo "fuzz: $package $name for $time"
		(cd "$package" && "$tmp/test" -test.paniconexit0 -test.run '^$' -test.fuzz "^$name\$" -test.fuzztime "$time" -test.fuzzcachedir "$corpus/$path") 2>&1 |
			tee "$tmp/output" || overdue || failed+=("$package $name")
	done
	rm "$tmp/test"
done
if ((${#failed[@]})); then
	printf 'fuzz: failed: %s\n' "${failed[@]}" >&2
	exit 1
fi
