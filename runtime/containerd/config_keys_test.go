package containerd

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/image"
	"github.com/drover-io/drover/internal/testing/speed"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
)

// keyCase tests one config key by what a program in the container observes.
type keyCase struct {
	config string   // in JSON
	args   []string // arguments of the probe
	want   []string // patterns that its output must match
	user   string
	setup  func(t *testing.T, spec *runtime.TaskSpec)
	check  func(t *testing.T, spec runtime.TaskSpec)
}

// flushTimeout is how long a program's last output may take to reach its log file. The shim reports the exit and copies
// the output independently.
const flushTimeout = 5 * time.Second

// allowAll configures a node that allows everything.
func allowAll(c *Config) {
	c.Policy = Policy{Privileged: true, Caps: []string{"all"}, Devices: []string{"/dev/*"}, Unconfined: true,
		HostPaths: true}
}

func TestConfigKeys(t *testing.T) {
	withBothDaemons(t, func(t *testing.T, h *host) {
		all := map[string]func(*testing.T, *host){"rejected by policy": testRejectedByPolicy,
			"apparmor profiles": testAppArmorProfiles, "named volumes": testNamedVolumes,
			"hostile sources": testHostileSources}
		for _, part := range []map[string]keyCase{fileKeys(), networkKeys(), privilegeKeys(), limitKeys(),
			terminalKeys()} {
			for name, c := range part {
				all[name] = func(t *testing.T, h *host) { testKey(t, h, c) }
			}
		}
		runParallel(t, h, all)
	})
}

func testKey(t *testing.T, h *host, c keyCase) {
	d := h.driver(t, "n-keys-"+slug(t.Name(), 40), allowAll)
	spec := h.task(t, d, c.args...)
	for k, v := range parseConfig(t, "{"+c.config+"}") {
		spec.Config[k] = v
	}
	spec.User = c.user
	if c.setup != nil {
		c.setup(t, &spec)
	}
	exit, out := run(t, d, spec)
	for _, want := range c.want {
		for pattern := regexp.MustCompile(`(?m)` + want); !pattern.MatchString(out); out = read(t, spec.Stdout) {
			overdue := speed.Check(time.Since(exit.At), flushTimeout) != nil
			if overdue || pause.For(t.Context(), 10*time.Millisecond) != nil {
				t.Errorf("output does not match %q (%+v): %s; stderr %s", want, exit, out, read(t, spec.Stderr))
				break
			}
		}
	}
	if c.check != nil {
		c.check(t, spec)
	}
}

func writeTestFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

func fileKeys() map[string]keyCase {
	return map[string]keyCase{
		"volumes": {config: `"volumes": ["local/site:/srv/site:ro", "../alloc/data/new:/new", "local/file:/etc/one"]`,
			args: []string{"cat", "/srv/site/index", "/etc/one", "/proc/mounts"},
			want: []string{`^hello$`, `^single$`, ` /srv/site \S+ ro`, ` /new \S+ rw`},
			setup: func(t *testing.T, spec *runtime.TaskSpec) {
				writeTestFile(t, filepath.Join(spec.Dirs.Local, "site", "index"), "hello")
				writeTestFile(t, filepath.Join(spec.Dirs.Local, "file"), "single")
			},
			check: func(t *testing.T, spec runtime.TaskSpec) {
				if fi, err := os.Stat(filepath.Join(spec.Dirs.Alloc, "data/new")); err != nil ||
					fi.Mode().Perm() != 0o777 {
					t.Errorf("missing source was not created world-writable: %v, %v", fi, err)
				}
			}},
		"host paths": {config: `"volumes": ["/etc/os-release:/os", "/sys:/sys:ro", "/dev:/dev"], "init": true`,
			args: []string{"cat", "/os", "/proc/mounts"},
			want: []string{`^ID=`, `^` + hostMount("/dev"), `^` + hostMount("/sys") + ` ro`}},
		"host /proc": {config: `"volumes": ["/proc:/proc"], "init": true`,
			args: []string{"cat", "/proc/1/comm", "/proc/mounts"},
			want: []string{`^` + comm(1) + `$`, ` /proc proc `}},
		"mount bind": {config: `"mount": [{"type": "bind", "source": "local/in", "target": "/in", "readonly": true}]`,
			args: []string{"try", "/in/x"},
			want: []string{"write /in/x .*read-only file system"},
			setup: func(t *testing.T, spec *runtime.TaskSpec) {
				writeTestFile(t, filepath.Join(spec.Dirs.Local, "in", "x"),
					"")
			}},
		"mount tmpfs": {config: `"mount": [{"type": "tmpfs", "target": "/scratch", "tmpfs_options": [{"size": "1m", "mode": "0750"}]}]`,
			args: []string{"cat", "/proc/mounts"},
			want: []string{`^tmpfs /scratch tmpfs rw,nosuid,nodev,noexec\S*size=1024k,mode=750`}},
		"mount tmpfs exec": {config: `"mount": [{"type": "tmpfs", "target": "/scratch", "tmpfs_options": [{"exec": true}]}]`,
			args: []string{"cat", "/proc/mounts"}, want: []string{`^tmpfs /scratch tmpfs rw,nosuid,nodev,relatime`}},
		"mount tmpfs owner": {config: `"mount": [{"type": "tmpfs", "target": "/x", "tmpfs_options": [{"uid": 5, "gid": 6}]}]`,
			args: []string{"stat", "/x"}, want: []string{`^/x \d+ 5:6`}},
		"mount_task_dirs": {config: `"mount_task_dirs": false`, args: []string{"try", "/secrets/x", "/alloc/x"},
			want: []string{"/secrets/x .*no such file", "/alloc/x .*no such file"}},
		"devices": {config: `"devices": [{"host_path": "/dev/null", "container_path": "/dev/mine", "cgroup_permissions": "rw"}]`,
			args: []string{"stat", "/dev/mine"}, want: []string{`^/dev/mine \d+ 0:0 103$`}},
		"shm_size": {config: `"shm_size": "8m"`, args: []string{"cat", "/proc/mounts"},
			want: []string{`^shm /dev/shm tmpfs \S*size=8192k`}},
		"readonly_rootfs": {config: `"readonly_rootfs": true, "volumes": ["data:/var/data"]`,
			args: []string{"try", "/etc/x", "/vol/x", "/vol/new/x", "/var/x", "/var/data/x"},
			want: []string{"/etc/x .*read-only file system", "/vol/x .*read-only file system", "/vol/new/x <nil>",
				"/var/x <nil>", "/var/data/x <nil>"},
			setup: func(t *testing.T, spec *runtime.TaskSpec) {
				img, err := image.Build(os.Getenv(probeEnv), image.Config{Volumes: []string{"/var", "/vol/new"}})
				path := filepath.Join(t.TempDir(), "volumes.tar")
				if err == nil {
					err = image.WriteTar(img, path, "example.test/volumes:1")
				}
				if err != nil {
					t.Fatal(err)
				}
				spec.Config["image"] = "file://" + path
			}},
		"secrets owned by the user": {args: []string{"stat", "/secrets", "/secrets/s", "/local", "/alloc",
			"/alloc/data"},
			user: "nobody",
			want: []string{`^/secrets 700 65534:65534`, `^/secrets/s 600 65534:65534`, `^/local \d+`},
			setup: func(t *testing.T, spec *runtime.TaskSpec) {
				writeTestFile(t, filepath.Join(spec.Dirs.Secrets, "s"), "x")
				_ = os.Chmod(filepath.Join(spec.Dirs.Secrets, "s"), 0o600)
			}},
		"secrets are writable": {args: []string{"try", "/secrets/own"}, user: "nobody",
			want: []string{`write /secrets/own <nil>`}},
	}
}

// comm returns a pattern for the name of a host process.
func comm(pid int) string {
	name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid))
	return regexp.QuoteMeta(strings.TrimSpace(string(name)))
}

// hostMount returns a pattern for the start of the host's /proc/mounts line for a path.
func hostMount(path string) string {
	mounts, _ := os.ReadFile("/proc/mounts")
	for line := range strings.Lines(string(mounts)) {
		if f := strings.Fields(line); len(f) > 3 && f[1] == path {
			return regexp.QuoteMeta(strings.Join(f[:3], " "))
		}
	}
	return ""
}

func networkKeys() map[string]keyCase {
	return map[string]keyCase{
		"network_mode": {config: `"network_mode": "none", "sysctl": {"net.core.somaxconn": "77"}`,
			args: []string{"cat", "/proc/net/dev", "/proc/sys/net/core/somaxconn"},
			want: []string{`(?s)\A[^:]*lo:[^:]*$`, `^77$`}},
		"hostname": {config: `"hostname": "box"`, args: []string{"cat", "/etc/hostname", "/etc/hosts",
			"/proc/sys/kernel/hostname"},
			want: []string{`(?s)\Abox\n.*127\.0\.1\.1\tbox\n.*box\n`}},
		"domainname": {config: `"hostname": "box", "domainname": "example.test"`,
			args: []string{"cat", "/etc/hosts", "/proc/sys/kernel/domainname"},
			want: []string{`^127\.0\.1\.1\tbox\.example\.test box$`, `^example\.test$`}},
		"docker_defaults": {config: `"docker_defaults": true, "hostname": "box", "network_mode": "none"`,
			args: []string{"cat", "/proc/mounts", "/etc/hosts", "/proc/sys/net/ipv4/ping_group_range",
				"/proc/self/environ"},
			want: []string{`^tmpfs /etc/hosts tmpfs rw,nosuid\S*size=`, `^tmpfs /etc/resolv.conf tmpfs rw`, `\tbox$`,
				`^0\t2147483647$`, `HOSTNAME=box`}},
		"docker_defaults read-only": {config: `"docker_defaults": true, "readonly_rootfs": true`,
			args: []string{"cat", "/proc/mounts"}, want: []string{` /etc/hosts \S+ ro,`}},
		"extra_hosts": {config: `"extra_hosts": ["db:10.0.0.7", "six:fd00::7"]`, args: []string{"cat", "/etc/hosts"},
			want: []string{`^10\.0\.0\.7\tdb$`, `^fd00::7\tsix$`, `localhost`}},
		"dns": {config: `"dns_servers": ["10.0.0.53"], "dns_search_domains": ["a.b", "c.d"], "dns_options": ["ndots:1"]`, args: []string{"cat", "/etc/resolv.conf"},
			want: []string{`^nameserver 10\.0\.0\.53$`, `^search a\.b c\.d$`, `^options ndots:1$`}},
	}
}

func privilegeKeys() map[string]keyCase {
	return map[string]keyCase{
		"privileged": {config: `"privileged": true`, args: []string{"self"},
			want: []string{`CapEff: 0000(01ff|003f)f.f{6}`, `NoNewPrivs: 0`, `Seccomp: 0`}},
		"cap_add": {config: `"cap_add": ["net_raw"], "cap_drop": ["chown"]`, args: []string{"self"},
			want: []string{`CapEff: 00000000a80425fa`}},
		"cap_drop": {config: `"cap_drop": ["all"]`, args: []string{"self"},
			want: []string{`CapEff: 0000000000000000`}},
		"security_opt": {config: `"security_opt": ["no-new-privileges=false", "seccomp=unconfined"]`,
			args: []string{"self"}, want: []string{`NoNewPrivs: 0`, `Seccomp: 0`}},
		"systempaths": {config: `"security_opt": ["systempaths=unconfined"]`, args: []string{"cat", "/proc/mounts"},
			check: func(t *testing.T, spec runtime.TaskSpec) {
				if out := read(t, spec.Stdout); strings.Contains(out, " /proc/sys ") ||
					strings.Contains(out, " /proc/kcore ") {
					t.Errorf("part of /proc is masked: %s", out)
				}
			}},
		"userns_mode": {config: `"userns_mode": "host"`, args: []string{"cat", "/proc/self/uid_map"},
			want: []string{`^\s+0\s+0\s+4294967295$`}},
		"apparmor": {config: `"security_opt": ["apparmor=unconfined"]`, args: []string{"print", "runs", ""},
			want: []string{`^runs$`}},
		"group_add": {config: `"group_add": ["5000"]`, args: []string{"self"}, user: "nobody",
			want: []string{`^uid 65534`, `groups \[.*5000`}},
		"pid_mode": {config: `"pid_mode": "host"`, args: []string{"self"}, want: []string{`^pid \d{2,}`}},
		"ipc_mode": {config: `"ipc_mode": "none"`, args: []string{"stat", "/dev/shm"},
			want: []string{`no such file`}},
		"ipc_mode host": {config: `"ipc_mode": "host"`, args: []string{"cat", "/proc/mounts"},
			want: []string{` /dev/shm tmpfs`}},
		"uts_mode": {config: `"uts_mode": "host"`, args: []string{"self"},
			want: []string{`^hostname ` + regexp.QuoteMeta(hostName()) + `$`}},
		"cgroupns": {config: `"cgroupns": "private"`, args: []string{"cat", "/proc/self/cgroup"},
			want: []string{`:/$`}},
		"sysctl": {config: `"sysctl": {"kernel.msgmax": "16384"}`,
			args: []string{"cat", "/proc/sys/kernel/msgmax"}, want: []string{`^16384$`}},
	}
}

func hostName() string {
	name, err := os.Hostname()
	if err != nil {
		return ""
	}
	return name
}

// softLimit returns the value that the kernel reports after a soft limit is set. Newer kernels ignore it with cgroup
// v1.
func softLimit(bytes string) string {
	group, err := os.MkdirTemp("/sys/fs/cgroup/memory", "soft-limit-")
	if err != nil {
		return bytes
	}
	defer os.Remove(group)
	file := filepath.Join(group, "memory.soft_limit_in_bytes")
	err = os.WriteFile(file, []byte(bytes), 0)
	stored, readErr := os.ReadFile(file)
	if err != nil || readErr != nil {
		return bytes
	}
	return strings.TrimSpace(string(stored))
}

func limitKeys() map[string]keyCase {
	memory := []string{"/sys/fs/cgroup/memory/memory.limit_in_bytes",
		"/sys/fs/cgroup/memory/memory.soft_limit_in_bytes"}
	quota := "/sys/fs/cgroup/cpu/cpu.cfs_quota_us"
	if _, err := os.Stat("/sys/fs/cgroup/cgroup.controllers"); err == nil {
		memory = []string{"/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory.low"}
		quota = "/sys/fs/cgroup/cpu.max"
	}
	return map[string]keyCase{
		"memory_hard_limit": {config: `"memory_hard_limit": 96`, args: append([]string{"cat"}, memory...),
			want: []string{`^100663296$`, "^" + softLimit("67108864") + "$"}},
		"cpu_hard_limit": {config: `"cpu_hard_limit": true, "cpu_cfs_period": 50000`, args: []string{"cat", quota},
			want:  []string{`^25000\b`},
			setup: func(_ *testing.T, spec *runtime.TaskSpec) { spec.Limits.CPUShares = 512 }},
		"cpu_hard_limit is enforced": {config: `"cpu_hard_limit": true`, args: []string{"burn", "600"},
			want:  []string{`^cpu \d{1,2}$|^cpu 1\d\d$`},
			setup: func(_ *testing.T, spec *runtime.TaskSpec) { spec.Limits.CPUShares = 102 }},
		"ulimit": {config: `"ulimit": [{"nofile": "100:200", "core": "0"}]`, args: []string{"cat", "/proc/self/limits"},
			want: []string{`Max open files +\d+ +200 `, `Max core file size +0 +0 `}},
		"oom_score_adj": {config: `"oom_score_adj": 555`, args: []string{"self"}, want: []string{`oom_score_adj 555`}},
		"init": {config: `"init": true`, args: []string{"orphan"},
			want: []string{`^parent 1 pid \d+ children 1$`, `^reaped$`}},
		"init as non-root": {config: `"init": true, "readonly_rootfs": true`, args: []string{"self"}, user: "nobody",
			want: []string{`^uid 65534`}},
	}
}

func terminalKeys() map[string]keyCase {
	return map[string]keyCase{
		"tty": {config: `"tty": true`, args: []string{"term"}, want: []string{`terminal 0 true`,
			`terminal 1 true`, `terminal 2 true`, `on stderr xterm`}},
		"tty and init": {config: `"tty": true, "init": true`, args: []string{"term"},
			want: []string{`terminal 0 true`}},
		"not tty":         {args: []string{"term"}, want: []string{`terminal 0 false`}},
		"interactive":     {config: `"interactive": true`, args: []string{"stdin"}, want: []string{`stdin is open`}},
		"not interactive": {args: []string{"stdin"}, want: []string{`stdin ended 0`}},
		"tty interactive": {config: `"tty": true, "interactive": true`, args: []string{"stdin"},
			want: []string{`stdin is open`}},
		"logging": {config: `"logging": {"type": "none"}`, args: []string{"print", "a", "b"}, check: func(t *testing.T,
			spec runtime.TaskSpec) {
			if out := read(t, spec.Stdout) + read(t, spec.Stderr); out != "" {
				t.Errorf("output was logged: %q", out)
			}
		}},
		"tty appends": {config: `"tty": true`, args: []string{"print", "second", ""}, want: []string{`\Afirst\nsecond`},
			setup: func(t *testing.T, spec *runtime.TaskSpec) { writeTestFile(t, spec.Stdout, "first\n") }},
	}
}

// testRejectedByPolicy checks that a task does not start if it needs something that the node does not allow.
func testRejectedByPolicy(t *testing.T, h *host) {
	d := h.driver(t, "n-strict")
	for _, config := range []string{`"privileged": true`, `"cap_add": ["sys_admin"]`, `"volumes": ["/etc:/x"]`,
		`"pid_mode": "host"`,
		`"devices": [{"host_path": "/dev/null"}]`, `"security_opt": ["seccomp=unconfined"]`} {
		spec := h.task(t, d, "exit", "0")
		for k, v := range parseConfig(t, "{"+config+"}") {
			spec.Config[k] = v
		}
		_, err := d.Start(t.Context(), spec)
		if !errors.Is(err, runtime.ErrNotRetryable) || !strings.Contains(err.Error(), "this node does not allow") {
			t.Errorf("%s: %v", config, err)
		}
	}
	list, err := d.List(t.Context())
	if err != nil || len(list) != 0 {
		t.Errorf("rejected starts left %v, %v", list, err)
	}
	a := h.driver(t, "n-strict").Fingerprint(t.Context()).Attributes
	if a["driver.docker.privileged.enabled"] != "false" || a["driver.docker.volumes.enabled"] != "false" {
		t.Errorf("attributes %v", a)
	}
}

// testAppArmorProfiles checks that a missing profile fails the start before anything is created, and that the error
// names the cause.
func testAppArmorProfiles(t *testing.T, h *host) {
	d := h.driver(t, "n-apparmor")
	spec := h.task(t, d, "exit", "0")
	spec.Config["security_opt"] = []any{"apparmor=drover-nobody-has-this"}
	want := "no such profile is loaded on this node"
	if _, err := os.Stat("/sys/kernel/security/apparmor/profiles"); err != nil {
		want = "AppArmor is not enabled on this node"
	}
	_, err := d.Start(t.Context(), spec)
	if !errors.Is(err, runtime.ErrNotRetryable) || !strings.Contains(err.Error(),
		"config.security_opt: apparmor=drover-nobody-has-this: "+want) {
		t.Errorf("%v, want %q", err, want)
	}
	if list, err := d.List(t.Context()); err != nil || len(list) != 0 {
		t.Errorf("a rejected start left %v, %v", list, err)
	}
}

// testNamedVolumes checks that a volume outlives its tasks and is initialized from the image.
func testNamedVolumes(t *testing.T, h *host) {
	d := h.driver(t, "n-volumes")
	name := "v-" + slug(t.Name(), 40)
	mount := func(target string, extra string) []any {
		return parseConfig(t, `{"mount": [{"type": "volume", "source": "`+name+extra+`", "target": "`+target+
			`"}]}`)["mount"].([]any)
	}
	first := h.task(t, d, "try", "/etc/kept")
	first.Config["mount"] = mount("/etc", "")
	if _, out := run(t, d, first); !strings.Contains(out, "<nil>") {
		t.Errorf("printed %q", out)
	}
	second := h.task(t, d, "ls", "/data")
	second.Config["mount"] = mount("/data", "")
	if _, out := run(t, d, second); !strings.Contains(out, "kept\n") || !strings.Contains(out, "passwd\n") {
		t.Errorf("the volume holds %q", out)
	}
	host := h.task(t, d, "ls", "/of/host") // a host volume does not need the permission for host paths
	host.Volumes = []runtime.VolumeMount{{Name: "v", Source: d.volumeDir(name), Destination: "/of/host"},
		{Name: "v", Source: d.volumeDir(name), Destination: "/ro", ReadOnly: true, Propagation: "host-to-task"}}
	if _, out := run(t, d, host); !strings.Contains(out, "kept\n") {
		t.Errorf("the node's volume holds %q", out)
	}
	host.Config["args"] = []any{"try", "/ro/x"}
	if _, out := run(t, d, host); !strings.Contains(out, "read-only file system") {
		t.Errorf("printed %q", out)
	}
	empty := h.task(t, d, "ls", "/etc")
	empty.Config["mount"] = mount("/etc", "-empty")
	empty.Config["mount"].([]any)[0].(map[string]any)["volume_options"] = []any{map[string]any{"no_copy": true}}
	if _, out := run(t, d, empty); strings.Contains(out, "passwd\n") {
		t.Errorf("an empty volume holds %q", out)
	}
	readOnly := h.task(t, d, "try", "/data/x")
	readOnly.Config["mount"] = mount("/data", "")
	readOnly.Config["mount"].([]any)[0].(map[string]any)["readonly"] = true
	if _, out := run(t, d, readOnly); !strings.Contains(out, "read-only file system") {
		t.Errorf("printed %q", out)
	}
}

// testHostileSources checks that a symlink that a task put in place of a mount source is not followed.
func testHostileSources(t *testing.T, h *host) {
	d := h.driver(t, "n-hostile", allowAll)
	victim := filepath.Join(h.dir, "victim")
	writeTestFile(t, filepath.Join(victim, "secret"), "secret")
	for _, config := range []string{`"volumes": ["local/link:/x"]`, `"volumes": ["local/link/secret:/x"]`,
		`"volumes": ["local/link/new:/x"]`,
		`"mount": [{"type": "bind", "source": "local/link", "target": "/x"}]`, `"volumes": ["../alloc/data/link:/x"]`} {
		spec := h.task(t, d, "ls", "/x")
		for k, v := range parseConfig(t, "{"+config+"}") {
			spec.Config[k] = v
		}
		for _, link := range []string{filepath.Join(spec.Dirs.Local, "link"), filepath.Join(spec.Dirs.Alloc, "data",
			"link")} {
			if err := os.MkdirAll(filepath.Dir(link), 0o777); err != nil {
				t.Fatal(err)
			}
			if err := os.Symlink(victim, link); err != nil {
				t.Fatal(err)
			}
		}
		_, err := d.Start(t.Context(), spec)
		if !errors.Is(err, runtime.ErrNotRetryable) || !strings.Contains(err.Error(),
			"symbolic links are not followed") {
			t.Errorf("%s: %v", config, err)
		}
		if _, err := os.Stat(d.filesDir(containerID(spec.ID))); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s: files are left: %v", config, err)
		}
	}

	volume := filepath.Join(h.dir, "sub-paths")
	writeTestFile(t, filepath.Join(volume, "dir", "file"), "in the volume")
	if err := os.Symlink(victim, filepath.Join(volume, "link")); err != nil {
		t.Fatal(err)
	}
	for _, subPath := range []string{"link", "link/secret", "../victim"} {
		spec := h.task(t, d, "ls", "/x")
		spec.Volumes = []runtime.VolumeMount{{Source: volume, SubPath: subPath, Destination: "/x"}}
		if _, err := d.Start(t.Context(), spec); err == nil || !strings.Contains(err.Error(), "sub_path "+subPath) {
			t.Errorf("sub_path %s: %v", subPath, err)
		}
	}

	nested := h.task(t, d, "cat", "/secrets/a/b")
	nested.Volumes = []runtime.VolumeMount{{Source: volume, SubPath: "dir/file", Destination: "/secrets/a/b"}}
	nested.Config["mount"] = map[string]any{"type": "bind", "source": "local/d", "target": "/secrets", "readonly": true}
	if _, out := run(t, d, nested); !strings.Contains(out, "in the volume") {
		t.Errorf("a file of a volume in a read-only mount: %q", out)
	}

	if entries, err := os.ReadDir(victim); err != nil || len(entries) != 1 {
		t.Errorf("the victim holds %v, %v", entries, err)
	}
	missing := h.task(t, d, "ls", "/x")
	missing.Config["mount"] = parseConfig(t, `{"m": {"type": "bind", "source": "local/none", "target": "/x"}}`)["m"]
	if _, err := d.Start(t.Context(), missing); !errors.Is(err, runtime.ErrNotRetryable) ||
		!strings.Contains(err.Error(), "does not exist") {
		t.Errorf("missing source: %v", err)
	}
}

// TestStagedMountsAreNotEmptied checks that removing a dead agent's staging mounts does not delete their sources.
func TestStagedMountsAreNotEmptied(t *testing.T) {
	needRoot(t)
	h := embeddedHost(t)
	d := h.driver(t, "n-staged")
	spec := h.task(t, d, "exit", "0")
	writeTestFile(t, filepath.Join(spec.Dirs.Local, "data", "precious"), "x")
	s, _, err := d.session(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	id := containerID(spec.ID)
	m := taskconfig.MountOption{Type: taskconfig.MountBind, Source: "local/data", Target: "/x"}
	for i := range 2 {
		if _, err := d.stage(s, id, i, spec, m); err != nil {
			t.Fatal(err)
		}
	}
	if err := unix.Mount(filepath.Join(spec.Dirs.Local, "data"), filepath.Join(d.filesDir(id), "m0"), "", unix.MS_BIND,
		""); err != nil {
		t.Fatal(err) // mounted twice
	}
	if err := d.Remove(t.Context(), spec.ID); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(spec.Dirs.Local, "data", "precious")); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(d.filesDir(id)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("files are left: %v", err)
	}
	noMounts(t, h)
}

// parseConfig decodes a task's config block from JSON.
func parseConfig(t *testing.T, text string) map[string]any {
	t.Helper()
	var config map[string]any
	if err := json.Unmarshal([]byte(text), &config); err != nil {
		t.Fatal(err)
	}
	return config
}
