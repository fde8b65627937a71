package backupleader

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/drover-io/drover/internal/testing/s3test"
	"github.com/drover-io/drover/state"
)

func (c *testCluster) wantContent(v state.BackupVolume, want []byte) {
	c.t.Helper()
	if got, err := c.dump(v.Repository, "", v.Snapshot, "file"); !bytes.Equal(got, want) {
		c.t.Fatalf("the file in %s differs: %v", v.Repository, err)
	}
}

func TestPruningFreesAFullBucket(t *testing.T) {
	c := newBackedUpCluster(t)
	large, small := randomBytes(1<<20), randomBytes(1000)
	backUp := func(content []byte) error {
		c.elapsed.Add(int64(manualGrace))
		c.ok(os.WriteFile(filepath.Join(c.volumes, "ledger", "file"), content, 0o600))
		_, _, err := c.backUpOrFree(t.Context(), true)
		return err
	}
	c.addVolume("ledger", nil)
	c.ok(backUp(large))
	c.ok(backUp(small))

	// Not even an index fits after the first backup has been deleted.
	c.s3.SetQuota(1)
	c.ok(c.configure(1))
	c.fails(backUp(small), "is full")
	for name, data := range c.objects(volumesDir) {
		if len(data) > len(small)*10 {
			t.Fatalf("%s remains", name)
		}
	}
	c.wantContent(c.newest().Volumes[0], small)
	c.ok(c.perform(t.Context(), opVerify, c.verifyAll))
	c.wantHealth("is full", "is full")

	// A new leader must not rely on the deleted data, which the index still lists.
	c.forgetFailures()
	c.Service = New(c.cfg)
	c.s3.SetQuota(2 << 20)
	c.ok(backUp(large))
	c.wantContent(c.newest().Volumes[0], large)
	c.wantHealth()
}

func TestOnlyTheOwnLocationMayBeFull(t *testing.T) {
	c := newStubbedCluster(t)
	c.s3 = s3test.Start(t)
	c.s3.Fail(s3test.Full)
	c.fails(c.configure(2), "is full")

	c.s3.Fail(s3test.None)
	c.ok(c.configure(2))
	c.s3.SetQuota(1)
	c.ok(c.configure(1))

	c.edit(func(s *state.BackupSettings) {
		s.Credentials, _ = c.cfg.Seal(t.Context(), state.SealedBackupCredentials, []byte(`{"AccessKeyID":"former"}`))
	})
	c.fails(c.configure(1), "read-only")

	pauseBackups(c)
	c.ok(c.configure(1))
}
