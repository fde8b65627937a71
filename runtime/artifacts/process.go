package artifacts

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	goruntime "runtime"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/capped"
	"github.com/drover-io/drover/internal/subprocess"
	"github.com/drover-io/drover/runtime"
)

// Command is the word by which the agent's program is told to call Main.
const Command = "artifact-get"

const (
	enterArg   = "enter" // as root: give up everything, then get
	getArg     = "get"
	timeout    = 2 * time.Hour
	killDelay  = 5 * time.Second
	maxAnswer  = 64 << 10
	maxMemory  = 2 << 30
	rootedAt   = "/var/tmp" // where the directory of the download is for its process
	exe        = "/proc/self/exe"
	codeBroken = 125
)

// answer is what the process says on its standard output.
type answer struct {
	Error     string `json:",omitempty"`
	Permanent bool   `json:",omitempty"` // trying again would not help
}

// Get fetches an artifact into a directory, as runtime.Fetched in it.
func Get(ctx context.Context, dir string, d runtime.Download) error {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("it took longer than %s", timeout))
	defer cancel()
	order, err := json.Marshal(d)
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, exe, Command, getArg)
	cmd.Dir, cmd.Env = dir, environment()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if os.Geteuid() == 0 {
		cmd.Args[2] = enterArg
		cmd.SysProcAttr.Unshareflags = syscall.CLONE_NEWNS
	}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) } // with what it has started
	cmd.WaitDelay = killDelay
	res, err := subprocess.Run(cmd, subprocess.Options{
		Stdin:         append(order, '\n'),
		KeepStdinOpen: true, // the process takes EOF to mean that the agent has died
		MaxStdout:     maxAnswer,
		MaxStderr:     maxAnswer,
	})
	if res.Started {
		return outcome(ctx, err, res.Stdout, string(res.Stderr))
	}
	if errors.Is(err, syscall.EPERM) {
		return fmt.Errorf("start the process that downloads: %w: the agent is root, but may not make namespaces; "+
			"start it with all capabilities, or as another user: %w", err, runtime.ErrNotRetryable)
	}
	return fmt.Errorf("start the process that downloads: %w", err)
}

// outcome makes an error of how the process ended.
func outcome(ctx context.Context, ended error, said []byte, complained string) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	var a answer
	if err := json.Unmarshal(said, &a); err != nil {
		return fmt.Errorf("the process that downloads has died: %w", errors.Join(ended,
			errors.New(strings.TrimSpace(complained))))
	}
	switch {
	case a.Permanent:
		return fmt.Errorf("%s: %w", a.Error, runtime.ErrNotRetryable)
	case a.Error != "":
		return errors.New(a.Error)
	}
	return nil
}

// environment is what downloads need to know of the node.
func environment() []string {
	var env []string
	for _, name := range []string{"PATH", "LANG", "TZ", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "http_proxy",
		"https_proxy", "no_proxy", "SSL_CERT_FILE", "SSL_CERT_DIR", "GODEBUG"} {
		if v, ok := os.LookupEnv(name); ok {
			env = append(env, name+"="+v)
		}
	}
	return env
}

// Main is the process. args are the words after Command. It returns the exit code.
func Main(args []string) int {
	var err error
	switch {
	case len(args) == 1 && args[0] == enterArg:
		err = enter()
	case len(args) == 1 && args[0] == getArg:
		err = serve(os.Stdin)
	default:
		fmt.Fprintf(os.Stderr, "drover %s is started by the agent, not by hand\n", Command)
		return codeBroken
	}
	a := answer{}
	if err != nil {
		a = answer{Error: err.Error(), Permanent: errors.Is(err, errPermanent)}
	}
	if err := json.NewEncoder(os.Stdout).Encode(a); err != nil {
		return codeBroken
	}
	return 0
}

// enter leaves this process the directory of the download and no rights, and begins anew.
func enter() error {
	goruntime.LockOSThread() // new privileges are given up by thread: the same one must begin anew
	// An agent that the kernel must not kill when memory is short hands that down.
	if err := os.WriteFile("/proc/self/oom_score_adj", []byte("0"), 0); err != nil {
		return fmt.Errorf("give up protection: %w", err)
	}
	// From inside, the way to the directory would be closed: only root may pass through the data directory.
	if err := unix.Mount(".", rootedAt, "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("mount the directory of the download at %s: %w", rootedAt, err)
	}
	err := unix.MountSetattr(unix.AT_FDCWD, "/", unix.AT_RECURSIVE, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY |
		unix.MOUNT_ATTR_NOSUID})
	if err == nil {
		err = unix.MountSetattr(unix.AT_FDCWD, rootedAt, 0, &unix.MountAttr{Attr_clr: unix.MOUNT_ATTR_RDONLY})
	}
	if err != nil && !errors.Is(err, unix.ENOSYS) { // before Linux 5.12 the user's rights alone must do
		return fmt.Errorf("make other directories read-only: %w", err)
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("give up new privileges: %w", err)
	}
	err = errors.Join(os.Chdir(rootedAt), syscall.Setgroups(nil),
		syscall.Setresgid(runtime.DownloadUser, runtime.DownloadUser, runtime.DownloadUser),
		syscall.Setresuid(runtime.DownloadUser, runtime.DownloadUser, runtime.DownloadUser))
	if err != nil {
		return fmt.Errorf("become user %d: %w", runtime.DownloadUser, err)
	}
	return fmt.Errorf("begin anew: %w", syscall.Exec(exe, []string{exe, Command, getArg}, os.Environ()))
}

// serve does what the agent orders, in the working directory, and dies with the agent.
func serve(orders io.Reader) error {
	unix.Umask(0o022) // whatever the agent's is
	// The header of an archive decides how much memory its decompression takes.
	if err := capped.Memory(maxMemory); err != nil {
		return err
	}
	in := json.NewDecoder(orders)
	var d runtime.Download
	if err := in.Decode(&d); err != nil {
		return fmt.Errorf("read the order: %w", err)
	}
	var watch sync.WaitGroup // which nobody waits on: it ends with the process
	watch.Go(func() {
		_, _ = io.Copy(io.Discard, orders)   // the agent writes no more; this is its end
		_ = syscall.Kill(0, syscall.SIGKILL) // with what this process has started
	})
	return get(d)
}
