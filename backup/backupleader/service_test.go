package backupleader

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup"
	"github.com/drover-io/drover/backup/restic"
	"github.com/drover-io/drover/backup/store"
	"github.com/drover-io/drover/internal/testing/s3test"
	"github.com/drover-io/drover/state"
)

// TestLifeOfAVolume follows the backups of one volume, because creating a repository takes seconds.
func TestLifeOfAVolume(t *testing.T) {
	c := newBackedUpCluster(t)
	content := randomBytes(1 << 20)
	c.addVolume("payroll-ledger", content)
	c.pass(firstDelay)
	c.wantHealth()

	checkEncrypted(c, content)
	checkSilence(c)
	checkGrants(c)
	checkPartial(c)
	checkDamage(c)
	checkExpiry(c, content)
}

func checkEncrypted(c *testCluster, content []byte) {
	b, code := c.newest(), c.snap().RecoveryCode()
	text, err := c.dump(clusterRepository, code, b.Snapshot, "manifest.json")
	c.ok(err)
	var m backup.Manifest
	c.ok(json.Unmarshal(text, &m))

	v := m.Backup.Volumes[0]
	got, err := c.dump(v.Repository, m.Passwords[v.Repository], v.Snapshot, "file")
	if m.Passwords[v.Repository] == "" || !bytes.Equal(got, content) {
		c.t.Fatalf("the recovery code does not recover the file: %v", err)
	}

	stored := c.objects(clusterRepository)
	maps.Copy(stored, c.objects(volumesDir))
	stored["settings"] = fmt.Appendf(nil, "%s", any(c.snap().BackupSettings()))
	for name, data := range stored {
		for _, secret := range []string{v.Name, code, string(content[99:131]), "test-secret-key"} {
			if bytes.Contains(append(data, name...), []byte(secret)) {
				c.t.Errorf("%s contains %q", name, secret)
			}
		}
	}
}

func checkSilence(c *testCluster) {
	before := c.s3.Requests()
	c.Service = New(c.cfg) // a new leader
	for range 59 {
		c.pass(time.Minute)
		c.Activity()
		c.wantHealth()
	}
	if sent := c.s3.Requests() - before; sent != 0 {
		c.t.Errorf("%d requests between backups", sent)
	}
}

func checkGrants(c *testCluster) {
	var secret string
	c.onSave = func(req *api.NodeBackupRequest) error {
		secret = req.Volumes[0].Access.Grant
		if c.Gateway("n2", secret) != nil || c.Gateway("n1", "") != nil {
			return errors.New("a node has access without a grant of its own")
		}

		for path, method := range map[string]string{
			"/snapshots/" + req.Volumes[0].Parent: "DELETE", "/config": "PUT", "/../../cluster/config": "GET",
		} {
			w := httptest.NewRecorder()
			c.Gateway("n1", secret).ServeHTTP(w, httptest.NewRequest(method, path, nil))
			if w.Code != http.StatusForbidden {
				return fmt.Errorf("%s %s: status %d", method, path, w.Code)
			}
		}
		return nil
	}

	c.pass(time.Minute)
	c.wantHealth()
	if secret == "" || c.Gateway("n1", secret) != nil {
		c.t.Error("no backup was taken, or its grant has outlived it")
	}
	if v := c.newest().Volumes[0]; v.Uploaded > v.Bytes/100 {
		c.t.Errorf("uploaded %d bytes of unchanged data", v.Uploaded)
	}
}

func checkPartial(c *testCluster) {
	want := c.newest().Volumes[0]
	c.onSave = func(*api.NodeBackupRequest) error { return errors.New("disk failure") }
	c.ok(c.tryBackup())
	c.wantHealth("payroll-ledger was not saved: node n1: disk failure")
	if got := c.newest().Volumes[0]; got.Snapshot != want.Snapshot || got.Time != want.Time {
		c.t.Errorf("the partial backup has %+v, want %+v", got, want)
	}
	if seen := Problems(c.snap(), func(string) bool { return false }, c.cfg.Clock()); len(seen) > 0 {
		c.t.Errorf("another team sees %+v", seen)
	}

	c.onSave = nil
	c.pass(partialRetry)
	c.wantHealth()
}

func checkDamage(c *testCluster) {
	ctx, v := c.t.Context(), c.newest().Volumes[0]
	var name string
	var pack []byte
	for n, data := range c.objects(v.Repository + "/data") {
		if len(data) > len(pack) {
			name, pack = n, data
		}
	}
	flip := func() {
		pack[1000] ^= 1
		c.ok(store.Write(ctx, c.s3.Store(c.t), name, pack))
	}

	flip()
	for _, verify := range []func(context.Context, *location) error{c.verifyAll, c.verifyPart} {
		c.ok(c.perform(ctx, opVerify, verify))
		c.wantHealth("failed verification: Volume payroll-ledger")
	}
	if _, err := c.dump(v.Repository, "", v.Snapshot, "file"); err == nil {
		c.t.Error("damaged data was read")
	}
	flip()
}

func checkExpiry(c *testCluster, content []byte) {
	v := c.newest().Volumes[0]
	// A stored lock and unused packs are ignored. Snapshots that no manifest names fill two pages of a listing.
	c.litter(v.Repository+"/locks", 1)
	c.litter(v.Repository+"/data/00", 1)
	c.ok(c.perform(c.t.Context(), opVerify, c.verifyPart))
	c.litter(v.Repository+"/snapshots", 1001)

	c.apply(state.DeleteVolume{Name: v.Key})
	c.edit(func(s *state.BackupSettings) { s.PrunedAt = 0 })
	c.pass(time.Hour)
	c.wantHealth()
	got, err := c.dump(v.Repository, "", v.Snapshot, "file")
	if n := len(c.objects(v.Repository + "/snapshots")); n != 1 || !bytes.Equal(got, content) {
		c.t.Fatalf("after pruning: %d snapshots, error %v", n, err)
	}

	c.pass(24 * time.Hour)
	c.wantHealth()
	files, manifests := c.objects(volumesDir), c.objects("cluster/snapshots")
	if len(files) > 0 || len(manifests) != 2 {
		c.t.Errorf("%d files of the deleted volume and %d manifests remain", len(files), len(manifests))
	}
}

func (c *testCluster) litter(dir string, count int) {
	bucket := c.s3.Store(c.t)
	for i := range count {
		c.ok(store.Write(c.t.Context(), bucket, fmt.Sprintf("%s/%064x", dir, i), []byte("x")))
	}
}

func TestJunkFromANode(t *testing.T) {
	c := newBackedUpCluster(t)
	c.s3.Fail(s3test.ObjectLock)
	content := randomBytes(1 << 20)
	c.addVolume("ledger", content)
	c.ok(c.tryBackup())
	c.wantHealth()

	c.onSave = func(req *api.NodeBackupRequest) error {
		for _, kind := range []string{"data", "data", "snapshots", "locks", "index"} {
			path := fmt.Sprintf("/%s/%x", kind, sha256.Sum256([]byte("junk")))
			upload := httptest.NewRequest("POST", path, strings.NewReader("junk"))
			c.Gateway("n1", req.Volumes[0].Access.Grant).ServeHTTP(httptest.NewRecorder(), upload)
		}
		return errors.New("done")
	}
	c.ok(c.tryBackup())
	c.ok(c.perform(t.Context(), opVerify, c.verifyAll))
	c.wantHealth("node n1: refused an index")

	v := c.newest().Volumes[0]
	if got, err := c.dump(v.Repository, "", v.Snapshot, "file"); !bytes.Equal(got, content) {
		t.Errorf("the earlier snapshot is lost: %v", err)
	}
}

func TestDeletedBackupIsNoticed(t *testing.T) {
	c := newBackedUpCluster(t)
	c.pass(firstDelay)
	c.ok(c.s3.Store(t).Remove(t.Context(), "cluster/snapshots/"+c.newest().Snapshot))
	c.expireNow(t.Context(), true)
	c.wantHealth("is missing")
}

func TestFailingBucket(t *testing.T) {
	c := newBackedUpCluster(t)
	for fault, want := range map[s3test.Fault]error{
		s3test.Unreachable: store.ErrUnreachable, s3test.Full: store.ErrFull, s3test.Throttled: store.ErrThrottled,
		s3test.ReadOnly: store.ErrReadOnly,
	} {
		c.s3.Fail(fault)
		c.pass(5 * time.Minute)
		c.wantHealth(want.Error())
	}

	c.s3.Fail(s3test.ReadOnly)
	c.fails(c.configure(3), "read-only")
	if len(c.snap().Backups()) > 0 || c.snap().BackupSettings().Retention.Hourly != 2 {
		t.Error("a failure has recorded a backup or changed the settings")
	}

	c.s3.Fail(s3test.None)
	c.pass(maxRetry)
	c.pass(time.Hour)
	c.wantHealth()

	c.ok(c.configure(1))
	c.s3.Fail(s3test.Full)
	c.pass(time.Hour)
	if n := len(c.objects("cluster/snapshots")); n != 1 {
		t.Errorf("a full bucket keeps %d backups, want 1", n)
	}
}

func TestOneWriter(t *testing.T) {
	c, ctx := newBackedUpCluster(t), t.Context()
	other := newTestCluster(t, "staging")
	other.s3 = c.s3
	other.fails(other.configure(2), "belongs to another cluster")

	var saved bytes.Buffer
	c.ok(c.snap().Save(&saved))
	c.ok(other.cfg.Store.Restore(&saved))
	other.edit(func(s *state.BackupSettings) { s.Paused = true })
	c.ok(c.tryBackup())

	c.ok(other.configure(2))
	c.fails(other.tryBackup(), "paused")
	c.ok(other.Disable(ctx))
	c.ok(other.configure(2))
	other.pass(48 * time.Hour)
	other.wantHealth("backups are paused")

	c.ok(c.Disable(ctx))
	c.ok(c.configure(2))
	c.ok(c.tryBackup())

	c.ok(other.Resume(ctx))
	c.ok(other.tryBackup())
	c.fails(c.tryBackup(), "has taken over")
	if n := len(other.snap().Backups()); n != 3 {
		t.Errorf("the new writer lists %d backups, want 3", n)
	}
}

func TestInterruptedRotation(t *testing.T) {
	c := newBackedUpCluster(t)
	c.ok(c.tryBackup())
	c.apply(state.TurnDataKey{After: "first", ID: "second", Key: randomBytes(32)})

	var former []string
	for _, oldKeys := range []bool{true, false} { // the two commits of a rotation
		former = append(former, c.snap().RecoveryCode())
		c.apply(state.TurnRecoveryCode{Secret: randomBytes(state.RecoverySecretSize)})
		c.reject = func(cmd state.Command) bool {
			set, ok := cmd.(state.SetBackupSettings)
			return ok && set.Settings.OldKeys == oldKeys
		}
		c.pass(time.Minute)
		c.wantHealth("cannot apply the new recovery code", "Keep both codes")
	}

	c.reject = nil
	c.pass(time.Minute)
	c.wantHealth()
	_, err := c.dump(clusterRepository, c.snap().RecoveryCode(), c.newest().Snapshot, "state.snap")
	c.ok(err)
	for _, code := range former {
		_, err := c.dump(clusterRepository, code, c.newest().Snapshot, "state.snap")
		c.fails(err, restic.ErrPassword.Error())
	}
}

func TestHealthWithoutBackups(t *testing.T) {
	c := newTestCluster(t, "prod")
	c.register(nil)
	c.wantHealth()
	c.addVolume("data", nil)
	c.wantHealth("no off-site backup")

	c.edit(func(s *state.BackupSettings) {
		s.Location, s.Every, s.Since = "/backups", time.Hour, noon.UnixNano()
		s.Password, _ = c.cfg.Seal(t.Context(), state.SealedBackupPassword, []byte(c.snap().RecoveryCode()))
	})
	c.wantHealth("needs restic")
	c.elapsed.Add(int64(2 * time.Hour))
	c.wantHealth("overdue", "needs restic")
}

func TestRestoreInterruptsPruning(t *testing.T) {
	var gate pruneGate
	paused := make(chan func())
	err := gate.run(t.Context(), func(ctx context.Context) error {
		go func() { paused <- gate.pause() }() // ends after this function
		<-ctx.Done()
		return ctx.Err()
	})
	resume := <-paused

	prune := func(context.Context) error { return errors.New("pruned") }
	if err := errors.Join(err, gate.run(t.Context(), prune)); err != nil {
		t.Errorf("during a restore: %v", err)
	}
	resume()
	if gate.run(t.Context(), prune) == nil {
		t.Error("pruning has not resumed")
	}
}
