package jobspecs

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/drover-io/drover/state"
)

// anyJob draws a valid job in the form in which the cluster stores it.
func anyJob(t *rapid.T) *state.Job {
	name := rapid.StringMatching(`[a-z][a-z0-9-]{0,8}`)
	text := rapid.StringMatching(`[ -~äé€\n"<>&]{0,12}`)
	pairs := rapid.MapOfN(rapid.StringMatching(`[A-Za-z_.]{1,8}`), text, 0, 3)
	batch := rapid.Bool().Draw(t, "batch")
	j := &state.Job{
		Namespace: name.Draw(t, "namespace"), ID: name.Draw(t, "id"), Name: name.Draw(t, "name"), Type: "service",
		Region:      name.Draw(t, "region"),
		Datacenters: []string{"dc1", "*"}, NodePool: "default", Priority: rapid.IntRange(1, 100).Draw(t, "priority"),
		AllAtOnce: rapid.Bool().Draw(t, "all"), Constraints: constraintsOf(t), Affinities: affinitiesOf(t),
		Spreads: spreadsOf(t), Meta: nilIfEmpty(pairs.Draw(t, "meta")),
		Stop: rapid.Bool().Draw(t, "stop"), Version: rapid.Uint64Range(0, 1<<40).Draw(t, "version"),
		SubmitTime: rapid.Int64Range(0, 1<<62).Draw(t, "time"), ModifyIndex: rapid.Uint64Range(0, 1<<62).Draw(t,
			"index"),
	}
	if batch {
		j.Type = "batch"
	}
	if rapid.Bool().Draw(t, "blocked") {
		j.Blocked = &state.Blocked{Since: rapid.Int64Range(0, 1<<62).Draw(t, "since"), Groups: map[string]int{"g": 3},
			Reason: "no capacity"}
	}
	for i := range rapid.IntRange(1, 3).Draw(t, "groups") {
		g := state.TaskGroup{Name: fmt.Sprintf("g%d", i), Count: rapid.IntRange(0, 10_000).Draw(t, "count"),
			Meta:          nilIfEmpty(pairs.Draw(t, "meta")),
			RestartPolicy: restartOf(t), ReschedulePolicy: state.ReschedulePolicy{Delay: 5 * time.Second,
				DelayFunction: "constant", Unlimited: true},
			Update:        state.UpdateStrategy{MaxParallel: rapid.IntRange(0, 9).Draw(t, "parallel")},
			EphemeralDisk: state.EphemeralDisk{SizeMB: 5000},
			Constraints:   constraintsOf(t), Affinities: affinitiesOf(t), Spreads: spreadsOf(t),
			Services: servicesOf(t)}
		if !batch {
			g.Update, g.Migrate = updateOf(t, g.Update.MaxParallel)
		}
		if rapid.Bool().Draw(t, "network") {
			g.Networks = []state.Network{{Mode: "host",
				DynamicPorts:  []state.Port{{Label: "http", To: rapid.IntRange(-1, 65535).Draw(t, "to")}},
				ReservedPorts: []state.Port{{Label: "admin", Value: rapid.IntRange(1, 65535).Draw(t, "static")}}}}
		}
		if rapid.Bool().Draw(t, "volume") {
			g.Volumes = map[string]state.VolumeRequest{"a b": {Name: "a b", Type: "host", Source: "x[1]",
				Sticky: rapid.Bool().Draw(t, "sticky")}}
		}
		for k := range rapid.IntRange(1, 3).Draw(t, "tasks") {
			g.Tasks = append(g.Tasks, state.Task{Name: fmt.Sprintf("t%d", k),
				Driver: rapid.SampledFrom([]string{"exec", "docker", "fake"}).Draw(t, "driver"),
				User:   text.Filter(func(s string) bool { return !strings.Contains(s, "\n") }).Draw(t, "user"),
				Env:    nilIfEmpty(pairs.Draw(t, "env")),
				Meta:   nilIfEmpty(pairs.Draw(t, "meta")), Config: configOf(t), RestartPolicy: restartOf(t),
				Resources: resourcesOf(t), Affinities: affinitiesOf(t),
				LogConfig: state.LogConfig{MaxFiles: 2, MaxFileSizeMB: rapid.IntRange(1, 99).Draw(t, "log"),
					Disabled: rapid.Bool().Draw(t, "nolog")},
				Leader: k == 0, KillTimeout: time.Duration(rapid.Int64Range(0, 1<<50).Draw(t, "timeout")),
				Templates:  templatesOf(t),
				Artifacts:  artifactsOf(t),
				KillSignal: rapid.SampledFrom([]string{"", "SIGINT"}).Draw(t, "signal")})
		}
		j.TaskGroups = append(j.TaskGroups, g)
	}
	return j
}

func updateOf(t *rapid.T, parallel int) (state.UpdateStrategy, state.MigrateStrategy) {
	u := state.UpdateStrategy{
		MaxParallel:      parallel,
		HealthCheck:      rapid.SampledFrom([]string{"checks", "task_states", "manual"}).Draw(t, "check"),
		HealthyDeadline:  time.Minute,
		ProgressDeadline: rapid.SampledFrom([]time.Duration{0, time.Hour}).Draw(t, "deadline"),
	}
	if parallel > 0 && rapid.Bool().Draw(t, "canary") {
		surge := rapid.IntRange(0, 2).Draw(t, "surge")
		u.Canary = 1
		u.AutoPromote = true
		u.AutoRevert = true
		u.MaxSurge = &surge
	}
	return u, state.MigrateStrategy{MaxParallel: 2, HealthCheck: "checks", HealthyDeadline: time.Minute}
}

// nilIfEmpty returns nil for an empty map, as a JSON round trip does.
func nilIfEmpty(m map[string]string) map[string]string {
	if len(m) == 0 {
		return nil
	}
	return m
}

func constraintsOf(t *rapid.T) []state.Constraint {
	return rapid.SliceOfN(rapid.SampledFrom([]state.Constraint{
		{LTarget: "${attr.a}", Operand: "=", RTarget: ""}, {Operand: "distinct_hosts"}, {Operand: "distinct_hosts",
			RTarget: "true"},
		{LTarget: "${meta.rack}", Operand: "distinct_property", RTarget: "2"},
		{LTarget: "${attr.a}", Operand: "is_set"},
		{LTarget: "${attr.v}", Operand: "version", RTarget: ">= 1.2, < 2"}, {LTarget: "${attr.v}", Operand: "regexp",
			RTarget: "^a.*<&>$"},
	}), 0, 3).Filter(func(cs []state.Constraint) bool { return cs == nil || len(cs) > 0 }).Draw(t, "constraints")
}

func affinitiesOf(t *rapid.T) []state.Affinity {
	return rapid.SliceOfN(rapid.SampledFrom([]state.Affinity{
		{LTarget: "${attr.a}", Operand: "=", RTarget: "x", Weight: 50}, {LTarget: "${attr.a}", Operand: "is_set",
			Weight: -100},
		{LTarget: "${attr.v}", Operand: "semver", RTarget: ">= 1.2.0", Weight: 1},
	}), 0, 3).Filter(func(as []state.Affinity) bool { return as == nil || len(as) > 0 }).Draw(t, "affinities")
}

func spreadsOf(t *rapid.T) []state.Spread {
	switch rapid.IntRange(0, 2).Draw(t, "spreads") {
	case 0:
		return nil
	case 1:
		return []state.Spread{{Attribute: "${node.datacenter}", Weight: rapid.IntRange(1, 100).Draw(t, "spread")}}
	}
	return []state.Spread{{Attribute: "${meta.a}", Weight: 50,
		SpreadTarget: []state.SpreadTarget{{Value: "a", Percent: 0}, {Value: "b", Percent: 99}}}}
}

// resourcesOf draws resources with CPU in MHz, millicores or cores.
func resourcesOf(t *rapid.T) state.Resources {
	r := state.Resources{MemoryMB: rapid.IntRange(10, 1e6).Draw(t, "memory")}
	switch rapid.IntRange(0, 2).Draw(t, "way") {
	case 0:
		r.CPU = rapid.IntRange(1, 1e6).Draw(t, "cpu")
	case 1:
		r.MilliCores = rapid.IntRange(1, 4096000).Draw(t, "thousandths")
	case 2:
		r.Cores = rapid.IntRange(1, 4096).Draw(t, "cores")
	}
	if rapid.Bool().Draw(t, "max") {
		r.MemoryMaxMB = r.MemoryMB + rapid.IntRange(0, 1e6).Draw(t, "memory_max")
	}
	for range rapid.IntRange(0, 2).Draw(t, "devices") {
		r.Devices = append(r.Devices, state.RequestedDevice{
			Name: "nvidia/gpu", Count: rapid.IntRange(1, 512).Draw(t, "device count"),
			Constraints: constraintsOf(t), Affinities: affinitiesOf(t),
		})
	}
	return r
}

func templatesOf(t *rapid.T) []state.Template {
	none, root := -1, 0
	return rapid.SliceOfNDistinct(rapid.SampledFrom([]state.Template{
		{DestPath: "local/a", EmbeddedTmpl: "{{ env \"<x>\" }}\r\n", ChangeMode: "restart", ChangeSignal: "SIGHUP",
			Perms: "0644", LeftDelim: "{{", RightDelim: "}}", Splay: time.Second, Envvars: true, Uid: &none},
		{DestPath: "/secrets/b", SourcePath: "local/a", ChangeMode: "script", ChangeSignal: "SIGUSR1", Perms: "600",
			LeftDelim: "<<", RightDelim: ">>", Once: true, ErrMissingKey: true, Uid: &root, Gid: &root,
			ChangeScript: &state.TemplateScript{Command: "x", Args: []string{"-y"}, Timeout: 1, FailOnError: true},
			Wait:         &state.TemplateQuiescence{Min: 1, Max: 2}},
	}), 0, 2, func(x state.Template) string { return x.DestPath }).Filter(func(all []state.Template) bool {
		return all == nil || len(all) > 0
	}).Draw(t, "templates")
}

func artifactsOf(t *rapid.T) []state.Artifact {
	if !rapid.Bool().Draw(t, "artifacts") {
		return nil
	}
	return []state.Artifact{{GetterSource: "git::https://example.org/a${meta.x}//sub?ref=\"v1\"", GetterMode: "any",
		RelativeDest: "local/"}, {GetterSource: "/srv/a", GetterMode: "file", RelativeDest: "${NOMAD_ALLOC_DIR}/a",
		GetterOptions: map[string]string{"checksum": "${meta.sum}"}, GetterHeaders: map[string]string{"X-A": "b: ä"},
		GetterInsecure: true, Chown: true}}
}

func servicesOf(t *rapid.T) []state.Service {
	if !rapid.Bool().Draw(t, "service") {
		return nil
	}
	s := state.Service{Name: "web", Provider: "nomad", AddressMode: "auto", OnUpdate: "require_healthy",
		PortLabel: "80",
		Tags:      []string{"a", ""}, CanaryMeta: map[string]string{"a.b": "c"}}
	for i := range rapid.IntRange(0, 2).Draw(t, "checks") {
		c := state.ServiceCheck{Name: fmt.Sprint("check ", i), Type: "http", Path: "/", Interval: time.Second,
			Timeout:  time.Duration(rapid.Int64Range(int64(time.Second), int64(time.Hour)).Draw(t, "timeout")),
			OnUpdate: rapid.SampledFrom([]string{"ignore", "require_healthy"}).Draw(t, "on update"),
			Header:   map[string][]string{"A": {"b", "c"}}, FailuresBeforeCritical: i}
		if i > 0 {
			c.CheckRestart = &state.CheckRestart{Limit: rapid.IntRange(0, 3).Draw(t, "limit"), Grace: time.Minute}
		}
		s.Checks = append(s.Checks, c)
	}
	return []state.Service{s}
}

func restartOf(t *rapid.T) state.RestartPolicy {
	return state.RestartPolicy{Attempts: rapid.IntRange(0, 5).Draw(t, "attempts"), Interval: time.Hour,
		Delay: time.Duration(rapid.Int64Range(0, int64(time.Minute)).Draw(t, "delay")),
		Mode:  rapid.SampledFrom([]string{"fail", "delay"}).Draw(t, "mode")}
}

func configOf(t *rapid.T) map[string]any {
	m := map[string]any{}
	for i := range rapid.IntRange(0, 3).Draw(t, "config") {
		m[fmt.Sprintf("k%d", i)] = anyValue(t, 3)
	}
	if len(m) == 0 {
		return nil
	}
	return m
}

func anyValue(t *rapid.T, depth int) any {
	switch rapid.IntRange(0, 3+min(depth, 1)*2).Draw(t, "kind") {
	case 0:
		return nil
	case 1:
		return rapid.Bool().Draw(t, "bool")
	case 2:
		return rapid.Float64().Draw(t, "number")
	case 3:
		return rapid.StringMatching(`[ -~é"]{0,9}`).Draw(t, "text")
	case 4:
		list := []any{}
		for range rapid.IntRange(0, 3).Draw(t, "n") {
			list = append(list, anyValue(t, depth-1))
		}
		return list
	}
	m := map[string]any{}
	for i := range rapid.IntRange(0, 3).Draw(t, "n") {
		m[fmt.Sprintf("x%d", i)] = anyValue(t, depth-1)
	}
	return m
}

// TestJobJSONRoundTrip checks that ParseJSON inverts json.Marshal for any job.
func TestJobJSONRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		j := anyJob(t)
		if err := j.Validate(); err != nil {
			t.Skip(err)
		}
		text, err := json.Marshal(j)
		if err != nil {
			t.Fatal(err)
		}
		if rapid.Bool().Draw(t, "wrapped") {
			text = []byte(`{"Job": ` + string(text) + `}`)
		}
		got, ds := ParseJSON(text)
		if len(ds) > 0 {
			t.Fatalf("%s\n%s", ds.Error(), text)
		}
		if diff := cmp.Diff(j, got); diff != "" {
			t.Fatalf("-before +after:\n%s\n%s", diff, text)
		}
	})
}

// TestParseConcurrently lets the race detector check the state that calls share.
func TestParseConcurrently(t *testing.T) {
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for range 5 {
				if _, ds := Parse(Source{Name: "hello.nomad.hcl", Data: Example()}, Inputs{}); len(ds) > 0 {
					t.Error(ds.Error())
				}
			}
		})
	}
	wg.Wait()
}

func TestDiagnosticsText(t *testing.T) {
	_, ds := Parse(Source{Name: "a.hcl",
		Data: []byte("job \"j\" {\n\tprioritty = \"é\" # x\n  ui {\n  }\n\ttask \"t\" {\n\t\tdriver = " +
			"\"exec\"\n\t}\n}\n")}, Inputs{})
	var plain, colored strings.Builder
	if err := ds.WriteTo(&plain, false, 0); err != nil {
		t.Fatal(err)
	}
	want := "a.hcl:2:2: error: unknown name \"prioritty\" in job \"j\"; did you mean \"priority\"?\n" +
		"     2 |  prioritty = \"é\" # x\n       |  ^^^^^^^^^\n\n" +
		"a.hcl:3:3: warning: ui is ignored\n     3 |   ui {\n       |   ^^\n"
	if diff := cmp.Diff(want, plain.String()); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
	if err := ds.WriteTo(&colored, true, 80); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(colored.String(), "\x1b[1;31merror:\x1b[0m") || !strings.Contains(colored.String(),
		"\x1b[1;33mwarning:\x1b[0m") {
		t.Errorf("no color in %q", colored.String())
	}
	if got, want := ds.Error(), `a.hcl:2:2: unknown name "prioritty" in job "j"; did you mean "priority"?`; got != want {
		t.Errorf("Error is %q, want %q", got, want)
	}
	if got, want := strings.Join(wrap("aa bb cc dd", 5), "|"), "aa bb|cc dd"; got != want {
		t.Errorf("wrapped to %q, want %q", got, want)
	}
}

// TestManyErrors checks that only the first errors are shown, followed by the number of the rest.
func TestManyErrors(t *testing.T) {
	_, ds := Parse(Source{Name: "j", Data: jobWith(strings.Repeat("  nonsense {}\n", MaxDiagnostics+7))}, Inputs{})
	if got, want := len(ds), MaxDiagnostics+1; got != want {
		t.Errorf("got %d diagnostics, want %d", got, want)
	}
	if got := ds[len(ds)-1].Message; !strings.Contains(got, "not shown: 7") {
		t.Errorf("the last one is %q", got)
	}
}

// TestInputFiles checks the errors for invalid variable files.
func TestInputFiles(t *testing.T) {
	for text, want := range map[string]string{
		"a {\n}\n":                       "only names and values",
		"a = ":                           "expression",
		"a = local.x":                    "may not refer to anything",
		`{"a": }`:                        "invalid JSON",
		`{"b": 1}`:                       `declares no variable "b"`,
		"a = 1e999999999":                "evaluation limit exceeded",
		"a = " + strings.Repeat("[", 65): "nested deeper",
		strings.Repeat("#", MaxSource+1): "larger than 1048576 bytes",
	} {
		src := Source{Name: "j", Data: append([]byte("variable \"a\" {}\n"), jobWith("")...)}
		_, ds := Parse(src, Inputs{Strict: true, VarFiles: []Source{{Name: "v", Data: []byte(text)}}})
		if !strings.Contains(ds.Error(), want) || len(ds) > 1 && !strings.Contains(want, "declares") {
			t.Errorf("%.40q: got %q, want %q in it and nothing else", text, ds.Error(), want)
		}
	}
}

// BenchmarkParse parses 100 groups of two tasks.
func BenchmarkParse(b *testing.B) {
	var s strings.Builder
	s.WriteString("variable \"image\" {\n  default = \"busybox\"\n}\njob \"big\" {\n")
	for i := range 100 {
		fmt.Fprintf(&s, "group \"g%d\" {\n count = %d\n network {\n port \"http\" {\n to = 8080\n}\n}\n", i, i)
		fmt.Fprintf(&s, " task \"a\" {\n driver = \"docker\"\n config {\n image = \"${var.image}:%d\"\n args = "+
			"[\"serve\", format(\":%%d\", 8080)]\n }\n", i)
		fmt.Fprintf(&s, " env = { A = \"x%d\", B = upper(\"y\") }\n resources {\n cpu = 100\n memory = 64\n}\n}\n "+
			"task \"b\" {\n driver = \"exec\"\n}\n}\n", i)
	}
	s.WriteString("}\n")
	src := Source{Name: "big", Data: []byte(s.String())}
	b.ReportAllocs()
	for b.Loop() {
		if _, ds := Parse(src, Inputs{}); ds.HasErrors() {
			b.Fatal(ds.Error())
		}
	}
}
