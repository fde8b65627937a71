package state

import (
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestStackCostIsLinear(t *testing.T) {
	cost := func(n int) float64 {
		h := newTestStore(t).raise()
		var jobs []*Job
		for i := range n {
			j := testJob(fmt.Sprint("j", i), 1)
			j.DependsOn = []Dependency{{Job: fmt.Sprint("j", i+1), Condition: DependsHealthy}}
			j.TaskGroups[0].Services = []Service{
				{Name: j.ID, PortLabel: "80", Ingress: &Ingress{Hosts: []string{j.ID + ".example.com"}}},
			}
			j.TaskGroups[0].Tasks[0].CSIPlugin = &CSIPluginConfig{ID: j.ID, Type: CSIPluginNode}
			jobs = append(jobs, j)
		}

		cmd := h.applyCommand("shop", jobs)
		return testing.AllocsPerRun(1, func() {
			next, result := h.snap().With(h.index+1, h.snap().LeadTerm(), cmd)
			if err, failed := result.(error); failed {
				t.Fatal(err)
			}
			h.snap().TryRegistrations(jobs, false, cmd.Time)
			for _, j := range jobs {
				next.IngressWarnings(j)
			}
		})
	}

	if small, large := cost(50), cost(200); large > 4.4*small {
		t.Errorf("50 jobs take %.0f allocations, and 200 take %.0f", small, large)
	}
}

func TestConflictsAreFoundLateInAStack(t *testing.T) {
	h := newTestStore(t).raise()
	var jobs []*Job
	for i := range 20 {
		j := testJob(fmt.Sprint("j", i), 1)
		host := fmt.Sprintf("h%d.example.com", min(i, 18))
		j.TaskGroups[0].Services = []Service{{Name: j.ID, PortLabel: "80", Ingress: &Ingress{Hosts: []string{host}}}}
		jobs = append(jobs, j)
	}

	_, result := h.snap().With(h.index+1, h.snap().LeadTerm(), h.applyCommand("shop", jobs))
	if !strings.Contains(fmt.Sprint(result), `already used by job "j18"`) {
		t.Errorf("got %v", result)
	}
}

func TestMetaVariableMatchesTheEnvironment(t *testing.T) {
	key := rapid.StringOfN(rapid.RuneFrom([]rune("aA._-é")), 1, 2, -1)
	meta := rapid.MapOf(key, rapid.StringN(1, 3, -1))
	rapid.Check(t, func(t *rapid.T) {
		j, g := &Job{Meta: meta.Draw(t, "job")}, &TaskGroup{Meta: meta.Draw(t, "group")}
		task := &Task{Meta: meta.Draw(t, "task")}
		all := j.MetaVariables(g, task)
		for _, name := range append(sortedKeys(all), "META_"+key.Draw(t, "name")) {
			if got, _ := j.metaVariable(g, task, strings.TrimPrefix(name, "META_")); got != all[name] {
				t.Fatalf("%s is %q, want %q", name, got, all[name])
			}
		}
	})
}

func TestExpansionIsLimited(t *testing.T) {
	volumes, meta := testJob("a", 1000), testJob("a", 1)
	volumes.TaskGroups[0].Volumes, meta.Meta = map[string]VolumeRequest{}, map[string]string{}
	for i := range 21 {
		name := fmt.Sprint("v", i)
		volumes.TaskGroups[0].Volumes[name] = VolumeRequest{Name: name, Type: "host", Source: name, PerAlloc: true}
	}
	for i := range 1000 {
		meta.Meta[fmt.Sprint("k", i)] = ""
	}
	meta.TaskGroups[0].Tasks[0].Env = map[string]string{"A": strings.Repeat("${NOMAD_META_k1}", 501)}

	for want, j := range map[string]*Job{"uses 21000 volumes": volumes, "is 501000": meta} {
		if err := j.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		if _, err := Encode(RegisterJob{Job: j, Scales: true}); err != nil {
			t.Errorf("a stored job cannot be scaled: %v", err)
		}
	}
	if volumes.ValidateScaled(testJob("a", 1)) == nil {
		t.Error("a job was scaled beyond the limit")
	}
}

func TestTriedRegistrationsMatchRealOnes(t *testing.T) {
	h := newTestStore(t).raise()
	name := rapid.StringMatching("[a-h]")
	rapid.Check(t, func(t *rapid.T) {
		snap, stopped := h.snap(), rapid.Bool().Draw(t, "stopped")
		jobs, want := make([]*Job, 12), make([]error, 12)
		for i := range jobs {
			j := testJob(name.Draw(t, "job"), 1)
			j.DependsOn = []Dependency{{Job: name.Draw(t, "dependency"), Condition: DependsHealthy}}
			j.TaskGroups[0].Services = []Service{
				{Name: j.ID, PortLabel: "80", Ingress: &Ingress{Hosts: []string{name.Draw(t, "host") + ".a.test"}}},
			}

			var result any
			snap, result = snap.With(snap.Index()+1, snap.LeadTerm(), RegisterJob{Job: j, Stopped: stopped})
			jobs[i] = j
			want[i], _ = result.(error)
		}

		if got := h.snap().TryRegistrations(jobs, stopped, 0); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("got %v, want %v", got, want)
		}
	})
}

func TestEventsKeepFewLargeJobs(t *testing.T) {
	h := newTestStore(t)
	small, large := testJob("a", 0), strings.Repeat("a", maxEventJobBytes/4)
	var log eventLog
	for i := range uint64(10) {
		step, _ := h.snap().apply(h.index+1+i, h.snap().LeadTerm(), RegisterJob{Job: small})
		step.next.Job("default", "a").Name = large
		log.record([]applyStep{step})
	}
	if len(log.batches) != 3 {
		t.Errorf("%d batches are buffered, want 3", len(log.batches))
	}
}
