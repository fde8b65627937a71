#!/usr/bin/env bash
# Runs the static checks: formatting, vet, staticcheck, size limits, import rules, documented names, API compatibility,
# the clients for macOS and Windows, and go mod tidy. Prints one line per check, and exits non-zero if any fails.
set -u
cd "$(dirname "$0")/.."
fail=0
step() {
  local name=$1 start=$SECONDS out
  shift
  if out=$("$@" 2>&1); then
    echo "ok    $name ($((SECONDS - start)) s)"
  else
    echo "FAIL  $name"
    printf '%s\n' "$out" | sed 's/^/      /'
    fail=1
  fi
}
formatted() {
  local bad
  bad=$(git ls-files -z --cached --others --exclude-standard '*.go' | xargs -0 -r gofmt -l)
  [ -z "$bad" ] || { echo "run make fmt:"; echo "$bad"; return 1; }
}
step format formatted
step vet go vet ./...
step staticcheck go tool staticcheck ./...
# No timeout: CI runs this script at the lowest priority, where it can wait for a core for many minutes.
step "size limits, import rules, documented names" go test -count=1 -timeout 0 ./internal/arch
step "API compatibility" bash dist/apidiff.sh
client() { # make release builds them
  go run -exec "env GOOS=$1 GOARCH=$2" ./internal/testing/typecheck package ./cmd/drover
}
step "client for darwin/arm64" client darwin arm64
step "client for windows/amd64" client windows amd64
step tidy go mod tidy -diff
nomadclient() { # a separate module, because it depends on Nomad's client
  local staticcheck
  staticcheck=$(go tool -n staticcheck) && cd e2e/nomadclient && go vet ./... && "$staticcheck" ./... && go mod tidy -diff
}
step "e2e/nomadclient: vet, staticcheck, tidy" nomadclient
exit $fail
