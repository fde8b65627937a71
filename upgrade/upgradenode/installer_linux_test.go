package upgradenode

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/proc"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/upgrade"
)

// The agents of these tests are copies of the test binary. A suffix of the file selects their behavior.
const (
	agentCommand = "test-agent"
	good         = "\nbehavior: good"
	panics       = "\nbehavior: panics"
	neverReady   = "\nbehavior: never ready"
	hangs        = "\nbehavior: hangs once it is done"
	rejects      = "\nbehavior: rejects the configuration"
)

func TestMain(m *testing.M) {
	switch {
	case len(os.Args) > 1 && os.Args[1] == WatchdogCommand:
		os.Exit(WatchdogMain(os.Args[2:]))
	case len(os.Args) > 1 && os.Args[1] == agentCommand:
		fmt.Fprintln(os.Stderr, runTestAgent(os.Args[2]))
		os.Exit(1)
	}
	os.Exit(m.Run())
}

func behaves(binary, behavior string) bool {
	content, _ := os.ReadFile(binary)
	return bytes.HasSuffix(content, []byte(behavior))
}

// runTestAgent takes its orders from the file "order" in dir, and writes its reports to "report".
func runTestAgent(dir string) error {
	in, err := Open(Config{DataDir: dir, Args: os.Args, Logger: hclog.Default(),
		Validate: func(_ context.Context, binary string) (string, int, error) {
			if behaves(binary, rejects) {
				return "", 0, errors.New("unknown key")
			}
			return "2", state.MaxLevel, nil
		}})
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(dir, "lock"), []byte(strconv.Itoa(os.Getpid())), 0o600); err != nil {
		return err
	}
	if behaves(runningBinary, panics) {
		panic("a bug")
	}

	go func() {
		for ctx := context.Background(); pause.For(ctx, 50*time.Millisecond) == nil; {
			var order api.UpgradeOrder
			data, _ := os.ReadFile(filepath.Join(dir, "order"))
			_ = json.Unmarshal(data, &order)
			report, _ := in.Sync(ctx, order)
			data, _ = json.Marshal(report)
			_ = atomicfile.Write(filepath.Join(dir, "report"), data, atomicfile.Options{})
		}
	}()

	var notReady error
	if behaves(runningBinary, neverReady) {
		notReady = errors.New("no leader")
	}
	willHang := behaves(runningBinary, hangs)
	ready := func() error {
		if willHang && in.current().Phase == done {
			select {}
		}
		return notReady
	}

	err = in.Run(context.Background(), upgrade.Agent{
		Ready: ready, Failing: func() []state.Condition { return nil },
	})
	return errors.Join(err, in.Restart())
}

// machine is a directory with an installed binary, whose agent runs in the foreground.
type machine struct {
	t        *testing.T
	dir, old string // old is the digest of the first binary
	content  []byte
	pid      int
	order    api.UpgradeOrder
}

func newMachine(t *testing.T) *machine {
	t.Parallel()
	m := &machine{t: t, dir: t.TempDir()}
	m.content, _ = os.ReadFile(runningBinary)
	m.old, _ = upgrade.DigestOf(runningBinary)
	// Another process writes the file, because a concurrent fork would keep it open for writing.
	if err := exec.Command("cp", fmt.Sprintf("/proc/%d/exe", os.Getpid()), m.binary()).Run(); err != nil {
		t.Fatal(err)
	}
	m.start()
	return m
}

func (m *machine) binary() string { return filepath.Join(m.dir, "drover") }

func (m *machine) start() {
	cmd := exec.Command(m.binary(), agentCommand, m.dir)
	cmd.Env, cmd.SysProcAttr = []string{"PATH=" + os.Getenv("PATH")}, &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		m.t.Fatal(err)
	}

	m.pid = cmd.Process.Pid
	m.t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_ = cmd.Wait()
	})
}

// upgradeTo orders a restart with a binary that has the given behavior, and returns its digest.
func (m *machine) upgradeTo(behavior string, timeout time.Duration) string {
	path := filepath.Join(m.dir, "new")
	content := append(m.content, behavior...)
	if err := os.WriteFile(path, content, 0o600); err != nil {
		m.t.Fatal(err)
	}
	digest, _ := upgrade.DigestOf(path)
	if err := upgrade.FilesOf(m.dir).Put(digest, bytes.NewReader(content)); err != nil {
		m.t.Fatal(err)
	}

	m.order = api.UpgradeOrder{ID: "u", Origin: "u", ReadyTimeout: timeout}
	m.order.Files = []state.UpgradeFile{{Arch: runtime.GOARCH, Digest: digest, Size: int64(len(content))}}
	m.verifyAndRestart()
	return digest
}

func (m *machine) verifyAndRestart() {
	m.send(api.UpgradeStepVerify)
	m.await(func(r api.UpgradeReport) bool { return r.ID == m.order.ID })
	m.send(api.UpgradeStepRestart)
}

func (m *machine) send(step api.UpgradeStep) {
	m.order.Step = step
	data, _ := json.Marshal(m.order)
	if err := atomicfile.Write(filepath.Join(m.dir, "order"), data, atomicfile.Options{}); err != nil {
		m.t.Fatal(err)
	}
}

func (m *machine) await(want func(api.UpgradeReport) bool) (r api.UpgradeReport) {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.t.Context(), 2*time.Minute)
	defer cancel()

	for pause.For(ctx, 50*time.Millisecond) == nil {
		r = api.UpgradeReport{}
		data, _ := os.ReadFile(filepath.Join(m.dir, "report"))
		if json.Unmarshal(data, &r) == nil && want(r) {
			return r
		}
	}
	m.t.Fatalf("the last report is %+v", r)
	return r
}

// awaitStatus waits until the agent runs the binary with a digest, and checks that this is the installed one.
func (m *machine) awaitStatus(status state.UpgradeNodeStatus, digest string) api.UpgradeReport {
	m.t.Helper()
	r := m.await(func(r api.UpgradeReport) bool { return r.Status == status && r.Digest == digest })
	if installed, err := upgrade.DigestOf(m.binary()); installed != digest {
		m.t.Errorf("the installed binary is %s, %v; want %s", installed, err, digest)
	}
	return r
}

func (m *machine) wantFailure(reason string) {
	m.t.Helper()
	if r := m.awaitStatus(state.UpgradeNodeFailed, m.old); !strings.Contains(r.Reason, reason) {
		m.t.Errorf("the reason is %q, want %q", r.Reason, reason)
	}
}

func (m *machine) agentPID() int {
	text, _ := os.ReadFile(filepath.Join(m.dir, "lock"))
	pid, _ := strconv.Atoi(string(text))
	return pid
}

func TestRejectedConfigurationRestartsNothing(t *testing.T) {
	m := newMachine(t)
	m.upgradeTo(rejects, time.Minute)
	m.wantFailure("unknown key")
}

func TestOnlyAServerThatChangesSavesASnapshot(t *testing.T) {
	files := upgrade.FilesOf(t.TempDir())
	target, _ := upgrade.DigestOf(os.DevNull)
	if err := files.Put(target, strings.NewReader("")); err != nil {
		t.Fatal(err)
	}
	order := api.UpgradeOrder{Files: []state.UpgradeFile{{Digest: target}}}

	for running, want := range map[string]bool{"old": true, target: false} {
		saved := false
		in := &runner{Installer: &Installer{files: files}}
		in.agent = upgrade.Agent{Server: true, SaveSnapshot: func() error {
			saved = true
			return nil
		}}

		err := in.fetch(t.Context(), order, &api.UpgradeReport{Digest: running}, &record{})
		if err != nil || saved != want {
			t.Errorf("a server that runs %s: saved %v, %v; want %v", running, saved, err, want)
		}
	}
}

func TestCrashRestoresThePreviousBinary(t *testing.T) {
	m := newMachine(t)
	m.upgradeTo(panics, time.Minute)
	m.wantFailure("panic: a bug")
}

func TestAgentThatIsNotReadyIsReplaced(t *testing.T) {
	tier.Slow(t, "waits for the timeout")
	m := newMachine(t)
	m.awaitStatus(state.UpgradeNodeRestarting, m.upgradeTo(neverReady, 8*time.Second))

	for _, watchdog := range proc.Children(m.pid) { // the agent must start another
		_ = syscall.Kill(watchdog, syscall.SIGKILL)
	}
	m.wantFailure("not ready within 8s")
}

func TestUpgradeAndRollbackKeepTheProcess(t *testing.T) {
	tier.Slow(t, "waits for the agent to stay ready")
	m := newMachine(t)
	m.awaitStatus(state.UpgradeNodeDone, m.upgradeTo(good, time.Minute))

	m.order.ID, m.order.Origin = "repeated", "repeated" // which must not make the node forget its previous binary
	m.verifyAndRestart()

	m.order.ID, m.order.Rollback = "rollback", true
	m.verifyAndRestart()
	m.awaitStatus(state.UpgradeNodeDone, m.old)
	if got := m.agentPID(); got != m.pid {
		t.Errorf("the agent has the PID %d, want %d", got, m.pid)
	}

	m.send(api.UpgradeStepClean)
	m.await(func(r api.UpgradeReport) bool { return r.ID == "" })
	if _, err := os.Stat(directoryOf(m.dir).path(previousFile)); err == nil {
		t.Error("the copy of the previous binary remains")
	}
}

func TestSecondCrashOfAReadyAgentRestoresThePreviousBinary(t *testing.T) {
	tier.Slow(t, "waits for the agent to stay ready")
	m := newMachine(t)
	digest := m.upgradeTo(good, time.Minute)
	m.awaitStatus(state.UpgradeNodeDone, digest)

	_ = syscall.Kill(m.pid, syscall.SIGKILL)
	m.await(func(api.UpgradeReport) bool { return m.agentPID() != m.pid && m.agentPID() != 0 })
	m.awaitStatus(state.UpgradeNodeDone, digest)

	_ = syscall.Kill(m.agentPID(), syscall.SIGKILL)
	m.wantFailure("the new agent exited")
}

func TestReadyAgentThatHangsIsReplaced(t *testing.T) {
	tier.Slow(t, "waits for the agent to stay ready, and for the timeout")
	m := newMachine(t)
	m.awaitStatus(state.UpgradeNodeDone, m.upgradeTo(hangs, upgrade.MinReadyTimeout))
	m.wantFailure("did not respond for 20s")
}

func TestNewBinaryRestoresThePreviousOneWithoutAWatchdog(t *testing.T) {
	m := newMachine(t)
	m.awaitStatus(state.UpgradeNodeRestarting, m.upgradeTo(neverReady, time.Minute))

	_ = syscall.Kill(-m.pid, syscall.SIGKILL)
	m.await(func(api.UpgradeReport) bool { return !processOf(m.pid).running() })
	m.start()
	m.wantFailure("the new agent exited")
}

func TestMovedBinaryRefusesUpgrades(t *testing.T) {
	in, err := Open(Config{DataDir: t.TempDir(), Logger: hclog.NewNullLogger()})
	if err != nil {
		t.Fatal(err)
	}

	in.path, in.format = filepath.Join(t.TempDir(), "drover"), new("")
	if r, err := in.describe(t.Context()); err != nil || r.Refusal == "" {
		t.Errorf("got %+v, %v; want a refusal", r, err)
	}
}
