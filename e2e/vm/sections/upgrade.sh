# The installer, and `drover upgrade` with packages. m1 is a server that starts with the last release, and m2 a worker.
# m1 also serves the releases and an apt repository over HTTP.

higher=99.0.0 crashing=99.0.1

section_upgrade() {
  build_released
  step "releases of this commit, of a higher version and of a crashing binary are built" build_releases
  step "two Debian $suite machines boot, and one serves the releases" boot_with_releases
  step "a server of $released runs a job" start_released_server
  step "its package is upgraded by hand, and its container keeps running" upgrade_by_hand
  step "install.sh changes nothing if the package is truncated" install_truncated
  step "install.sh installs a worker and its prerequisites, and joins the cluster" install_worker
  step "drover upgrade installs $higher with dpkg, and the containers keep running" upgrade_cluster
  step "drover upgrade rollback reinstalls the previous package" roll_back_cluster
  step "a node whose new agent exits returns to the previous package without help" upgrade_to_crashing
  step "drover upgrade installs $higher again, and is finalized" upgrade_and_finalize
}

# build_release NAME VERSION BINARY writes a release to the directory that m1 serves.
build_release() {
  VERSION=$2 BINARY=$3 DROVER=$3 NOTICES=$work/current/usr/share/doc/drover/THIRD_PARTY_NOTICES.txt \
    PLATFORMS=linux/amd64 FORMATS='archive deb' bash "$here/../../dist/release.sh" "$work/www/$1"
}

# build_drover VERSION FLAG... writes the binary $work/drover-VERSION.
build_drover() {
  CGO_ENABLED=0 go build -C "$here/../.." -buildvcs=false -trimpath -ldflags "-s -w -X main.version=$1" "${@:2}" \
    -o "$work/drover-$1" ./cmd/drover
}

build_releases() {
  dpkg-deb --extract "$work/current.deb" "$work/current"
  current=$(dpkg-deb --field "$work/current.deb" Version | tr '~' -)
  build_release current "$current" "$work/current/usr/bin/drover"

  build_drover $higher
  build_release higher $higher "$work/drover-$higher"

  echo "{\"Replace\": {\"cmd/drover/crash.go\": \"$here/testdata/crash.go\"}}" >"$work/overlay.json"
  build_drover $crashing -overlay "$work/overlay.json"
  build_release crashing $crashing "$work/drover-$crashing"

  mkdir "$work/www/truncated"
  cp "$work"/www/current/{SHA256SUMS,*.deb} "$work/www/truncated"
  truncate -s 1M "$work"/www/truncated/*.deb

  build_apt_repository
}

# build_apt_repository writes a repository with a fake restic, the one prerequisite that the machines lack.
build_apt_repository() {
  local root=$work/restic repository=$work/www/apt
  install -D /bin/true "$root/usr/bin/restic"
  install -d "$root/DEBIAN" "$repository"
  printf 'Package: restic\nVersion: 0.14\nArchitecture: all\nMaintainer: test\nDescription: fake\n' \
    >"$root/DEBIAN/control"
  dpkg-deb --build "$root" "$repository/restic.deb"
  cat "$root/DEBIAN/control" - >"$repository/Packages" <<END
Filename: ./restic.deb
Size: $(stat -c %s "$repository/restic.deb")
SHA256: $(sha256sum <"$repository/restic.deb" | cut -d' ' -f1)
END
}

boot_with_releases() {
  url=http://$(address m1):8000
  start_machines m1 m2
  put m1 "$work/www" "$cache/$released.deb" "$work/probe.tar" "$here/jobs"
  on m1 systemd-run --unit www python3 -m http.server --directory /root/www 8000
  on m2 "rm -f /etc/apt/sources.list.d/*; echo 'deb [trusted=yes] $url/apt ./' >/etc/apt/sources.list"
  eventually on m2 curl -fsS "$url/current/SHA256SUMS"
}

edit_configuration() { on "$1" "echo '# edited' >>/etc/drover.d/drover.hcl"; }

# run_job_on NAME runs a container on a machine, and saves its PID.
run_job_on() {
  on m1 "sed 's/\"m2\"/\"$1\"/; s/\"web\"/\"web-$1\"/' jobs/web.nomad.hcl >$1.nomad.hcl"
  eventually on m1 drover job run "$1.nomad.hcl"
  eventually probe_pids "$1"
  probe_pids "$1" >"$work/$1.container"
}

has_version() { [ "$(on "$2" "dpkg-query --show --showformat '\${Version} \${Status}' drover")" = "$1" ]; }

# runs_version VERSION NAME checks a machine's package, binary, service, container and configuration.
runs_version() {
  eventually has_version "${1/-/\~} install ok installed" "$2"
  eventually on "$2" systemctl is-active drover
  want "binary of $2" "$(on "$2" drover --version)" "Drover $1"
  want "agent of $2" "$(on "$2" '/proc/$(systemctl show --value -p MainPID drover)/exe --version')" "Drover $1"
  want "files of $2 that differ from the package" "$(on "$2" dpkg --verify drover | grep -v /etc/)" ''
  want "PID of the container on $2" "$(probe_pids "$2")" "$(cat "$work/$2.container")"
  want "end of the configuration of $2" "$(on "$2" tail -n 1 /etc/drover.d/drover.hcl)" '# edited'
}

cluster_runs_version() {
  runs_version "$1" m1
  runs_version "$1" m2
  eventually nodes_ready 2
}

start_released_server() {
  install_package $released.deb m1
  edit_configuration m1
  on m1 drover up --service >/dev/null
  eventually nodes_ready 1
  eventually on m1 drover image import probe.tar
  run_job_on m1
}

upgrade_by_hand() {
  on m1 'dpkg --force-confold --install www/current/*.deb'
  runs_version "$current" m1
  eventually healthy
}

# installer RELEASE ARG... runs install.sh on m2.
installer() { on m2 "curl -fsS $url/current/install.sh | sh -s -- --from $url/$1 ${*:2}"; }

install_truncated() {
  if installer truncated >"$work/install.log" 2>&1; then fail 'install.sh accepted the package'; fi
  grep 'is damaged' "$work/install.log"
  want 'installed programs' "$(on m2 'command -v drover; command -v restic')" ''
}

install_worker() {
  local agent
  installer current "$(on m1 drover invite --worker | grep -o 'drover join .*' | cut -d' ' -f2-)" --service
  on m2 dpkg --status restic
  eventually nodes_ready 2
  edit_configuration m2
  run_job_on m2

  agent=$(on m2 systemctl show -p MainPID drover)
  installer current
  want 'agent after a second run of install.sh' "$(on m2 systemctl show -p MainPID drover)" "$agent"
  cluster_runs_version "$current"
  eventually healthy
}

upgrade_cluster() {
  on m1 drover upgrade --from "$url/higher" --yes
  cluster_runs_version $higher
}

roll_back_cluster() {
  on m1 drover upgrade rollback --yes
  cluster_runs_version "$current"
  eventually healthy
}

upgrade_to_crashing() {
  if on m1 drover upgrade --from "$url/crashing" --yes; then fail 'the upgrade succeeded'; fi
  on m1 "grep 'status installed drover:amd64 $crashing' /var/log/dpkg.log"
  cluster_runs_version "$current"
  on m1 drover upgrade status | tee "$work/status.log" || :
  grep 'the new agent' "$work/status.log"
}

upgrade_and_finalize() {
  upgrade_cluster
  on m1 drover upgrade finalize --yes
  cluster_runs_version $higher
  eventually healthy
}
