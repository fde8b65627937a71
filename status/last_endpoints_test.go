package status

import (
	"strings"
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// checkedReplicas returns a cluster with a replica of the service web for each word. A word describes the replica's
// check, and ends with "!" for a canary.
func checkedReplicas(t *testing.T, words string) (c *st.Cluster, allocs []*state.Alloc) {
	c = st.New(t)
	j := c.AddJob("web")
	j.TaskGroups[0].Services = []state.Service{
		{Name: "web", PortLabel: "80", Checks: []state.ServiceCheck{{Name: "up", Type: state.CheckHTTP}}},
	}
	c.Add(&state.ServiceName{Namespace: j.Namespace, Name: "web", Jobs: []string{"web"}})

	checks := map[string]state.CheckState{
		"ready":  {Status: state.CheckPassing},
		"slow":   {Status: state.CheckCritical, Cause: cause.CheckTimedOut},
		"damped": {Status: state.CheckCritical, Cause: cause.CheckDamped},
		"dead":   {Status: state.CheckCritical, Cause: cause.NotListening},
		"failed": {Status: state.CheckCritical}, // older agents report a timeout like this too
	}
	for i, word := range strings.Fields(words) {
		a := c.AddAlloc(j, "a")
		a.Index = i
		word, a.Canary = strings.CutSuffix(word, "!")
		a.TaskStates = state.MakeTaskStates(map[string]state.TaskState{
			"main": {State: state.TaskRunning, StartedAt: 1, Checks: []state.CheckState{checks[word]}},
		})
		allocs = append(allocs, a)
	}
	return c, allocs
}

// traffic returns a letter for each allocation: r if it is ready, k if it keeps its traffic, and - if it gets none.
func traffic(snap *state.Snapshot) (letters string) {
	keeps := KeepsTraffic(snap)
	for _, o := range snap.Offers(state.NamespaceDefault, "web") {
		switch {
		case snap.Ready(o.Alloc):
			letters += "r"
		case o.Why == "" && keeps(o.Alloc) && !snap.Healthy(o.Alloc):
			letters += "k"
		case o.Why != "" && !keeps(o.Alloc):
			letters += "-"
		}
	}
	return letters
}

func TestServiceKeepsItsLastEndpoints(t *testing.T) {
	for replicas, want := range map[string]string{
		"slow":             "k",
		"slow slow slow":   "kkk",
		"slow dead failed": "k--",
		"slow ready":       "-r",
		"damped failed":    "k-",
		"damped ready":     "-r",
		"damped slow":      "k-",
		"ready slow!":      "r-",
		"slow ready!":      "kr",
		"slow slow!":       "kk",
	} {
		c, _ := checkedReplicas(t, replicas)
		if got := traffic(c.Snapshot()); got != want {
			t.Errorf("%s: got %q, want %q", replicas, got, want)
		}
	}
}

func TestSlowEndpointIsNotAlwaysKept(t *testing.T) {
	for name, change := range map[string]func(*st.Cluster, *state.Alloc){
		"node down": func(c *st.Cluster, _ *state.Alloc) { st.Down("a")(c) },
		"stopping":  func(_ *st.Cluster, a *state.Alloc) { a.DesiredStatus = state.DesiredStop },
	} {
		c, allocs := checkedReplicas(t, "slow")
		change(c, allocs[0])
		if got := traffic(c.Snapshot()); got != "-" {
			t.Errorf("%s: got %q, want no traffic", name, got)
		}
	}
}
