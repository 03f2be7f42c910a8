#!/usr/bin/env bash
# Builds a WebAssembly function that applies an XSLT 1.0 stylesheet:
#
#   build-xslt.sh MODULE STYLESHEET [FILE...]
#
# The further files are those that the stylesheet imports, includes or opens with document(). Give all paths relative
# to the working directory. The script needs Debian 12 with these packages:
#
#   apt-get install clang-22 lld-22 llvm-22 wasi-libc libclang-rt-22-dev-wasm32 dpkg-dev
#
# The first run downloads Debian's sources of libxml2 and libxslt, and compiles them into ~/.cache/twgd-xslt.
# Delete that folder to get newer sources.
set -euo pipefail

fail() {
	echo "build-xslt.sh: $*" >&2
	exit 1
}

(($# >= 2)) || fail "usage: build-xslt.sh MODULE STYLESHEET [FILE...]"
module=$1
shift
for file; do
	[ -s "$file" ] || fail "$file is missing or empty"
	[[ $file =~ ^[A-Za-z0-9._/-]+$ ]] || fail "$file: a path may have only letters, digits, dots, slashes, hyphens and underscores"
done
for needed in /usr/bin/{clang-22,wasm-ld-22,llvm-ar-22,dpkg-source,make} /usr/lib/wasm32-wasi/libc.a /usr/lib/llvm-22/lib/clang/*/lib/wasi; do
	[ -e "$needed" ] || fail "$needed is missing; the beginning of this script lists the packages to install"
done

here=$(dirname "${BASH_SOURCE[0]}")
libraries=${XDG_CACHE_HOME:-$HOME/.cache}/twgd-xslt
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

cc="clang-22 --target=wasm32-wasi -Wno-deprecated" # the C library of Debian 12 is installed under this older name of the target
cflags=-O2

# download_sources uses the system's mirrors and keys, but lists of its own, so it needs no privileges.
download_sources() {
	mkdir -p "$work"/apt/{lists/partial,cache,parts}
	apt-get indextargets --format '$(REPO_URI) $(RELEASE)' 'Origin: Debian' 'Component: main' | sort -u |
		sed 's/.*/deb-src & main/' >"$work/apt/sources.list"
	[ -s "$work/apt/sources.list" ] || fail "apt knows no mirror of Debian; run apt-get update"
	local apt=(apt-get -q -o "Dir::Etc::SourceList=$work/apt/sources.list" -o "Dir::Etc::SourceParts=$work/apt/parts"
		-o "Dir::State::Lists=$work/apt/lists" -o "Dir::Cache=$work/apt/cache")
	"${apt[@]}" update
	"${apt[@]}" source libxml2 libxslt
}

# compile_libraries leaves the headers and the static libraries in the folder built.
compile_libraries() {
	local configure=(./configure "CC=$cc" "CFLAGS=$cflags" AR=llvm-ar-22 RANLIB=llvm-ranlib-22 NM=llvm-nm-22
		--host=wasm32-unknown-none --disable-shared --disable-dependency-tracking --without-python)
	local make=(make "-j$(nproc)" ACLOCAL=: AUTOCONF=: AUTOMAKE=: AUTOHEADER=:)
	mkdir -p built/{libxml,libxslt,libexslt}

	cd libxml2-*/
	"${configure[@]}" --disable-maintainer-mode --with-minimum --with-tree --with-xpath --with-output --with-html --with-iso8859x \
		--without-iconv --without-zlib --without-lzma --without-threads
	"${make[@]}" libxml2.la
	cp include/libxml/*.h ../built/libxml
	cp .libs/libxml2.a ../built

	cd ../libxslt-*/
	"${configure[@]}" "LIBXML_CFLAGS=-I$work/built" "LIBXML_LIBS=-L$work/built -lxml2" \
		--without-crypto --without-plugins --without-debug --without-debugger --without-profiler
	for library in libxslt libexslt; do
		"${make[@]}" -C $library $library.la
		cp $library/*.h ../built/$library
		cp $library/.libs/$library.a ../built
	done
}

if [ ! -d "$libraries" ]; then
	echo "build-xslt.sh: compiling libxml2 and libxslt, which takes a few minutes once" >&2
	set +e # within a condition, bash would not stop these functions at an error
	(set -e; cd "$work"; download_sources; compile_libraries) >"$work/log" 2>&1
	status=$?
	set -e
	((status == 0)) || fail "the libraries were not built:"$'\n'"$(tail -n 20 "$work/log")"
	mkdir -p "$(dirname "$libraries")"
	cp -r "$work/built" "$libraries.$$"
	mv -T "$libraries.$$" "$libraries" || rm -rf "$libraries.$$" # another run was faster
fi

{
	n=0
	for file; do
		# clang's #embed refuses a file that starts with the byte order mark of UTF-16.
		echo "static const unsigned char file$((n++))[] = {$(od -An -v -tu1 "$file" | sed 's/[0-9]\+/&,/g')};"
	done
	echo "static const struct file files[] = {"
	n=0
	for file; do
		echo "{\"$(realpath --no-symlinks --relative-to=. "$file")\", file$n, sizeof file$((n++))},"
	done
	echo "};"
} >"$work/embedded.h"

# shellcheck disable=SC2086 # cc has several words
$cc $cflags -std=c23 -mexec-model=reactor -Wl,--stack-first,-z,stack-size=1048576,--strip-all -I"$libraries" -I"$work" \
	-o "$module" "$here/xslt.c" -L"$libraries" -lexslt -lxslt -lxml2
