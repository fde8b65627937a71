package agent

import (
	"bufio"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
	"uuid"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/agent/internal/datadir"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/simtime"
)

func openDir(t *testing.T, path string) *DataDir {
	t.Helper()
	d, err := OpenDataDir(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { d.Close() })
	return d
}

// reopen closes a directory and opens it again, like a restarted agent.
func reopen(t *testing.T, d *DataDir) *DataDir {
	t.Helper()
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	return openDir(t, d.path)
}

func writeTestFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestDataDirPersistsIdentity(t *testing.T) {
	d := openDir(t, filepath.Join(t.TempDir(), "new", "data"))
	first := d.Identity()
	if _, err := uuid.Parse(first.NodeID); err != nil || !first.IDUnknown || first.Recovered || first.Rebooted ||
		first.ClusterID != "" {
		t.Fatalf("got %+v", first)
	}
	if info, err := os.Stat(d.path); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("got mode %v, %v", info.Mode(), err)
	}
	if err := d.Remember(func(id *Identity) {
		id.ClusterID = "c"
		id.Generation = 2
		id.Index = 30
	}); err != nil {
		t.Fatal(err)
	}
	for i := range uint64(2) {
		d = reopen(t, d)
		id := d.Identity()
		want := Identity{NodeID: first.NodeID, ClusterID: "c", Generation: 2, Index: 30, Boot: first.Boot + 1 + i,
			BootID: datadir.KernelBootID()}
		if id != want {
			t.Errorf("got %+v, want %+v", id, want)
		}
	}
	if got, want := d.Path("client", "allocs"), filepath.Join(d.path, "client/allocs"); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestDataDirChangesItsID(t *testing.T) {
	d := openDir(t, t.TempDir())
	old := uuid.New().String()
	if err := d.Remember(func(id *Identity) { id.NodeID = old }); err != nil {
		t.Fatal(err)
	}
	if id := reopen(t, d).Identity(); id.NodeID != old || id.Recovered {
		t.Errorf("got %+v", id)
	}
	if err := d.Remember(func(id *Identity) { id.NodeID = "no uuid" }); err == nil || d.Identity().NodeID != old {
		t.Errorf("got %v, %+v", err, d.Identity())
	}
}

func TestDataDirDetectsReboot(t *testing.T) {
	d := openDir(t, t.TempDir())
	if err := d.Remember(func(id *Identity) { id.BootID = "before" }); err != nil {
		t.Fatal(err)
	}
	d = reopen(t, d)
	if !d.Identity().Rebooted {
		t.Error("the reboot was not detected")
	}
	if reopen(t, d).Identity().Rebooted {
		t.Error("the reboot was detected twice")
	}
}

func TestDataDirIsLocked(t *testing.T) {
	d := openDir(t, t.TempDir())
	_, err := OpenDataDir(d.path)
	if err == nil || !strings.Contains(err.Error(), d.path) ||
		!strings.Contains(err.Error(), "PID "+strconv.Itoa(os.Getpid())) {
		t.Errorf("got %v", err)
	}
	if id := reopen(t, d).Identity(); id.Boot != d.Identity().Boot+1 {
		t.Errorf("the failed open changed the boot counter: %+v", id)
	}
}

// A killed process releases the lock, and its children do not inherit it.
func TestDataDirLockEndsWithItsProcess(t *testing.T) {
	dir := t.TempDir()
	const holdEnv = "AGENT_TEST_HOLD"
	if hold := os.Getenv(holdEnv); hold != "" {
		held, err := OpenDataDir(hold)
		if err != nil {
			t.Fatal(err)
		}
		child := exec.Command("sleep", "1000")
		child.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
		if err := child.Start(); err != nil {
			t.Fatal(err)
		}
		os.Stdout.WriteString("held by " + strconv.Itoa(child.Process.Pid) + "\n")
		time.Sleep(time.Hour)   // real time: until it is killed; without a timer, Go would report a deadlock
		runtime.KeepAlive(held) // otherwise the garbage collector closes the locked file
	}
	holder := exec.Command("/proc/self/exe", "-test.run", "^TestDataDirLockEndsWithItsProcess$")
	holder.Env = append(os.Environ(), holdEnv+"="+dir)
	out, err := holder.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := holder.Start(); err != nil {
		t.Fatal(err)
	}
	line, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	child, err := strconv.Atoi(strings.TrimSpace(strings.TrimPrefix(line, "held by ")))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = syscall.Kill(child, syscall.SIGKILL) }()
	if _, err := OpenDataDir(dir); err == nil ||
		!strings.Contains(err.Error(), "PID "+strconv.Itoa(holder.Process.Pid)) {
		t.Errorf("got %v", err)
	}
	_ = holder.Process.Kill()
	_ = holder.Wait()
	openDir(t, dir)
}

func TestDataDirVersions(t *testing.T) {
	for text, want := range map[string]string{"2\n": "format 2, but this agent supports formats up to 1",
		"junk": "does not contain a version number", "": "does not contain a version number"} {
		dir := t.TempDir()
		writeTestFile(t, filepath.Join(dir, datadir.VersionFile), text)
		if _, err := OpenDataDir(dir); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
		writeTestFile(t, filepath.Join(dir, datadir.VersionFile), "1\n") // the failed open left no changes and no lock
		openDir(t, dir)
	}
	if _, err := OpenDataDir("relative"); err == nil {
		t.Error("want an error for a relative path")
	}
	writeTestFile(t, filepath.Join(t.TempDir(), "file"), "")
	if _, err := OpenDataDir("/proc/version/x"); err == nil {
		t.Error("want an error for a path through a file")
	}
}

// Whichever byte of the node file is corrupt, the node keeps its ID and the corrupt file is preserved.
func TestCorruptNodeFile(t *testing.T) {
	d := openDir(t, t.TempDir())
	if err := d.Remember(func(id *Identity) { id.ClusterID = "c" }); err != nil {
		t.Fatal(err)
	}
	good, err := os.ReadFile(d.Path(datadir.NodeFile))
	if err != nil {
		t.Fatal(err)
	}
	last := d.Identity()
	for i := 0; i < len(good); i += 7 {
		bad := append([]byte(nil), good...)
		bad[i] ^= 0x04
		if i%2 == 0 {
			bad = bad[:i]
		}
		writeTestFile(t, d.Path(datadir.NodeFile), string(bad))
		d = reopen(t, d)
		id := d.Identity()
		if id.NodeID != last.NodeID || !id.Recovered || id.IDUnknown || id.ClusterID != "" || id.Boot <= last.Boot {
			t.Fatalf("byte %d: got %+v, before %+v", i, id, last)
		}
		if saved, err := os.ReadFile(id.RecoveredFrom); err != nil || string(saved) != string(bad) ||
			!strings.Contains(id.RecoveredFrom, ".corrupt-") {
			t.Fatalf("byte %d: %s does not hold the corrupt content: %v", i, id.RecoveredFrom, err)
		}
		d = reopen(t, d)
		if again := d.Identity(); again.Recovered || again.NodeID != id.NodeID || again.Boot != id.Boot+1 {
			t.Fatalf("byte %d: the next start: %+v", i, again)
		}
		last.Boot = id.Boot
	}
}

func TestLostIDs(t *testing.T) {
	for name, damage := range map[string]func(d *DataDir){
		"both corrupt": func(d *DataDir) {
			writeTestFile(t, d.Path(datadir.NodeFile), "junk")
			writeTestFile(t, d.Path(datadir.NodeIDFile), "junk")
		},
		"both missing": func(d *DataDir) { os.Remove(d.Path(datadir.NodeFile)); os.Remove(d.Path(datadir.NodeIDFile)) },
	} {
		d := openDir(t, t.TempDir())
		old := d.Identity().NodeID
		damage(d)
		d = reopen(t, d)
		if id := d.Identity(); id.NodeID == old || !id.IDUnknown {
			t.Errorf("%s: got %+v", name, id)
		}
		// A Raft log belongs to its node ID, so no new ID is generated and the error explains the fix.
		damage(d)
		writeTestFile(t, d.Path("raft", "raft.db"), "log")
		d.Close()
		if _, err := OpenDataDir(d.path); err == nil || !strings.Contains(err.Error(), "write the ID") {
			t.Errorf("%s, with a log: got %v", name, err)
		}
		writeTestFile(t, d.Path(datadir.NodeIDFile), old+"\n")
		if id := openDir(t, d.path).Identity(); id.NodeID != old || id.IDUnknown {
			t.Errorf("%s, with the ID written by hand: got %+v", name, id)
		}
	}
}

func TestCorruptIDFile(t *testing.T) {
	d := openDir(t, t.TempDir())
	want := d.Identity().NodeID
	for _, text := range []string{"junk", ""} {
		writeTestFile(t, d.Path(datadir.NodeIDFile), text)
		d = reopen(t, d)
		if id := d.Identity(); id.NodeID != want || id.Recovered {
			t.Errorf("got %+v, want the ID of node.json", id)
		}
	}
	writeTestFile(t, d.Path(datadir.NodeIDFile), uuid.New().String())
	d.Close()
	if _, err := OpenDataDir(d.path); err == nil || !strings.Contains(err.Error(), "correct the file that is wrong") {
		t.Errorf("two IDs: got %v", err)
	}
}

// Temporary files left by a killed agent do not prevent a start.
func TestKilledWhileWriting(t *testing.T) {
	d := openDir(t, t.TempDir())
	want := d.Identity().NodeID
	for _, name := range []string{datadir.NodeFile, datadir.NodeIDFile, datadir.VersionFile} {
		writeTestFile(t, d.Path(name+".tmp"), `{"NodeID":"half`)
	}
	d = reopen(t, d)
	if err := d.Remember(func(id *Identity) { id.Index = 7 }); err != nil {
		t.Fatal(err)
	}
	if id := reopen(t, d).Identity(); id.NodeID != want || id.Index != 7 || id.Recovered {
		t.Errorf("got %+v", id)
	}
}

func TestRememberIsAtomic(t *testing.T) {
	d := openDir(t, t.TempDir())
	if err := os.Mkdir(d.Path(datadir.NodeFile+".tmp"), 0o700); err != nil { // makes the write fail
		t.Fatal(err)
	}
	before := d.Identity()
	if err := d.Remember(func(id *Identity) { id.Index = 7 }); err == nil {
		t.Fatal("want an error")
	}
	if got := d.Identity(); got != before {
		t.Errorf("got %+v, want %+v", got, before)
	}
	if err := d.Remember(func(*Identity) {}); err != nil { // nothing to write
		t.Error(err)
	}
}

// The result of a free space check is cached for spaceCheckInterval and no longer.
func TestWritableIsCached(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		full := errors.New("nearly full")
		d := &DataDir{path: t.TempDir(), spaceCheckedAt: time.Now(), spaceErr: full}
		time.Sleep(spaceCheckInterval - 1)
		if err := d.Writable(); !errors.Is(err, full) {
			t.Errorf("within the interval: %v", err)
		}
		time.Sleep(time.Nanosecond)
		if err := d.Writable(); errors.Is(err, full) {
			t.Error("the free space was not checked again")
		}
	})
}

func TestFullDisk(t *testing.T) {
	need.Root(t)
	disk := t.TempDir()
	if err := syscall.Mount("tmpfs", disk, "tmpfs", 0, "size=1m"); err != nil {
		t.Skip("cannot mount: ", err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(disk, syscall.MNT_DETACH) })
	d := openDir(t, filepath.Join(disk, "data"))
	if err := d.Writable(); err != nil {
		t.Errorf("empty: %v", err)
	}
	f, err := os.Create(filepath.Join(disk, "balloon"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for err == nil {
		_, err = f.Write(make([]byte, 4096))
	}
	d.spaceCheckedAt = time.Time{} // expire the cached result
	if err := d.Writable(); err == nil || !strings.Contains(err.Error(), "nearly full") {
		t.Errorf("full: %v", err)
	}
	before := d.Identity()
	if err := d.Remember(func(id *Identity) { id.Index = 7 }); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("got %v", err)
	}
	for range 2 {
		last := d.Identity().Boot
		for time.Now().UnixMilli() <= int64(last) { // a real restart takes longer than a millisecond
			runtime.Gosched()
		}
		d = reopen(t, d)
		if boot := d.Identity().Boot; boot <= last {
			t.Errorf("a start on a full disk has the boot counter %d after %d", boot, last)
		}
	}
	_ = f.Truncate(0)
	last := d.Identity().Boot
	d = reopen(t, d)
	if boot := d.Identity().Boot; boot <= last { // at a new address, the leader would refuse it as an old copy
		t.Errorf("the start after space was freed has the boot counter %d after %d", boot, last)
	}
	if id := d.Identity(); id.NodeID != before.NodeID || id.Index != before.Index || id.Recovered {
		t.Errorf("got %+v, want %+v", id, before)
	}
}

func TestDataDirBecomesPrivate(t *testing.T) {
	dir := t.TempDir()
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	d, err := OpenDataDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("the directory is %v, %v", info.Mode(), err)
	}
}

func TestReplacedDataDirIsNotWritten(t *testing.T) {
	path := filepath.Join(t.TempDir(), "data")
	dir, err := OpenDataDir(path)
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	keys, err := trust.Founder(dir.Identity().NodeID)
	if err != nil {
		t.Fatal(err)
	}

	exited := make(chan int, 1)
	a := &Agent{self: &self{dir: dir}, network: hostNetwork{}, log: hclog.NewNullLogger(),
		opts: Options{Exit: func(code int) { exited <- code }}}
	a.exitIfReplaced()
	defer a.Close()
	if err := errors.Join(os.Rename(path, path+".old"), os.Mkdir(path, 0o700)); err != nil {
		t.Fatal(err)
	}

	for what, err := range map[string]error{
		"identity": dir.Remember(func(id *Identity) { id.Index++ }), "keys": a.writeKeys(keys),
	} {
		if !errors.Is(err, datadir.ErrReplaced) {
			t.Errorf("writing the %s: %v", what, err)
		}
	}
	if entries, err := os.ReadDir(path); err != nil || len(entries) > 0 {
		t.Errorf("the other directory contains %v (%v)", entries, err)
	}

	select {
	case code := <-exited:
		if code == 0 {
			t.Error("systemd does not restart an agent that exits with 0")
		}
	case <-time.After(time.Minute):
		t.Error("the agent has not exited")
	}
}
