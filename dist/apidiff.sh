#!/usr/bin/env bash
# Fails if the working tree would break a Go program that uses a release's package api, or the types that it exposes.
# It type-checks the declarations of both versions, and compiles neither.
#
# Usage: dist/apidiff.sh [COMMIT]
set -euo pipefail
cd "$(dirname "$0")/.."

# The newest release is enough, because each was compared with the one before it.
base=${1-6b5ec361a}
# The methods that CHANGELOG.md names as removed since that release.
announced='\.(AtLevel|Calm)( on a value)?: removed$'

if ! commit=$(git rev-parse --quiet --verify "$base^{commit}"); then
  echo "apidiff: cannot compare with commit $base: it is not in this repository." >&2
  echo "Use a clone with the full history; in a shallow clone, run: git fetch --unshallow" >&2
  exit 2
fi

release=$(mktemp -d)
trap 'rm -rf "$release"' EXIT
git archive "$commit" go.mod go.sum api state internal | tar -x -C "$release"

changes=$(go run ./internal/testing/typecheck api "$release" . | sed -E "/$announced/d") || exit 2
if [ -n "$changes" ]; then
  echo "Incompatible changes to the Go API since $base:"
  echo "$changes"
  echo "Keep the released names working, and add new ones next to them."
  exit 1
fi
