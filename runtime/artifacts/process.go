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
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/capped"
	"github.com/drover-io/drover/internal/subprocess"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/netguard"
)

// Command is the subcommand that makes the agent's binary call Main.
const Command = "artifact-get"

const (
	enterArg     = "enter" // first stage as root: drop privileges, then run getArg
	getArg       = "get"
	timeout      = 2 * time.Hour
	killDelay    = 5 * time.Second
	maxOutput    = 64 << 10
	maxMemory    = 2 << 30
	exitInternal = 125
)

// result is what the process writes to its standard output.
type result struct {
	Error     string `json:",omitempty"`
	Permanent bool   `json:",omitempty"` // a retry would not help
	Packed    bool   `json:",omitempty"` // see errPacked
}

// runProcess fetches an artifact into dir, or unpacks the one that is there.
func runProcess(ctx context.Context, dir string, d runtime.Download, unpack bool) error {
	cmd := exec.CommandContext(ctx, subprocess.SandboxExe, Command, getArg)
	cmd.Dir, cmd.Env = dir, subprocess.DownloadEnvironment()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if os.Geteuid() == 0 {
		cmd.Args[2] = enterArg
		cmd.SysProcAttr.Unshareflags = syscall.CLONE_NEWNS
	}

	guard := netguard.FromContext(ctx)
	o := order{Download: d, Guard: guard, Confined: guard != nil, Unpack: unpack}
	if usesPodNetwork(o.Guard) {
		resolvConf := o.Guard.ResolvConf
		if unpack { // root must not write to a directory that the first process has controlled
			resolvConf = ""
		}
		cmd.Args = append(cmd.Args, o.Guard.NetNS, resolvConf)
		o.Guard = nil
	}
	input, err := json.Marshal(o)
	if err != nil {
		return err
	}

	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) } // including its children
	cmd.WaitDelay = killDelay
	res, err := subprocess.Run(cmd, subprocess.Options{
		Stdin:         append(input, '\n'),
		KeepStdinOpen: true, // the process takes EOF to mean that the agent has died
		MaxStdout:     maxOutput,
		MaxStderr:     maxOutput,
	})
	if res.Started {
		return resultError(ctx, err, res.Stdout, string(res.Stderr))
	}
	if errors.Is(err, syscall.EPERM) {
		return fmt.Errorf("start download process: %w: the agent runs as root but cannot create namespaces; start it "+
			"with all capabilities, or as another user: %w", err, runtime.ErrNotRetryable)
	}
	return fmt.Errorf("start download process: %w", err)
}

// resultError returns the error that the download process reported or died with.
func resultError(ctx context.Context, waitErr error, stdout []byte, stderr string) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if strings.Contains(stderr, "out of memory") || strings.Contains(stderr, "cannot allocate memory") {
		return errors.New("the download ran out of memory; compress the archive with a smaller window or dictionary")
	}

	var res result
	if err := json.Unmarshal(stdout, &res); err != nil {
		return fmt.Errorf("the download process exited unexpectedly: %w", errors.Join(waitErr,
			errors.New(strings.TrimSpace(stderr))))
	}
	switch {
	case res.Packed:
		return errPacked
	case res.Permanent:
		return fmt.Errorf("%s: %w", res.Error, runtime.ErrNotRetryable)
	case res.Error != "":
		return errors.New(res.Error)
	}
	return nil
}

// Main runs the download process and returns its exit code. args are the arguments after Command.
func Main(args []string) int {
	var err error
	switch {
	case len(args) == 1 && args[0] == enterArg:
		err = enterSandbox()
	case len(args) == 3 && args[0] == enterArg:
		goruntime.LockOSThread() // the same thread must call exec
		if err = joinNetwork(args[1], args[2]); err == nil {
			err = enterSandbox()
		}
	case len(args) == 1 && args[0] == getArg:
		err = serve(os.Stdin)
	default:
		fmt.Fprintf(os.Stderr, "drover %s is an internal command that only the agent runs\n", Command)
		return exitInternal
	}
	res := result{}
	if err != nil {
		res = result{Error: err.Error(), Permanent: errors.Is(err, errPermanent), Packed: errors.Is(err, errPacked)}
	}
	if err := json.NewEncoder(os.Stdout).Encode(res); err != nil {
		return exitInternal
	}
	return 0
}

// enterSandbox makes everything but the download directory read-only, drops privileges and re-executes the binary.
func enterSandbox() error {
	// Do not inherit the agent's protection from the OOM killer.
	if err := os.WriteFile("/proc/self/oom_score_adj", []byte("0"), 0); err != nil {
		return fmt.Errorf("reset OOM score: %w", err)
	}
	if err := unix.Mount(".", subprocess.SandboxDir, "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("mount download directory at %s: %w", subprocess.SandboxDir, err)
	}
	if err := subprocess.EnterSandbox(); err != nil {
		return err
	}

	err := syscall.Exec(subprocess.SandboxExe, []string{subprocess.SandboxExe, Command, getArg}, os.Environ())
	return fmt.Errorf("re-execute download process: %w", err)
}

// serve reads the agent's request and downloads into the working directory. It kills the process if the agent exits.
func serve(stdin io.Reader) error {
	unix.Umask(0o022) // regardless of the agent's umask
	// An archive's header determines how much memory decompression takes.
	if err := capped.LimitMemory(maxMemory); err != nil {
		return err
	}
	in := json.NewDecoder(stdin)
	var d order
	if err := in.Decode(&d); err != nil {
		return fmt.Errorf("read download request: %w", err)
	}
	subprocess.ExitWithAgent(stdin)
	return get(d)
}
