package state

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// withCheck gives a job's group a service with one check.
func withCheck(j *Job) *ServiceCheck {
	g := &j.TaskGroups[0]
	g.Services = []Service{{Name: "web", Provider: "nomad", PortLabel: "8080", Checks: []ServiceCheck{{
		Name: "up", Type: CheckHTTP, Path: "/", Interval: 10 * time.Second, Timeout: time.Second,
	}}}}
	return &g.Services[0].Checks[0]
}

// TestServicesNeedLevel3 checks that services require level 3, because older servers would drop them.
func TestServicesNeedLevel3(t *testing.T) {
	of := map[string]func(*Job){
		"group": func(j *Job) { withCheck(j) },
		"task": func(j *Job) {
			withCheck(j)
			task(j).Services, group(j).Services = group(j).Services, nil
		},
	}
	for name, give := range of {
		j := testJob("a", 1)
		give(j)
		if got := (RegisterJob{Job: j}).info().level; got != 3 {
			t.Errorf("the service of a %s needs level %d", name, got)
		}
	}
}

func TestValidateChecks(t *testing.T) {
	for want, change := range map[string]func(*Job, *ServiceCheck){
		"": func(*Job, *ServiceCheck) {},
		"service[0].check[0].interval: must be at least 1s, got 10ms": func(_ *Job, c *ServiceCheck) {
			c.Interval = 10 * time.Millisecond
		},
		"service[0].check[0].path: an http check requires a path": func(_ *Job, c *ServiceCheck) { c.Path = "" },
		"service[0].check[0]: a check of type http requires a port": func(j *Job, _ *ServiceCheck) {
			j.TaskGroups[0].Services[0].PortLabel = ""
		},
		`service[0].check[0].port: the group has no port "x"; add network`: func(_ *Job, c *ServiceCheck) {
			c.PortLabel = "x"
		},
		"service[0].check[0].command: a script check requires a command": func(_ *Job, c *ServiceCheck) {
			c.Type = CheckScript
		},
		`service[0].check[0].task: the group has no task "x"`: func(_ *Job, c *ServiceCheck) { c.TaskName = "x" },
		"service[0].check[0].check_restart.limit: must be at least 0": func(_ *Job, c *ServiceCheck) {
			c.CheckRestart = &CheckRestart{Limit: -1}
		},
		`service[0].check[0].type: invalid value "udp"; must be one of http, tcp`: func(_ *Job, c *ServiceCheck) {
			c.Type = "udp"
		},
	} {
		j := testJob("a", 1)
		change(j, withCheck(j))
		err := j.Validate()
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestDiffServices(t *testing.T) {
	before, after := testJob("a", 1), testJob("a", 1)
	withCheck(before)
	c := withCheck(after)
	c.Timeout = 2 * time.Second
	c.Header = map[string][]string{"Host": {"a"}}
	c.CheckRestart = &CheckRestart{Limit: 3, Grace: time.Minute}
	const at = "group.web.service.web.check.up."
	want := []DiffLine{
		{at + "check_restart.grace", "", "1m0s"}, {at + "check_restart.limit", "", "3"},
		{at + "header.Host", "", `["a"]`}, {at + "timeout", "1s", "2s"},
	}
	if diff := cmp.Diff(want, DiffJobs(before, after)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
