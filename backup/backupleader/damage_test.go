package backupleader

import (
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup"
	"github.com/drover-io/drover/backup/restic"
	"github.com/drover-io/drover/backup/store"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func leaveAndReturn(c *stubbedCluster) {
	c.resticRuns(`case $1 in snapshots) echo [];; *) echo {}; esac`)
	c.ok(c.Configure(c.t.Context(), api.BackupSettings{Location: c.t.TempDir()}, nil))
	if v := c.snap().BackupSettings().Verification; len(v.Errors)+len(v.Suspects) > 0 {
		c.t.Errorf("an empty location has %+v", v)
	}

	failedVerification(newManifest)(c)
	c.ok(c.configureDir())
	if c.isDamaged(clusterRepository) {
		c.t.Error("the location has the damage of another")
	}
}

func TestDamagedRepositoryIsReplaced(t *testing.T) {
	first := repositoryWith(newData)
	unreadable := func(c *stubbedCluster) { c.resticRuns(`case $1 in check) exit 1;; *) echo {}; esac`) }
	for name, tc := range map[string]struct {
		change    func(*stubbedCluster)
		lastError string
		replaced  bool
	}{
		"unknown damage":      {unreadable, "", false},
		"failed backup":       {unreadable, "failed", true},
		"failed node":         {func(*stubbedCluster) {}, "failed", false},
		"failed verification": {failedVerification(newData), "", true},
		"lost parent":         {func(c *stubbedCluster) { c.ok(os.Remove(c.pathOf(newData))) }, "", true},
		"lost key":            {func(c *stubbedCluster) { c.resticRuns(`[ $1 = init ] || exit 12`) }, "", true},
		"failed restore": {func(c *stubbedCluster) {
			unreadable(c)
			l, err := c.open(c.snap())
			c.ok(err)
			c.suspect(t.Context(), l, first, io.ErrUnexpectedEOF)
			c.Service = New(c.cfg) // a new leader
		}, "", true},
		"restored cluster": {func(c *stubbedCluster) {
			pauseBackups(c)
			c.resticRuns("echo []")
			c.ok(c.Resume(t.Context()))
			unreadable(c)
		}, "", true},
		"used location": {func(c *stubbedCluster) {
			leaveAndReturn(c)
			unreadable(c)
		}, "", true},
		"intact location": {leaveAndReturn, "", false},
		"moved and back": {func(c *stubbedCluster) {
			failedVerification(newData)(c)
			leaveAndReturn(c)
		}, "", true},
		"configured again": {func(c *stubbedCluster) {
			failedVerification(newData)(c)
			c.resticRuns(`case $1 in snapshots) echo [];; *) echo {}; esac`)
			c.ok(errors.Join(c.Disable(t.Context()), c.configureDir()))
		}, "", true},
	} {
		t.Run(name, func(t *testing.T) {
			c := newStubbedCluster(t)
			c.ok(store.Write(t.Context(), c.directory(), first+"/config", randomBytes(100)))
			c.resticRuns("echo {}")
			tc.change(c)
			l, err := c.open(c.snap())
			c.ok(err)

			previous := savedAs(newData)
			previous.Error = tc.lastError
			repository, parent, err := c.prepareVolume(t.Context(), l, first, previous)
			c.ok(err)
			if (repository == first+"-2") != tc.replaced || (parent == "") != tc.replaced {
				t.Errorf("got %s with the parent %q, want replaced = %t", repository, parent, tc.replaced)
			}
		})
	}
}

func TestDamageIsReportedUntilItExpires(t *testing.T) {
	c := newStubbedCluster(t)
	c.elapsed.Add(int64(time.Minute))
	c.edit(func(s *state.BackupSettings) {
		s.Every, s.Retention.Hourly, s.Verification.Time = time.Hour, 2, c.cfg.Clock().UnixNano()
	})
	failedVerification(newData)(c)
	c.wantHealth("newest backup may not be restorable")
	if wait := c.next().Sub(c.cfg.Clock()); wait != partialRetry {
		t.Errorf("the next backup starts in %s", wait)
	}

	c.elapsed.Add(int64(time.Hour))
	c.write("8")
	now := c.cfg.Clock().UnixNano()
	c.apply(state.ChangeBackups{Term: 1, Location: c.dir,
		Add: &state.Backup{ID: "3", Time: now, Finished: now, Snapshot: snapshotID("8")}})
	c.ok(c.perform(t.Context(), opVerify, c.verifyPart))
	c.expireNow(t.Context(), true)
	c.wantHealth("older backups may not be restorable")
	if got := c.missing(); got != oldManifest+deletedData {
		t.Errorf("the files %q are missing, want none of the damaged repository", got)
	}

	c.ok(c.configureDir())
	c.expireNow(t.Context(), true)
	if c.isDamaged(repositoryWith(newData)) || !strings.Contains(c.missing(), newData) {
		t.Error("the damaged repository outlives its backups")
	}
}

func TestInterruptedVerificationKeepsItsFindings(t *testing.T) {
	c := newStubbedCluster(t)
	c.edit(func(s *state.BackupSettings) { s.Every = time.Hour })
	c.ok(os.Remove(c.pathOf(newManifest)))
	c.resticRuns("kill -9 $$")

	c.fails(c.perform(t.Context(), opVerify, c.verifyAll), "killed")
	c.wantHealth("cannot verify", "is missing")
	if wait := c.next().Sub(c.cfg.Clock()); wait != partialRetry {
		t.Errorf("the next backup starts in %s", wait)
	}
}

func TestRepairIsTriedOnce(t *testing.T) {
	settings := &state.BackupSettings{ModifyIndex: 2}
	settings.Verification.Errors = map[string]string{repositoryWith(newData): "bad"}
	backup := func(index uint64, file, failure string) st.Change {
		v := savedAs(file)
		v.Error = failure
		return st.Row(&state.Backup{ID: "1", ModifyIndex: index, Volumes: []state.BackupVolume{v}})
	}

	due := func(c *st.Cluster) bool { return !repairDue(c.Snapshot(), noon).IsZero() }
	st.Check(t, st.Row(settings), due, st.Cases[bool]{
		true:  {"failed before": backup(1, newData, "down"), "imported": backup(3, newData, "")},
		false: {"failed since": backup(3, newData, "down"), "replaced": backup(1, deletedData, "")},
	})
}

func TestLastCompleteBackupHasNoDamage(t *testing.T) {
	c := newStubbedCluster(t)
	intact := &state.Backup{ID: "0", Time: noon.UnixNano(), Repository: "cluster-2"}
	c.apply(state.ChangeBackups{Term: 1, Location: c.dir, Add: intact})

	for _, file := range []string{newData, newManifest} {
		failedVerification(file)(c)
		if b := LastComplete(c.snap()); b.ID != intact.ID || slices.Contains(deletable(c.snap(), c.cfg.Clock()), b) {
			t.Errorf("got backup %s, want %s, which must not expire", b.ID, intact.ID)
		}
	}
}

func TestVerificationReadsAllOfASuspect(t *testing.T) {
	c, suspect := newStubbedCluster(t), repositoryWith(deletedData)
	c.edit(func(s *state.BackupSettings) { s.Verification.Suspects = []string{suspect} })
	c.resticRuns(`case "$*" in *subset=1/1*) exit 1; esac`)

	c.ok(c.perform(t.Context(), opVerify, c.verifyPart))
	if !c.isDamaged(suspect) || c.isSuspect(suspect) {
		t.Errorf("got %+v", c.snap().BackupSettings().Verification)
	}
}

func TestLostPackIsDamage(t *testing.T) {
	c := newStubbedCluster(t)
	s := strictPacks{c.directory()}
	c.ok(store.Write(t.Context(), s, "r/data/00/short", []byte("x")))

	for name, want := range map[string]bool{"r/data/00/short": true, "r/data/00/lost": true, "r/config": false} {
		if _, _, err := s.Get(t.Context(), name, 0, 2); restic.IsDamage(err) != want {
			t.Errorf("%s: got %v, want damage = %t", name, err, want)
		}
	}
}

func TestResumeReplacesADamagedMarker(t *testing.T) {
	c := newStubbedCluster(t)
	want := c.marker()
	c.ok(store.Write(t.Context(), c.directory(), "drover.json", []byte("junk")))
	c.fails(c.tryBackup(), "drover backup resume")

	c.ok(c.Resume(t.Context()))
	if got := c.marker(); got != want {
		t.Errorf("the marker is %+v, want %+v", got, want)
	}
}

func TestBackupsRecoverFromDamage(t *testing.T) {
	c, content := newBackedUpCluster(t), randomBytes(100_000)
	ctx, bucket := t.Context(), c.s3.Store(t)
	c.addVolume("ledger", content)
	c.ok(c.tryBackup())
	first := c.newest().Volumes[0]
	checkEachObject(c, first)

	for _, dir := range []string{"cluster/keys", first.Repository + "/data"} {
		for name := range c.objects(dir) {
			c.ok(bucket.Remove(ctx, name))
		}
	}
	c.apply(state.TurnRecoveryCode{Secret: randomBytes(state.RecoverySecretSize)})
	c.ok(c.tryBackup())
	c.pass(time.Minute)
	c.wantHealth("older backups may not be restorable")

	c.ok(bucket.Remove(ctx, "drover.json"))
	fetched, err := backup.Fetch(ctx, c.s3.Config, c.snap().RecoveryCode(), time.Time{})
	c.ok(err)
	c.wantContent(fetched.Backup.Volumes[0], content)

	c.ok(errors.Join(c.Disable(ctx), c.configure(1)))
	c.expireNow(ctx, true)
	c.wantHealth()
	c.wantContent(c.newest().Volumes[0], content)
	if n := len(c.objects(clusterRepository)) + len(c.objects(first.Repository)); n > 0 {
		t.Errorf("%d objects of the damaged repositories remain", n)
	}
}

// checkEachObject checks that verification reports damage, and no other error, for each kind of object.
func checkEachObject(c *testCluster, v state.BackupVolume) {
	ctx := c.t.Context()
	for name, data := range c.objects(v.Repository) {
		changed := slices.Clone(data)
		changed[len(data)/2] ^= 1

		for fault, content := range map[string][]byte{"missing": nil, "truncated": data[:5], "changed": changed} {
			l, err := c.open(c.snap())
			c.ok(err)
			l.store = store.Stage(l.store)
			c.ok(l.store.Remove(ctx, name))
			if content != nil {
				c.ok(store.Write(ctx, l.store, name, content))
			}

			if err := l.verify(ctx, v.Repository, []string{v.Snapshot}, 1, 1); !restic.IsDamage(err) {
				c.t.Errorf("%s is %s: got %v, want damage", name, fault, err)
			}
		}
	}
}
