package identity

import (
	"errors"
	"fmt"
	"time"

	"github.com/drover-io/drover/state"
)

// Workload is a task that has authenticated to the cluster's API.
type Workload struct {
	*Claims
	Group string
}

// Authenticate returns the task that a token names, or why the cluster's API does not accept the token.
func (k *Keys) Authenticate(snap *state.Snapshot, token string, now time.Time) (*Workload, error) {
	claims, err := k.Verify(snap, token)
	if err != nil {
		return nil, err
	}
	if !claims.Audience.Contains(state.APIAudience) { // otherwise a third party could replay what tasks send to it
		return nil, fmt.Errorf("its audience does not include %q", state.APIAudience)
	}
	w := &Workload{Claims: claims}
	if err := w.Check(snap, now); err != nil {
		return nil, err
	}
	w.Group = snap.Alloc(w.AllocID).TaskGroup
	return w, nil
}

// Check returns an error once the workload's token has expired or its allocation has ended.
func (w *Workload) Check(snap *state.Snapshot, now time.Time) error {
	switch issued := w.IssuedAt.Time(); {
	case w.Expired(now):
		return errors.New("it expired at " + w.Expiry.Time().UTC().Format(time.RFC3339))
	case w.Expiry != nil && snap.Elapsed(issued.UnixNano(), now) >= w.Expiry.Time().Sub(issued):
		return errors.New("it has expired, although the date was set back")
	case !snap.MayRun(snap.Alloc(w.AllocID)):
		return fmt.Errorf("its allocation %.8s is not running", w.AllocID)
	}
	return nil
}

// Selector returns the task in the form that workload policies select it.
func (w *Workload) Selector() state.JobACL {
	return state.JobACL{Namespace: w.Namespace, JobID: w.JobID, Group: w.Group, Task: w.Task}
}

// Name returns the workload's name for messages and the audit log.
func (w *Workload) Name() string {
	return fmt.Sprintf("workload %s/%s/%s/%s (%.8s)", w.Namespace, w.JobID, w.Group, w.Task, w.AllocID)
}
