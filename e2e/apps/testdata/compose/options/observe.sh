tuned() {
  show user id
  show directory pwd
  show hostname hostname
  show full-hostname hostname -f
  show extra-host addresses printer
  show capabilities status CapBnd
  show no-new-privileges status NoNewPrivs
  show soft-file-limit ulimit -Sn
  show hard-file-limit ulimit -Hn
  show sysctl sysctl -n net.ipv4.tcp_keepalive_time
  try init test $$ != 1
  show cpu cgroup cpu/cpu.cfs_quota_us cpu.max
  show memory cgroup memory/memory.limit_in_bytes memory.max
  show pids cgroup pids/pids.max pids.max
  show shm size /dev/shm
  try write-root append /tmp/file
  try write-image-volume append /srv/anonymous/file
  show tmpfs-size size /work
  show tmpfs-owner owner /work
  try tmpfs-executes executes /work
  show plain-tmpfs-owner owner /plain
  try plain-tmpfs-executes executes /plain
  show covering-tmpfs-owner owner /var/cache
  show secrets cat /run/secrets/token /run/secrets/renamed
  finish

  at_stop() {
    show signal echo "$1"
    try alive-after-13s sleep 13
    try alive-after-23s sleep 10
  }
}

process() {
  show arguments printf '[%s]' "$@"
  show user id
  show home printenv HOME
  show directory owner .
  show shm size /dev/shm
  show limits grep -E 'core|stack' /proc/self/limits
  finish
}

default() { finish; }
