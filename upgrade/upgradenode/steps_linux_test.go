package upgradenode

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/upgrade"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// writeBinary writes a file that stands for a binary, and returns its digest.
func writeBinary(t *testing.T, path, content string) string {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600))
	digest, err := upgrade.DigestOf(path)
	must(t, err)
	return digest
}

func wantBinary(t *testing.T, path, want string) {
	t.Helper()
	if got, err := os.ReadFile(path); string(got) != want {
		t.Errorf("%s has %.20q (%v), want %q", filepath.Base(path), got, err, want)
	}
}

// verifiedRunner returns an agent that runs the binary "old", has verified "new", and has the order to restart. The
// test holds the lock of the watchdog, so no process is started.
func verifiedRunner(t *testing.T) *runner {
	dir := t.TempDir()
	in := &runner{started: time.Now(), Installer: &Installer{
		dir: directoryOf(dir), files: upgrade.FilesOf(dir), path: dir + "/drover", format: new(string),
		order: api.UpgradeOrder{ID: "u", Origin: "u", Step: api.UpgradeStepRestart, Level: 2},
		cfg: Config{DataDir: dir, Logger: hclog.NewNullLogger(),
			Validate: func(context.Context, string) (string, int, error) { return "2", 2, nil }},
	}}
	in.agent = upgrade.Agent{Ready: func() error { return nil }, Failing: func() []state.Condition { return nil }}
	in.digest = func() (string, error) { return upgrade.DigestOf(in.path) }

	writeBinary(t, in.path, "old")
	in.edit(t, func(r *record) {
		*r = record{ID: "u", Origin: "u", Phase: verified, Path: in.path, TargetFile: dir + "/new",
			Previous: writeBinary(t, in.dir.path(previousFile), "old"), Target: writeBinary(t, dir+"/new", "new")}
	})

	lock, err := os.Create(in.dir.path(watchdogLock))
	must(t, err, unix.Flock(int(lock.Fd()), unix.LOCK_EX))
	t.Cleanup(func() { must(t, lock.Close()) })
	return in
}

// installedRunner is like verifiedRunner after the restart.
func installedRunner(t *testing.T) *runner {
	in := verifiedRunner(t)
	must(t, in.install(t.Context(), in.record))
	return in
}

func (in *runner) edit(t *testing.T, edit func(*record)) {
	must(t, in.change(func(r *record) error {
		edit(r)
		return nil
	}))
}

func TestOnlyAVerifiedOrderIsInstalled(t *testing.T) {
	reject := func(context.Context, string) (string, int, error) { return "", 0, errors.New("unknown key") }
	for name, c := range map[string]struct {
		edit func(*runner)
		want string
	}{
		"verified":             {func(*runner) {}, "new"},
		"no order to restart":  {func(in *runner) { in.order.Step = api.UpgradeStepVerify }, "old"},
		"another order":        {func(in *runner) { in.order.ID = "other" }, "old"},
		"failed":               {func(in *runner) { in.record.Phase = failed }, "old"},
		"edited configuration": {func(in *runner) { in.cfg.Validate = reject }, "old"},
		"damaged download":     {func(in *runner) { writeBinary(t, in.record.TargetFile, "bad") }, "old"},
		"no watchdog":          {func(in *runner) { must(t, os.Remove(in.dir.path(watchdogLock))) }, "old"},
	} {
		in := verifiedRunner(t)
		c.edit(in)

		err := in.step(t.Context())
		if got, _ := os.ReadFile(in.path); string(got) != c.want || (err != nil) != (c.want == "new") {
			t.Errorf("%s: got %v with the binary %q, want %q", name, err, got, c.want)
		}
		wantBinary(t, in.dir.path(previousFile), "old")
	}
}

func TestRollbackVerifiesThePreviousBinary(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(*runner)
		want phase
	}{
		"intact":        {func(*runner) {}, verified},
		"damaged":       {func(in *runner) { writeBinary(t, in.dir.path(previousFile), "bad") }, failed},
		"feature level": {func(in *runner) { in.order.Level++ }, failed},
		"stale package": {func(in *runner) { in.record.StalePackage = true }, failed},
		"other upgrade": {func(in *runner) { in.order.Origin = "other" }, done},
	} {
		in := installedRunner(t)
		in.order.ID, in.order.Rollback = "rollback", true
		c.edit(in)

		in.fail(t.Context(), in.order, in.verify(t.Context(), in.order, in.record))
		if r := in.record; r.Phase != c.want || (r.Previous == "") != (c.want == done) {
			t.Errorf("%s: got %+v, want the phase %s", name, r, c.want)
		}
	}
}

func TestRepeatedUpgradeKeepsThePreviousBinary(t *testing.T) {
	in := installedRunner(t)
	old := in.record
	order := api.UpgradeOrder{ID: "again", Origin: "again", Files: []state.UpgradeFile{{Digest: old.Target}}}

	must(t, in.verify(t.Context(), order, old))
	if r := in.record; r.Phase != done || r.Previous != old.Previous || !r.Watched {
		t.Errorf("got %+v", r)
	}
}

func TestCleanWaitsForThePreviousPackage(t *testing.T) {
	for stale, want := range map[bool]string{false: "", true: "old"} {
		in := verifiedRunner(t)
		in.order.Step, in.record.StalePackage = api.UpgradeStepClean, stale
		in.packageTried = time.Now().Add(time.Hour)

		must(t, in.step(t.Context()))
		wantBinary(t, in.dir.path(previousFile), want)
	}
}

func TestUpgradeIsDoneOnceTheAgentStaysReady(t *testing.T) {
	failing := func() []state.Condition { return []state.Condition{{Code: state.ConditionMaintenanceFailing}} }
	simtime.Test(t, func(t *testing.T) {
		for name, interrupt := range map[string]func(*upgrade.Agent){
			"":              func(*upgrade.Agent) {},
			"not ready":     func(a *upgrade.Agent) { a.Ready = func() error { return errors.New("no leader") } },
			"new condition": func(a *upgrade.Agent) { a.Failing = failing },
		} {
			in := installedRunner(t)
			healthy := in.agent
			must(t, in.step(t.Context()))
			<-time.After(upgrade.MinReadyTime)

			interrupt(&in.agent)
			must(t, in.step(t.Context()))
			in.agent = healthy
			must(t, in.step(t.Context()))
			if got := in.record.Phase; (got == done) != (name == "") {
				t.Errorf("%q: the phase is %s", name, got)
			}
		}
	})
}

func TestOlderOrdersAreIgnored(t *testing.T) {
	in := verifiedRunner(t)
	for _, order := range []api.UpgradeOrder{
		{ID: "newest", Generation: 1, Index: 5}, {ID: "older", Generation: 1, Index: 4}, {ID: "undone", Index: 9},
		{Generation: 2},
	} {
		if _, err := in.Sync(t.Context(), order); err != nil || in.order.ID != "newest" {
			t.Errorf("after %+v, the order is %q (%v)", order, in.order.ID, err)
		}
	}
}

func TestReplacedBinaryIsNotReportedAsUpgraded(t *testing.T) {
	in := installedRunner(t)
	in.record.Phase = done
	for content, want := range map[string]state.UpgradeNodeStatus{
		"new": state.UpgradeNodeDone, "other": state.UpgradeNodeFailed,
	} {
		writeBinary(t, in.path, content)
		if report, err := in.Sync(t.Context(), api.UpgradeOrder{}); err != nil || report.Status != want {
			t.Errorf("%s: got %+v, %v", content, report, err)
		}
	}
}

func TestStartingAgentRestoresOnlyAFailedBinary(t *testing.T) {
	t.Cleanup(func() { must(t, debug.SetCrashOutput(nil, debug.CrashOptions{})) })
	other := exec.Command("sleep", "1000")
	must(t, other.Start())
	t.Cleanup(func() { _, _ = other.Process.Kill(), other.Wait() })

	for name, c := range map[string]struct {
		edit func(*record)
		want string
	}{
		"crashed":                  {func(*record) {}, "old"},
		"stopped":                  {func(r *record) { r.Process, r.Crashes = process{}, 1 }, "new"},
		"rebooted":                 {func(r *record) { r.Process.BootID = "earlier" }, "new"},
		"still running":            {func(r *record) { r.Process = processOf(other.Process.Pid) }, "new"},
		"first crash when done":    {func(r *record) { r.Phase = done }, "new"},
		"second crash when done":   {func(r *record) { r.Phase, r.Crashes = done, 1 }, "old"},
		"interrupted installation": {func(r *record) { r.Phase, r.Watched = installing, false }, "old"},
		"an operator's binary":     {func(r *record) { writeBinary(t, r.Path, "own") }, "own"},
	} {
		in := installedRunner(t)
		r := in.record
		r.Process.Start++ // another process, which had the same PID
		c.edit(&r)

		restored, err := in.resume(&r)
		if got, _ := os.ReadFile(in.path); err != nil || string(got) != c.want || restored != (c.want == "old") {
			t.Errorf("%s: got %t, %v and the binary %q, want %q", name, restored, err, got, c.want)
		}
	}
}

func TestDamagedPreviousBinaryIsNotRestored(t *testing.T) {
	in := installedRunner(t)
	writeBinary(t, in.dir.path(previousFile), "bad")

	if err := in.change(in.dir.recordCrash); !errors.Is(err, upgrade.ErrDigest) {
		t.Errorf("got %v, want ErrDigest", err)
	}
	wantBinary(t, in.path, "new")
}

func TestUpgradeNeedsFreeSpace(t *testing.T) {
	in := verifiedRunner(t)
	in.agent.Download = func(context.Context, state.UpgradeFile, []string) error { return nil }
	order := api.UpgradeOrder{Files: []state.UpgradeFile{{Digest: in.record.Target, Size: 10}}}

	for free, want := range map[int64]bool{100: true, 1: false} {
		err := in.fetch(t.Context(), order, &api.UpgradeReport{DataFree: free, InstallFree: free}, &record{})
		if (err == nil) != want {
			t.Errorf("with %d free bytes: %v", free, err)
		}
	}
}
