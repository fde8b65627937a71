package agenttest

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// secretPod returns a job whose task gets a key of secrets/db as $VALUE.
func secretPod(key string) *state.Job {
	j := rollingJob("web", 1, "0")
	g := &j.TaskGroups[0]
	g.Pod = &state.Pod{TemplateHash: key}
	g.Tasks[0].Templates = []state.Template{{
		EmbeddedTmpl: `{{ droverSecretEnv "secrets/db" false "db" "VALUE" "` + key + `" }}`,
		DestPath:     "secrets/.db.env", Envvars: true, ChangeMode: state.ChangeRestart, Perms: "0600",
	}}
	return j
}

func withoutPodBlock(j *state.Job) *state.Job {
	j.TaskGroups[0].Pod = nil
	return j
}

func asBatchPod(j *state.Job) *state.Job {
	j.Type = state.JobTypeBatch
	j.TaskGroups[0].Update, j.TaskGroups[0].Migrate = Job("web", 1).TaskGroups[0].Update, state.MigrateStrategy{}
	return j
}

// podSecrets drives a cluster that runs one secretPod.
type podSecrets struct {
	*Cluster
	client *api.Client
}

// withSecretPod starts j with the items a=1 and b=1.
func withSecretPod(t *testing.T, j *state.Job, test func(*testing.T, podSecrets)) {
	inBubble(t, Options{Servers: 1}, func(t *testing.T, c *Cluster) {
		p := podSecrets{c, c.Nodes[0].API}
		p.put("a=1 b=1")
		p.check(c.Run(c.Nodes[0], j))
		p.expect("1", 1)
		test(t, p)
	})
}

func (p podSecrets) check(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func parsePodItems(text string) map[string]string {
	items := map[string]string{}
	for _, item := range strings.Fields(text) {
		key, value, _ := strings.Cut(item, "=")
		items[key] = value
	}
	return items
}

func (p podSecrets) put(items string) {
	_, err := p.client.PutVariable(p.t.Context(), "secrets/db", parsePodItems(items), nil, api.WriteOptions{})
	p.check(err)
}

func (p podSecrets) variable() *api.Variable {
	v, _, err := p.client.Variable(p.t.Context(), "secrets/db", nil, api.QueryOptions{})
	p.check(err)
	return v
}

func (p podSecrets) jobIndex() uint64 {
	j, _, err := p.client.Job(p.t.Context(), "web", api.QueryOptions{})
	p.check(err)
	return j.JobModifyIndex
}

func (p podSecrets) apply(j *state.Job, index uint64, items string) error {
	_, err := p.client.ApplyJobs(p.t.Context(), &api.ApplyRequest{
		Jobs: []api.ApplyJob{{Job: j, JobModifyIndex: index}},
		Variables: []api.ApplyVariable{{
			Namespace: "default", Path: "secrets/db", Items: parsePodItems(items),
			ModifyIndex: p.variable().ModifyIndex,
		}},
	}, api.WriteOptions{})
	return err
}

// expect checks the value of the only running task, and how many allocations there have been.
func (p podSecrets) expect(value string, total int) {
	p.t.Helper()
	time.Sleep(30 * time.Second)

	var values []string
	for _, id := range p.Nodes[0].Machine.Running() {
		spec, _ := p.Nodes[0].Machine.Spec(id)
		values = append(values, spec.Env["VALUE"])
	}
	allocs, err := p.Allocs(p.Nodes[0], "web")
	if err != nil || len(allocs) != total || !slices.Equal(values, []string{value}) {
		p.t.Fatalf("got %q after %d allocations, want %q after %d: %v", values, len(allocs), value, total, err)
	}
}

func (p podSecrets) expectStale(allocs int, problem bool) {
	p.t.Helper()
	o, err := p.client.Overview(p.t.Context())
	p.check(err)

	reported := slices.ContainsFunc(o.Problems, func(x state.Problem) bool { return x.Kind == state.ProblemVariable })
	if stale := p.variable().StaleAllocations; len(stale) != allocs || reported != problem {
		p.t.Fatalf("want %d stale allocations and problem=%t, got %v and %+v", allocs, problem, stale, o.Problems)
	}
}

func TestPodIsReplacedForUsedKeys(t *testing.T) {
	withSecretPod(t, secretPod("a"), func(t *testing.T, p podSecrets) {
		p.put("a=1 c=2")
		p.expectStale(0, false)
		p.expect("1", 1)

		before := p.jobIndex()
		p.put("a=2")
		time.Sleep(time.Second)
		p.put("a=3")
		p.expectStale(1, false)
		p.expect("3", 2)

		err := p.apply(secretPod("b"), 1, "b=4")
		if !errors.Is(err, api.ErrConflict) || p.variable().Items["a"] != "3" {
			t.Fatalf("a refused apply must write nothing: %v", err)
		}
		p.check(p.apply(secretPod("b"), before, "b=4")) // the renewal is no concurrent change
		p.expect("4", 3)
	})
}

func TestPodOutlivesItsKey(t *testing.T) {
	withSecretPod(t, secretPod("a"), func(t *testing.T, p podSecrets) {
		machine := p.Nodes[0].Machine
		p.put("renamed=2")
		time.Sleep(time.Minute)
		p.check(machine.Exit(machine.Running()[0], runtime.Exit{Code: 1}))
		p.expect("1", 2)
		time.Sleep(time.Minute)
		p.expectStale(1, true)

		p.put("a=3")
		p.expect("3", 3)
		p.expectStale(0, false)
	})
}

func TestGroupBecomesPodWithItsValues(t *testing.T) {
	withSecretPod(t, withoutPodBlock(secretPod("a")), func(_ *testing.T, p podSecrets) {
		p.check(p.apply(secretPod("a"), p.jobIndex(), "a=1 b=2"))
		p.expect("1", 1)
		p.put("a=2")
		p.expect("2", 2)
	})
}

func TestGroupBecomesPodWithNewValues(t *testing.T) {
	withSecretPod(t, withoutPodBlock(secretPod("a")), func(_ *testing.T, p podSecrets) {
		p.check(p.apply(secretPod("a"), p.jobIndex(), "a=2"))
		p.expect("2", 2)
	})
}

func TestBatchPodKeepsItsValues(t *testing.T) {
	j := asBatchPod(secretPod("a"))

	withSecretPod(t, j, func(_ *testing.T, p podSecrets) {
		p.check(p.apply(j, p.jobIndex(), "a=2"))
		p.expect("1", 1)
		p.expectStale(1, false)
	})
}
