#!/bin/bash
# Calls the function of the project's /observe.sh that the first argument names, and then waits for a signal.
service=$1

# show NAME COMMAND... prints the output of a command as an observation, and try NAME COMMAND... whether it succeeds.
show() { echo "@ $service/$1 $("${@:2}" 2>&1 | paste -sd' ')"; }
try() { if "${@:2}" &>/dev/null; then show "$1" echo yes; else show "$1" echo no; fi; }
finish() { show done echo once; }

retry() {
  local deadline=$((SECONDS + 60))
  until "$@" &>/dev/null; do
    ((SECONDS < deadline)) || return
    sleep 1
  done
}

status() { awk -v key="$1:" '$1 == key { print $2 }' /proc/self/status; }
size() { df -k "$1" | awk 'NR == 2 { print $2 }'; }
owner() { stat -Lc '%u:%g %a' "$1"; }
append() { echo "${2:-}" >>"$1"; }
executes() { cp /bin/true "$1" && "$1/true"; }
addresses() { getent ahostsv4 "$1" | awk '/STREAM/ { print $1 }' | grep .; }
serve() { socat "TCP-LISTEN:$1,fork,reuseaddr" "SYSTEM:echo $service" & }
fetch() { socat -u "TCP:$1,connect-timeout=3" - 2>/dev/null; }

# cgroup V1 V2 prints a limit from the file of either cgroup version.
cgroup() { cat "/sys/fs/cgroup/$1" "/sys/fs/cgroup/$2" 2>/dev/null; }

at_stop() { :; }
for signal in TERM QUIT USR1; do trap "at_stop $signal; exit 0" $signal; done

. /observe.sh || exit
"$@"
sleep infinity &
wait $!
