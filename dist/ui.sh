#!/usr/bin/env bash
# Builds the web UI into ui/dist, which is embedded in the binary. If Node is missing or its packages cannot be fetched,
# prints a warning and lets the build continue without a UI. With UI=required, as for a release, it fails instead.
# WITH_TESTS=1 also installs the test dependencies.
set -eu
cd "$(dirname "$0")/../ui"
skip_ui() {
  echo "building without the web UI: $1"
  [ "${UI:-}" != required ] || exit 1
  exit 0
}
command -v node >/dev/null && command -v npm >/dev/null || skip_ui "node and npm are not installed"
# Install exactly the locked versions, and do not run their install scripts.
stamp=node_modules/.lock${WITH_TESTS:+-tests}
if ! cmp -s package-lock.json "$stamp" && ! cmp -s package-lock.json node_modules/.lock-tests; then
  if [ "${WITH_TESTS:-}" = 1 ]; then omit=(); else omit=(--omit=dev); fi
  npm ci --ignore-scripts --no-audit --no-fund --loglevel=error "${omit[@]}" >/dev/null || skip_ui "npm cannot fetch its packages"
  cp package-lock.json "$stamp"
fi
node build.mjs
