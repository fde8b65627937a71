package jobfile

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// history holds the versions of a job, newest first.
type history struct {
	t        *testing.T
	versions []*state.Job
	source   *state.Submission
	cause    cause.Code // of the job itself, if it differs from that of its version
}

func newHistory(t *testing.T) *history {
	v := apply(t, shop(t), settings{Env: map[string]string{"OLD": "1"}})
	return &history{t: t, versions: []*state.Job{v.Job}, source: v.Submission}
}

func (h *history) generate(s settings) *version {
	h.t.Helper()
	job := *h.versions[0]
	job.Cause = cmp.Or(h.cause, job.Cause)
	v, err := Generate(deploy.JobGenerateRequest{
		Settings: s, Job: &job, Versions: h.versions, Submission: h.source, Level: state.MaxLevel,
	}, jobspecs.SubmissionParser(nil))
	if err != nil {
		h.t.Fatal(err)
	}
	return v
}

func (h *history) add(j state.Job, why cause.Code) {
	j.Version, j.Cause = uint64(len(h.versions)), why
	h.versions = slices.Insert(h.versions, 0, &j)
}

func (h *history) succeed(s settings) {
	v := h.generate(s)
	h.add(*v.Job, "")
	h.source = v.Submission
}

func (h *history) fail(s settings) {
	h.add(*h.generate(s).Job, "")
	h.add(*h.versions[1], cause.AutoReverted)
}

func TestRetryKeepsTheMigration(t *testing.T) {
	migrate := settings{Image: "shop:2", Before: new("migrate"), BeforeTimeout: time.Hour}
	for name, c := range map[string]struct {
		then  func(*history)
		retry *string
		want  string
	}{
		"at once":        {func(*history) {}, nil, "migrate"},
		"corrected":      {func(*history) {}, new("other"), "other"},
		"removed":        {func(*history) {}, new(""), ""},
		"second failure": {func(h *history) { h.fail(settings{Image: "shop:3"}) }, nil, "migrate"},
		"scaled":         {func(h *history) { h.succeed(settings{Count: new(2)}) }, nil, "migrate"},
		"accepted":       {func(h *history) { h.cause = cause.Other }, nil, "migrate"},
		"other changes": {func(h *history) {
			h.succeed(settings{EnvFile: new("a/b")})
			h.fail(settings{MemoryMB: 11})
			h.succeed(settings{MemoryMB: 64})
		}, nil, "migrate"},
		"decided": {func(h *history) {
			h.succeed(settings{Before: new("other")})
			h.succeed(settings{Before: new("")})
		}, nil, ""},
		"removed before": {func(h *history) { h.fail(settings{Image: "shop:3", Before: new("")}) }, nil, ""},
		"manual revert": {func(h *history) {
			source := h.source
			h.succeed(settings{Image: "shop:3"})
			h.add(*h.versions[1], "")
			h.source = source
		}, nil, ""},
	} {
		h := newHistory(t)
		h.fail(migrate)
		c.then(h)

		v := h.generate(settings{Image: "shop:4", Before: c.retry})
		got := v.Job.TaskGroups[0].Tasks[0].BeforeDeploy
		want := state.BeforeDeploy{Command: c.want, Timeout: time.Hour}
		if (got == nil) != (c.want == "") || (got != nil && *got != want) {
			t.Errorf("%s: got %+v, want %q", name, got, c.want)
		}
		says := strings.Contains(strings.Join(v.Warnings, " "), "keeps its --before")
		if says != (c.want == "migrate") {
			t.Errorf("%s: the warnings are %q", name, v.Warnings)
		}
	}
}

func TestRetryNamesUndoneSettings(t *testing.T) {
	all := settings{
		Image: "shop:2", CPU: 200, MemoryMB: 64, Env: map[string]string{"KEY": "hunter2"}, RemoveEnv: []string{"OLD"},
		Command: &[]string{"serve", "hunter2"}, Arch: new("arm64"), EnvFile: new("a/b"), Secrets: []string{"TOKEN"},
		KillTimeout: time.Second, Port: 81, CheckPath: new("/up"), Publish: new(true), Hosts: []string{"a.io"},
		TLS: "off", Volume: "/data",
	}
	h := newHistory(t)
	h.fail(all)
	if got := h.generate(all).Warnings; len(got) > 0 {
		t.Errorf("the same flags cause the warnings %q", got)
	}

	h.fail(settings{Image: "shop:3", MemoryMB: 99})
	h.versions[1].Priority = 7
	var got []string
	for _, w := range h.generate(settings{CPU: 300}).Warnings {
		_, flags, _ := strings.Cut(w, ": ")
		got = append(got, flags)
	}
	want := []string{
		"--memory 99, the image shop:3, priority in the job file",
		"--check-path /up, --env-file FILE, --kill-timeout 1s, --platform linux/arm64, --port 81, --publish, " +
			"--tls off, the command after --, --env KEY=..., --secret TOKEN, --host a.io, " +
			"--volume shop-data:/data --volume-replicas 0, --remove-env OLD",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func TestRetryWithoutAFileNamesTheMigration(t *testing.T) {
	h := newHistory(t)
	h.fail(settings{Image: "shop:2", Before: new("migrate")})
	h.source = nil

	got := h.generate(settings{Image: "shop:3"}).Warnings
	if len(got) != 1 || !strings.Contains(got[0], "again: --before migrate") {
		t.Errorf("the warnings are %q", got)
	}
}

func TestRetryKeepsMiddlewares(t *testing.T) {
	h := newHistory(t)
	hosts := []string{"a.io"}
	h.fail(settings{Image: "shop:2", Hosts: hosts, Redirects: []string{"b.io"}, Middlewares: []string{"staff"}})

	v := h.generate(settings{Image: "shop:3", Hosts: hosts})
	if got := routeOf(&v.Job.TaskGroups[0]).Middlewares; !slices.Equal(got, []string{"staff"}) {
		t.Errorf("the middlewares are %q", got)
	}
	if len(v.Warnings) != 2 || !strings.HasSuffix(v.Warnings[1], "again: --redirect b.io") {
		t.Errorf("the warnings are %q", v.Warnings)
	}

	got := h.generate(settings{Image: "shop:3"}).Warnings
	if len(got) != 1 || !strings.HasSuffix(got[0], "again: --host a.io, --middleware staff, --redirect b.io") {
		t.Errorf("without a host, the warnings are %q", got)
	}
}

func TestMiddlewareOutlastsOtherVersionsUntilItIsRemoved(t *testing.T) {
	h := newHistory(t)
	staff := []string{"staff"}
	h.succeed(settings{Hosts: []string{"a.io"}})
	h.fail(settings{Image: "shop:2", Middlewares: staff})
	changed := *h.versions[0]
	changed.Priority++
	h.add(changed, "")
	h.add(*h.versions[1], "")

	h.succeed(settings{MemoryMB: 64})
	if got := routeOf(&h.versions[0].TaskGroups[0]).Middlewares; !slices.Equal(got, staff) {
		t.Errorf("the middlewares are %q", got)
	}

	h.succeed(settings{RemoveMiddlewares: staff})
	if got := routeOf(&h.generate(settings{Image: "shop:3"}).Job.TaskGroups[0]).Middlewares; len(got) > 0 {
		t.Errorf("after their removal, the middlewares are %q", got)
	}
}

func TestMigrationIsOnlyNamed(t *testing.T) {
	h := newHistory(t)
	wantNamed := func(s settings, flag string) {
		t.Helper()
		v := h.generate(s)
		same := (v.Job.TaskGroups[0].Tasks[0].BeforeDeploy == nil) == (flag != "--before ''")
		if !same || len(v.Warnings) != 1 || !strings.Contains(v.Warnings[0], "again: "+flag) {
			t.Errorf("%+v: the command is as before: %t, and the warnings are %q", s, same, v.Warnings)
		}
	}

	// The old code does not run the new command.
	h.fail(settings{Image: "shop:2", Before: new("migrate")})
	wantNamed(settings{MemoryMB: 64}, "--before migrate")
	wantNamed(settings{Image: "shop:1"}, "--before migrate")

	// The rollback has been pruned.
	h.succeed(settings{Count: new(2)})
	h.versions = slices.Delete(h.versions, 1, 2)
	h.versions[1].Rollout = &state.Rollout{Status: state.RolloutFailed}
	wantNamed(settings{Image: "shop:3"}, "--before migrate")

	// The failed version removed the command.
	h = newHistory(t)
	h.succeed(settings{Before: new("migrate")})
	h.fail(settings{Image: "shop:2", Before: new("")})
	wantNamed(settings{Image: "shop:3"}, "--before ''")
}
