package netleader

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestOnlyChangedJobsAreSent(t *testing.T) {
	c := newPodCluster(t, 2)
	dump := podJob("ops", "dump", 1, 1, nil)
	c.run(dump)
	c.run(podJob("ops", "other", 1, 1, nil))
	c.run(podJob("default", "blog", 1, 1, map[string]string{state.MetaNetworkPrefix + "blog": ""}))
	c.run(podJob("default", "shop", 1, 1, map[string]string{
		state.MetaNetworkPrefix + "shop": "", state.MetaAllowJobs: "ops/dump",
	}))
	c.receive(c.send())

	c.togglePod(dump)
	u := c.receive(c.send())
	var jobs []state.JobKey
	for _, part := range u.JobIsolation {
		jobs = append(jobs, part.Job)
	}
	if got := fmt.Sprint(jobs); u.Isolation != nil || got != "[{default shop} {ops dump}]" {
		t.Errorf("got the parts of %s, and the whole: %t", got, u.Isolation != nil)
	}

	c.oldAgent = true
	c.togglePod(dump)
	if u = c.receive(c.send()); u.Isolation == nil || len(u.Isolation.Pods["ops"]) != 2 {
		t.Errorf("an old agent gets %+v", u.Isolation)
	}
}

// After any changes, a node that has missed some of them has what a new server would derive.
func TestIsolationFollowsRandomChanges(t *testing.T) {
	c, random := newPodCluster(t, 3), rand.New(rand.NewPCG(1, 2))
	pick := func(texts ...string) string { return texts[random.IntN(len(texts))] }

	for step := range 400 {
		namespace, id := pick("default", "bank"), pick("a", "a-b", "b", "c")
		switch j := c.store.Snapshot().Job(namespace, id); {
		case j == nil || j.Stop:
			var meta map[string]string
			if network := pick("", "x", "y"); network != "" {
				meta = map[string]string{state.MetaNetworkPrefix + network: "", state.MetaInternal: pick("", network),
					state.MetaAllowJobs: pick("", "a", "bank/b")}
			}
			j = podJob(namespace, id, 1+random.IntN(2), 1, meta)
			j.TaskGroups[0].Services[0].Tags = []string{pick("", "traefik.http.routers.r.service=b-0")}
			c.apply(state.RegisterJob{Job: j})
		case random.IntN(30) == 0:
			c.apply(state.PutNamespace{Namespace: &state.Namespace{Name: namespace, Isolated: step%2 == 0}})
		case random.IntN(6) == 0:
			c.apply(state.StopJob{Namespace: namespace, JobID: id, Purge: step%2 == 0})
		default:
			c.togglePod(j)
		}

		data := c.send()
		if random.IntN(3) > 0 {
			c.receive(data)
			got, _ := json.Marshal(c.node.Isolation)
			if want, _ := json.Marshal(c.store.Snapshot().NetIsolation()); string(got) != string(want) {
				t.Fatalf("step %d:\n got %s\nwant %s", step, got, want)
			}
		}
	}
}
