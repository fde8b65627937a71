package offsite

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestRowOfAnotherWriter(t *testing.T) {
	for _, tc := range []struct {
		level        int
		writer, want string
	}{
		{6, "p.new", "p.new false"}, {6, "p", "p false"}, {6, "", " false"},
		{6, "p.rehearsal", "p.rehearsal true"}, {6, "p.new.rehearsal", "p.new.rehearsal true"},
		{5, "p.new", " false"}, {5, "p.rehearsal", "refused"},
	} {
		c := st.New(t, st.Row(&state.BackupSettings{Writer: "p.new"}))
		c.Level = tc.level

		got := "refused"
		if row, err := rowOf(c.Snapshot(), &state.Backup{Writer: tc.writer}); err == nil {
			got = fmt.Sprint(row.Writer, " ", row.Foreign)
		}
		if got != tc.want {
			t.Errorf("%+v: got %q", tc, got)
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
