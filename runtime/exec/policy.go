package exec

import (
	"cmp"
	"fmt"
	"os"

	"github.com/drover-io/drover/runtime"
)

// Policy restricts the tasks that a node starts. The settings for users do not apply to raw_exec tasks.
type Policy struct {
	DisableRawExec bool
	DefaultUser    string   // for a task that names none; "" means the agent's
	DeniedUsers    []string // names or IDs
}

// userOf returns the user that a task runs as, or "" for the agent's.
func (p *Policy) userOf(spec runtime.TaskSpec) string {
	if p == nil || spec.Raw {
		return spec.User
	}
	return cmp.Or(spec.User, p.DefaultUser)
}

// check returns an error if a task may not start. It compares IDs, because a user has several spellings.
func (p *Policy) check(spec runtime.TaskSpec) error {
	switch {
	case p == nil, spec.Raw && !p.DisableRawExec:
		return nil
	case spec.Raw:
		return fmt.Errorf("this node sets drivers.exec.disable_raw_exec; use another driver: %w",
			runtime.ErrNotRetryable)
	}

	user, err := lookupUser(p.userOf(spec))
	if err != nil {
		return err
	}
	uid := os.Geteuid()
	if user != nil {
		uid = int(user.UID)
	}

	for _, name := range p.DeniedUsers {
		if denied, err := parseUser(name); err == nil && int(denied.UID) == uid { // no task runs as an unknown user
			return fmt.Errorf("user %q is in this node's drivers.exec.denied_users; set another user in the task: %w",
				name, runtime.ErrNotRetryable)
		}
	}
	return nil
}
