package backupleader

import (
	"slices"
	"strings"
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestRowOfAnotherWriter(t *testing.T) {
	snap := st.New(t, st.Row(&state.BackupSettings{Writer: "p.new"})).Snapshot()
	for writer, foreign := range map[string]bool{
		"p.new": false, "p": false, "": false, "p.rehearsal": true, "p.new.rehearsal": true,
	} {
		if row := rowOf(snap, &state.Backup{Writer: writer}); row.Writer != writer || row.Foreign != foreign {
			t.Errorf("writer %q: got %+v, want Foreign = %t", writer, row, foreign)
		}
	}
}

func TestNoWriterDisplacesAnother(t *testing.T) {
	for foreign, want := range map[bool][]string{true: {"9h", "8h"}, false: {"9h", "8h", "5h"}} {
		backups := aged(t, "9h 8h 5h 250m 4h 3h")
		for _, b := range backups {
			if strings.Contains("9h 4h 3h", b.ID) {
				b.Writer, b.Foreign = "rehearsal", foreign
			}
		}

		var got []string
		for _, b := range expired(backups, state.BackupRetention{Hourly: 2}, noon) {
			got = append(got, b.ID)
		}
		if !slices.Equal(got, want) {
			t.Errorf("foreign %t: %v expire, want %v", foreign, got, want)
		}
	}
}

func TestPassiveClusterClaimsNoLocation(t *testing.T) {
	c := newStubbedCluster(t)
	c.cfg.Store = st.New(t, st.Passive).Store()
	c.fails(c.configureDir(), "passive cluster")
}
