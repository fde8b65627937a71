#!/usr/bin/env bash
# Runs all tests and reports which ran and which were skipped. Tests that need root, for network namespaces or
# containerd, are skipped otherwise. `make check` runs vet and internal/arch; `make race` uses the race detector.
set -u -o pipefail
cd "$(dirname "$0")/.."
export CGO_ENABLED=0
# Property tests use a fixed seed; `make properties` uses a random one.
export RAPID_SEED=${RAPID_SEED:-1}
# Tests with real agents and containers mostly wait, so the other tests run concurrently with them, longest first.
# Those allocate heavily on small heaps, and a higher GOGC saves a fifth of their time. e2e/nomadclient is a separate
# module.
real="./e2e/... ./runtime/containerd ./runtime/artifacts ./runtime/exec ./network/..."
long="./agent/agenttest ./cmd/drover ./api/server"
others=$(go list ./... | grep -vxF "$(go list $real $long ./internal/arch)")
go run ./internal/testing/testreport \
  <(go test -vet=off -timeout 40m -p 3 -json "$@" $real) \
  <(GOGC=400 go test -vet=off -timeout 40m -p 2 -json "$@" $long $others) \
  <(cd e2e/nomadclient && go test -vet=off -timeout 5m -json "$@" ./...)
