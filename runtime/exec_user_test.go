package runtime_test

import (
	"errors"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime"
)

func TestOnlyContainersRunCommandsAsAnotherUser(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(task("t", nil)))
		h.sleep(time.Minute)

		_, err := h.runner.Exec(allocID, "t", runtime.Command{Args: []string{"echo"}, User: "root"})
		if !errors.Is(err, runtime.ErrNotRetryable) {
			t.Errorf("got %v", err)
		}
	})
}
