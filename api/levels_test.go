package api

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/state/feature"
)

// releasedAgent answers like an agent that does not know HeaderLevel. It has only the routes that the tests need.
type releasedAgent struct {
	AccessInfo
	probes int
}

func (a *releasedAgent) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	w.Header().Set(HeaderAgent, "a")

	var body any = struct{}{}
	switch r.URL.Path {
	case "/v1/status/access":
		a.probes++
		body = a.AccessInfo
	case "/v1/job/web":
	default:
		w.WriteHeader(http.StatusNotFound)
		body = NewError(CodeNoRoute, "", "there is no path %s", r.URL.Path)
	}
	err := json.NewEncoder(w).Encode(body)
	return w.Result(), err
}

func (a *releasedAgent) client(t *testing.T) *Client {
	c, err := New(Config{HTTPClient: &http.Client{Transport: a}})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestClusterThatIsTooOld(t *testing.T) {
	for want, info := range map[string]AccessInfo{
		"to upgrade the cluster":    {},
		"to finalize the upgrade":   {Level: feature.MinLevel - 1},
		"`drover upgrade finalize`": {Level: feature.MinLevel - 1, PendingLevel: feature.MinLevel},
	} {
		c := (&releasedAgent{AccessInfo: info}).client(t)
		_, _, known := c.Job(t.Context(), "web", QueryOptions{})
		_, _, unknown := c.PlanImport(t.Context(), "data", QueryOptions{})
		for _, err := range []error{known, unknown} {
			if !errors.Is(err, ErrConflict) || !strings.Contains(err.Error(), want) {
				t.Errorf("%+v: got %v, want %q", info, err, want)
			}
		}

		if _, err := c.StopJob(t.Context(), "web", false, WriteOptions{}); err != nil {
			t.Errorf("%+v: a write that has happened fails with %v", info, err)
		}
	}
}

func TestClusterOfThePreviousLevel(t *testing.T) {
	for _, info := range []AccessInfo{{Level: feature.MinLevel}, {Level: 1, PendingLevel: feature.MinLevel}} {
		agent := &releasedAgent{AccessInfo: info}
		c := agent.client(t)
		for range 2 {
			if _, _, err := c.Job(t.Context(), "web", QueryOptions{}); err != nil || agent.probes != 1 {
				t.Errorf("%+v: got %v after %d probes", info, err, agent.probes)
			}
		}

		_, _, err := c.PlanImport(t.Context(), "data", QueryOptions{})
		e, ok := errors.AsType[*Error](err)
		if !ok || e.Code != CodeNoRoute || e.RequiredLevel != state.MaxLevel || e.Next != UpgradeHint {
			t.Errorf("%+v: got %#v", info, err)
		}
	}
}

func TestClientThatIsTooOld(t *testing.T) {
	for level, refused := range map[string]bool{
		"": false, strconv.Itoa(feature.MinLevel): false, strconv.Itoa(state.MaxLevel + 1): false,
		strconv.Itoa(feature.MinLevel - 1): true,
	} {
		response := http.Header{}
		err := AnswerLevel(response, http.Header{HeaderLevel: {level}})
		if (err != nil) != refused || (response.Get(HeaderLevel) == "") != (level == "") {
			t.Errorf("level %q: got %v and the headers %v", level, err, response)
		}
	}
}

// strictAgent rejects the fields that the previous release lacks.
type strictAgent struct{ accepted string }

func (a *strictAgent) RoundTrip(r *http.Request) (*http.Response, error) {
	w, body := httptest.NewRecorder(), []byte{}
	if r.Body != nil {
		body, _ = io.ReadAll(r.Body) // it is in memory
	}

	var answer any = struct{}{}
	if regexp.MustCompile(`"(Release|Allow|Secrets)"`).Match(body) {
		w.WriteHeader(http.StatusBadRequest)
		answer = &Error{Code: CodeInvalid, Cause: cause.UnknownField, Message: "unknown field"}
	} else if len(body) > 0 {
		a.accepted = string(body)
	}
	err := json.NewEncoder(w).Encode(answer)
	return w.Result(), err
}

func TestPreviousReleaseGetsJobsWithoutTheirRecord(t *testing.T) {
	agent := &strictAgent{}
	c, err := New(Config{HTTPClient: &http.Client{Transport: agent}})
	if err != nil {
		t.Fatal(err)
	}

	job, release, allow := &state.Job{ID: "web"}, &state.Release{Origin: state.FromDeploy}, Allow{Removals: true}
	_, err = c.RegisterJob(t.Context(), &JobRegisterRequest{Job: job, Release: release, Allow: allow}, WriteOptions{})
	if err != nil || !strings.Contains(agent.accepted, "web") {
		t.Errorf("got %v and %s", err, agent.accepted)
	}

	req := &ApplyRequest{Jobs: []ApplyJob{{Job: job, Release: release}}, Allow: allow}
	if _, err := c.ApplyJobs(t.Context(), req, WriteOptions{}); err != nil || req.Jobs[0].Release == nil {
		t.Errorf("got %v and %+v", err, req)
	}

	req.Secrets = []ApplySecret{{Path: "secrets/a"}}
	if _, err := c.ApplyJobs(t.Context(), req, WriteOptions{}); err == nil {
		t.Error("the jobs were applied without their Secrets")
	}
}
