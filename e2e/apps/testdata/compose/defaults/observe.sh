plain() {
  show user id
  show home printenv HOME
  show directory pwd
  show umask umask
  show pid echo $$
  show capabilities status CapEff
  show seccomp status Seccomp
  show no-new-privileges status NoNewPrivs
  show shm size /dev/shm
  show memory cgroup memory/memory.limit_in_bytes memory.max
  show cpu cgroup cpu/cpu.cfs_quota_us cpu.max
  show pids cgroup pids/pids.max pids.max
  show root ls -A /
  try mtab cmp /etc/mtab /proc/mounts
  try terminal test -t 0
  try hostname-variable grep -qzx "HOSTNAME=$(hostname)" /proc/$$/environ
  try hostname-resolves addresses "$(hostname)"
  try write-hosts append /etc/hosts
  try write-root append /file
  try ping ping -c1 -W2 127.0.0.1
  try drop-privileges gosu nobody cat /observe.sh
  finish

  at_stop() {
    show signal echo "$1"
    try alive-after-7s sleep 7
    try alive-after-17s sleep 10
  }
}

variables() {
  show arguments printf '[%s]' "$@"
  for name in A B C GREETING UNSET INHERITED ABSENT EMPTY LITERAL MULTILINE DB_PASSWORD DB_URL HOME; do
    show $name declare -p $name
  done
  show user id
  show capabilities status CapEff
  show lowest-port sysctl -n net.ipv4.ip_unprivileged_port_start
  try ping ping -c1 -W2 127.0.0.1
  finish
}
