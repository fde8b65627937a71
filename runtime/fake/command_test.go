package fake

import (
	"fmt"
	"strings"
	"testing"

	"github.com/drover-io/drover/runtime"
)

// TestEnvIsSorted guards the browser tests, whose terminal shows only the last lines of the environment.
func TestEnvIsSorted(t *testing.T) {
	var got, want strings.Builder
	task := runtime.TaskSpec{Env: map[string]string{}}
	for name := 'A'; name <= 'Z'; name++ {
		task.Env[string(name)] = "1"
		fmt.Fprintf(&want, "%c=1\n", name)
	}

	code, err := simulate(t.Context(), task, runtime.Command{Args: []string{"env"}, Stdout: &got})
	if code != 0 || err != nil || got.String() != want.String() {
		t.Errorf("env = %q, %d, %v; want %q", got.String(), code, err, want.String())
	}
}
