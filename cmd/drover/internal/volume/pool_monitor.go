package volume

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// restartWait is how long a move waits for the volume's allocations to run again.
const restartWait = 2 * time.Minute

// primaryOf returns the primary of a pool volume, or nil for other volumes and one that is being deleted.
func primaryOf(v *api.VolumeView) *state.PoolMember {
	if v.Pool == nil {
		return nil
	}
	return v.Pool.Primary()
}

// poolCreated reports whether the primary has made the volume's image.
func (m *volumeMonitor) poolCreated(v *api.VolumeView) (done bool, err error) {
	switch primary := primaryOf(v); {
	case primary == nil:
		return true, fmt.Errorf("volume %q is being deleted", m.name)
	case v.Status == api.VolumeFailed && v.Dir == "":
		return true,
			fmt.Errorf("node %s cannot create volume %q: %s\n  It keeps trying; to give up, run `%s`",
				v.NodeName, m.name, primary.Status.Problem, wording.Command("volume delete", v.Namespace, m.name))
	case v.Pool.ImageFound:
		return true, fmt.Errorf("volume %q is not created yet. %s", m.name, strings.TrimSpace(describeAwaitedData(v)))
	case !v.Pool.Created:
		return false, nil
	case v.Pool.Generation == 0:
		return true, fmt.Errorf("volume %q has data from before the cluster was restored, and waits for a failover\n"+
			"  `drover health` names the node with the newest data", m.name)
	}
	_, err = fmt.Fprintf(m.Out, "Volume %q is on node %s.\n%s", m.name, v.NodeName, describeAwaitedData(v))
	if n := v.Pool.Policy.Replicas; v.Replication.Verified < n {
		_, err = fmt.Fprintf(m.Out, "Replicas ready: %d of %d. See %s\n", v.Replication.Verified, n,
			wording.Command("volume status", v.Namespace, m.name))
	}
	return true, err
}

// waitForPoolMove reports the progress of a pool volume's move, and then for how long its tasks were down.
func (m *volumeMonitor) waitForPoolMove(ctx context.Context, before *api.VolumeView) error {
	var switched time.Time
	var unavailable time.Duration
	return m.until(ctx, func(v *api.VolumeView) (bool, error) {
		if switched.IsZero() {
			if done, err := m.poolMoved(v); !done || err != nil {
				return done, err
			}
			last := v.Pool.LastMove
			if before.NodeID == m.to || last == nil || last.Stopped == 0 || len(before.Allocations) == 0 {
				return true, nil
			}
			switched, unavailable = time.Now(), time.Duration(last.Ended-last.Stopped)
		}
		switch running := countRunning(v); {
		case running > 0 && running >= countRunning(before):
			fmt.Fprintf(m.Out, "Its tasks are running again, after about %.1f s of downtime. No writes were lost.\n",
				(unavailable + time.Since(switched)).Seconds())
		case countRunning(before) == 0:
		case time.Since(switched) > restartWait:
			return true,
				fmt.Errorf("volume %q has moved, but its tasks are not running again after %s\n  See `%s`",
					m.name, wording.Duration(restartWait),
					wording.Command("job why", before.Allocations[0].Namespace, before.Allocations[0].JobID))
		default:
			return false, nil
		}
		return true, nil
	})
}

func countRunning(v *api.VolumeView) (n int) {
	for _, u := range v.Allocations {
		if u.ClientStatus == state.ClientRunning {
			n++
		}
	}
	return n
}

// poolMoved prints any new progress of a move and reports whether it has ended.
func (m *volumeMonitor) poolMoved(v *api.VolumeView) (done bool, err error) {
	switch {
	case primaryOf(v) == nil:
		return true, fmt.Errorf("volume %q is being deleted", m.name)
	case v.Pool.Move != nil && v.Pool.Move.To == m.to:
		m.progress(formatPoolMove(v))
		return false, nil
	case v.NodeID != m.to:
		return true, fmt.Errorf("volume %q stays on node %s: %s", m.name, v.NodeName,
			cmp.Or(v.Pool.LastMove, &state.PoolMove{Problem: "the move was canceled"}).Problem)
	case v.Pool.LastMove != nil && v.Pool.LastFailover != nil && v.Pool.LastFailover.Time == v.Pool.LastMove.Ended &&
		v.Pool.LastMove.To == m.to && m.lastLine != "":
		return true, fmt.Errorf("volume %q failed over to node %s before the move completed\n%s", m.name, v.NodeName,
			strings.TrimSpace(describeLoss(v)))
	}
	_, err = fmt.Fprintf(m.Out, "Volume %q is on node %s.\n", m.name, v.NodeName)
	return true, err
}

// formatPoolMove describes the phase of a move in progress.
func formatPoolMove(v *api.VolumeView) string {
	target := cmp.Or(v.Pool.Member(v.Pool.Move.To), &state.PoolMember{}).Status
	text := "copying changes"
	switch v.Pool.Move.Phase {
	case state.MoveStopping:
		return "stopping the volume's tasks"
	case state.MoveSealing:
		text = "copying the last changes"
	}
	if target.Total > 0 {
		text += fmt.Sprintf(": %s of %s", cli.Bytes(target.Copied), cli.Bytes(target.Total))
	}
	if target.Problem != "" {
		text += "; retrying after: " + target.Problem
	}
	return text
}
