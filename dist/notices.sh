#!/usr/bin/env bash
# Prints the licenses and notices of the Go modules and npm packages that are part of the binary on any platform. Fails
# if one of them has no license file.
set -eu -o pipefail
shopt -s nullglob
export LC_ALL=C CGO_ENABLED=0
cd "$(dirname "$0")/.."

# component TITLE ROOT DIRECTORY... prints the notices in a component's root and in its other directories.
component() {
  local title=$1 root=$2 file files
  files=$(find "${@:2}" -maxdepth 1 -type f ! -name '*.go' \
    \( -iname '*licen[cs]e*' -o -iname 'copying*' -o -iname 'notice*' -o -iname 'patents*' \) | sort -u)
  if [ -z "$files" ]; then
    echo "$title has no license file in $root" >&2
    return 1
  fi

  while read -r file; do
    printf '\n======== %s: %s ========\n\n' "$title" "${file#"$root"/}"
    cat "$file"
  done <<<"$files"
}

# go_packages prints the module, its directory and the package's directory for each dependency.
go_packages() {
  local platform format='{{with .Module}}{{if not .Main}}{{.Path}}@{{.Version}}|{{.Dir}}|{{$.Dir}}{{end}}{{end}}'
  for platform in {linux,darwin,windows}/{amd64,arm64}; do
    GOOS=${platform%/*} GOARCH=${platform#*/} go list -e -deps -f "$format" ./cmd/drover || return
  done | sort -u
}

cat <<END
Drover contains the following software. The source code of each Go module is available from https://proxy.golang.org,
and that of each npm package from https://registry.npmjs.org, under the name and version given here.
END

# Distributions move Go's license out of its directory. The modules at golang.org/x have the same one.
goroot=$(go env GOROOT)
[ -e "$goroot/LICENSE" ] || goroot=$(go list -m -f '{{.Dir}}' golang.org/x/sys)
component "The Go standard library" "$goroot"

# Code that a module has copied from elsewhere has its license in the package's directory, or in one above it.
packages=$(go_packages)
declare -A directories
while IFS='|' read -r module root directory; do
  while [ "$directory" != "$root" ]; do
    directories[$module]+=$directory$'\n'
    directory=${directory%/*}
  done
done <<<"$packages"
cut -d'|' -f1,2 <<<"$packages" | uniq | while IFS='|' read -r module root; do
  mapfile -t below < <(printf %s "${directories[$module]:-}")
  component "$module" "$root" "${below[@]}"
done

# A binary without the UI contains no npm packages. The optional ones are esbuild's executables.
[ -e ui/dist/index.html ] || exit 0
node -e 'for (const [path, p] of Object.entries(require("./ui/package-lock.json").packages))
  if (path && !p.dev && !p.optional) console.log(path, p.version)' | while read -r path version; do
  component "${path##*node_modules/}@$version" "ui/$path"
done
