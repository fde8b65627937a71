package jobfile

import (
	"os"
	"strings"
	"testing"

	"github.com/drover-io/drover/jobspecs"
)

// TestExplainAgreesWithTheReference checks that `drover explain` and the reference page describe the same fields in the
// same way.
func TestExplainAgreesWithTheReference(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/reference/job-file.md")
	if err != nil {
		t.Fatal(err)
	}
	section, documented := "", map[string]bool{}
	for line := range strings.Lines(string(page)) {
		if title, ok := strings.CutPrefix(line, "## "); ok {
			section = strings.TrimSpace(title)
		}
		if !strings.HasPrefix(line, "| `") {
			continue
		}
		cells := strings.Split(strings.ReplaceAll(line, `\|`, "\x00"), "|")
		cells = cells[1 : len(cells)-1]
		for i, c := range cells {
			cells[i] = strings.ReplaceAll(strings.TrimSpace(c), "\x00", "|")
		}
		name := strings.Trim(cells[0], "`")
		documented[name] = true
		found, err := fieldsNamed(name)
		if err != nil || len(found) != 1 || found[0].Path != name {
			t.Errorf("explain %s: got %v, %v", name, found, err)
			continue
		}
		var b strings.Builder
		if err := found[0].write(&b); err != nil {
			t.Fatal(err)
		}
		output := b.String()
		want := map[string]string{
			"Accepted and ignored": "accepted but ignored", "Refused": "not supported",
		}[section]
		if !strings.Contains(output, cells[len(cells)-1]) || !strings.Contains(found[0].details(), want) ||
			want == "" && len(found[0].support()) > 0 && found[0].Note == "" {
			t.Errorf("%s: the reference has %q in section %q, but explain prints\n%s", name, cells, section, output)
		}
		if section == "Supported" && cells[3] != "" &&
			!strings.Contains(output, "default "+strings.Split(cells[3], ";")[0]) {
			t.Errorf("%s: the reference has default %s, but explain prints\n%s", name, cells[3], output)
		}
	}
	for _, f := range jobspecs.Fields() {
		if !f.JSONOnly() && f.Status != jobspecs.Quiet && !documented[f.Path] {
			t.Errorf("%s is not in the reference", f.Path)
		}
	}
}

func TestExplainFindsNames(t *testing.T) {
	for word, want := range map[string]string{
		"job": "job", "job.group.update": "update", "job.update": "update",
		"job.group.update.max_parallel": "update.max_parallel",
		"group.count":                   "group.count", "job.group.count": "group.count",
		"Resources.CPU":            "resources.cpu",
		"job.group.task.resources": "resources",
	} {
		got, err := fieldsNamed(word)
		if err != nil || len(got) != 1 || got[0].Path != want {
			t.Errorf("%s: %+v, %v", word, got, err)
		}
	}
	if got, err := fieldsNamed("max_parallel"); err != nil || len(got) < 1 || !strings.HasSuffix(got[0].Path,
		".max_parallel") {
		t.Errorf("lookup by path suffix: %+v, %v", got, err)
	}
	if _, err := fieldsNamed("job.group.updat"); err == nil || !strings.Contains(err.Error(), "did you mean update?") {
		t.Error(err)
	}
	if got, err := fieldsNamed("job.task.update"); err == nil && got[0].Path == "update" && len(got) == 1 &&
		len(got[0].In) == 0 {
		t.Errorf("update is not allowed in a task, but got %+v", got)
	}
	job, err := fieldsNamed("job")
	if err != nil || len(job[0].Fields) < 10 {
		t.Errorf("fields of job: %+v, %v", job, err)
	}
}
