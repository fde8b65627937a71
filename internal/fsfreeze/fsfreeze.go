package fsfreeze

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"
)

// Command is the first argument of the helper process. The program must call Main with the remaining ones.
const Command = "freeze-volumes"

const (
	ioctlFreeze = 0xc0045877 // FIFREEZE
	ioctlThaw   = 0xc0045878 // FITHAW

	// maxSync is how long a file system that hangs can keep the others frozen.
	maxSync = 5 * time.Minute
	// clockTick is the coarsest resolution of the kernel's timestamps.
	clockTick = 10 * time.Millisecond
)

var errNotAgent = errors.New("only the agent runs this command")

// Do calls f while the file systems that are mounted at dirs are synced and frozen. It returns an error unless they
// were frozen for the whole call. Writes before and after the call get different timestamps.
//
// The limit starts once they are synced: the kernel cannot interrupt that, so giving up would not shorten the pause. It
// is extended by the time that syncing took, because f has more to do after more writes.
func Do(dirs []string, limit time.Duration, f func() error) error {
	return withHelper(append([]string{limit.String()}, dirs...), f, func() {
		for _, dir := range dirs {
			_ = Thaw(dir) // it may not be frozen
		}
	})
}

// withHelper calls f while a helper process keeps something frozen. It calls thaw if that process is killed.
func withHelper(args []string, f func() error, thaw func()) error {
	var stderr bytes.Buffer
	cmd := &exec.Cmd{
		Path: "/proc/self/exe", Args: append([]string{"drover", Command}, args...),
		Stderr: &stderr, SysProcAttr: &syscall.SysProcAttr{Setsid: true},
	}
	release, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	frozen, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start the process that pauses writes: %w", err)
	}

	if _, err = io.ReadFull(frozen, make([]byte, 1)); err == nil {
		ticked := time.After(2 * clockTick)
		err = f()
		<-ticked
	}
	_ = release.Close() // Wait reports the outcome

	waitErr := cmd.Wait()
	if waitErr == nil {
		return err
	}
	if cmd.ProcessState.ExitCode() != 1 { // it was killed
		thaw()
	}
	return fmt.Errorf("pause writes: %w: %s", waitErr, bytes.TrimSpace(stderr.Bytes()))
}

// Thaw thaws the file system that is mounted at dir. It fails if that is not frozen.
func Thaw(dir string) error { return ioctl("thaw", dir, ioctlThaw) }

func ioctl(op, dir string, request uintptr) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close() // read-only

	var self, parent syscall.Stat_t
	if err := errors.Join(syscall.Fstat(int(f.Fd()), &self), syscall.Stat(dir+"/..", &parent)); err != nil {
		return &os.PathError{Op: op, Path: dir, Err: err}
	}
	if self.Dev == parent.Dev { // the request would affect a file system of the machine
		return fmt.Errorf("%s %s: nothing is mounted there", op, dir)
	}

	if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, f.Fd(), request, 0); errno != 0 {
		return &os.PathError{Op: op, Path: dir, Err: errno}
	}
	return nil
}

// Main runs the helper process, and returns its exit code.
func Main(args []string) int {
	outliveCaller()
	if err := run(args); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// outliveCaller protects the process from what kills its caller: signals, the OOM killer, and systemd, which signals
// a service's whole cgroup. Errors are ignored, because a container may forbid the writes.
func outliveCaller() {
	signal.Ignore(syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE, syscall.SIGQUIT, syscall.SIGABRT)
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("-1000"), 0)

	for _, root := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified", "/sys/fs/cgroup/systemd"} {
		if f, err := os.OpenFile(root+"/cgroup.procs", os.O_WRONLY, 0); err == nil {
			_, _ = f.WriteString("0") // the writing process
			_ = f.Close()             // nothing is buffered
		}
	}
}

func run(args []string) error {
	if len(args) < 2 {
		return errNotAgent
	}
	if args[0] == cgroupsMode {
		return runCgroups(args[1:])
	}
	limit, err := time.ParseDuration(args[0])
	if err != nil {
		return err
	}
	dirs := args[1:]

	// Each file system has a goroutine, so that one that is slow to freeze cannot keep the others frozen.
	frozen, thawed, release := make(chan error, len(dirs)), make(chan error, len(dirs)), make(chan struct{})
	for _, dir := range dirs {
		go func() { thawed <- hold(dir, frozen, release) }() // ends after release is closed
	}

	err = awaitCaller(os.Stdin, os.Stdout, len(dirs), frozen, limit)
	close(release)
	for range dirs {
		err = errors.Join(err, <-thawed)
	}
	return err
}

// hold freezes a file system, sends the result, and thaws it when release is closed.
func hold(dir string, frozen chan<- error, release <-chan struct{}) error {
	err := ioctl("freeze", dir, ioctlFreeze)
	frozen <- err
	if err == nil {
		<-release
		return Thaw(dir)
	}
	return nil
}

// awaitClose returns a channel that receives a result when the caller has closed in, or has died.
func awaitClose(in io.Reader) <-chan error {
	closed := make(chan error, 1)
	go func() { // ends with the process
		_, err := io.Copy(io.Discard, in)
		closed <- err
	}()
	return closed
}

// awaitCaller tells the caller when count file systems are frozen, and waits until it closes in.
func awaitCaller(in io.Reader, out io.Writer, count int, frozen <-chan error, limit time.Duration) error {
	start := time.Now()
	closed, expired := awaitClose(in), time.After(maxSync)

	for {
		select {
		case err := <-frozen:
			count--
			if err == nil && count == 0 {
				expired = time.After(limit + time.Since(start))
				_, err = fmt.Fprintln(out)
			}
			if err != nil {
				return err
			}
		case err := <-closed:
			return err
		case <-expired:
			return fmt.Errorf("writes resumed after the limit of %s", time.Since(start).Round(time.Second))
		}
	}
}
