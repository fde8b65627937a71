#!/usr/bin/env bash
# Downloads the Go modules that the build, the tests and the checks need. The go command gives up at a proxy's first
# timeout, so this repeats it. If that does not help, the step that lacks a module fails.
set -u
cd "$(dirname "$0")/.." || exit

# download DIR runs go mod tidy without changing files, because that needs more modules than go mod download fetches.
download() {
  local pause out
  for pause in 0 5 20 60; do
    sleep $pause
    # A module that is not tidy prints a diff, which make check reports.
    if out=$(go -C "$1" mod tidy -diff 2>&1) || grep -q '^diff ' <<<"$out"; then
      go -C "$1" mod download && return
    fi
  done

  echo "$out" >&2
  echo "cannot download the Go modules of $1" >&2
}

for dir in . e2e/nomadclient e2e/csiplugin/testdata/sanity cmd/drover/testdata/openapi; do
  download $dir
done
