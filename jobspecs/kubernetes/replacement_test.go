package kubernetes

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

const allKinds = "testdata/level5/app.yaml"

func convertedJobs(t *testing.T, text string) map[string]*state.Job {
	t.Helper()
	return parsedJobs(t, mustConvert(t, text))
}

func parsedJobs(t *testing.T, r *Result) map[string]*state.Job {
	t.Helper()
	jobs := map[string]*state.Job{}
	for _, j := range r.Jobs {
		job, err := parseJob(j)
		if err != nil {
			t.Fatal(err)
		}
		jobs[j.Name] = job
	}
	return jobs
}

// replacedJobs names the jobs whose allocations are outdated. A periodic job has none.
func replacedJobs(before, after map[string]*state.Job) string {
	var names []string
	for _, name := range sorted(after) {
		a, b := before[name], after[name]
		if !a.StartsRuns() && (!state.SameWork(a, b, name) || !state.SameChecks(a, b, name)) {
			names = append(names, name)
		}
	}
	return strings.Join(names, " ")
}

// The jobs in stored.jsonl were read from a cluster of the release with level 5. Do not regenerate them.
func TestJobsOfLevel5KeepTheirAllocations(t *testing.T) {
	stored := map[string]*state.Job{}
	for line := range strings.Lines(readFile(t, "testdata/level5/stored.jsonl")) {
		j := new(state.Job)
		if err := json.Unmarshal([]byte(line), j); err != nil {
			t.Fatal(err)
		}
		for _, task := range j.TaskGroups[0].Tasks {
			image, _ := task.TaskImage()
			task.Config["image"], _, _ = strings.Cut(image, "@")
		}
		stored[j.ID] = j
	}

	r, err := Convert(Input{Files: []Source{{allKinds, []byte(readFile(t, allKinds))}}, Parse: parseJob})
	if err != nil {
		t.Fatal(err)
	}

	jobs := parsedJobs(t, r)
	if got := replacedJobs(stored, jobs); got != "" || len(jobs) != len(stored) {
		t.Errorf("%d jobs, of which %q are replaced", len(jobs), got)
	}
}

func TestWhatReplacesPods(t *testing.T) {
	const policy = "\n---\n{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: p}, " +
		"spec: {podSelector: {}, ingress: [{from: [{podSelector: {matchLabels: {app: seed}}}]}]}}"
	text := readFile(t, allKinds)
	before := convertedJobs(t, text)

	for _, tt := range []struct{ old, new, want string }{
		{"revision: one", "revision: two", "db logs seed web"},
		{"app:1", "app:2", "db logs seed shell web"},
		{"LEVEL: info", "LEVEL: debug", "db logs web"},
		{"UNUSED: a", "UNUSED: b", ""},
		{"UNUSED: a}", "UNUSED: a}" + policy, ""},
		{"port: 80,", "port: 81,", ""},
		{"32Mi", "64Mi", ""},
		{"replicas: 1", "replicas: 3", ""},
		{"minReadySeconds: 0", "strategy: {type: Recreate}", ""},
		{"backoffLimit: 0", "backoffLimit: 20\n  activeDeadlineSeconds: 60", ""},
	} {
		if got := replacedJobs(before, convertedJobs(t, edited(t, text, tt.old, tt.new))); got != tt.want {
			t.Errorf("%q replaces %q, want %q", tt.new, got, tt.want)
		}
	}
}

func TestEditsOfAConvertedJobTakeEffect(t *testing.T) {
	r := mustConvert(t, hashedJob)
	before, file := parsedJobs(t, r), string(r.Jobs[0].HCL)

	for _, edit := range [][2]string{
		{"app:1", "app:2"}, {"app:1", "app:1@sha256:" + strings.Repeat("0", 64)}, {`"z"`, `"w"`}, {`"010"`, `"11"`},
	} {
		r.Jobs[0].HCL = []byte(edited(t, file, edit[0], edit[1]))
		after := parsedJobs(t, r)
		if replacedJobs(before, after) == "" || replacedJobs(after, before) == "" {
			t.Errorf("the edit %q is ignored", edit)
		}
	}
}
