package job

import (
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

func TestOnlyALastingWrongListenerIsFatal(t *testing.T) {
	m := &versionMonitor{jobWatcher: &jobWatcher{job: &state.Job{TaskGroups: []state.TaskGroup{{
		Tasks: []state.Task{{Name: "t", Services: []state.Service{{Checks: []state.ServiceCheck{{Name: "up"}}}}}},
	}}}}}
	starting, wrong := cause.NotListening, cause.ListensElsewhere
	steps := []cause.Code{starting, starting, wrong, starting, wrong, wrong}

	for i, code := range steps {
		m.allocs = []api.AllocListItem{{DesiredStatus: state.DesiredRun, ClientStatus: state.ClientRunning,
			TaskStates: map[string]state.TaskState{"t": {Checks: []state.CheckState{{Cause: code}}}}}}
		reason := m.lastingFault(time.Unix(int64(60*i), 0), state.VerdictInProgress, state.VerdictCounts{})
		if got, want := reason != "", i == len(steps)-1; got != want {
			t.Errorf("minute %d: the reason is %q", i, reason)
		}
	}
}

func TestFailingCheckIsFatalAtHealthyDeadline(t *testing.T) {
	g := state.TaskGroup{
		Tasks: []state.Task{{Name: "t", Services: []state.Service{{Checks: []state.ServiceCheck{{Name: "up"}}}}}},
	}
	g.Update.HealthyDeadline = 5 * time.Minute
	m := &versionMonitor{jobWatcher: &jobWatcher{job: &state.Job{TaskGroups: []state.TaskGroup{g}}}}
	m.allocs = []api.AllocListItem{{DesiredStatus: state.DesiredRun, ClientStatus: state.ClientRunning,
		TaskStates: map[string]state.TaskState{"t": {Checks: []state.CheckState{{Status: state.CheckCritical}}}}}}

	for minute := range int64(6) {
		reason := m.lastingFault(time.Unix(60*minute, 0), state.VerdictInProgress, state.VerdictCounts{})
		if got, want := reason != "", minute == 5; got != want {
			t.Errorf("minute %d: the reason is %q", minute, reason)
		}
	}
}

func TestRouteURLs(t *testing.T) {
	got := routeURLs([]state.IngressRoute{
		{Route: state.Route{Rule: "Host(`a.test`)", Entry: state.EntryHTTPS}},
		{Route: state.Route{Rule: "Host(`a.test`) || Host(`b.test`) && PathPrefix(`/api`) && !Path(`/api/x`)"}},
		{Route: state.Route{Rule: "PathPrefix(`/docs`)"}},
		{Route: state.Route{Rule: "HostRegexp(`^x[0-9]+`)"}},
		{TCP: 5432},
		{Route: state.Route{Rule: "Host(`c.test`)", Entry: "admin/any"}},
		{Route: state.Route{Rule: "Host(`d.test`)", Entry: "lan/https"}},
		{Route: state.Route{Rule: "Host(`e.test`)", Entry: "unread/http"}},
		{Route: state.Route{Entry: "admin/udp"}},
	}, []state.EntryPoint{{Name: "admin", Ports: []int{8443}, TLS: true}, {Name: "lan", Ports: []int{80, 443}}})
	want := []string{
		"http://<any node>/docs", "http://b.test/api", "http://e.test:<port of unread>", "https://a.test",
		"https://c.test:8443", "https://d.test", "tcp://<any node>:5432", "udp://<any node>:8443",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRollbackIncludesStoppingTheCanary(t *testing.T) {
	m := &versionMonitor{revertReason: "failed"}
	for canaries, want := range []bool{false, true} {
		v := state.Verdict{Code: state.VerdictSucceeded, Total: state.VerdictCounts{Superseded: canaries}}
		if got := m.postpones(t.Context(), v); got != want {
			t.Errorf("with %d canaries, monitoring continues is %t, want %t", canaries, got, want)
		}
	}
}
