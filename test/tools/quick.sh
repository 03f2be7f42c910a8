#!/usr/bin/env bash
# Prints the packages with a file that differs from the commit $1, and the packages that import them directly, also in their tests.
set -euo pipefail
module=$("${GO:-go}" list -m)

# A file belongs to the nearest folder above it that has Go files, outside testdata.
changed=$({ git diff --name-only --no-renames "$1" -- && git ls-files --others --exclude-standard; } | while read -r file; do
	dir=$(dirname "${file/\/testdata\/*//testdata}")
	echo "$module/$dir" # even if the package was deleted, its importers are affected
	while [ "$dir" != . ] && ! compgen -G "$dir/*.go" >/dev/null; do dir=$(dirname "$dir"); done
	echo "$module/$dir"
done | sort -u | paste -sd' ' -)

"${GO:-go}" list -e -f '{{.ImportPath}} {{join .Imports " "}} {{join .TestImports " "}} {{join .XTestImports " "}}' ./... |
	awk -v changed=" $changed " -v module="$module" '{
		for (i = 1; i <= NF; i++) if (index(changed, " " $i " ")) { print "." substr($1, length(module) + 1); next }
	}'
