#!/usr/bin/env bash
# Runs the stories in this directory, in which `win` is the Windows client under Wine and `drover` the Linux one.
#
# Usage: run.sh BIN [FLAG...]
# BIN contains drover, drover.exe, hello and cli-stories. The flags are those of cli-stories, such as -rewrite.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
bin=$(cd "$1" && pwd)
work=$(mktemp -d)
trap 'WINEPREFIX=$work/prefix wineserver --kill || true; rm -rf "$work"' EXIT

# Stories get a clean environment, so the commands that they run carry their own.
mkdir "$work/bin"
cat >"$work/bin/with-wine" <<EOF
#!/bin/sh
unset DROVER_ADDR DROVER_TOKEN DROVER_CACERT TMP
export WINEPREFIX='$work/prefix' WINEDEBUG=-all WINEDLLOVERRIDES='mscoree,mshtml,winemenubuilder.exe='
exec "\$@"
EOF
wine=$(PATH=/usr/lib/wine:$PATH command -v wine64 wine | head -1) # Debian's wrapper warns that wine32 is missing
printf '#!/bin/sh\nexec with-wine "%s" "%s" "$@"\n' "$wine" "$bin/drover.exe" >"$work/bin/win"
chmod +x "$work"/bin/*
export PATH=$work/bin:$PATH

# Wine's server opens the sockets, so the one that creates the prefix must exit. A story starts its own in the network
# namespace of the cluster.
with-wine env -u DISPLAY "$wine" wineboot --init >"$work/log" 2>&1 || { cat "$work/log"; exit 1; }
with-wine wineserver --wait

# Go's runtime needs ProcessPrng, which Wine has since 8.15. RtlGenRandom takes the same arguments.
shim=$work/prefix/drive_c/windows/system32/bcryptprimitives.dll
if [ ! -e "$shim" ]; then
  printf 'LIBRARY bcryptprimitives.dll\nEXPORTS\nProcessPrng = advapi32.SystemFunction036\n' >"$work/shim.def"
  x86_64-w64-mingw32-ld --shared --entry 0 -o "$shim" "$work/shim.def"
fi

"$bin/cli-stories" --drover "$bin/drover" --hello "$bin/hello" --stories "$here" "${@:2}"
