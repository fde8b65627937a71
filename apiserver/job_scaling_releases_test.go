package apiserver

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// scaledStack is the stack "shop" with the job "web".
type scaledStack struct {
	*testCluster
	t *testing.T
	c *api.Client
}

// runScaledStack runs a test on a stack whose file declares a count of 1, and which a user has scaled to 3.
func runScaledStack(t *testing.T, test func(s scaledStack)) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		s := scaledStack{h, t, h.client("s1")}
		s.release("one", 1)
		s.scale(api.ScaleRequest{Count: new(3)})
		test(s)
	})
}

func (s scaledStack) job() *state.Job { return s.agents["s1"].store.Snapshot().Job("default", "web") }

func (s scaledStack) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func releasedJob(code string, count int) *state.Job {
	j := testJob("web", count)
	j.Meta = map[string]string{"code": code}
	return j
}

func (s scaledStack) request(j *state.Job) *api.ApplyRequest {
	req := &api.ApplyRequest{Stack: "shop", Jobs: []api.ApplyJob{{Job: j}}}
	if k := s.agents["s1"].store.Snapshot().Stack("default", "shop"); k != nil {
		req.StackModifyIndex, req.Jobs[0].JobModifyIndex = k.ModifyIndex, s.job().JobModifyIndex
	}
	return req
}

func (s scaledStack) release(code string, count int) api.JobRegisterResponse {
	s.t.Helper()
	resp, err := s.c.ApplyJobs(s.t.Context(), s.request(releasedJob(code, count)), api.WriteOptions{})
	s.check(err)
	return resp.Jobs[0]
}

func (s scaledStack) scale(req api.ScaleRequest) *api.JobRegisterResponse {
	s.t.Helper()
	resp, err := s.c.Scale(s.t.Context(), "web", req, api.WriteOptions{})
	s.check(err)
	return resp
}

func (s scaledStack) run(j *state.Job, preserve bool) {
	s.t.Helper()
	req := &api.JobRegisterRequest{Job: j, PreserveCounts: preserve}
	s.check(errOf(s.c.RegisterJob(s.t.Context(), req, api.WriteOptions{})))
}

func (s scaledStack) want(code string, count int) {
	s.t.Helper()
	if j := s.job(); j.Meta["code"] != code || j.TaskGroups[0].Count != count {
		s.t.Fatalf("the job runs %q with a count of %d, want %q and %d", j.Meta["code"], j.TaskGroups[0].Count, code,
			count)
	}
}

func TestReleasesKeepAScaledCount(t *testing.T) {
	for name, test := range map[string]func(s scaledStack){
		"unchanged": func(s scaledStack) {
			resp := s.release("one", 1)
			if resp.Changed || !strings.Contains(strings.Join(resp.Warnings, "\n"), "scaled to 3") {
				s.t.Errorf("got %+v", resp)
			}
		},
		"stopped group": func(s scaledStack) {
			s.scale(api.ScaleRequest{Count: new(0)})
			s.release("two", 1)
			s.release("three", 1)
			s.want("three", 0)
		},
		"edit in between": func(s scaledStack) {
			s.run(releasedJob("edited", 1), true)
			s.release("two", 1)
			s.want("two", 3)
		},
		"reverts": func(s scaledStack) {
			s.release("two", 1)
			s.check(errOf(s.c.RevertStack(s.t.Context(), "shop", 0, api.WriteOptions{})))
			s.want("one", 3)

			s.release("three", 1)
			s.check(errOf(s.c.RevertJob(s.t.Context(), "web", 0, nil, api.WriteOptions{})))
			s.want("one", 3)
			s.release("four", 1)
			s.want("four", 3)
		},
	} {
		t.Run(name, func(t *testing.T) { runScaledStack(t, test) })
	}
}

func TestWhatEndsAScaledCount(t *testing.T) {
	for name, end := range map[string]func(s scaledStack){
		"another count in the file": func(s scaledStack) {
			s.release("two", 2)
			s.want("two", 2)
		},
		"the scaled count in the file": func(s scaledStack) { s.release("one", 3) },
		"job run":                      func(s scaledStack) { s.run(releasedJob("one", 1), false) },
		"revert of the scaling": func(s scaledStack) {
			s.check(errOf(s.c.RevertJob(s.t.Context(), "web", 0, nil, api.WriteOptions{})))
		},
		"auto": func(s scaledStack) {
			kept := s.release("two", 1)
			if resp := s.scale(api.ScaleRequest{Auto: true}); resp.DeclaredCount == nil || *resp.DeclaredCount != 1 {
				s.t.Errorf("got %+v", resp)
			}

			s.release("three", 1)
			s.check(errOf(s.c.RevertJob(s.t.Context(), "web", kept.Version, nil, api.WriteOptions{})))
			s.want("two", 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			runScaledStack(t, func(s scaledStack) {
				end(s)
				if resp := s.release("last", 1); len(resp.Warnings) > 0 || s.job().DeclaredCounts != nil {
					s.t.Errorf("got the warnings %q and the counts %v", resp.Warnings, s.job().DeclaredCounts)
				}
				s.want("last", 1)
			})
		})
	}
}

func TestRevertOutsideOfStacksRestoresAScaledCount(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		s := scaledStack{h, t, h.client("s1")}
		s.run(releasedJob("one", 1), false)
		scaled := s.scale(api.ScaleRequest{Count: new(3)})
		s.run(releasedJob("two", 1), false)
		s.want("two", 1)

		s.check(errOf(s.c.RevertJob(t.Context(), "web", scaled.Version, nil, api.WriteOptions{})))
		s.want("one", 3)
	})
}

func TestReleaseThatCannotKeepAScaledCount(t *testing.T) {
	runScaledStack(t, func(s scaledStack) {
		s.scale(api.ScaleRequest{Count: new(5000)})

		j := releasedJob("two", 1)
		j.TaskGroups[0].Singleton = true
		_, err := s.c.ApplyJobs(s.t.Context(), s.request(j), api.WriteOptions{})
		wantCode(s.t, err, api.CodeInvalid)
		if !strings.Contains(err.Error(), "cannot keep its count") {
			s.t.Errorf("got %v", err)
		}
	})
}
