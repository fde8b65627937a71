package upgradenode

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/upgrade"
)

// Files in upgrade.Dir.
const (
	recordFile   = "state.json"
	previousFile = "previous"      // the binary from before the upgrade
	crashFile    = "crash.txt"     // why the agent last exited, if it could tell
	watchdogLock = "watchdog.lock" // locked by the running watchdog; see also heartbeat
)

// phase is the progress of an order on this machine.
type phase string

const (
	verified   phase = "verified"
	installing phase = "installing"
	starting   phase = "starting" // the target is installed, and has not been ready for long enough
	done       phase = "done"
	failed     phase = "failed"
)

// record is the content of recordFile.
type record struct {
	ID, Origin string // of the order
	Phase      phase
	Reason     string // for failed

	Path     string // of the installed binary
	Format   string // of its package; "" for none
	Previous string // digest of previousFile; "" if this upgrade has not saved one

	Target        string // digest of the binary to run
	TargetVersion string
	TargetFile    string // its location
	TargetPackage string // the location of its package, if Format is set

	ReadyTimeout time.Duration
	Failing      []state.ConditionCode // before the restart; these do not count against the target
	NotReady     string                // why the target was last not ready

	Watched bool    // a failure of the target restores the previous binary
	Process process // the watched agent; the zero value while none is known to run
	Crashes int     // of the target

	// StalePackage means that the previous binary was restored, but its package is yet to be installed.
	StalePackage bool
}

// directory is the path of upgrade.Dir.
type directory string

func (d directory) path(name string) string { return filepath.Join(string(d), name) }

func (d directory) previousPackage(format string) string { return d.path(previousFile + "." + format) }

// targetPrevious makes the binary and the package from before the upgrade the target.
func (d directory) targetPrevious(r *record) {
	r.Target, r.TargetFile, r.TargetPackage = r.Previous, d.path(previousFile), d.previousPackage(r.Format)
}

// read returns the record, which is the zero value if there is none.
func (d directory) read() (r record, err error) {
	data, err := os.ReadFile(d.path(recordFile))
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if err == nil {
		err = json.Unmarshal(data, &r)
	}
	if err != nil {
		return record{}, fmt.Errorf("read %s: %w", d.path(recordFile), err)
	}
	return r, nil
}

// update changes the record under the lock, and returns it. If change fails, the file stays as it is.
func (d directory) update(change func(*record) error) (record, error) {
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return record{}, err
	}
	lock, err := os.Open(string(d))
	if err != nil {
		return record{}, err
	}
	defer lock.Close()
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX); err != nil {
		return record{}, fmt.Errorf("lock %s: %w", d, err)
	}

	r, err := d.read()
	if err != nil {
		return r, err
	}
	before, _ := json.Marshal(r) // a record always encodes
	if err := change(&r); err != nil {
		return r, err
	}

	after, _ := json.Marshal(r)
	if string(after) == string(before) {
		return r, nil
	}
	return r, atomicfile.Write(d.path(recordFile), after, atomicfile.Options{Sync: true})
}

// restore reinstalls the previous binary, and records that the order has failed.
func (d directory) restore(r *record, reason string) error {
	if err := copyBinary(d.path(previousFile), r.Path, r.Previous); err != nil {
		return fmt.Errorf("%s; restore the previous binary: %w", reason, err)
	}

	r.Phase, r.Reason = failed, reason+"; the node has returned to its previous binary"
	r.Watched, r.Process, r.StalePackage = false, process{}, r.Format != ""
	return nil
}

// copyBinary atomically replaces a file, unless it already has the digest. The source must have that digest.
func copyBinary(from, to, digest string) error {
	if have, err := upgrade.DigestOf(to); err == nil && have == digest {
		return nil
	}

	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()

	options := atomicfile.Options{Perm: 0o755, Sync: true, Concurrent: true}
	if info, err := os.Stat(to); err == nil {
		options.Perm = info.Mode().Perm()
	}
	return atomicfile.WriteFunc(to, options, func(w io.Writer) error { return upgrade.CopyVerified(w, source, digest) })
}
