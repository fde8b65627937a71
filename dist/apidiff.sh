#!/usr/bin/env bash
# Compares the exported Go API of the working tree with that of the releases, and fails on an incompatible change.
# Packages below internal, cmd and e2e are not part of the API.
#
# Usage: dist/apidiff.sh [COMMIT...]
set -euo pipefail
cd "$(dirname "$0")/.."
export CGO_ENABLED=0

# dc63e9f is not listed, because 3c37025c had to drop some of its names. See "Renamed Go identifiers" in
# CONTRIBUTING.md.
[ $# -gt 0 ] || set -- 3c37025c 2406dcca
# Constants whose value may increase from one release to the next.
growing="./state.MaxLevel ./state.FormatVersion"

for base in "$@"; do
  if ! git rev-parse --quiet --verify "$base^{commit}" >/dev/null; then
    echo "apidiff: cannot compare with commit $base: it is not in this repository." >&2
    echo "Use a clone with the full history; in a shallow clone, run: git fetch --unshallow" >&2
    exit 2
  fi
done
module=$(go list -m)
apidiff=$(go tool -n apidiff)
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

# run DIR ARG... runs apidiff in DIR. Its standard error lists every internal package, so it is shown on failure only.
run() {
  (cd "$1" && "$apidiff" -m "${@:2}") 2>"$tmp/stderr" && return
  grep -v '^Ignoring internal package' "$tmp/stderr" >&2 || true
  exit 2
}

run . -w "$tmp/current" "$module"
for base in "$@"; do
  commit=$(git rev-parse "$base^{commit}")
  # The API of a commit never changes, so it is cached. The cache format depends on the tool's build.
  cache=$(go env GOCACHE)/drover-apidiff
  old=$cache/$commit-$(go tool buildid "$apidiff" | sha256sum | cut -c1-16)
  if [ ! -s "$old" ]; then
    mkdir -p "$tmp/$commit" "$cache"
    git archive "$commit" | tar -x -C "$tmp/$commit"
    run "$tmp/$commit" -w "$old.$$" "$module"
    mv "$old.$$" "$old"
  fi
  run . -incompatible "$old" "$tmp/current" >"$tmp/changes"

  # apidiff exits with 0 even if it finds changes. Its output looks like this:
  #   - ./state.MaxLevel: value changed from 3 to 4
  #   - package example.com/module/e2e/demo: removed
  awk -v module="$module" -v growing=" $growing " '
    { name = ($2 == "package") ? "." substr($3, length(module) + 1) : $2; sub(/:$/, "", name) }
    name ~ /^\.\/(cmd|e2e)([.\/]|$)/ { next }
    index(growing, " " name " ") && /: value changed from [0-9]+ to [0-9]+$/ && $NF + 0 > $(NF - 2) + 0 { next }
    $3 == "changed" && NF == 7 { # an internal type has moved; no other module can name it
      from = $5; to = $7
      if (sub(/\/internal\/.*\//, "/", from) && sub(/\/internal\/.*\//, "/", to) && from == to) next
    }
    { print }
  ' "$tmp/changes" | sort >"$tmp/incompatible"

  if [ -s "$tmp/incompatible" ]; then
    echo "Incompatible changes to the Go API since $base:"
    cat "$tmp/incompatible"
    echo "Keep the released names working, and add new ones next to them or in an internal package."
    exit 1
  fi
done
