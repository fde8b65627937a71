package exec

import (
	"errors"
	"testing"

	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/runtime"
)

func TestPolicy(t *testing.T) {
	need.Root(t)
	d := &Driver{cfg: Config{Policy: &Policy{DefaultUser: "4711", DeniedUsers: []string{"Administrator", "root"}}}}
	spec := runtime.TaskSpec{Config: map[string]any{"command": "/bin/true"}}
	if req, err := d.newStartRequest("t", spec); err != nil || req.User.UID != 4711 {
		t.Errorf("got user %+v and error %v, want the default user", req.User, err)
	}
	for _, spec.User = range []string{"root", "0", "0:1"} {
		if _, err := d.newStartRequest("t", spec); !errors.Is(err, runtime.ErrNotRetryable) {
			t.Errorf("user %s: got %v, want a refusal", spec.User, err)
		}
	}

	spec.User, spec.Raw = "", true
	if req, err := d.newStartRequest("t", spec); err != nil || req.User != nil {
		t.Errorf("raw_exec: got user %+v and error %v, want the agent's user", req.User, err)
	}
	d.cfg.Policy.DisableRawExec = true
	if _, err := d.newStartRequest("t", spec); !errors.Is(err, runtime.ErrNotRetryable) {
		t.Errorf("raw_exec: got %v, want a refusal", err)
	}
}
