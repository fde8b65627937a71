#!/usr/bin/env bash
# Runs every fuzz target for FUZZTIME each, or those whose "./package FuzzName" matches the regular expression FUZZ.
# Continues after a failure and lists the failed targets at the end.
set -euo pipefail
cd "$(dirname "$0")/.."

# go list includes uncommitted files, and skips those of other platforms.
targets=$(go list -f '{{$dir := .Dir}}{{range .TestGoFiles}}{{$dir}}/{{.}}
{{end}}{{range .XTestGoFiles}}{{$dir}}/{{.}}
{{end}}' ./... | while read -r file; do
  [ -n "$file" ] || continue
  dir=$(realpath --relative-to=. "${file%/*}")
  sed -n "s|^func \(Fuzz[A-Za-z0-9_]*\)(.*|./$dir \1|p" "$file"
done)
if ! targets=$(grep -E -- "${FUZZ:-.}" <<<"$targets"); then
  echo "no fuzz target matches '${FUZZ:-.}'" >&2
  exit 1
fi

log=$(mktemp)
trap 'rm -f "$log"' EXIT

# By default the fuzzer stops for up to a minute to minimize each new input, which would use up a short run.
fuzz() {
  go test -run '^$' -fuzz "^$2\$" -fuzztime "${FUZZTIME:-10s}" -fuzzminimizetime "${FUZZMINIMIZETIME:-20x}" "$1" \
    </dev/null 2>&1 | tee "$log"
}

# The fuzzer sometimes reports its own time limit as a failure, without a failing input.
ran_out_of_time() {
  grep -qx ' *context deadline exceeded' "$log" && ! grep -q 'Failing input\|seed corpus entry' "$log"
}

failed=()
while read -r dir target; do
  echo "== $dir $target"
  fuzz "$dir" "$target" || { ran_out_of_time && fuzz "$dir" "$target"; } || failed+=("$dir $target")
done <<<"$targets"

if [ ${#failed[@]} -gt 0 ]; then
  printf 'FAILED: %s\n' "${failed[@]}" >&2
  exit 1
fi
echo "$(wc -l <<<"$targets") fuzz targets passed"
