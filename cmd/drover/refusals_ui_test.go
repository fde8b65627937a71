package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// The requests of the web UI, for TestEveryClientGetsTheSameRefusal.

// refusalCheck compares the answer to a client with the expected refusal, and checks that nothing was stored.
type refusalCheck func(client string, got cause.Code, message string)

// pasteProject sends the request of the form for a Compose file. It only creates, so it refuses every edit.
func (w *refusalWatcher) pasteProject(text string) {
	w.h.t.Helper()
	body, _ := json.Marshal(api.JobConvertRequest{Compose: text, Name: "app"}) // it has only strings
	e := w.put("/v1/jobs/convert?namespace=default", body)

	// A file that needs its directory cannot be converted in the first place.
	needsFiles := strings.Contains(text, "./") || strings.Contains(text, "file:")
	if e.Cause != cause.OtherProject && !(needsFiles && e.Code == api.CodeInvalid) {
		w.h.t.Errorf("the form for Compose files: got %+v, want %q", e, cause.OtherProject)
	}
}

// pasteManifests sends the requests of the form for manifests.
func (w *refusalWatcher) pasteManifests(text, stack string, check refusalCheck) {
	h, ctx := w.h, w.h.t.Context()
	pasted := &api.JobConvertRequest{Manifests: text, SecretValues: true}
	converted, err := h.api.ConvertJob(ctx, pasted, api.WriteOptions{})
	if err != nil {
		h.t.Fatal(err)
	}

	req := api.ApplyRequest{Manifests: converted.Manifests, Stack: stack, Namespace: api.DefaultNamespace}
	if stored, _, err := h.api.Stack(ctx, stack, api.QueryOptions{}); err == nil { // otherwise it is new
		req.StackModifyIndex = stored.ModifyIndex
	}
	for _, s := range converted.Secrets {
		req.Secrets = append(req.Secrets, api.ApplySecret{Namespace: s.Namespace, Path: s.Path, Items: s.Values})
	}
	for _, file := range converted.Jobs {
		parsed, err := h.api.ParseJob(ctx, &api.JobParseRequest{JobHCL: file.JobHCL}, api.WriteOptions{})
		if err != nil {
			h.t.Fatal(err)
		}
		req.Jobs = append(req.Jobs, api.ApplyJob{
			Job: parsed.Job, JobModifyIndex: h.storedJob(file.Name).JobModifyIndex,
			Submission: &state.Submission{Source: file.JobHCL, Format: state.FormatHCL},
			Release:    &state.Release{Origin: state.FromManifests},
		})
	}

	body, _ := json.Marshal(req) // its parts were decoded from JSON
	for _, path := range []string{"/v1/jobs/apply/plan", "/v1/jobs/apply"} {
		e := w.put(path+"?namespace=*", body)
		check("the form for manifests: "+path, e.Cause, e.Message)
	}
}

// pasteClone pastes the file of the directory clone into the form for its kind.
func (w *refusalWatcher) pasteClone(stack string, check refusalCheck) {
	read := func(name string) string {
		text, _ := os.ReadFile(filepath.Join(w.h.tmp, "clone", name)) // the directory has only one kind
		return string(text)
	}

	if text := read("compose.yml"); text != "" {
		w.pasteProject(text)
	} else if text := read("all.yaml"); text != "" {
		w.pasteManifests(text, stack, check)
	}
}

// editJob submits the job of an apply request as the editor does, and with `job plan` and `job run`. lift is the flag
// that accepts the edit, or "".
func (w *refusalWatcher) editJob(request []byte, lift string, check refusalCheck) {
	h := w.h
	var applied api.ApplyRequest
	if err := json.Unmarshal(request, &applied); err != nil {
		h.t.Fatal(err)
	}

	index := applied.Jobs[0].JobModifyIndex
	job, _ := json.Marshal(applied.Jobs[0].Job) // it was decoded from JSON
	for path, body := range map[string]string{
		"/v1/job/shop/plan": fmt.Sprintf(`{"Job": %s}`, job),
		"/v1/jobs":          fmt.Sprintf(`{"Job": %s, "EnforceIndex": true, "JobModifyIndex": %d}`, job, index),
	} {
		e := w.put(path+"?namespace=default", []byte(body))
		check(path, e.Cause, e.Message)
	}

	file := h.file("job.json", fmt.Sprintf(`{"Job": %s}`, job))
	for command, code := range map[string]int{"job plan": 255, "job run --detach": 1} {
		x := h.pipe("", command+" "+file+" --address "+w.url, code, lift)
		check(command, w.take().Cause, x.all())
	}

	if lift == "" {
		return
	}
	if x := h.runIn(h.t.Context(), "", "job", "plan", lift, file); !strings.Contains(x.all(), "To apply this plan") {
		h.t.Errorf("job plan %s: got %s", lift, x.all())
	}
}
