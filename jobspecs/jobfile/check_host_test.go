package jobfile

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

func sentHost(v *version) string {
	return strings.Join(v.Job.TaskGroups[0].Services[0].Checks[0].Header["Host"], ",")
}

func TestCheckFollowsTheHostNames(t *testing.T) {
	v := apply(t, &version{}, settings{Image: "shop:1", Port: 80, CheckPath: new("/up"), Hosts: []string{"*.a.test"}})
	if got := sentHost(v); got != "www.a.test" {
		t.Errorf("the check of a wildcard sends %q", got)
	}

	for _, step := range []struct {
		change settings
		want   string
	}{
		{settings{Hosts: []string{"b.test", "c.test"}}, "b.test"},
		{settings{Hosts: []string{"d.test"}}, "b.test"},
		{settings{RemoveHosts: []string{"b.test"}}, "c.test"},
		{settings{CheckPath: new("")}, ""},
		{settings{CheckPath: new("/up")}, "c.test"},
		{settings{RemoveHosts: []string{"*.a.test", "c.test", "d.test"}}, ""},
	} {
		next := apply(t, v, step.change)
		if got := sentHost(next); got != step.want {
			t.Errorf("%+v: the check sends %q, want %q", step.change, got, step.want)
		}
		if inPlace := state.SameWork(v.Job, next.Job, "shop"); inPlace != (sentHost(v) == step.want) {
			t.Errorf("%+v: applied in place: %t", step.change, inPlace)
		}
		v = next
	}
}

func TestExistingJobKeepsItsCheckAndKillTimeout(t *testing.T) {
	all := settings{Image: "shop:1", Port: 80, CheckPath: new("/up"), Hosts: []string{"a.test"}}
	source := apply(t, &version{}, all).Submission.Source

	older := written(t, regexp.MustCompile(`kill_timeout.*|header \{[^}]*\}| a\.test`).ReplaceAllString(source, ""))
	wantChanges(t, older, apply(t, older, all), "")

	edited := written(t, strings.Replace(source, `Host = ["a.test"]`, `Host = ["mine"]`, 1))
	if got := sentHost(apply(t, edited, settings{CheckPath: new("/ready")})); got != "mine" {
		t.Errorf("the user's header became %q", got)
	}

	renamed := written(t, regexp.MustCompile(`hosts\s*=.*`).ReplaceAllString(source, `hosts = ["b.test"]`))
	if got := sentHost(apply(t, renamed, settings{Hosts: []string{"b.test"}})); got != "b.test" {
		t.Errorf("after an older client has changed the host name, the check sends %q", got)
	}
}

func TestTimeouts(t *testing.T) {
	if got := shop(t).Job.TaskGroups[0].Tasks[0].KillTimeout; got != 30*time.Second {
		t.Errorf("a new job has %s to exit", got)
	}

	v := apply(t, shop(t), settings{KillTimeout: time.Minute})
	wantChanges(t, shop(t), v, "kill_timeout=1m0s")
	if len(v.Warnings) != 0 {
		t.Errorf("a long kill timeout has the warnings %q", v.Warnings)
	}
	if _, err := try(v, settings{BeforeTimeout: time.Hour}); err == nil {
		t.Error("a timeout without a command is accepted")
	}
}

func TestCertificateWarningNamesTheAddedHost(t *testing.T) {
	v := apply(t, apply(t, shop(t), settings{Hosts: []string{"a.test"}}), settings{Hosts: []string{"b.test"}})
	if len(v.Warnings) != 1 || !strings.Contains(v.Warnings[0], "b.test") {
		t.Errorf("the warnings are %q", v.Warnings)
	}
}

func TestCheckFollowsChangedSettings(t *testing.T) {
	hosts := []string{"*.a.test", "b.test"}
	v := apply(t, &version{}, settings{Image: "shop:1", Port: 80, CheckPath: new("/up"), Hosts: hosts})
	for _, step := range []struct {
		change
		want string
	}{
		{change{RemoveHost: "b.test"}, "www.a.test"},
		{change{AddHost: "c.test", Like: "*.a.test"}, "www.a.test"},
		{change{RemoveHost: "*.a.test"}, "c.test"},
		{change{RemoveHost: "c.test"}, "c.test"},
		{change{AddHost: "d.test"}, "d.test"},
	} {
		step.Group = "shop"
		next, err := tryChange(v, step.change)
		if err != nil || next.Submission == nil {
			t.Fatalf("%+v: got %+v, %v", step.change, next, err)
		}

		file := written(t, next.Submission.Source)
		if sentHost(next) != step.want || sentHost(file) != step.want {
			t.Errorf("%+v: the job has %q and its file %q, want %q", step.change, sentHost(next), sentHost(file),
				step.want)
		}
		if inPlace := state.SameWork(v.Job, next.Job, "shop"); inPlace != (sentHost(v) == step.want) {
			t.Errorf("%+v: applied in place: %t", step.change, inPlace)
		}
		if !state.SameWork(file.Job, next.Job, "shop") {
			t.Errorf("%+v: the file has other tasks", step.change)
		}
		v = next
	}
}

func TestHandwrittenCheckLosesRemovedHost(t *testing.T) {
	const tags = "tags = [\"traefik.http.routers.w.rule=Host(`a.io`) || Host(`b.io`)\"]"
	for header, want := range map[string]string{
		`header = { Host = ["a.io"], Accept = ["*/*"] }`: "b.io",
		`header { Host = ["a.io"] }`:                     "b.io",
		`header { Host = ["localhost"] }`:                "localhost",
	} {
		check := "\ncheck {\ntype = \"http\"\npath = \"/\"\ninterval = \"5s\"\ntimeout = \"2s\"\n" + header + "\n}"
		got, err := tryChange(webWith(t, service(tags+check)), change{RemoveHost: "a.io"})
		if err != nil || got.Submission == nil {
			t.Fatalf("%s: got %+v, %v", header, got, err)
		}
		if sentHost(got) != want || !state.SameChecks(got.Job, written(t, got.Submission.Source).Job, "web") {
			t.Errorf("%s: got %q, want %q, and the file\n%s", header, sentHost(got), want, got.Submission.Source)
		}
	}
}
