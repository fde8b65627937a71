# Drover on a server that is in use: m1 has nginx, Docker and ufw, and a separate disk for the data directory.
#
#   port  program  from outside
#   80    nginx    open
#   8088  nginx    closed by ufw's default policy
#   8081  Docker   open
#   8082  Docker   closed by a rule in DOCKER-USER
#   9001  Drover   open
#   9002  Drover   closed by a route rule of ufw
#   9003  Drover   closed by `ufw deny`
#   4646  Drover   closed by ufw's default policy

section_host() {
  local own_clock=1 # the only server must keep its leadership on a busy host
  local packages="$packages docker.io nginx-light"
  local host_has='nginx docker'
  host_step "a Debian $suite server runs nginx and a Docker project behind ufw" host_boot
  host_step "the package starts a cluster with its own containerd, and doctor passes" host_install
  host_step "a job with a host name leaves port 80 to nginx, also while nginx is stopped" host_deploy
  host_step "nginx forwards that host name to the ingress" host_proxy
  host_step "a route rule and an input rule close published ports, also after ufw and Docker restart" host_publish
  host_step "a leaking task without a limit is killed, while the API and sshd respond" host_leak
  host_step "a task that exceeds its own limit is told of that limit" host_greedy
  host_step "everything returns after a reboot" host_reboot
  host_step "removing Docker restarts no task" host_remove_docker
  host_step "the next boot has no data disk: the agent waits for it, and creates no cluster" host_boot_without_disk
  host_step "the cluster resumes when the disk is mounted" host_mount_disk
  host_step "uninstall leaves nginx, the firewall and an empty disk" host_uninstall
}

# host_step DESCRIPTION FUNCTION runs a step, and then checks the programs in $host_has and the closed ports.
host_step() { step "$1" host_run_and_check "$2"; }

host_run_and_check() {
  local program
  "$1"
  for program in $host_has; do "host_check_$program"; done

  host_try_closed_ports
  want 'closed ports that have accepted a connection' "$(sort -u "$work/opened" | xargs)" ''
}

# from_outside PORT [CURL ARG...] sends a request to m1 from its network.
from_outside() { ip netns exec "$netns" curl -fsS --noproxy '*' -m 20 "${@:2}" "http://$(address m1):$1/"; }

# host_try_closed_ports adds the ports that should be closed, but accept a connection, to the file "opened".
host_try_closed_ports() {
  ip netns exec "$netns" bash -c "for port in 8088 8082 9002 9003 4646; do
    timeout 2 bash -c \": </dev/tcp/$(address m1)/\$port\" 2>/dev/null && echo \$port &
  done; wait" >>"$work/opened"
}

# host_watch_closed_ports tries the closed ports until the machine is deleted, so also during steps and boots.
host_watch_closed_ports() {
  while [ -e "$work/m1.qcow2" ]; do
    { flock 9 && host_try_closed_ports; } 9>"$work/watch.lock"
    sleep 0.2
  done
}

# host_reload_ufw pauses the watch, because ufw disables itself to reload, which opens its ports even without Drover.
host_reload_ufw() { { flock 9 && on m1 ufw reload; } 9>"$work/watch.lock"; }

# The checks also request each closed port on the machine itself, to show that a program is behind it. They return
# explicitly, because `eventually` disables `set -e`.

host_check_nginx() {
  want 'the site of nginx' "$(from_outside 80)" public || return
  want 'the private site of nginx' "$(on m1 curl -fsS -m 20 "$(address m1):8088")" private
}

host_check_docker() {
  from_outside 8081 | grep 'name front' || return
  on m1 curl -fsS -m 20 "$(address m1):8082" | grep 'name admin' || return
  on m1 'nsenter -n -t $(docker inspect -f {{.State.Pid}} front) curl -fsS -m 20 172.20.0.10:8080' | grep 'name back'
}

host_check_shop() { from_outside 80 -H 'Host: shop.example.com' | grep 'name shop'; }

host_check_published() {
  from_outside 9001 || return
  on m1 curl -fsS -m 20 "$(address m1):9002" "$(address m1):9003"
}

host_await_programs() {
  local program
  for program in $host_has; do eventually "host_check_$program"; done
}

host_task_pids() { on m1 'grep -l :/drover/ $(pgrep -x probe | sed "s|.*|/proc/&/cgroup|")' | cut -d/ -f3 | xargs; }

# host_identity prints the IDs of the node and the cluster. The second line of the file is a checksum.
host_identity() { on m1 'head -n 1 /var/lib/drover/node.json | jq -er ".NodeID, .ClusterID"' | xargs; }

host_boot() {
  start_machines m1
  put m1 "$work/probe.tar" "$work/current.deb" "$here/jobs"
  on m1 "set -e
    rm /etc/nginx/sites-enabled/default
    echo 'server { listen 80 default_server; return 200 public; }
      server { listen 8088; return 200 private; }' >/etc/nginx/conf.d/sites.conf
    systemctl reload nginx

    printf '%s\n' '*filter' ':DOCKER-USER - [0:0]' \
      '-A DOCKER-USER -p tcp -m conntrack --ctorigdstport 8082 -j DROP' COMMIT >>/etc/ufw/after.rules
    ufw allow 22,80/tcp
    ufw --force enable

    docker load -i probe.tar
    docker network create --subnet 172.20.0.0/16 project
    run='docker run --detach --restart always --network project'
    \$run --name back -e NAME=back --ip 172.20.0.10 probe:1
    \$run --name front -e NAME=front -p 8081:8080 probe:1
    \$run --name admin -e NAME=admin -p 8082:8080 probe:1

    mkfs.ext4 -q /srv/disk 8G
    echo '/srv/disk /var/lib/drover ext4 loop,nofail 0 0' >>/etc/fstab
    systemctl daemon-reload
    mount --mkdir /var/lib/drover"
  host_await_programs
  host_watch_closed_ports &
}

host_install() {
  install_package current.deb m1
  on m1 drover up --service | grep -v dj1-
  eventually nodes_ready 1
  eventually on m1 drover image import probe.tar
  eventually on m1 drover doctor
  want "namespaces of Docker's containerd" "$(on m1 ctr namespace list -q)" moby
}

host_deploy() {
  on m1 drover deploy probe:1 --name shop --port 8080 --env NAME=shop --host shop.example.com --tls off 2>&1 |
    tee "$work/deploy.log"
  grep 'port 80' "$work/deploy.log" || fail "deploy does not warn of the port"
  if grep http://shop.example.com "$work/deploy.log"; then fail "deploy offers a URL that reaches nginx"; fi

  on m1 'systemctl stop nginx; sleep 12; systemctl start nginx' # the ingress tries its ports every 5 seconds
}

host_proxy() {
  on m1 "set -e
    drover ingress entrypoint set web --port 8880 --allow 127.0.0.1
    drover ingress entrypoint set websecure --port 8843 --allow 127.0.0.1
    echo 'server { listen 80; server_name shop.example.com;
      location / { proxy_pass http://127.0.0.1:8880; proxy_set_header Host \$host; } }' >/etc/nginx/conf.d/shop.conf
    systemctl reload nginx"
  host_has+=' shop'
  host_await_programs
  eventually healthy
}

host_publish() {
  on m1 'ufw route deny in on $(ip route show default | cut -d" " -f5) to any port 5432'
  on m1 ufw deny 9003
  on m1 drover job run jobs/published.nomad.hcl
  host_has+=' published'
  host_await_programs

  host_reload_ufw
  on m1 systemctl restart docker
  host_await_programs
}

host_leak() {
  local pids
  pids=$(host_task_pids)
  on m1 drover job run --detach jobs/leak.nomad.hcl
  eventually host_leak_has_ended
  want 'services that did not respond during the leak' "$(sort -u "$work/silent" | xargs)" ''

  on m1 drover alloc status leak | tr -s ' \n' ' ' | tee "$work/leak.log"
  grep -q 'out of memory, killed because the node had no memory left for tasks' "$work/leak.log" ||
    fail "the kill is not reported with its cause"
  if grep -q 'memory limit' "$work/leak.log"; then fail "the task is told of a limit that it does not have"; fi
  on m1 journalctl -k | grep 'oom-kill:constraint=CONSTRAINT_MEMCG' || fail "the whole machine ran out of memory"
  want 'PIDs of the other tasks' "$(host_task_pids)" "$pids"
  on m1 drover job stop --purge leak
  eventually healthy
}

# host_leak_has_ended also adds the services that do not respond to the file "silent".
host_leak_has_ended() {
  {
    remote ssh -n -S none "root@$(address m1)" true || echo sshd
    on m1 curl -fsS -m 10 -o /dev/null --unix-socket /run/drover.sock http://agent/v1/nodes || echo API
  } >>"$work/silent"
  on m1 drover job status leak | grep failed
}

host_greedy() {
  on m1 drover job run --detach jobs/greedy.nomad.hcl
  eventually on m1 'drover job status greedy | grep failed'
  on m1 drover alloc status greedy | tr -s ' \n' ' ' | grep 'out of memory, killed at its memory limit of 64 MiB'
  on m1 drover job stop --purge greedy
}

host_reboot() {
  reboot_machine m1
  host_await_programs
  eventually healthy
  on m1 drover doctor
}

host_remove_docker() {
  local pids
  pids=$(host_task_pids)
  on m1 'DEBIAN_FRONTEND=noninteractive apt-get purge -y docker.io containerd &&
    rm -rf /var/lib/docker /var/lib/containerd'
  host_has='nginx shop published'
  want 'PIDs of the tasks' "$(host_task_pids)" "$pids"

  on m1 drover job restart --yes shop
  host_await_programs
  eventually healthy
}

host_boot_without_disk() {
  local reason='on a disk at /var/lib/drover, which is not mounted'
  identity=$(host_identity)
  on m1 mv /srv/disk /srv/detached
  reboot_machine m1
  host_has=nginx

  on m1 systemctl show -p StatusText drover | grep "$reason"
  on m1 journalctl -b -u drover | grep "$reason"
  on m1 '! drover health 2>&1' | tr -s ' \n' ' ' | grep "$reason"
  want 'files below the mount point' "$(on m1 ls -A /var/lib/drover)" ''
}

host_mount_disk() {
  on m1 'mv /srv/detached /srv/disk && mount /var/lib/drover'
  host_has='nginx shop published'
  host_await_programs
  eventually healthy
  want 'IDs of the node and the cluster' "$(host_identity)" "$identity"
  on m1 drover doctor
}

host_uninstall() {
  local rules
  rules=$(on m1 'iptables -S | grep -v drover:')
  on m1 drover uninstall --delete-data --yes --force
  on m1 dpkg --purge drover 2>&1 | tee "$work/purge.log"
  if grep 'keep running' "$work/purge.log"; then fail "the package warns of tasks that are gone"; fi
  host_has=nginx

  want 'rules of the firewall' "$(on m1 iptables -S)" "$rules"
  want 'files on the disk' "$(on m1 ls -A /var/lib/drover | grep -v lost+found)" ''
  on m1 'umount /var/lib/drover && rmdir /var/lib/drover && sed -i /drover/d /etc/fstab && systemctl daemon-reload'
  want 'traces of Drover' "$(inventory m1 | grep -iE 'drover|probe|shim|forward')" 'net.ipv4.ip_forward = 0'
}
