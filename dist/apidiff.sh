#!/usr/bin/env bash
# Compares the exported Go API of the working tree with that of a release, and fails on an incompatible change.
# Packages below internal, cmd and e2e are not part of the API.
#
# Usage: dist/apidiff.sh [COMMIT...]
set -euo pipefail
cd "$(dirname "$0")/.."

# The newest release is enough, because each was compared with the one before it. See also "Renamed Go identifiers" in
# docs/reference/upgrading-older.md.
[ $# -gt 0 ] || set -- 6b5ec361a
# Constants whose value may increase from one release to the next.
growing="./state.MaxLevel ./state.FormatVersion"

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

for base in "$@"; do
  if ! commit=$(git rev-parse --quiet --verify "$base^{commit}"); then
    echo "apidiff: cannot compare with commit $base: it is not in this repository." >&2
    echo "Use a clone with the full history; in a shallow clone, run: git fetch --unshallow" >&2
    exit 2
  fi
  git archive --prefix="$commit/" "$commit" | tar -x -C "$tmp"
  go run ./internal/testing/typecheck api "$tmp/$commit" . >"$tmp/changes" || exit 2

  # The changes look like this:
  #   - ./state.MaxLevel: value changed from 3 to 4
  awk -v growing=" $growing " '
    { name = $2; sub(/:$/, "", name) }
    index(growing, " " name " ") && /: value changed from [0-9]+ to [0-9]+$/ && $NF + 0 > $(NF - 2) + 0 { next }
    { print }
  ' "$tmp/changes" | sort >"$tmp/incompatible"

  if [ -s "$tmp/incompatible" ]; then
    echo "Incompatible changes to the Go API since $base:"
    cat "$tmp/incompatible"
    echo "Keep the released names working, and add new ones next to them or in an internal package."
    exit 1
  fi
done
