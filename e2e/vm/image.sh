#!/usr/bin/env bash
# Writes the image probe:1, which contains only e2e/probe, in the format of `docker save`: image.sh <GOARCH> <file>.
set -eu -o pipefail
arch=$1 out=$(realpath "$2")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
GOARCH=$arch CGO_ENABLED=0 go build -ldflags '-s -w' -o "$dir/root/bin/probe" "$(dirname "$(realpath "$0")")/../probe"
cd "$dir"
tar -C root -cf layer.tar bin
cat >config.json <<END
{"architecture": "$arch", "os": "linux", "config": {"Entrypoint": ["/bin/probe"]},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum layer.tar | cut -d' ' -f1)"]}}
END
echo '[{"Config": "config.json", "RepoTags": ["probe:1"], "Layers": ["layer.tar"]}]' >manifest.json
tar -cf "$out" manifest.json config.json layer.tar
