package fsfreeze

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

const (
	// cgroupsMode is the first argument after Command that makes the helper freeze cgroups.
	cgroupsMode = "cgroups"
	freezePoll  = 5 * time.Millisecond
	// maxMoves limits how often the processes that fork while they are being moved are listed again.
	maxMoves = 100
)

// Cgroups calls f while the processes in some cgroups are frozen. paths are relative to mount, which has cgroup v1 or
// v2. The processes resume after limit at the latest. It returns an error unless they were frozen for the whole call.
func Cgroups(mount string, paths []string, limit time.Duration, f func() error) error {
	args := append([]string{cgroupsMode, limit.String(), mount}, paths...)
	return withHelper(args, f, func() {
		for _, path := range paths {
			_ = ThawCgroup(mount, path) // the caller already gets an error
		}
	})
}

// HasCgroup reports whether a cgroup exists.
func HasCgroup(mount, path string) bool {
	g := cgroup{mount, path}
	dir := g.dir("memory")
	if g.isV2() {
		dir = g.dir("")
	}

	_, err := os.Stat(dir)
	return err == nil
}

// ThawCgroup resumes the processes of a cgroup. It need not exist or be frozen.
func ThawCgroup(mount, path string) error {
	g := cgroup{mount, path}
	if g.isV2() {
		return ignoreRemoved(writeControl(g.dir(""), "cgroup.freeze", "0"))
	}

	err := errors.Join(ignoreRemoved(writeControl(g.dir("freezer"), "freezer.state", "THAWED")),
		ignoreRemoved(writeControl(g.annex(), "freezer.state", "THAWED")))
	for range maxMoves {
		if ignoreRemoved(syscall.Rmdir(g.annex())) == nil {
			break
		}
		_ = move(processes(g.annex()), filepath.Dir(g.annex())) // they run either way
	}
	return err
}

type cgroup struct{ mount, path string }

func (g cgroup) dir(controller string) string { return filepath.Join(g.mount, controller, g.path) }

// annex is a temporary cgroup v1 for the processes that are in the memory hierarchy but not in that of the freezer, as
// those of the exec driver are.
func (g cgroup) annex() string {
	return filepath.Join(g.mount, "freezer", "drover-paused-"+filepath.Base(g.path))
}

func (g cgroup) isV2() bool {
	_, err := os.Stat(filepath.Join(g.mount, "cgroup.controllers"))
	return err == nil
}

// freeze asks the kernel to freeze the processes, and reports whether all are frozen. Repeat it until they are.
func (g cgroup) freeze() (frozen bool, err error) {
	if g.isV2() {
		return request(g.dir(""), "cgroup.freeze", "1", "cgroup.events", "frozen 1")
	}

	frozen = true
	var covered []string
	for _, dir := range []string{g.dir("freezer"), g.annex()} {
		done, err := request(dir, "freezer.state", "FROZEN", "freezer.state", "FROZEN")
		if err != nil {
			return false, err
		}
		frozen, covered = frozen && done, append(covered, processes(dir)...)
	}

	others := slices.DeleteFunc(processes(g.dir("memory")), func(pid string) bool {
		return slices.Contains(covered, pid)
	})
	if len(others) == 0 {
		return frozen, nil
	}
	if err := os.Mkdir(g.annex(), 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return false, err
	}
	return false, move(others, g.annex())
}

// request writes a value to a file of a cgroup, and reports whether another one contains want. A cgroup that does not
// exist has no processes, so it is in any state.
func request(dir, control, value, status, want string) (done bool, err error) {
	var text []byte
	if err = writeControl(dir, control, value); err == nil {
		text, err = os.ReadFile(filepath.Join(dir, status))
	}
	if _, statErr := os.Stat(dir); errors.Is(statErr, fs.ErrNotExist) {
		return true, nil
	}
	return strings.Contains(string(text), want), err
}

// processes returns the IDs of the processes in a cgroup and its descendants.
func processes(root string) (pids []string) {
	// Errors are ignored, because cgroups disappear with their tasks.
	_ = filepath.WalkDir(root, func(dir string, e fs.DirEntry, err error) error {
		if err == nil && e.IsDir() {
			text, _ := os.ReadFile(filepath.Join(dir, "cgroup.procs"))
			pids = append(pids, strings.Fields(string(text))...)
		}
		return nil
	})
	return pids
}

func move(pids []string, dir string) error {
	for _, pid := range pids {
		if err := writeControl(dir, "cgroup.procs", pid); err != nil && !errors.Is(err, syscall.ESRCH) {
			return err
		}
	}
	return nil
}

func writeControl(dir, name, value string) error {
	f, err := os.OpenFile(filepath.Join(dir, name), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close() // nothing is buffered

	_, err = f.WriteString(value)
	return err
}

func ignoreRemoved(err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENODEV) {
		return nil
	}
	return err
}

// runCgroups is the helper process of Cgroups.
func runCgroups(args []string) (err error) {
	if len(args) < 2 {
		return errNotAgent
	}
	limit, err := time.ParseDuration(args[0])
	if err != nil {
		return err
	}

	mount, paths := args[1], args[2:]
	defer func() {
		for _, path := range paths {
			err = errors.Join(err, ThawCgroup(mount, path))
		}
	}()
	return holdCgroups(os.Stdin, os.Stdout, limit, func() (all bool, err error) {
		all = true
		for _, path := range paths {
			frozen, err := cgroup{mount, path}.freeze()
			if err != nil {
				return false, err
			}
			all = all && frozen
		}
		return all, nil
	})
}

// holdCgroups repeats freeze until it succeeds, tells the caller, and waits until that closes in. Unlike for file
// systems, the limit includes the time that freezing takes.
func holdCgroups(in io.Reader, out io.Writer, limit time.Duration, freeze func() (bool, error)) error {
	closed, expired := awaitClose(in), time.After(limit)

	for poll := time.After(0); ; {
		select {
		case <-poll:
			frozen, err := freeze()
			if err == nil && frozen {
				_, err = fmt.Fprintln(out)
			} else {
				poll = time.After(freezePoll)
			}
			if err != nil {
				return err
			}
		case err := <-closed:
			return err
		case <-expired:
			return fmt.Errorf("the tasks resumed after the limit of %s", limit)
		}
	}
}
