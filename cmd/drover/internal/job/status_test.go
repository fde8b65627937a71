package job

import (
	"bytes"
	"encoding/json"
	"io"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// TestListsFitTheTerminal checks that `ps` and the job list fit in 80 columns even with long names. The least important
// columns are dropped first, and all columns are printed if the output is not a terminal.
func TestListsFitTheTerminal(t *testing.T) {
	const name = "a-service-with-a-name-that-tells-everything-about-it"
	x := api.AllocListItem{
		ID: "0f3c2a10-54d1-4b0e-9f2b-d4a7f0c2e811", NodeID: "8f3c2a10-54d1-4b0e-9f2b-d4a7f0c2e811",
		NodeName: "ip-10-0-0-12.eu-central-1.compute.internal", JobID: name, TaskGroup: name, DesiredStatus: "run",
		ClientStatus: "running", CreateTime: 1, ModifyTime: 1}
	small := x
	small.NodeName = "n1"
	small.JobID = "web"
	small.TaskGroup = "g"
	draw := func(width int, show func(w io.Writer, wide bool) error) string {
		t.Helper()
		var b bytes.Buffer
		if err := show(&cli.Screen{Writer: &b, Width: width}, false); err != nil {
			t.Fatal(err)
		}
		return b.String()
	}
	allocs := func(x api.AllocListItem) func(io.Writer, bool) error {
		return alloc.NewList([]api.AllocListItem{x}, false, true).WriteTable
	}
	jobs := jobList(false)
	jobs.Items = []api.JobListItem{{ID: name, Type: "service", Priority: 50, Status: "pending", SubmitTime: 1}}
	for _, c := range []struct {
		width int
		show  func(io.Writer, bool) error
		heads string
	}{
		{80, allocs(x), "ID Node Job ID Task Group Status"},
		{80, allocs(small), "ID Node Job ID Task Group Version Status Created Restarts"},
		{85, allocs(small), "ID Node Job ID Task Group Version Desired Status Created Restarts"},
		{80, jobs.WriteTable, "ID Status Running/Wanted Restarts Condition"},
	} {
		got := draw(c.width, c.show)
		head, _, _ := strings.Cut(got, "\n")
		if strings.Join(strings.Fields(head), " ") != c.heads {
			t.Errorf("got\n%s\nwant %s", got, c.heads)
		}
		for line := range strings.Lines(got) {
			if n := utf8.RuneCountInString(strings.TrimSpace(line)); n > c.width {
				t.Errorf("line has %d columns, want at most %d: %s", n, c.width, line)
			}
		}
	}
	if whole := draw(0, allocs(x)); !strings.Contains(whole, "Node ID") || !strings.Contains(whole, name) {
		t.Errorf("without a terminal:\n%s", whole)
	}
}

func TestURLWithoutCertificateIsMarked(t *testing.T) {
	const missing, unchecked = " (not working: no certificate yet)", " (certificate not checked)"
	found := api.JobProblems{Uncertified: []string{"a.org"}, Certified: []string{"b.org"}}

	for url, want := range map[string]string{
		"https://a.org": missing, "https://a.org:8443/x": missing, "https://a.org.uk": unchecked,
		"http://a.org": "", "https://b.org": "", "https://10.0.0.1:20000": "", "https://<any node>": unchecked,
	} {
		if got := describeURL(url, found); got != url+want {
			t.Errorf("%s is shown as %s", url, got)
		}
	}
}

func TestTaskWarningsAreShownOnce(t *testing.T) {
	const running = `{"TaskGroup": "g", "DesiredStatus": "run", "ClientStatus": "running", "TaskStates": {"t":
		{"Events": [{"Type": "Warning", "Message": "current"}, {"Type": "Started", "Message": "task started"}]}}}`
	stopped := strings.NewReplacer(`"run"`, `"stop"`, "current", "outdated").Replace(running)
	var allocs []api.AllocListItem
	if err := json.Unmarshal([]byte("["+running+","+running+","+stopped+"]"), &allocs); err != nil {
		t.Fatal(err)
	}

	var out strings.Builder
	writeTaskWarnings(&out, allocs)
	if got, want := out.String(), "\nWarning: group \"g\", task \"t\": current\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
