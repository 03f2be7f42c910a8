#!/usr/bin/env bash
# vuln.sh GOVULNCHECK DATABASE [FLAG...]: analyzes the program with a vulnerability database, which is a URL or a local folder.
set -euo pipefail
govulncheck=$1 database=${2#file://}

if [[ $database != *://* ]]; then
	# The module golang.org/x/vulndb has its advisories in data/osv.
	if [ -d "$database/data/osv" ]; then database=$database/data/osv; fi
	# govulncheck takes any folder without advisories for a database that knows no vulnerabilities.
	if ! compgen -G "$database/GO-*.json" >/dev/null && [ ! -f "$database/index/modules.json" ]; then
		echo "vuln: $database is not a folder with advisories; set VULNDB to a copy of https://vuln.go.dev, or to the folder of the module golang.org/x/vulndb" >&2
		exit 1
	fi
	database=file://$(cd "$database" && pwd)
fi

# govulncheck asks for Go's version with modules turned off, and the go command then ignores GOTOOLCHAIN.
PATH=$("${GO:-go}" env GOROOT)/bin:$PATH
echo "vuln: analyzing ./cmd/twgd as $(go env GOVERSION) builds it, with $database"
exec "$govulncheck" -db "$database" "${@:3}" ./cmd/twgd
