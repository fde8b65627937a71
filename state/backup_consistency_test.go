package state_test

import (
	"fmt"
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestClusterRestorePrefersAConsistentCopy(t *testing.T) {
	// Each letter is a backup whose volume is consistent, inconsistent or unchecked.
	for history, want := range map[string]string{"ccii": "1", "cui": "0", "ui": "1", "cic": "2"} {
		source := func(c *st.Cluster) string {
			var b *state.Backup
			for i, letter := range history {
				v := savedVolume("data")
				v.Snapshot, v.Live = fmt.Sprint(i), letter != 'c'
				if letter == 'i' {
					v.Inconsistent = "why"
				}
				b = &state.Backup{ID: fmt.Sprint(i), Volumes: []state.BackupVolume{v}}
				c.Add(b)
			}

			restored, err := c.Snapshot().WithRestores(b, state.TrustedNode{NodeID: "new"}, false)
			if err != nil {
				return err.Error()
			}
			return restored.VolumeRestores()[0].From.Snapshot
		}
		st.Check(t, nil, source, st.Cases[string]{want: {history: nil}})
	}
}
