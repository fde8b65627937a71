package taskconfig

import (
	"encoding/json"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"
)

func parseConfig(t *testing.T, text string) map[string]any {
	t.Helper()
	var config map[string]any
	if err := json.Unmarshal([]byte(text), &config); err != nil {
		t.Fatal(err)
	}
	return config
}

func TestDecode(t *testing.T) {
	for name, c := range map[string]struct {
		text string
		want Options
	}{
		"program": {`"command": "/bin/x", "args": ["-p", 80, true, 12345678.5], "entrypoint": ["a", "b"], "work_dir": "/srv", "hostname": "h",
			"labels": [{"a": "b", "n": 1}], "init": true`,
			Options{Command: "/bin/x", Args: []string{"-p", "80", "true", "12345678.5"}, Entrypoint: []string{"a",
				"b"},
				HasEntrypoint: true,
				WorkDir:       "/srv", Hostname: "h", Labels: map[string]string{"a": "b", "n": "1"}, Init: true}},
		"image": {`"force_pull": true, "image_pull_timeout": "90s", "auth": [{"username": "u", "password": "p", "server_address": "x"}]`,
			Options{ForcePull: true, PullTimeout: 90 * time.Second, Auth: Credentials{"u", "p", "x"}}},
		"volumes": {`"volumes": ["local/a:/a", "/srv/b:/b/:ro,rslave", "../alloc/data/c:/c:rw"]`,
			Options{Volumes: []MountOption{{Key: "volumes", Type: "bind", Source: "local/a", Target: "/a"},
				{Key: "volumes", Type: "bind", Source: "/srv/b", Target: "/b", ReadOnly: true, Propagation: "rslave"},
				{Key: "volumes", Type: "bind", Source: "../alloc/data/c", Target: "/c"}}}},
		"mounts": {`"mount": [{"type": "tmpfs", "target": "/t", "tmpfs_options": [{"size": "1m", "mode": "0700"}]},
			{"type": "bind", "source": "local/x", "target": "/x", "readonly": true, "bind_options": {"propagation": "rprivate"}}],
			"mounts": [{"source": "data", "target": "/v", "volume_options": [{"no_copy": true}]}]`,
			Options{Mounts: []MountOption{{Key: "mount", Type: "tmpfs", Target: "/t", Size: 1 << 20, Mode: 0o700,
				MustExist: true},
				{Key: "mount", Type: "bind", Source: "local/x", Target: "/x", ReadOnly: true, Propagation: "rprivate",
					MustExist: true},
				{Key: "mounts", Type: "volume", Source: "data", Target: "/v", NoCopy: true, MustExist: true}}}},
		"files": {`"devices": [{"host_path": "/dev/fuse"}], "shm_size": 1048576, "readonly_rootfs": "true"`,
			Options{Devices: []deviceOption{{"/dev/fuse", "/dev/fuse", "rwm"}}, ShmSize: 1 << 20, ReadOnly: true}},
		"network": {`"ports": ["http"], "network_mode": "none", "extra_hosts": ["a:10.0.0.1", "b:[::1]", "c=host-gateway"],
			"dns_servers": ["10.0.0.53"], "dns_search_domains": ["x.y"], "dns_options": ["ndots:1"]`,
			Options{Ports: []string{"http"}, NetworkMode: "none", ExtraHosts: []hostEntry{{"a", "10.0.0.1"},
				{"b", "::1"}, {"c", "127.0.0.1"}},
				DNS: DNSOption{[]string{"10.0.0.53"}, []string{"x.y"}, []string{"ndots:1"}}}},
		"rights": {`"privileged": true, "cap_add": ["net_raw", "CAP_SYS_TIME"], "cap_drop": ["all"], "group_add": [5000, "disk"],
			"security_opt": ["no-new-privileges=false", "seccomp=unconfined", "apparmor=mine"], "pid_mode": "host", "ipc_mode": "private",
			"cgroupns": "private", "userns_mode": "host", "sysctl": [{"kernel.msgmax": 16384}]`,
			Options{Privileged: true, CapAdd: []string{"CAP_NET_RAW", "CAP_SYS_TIME"}, CapDrop: []string{"ALL"},
				GroupAdd: []string{"5000", "disk"},
				Security: securityOption{NewPrivileges: true, NoSeccomp: true, AppArmor: "mine"}, PIDMode: "host",
				CgroupNS: "private",
				Sysctl:   map[string]string{"kernel.msgmax": "16384"}}},
		"limits": {`"pids_limit": "7", "cpu_hard_limit": true, "cpu_cfs_period": 50000, "memory_hard_limit": 512, "oom_score_adj": 0,
			"ulimit": [{"nofile": "1:2", "core": "-1", "nproc": "unlimited"}]`,
			Options{PidsLimit: 7, CPUHardLimit: true, CPUPeriod: 50000, MemoryHardMiB: 512, HasOOMScore: true,
				Ulimit: []ulimitOption{{"RLIMIT_CORE", unlimited, unlimited}, {"RLIMIT_NOFILE", 1, 2},
					{"RLIMIT_NPROC", unlimited, unlimited}}}},
		"terminal": {`"tty": true, "interactive": true, "logging": {"type": "none"}`,
			Options{TTY: true, Interactive: true, NoLogs: true}},
		"host paths": {`"volumes": ["/:/rootfs:ro", "/sys:/sys:ro", "/dev:/dev", "app.conf:/etc/app.conf:ro"]`,
			Options{Volumes: []MountOption{
				{Key: "volumes", Type: "bind", Source: "/", Target: "/rootfs", ReadOnly: true},
				{Key: "volumes", Type: "bind", Source: "/sys", Target: "/sys", ReadOnly: true},
				{Key: "volumes", Type: "bind", Source: "/dev", Target: "/dev"},
				{Key: "volumes", Type: "bind", Source: "app.conf", Target: "/etc/app.conf", ReadOnly: true}}}},
		"zero values of unsupported keys": {`"advertise_ipv6_address": false, "network_aliases": [], "storage_opt": {}, "mac_address": "", "logging": [{}]`,
			Options{}},
	} {
		got, err := Decode(parseConfig(t, `{"image": "nginx", `+c.text+`}`))
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		c.want.Image = "nginx"
		if diff := gocmp.Diff(c.want, got, gocmp.AllowUnexported(MountOption{})); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

func TestDecodeErrors(t *testing.T) {
	for text, want := range map[string]string{
		`"image": ""`:                                 "config.image: must not be empty",
		`"image": "Not A Name"`:                       "config.image: invalid image name",
		`"image": "file://x.tar"`:                     "must be absolute",
		`"comand": "y"`:                               `config.comand: unknown key; did you mean "command"?`,
		`"privilegd": true`:                           `did you mean "privileged"?`,
		`"network_alias": 1`:                          `did you mean "network_aliases"?`,
		`"zzzzzz": 1`:                                 "config.zzzzzz: unknown key; valid keys are command, args,",
		`"args": "x"`:                                 `config.args: must be a list of strings, not "x"`,
		`"args": [[]]`:                                "element 1 must be a string",
		`"pids_limit": 1.5`:                           "must be a whole number, not 1.5",
		`"pids_limit": -1`:                            "must be 0 to",
		`"image_pull_timeout": "soon"`:                `must be a duration such as "30s", not "soon"`,
		`"network_mode": "container:web"`:             `"container:web" is not supported: the tasks of a group already share`,
		`"auth": {"user": "u"}`:                       `unknown key "user"; valid keys are email, password`,
		`"work_dir": "srv"`:                           `must be an absolute path, not "srv"`,
		`"labels": {"drover.node": "x"}`:              "are reserved",
		`"volumes": ["x"]`:                            `config.volumes[0]: "x": must be source:target`,
		`"volumes": ["../../x:/x"]`:                   "is outside the allocation directory",
		`"volumes": ["../x:/x"]`:                      "cannot be mounted",
		`"volumes": ["..:/x"]`:                        "is outside the allocation directory",
		`"volumes": ["../alloc:/x"]`:                  "cannot be mounted",
		`"volumes": ["../alloc/logs:/x"]`:             "cannot be mounted",
		`"volumes": ["../alloc/logs/y:/x"]`:           "cannot be mounted",
		`"volumes": ["../alloc/data/../logs:/x"]`:     "cannot be mounted",
		`"volumes": [".:/x"]`:                         "cannot be mounted",
		`"volumes": ["local:/x:shared"]`:              "works only with host paths",
		`"volumes": ["local:/x:wr"]`:                  `unknown option "wr"`,
		`"volumes": ["local:/proc/sys"]`:              "nothing can be mounted below /proc",
		`"volumes": ["local:/alloc/logs/x"]`:          "nothing can be mounted below /alloc/logs",
		`"volumes": ["local:/alloc/logs"]`:            "target /alloc/logs is reserved",
		`"volumes": ["local:/"]`:                      "target / is reserved",
		`"volumes": ["dev:/dev"]`:                     "target /dev is reserved for host paths",
		`"volumes": ["/srv:/proc"]`:                   "target /proc is reserved",
		`"image": "http://registry:5000/x"`:           `plain_http = true`,
		`"image": "docker-archive:x.tar"`:             "must be absolute",
		`"volumes": ["local/a:/x", "local/b:/x/"]`:    "are both mounted at /x",
		`"mount": [{"type": "nfs", "target": "/"}]`:   `config.mount[0]: type: must be one of "bind", "tmpfs", "volume", not "nfs"`,
		`"mount": [{"type": "bind", "target": "/x"}]`: "source is missing",
		`"mount": [{"type": "volume", "target": "/x", "source": "../x"}]`:                                                    "is not a volume name",
		`"mount": [{"type": "volume", "target": "/x", "source": "v", "volume_options": {"driver_config": {"name": "nfs"}}}]`: `the volume plugin "nfs" is not supported`,
		`"mount": [{"type": "volume", "target": "/x", "source": "v", "volume_options": {"driver_config": {"name": "local",
			"options": [{"type": "nfs", "o": "addr=192.0.2.1,suid", "device": ":/media"}]}}}]`: `options: o: suid is not allowed`,
		`"mount": [{"type": "volume", "target": "/x", "source": "v", "volume_options": {"driver_config": {"options": {"type": "none",
			"o": "bind", "device": "/srv/x"}}}}]`: `use type = "bind", source = "/srv/x"`,
		`"mount": [{"type": "tmpfs", "target": "/x", "source": "y"}]`:                                  "a tmpfs has no source",
		`"mount": [{"type": "tmpfs", "target": "/x", "tmpfs_options": {"mode": "rwx"}}]`:               "must be a mode such as",
		`"mount": [{"type": "bind", "target": "/x", "source": "local", "tmpfs_options": {"size": 1}}]`: "tmpfs_options requires",
		`"mount": [{"tpe": "bind"}]`:                                      `unknown key "tpe"; did you mean "type"?`,
		`"devices": [{"container_path": "/dev/x"}]`:                       "host_path is missing",
		`"devices": [{"host_path": "/dev/x", "cgroup_permissions": "x"}]`: "a combination of the letters r, w and m",
		`"shm_size": "lots"`:                                              `must be a whole number of bytes, not "lots"`,
		`"extra_hosts": ["x"]`:                                            "must be name:address",
		`"extra_hosts": ["x:nowhere"]`:                                    "must be name:address",
		`"dns_servers": ["dns.example"]`:                                  "is not an IP address",
		`"dns_options": ["a b"]`:                                          "must be a single word",
		`"hostname": "a b"`:                                               "is not a valid host name",
		`"cap_add": ["net_everything"]`:                                   "is not a capability",
		`"security_opt": ["seccomp=/etc/x.json"]`:                         "custom seccomp profiles are not supported",
		`"pid_mode": "container:x"`:                                       `"container:x" is not supported`,
		`"userns_mode": "auto"`:                                           `must be one of "", "host"`,
		`"sysctl": {"vm.swappiness": 1}`:                                  "applies to the whole node",
		`"ulimit": {"files": "1"}`:                                        `unknown limit "files"`,
		`"ulimit": {"nofile": "2:1"}`:                                     "the soft limit is above the hard one",
		`"oom_score_adj": -5`:                                             "must be 0 to 1000",
		`"uts_mode": "host", "hostname": "x"`:                             "would rename the node",
		`"runtime": "runsc"`:                                              "config.runtime: not supported: ",
	} {
		if !strings.Contains(text, `"image"`) {
			text = `"image": "nginx", ` + text
		}
		_, err := Decode(parseConfig(t, "{"+text+"}"))
		if !errors.Is(err, ErrNotRetryable) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
	_, err := Decode(parseConfig(t, `{"image": [3], "args": "x"}`))
	// All problems are reported together.
	for _, want := range []string{"config.image: must be a string, not a list",
		"config.args: must be a list of strings"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func TestCheckConfig(t *testing.T) {
	for text, want := range map[string][]string{
		`{"image": "nginx:${meta.tag}", "pids_limit": "${meta.pids}", "volumes": ["${meta.src}:/x"], "command": "${NOMAD_TASK_DIR}/x"}`: nil,
		`{"image": "nginx", "ports": ["http", "htp"]}`: {`config.ports: the group's network has no port "htp"; did you mean "http"?`},
		`{"image": "nginx", "ports": ["zzz"]}`:         {`config.ports: the group's network has no port "zzz"; add network`},
		`{}`:                                           {"config.image: missing"},
		`{"image": "nginx", "healthchecks": {"disable": true}}`:              {"warning config.healthchecks: ignored: "},
		`{"image": "nginx", "auth": {"server_address": "registry.example"}}`: {"warning config.auth: server_address is"},
		`{"image": "nginx", "auth": {"server_address": "hub.docker.com"}}`:   nil,
		`{"image": "nginx", "logging": {"type": "syslog", "config": {"tag": "${NOMAD_TASK_NAME}"}}}`: {
			`warning config.logging: type "syslog" is ignored`},
		`{"image": "nginx", "auth": [], "work_dir": "", "volumes": ["local:/x:ro,Z"], "security_opt": ["label=type:x"],
			"labels": [{"a": "b"}, {"c": "d"}], "devices": [{"host_path": "/dev/a", "container_path": null}]}`: nil,
		`{"image": "nginx", "volumes": ["local:/x:noexec"]}`: {
			"warning config.volumes: /x: these options are ignored: noexec"},
		`{"image": "nginx", "cpu_cfs_period": 50000}`:              {"warning config.cpu_cfs_period: has no effect"},
		`{"image": "nginx", "ipc_mode": "host", "shm_size": 1024}`: {"warning config.shm_size: ignored"},
		`{"image": "nginx", "ipv4_address": "10.0.0.1"}`:           {"warning config.ipv4_address: ignored"},
		`{"image": "nginx", "port_map": [{"http": 80}]}`:           nil,
		`{"image": "nginx", "sysctl": {"net.core.somaxconn": "1"}}`: {
			"config.sysctl: net.core.somaxconn would change the node's network"},
		`{"image": "nginx", "sysctl": {"net.core.somaxconn": "1"}, "network_mode": "none"}`: nil,
		`{"image": "nginx", "port_map": {"htp": "x"}}`:                                      {`config.port_map: htp = "x" must be a port`},
		`{"image": "nginx", "interactive": true}`:                                           {"warning config.interactive: "},
		`{"image": "nginx", "logging": {"type": "json-file", "config": [{"max-size": "10m"}]}}`: {
			`warning config.logging: type "json-file" is ignored: the output is stored on the node`},
		`{"image": "nginx", "logging": {"driver": "journald", "options": {"tag": "x"}}}`: {
			`warning config.logging: type "journald" is ignored`},
		`{"image": "nginx", "logging": {"type": "none"}}`:     nil,
		`{"image": "nginx", "auth": {"tls_verify": true}}`:    nil,
		`{"image": "nginx", "auth": [{"tls_verify": false}]}`: {"warning config.auth: tls_verify = false is ignored: "},
		`{"image": "nginx", "mount": [{"target": "/x", "source": "v", "volume_options": {"labels": {"a": "b"},
			"driver_config": {"name": "local"}}}]}`: {"warning config.mount: volume_options: labels are ignored"},
		`{"image": "nginx", "mount": [{"target": "/x", "source": "${meta.v}"}]}`: nil,
		`{"image": "nginx", "mount": [{"target": "/y", "source": "a"}, {"target": "/x", "source": "v_${NOMAD_ALLOC_ID}",
			"volume_options": {"driver_config": {"options": {"type": "nfs", "device": ":/m", "o": "${env.O}"}}}}]}`: nil,
		`{"image": "nginx", "mount": [{"target": "/x",
			"volume_options": {"driver_config": {"options": {"type": "ext4", "device": "${meta.disk}"}}}}]}`: {
			`config.mount[0]: volume_options: driver_config: options: type "ext4" is not supported`},
		`{"image": "nginx", "volumes": ["/a/${meta.b}:/x:ro", "${meta.c}:/y", "/a/${meta.b}:/z:Q"]}`: {
			`config.volumes[2]: "/a/${meta.b}:/z:Q": unknown option "Q"`},
	} {
		problems, warnings := CheckConfig(parseConfig(t, text), []string{"http"}, false)
		var got []string
		for _, p := range problems {
			got = append(got, p.Error())
		}
		for _, w := range warnings {
			got = append(got, "warning "+w.Error())
		}
		if len(got) != len(want) {
			t.Errorf("%s: %q, want %q", text, got, want)
			continue
		}
		for i := range got {
			if !strings.HasPrefix(got[i], want[i]) {
				t.Errorf("%s: %q, want %q", text, got[i], want[i])
			}
		}
	}
}

func TestPolicy(t *testing.T) {
	all := Policy{Privileged: true, Caps: []string{"all"}, Devices: []string{"/dev/*"}, Unconfined: true,
		HostPaths: true}
	for text, want := range map[string]string{
		`"privileged": true`:                      "config.privileged: this node does not allow privileged containers; to allow it, set drivers { containerd { allow_privileged = true } } in the agent's configuration",
		`"pid_mode": "host"`:                      "config.pid_mode: ",
		`"ipc_mode": "host"`:                      "config.ipc_mode: ",
		`"uts_mode": "host"`:                      "config.uts_mode: ",
		`"cgroupns": "host"`:                      "config.cgroupns: ",
		`"cap_add": ["net_raw", "chown"]`:         `does not allow net_raw; to allow it, set drivers { containerd { allow_caps = [… "net_raw"] } }`,
		`"cap_add": ["all"]`:                      "does not allow all;",
		`"devices": [{"host_path": "/dev/null"}]`: `config.devices: this node does not allow the device /dev/null`,
		`"security_opt": ["seccomp=unconfined"]`:  "allow_unconfined = true",
		`"security_opt": ["apparmor=unconfined"]`: "allow_unconfined = true",
		`"volumes": ["/etc:/x"]`: "config.volumes: this node does not allow " +
			"the host path /etc",
		`"volumes": ["/:/root:ro", "/sys:/sys"]`: "config.volumes: this node does not allow the host path /, /sys; to allow it",
		`"mount": {"type": "bind", "source": "/etc", "target": "/x"}`: "config.mount: this node does not allow the " +
			"host path /etc",
	} {
		o, err := Decode(parseConfig(t, `{"image": "x", `+text+"}"))
		if err != nil {
			t.Fatal(err)
		}
		if err := (Policy{}).Check(o); !errors.Is(err, ErrNotRetryable) || !strings.Contains(err.Error(),
			want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
		if err := all.Check(o); err != nil {
			t.Errorf("%s, all allowed: %v", text, err)
		}
	}
	o, err := Decode(parseConfig(t, `{"image": "x", "devices": [{"host_path": "/dev/../etc/x"}]}`))
	if err != nil {
		t.Fatal(err)
	}
	if all.Check(o) == nil {
		t.Error("a device path with .. is allowed")
	}
}

func TestCaps(t *testing.T) {
	for _, c := range []struct {
		policy    Policy
		add, drop []string
		want      string
	}{
		{Policy{}, nil, nil, "AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID KILL MKNOD NET_BIND_SERVICE SETFCAP " +
			"SETGID SETPCAP SETUID SYS_CHROOT"},
		{Policy{}, nil, []string{"ALL"}, ""},
		{Policy{}, []string{"CAP_KILL"}, []string{"ALL"}, "KILL"},
		{Policy{Caps: []string{"kill", "chown"}}, nil, []string{"CAP_KILL"}, "CHOWN"},
		{Policy{Caps: []string{"all"}}, []string{"CAP_NET_RAW"}, []string{"ALL"}, "NET_RAW"},
	} {
		got := strings.ReplaceAll(strings.Join(c.policy.TaskCaps(Options{CapAdd: c.add, CapDrop: c.drop}), " "),
			"CAP_", "")
		if got != c.want {
			t.Errorf("%+v add %v drop %v: %s, want %s", c.policy, c.add, c.drop, got, c.want)
		}
	}
}

// TestOptionTable checks that every key is documented, has a matching example, and is listed only once.
func TestOptionTable(t *testing.T) {
	seen := map[string]bool{}
	for _, e := range optionTable() {
		if seen[e.key] || e.description == "" || e.valueType == "" || e.defaultValue == "" || e.example == "" {
			t.Errorf("%s is a duplicate or lacks documentation", e.key)
		}
		seen[e.key] = true
		if !strings.HasPrefix(e.example, e.key) {
			t.Errorf("%s: the example is for another key: %s", e.key, e.example)
		}
	}
	for _, r := range unsupportedOptions() {
		if seen[r.key] || r.reason == "" {
			t.Errorf("unsupported key %s is a duplicate or has no reason", r.key)
		}
		seen[r.key] = true
	}
}

// TestImageNames checks the image name prefixes that other orchestrators' drivers accept.
func TestImageNames(t *testing.T) {
	for text, want := range map[string]string{
		"https://registry.example:5000/team/app:1": "registry.example:5000/team/app:1",
		"docker://docker.io/library/redis:7":       "docker.io/library/redis:7",
		"docker-archive:/srv/app.tar":              "file:///srv/app.tar",
		"oci-archive:/srv/app.tar":                 "file:///srv/app.tar",
		"localhost:5000/app":                       "localhost:5000/app",
	} {
		o, err := Decode(map[string]any{"image": text})
		if err != nil || o.Image != want {
			t.Errorf("%s is %q, %v; want %q", text, o.Image, err, want)
		}
	}
}

func FuzzOptions(f *testing.F) {
	for _, s := range []string{`{"image": "x", "mount": [{"type": "tmpfs", "target": "/t", "tmpfs_options": [{"size": "1m"}]}]}`,
		`{"image": "x", "volumes": ["local/a:/a:ro", "../alloc/data:/b"]}`,
		`{"image": "x", "ulimit": [{"nofile": "1:2"}], "shm_size": "1.5GiB"}`,
		`{"image": "x", "devices": [{"host_path": "/dev/x"}], "sysctl": {"kernel.msgmax": 1}, "extra_hosts": ["a:::1"]}`,
		`{"image": "x", "labels": [{"a": 1}], "auth": [{"username": "${x}"}], "logging": {"type": "none"}, "cap_add": ["all"]}`} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		var config map[string]any
		if json.Unmarshal([]byte(text), &config) != nil {
			return
		}
		CheckConfig(config, nil, false)
		o, err := Decode(config)
		if err != nil {
			if !errors.Is(err, ErrNotRetryable) {
				t.Errorf("%v is retryable", err)
			}
			return
		}
		_ = Policy{}.Check(o)
		for _, m := range o.AllMounts() {
			if !strings.HasPrefix(m.Target, "/") || m.Target == "/" || strings.Contains(m.Target, "/../") {
				t.Errorf("a mount at %q", m.Target)
			}
			if m.Type != MountBind || m.IsHostPath() {
				continue
			}
			rel, err := AllocPath("task", m.Source)
			if err != nil || !filepath.IsLocal(rel) || strings.HasPrefix(rel, "alloc/logs") || rel == "alloc" {
				t.Errorf("source %q is %q, %v", m.Source, rel, err)
			}
		}
	})
}

// TestDockerDriverKeys checks that no key of Nomad's Docker driver is reported as unknown.
func TestDockerDriverKeys(t *testing.T) {
	for _, key := range strings.Fields(`image command args entrypoint ports volumes mount labels network_mode hostname
		work_dir auth force_pull image_pull_timeout privileged cap_add cap_drop readonly_rootfs devices shm_size sysctl
		ulimit tty init extra_hosts dns_servers dns_search_domains dns_options logging memory_hard_limit cpu_hard_limit
		cpu_cfs_period pids_limit pid_mode ipc_mode uts_mode userns_mode cgroupns security_opt runtime group_add
		interactive healthchecks network_aliases ipv4_address ipv6_address mac_address storage_opt oom_score_adj load
		auth_soft_fail advertise_ipv6_address volume_driver port_map isolation cpuset_cpus container_exists_attempts`) {
		problems, warnings := CheckConfig(map[string]any{"image": "x", key: "x"}, nil, false)
		for _, p := range append(problems, warnings...) {
			if strings.Contains(p.Text, "unknown key") {
				t.Error(p)
			}
		}
	}
}

// A network_mode with an expression is known only on the node, where the allocation then has its own network.
func TestTaskInTheNodesNetworkSetsNoSysctl(t *testing.T) {
	o := Options{NetworkMode: "host", Sysctl: map[string]string{"net.core.somaxconn": "1"}}
	if problems := o.CheckNetwork(true); len(problems) != 1 {
		t.Errorf("got %v, want one problem", problems)
	}
}

// TestCheckConfigOwnNetwork checks that a task in its own network namespace may set net.* sysctls, and that an unknown
// port label is then only a warning.
func TestCheckConfigOwnNetwork(t *testing.T) {
	config := parseConfig(t, `{"image": "nginx", "ports": ["http"], "sysctl": {"net.core.somaxconn": "1"}}`)
	problems, warnings := CheckConfig(config, nil, true)
	if len(problems) != 0 || len(warnings) != 1 || warnings[0].Key != "ports" {
		t.Errorf("problems %v, warnings %v", problems, warnings)
	}
}
