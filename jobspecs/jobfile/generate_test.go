package jobfile

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
)

type (
	settings = deploy.JobSettings
	version  = deploy.JobGenerateResponse
)

func pointer[T any](v T) *T { return &v }

func try(old *version, s settings) (*version, error) {
	req := deploy.JobGenerateRequest{Name: "shop", Settings: s, Job: old.Job, Submission: old.Submission}
	return Generate(req, jobspecs.SubmissionParser(nil))
}

func apply(t *testing.T, old *version, s settings) *version {
	t.Helper()
	v, err := try(old, s)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func shop(t *testing.T) *version {
	return apply(t, &version{}, settings{Image: "shop:1", Port: 8080})
}

func written(t *testing.T, source string) *version {
	t.Helper()
	text := &state.Submission{Source: source, Format: state.FormatHCL}
	job, err := jobspecs.SubmissionParser(nil)(text)
	if err != nil {
		t.Fatal(err)
	}
	return &version{Job: job, Submission: text}
}

// wantChanges compares the last parts of the paths at which two versions differ.
func wantChanges(t *testing.T, before, after *version, want string) {
	t.Helper()
	var got []string
	for _, d := range state.DiffJobs(before.Job, after.Job) {
		got = append(got, d.Path[strings.LastIndex(d.Path, ".")+1:]+"="+d.New)
	}
	if got := strings.Join(got, " "); got != want {
		t.Errorf("changes are %q, want %q", got, want)
	}
}

const handwritten = `variable "tag" { default = "1" }
job "shop" {
  group "g" {
    task "app" {
      driver = "docker"
      config { image = "shop:${var.tag}" } # ours
      resources { cpu = 20 }
      env { # first
        A = "1"
        B = "${NOMAD_ALLOC_ID}"
      }
    }
    task "proxy" {
      driver = "docker"
      config { image = "proxy" }
      env = { C = "${NOMAD_ALLOC_ID}" }
    }
  }
}`

func TestUpdateKeepsScalingDigestsAndEdits(t *testing.T) {
	old := written(t, handwritten)
	g := old.Job.Group("g")
	g.Count, g.Networks = 4, []state.Network{{Mode: state.NetworkBridge}}
	g.Task("app").Config["image"] = "shop:1@sha256:a"
	g.Task("proxy").Config["image"] = "proxy:latest@sha256:b"
	g.Task("proxy").Resources.MemoryMB = 77

	v := apply(t, old, settings{Task: "app", MemoryMB: 64, RemoveEnv: []string{"A"}})
	wantChanges(t, old, v, "A= memory=64 fail_fast=true")
	for _, want := range []string{"# ours", "${var.tag}", "count = 4", "memory = 77"} {
		if !strings.Contains(v.Submission.Source, want) {
			t.Errorf("the file lacks %q:\n%s", want, v.Submission.Source)
		}
	}

	wantChanges(t, v, apply(t, v, settings{Task: "app", Image: "shop:1"}), "image=shop:1")
	wantChanges(t, v, apply(t, v, settings{Task: "proxy", Env: map[string]string{"x.y": "1"}}), "y=1")
}

func TestJobWithoutEditableFile(t *testing.T) {
	for name, source := range map[string]*state.Submission{
		"none":           nil,
		"missing input":  {Source: strings.Replace(handwritten, `default = "1"`, "", 1)},
		"unstored input": {Source: strings.Replace(handwritten, `default = "1"`, `default = "0"`, 1)},
	} {
		old := &version{Job: written(t, handwritten).Job, Submission: source}
		v := apply(t, old, settings{Task: "proxy", Image: "proxy:2"})
		wantChanges(t, old, v, "image=proxy:2 fail_fast=true")
		if v.Submission != nil || source != nil && len(v.Warnings) != 1 {
			t.Errorf("%s: got the source %v and the warnings %q", name, v.Submission, v.Warnings)
		}
		if _, err := try(old, settings{Task: "proxy", Port: 80}); err == nil {
			t.Errorf("%s: the port was ignored", name)
		}
	}
}

func TestSettingsAreRepeatableAndRemovable(t *testing.T) {
	hosts := []string{"shop.io"}
	for _, c := range [][2]settings{
		{{Env: map[string]string{"A": "1"}}, {RemoveEnv: []string{"A"}}},
		{{Secrets: []string{"KEY"}}, {RemoveSecrets: []string{"KEY"}}},
		{{Hosts: hosts}, {RemoveHosts: hosts}},
		{{Publish: pointer(true)}, {Publish: pointer(false)}},
		{{CheckPath: pointer("/up")}, {CheckPath: pointer("")}},
	} {
		v := apply(t, shop(t), c[0])
		if v.Job.SpecEqual(shop(t).Job) {
			t.Errorf("%+v changed nothing", c[0])
		}
		if diff := cmp.Diff(v.Submission, apply(t, v, c[0]).Submission); diff != "" {
			t.Error("repeated:", diff)
		}
		if diff := cmp.Diff(shop(t).Submission, apply(t, v, c[1]).Submission); diff != "" {
			t.Error("removed:", diff)
		}
	}
}

func TestNewPortOrPathIsNotAppliedInPlace(t *testing.T) {
	for _, s := range []settings{{Port: 81}, {CheckPath: pointer("/up")}} {
		if state.SameWork(shop(t).Job, apply(t, shop(t), s).Job, "shop") {
			t.Errorf("%+v would change the check of the serving allocation", s)
		}
	}
}

func TestTLS(t *testing.T) {
	v := shop(t)
	var previous []string
	for _, step := range []struct {
		host, mode, want string
		redirect         bool
	}{
		{"shop.localhost", "", "", false},
		{"shop.example.com", "", "auto", false},
		{"shop.io", "", "auto", true},
		{"*.shop.io", "", "", false},
		{"a.io", "off", "off", false},
		{"b.io", "", "off", false},
		{"c.test", "manual", "", true},
		{"d.io", "", "", true},
	} {
		v = apply(t, v, settings{Hosts: []string{step.host}, RemoveHosts: previous, TLS: step.mode})
		previous = []string{step.host}
		want := &state.Ingress{Hosts: previous, TLS: step.want, Redirect: step.redirect}
		if diff := cmp.Diff(want, v.Job.TaskGroups[0].Services[0].Ingress); diff != "" {
			t.Error(diff)
		}
	}
}

func TestVolumeHasOneWriterAndStays(t *testing.T) {
	v := apply(t, shop(t), settings{Volume: "/data", VolumeMB: 2048})
	if u := v.Job.TaskGroups[0].Update; u.Canary != 0 || !u.AutoRevert {
		t.Errorf("the update block is %+v", u)
	}
	wantChanges(t, v, apply(t, v, settings{Volume: "/data/"}), "")
	wantChanges(t, v, apply(t, v, settings{VolumeReplicas: pointer(1)}), "singleton=true replicas=1")

	for want, s := range map[string]settings{
		"cannot shrink":     {VolumeMB: 1024},
		"one writer":        {Count: pointer(2)},
		"would be detached": {Volume: "other:/data"},
		"add a second":      {Volume: "/srv"},
		"but not at /srv":   {Volume: "shop-data:/srv"},
		"invalid volume":    {Volume: "/host:/data"},
	} {
		if _, err := try(v, s); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestTaskSelection(t *testing.T) {
	if _, err := try(written(t, handwritten), settings{Image: "a"}); err == nil {
		t.Error("one of two tasks was chosen")
	}

	const added = "task \"cache\" {\ndriver = \"docker\"\nconfig { image = \"redis\" }\n}\ntask \""
	old := written(t, strings.Replace(shop(t).Submission.Source, `task "`, added, 1))
	if v := apply(t, old, settings{Image: "a"}); v.Task != "shop" {
		t.Errorf("task %q was changed", v.Task)
	}
}

func FuzzEnvValueIsKept(f *testing.F) {
	for _, value := range []string{"", "\"\\\n\t\x01", "${var.x}", "$${a}", "%{ if }", "$%{", "%%{$", "${file(1)}"} {
		f.Add(value)
	}
	f.Fuzz(func(t *testing.T, value string) {
		if len(value) > 1000 || strings.ContainsFunc(value, func(r rune) bool { return r == 0 || r > 0xff }) {
			t.Skip("HCL normalizes Unicode")
		}
		v := apply(t, shop(t), settings{Env: map[string]string{"A": value}})
		if got := v.Job.TaskGroups[0].Tasks[0].Env["A"]; got != value {
			t.Errorf("got %q, want %q", got, value)
		}
	})
}

func TestMalformedRequests(t *testing.T) {
	old := shop(t)
	if _, err := try(old, settings{Hosts: []string{"shop..com"}}); err == nil {
		t.Error("a host name with an empty label is accepted")
	}

	old.Job.TaskGroups = []state.TaskGroup{{Name: "shop"}, old.Job.TaskGroups[0]}
	if _, err := try(old, settings{Image: "shop:2"}); err == nil {
		t.Error("two groups with the same name are accepted")
	}
}

func TestWarnsOfAnUnfinishedDeployment(t *testing.T) {
	old := shop(t)
	old.Job.Rollout = &state.Rollout{Status: state.RolloutRunning}

	got := apply(t, old, settings{CPU: 200}).Warnings
	if len(got) != 1 || !strings.Contains(got[0], "still being deployed") {
		t.Errorf("the warnings are %q", got)
	}
}
