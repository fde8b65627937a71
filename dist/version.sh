#!/usr/bin/env bash
# Prints the version of this checkout. The tagged release has the version in dist/VERSION, such as 1.2.3. Other commits
# add their count and hash, as in 1.2.3+456.gabcdef012345, so that package managers sort them by age.
set -eu
cd "$(dirname "$0")"
version=$(cat VERSION)

# A source archive has no history.
if [ ! -e ../.git ] || ! commit=$(git rev-parse HEAD 2>/dev/null); then
  echo "$version"
  exit
fi

dirty=
git diff --quiet HEAD || dirty=.dirty
if [ -z "$dirty" ] && git tag --points-at HEAD | grep -qxF "v$version"; then
  echo "$version"
else
  echo "$version+$(git rev-list --count HEAD).g${commit:0:12}$dirty"
fi
