#!/usr/bin/env bash
# Runs every test and names what ran and what was skipped. Needs root for network namespaces and containerd; what needs
# root is skipped by name otherwise. `make check` vets and runs internal/arch; `make race` has the race detector.
set -u -o pipefail
cd "$(dirname "$0")/.."
export CGO_ENABLED=0
# Property tests use the same histories in every run; `make properties` draws new ones.
export RAPID_SEED=${RAPID_SEED:-1}
# Real agents and containers wait more than they work, so the others run beside them, the longest first. Those make
# much garbage on small heaps: collecting less often saves a fifth of their time. Nomad's client is a module of its own.
real="./e2e/... ./runtime/containerd ./runtime/artifacts ./runtime/exec ./network/..."
long="./agent/agenttest ./cmd/drover ./api/server"
others=$(go list ./... | grep -vxF "$(go list $real $long ./internal/arch)")
go run ./internal/testing/testreport \
  <(go test -vet=off -timeout 20m -p 3 -json "$@" $real) \
  <(GOGC=400 go test -vet=off -timeout 20m -p 2 -json "$@" $long $others) \
  <(cd e2e/nomadclient && go test -vet=off -timeout 5m -json "$@" ./...)
