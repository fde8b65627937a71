# Volumes without a capacity on the worker m2, which grow while they are mounted. m1 is the only server.
# GROWTH_MB and GROWTH_FILES reduce the amounts for a slow emulation.

section_growth() {
  step "two Debian $suite machines form a cluster" growth_install
  step "a power cut during growth loses nothing, also on the replica" growth_power_cut
  step "dd writes ${GROWTH_MB:=8192} MiB without an error" growth_write large growth_dd
  step "${GROWTH_FILES:=1000000} empty files are created without an error" growth_write many growth_touch
  step "dd does so without a leader, also after the agent has restarted" growth_write alone growth_leaderless growth_dd
  step "so does the creation of files" growth_write alone-many growth_leaderless growth_touch
}

growth_pid() { on m2 'pgrep -f "^/bin/probe ledger"'; }
growth_row_mb() { on m1 "drover volume status $1 -t '{{.Pool.CapacityMB}}'"; }
growth_image_mb() { on m2 "du -m --apparent-size /var/lib/drover/pool/xfs/volumes/$id/live.img" | cut -f1; }
growth_recorded() { [ "$(growth_row_mb "$1")" = "$(growth_image_mb)" ]; }
growth_dd() { on m2 "dd if=/dev/zero of=$root/large bs=1M count=$GROWTH_MB conv=fsync"; }
growth_touch() { on m2 "time bin/probe touch $root/many $GROWTH_FILES && sync -f $root"; }
growth_replica_sum() { on m1 "drover volume export cut --node m1 | tar -xO --wildcards '*kept' | sha256sum"; }
growth_replicated() { [ "$(growth_replica_sum)" = "$1" ]; }

growth_install() {
  local join
  start_machines m1 m2
  put m1 "$work/current.deb" "$work/probe.tar" "$here/jobs"
  put m2 "$work/current.deb" "$work/probe.tar"
  on m2 'tar -xOf probe.tar layer.tar | tar -x'
  both install_package current.deb
  on m2 sync # the image makes dpkg skip that
  on m1 drover up --service >/dev/null
  eventually nodes_ready 1
  join=$(on m1 drover invite --worker | grep -o 'drover join .*')
  on m2 "$join --service"
  eventually nodes_ready 2
  eventually on m1 drover image import probe.tar
}

# growth_start VOLUME [FLAG...] creates a volume and starts its task. It sets id, root and pid.
growth_start() {
  on m1 drover volume create "$@" --node m2
  on m1 drover job run -var "volume=$1" jobs/growing.nomad.hcl
  id=$(on m1 "drover volume status $1 -t '{{.Pool.ID}}'")
  root=/var/lib/drover/pool/mounts/$id
  pid=$(eventually growth_pid)
}

# growth_write VOLUME COMMAND... checks that a new volume grows during a command, and that its task notices nothing.
growth_write() {
  local first
  growth_start "$1"
  first=$(growth_row_mb "$1")
  "${@:2}"
  [ "$(growth_image_mb)" -gt "$first" ] || fail "the volume still has $first MiB"
  eventually growth_recorded "$1"
  want 'PID of the task' "$(growth_pid)" "$pid"

  on m1 drover job stop --purge --yes growing
  eventually on m1 drover volume delete --yes "$1"
}

growth_leaderless() {
  on m1 systemctl stop drover
  on m2 'systemctl restart --no-block drover && sleep 30'
  "$@"
  on m1 systemctl start drover
  eventually nodes_ready 2
}

# growth_power_cut runs first, so that the new pool has to grow with the volume.
growth_power_cut() {
  local boot size sum writer
  growth_start cut --replicas 1
  sum=$(on m2 "head -c 64M /dev/urandom | tee $root/kept | sha256sum && sync $root/kept")
  eventually growth_replicated "$sum"
  boot=$(boot_id m2)
  size=$(growth_image_mb)

  # The image is extended first, and its file system afterwards.
  growth_dd &
  writer=$!
  on m2 "until [ \$(stat -c %s /var/lib/drover/pool/xfs/volumes/$id/live.img) -gt $((size << 20)) ]; do sleep .01; done"
  cut_power m2
  wait $writer || : # its connection has closed
  want 'checksum on the replica during the power cut' "$(growth_replica_sum)" "$sum"
  power_on m2
  await_boot m2 "$boot"

  eventually growth_pid
  want 'errors of the pool' "$(on m2 'journalctl -b -u drover -o cat | grep "ERROR.*client.pool" || :')" ''
  want 'checksum after the power cut' "$(on m2 "sha256sum <$root/kept")" "$sum"
  eventually growth_recorded cut
  on m1 drover job stop --purge --yes growing
  eventually on m2 "! mountpoint -q $root"
  on m2 "e2fsck -fn /var/lib/drover/pool/xfs/volumes/$id/live.img"

  eventually on m1 drover volume move cut --to m1
  eventually on m1 "test -e /var/lib/drover/pool/xfs/volumes/$id/live.img"
  on m1 "e2fsck -fn /var/lib/drover/pool/xfs/volumes/$id/live.img"
  on m1 drover volume export cut cut.tar
  want 'checksum after the move' "$(on m1 "tar -xOf cut.tar --wildcards '*kept' | sha256sum")" "$sum"

  on m2 'systemctl stop drover && umount /var/lib/drover/pool/xfs && xfs_repair -nf /var/lib/drover/pool/pool.img'
  on m2 systemctl start drover
  eventually on m1 drover volume delete --yes cut
}
