package daemon

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/config"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/upgrade"
)

func TestValidationRefusesAnOldCluster(t *testing.T) {
	for _, c := range []struct {
		role  string
		level int
		want  string
	}{
		{"server", feature.MinLevel, "<nil>"},
		{"server", feature.MinLevel - 1, "first upgrade it to Drover " + feature.MinRelease},
		{"client", feature.MinLevel - 1, "<nil>"},
	} {
		var saved bytes.Buffer
		if err := st.New(t, func(old *st.Cluster) { old.Level = c.level }).Snapshot().Backup(&saved); err != nil {
			t.Fatal(err)
		}
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, upgrade.SnapshotFile), saved.Bytes(), 0o600); err != nil {
			t.Fatal(err)
		}

		request, err := json.Marshal(validationRequest{Flags: []config.Flag{
			{Name: c.role, Value: "true"}, {Name: "data-dir", Value: dir}, {Name: "retry-join", Value: "127.0.0.1"},
			{Name: "insecure", Value: "true"},
		}})
		if err != nil {
			t.Fatal(err)
		}

		got := fmt.Sprint(validateForUpgrade(cli.NewApp(bytes.NewReader(request), io.Discard, io.Discard)))
		if !strings.Contains(got, c.want) {
			t.Errorf("%s at level %d: got %q, want %q", c.role, c.level, got, c.want)
		}
	}
}
