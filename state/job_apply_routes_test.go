package state

import (
	"fmt"
	"testing"
)

func jobWithIngress(id string, in Ingress) *Job {
	j := served(id, 1)
	s := &j.TaskGroups[0].Services[0]
	s.Name, s.Checks, s.Ingress = id, nil, &in
	return j
}

// applyStack returns the command that applies jobs to a stack and prunes another, unless pruned is "".
func (h *testStore) applyStack(pruned string, jobs ...*Job) ApplyJobs {
	c := ApplyJobs{Stack: "site", Namespace: "default"}
	if k := h.snap().Stack("default", "site"); k != nil {
		c.StackModifyIndex = k.ModifyIndex
	}
	if old := h.snap().Job("default", pruned); old != nil {
		c.Stops = []JobAt{{"default", pruned, old.JobModifyIndex}}
	}

	for _, j := range jobs {
		a := AppliedJob{Job: j}
		if old := h.snap().Job("default", j.ID); old != nil {
			a.JobModifyIndex = old.JobModifyIndex
		}
		c.Jobs = append(c.Jobs, a)
	}
	return c
}

func TestApplyMovesRoutes(t *testing.T) {
	host, port := Ingress{Hosts: []string{"site.test"}}, Ingress{Port: 5432}
	h := newTestStore(t)
	h.must(RaiseLevel{Term: testTerm, Level: 4})
	h.must(h.applyStack("", jobWithIngress("a", host), jobWithIngress("b", port)))
	h.mustFail(h.applyStack("a", jobWithIngress("c", host)), ErrConflict)
	h.mustFail(h.applyStack("", jobWithIngress("a", port), jobWithIngress("b", host)), ErrConflict)

	h.must(RaiseLevel{Term: testTerm, Level: 5})
	h.must(h.applyStack("", jobWithIngress("a", port), jobWithIngress("b", host)))
	h.must(h.applyStack("", jobWithIngress("b", port), jobWithIngress("a", host)))

	h.mustFail(h.applyStack("a", jobWithIngress("c", host), jobWithIngress("d", host)), ErrConflict)
	h.mustFail(h.applyStack("a", jobWithIngress("c", port), jobWithIngress("b", port)), ErrConflict)
	if h.snap().Job("default", "a").Stop || h.snap().Job("default", "c") != nil {
		t.Fatal("a refused apply changed a job")
	}

	h.must(h.applyStack("a", jobWithIngress("c", host)))
	h.must(h.applyStack("b", jobWithIngress("d", port)))
	h.must(RevertStack{Namespace: "default", Name: "site", Version: 0})
	if h.snap().Job("default", "a").Stop || !h.snap().Job("default", "c").Stop {
		t.Error("the revert did not restore the renamed job")
	}
}

func TestRenamedServiceKeepsRoutes(t *testing.T) {
	for _, in := range []Ingress{{Hosts: []string{"site.test"}}, {Port: 5432}} {
		h := newTestStore(t)
		h.must(RaiseLevel{Term: testTerm, Level: MaxLevel})
		h.node("n1")
		version := func(name string) *Job {
			j := jobWithIngress("shop", in)
			g := &j.TaskGroups[0]
			g.Count, g.Update, g.Services[0].Name = 2, defaultUpdate(1), name
			g.Tasks[0].Config = map[string]any{"command": "/bin/" + name}
			return h.job(j)
		}
		routes := func() (out string) {
			for _, name := range []string{"old", "new"} {
				v, _ := h.snap().NetService(h.snap().ServiceName("default", name), nil)
				out += fmt.Sprintf("%s=%d ", name, len(v.Routes)+len(v.TCP))
			}
			return out
		}

		old := h.place(version("old"), 0, "n1", 20001)
		h.reportCheck(old, 1, TaskRunning, "")
		next := h.place(version("new"), 1, "n1", 20002)
		if got, want := routes(), "old=1 new=0 "; got != want {
			t.Errorf("%+v, before the new version is ready: got %s, want %s", in, got, want)
		}

		h.reportCheck(next, 2, TaskRunning, "")
		h.reportCheck(old, 3, TaskPending, "")
		if got, want := routes(), "old=0 new=1 "; got != want {
			t.Errorf("%+v, afterwards: got %s, want %s", in, got, want)
		}
	}
}
