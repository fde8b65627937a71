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

const (
	runs  = state.DesiredRun
	stops = state.DesiredStop
)

// TestEveryExitIsPrinted checks that each exit code is printed once. A task that exits immediately can have an exit
// time before its Started event, and a failed allocation can be replaced between two polls.
func TestEveryExitIsPrinted(t *testing.T) {
	var out strings.Builder
	w := newJobWatcher(cli.NewApp(strings.NewReader(""), &out, &out), nil, "default", "web")
	started := state.TaskEvent{Type: "Started", Time: 2000, Message: "task started"}
	exited := state.TaskEvent{Type: "Terminated", Time: 1000, Message: "exit code 3", ExitCode: 3}
	printed := func(desired, client string, events ...state.TaskEvent) string {
		offset := len(out.String())
		w.printEvents(api.AllocListItem{ID: "a", Name: "web.g[0]", DesiredStatus: desired, ClientStatus: client,
			TaskStates: map[string]state.TaskState{"t": {Events: events}}}, false)
		return out.String()[offset:]
	}
	if got := printed(runs, state.ClientRunning, started); got != "" {
		t.Errorf("a start event was printed: %q", got)
	}
	if got := printed(runs, state.ClientRunning, started, exited); strings.Count(got, "Terminated: exit code 3") != 1 {
		t.Errorf("an exit timestamped before the start was not printed once: %q", got)
	}
	if got := printed(runs, state.ClientRunning, started, exited); got != "" {
		t.Errorf("an exit was printed twice: %q", got)
	}
	secondExit := state.TaskEvent{Type: "Terminated", Time: 3000, Message: "exit code 5", ExitCode: 5}
	if got := printed(stops, state.ClientFailed, exited, started, secondExit); strings.Count(got, "Terminated") != 1 {
		t.Errorf("the exit of a replaced allocation was not printed once: %q", got)
	}
	late := state.TaskEvent{Type: "Terminated", Time: 9000, Message: "exit code 4", ExitCode: 4}
	if got := printed(runs, state.ClientRunning, late); strings.Count(got, "exit code 4") != 1 {
		t.Errorf("an exit was not printed once after the last seen event was dropped: %q", got)
	}
	if got := printed(stops, state.ClientComplete, late, exited); got != "" {
		t.Errorf("the exit of a stopping allocation was printed: %q", got)
	}
}

// TestPollTimesOutBeforeFirstResponse checks that poll returns errTimeout if the agent does not respond before the
// deadline.
func TestPollTimesOutBeforeFirstResponse(t *testing.T) {
	slow := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	defer slow.Close()
	c, err := api.New(api.Config{Addr: slow.URL})
	if err != nil {
		t.Fatal(err)
	}
	w := newJobWatcher(cli.NewApp(nil, io.Discard, io.Discard), c, "default", "web")
	w.deadline = time.Now().Add(50 * time.Millisecond)
	if _, err := w.poll(t.Context(), 0); !errors.Is(err, errTimeout) {
		t.Error(err)
	}
}
