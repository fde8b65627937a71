#!/usr/bin/env bash
# Installs programs from conda-forge, unless PREFIX/bin already has them. The default is those of `make test-peers`.
set -euo pipefail
prefix=${1:?usage: peers.sh PREFIX [PROGRAM:PACKAGE...]}

# Each entry is PROGRAM:PACKAGE.
programs=(nomad:nomad traefik:traefik prometheus:prometheus)
[ $# -eq 1 ] || programs=("${@:2}")

missing=()
for entry in "${programs[@]}"; do
  [ -x "$prefix/bin/${entry%%:*}" ] || missing+=("${entry#*:}")
done
[ ${#missing[@]} -gt 0 ] || exit 0
if ! command -v micromamba >/dev/null; then
  echo "install micromamba, or set PEERS to a directory whose bin has: ${programs[*]%%:*}" >&2
  exit 1
fi
verb=create
[ ! -d "$prefix/conda-meta" ] || verb=install
micromamba "$verb" -y -q -p "$prefix" --override-channels -c conda-forge "${missing[@]}"
