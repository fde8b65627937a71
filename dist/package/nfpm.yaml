# The deb and rpm packages. Sources are relative to the directory that dist/release.sh prepares.
name: drover
version: ${VERSION}
arch: ${GOARCH}
section: admin
priority: optional
maintainer: Drover maintainers
license: Apache-2.0
description: |
  orchestrator for containers and native processes
  Every node runs the same agent. A few agents are servers: they replicate the
  cluster state with Raft, schedule jobs, and reschedule the workloads of failed
  nodes. Jobs are defined in Nomad's job file format.

  Create a cluster with "drover up --service", or join one with "drover join".

overrides:
  deb:
    recommends: [runc, ca-certificates, apparmor, xfsprogs, e2fsprogs, restic (>= 0.14), git, openssh-client]
  rpm:
    recommends: [runc, ca-certificates, xfsprogs, e2fsprogs, restic >= 0.14, git-core, openssh-clients]

rpm:
  buildhost: localhost # the default is the host name, which would make the package differ between machines

scripts:
  postinstall: package/postinst
  preremove: package/prerm
  postremove: package/postrm

contents:
  - {src: drover, dst: /usr/bin/drover}
  - {src: "*.service", dst: /usr/lib/systemd/system/}
  - {src: drover.hcl, dst: /etc/drover.d/drover.hcl, type: config|noreplace}
  - {src: prometheus/drover.rules.yml, dst: /usr/share/drover/prometheus/}
  - {src: grafana/drover.json, dst: /usr/share/drover/grafana/}
  - {src: examples/*.hcl, dst: /usr/share/doc/drover/examples/}
  - {src: LICENSE, dst: /usr/share/doc/drover/copyright}
  - {src: THIRD_PARTY_NOTICES.txt, dst: /usr/share/doc/drover/}
  - {src: man/*.1.gz, dst: /usr/share/man/man1/}
  - {src: completion.bash, dst: /usr/share/bash-completion/completions/drover}
  - {src: completion.fish, dst: /usr/share/fish/vendor_completions.d/drover.fish}
  - {src: completion.zsh, dst: /usr/share/zsh/vendor-completions/_drover, packager: deb}
  - {src: completion.zsh, dst: /usr/share/zsh/site-functions/_drover, packager: rpm}

  # rpm removes only the directories that a package lists.
  - {dst: /etc/drover.d, type: dir, packager: rpm}
  - {dst: /usr/share/drover, type: dir, packager: rpm}
  - {dst: /usr/share/drover/grafana, type: dir, packager: rpm}
  - {dst: /usr/share/drover/prometheus, type: dir, packager: rpm}
  - {dst: /usr/share/doc/drover, type: dir, packager: rpm}
  - {dst: /usr/share/doc/drover/examples, type: dir, packager: rpm}
