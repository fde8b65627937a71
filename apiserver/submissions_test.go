package apiserver

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

func (fixtureSets) Submissions() map[string]fixture {
	return map[string]fixture{
		"job.submission": {id: func(m *matrix) string {
			m.h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
			m.h.must(state.RegisterJob{Job: testJob("web", 7), Submission: testText("job {}")})
			return "web"
		}, unknown: api.CodeNotFound},
		"job.setting": {id: jobID, unknown: api.CodeNotFound, body: func(m *matrix) any {
			m.h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
			index := m.h.must(state.RegisterJob{Job: testJob("web", 2)}).(state.RegisterJobResult).JobModifyIndex
			return deploy.SettingChange{Group: "web", AddHost: "web.test", JobModifyIndex: index}
		}},
		"job.parse":    {body: func(*matrix) any { return api.JobParseRequest{JobHCL: "job web"} }},
		"job.generate": {body: func(*matrix) any { return deploy.JobGenerateRequest{Name: "web"} }},
		"job.convert":  {body: func(*matrix) any { return api.JobConvertRequest{Compose: "services:", Name: "web"} }},
	}
}

func testText(source string) *state.Submission {
	return &state.Submission{Source: source, Format: state.FormatHCL}
}

func fakeConvertCompose(_ context.Context, req *api.JobConvertRequest) (*api.JobConvertResponse, error) {
	return &api.JobConvertResponse{JobHCL: "job " + req.Name, Name: req.Name}, nil
}

func fakeGenerateJob(_ context.Context, req *deploy.JobGenerateRequest) (*deploy.JobGenerateResponse, error) {
	if req.Change != nil {
		return &deploy.JobGenerateResponse{Job: testJob(req.Job.ID, 9)}, nil
	}

	req.Job = nil // there is no image to pin
	out := &deploy.JobGenerateResponse{Job: testJob(req.Name, 1)}
	if req.Unpooled {
		out.Warnings = []string{"unpooled"}
	}
	return out, nil
}

func TestConversionDoesNotReplaceAProject(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		h.must(state.RegisterJob{Job: testJob("applied", 1), Release: &state.Release{Origin: state.FromCompose}})
		h.must(state.RegisterJob{Job: testJob("pasted", 1), Release: &state.Release{Origin: state.FromConverted}})

		for name, want := range map[string]cause.Code{"applied": cause.OtherProject, "pasted": "", "new": ""} {
			req := &api.JobConvertRequest{Compose: "services:", Name: name}
			_, err := h.client("s1").ConvertJob(t.Context(), req, api.WriteOptions{})
			refusal, _ := errors.AsType[*api.Error](err)
			if (err == nil) != (want == "") || (refusal != nil && refusal.Cause != want) {
				t.Errorf("%s: got %v, want the cause %q", name, err, want)
			}
		}
	})
}

func TestGenerateJobLooksUpTheVolume(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		newMatrix(h)
		dir := &state.VolumeCopy{NodeID: "n1", Dir: "d"}
		h.must(state.CreateVolume{Volume: &state.Volume{Name: "old-data", Copy: dir}})

		for name, want := range map[string]bool{"old": true, "new": false} {
			body := `{"Name":"` + name + `","Settings":{"Volume":"/data"}}`
			res, data := h.raw("s1:4646", "PUT", "/v1/jobs/generate", map[string][]string{}, []byte(body))
			if res.StatusCode != 200 || strings.Contains(string(data), "unpooled") != want {
				t.Errorf("%s: %s: %s", name, res.Status, data)
			}
		}
	})
}

// fakeParseFile parses "job NAME".
func fakeParseFile(_ context.Context, source, _ string) (*state.Job, []api.TextNote, error) {
	name, ok := strings.CutPrefix(source, "job ")
	if !ok {
		return nil, []api.TextNote{{Text: api.SourceText, Line: 3, Column: 5, Width: 2, Message: "this is no job",
			Detail: "Write a job."}}, nil
	}
	j := testJob(name, 1)
	j.TaskGroups[0].Tasks[0].Config = map[string]any{"image": "app:1"}
	return j, nil, nil
}

// TestSubmissions checks that a job file is stored with each version and is carried over by revert and scale.
func TestSubmissions(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		c, ctx := h.client("s2"), t.Context()
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		register := func(count int, text *state.Submission) *api.JobRegisterResponse {
			res, err := c.RegisterJob(ctx, &api.JobRegisterRequest{Job: testJob("web", count), Submission: text},
				api.WriteOptions{})
			if err != nil {
				t.Fatal(err)
			}
			return res
		}
		register(1, &state.Submission{Source: "first"}) // without a Format, as some clients send it
		register(2, testText("second"))
		if _, err := c.RevertJob(ctx, "web", 0, nil, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		if _, err := c.ScaleJob(ctx, "web", "", 5, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		if res := register(6, testText(strings.Repeat("x", state.MaxSubmissionBytes+1))); len(res.Warnings) != 1 {
			t.Errorf("a job file that is too long: %q", res.Warnings)
		}
		for version, want := range []string{"first", "second", "first", "first", ""} {
			got, _, err := c.JobSubmission(ctx, "web", uint64(version), api.QueryOptions{})
			if want == "" {
				if !errors.Is(err, api.ErrNotFound) {
					t.Errorf("version %d: %v", version, err)
				}
			} else if err != nil || got.Source != want || got.Format != state.FormatHCL {
				t.Errorf("version %d: %+v, %v", version, got, err)
			}
		}
	})
}

// TestParse checks that an error has its position, and that a parsed job has pinned images and the requested namespace.
func TestParse(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		_, err := h.client("c1").ParseJob(t.Context(), &api.JobParseRequest{JobHCL: "nonsense"}, api.WriteOptions{})
		var e *api.Error
		if !errors.As(err, &e) || e.Message != "job file:3:5: this is no job" ||
			len(e.Notes) != 1 || e.Notes[0].Line != 3 {
			t.Errorf("got %+v", err)
		}
		got, err := h.client("s1").ParseJob(t.Context(), &api.JobParseRequest{JobHCL: "job web", Pin: api.PinAuto},
			api.WriteOptions{Namespace: "office"})
		if err != nil {
			t.Fatal(err)
		}
		image, _ := got.TaskGroups[0].Tasks[0].Config["image"].(string)
		if got.Namespace != "office" || !strings.HasPrefix(image, "app:1@sha256:") {
			t.Errorf("namespace %q, image %q", got.Namespace, image)
		}
		res, data := h.raw("s1:4646", http.MethodPut, "/v1/jobs/parse", nil, []byte(`{"JobHCL": " "}`))
		expectError(t, res, data, api.CodeInvalid)
	})
}
