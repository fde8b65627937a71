package runtime_test

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

var testNode = &state.Node{
	ID: "node-id", Name: "n1", Datacenter: "dc1", Region: "global", NodePool: "default", NodeClass: "big",
	Attributes: map[string]string{"kernel.name": "linux", "cpu.arch": "amd64", "unique.hostname": "box"},
	Meta:       map[string]string{"rack": "r7", "with-dash": "d"},
}

func TestInterpolation(t *testing.T) {
	env := map[string]string{"NOMAD_PORT_http": "8080", "DROVER_PORT_http": "8080", "NOMAD_PORT_a_b": "1",
		"PATH": "/bin", "A": "1", "NOMAD_META_a.b": "dotted"}
	for in, want := range map[string]string{
		"plain":                                  "plain",
		"${attr.kernel.name}":                    "linux",
		"x${attr.cpu.arch}y${attr.cpu.arch}":     "xamd64yamd64",
		"${attr.unique.hostname}":                "box",
		"${node.unique.id}/${node.unique.name}":  "node-id/n1",
		"${node.datacenter}${node.class}":        "dc1big",
		"${node.pool} ${node.region}":            "default global",
		"${meta.rack}":                           "r7",
		`${meta["with-dash"]} ${meta.with-dash}`: "d d",
		"${NOMAD_PORT_http}":                     "8080",
		"${DROVER_PORT_http}":                    "8080",
		"${NOMAD_PORT_a-b}":                      "1",
		"${NOMAD_META_a.b}":                      "dotted",
		`${env["PATH"]}:${env.A}`:                "/bin:1",
		`${ env["PATH"] }`:                       "/bin",
		"app:${A} ${PATH}":                       "app:1 /bin",
		"${FOO}":                                 "${FOO}",                 // left for the shell
		"${NOMAD_PORT_http:-80}":                 "${NOMAD_PORT_http:-80}", // left for the shell
		"$HOME $${FOO} ${}":                      "$HOME $${FOO} ${}",
		"$${attr.kernel.name}":                   "${attr.kernel.name}",
		"${other.thing}":                         "${other.thing}",
		"${meta}":                                "${meta}",
		"${unclosed":                             "${unclosed",
	} {
		got, err := runtime.Expand(testNode, env, in)
		if err != nil || got != want {
			t.Errorf("%s becomes %v, %v, want %s", in, got, err, want)
		}
	}
	for in, want := range map[string]string{
		"${attr.kernel.nam}":  "${attr.kernel.nam} is not defined on this node, did you mean ${attr.kernel.name}",
		"${NOMAD_PORT_htp}":   "did you mean ${NOMAD_PORT_http}",
		"${meta.rak}":         "did you mean ${meta.rack}",
		`${env["NO_SUCH"]}`:   "${env.NO_SUCH} is not defined on this node",
		"a ${node.unique.ip}": "did you mean ${node.unique.id}",
	} {
		_, err := runtime.Expand(testNode, env, in)
		if err == nil || !strings.Contains(err.Error(), want) || !errors.Is(err, runtime.ErrNotRetryable) {
			t.Errorf("%s gives %v, want %s", in, err, want)
		}
	}
}

func TestInterpolationOfConfig(t *testing.T) {
	in := map[string]any{
		"image": "app:${meta.rack}", "n": 3.0, "b": true, "nothing": nil,
		"args":  []any{"-p", "${NOMAD_PORT_http}", []any{"${meta.rack}"}},
		"list":  []string{"${meta.rack}"},
		"mount": []map[string]any{{"source": "${attr.kernel.name}"}},
		"deep":  map[string]any{"k": map[string]string{"v": "${meta.rack}"}},
	}
	want := map[string]any{
		"image": "app:r7", "n": 3.0, "b": true, "nothing": nil,
		"args":  []any{"-p", "80", []any{"r7"}},
		"list":  []string{"r7"},
		"mount": []map[string]any{{"source": "linux"}},
		"deep":  map[string]any{"k": map[string]string{"v": "r7"}},
	}
	got, err := runtime.Expand(testNode, map[string]string{"NOMAD_PORT_http": "80"}, in)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	if in["image"] != "app:${meta.rack}" {
		t.Error("the job itself was changed")
	}
	_, err = runtime.Expand(testNode, nil, map[string]any{"args": []any{"x", "${meta.nope}"}})
	if err == nil || !strings.HasPrefix(err.Error(), "config.args[1]: ") {
		t.Errorf("the error has no location: %v", err)
	}
}

// TestVariablesInConfig checks that a bare name resolves to the task's environment, except in a shell script.
func TestVariablesInConfig(t *testing.T) {
	env := map[string]string{"TAG": "v2", "NAME": "o'n", "TOKEN": `a"b $c`, "NOMAD_TASK_DIR": "/local"}
	for _, c := range []struct{ in, want map[string]any }{
		{map[string]any{"image": "app:${TAG}", "args": []any{"--token=${TOKEN}", "${HOME}"}},
			map[string]any{"image": "app:v2", "args": []any{`--token=a"b $c`, "${HOME}"}}},
		{map[string]any{"image": "app:${TAG}", "args": []any{"-c", `echo "${TOKEN}" ${NOMAD_TASK_DIR}`}},
			map[string]any{"image": "app:v2", "args": []any{"-c", `echo "${TOKEN}" /local`}}},
		{map[string]any{"entrypoint": []any{"/bin/sh", "-ec"}, "command": "echo ${TOKEN}", "hostname": "${TAG}"},
			map[string]any{"entrypoint": []any{"/bin/sh", "-ec"}, "command": "echo ${TOKEN}", "hostname": "v2"}},
		{map[string]any{"command": "nginx", "args": []any{"-c", "/etc/${TAG}.conf"}},
			map[string]any{"command": "nginx", "args": []any{"-c", "/etc/v2.conf"}}},
		{map[string]any{"args": []any{"-c", "${TAG}"}}, map[string]any{"args": []any{"-c", "v2"}}},
		{map[string]any{"command": "bash", "args": []any{"-c", "${TAG}", "${TOKEN}"}},
			map[string]any{"command": "bash", "args": []any{"-c", "${TAG}", `a"b $c`}}},
		{map[string]any{"command": "sh", "args": []any{"-c", "# don't\n" + `echo "'${TAG}'" '${TAG} ${NAME}' \'${TAG}`}},
			map[string]any{"command": "sh", "args": []any{"-c", "# don't\n" + `echo "'${TAG}'" 'v2 o'\''n' \'${TAG}`}}},
		{map[string]any{"labels": map[string]any{"a.${TAG}": "${TAG}"}, "mount": map[string]any{"${TAG}": "x"}},
			map[string]any{"labels": map[string]any{"a.v2": "v2"}, "mount": map[string]any{"${TAG}": "x"}}},
	} {
		got, err := runtime.ExpandConfig(env, c.in)
		if diff := cmp.Diff(c.want, got); diff != "" || err != nil {
			t.Errorf("%v %s", err, diff)
		}
	}
}

func TestEnvironment(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		a := task("a", conf{"stdout": "${NOMAD_ADDR_http} ${GREETING} ${env[\"GREETING\"]}"})
		a.Env = map[string]string{"GREETING": "from ${node.unique.name}", "FOR_SHELL": "${HOME}",
			"UNDEFINED": "${NOMAD_PORT_none} ${meta.none} ${NOMAD_META_where}"}
		a.Meta = map[string]string{"color": "red", "with-dash": "x", "app.name": "dotted", "app_port": "own",
			"app.port": "made", "Team": "capital"}
		a.Resources = state.Resources{CPU: 500, MemoryMB: 256}
		as := service(a)
		as.Job.Meta = map[string]string{"color": "blue", "team": "t1",
			"where": "${node.datacenter}-${NOMAD_ALLOC_INDEX}"}
		as.Job.TaskGroups[1].Meta = map[string]string{"team": "t2"}
		as.Alloc.Ports = []state.AllocPort{
			{Label: "http", HostIP: "10.0.0.5", HostPort: 21000, To: 8080},
			{Label: "admin-ui", HostIP: "fd00::5", HostPort: 21001, To: 21001},
		}
		as.Alloc.Index = 2
		h.configure = func(c *runtime.Config) { c.Cgroup = "/drover/node-1" }
		h.reopen()
		h.run(as)
		spec, ok := h.machine.Spec(taskA)
		if !ok {
			t.Fatalf("%s", describe(h.view(allocID)))
		}
		for name, want := range map[string]string{
			"ALLOC_ID": allocID, "SHORT_ALLOC_ID": "a1b2c3d4", "ALLOC_NAME": "web.g[0]", "ALLOC_INDEX": "2",
			"TASK_NAME": "a", "GROUP_NAME": "g", "JOB_ID": "web", "JOB_NAME": "web", "NAMESPACE": "default",
			"REGION": "north", // the node's region, not the job's
			"DC":     "dc1", "ALLOC_DIR": "/alloc", "TASK_DIR": "/local", "SECRETS_DIR": "/secrets",
			"CPU_LIMIT": "500", "MEMORY_LIMIT": "256", "PARENT_CGROUP": "/drover/node-1/" + allocID,
			"IP_http": "10.0.0.5", "PORT_http": "8080", "ADDR_http": "10.0.0.5:21000",
			"HOST_IP_http": "10.0.0.5", "HOST_PORT_http": "21000", "HOST_ADDR_http": "10.0.0.5:21000",
			"ALLOC_IP_http": "10.0.0.5", "ALLOC_PORT_http": "8080", "ALLOC_ADDR_http": "10.0.0.5:8080",
			"ADDR_admin_ui": "[fd00::5]:21001", "PORT_admin_ui": "21001",
			"META_color": "red", "META_COLOR": "red", "META_team": "t2", "META_TEAM": "t2", "META_with_dash": "x",
			"META_app.name": "dotted", "META_app_name": "dotted", "META_APP.NAME": "dotted", "META_APP_NAME": "dotted",
			"META_app_port": "own", "META_app.port": "made", "META_Team": "capital",
		} {
			for _, prefix := range []string{"NOMAD_", "DROVER_"} {
				if got := spec.Env[prefix+name]; got != want {
					t.Errorf("%s%s is %q, want %q", prefix, name, got, want)
				}
			}
		}
		if spec.Env["GREETING"] != "from n1" || spec.Env["FOR_SHELL"] != "${HOME}" {
			t.Errorf("env block: %q %q", spec.Env["GREETING"], spec.Env["FOR_SHELL"])
		}
		if got := spec.Env["UNDEFINED"]; got != "${NOMAD_PORT_none} ${meta.none} dc1-2" {
			t.Errorf("undefined variables and interpolated meta: %q", got)
		}
		if _, ok := spec.Env["PATH"]; ok {
			t.Error("the agent's PATH leaked into a container")
		}
		if want := "10.0.0.5:21000 from n1 from n1"; spec.Config["stdout"] != want {
			t.Errorf("config: %q, want %q", spec.Config["stdout"], want)
		}
		if !reflect.DeepEqual(spec.Limits, runtime.Limits{CPUShares: 256, MemoryMB: 256}) { // 500 of 2000 MHz per core
			t.Errorf("limits %+v", spec.Limits)
		}
		if spec.Cgroup != "/drover/node-1/"+allocID+"/a" || spec.Labels[runtime.LabelJob] != "web" ||
			spec.Labels[runtime.LabelNode] != "node-1" {
			t.Errorf("cgroup %q, labels %v", spec.Cgroup, spec.Labels)
		}
	})
}

// TestVolumes checks that a task gets the volume for its node and index, read-only if the job, the task or the node
// specifies it.
func TestVolumes(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		node := *testNode
		node.HostVolumes = map[string]state.HostVolume{"pg[1]": {Path: "/srv/pg1"},
			"certs": {Path: "/c", ReadOnly: true}}
		h.configure = func(c *runtime.Config) { c.Node = func() *state.Node { return &node } }
		h.reopen()
		a := task("a", nil)
		a.VolumeMounts = []state.VolumeMount{{Volume: "data", Destination: "/data/${NOMAD_ALLOC_INDEX}"},
			{Volume: "certs", Destination: "/certs", PropagationMode: "host-to-task"}}
		as := service(a)
		as.Alloc.Index = 1
		as.Job.TaskGroups[1].Volumes = map[string]state.VolumeRequest{"data": {Source: "pg", PerAlloc: true},
			"certs": {Source: "certs"}}
		h.run(as)
		spec, _ := h.machine.Spec(taskA)
		want := []runtime.VolumeMount{{Name: "pg[1]", Source: "/srv/pg1", Destination: "/data/1"},
			{Name: "certs", Source: "/c", Destination: "/certs", ReadOnly: true, Propagation: "host-to-task"}}
		if diff := cmp.Diff(want, spec.Volumes); diff != "" {
			t.Error(diff)
		}
	})
}

func TestFindVolumes(t *testing.T) {
	dir := t.TempDir()
	found, missing := runtime.FindVolumes(map[string]state.HostVolume{"a": {Path: dir}, "b": {Path: dir + "/b"},
		"c": {Path: "/etc/passwd"}})
	if len(found) != 1 || found["a"] != (state.HostVolume{Path: dir}) || len(missing) != 2 ||
		missing[1] != "c at /etc/passwd" {
		t.Errorf("found %v, missing %v", found, missing)
	}
}

// nativeDriver is a driver whose tasks see host paths.
type nativeDriver struct{ *fake.Driver }

func (nativeDriver) InContainer() bool { return false }

func TestEnvironmentOutsideContainers(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.configure = func(c *runtime.Config) {
			c.Drivers = map[string]runtime.Driver{"exec": nativeDriver{h.driver}}
			c.HostEnv = map[string]string{"PATH": "/usr/bin"}
		}
		h.reopen()
		a := task("a", nil)
		a.Driver = "raw_exec"
		a.LogConfig.Disabled = true
		h.run(service(a))
		spec, _ := h.machine.Spec(taskA)
		want := filepath.Join(h.dir, "allocs", allocID)
		if spec.Env["NOMAD_ALLOC_DIR"] != want+"/alloc" || spec.Env["NOMAD_TASK_DIR"] != want+"/a/local" ||
			spec.Env["NOMAD_SECRETS_DIR"] != want+"/a/secrets" || spec.Env["PATH"] != "/usr/bin" {
			t.Errorf("%v", spec.Env)
		}
	})
}

func TestUnresolvedIsASetupFailure(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(task("a", conf{"stdout": "${attr.kernel.nam}"})))
		a := h.wantStatus(allocID, state.ClientFailed)
		h.wantEvents(allocID, "a", runtime.EventReceived, runtime.EventSetup, runtime.EventSetupFailure,
			runtime.EventNotRestarting)
		if !strings.Contains(a.Description, "did you mean ${attr.kernel.name}") {
			t.Errorf("%s", a.Description)
		}
	})
}

func TestDecideRestart(t *testing.T) {
	now := time.Unix(1e9, 0)
	fail := state.RestartPolicy{Attempts: 2, Interval: time.Minute, Delay: 8 * time.Second, Mode: state.RestartModeFail}
	delay := fail
	delay.Mode = state.RestartModeDelay
	never := state.RestartPolicy{Interval: time.Minute, Mode: state.RestartModeFail}
	for _, c := range []struct {
		name    string
		policy  state.RestartPolicy
		since   time.Duration // before now
		count   int
		restart bool
		min     time.Duration
		left    int
	}{
		{"first", fail, 0, 0, true, 8 * time.Second, 1},
		{"second", fail, 30 * time.Second, 1, true, 8 * time.Second, 2},
		{"exhausted", fail, 30 * time.Second, 2, false, 0, 2},
		{"exhausted at the end of the interval", fail, 59 * time.Second, 2, false, 0, 2},
		{"a new interval", fail, 60 * time.Second, 2, true, 8 * time.Second, 1},
		{"a clock that was set back", fail, -time.Hour, 2, true, 8 * time.Second, 1},
		{"exhausted, mode delay", delay, 45 * time.Second, 2, true, 23 * time.Second, 1},
		{"no attempts", never, 0, 0, false, 0, 0},
	} {
		restart, d, reason, left := runtime.DecideRestart(c.policy, now.Add(-c.since), c.count, now, taskA, 1)
		if restart != c.restart || left != c.left || reason == "" {
			t.Errorf("%s: restart %v, count %d (%s), want %v, %d", c.name, restart, left, reason, c.restart, c.left)
		}
		if restart && (d < c.min || d > c.min+c.policy.Delay/4) {
			t.Errorf("%s: delay %s, want %s and up to a quarter of %s", c.name, d, c.min, c.policy.Delay)
		}
		if _, repeated, _, _ := runtime.DecideRestart(c.policy, now.Add(-c.since), c.count, now, taskA,
			1); repeated != d {
			t.Errorf("%s: delay %s, then %s", c.name, d, repeated)
		}
	}
	low, high := time.Duration(math.MaxInt64), time.Duration(0)
	for run := range 200 {
		_, d, _, _ := runtime.DecideRestart(fail, now, 0, now, taskA, run)
		low, high = min(low, d), max(high, d)
	}
	if low > 8100*time.Millisecond || high < 9900*time.Millisecond || high > 10*time.Second {
		t.Errorf("jitter spreads delays over %s..%s", low, high)
	}
}

func TestDirectories(t *testing.T) {
	old := unix.Umask(0o077) // the modes must not depend on the umask
	defer unix.Umask(old)
	dir := t.TempDir()
	tasks := []state.Task{{Name: "web"}, {Name: "db", User: "1000:1001"}}
	for range 2 {
		if err := runtime.MakeTaskDirs(dir, tasks); err != nil {
			t.Fatal(err)
		}
	}
	for path, want := range map[string]os.FileMode{
		"alloc": 0o777 | os.ModeSticky, "alloc/data": 0o777, "alloc/logs": 0o755, "alloc/tmp": 0o777 | os.ModeSticky,
		"web": 0o711, "web/local": 0o777, "web/secrets": 0o700, "web/tmp": 0o777 | os.ModeSticky, "db/secrets": 0o700,
	} {
		info, err := os.Stat(filepath.Join(dir, path))
		if err != nil {
			t.Fatal(err)
		}
		if got := info.Mode() &^ os.ModeDir; got != want {
			t.Errorf("mode of %s is %v, want %v", path, got, want)
		}
	}
}

// TestGiveSecrets checks that only the directory and its root-owned files change their owner.
func TestGiveSecrets(t *testing.T) {
	need.Root(t)
	dir := filepath.Join(t.TempDir(), "secrets")
	outside := filepath.Join(t.TempDir(), "outside")
	for _, err := range []error{os.Mkdir(dir, 0o755), os.Mkdir(filepath.Join(dir, "sub"), 0o700),
		os.WriteFile(outside, nil, 0o600),
		os.WriteFile(filepath.Join(dir, "sub/token"), nil, 0o400), os.WriteFile(filepath.Join(dir, "other"), nil,
			0o400),
		os.Chown(filepath.Join(dir, "other"), 7, 7), os.Symlink(outside, filepath.Join(dir, "link"))} {
		if err != nil {
			t.Fatal(err)
		}
	}
	for range 2 {
		if err := runtime.GiveSecrets(dir, 1000, 1001); err != nil {
			t.Fatal(err)
		}
	}
	for path, want := range map[string][2]uint32{dir: {1000, 1001}, dir + "/sub": {1000, 1001},
		dir + "/sub/token": {1000, 1001}, dir + "/other": {7, 7}, outside: {0, 0}} {
		var st unix.Stat_t
		if err := unix.Stat(path, &st); err != nil || st.Uid != want[0] || st.Gid != want[1] {
			t.Errorf("%s belongs to %d:%d, %v; want %v", path, st.Uid, st.Gid, err, want)
		}
	}
	if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("mode %v, %v", info.Mode(), err)
	}
	if err := runtime.GiveSecrets(filepath.Join(dir, "nothere"), 1, 1); err == nil {
		t.Error("GiveSecrets succeeded for a missing directory")
	}
}

func TestRemoveUnmounts(t *testing.T) {
	need.Root(t)
	dir, host := t.TempDir(), t.TempDir()
	victim := filepath.Join(host, "victim")
	if err := os.WriteFile(victim, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	inner := filepath.Join(dir, "web/local/with space")
	if err := os.MkdirAll(inner, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount(host, inner, "", unix.MS_BIND, ""); err != nil {
		t.Skipf("cannot mount here: %v", err)
	}
	if err := runtime.RemoveTree(dir); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(victim); err != nil {
		t.Errorf("the contents of a mount were deleted: %v", err)
	}
	if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the directory is still there: %v", err)
	}
}

func TestExpansionLimit(t *testing.T) {
	env := map[string]string{"A": strings.Repeat("x", 1<<20)}
	for _, args := range [][]string{{strings.Repeat("${A}", 100_000)}, slices.Repeat([]string{"${A}"}, 100_000)} {
		_, err := runtime.ExpandConfig(env, map[string]any{"args": args})
		if !errors.Is(err, runtime.ErrNotRetryable) ||
			!strings.Contains(err.Error(), "interpolation produces more than 8 MiB") {
			t.Errorf("%d arguments: %v", len(args), err)
		}
	}
}
