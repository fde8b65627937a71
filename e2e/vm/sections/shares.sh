# NFS and SMB volumes with Debian's nfs-kernel-server and Samba. The servers run on the only node, m1.

section_shares() {
  local own_clock=1 # the only server must keep its leadership on a busy host
  step "a Debian $suite machine boots with an NFS and an SMB server" shares_boot
  step "the package starts a cluster" shares_install
  step "a task writes to an NFS volume, mounted with nosuid and nodev" shares_nfs
  step "an SMB volume waits for the right password, which is in no file, log or response" shares_smb
  step "Docker's driver_config mounts NFSv3 and SMB, and a Docker volume name resolves to a share" shares_docker
  step "a silent server blocks only its tasks, and health names it" shares_silent
  step "the tasks continue when the server returns" shares_return
  step "a reboot mounts the shares before their tasks start" shares_reboot
  step "deleting the volumes and uninstalling leave the servers' files and no mount" shares_delete
}

in_job() { on m1 drover alloc exec --job "$1" /bin/probe "${@:2}"; }
run_with_volume() { eventually on m1 drover job run -var "name=$1" "${@:2}" jobs/share.nomad.hcl; }
share_mounts() { on m1 'grep -c " /var/lib/drover/client/shares/" /proc/mounts || :'; }
has_share_mounts() { [ "$(share_mounts)" = "$1" ]; }
health_says() { on m1 "drover health | tr -s ' \n' ' ' | grep -F -- '$1'"; }

shares_boot() {
  start_machines m1
  put m1 "$work/probe.tar" "$here/jobs"
  on m1 "set -e
    mkdir -p /srv/media /srv/docs /etc/systemd/system/drover.service.d
    echo '$(address m1) nas.test m1' >>/etc/hosts
    echo '/srv/media 192.168.79.0/24(rw,no_root_squash,no_subtree_check)' >/etc/exports
    printf '[nfsd]\ngrace-time=10\nlease-time=10\n' >/etc/nfs.conf
    printf '[docs]\npath = /srv/docs\nread only = no\n' >/etc/samba/smb.conf
    printf 's3,cret\ns3,cret\n' | smbpasswd -s -a root
    printf '[Unit]\nAfter=nfs-server.service smbd.service\n' >/etc/systemd/system/drover.service.d/servers.conf
    rm /sbin/mount.nfs /sbin/mount.nfs4 # to show that no helper is needed
    systemctl enable --now nfs-server smbd"
}

shares_install() {
  put m1 "$work/current.deb"
  install_package current.deb m1
  on m1 "printf 'drivers {\n containerd {\n volumes { enabled = true }\n }\n}\n' >/etc/drover.d/volumes.hcl"
  on m1 drover up --service >/dev/null
  eventually nodes_ready 1
  eventually on m1 drover image import probe.tar
}

shares_nfs() {
  on m1 drover volume create media --type nfs --source "$(address m1):/srv/media" --options noatime
  run_with_volume media
  in_job media write /data/film over-nfs
  want 'the file on the server' "$(on m1 cat /srv/media/film)" over-nfs
  in_job media read /proc/mounts | grep ' /data nfs4 rw,nosuid,nodev,.*vers=4.2'
}

shares_smb() {
  on m1 drover var put nas username=root password=wrong
  on m1 drover volume create docs --type smb --source //nas.test/docs --credentials nas
  run_with_volume docs --detach
  eventually health_says 'SMB server nas.test: the server rejects the login'
  on m1 drover var put --force nas username=root password=s3,cret
  eventually in_job docs write /data/letter over-smb
  want 'the file on the server' "$(on m1 cat /srv/docs/letter)" over-smb
  in_job docs read /proc/mounts | grep ' /data cifs rw,nosuid,nodev'
  if on m1 '{ journalctl -u drover; drover volume status --json docs; drover job status --json docs; } | grep s3,cret ||
    grep -rsqE "s3,+cret" /var/lib/drover /run/drover --exclude-dir=shares --exclude-dir=containerd \
      --exclude-dir=netns --exclude-dir=state -D skip ||
    grep -l cret /var/lib/drover/client/shares/*.json'; then
    fail "the password is not secret"
  fi
}

shares_docker() {
  eventually on m1 drover job run jobs/docker-shares.nomad.hcl
  want 'the NFS share' "$(in_job inline read /nfs/film)" over-nfs
  want 'the SMB share' "$(in_job inline read /smb/letter)" over-smb
  want 'the named volume' "$(in_job inline read /named/film)" over-nfs
  in_job inline read /proc/mounts | grep ' /named nfs4 ro,nosuid,nodev'
  want 'number of mounts' "$(share_mounts)" 5
}

shares_silent() {
  on m1 drover volume create late --type nfs --source nas.test:/srv/media
  on m1 drover volume create local
  on m1 "nft 'add table inet silent; add chain inet silent in { type filter hook input priority 0; }
    add rule inet silent in tcp dport { 2049, 445 } drop'"
  on m1 'systemd-run --unit stuck drover alloc exec --job media /bin/probe write /data/stuck resumed'
  run_with_volume late --detach
  run_with_volume local
  eventually health_says "NFS server $(address m1): no response"
  eventually health_says 'SMB server nas.test'
  eventually health_says 'NFS server nas.test: no response on port 2049'
  on m1 'curl -fsS -m 1 --unix-socket /run/drover.sock http://agent/v1/nodes -o /dev/null -w "%{time_total}\n"'
  on m1 drover job stop --purge inline
  eventually has_share_mounts 2
  on m1 timeout 60 systemctl restart drover
  eventually nodes_ready 1
  on m1 drover job restart --yes local
  eventually in_job local write /data/file unaffected
  on m1 drover job stop --purge local
}

shares_return() {
  on m1 nft delete table inet silent
  eventually in_job late read /data/film
  eventually in_job docs read /data/letter
  eventually in_job media write /data/after resumed
  eventually healthy
}

shares_reboot() {
  reboot_machine m1
  eventually in_job media read /data/after
  eventually in_job docs read /data/letter
  eventually healthy
  want 'number of mounts' "$(share_mounts)" 3
}

shares_delete() {
  on m1 'drover job stop --purge docs && drover volume delete --yes docs'
  want 'number of mounts' "$(share_mounts)" 2
  on m1 drover uninstall --delete-data --yes --force # media and late are still mounted
  want 'number of mounts' "$(share_mounts)" 0
  on m1 test ! -e /var/lib/drover
  want 'the files on the servers' "$(on m1 cat /srv/media/film /srv/docs/letter)" over-nfsover-smb
}
