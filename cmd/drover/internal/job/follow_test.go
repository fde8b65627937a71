package job

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// TestEveryExitIsTold: a task that ends at once has ended before the word that it runs was written, and a copy that
// failed may be replaced before anybody looks again.
func TestEveryExitIsTold(t *testing.T) {
	var out strings.Builder
	f := newFollower(cli.NewApp(strings.NewReader(""), &out, &out), nil, "default", "web")
	started := state.TaskEvent{Type: "Started", Time: 2000, Message: "task started"}
	ended := state.TaskEvent{Type: "Terminated", Time: 1000, Message: "exit code 3", ExitCode: 3}
	look := func(desired, client string, events ...state.TaskEvent) string {
		was := len(out.String())
		f.printEvents(api.AllocListItem{ID: "a", Name: "web.g[0]", DesiredStatus: desired, ClientStatus: client,
			TaskStates: map[string]state.TaskState{"t": {Events: events}}}, false)
		return out.String()[was:]
	}
	if got := look(runs, state.ClientRunning, started); got != "" {
		t.Errorf("a start is told: %q", got)
	}
	if got := look(runs, state.ClientRunning, started, ended); strings.Count(got, "Terminated: exit code 3") != 1 {
		t.Errorf("an exit that is earlier than the start: %q", got)
	}
	if got := look(runs, state.ClientRunning, started, ended); got != "" {
		t.Errorf("told twice: %q", got)
	}
	again := state.TaskEvent{Type: "Terminated", Time: 3000, Message: "exit code 3", ExitCode: 3}
	if got := look(stops, state.ClientFailed, ended, started, again); strings.Count(got, "Terminated") != 1 {
		t.Errorf("the next exit, of a copy that was replaced meanwhile: %q", got)
	}
	late := state.TaskEvent{Type: "Terminated", Time: 9000, Message: "exit code 4", ExitCode: 4}
	if got := look(runs, state.ClientRunning, late); strings.Count(got, "exit code 4") != 1 {
		t.Errorf("what was seen is not among them any more: %q", got)
	}
	if got := look(stops, state.ClientComplete, late, ended); got != "" {
		t.Errorf("the exit of a copy that was to stop is told: %q", got)
	}
}

// TestNothingReadIsNoLook: an agent so slow that the deadline comes before the first answer.
func TestNothingReadIsNoLook(t *testing.T) {
	slow := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	defer slow.Close()
	c, err := api.New(api.Config{Addr: slow.URL})
	if err != nil {
		t.Fatal(err)
	}
	f := newFollower(cli.NewApp(nil, io.Discard, io.Discard), c, "default", "web")
	f.deadline = time.Now().Add(50 * time.Millisecond)
	if _, err := f.look(t.Context(), 0); !errors.Is(err, errTimeout) {
		t.Error(err)
	}
}
