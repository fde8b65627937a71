#!/usr/bin/env bash
# Copies some programs of DIR/layer.tar.gz into DIR/small.tar.gz, which has an eighth of its size. A move from Docker
# transfers each image in full. Does nothing if the result is up to date.
set -euo pipefail
dir=${1:?usage: small.sh DIR}
if cmp -s "$0" "$dir/small.sh" && [ "$dir/small.sh" -nt "$dir/layer.tar.gz" ]; then exit 0; fi

root=$dir/root
rm -rf --one-file-system "$root" "$dir/small.sh"
mkdir "$root"
tar -C "$root" --numeric-owner -xzf "$dir/layer.tar.gz"

chroot "$root" bash -euo pipefail <<'END'
programs=(
  $(dpkg -L coreutils | sed -n 's|^.*/bin/|/usr/bin/|p')
  /usr/bin/{awk,bash,curl,find,grep,sed,sh} /usr/sbin/gosu
  /usr/bin/{dig,nsupdate} /usr/sbin/named
  /usr/bin/mosquitto_{passwd,pub,sub} /usr/sbin/mosquitto
  /usr/bin/redis-{cli,server}
  /usr/lib/postgresql/*/bin/{initdb,postgres,psql} /usr/lib/postgresql/*/lib/{dict_snowball,plpgsql}.so
)
libraries=$({ ldd "${programs[@]}" 2>/dev/null || true; } | grep -oP '\s\K/\S+' | sort -u) # fails for a static program

mkdir -p /small/{root,run,var/cache,var/lib}
install -d -m 1777 /small/tmp
printf '%s\n' "${programs[@]}" $libraries | xargs -n 1 cp --parents --dereference -t /small
cp --parents --archive /etc /usr/share/{dns,postgresql,zoneinfo} /small
ln -s usr/bin /small/bin
ln -s ../run /small/var/run
END

tar -C "$root/small" --numeric-owner -c . | gzip -1 >"$dir/small.tar.gz"
rm -rf --one-file-system "$root"
cp "$0" "$dir/small.sh"
