package job

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
)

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
