package backupleader

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

const unsavedText = "no off-site backup for a day: If a node is lost, so is its data in data."

// wait advances the clock, and lets the leader look for new data.
func (c *testCluster) wait(d time.Duration) {
	c.elapsed.Add(int64(d))
	c.noteData(c.t.Context())
}

// addBackup lists a backup of the present time. failure is the error of the volume "data".
func (c *testCluster) addBackup(failure string) {
	now := c.cfg.Clock().UnixNano()
	c.apply(state.ChangeBackups{Term: 1, Location: "/backups", Add: &state.Backup{
		ID: fmt.Sprint(now), Time: now, Finished: now,
		Volumes: []state.BackupVolume{{Key: "data", Name: "data", Snapshot: "s", Time: now, Error: failure}},
	}})
}

func hasUnsaved(snap *state.Snapshot, now time.Time) bool {
	return slices.ContainsFunc(Problems(snap, func(string) bool { return true }, now),
		func(p state.Problem) bool { return p.Subject.ID == "unsaved" })
}

func TestDataWithoutBackupIsAProblemUntilAccepted(t *testing.T) {
	c := newTestCluster(t, "prod")
	c.wait(72 * time.Hour)
	if index := c.snap().BackupSettings().ModifyIndex; index != 0 {
		t.Errorf("a cluster without volumes has stored settings at index %d", index)
	}

	c.addVolume("data", nil)
	c.wait(time.Minute)
	c.Service = New(c.cfg) // a new leader
	index := c.snap().Index()
	c.wait(24 * time.Hour)
	c.wantHealth("volumes have no off-site backup")
	c.wait(time.Minute)
	c.wantHealth(unsavedText)
	if c.snap().Index() != index {
		t.Error("waiting has written to the log")
	}
	if seen := Problems(c.snap(), func(string) bool { return false }, c.cfg.Clock()); len(seen) > 0 {
		t.Errorf("another team sees %+v", seen)
	}

	c.apply(state.UpdateVolume{Name: "data", Backup: new(false)})
	c.wantHealth()
	c.apply(state.UpdateVolume{Name: "data", Backup: new(true)})
	c.wantHealth(unsavedText)

	c.ok(c.Disable(t.Context()))
	c.Service = New(c.cfg)
	c.addVolume("more", nil)
	c.wait(time.Minute)
	c.wait(72 * time.Hour)
	c.wantHealth()
}

func TestDayWithoutBackup(t *testing.T) {
	schedule := func(c *testCluster, every time.Duration) {
		c.edit(func(s *state.BackupSettings) { s.Location, s.Every = "/backups", every })
	}

	for name, test := range map[string]struct {
		then func(*testCluster)
		left time.Duration // until the problem starts
	}{
		"nothing":  {func(*testCluster) {}, 4 * time.Hour},
		"schedule": {func(c *testCluster) { schedule(c, time.Hour) }, 4 * time.Hour},
		"partial":  {func(c *testCluster) { schedule(c, time.Hour); c.addBackup("it changed") }, 4 * time.Hour},
		"hourly":   {func(c *testCluster) { schedule(c, time.Hour); c.addBackup("") }, 24 * time.Hour},
		"manual":   {func(c *testCluster) { schedule(c, 0); c.addBackup("") }, 24 * time.Hour},
		"daily":    {func(c *testCluster) { schedule(c, 24*time.Hour); c.addBackup("") }, 48 * time.Hour},
		"clock was ahead": {func(c *testCluster) {
			c.edit(func(s *state.BackupSettings) {
				s.Needed = needed(c.snap(), noon)
				for key := range s.Needed {
					s.Needed[key] = noon.AddDate(1, 0, 0).UnixNano()
				}
			})
		}, 24 * time.Hour},
		"restore": {func(c *testCluster) {
			restored := c.snap().Refounded(state.TrustedNode{NodeID: "new"}, "epoch", 2, 0)
			var saved strings.Builder
			c.ok(restored.Save(&saved))
			c.ok(c.cfg.Store.Restore(strings.NewReader(saved.String())))
			c.apply(state.Lead{NodeID: "leader"})
		}, 24 * time.Hour},
	} {
		c := newTestCluster(t, "prod")
		c.addVolume("data", nil)
		c.wait(time.Minute)
		c.elapsed.Add(int64(20 * time.Hour))
		test.then(c)
		c.wait(0)

		deadline := c.cfg.Clock().Add(test.left)
		if before, after := hasUnsaved(c.snap(), deadline), hasUnsaved(c.snap(), deadline.Add(1)); before || !after {
			t.Errorf("%s: the problem does not start after %s: %t, then %t", name, test.left, before, after)
		}
	}
}

func TestDataThatNeedsABackup(t *testing.T) {
	count := func(c *st.Cluster) int { return len(needed(c.Snapshot(), noon)) }
	st.Check(t, func(*st.Cluster) {}, count, st.Cases[int]{
		1: {"a pool volume": nil},
		0: {
			"before the upgrade is finalized": func(c *st.Cluster) { c.Level = 7 },
			"rehearsal":                       st.Passive,
			"accepted":                        st.Row(&state.BackupSettings{Declined: true}),
			"excluded":                        func(c *st.Cluster) { c.Volume.NoBackup = true },
			"never created":                   func(c *st.Cluster) { c.Volume.Pool.Created = false },
		},
	})
}

func TestNamedVolumeNeedsABackupOnEachNode(t *testing.T) {
	saved := func(v state.BackupVolume) st.Change {
		v.Key, v.Type, v.NodeID = "logs", "named", "b"
		v.Time = noon.Add(time.Hour).UnixNano()
		return st.Row(&state.Backup{ID: "1", Time: v.Time, Volumes: []state.BackupVolume{v}})
	}
	since := noon.UnixNano()
	base := st.All(st.Row(&state.VolumeOwner{Name: "logs", Key: "logs", Nodes: []string{"a", "b"}}),
		st.Row(&state.BackupSettings{Needed: map[string]int64{"logs@a#0": since, "logs@b#0": since}}))

	count := func(c *st.Cluster) int {
		all, _ := overdueData(c.Snapshot(), func(string) bool { return true }, noon.Add(maxUnsaved+time.Minute))
		return len(all)
	}
	st.Check(t, base, count, st.Cases[int]{
		2: {"no backup": nil},
		1: {
			"failed on b, absent on a":       saved(state.BackupVolume{Error: "down"}),
			"inconsistent on b, absent on a": saved(state.BackupVolume{Snapshot: "s", Inconsistent: "it changed"}),
		},
		0: {"saved on b, absent on a": saved(state.BackupVolume{Snapshot: "s"})},
	})
}
