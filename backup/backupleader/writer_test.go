package backupleader

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup/rest"
	"github.com/drover-io/drover/internal/testing/s3test"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestConfigureDisplacesNoWriter(t *testing.T) {
	disabled := func(c *stubbedCluster) { c.ok(c.Disable(c.t.Context())) }
	reinstalled := func(c *stubbedCluster) { c.testCluster = newTestCluster(c.t, "prod") }

	type steps = []func(*stubbedCluster)
	for name, tc := range map[string]struct {
		steps steps
		want  string
	}{
		"own location":       {steps{disabled}, "paused=false"},
		"taken over":         {steps{disabled, takenOver}, "paused=true"},
		"restored copy":      {steps{pauseBackups, disabled}, "paused=true"},
		"of another cluster": {steps{disabled, ofAnotherCluster}, "belongs to another cluster"},
		"without the keys":   {steps{reinstalled}, "whose keys this cluster lacks"},
		"not mounted":        {steps{unmarked}, "has no drover.json"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newStubbedCluster(t)
			for _, step := range tc.steps {
				step(c)
			}
			before := c.marker()

			err := c.configureDir()
			got := fmt.Sprintf("paused=%t", c.snap().BackupSettings().Paused)
			if err != nil {
				got = err.Error()
			}
			if !strings.Contains(got, tc.want) || c.marker() != before {
				t.Errorf("got %q and %+v, want %q and %+v", got, c.marker(), tc.want, before)
			}
		})
	}
}

func TestResumeDisplacesTheOriginal(t *testing.T) {
	c := newStubbedCluster(t)
	pauseBackups(c)
	original := c.marker().Writer

	c.resticRuns("exit 1")
	if c.Resume(t.Context()) == nil || c.marker().Writer != original {
		t.Fatal("a cluster that cannot read the backups has taken them over")
	}

	c.resticRuns("echo []")
	c.ok(c.Resume(t.Context()))
	if s := c.snap().BackupSettings(); s.Paused || s.Writer == original || s.Writer != c.marker().Writer {
		t.Errorf("paused %t with the writer %s and %+v, want a new writer", s.Paused, s.Writer, c.marker())
	}

	takenOver(c)
	c.ok(c.Resume(t.Context()))
	if c.marker().Writer != c.snap().BackupSettings().Writer {
		t.Error("the location was not taken back")
	}

	ofAnotherCluster(c)
	pauseBackups(c)
	c.fails(c.Resume(t.Context()), "belongs to another cluster")
}

func TestDisplacedWriterRecordsNothing(t *testing.T) {
	c := newStubbedCluster(t)
	l, err := c.open(c.snap())
	c.ok(err)

	takenOver(c)
	_, err = c.take(t.Context(), l, true)
	c.fails(err, "has taken over")

	c.ok(c.Disable(t.Context()))
	c.fails(c.update(t.Context(), l, func(*state.BackupSettings) {}), "changed in the meantime")
}

func TestEmptiedLocationKeepsTheListOfBackups(t *testing.T) {
	c := newStubbedCluster(t)
	pauseBackups(c)
	unmarked(c)
	c.fails(c.perform(t.Context(), opVerify, c.verifyAll), "has been emptied")
}

func TestBackupNamesOnlyStoredSnapshots(t *testing.T) {
	c := newStubbedCluster(t)
	c.addVolume("ledger", nil)
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		saved := []api.SavedVolume{{Key: "ledger", Snapshot: snapshotID("9")}}
		_ = json.NewEncoder(w).Encode(api.NodeBackupLine[[]api.SavedVolume]{Result: &saved})
	}))
	defer node.Close()
	client, err := api.New(api.Config{Addr: node.URL})
	c.ok(err)
	c.cfg.Peer = func(string) *api.Client { return client }

	c.ok(c.perform(t.Context(), opBackup, func(ctx context.Context, l *location) error {
		saved, err := c.saveVolumes(ctx, l, c.snap())
		if len(saved) != 1 || !strings.Contains(saved[0].Error, "not at the location") {
			t.Errorf("got %+v, want a volume that was not saved", saved)
		}
		return err
	}))
}

func TestGrantBelongsToOneNode(t *testing.T) {
	c := newStubbedCluster(t)
	l, err := c.open(c.snap())
	c.ok(err)
	c.cfg.Store = st.New(t, st.Row(&state.Keyring{})).Store()

	var secret string
	work := func(_ context.Context, access []api.BackupAccess) error {
		secret = access[0].Grant
		for nodeID, want := range map[string]bool{"a": true, "b": false, "": false} {
			if got := c.Gateway(nodeID, secret) != nil; got != want || c.Gateway(nodeID, "other") != nil {
				t.Errorf("node %q has access: %t, want %t and only with the secret", nodeID, got, want)
			}
		}
		return nil
	}
	c.ok(c.withGrants(t.Context(), l, "a", rest.Append, []string{repositoryWith(newData)}, work))
	if c.Gateway("a", secret) != nil {
		t.Error("the grant has outlived its work")
	}
}

func TestVolumesShareNoRepositoryOrPassword(t *testing.T) {
	l := &location{seed: []byte("seed"), code: "recovery code"}
	seen := map[string]bool{l.code: true}
	for _, v := range []state.BackupVolume{
		{}, {Key: "other"}, {Namespace: "team"}, {Incarnation: 1},
		{Type: api.VolumeTypeNamed, NodeID: "a"}, {Type: api.VolumeTypeNamed, NodeID: "b"},
	} {
		password := l.password(l.repositoryOf(v))
		if seen[password] {
			t.Errorf("%+v has the password of another repository", v)
		}
		seen[password] = true
	}
}

// The backup of an empty volume would let those with its data expire.
func TestVolumeWithoutItsDataIsNotSaved(t *testing.T) {
	saves := func(c *st.Cluster) bool { return units(c.Snapshot())[0].check(c.Snapshot()) == nil }
	st.Check(t, nil, saves, st.Cases[bool]{
		true: {"intact": nil},
		false: {
			"data lost":        st.Row(&state.VolumeOwner{Name: "data", Key: "data", DataLost: true}),
			"being created":    func(c *st.Cluster) { c.Volume.Pool.Created = false },
			"missing":          func(c *st.Cluster) { c.Volume.Pool, c.Volume.Missing = nil, true },
			"node down":        st.Down("a"),
			"old agent":        func(c *st.Cluster) { c.Node("a").Level = 5 },
			"second of a unit": st.SecondVolume(func(p *state.PoolVolume) { p.Created = false }),
		},
	})
}

func TestStoredCredentialsStayWithTheirEndpoint(t *testing.T) {
	c := newStubbedCluster(t)
	c.s3 = s3test.Start(t)
	seed := c.snap().BackupSettings().Seed
	c.ok(c.configure(1))
	if !slices.Equal(c.snap().BackupSettings().Seed.Sealed, seed.Sealed) {
		t.Error("the passwords of the former location are lost")
	}

	own, other := c.s3.Config.Location, s3test.Start(t).Config.Location
	c.ok(c.Configure(t.Context(), api.BackupSettings{Location: own}, nil))
	for _, settings := range []api.BackupSettings{{Location: other}, {Location: own, CACert: "other"}} {
		c.fails(c.Configure(t.Context(), settings, nil), "changed in the meantime")
	}
}

func TestPausedClusterForgetsBackupsThatTheWriterDeleted(t *testing.T) {
	c := newStubbedCluster(t)
	pauseBackups(c)
	takenOver(c)
	c.ok(os.Remove(c.pathOf(oldManifest)))

	c.ok(c.perform(t.Context(), opVerify, c.verifyAll))
	if n := len(c.snap().Backups()); n != 1 {
		t.Errorf("%d backups are listed, want 1", n)
	}
}
