#!/usr/bin/env bash
# Runs every test and names what ran and what was skipped. Needs root for network namespaces and containerd; what needs
# root is skipped by name otherwise.
set -u -o pipefail
cd "$(dirname "$0")/.."
# The race detector has everything compiled a second time and quadruples processor time. Here it watches some packages
# with goroutines of their own; `make race` has it on for the others, too. Whole clusters and containers wait more than
# they work, so others run beside them. Nomad's client is in a module of its own. `make check` vets and runs
# internal/arch.
export CGO_ENABLED=0
raced="./consensus ./gossip ./runtime ./runtime/artifacts ./runtime/fake ./network ./network/edge ./volumes
  ./usage ./agent/peers ./agent/alerts"
# These repeat one fault many times, which would be most of the race detector's work.
repeating='^Test(DeadProcessIsReplacedAtOnce|SlowVotesAreNotSplit|KilledAnywhere)$'
long="./e2e/... ./runtime/containerd ./agent/agenttest ./cmd/drover ./api/server"
others=$(go list ./... | grep -vxF "$(go list $long $raced ./internal/arch)")
go run ./internal/testreport \
  <(go test -vet=off -timeout 15m -p 3 -json "$@" $long $others) \
  <(CGO_ENABLED=1 go test -race -vet=off -timeout 15m -p 2 -json -skip "$repeating" "$@" $raced
    go test -vet=off -timeout 15m -p 1 -json -run "$repeating" "$@" ./consensus ./runtime) \
  <(cd e2e/nomadclient && go test -vet=off -timeout 5m -json "$@" ./...)
