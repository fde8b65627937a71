package job

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/verdict"
)

// serve returns a client of a server whose responses depend on the last element of the path.
// Without a response, it rejects the request.
func serve(t *testing.T, respond func(name string) any) *api.Client {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set(api.HeaderIndex, "10")
		body := respond(path.Base(r.URL.Path))
		if body == nil {
			w.WriteHeader(http.StatusBadRequest)
			body = api.NewError(api.CodeInvalid, "", "unexpected request")
		}
		_ = json.NewEncoder(w).Encode(body)
	}))
	t.Cleanup(server.Close)

	c, err := api.New(api.Config{Addr: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func webJob() *state.Job {
	g := state.TaskGroup{Name: "g", Count: 1, Update: state.UpdateStrategy{HealthyDeadline: time.Minute}}
	return &state.Job{ID: "web", Type: state.JobTypeService, TaskGroups: []state.TaskGroup{g}}
}

func runningAlloc() []api.AllocListItem {
	return []api.AllocListItem{{ID: "a", TaskGroup: "g", DesiredStatus: runs, ClientStatus: state.ClientRunning}}
}

// The job's only allocation is running, so any result but success comes from the server's verdict.
func TestExitCodeFollowsTheVerdict(t *testing.T) {
	for code, want := range map[state.VerdictCode]struct {
		exit int
		text string
	}{
		state.VerdictSucceeded:         {0, "The allocation is running"},
		state.VerdictAwaitingPromotion: {0, "The canaries of version 0 are healthy"},
		state.VerdictFailed:            {1, "s: the reason"},
		state.VerdictCannotStart:       {1, "Version 0 cannot start"},
		state.VerdictNotReady:          {1, "did not become ready"},
		state.VerdictAllocsFailed:      {1, "The allocation failed"},
		state.VerdictInterrupted:       {1, "did not finish on every node (the reason)"},
		state.VerdictUnplaced:          {2, "cannot be placed"},
		"of_a_later_release":           {1, "s: the reason"},
	} {
		responses := map[string]any{
			"web": api.JobView{Job: webJob()}, "allocations": runningAlloc(), "why": state.Explanation{},
			"verdict": state.Verdict{Code: code, Reason: "the reason", Total: state.VerdictCounts{Wanted: 1}},
		}
		c := serve(t, func(name string) any { return responses[name] })

		var out strings.Builder
		f := &MonitorOptions{Timeout: time.Minute}
		err := f.monitorVersion(t.Context(), cli.NewApp(nil, &out, &out), c,
			&api.JobRegisterResponse{ID: "web", Index: 1})

		exit, _ := errors.AsType[cli.ExitCode](err)
		if int(exit) != want.exit || (err == nil) != (exit == 0) || !strings.Contains(out.String(), want.text) {
			t.Errorf("%q: got %v and\n%swant exit code %d and %q", code, err, out.String(), want.exit, want.text)
		}
	}
}

func TestOutdatedVerdictIsReadAgain(t *testing.T) {
	for name, change := range map[string]func(*state.Job){
		"another version":      func(j *state.Job) { j.Version++ },
		"the deployment ended": func(j *state.Job) { j.Rollout = &state.Rollout{Status: "failed", ModifyIndex: 11} },
	} {
		var verdicts atomic.Int32
		c := serve(t, func(name string) any {
			switch name {
			case "verdict":
				verdicts.Add(1)
				return state.Verdict{}
			case "allocations":
				return runningAlloc()
			}

			j := webJob()
			if verdicts.Load() == 1 {
				change(j)
			}
			return api.JobView{Job: j}
		})

		w := newJobWatcher(cli.NewApp(nil, io.Discard, io.Discard), c, "default", "web")
		w.goal = verdict.Deployed
		if err := w.read(t.Context()); err != nil || verdicts.Load() != 2 {
			t.Errorf("%s: read %d verdicts, want 2 (%v)", name, verdicts.Load(), err)
		}
	}
}

func TestProgressBar(t *testing.T) {
	for _, c := range []struct {
		counts state.VerdictCounts
		batch  bool
		want   string
	}{
		{state.VerdictCounts{Wanted: 4, Running: 1}, false, "[=   ]"},
		{state.VerdictCounts{Wanted: 4, Running: 2, Complete: 2}, true, "[==  ]"},
		{state.VerdictCounts{}, false, "[====]"},
		{state.VerdictCounts{Wanted: 3}, false, "[    ]"},
	} {
		if got := progressBar(c.counts, c.batch, 4); got != c.want {
			t.Errorf("%+v: %q, want %q", c.counts, got, c.want)
		}
	}
}
