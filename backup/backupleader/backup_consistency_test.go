package backupleader

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

func nodeLevel(level int) st.Change {
	return func(c *st.Cluster) { c.Node("a").Level = level }
}

func TestDirectoryIsSavedWithItsUnit(t *testing.T) {
	directory := func(c *st.Cluster) { c.Volume.Pool, c.Volume.Dir = nil, "data-1" }
	count := func(c *st.Cluster) int { return len(units(c.Snapshot())) }

	st.Check(t, st.All(st.SecondVolume(nil), directory, nodeLevel(feature.ConsistentBackups)), count, st.Cases[int]{
		1: {"written together": nil},
		2: {"read-only": st.ReadOnly, "old node": nodeLevel(7), "level 7": func(c *st.Cluster) { c.Level = 7 }},
	})
}

func TestMarkInconsistent(t *testing.T) {
	mark := func(reported state.BackupVolume) func(*st.Cluster) string {
		return func(c *st.Cluster) string {
			reported.Key, reported.Name, reported.NodeID = "data", "data", "a"
			saved := []state.BackupVolume{reported, {Key: "wal", Name: "wal", NodeID: "a"}}
			markInconsistent(c.Snapshot(), c.Snapshot(), saved)

			advised := strings.Contains(saved[0].Inconsistent, "`drover volume convert data`")
			switch {
			case advised && strings.Contains(saved[1].Inconsistent, "with volume data"):
				return "partial"
			case saved[0].Partial() || saved[1].Partial():
				return fmt.Sprint(saved)
			case saved[0].Live:
				return "unknown"
			}
			return "consistent"
		}
	}
	unused := func(c *st.Cluster) { c.Delete(c.Alloc) }

	st.Check(t, nil, mark(state.BackupVolume{}), st.Cases[string]{"consistent": {"unchanged": nil}})
	st.Check(t, nil, mark(state.BackupVolume{Live: true, Inconsistent: "why"}), st.Cases[string]{
		"partial": {"changed": nil, "changed by another program": unused},
	})
	st.Check(t, nil, mark(state.BackupVolume{Live: true}), st.Cases[string]{
		"partial":    {"old node": nil},
		"consistent": {"unused on an old node": unused},
		"unknown":    {"level 7": func(c *st.Cluster) { c.Level = 7 }},
	})
}

func TestNewestConsistentCopyStays(t *testing.T) {
	// Each letter is a backup whose volume is consistent, inconsistent or unchecked. Those in lower case have expired.
	for history, want := range map[string]string{
		"ccI": "1", "ciiI": "0", "cuI": "0", "cCI": "", "cIC": "", "cIcC": "",
	} {
		var all, old []*state.Backup
		for i, letter := range history {
			v := state.BackupVolume{Repository: "r", Snapshot: fmt.Sprint(i), Live: !strings.ContainsRune("cC", letter)}
			if strings.ContainsRune("iI", letter) {
				v.Inconsistent = "why"
			}
			all = append(all, &state.Backup{ID: fmt.Sprint(i), Volumes: []state.BackupVolume{v}})
			if letter >= 'a' {
				old = append(old, all[i])
			}
		}

		kept := func(c *st.Cluster) (ids string) {
			for _, b := range all {
				c.Add(b)
			}
			deleted := withoutNeeded(c.Snapshot(), slices.Clone(old))
			for _, b := range old {
				if !slices.Contains(deleted, b) {
					ids += b.ID
				}
			}
			return ids
		}
		st.Check(t, nil, kept, st.Cases[string]{want: {history: nil}})
	}
}

func TestInconsistentVolumeIsAProblem(t *testing.T) {
	b := &state.Backup{Volumes: []state.BackupVolume{{Name: "data", Snapshot: "s", Inconsistent: "why"}}}
	got := partialProblems(b, func(string) bool { return true })
	if !b.Partial() || len(got) != 1 || got[0].Why != "Volume data may be inconsistent: why." {
		t.Errorf("got %+v for a backup that is partial: %t", got, b.Partial())
	}
}
