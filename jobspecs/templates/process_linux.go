package templates

import (
	"encoding/gob"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/drover-io/drover/internal/capped"
)

// ErrWorker is returned when a worker fails to start or is killed externally. Rendering again may succeed.
var ErrWorker = errors.New("template rendering process is unavailable")

// process is the Pool's handle on a worker.
type process struct {
	cmd    *exec.Cmd
	in     *gob.Encoder
	out    *gob.Decoder
	stderr *capped.Buffer

	namespace string      // the worker renders templates of this namespace only
	expiry    *time.Timer // runs while the worker is idle
}

func startProcess(namespace string) (*process, error) {
	cmd := exec.Command("/proc/self/exe", Command) // the process outlives any one rendering
	cmd.Args[0] = "drover"
	cmd.Dir = "/"
	cmd.Env = []string{"GOMAXPROCS=1", "GOTRACEBACK=none"}
	if zone, ok := os.LookupEnv("TZ"); ok {
		cmd.Env = append(cmd.Env, "TZ="+zone)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // ignore the agent's Ctrl-C; a worker exits on EOF
	p := &process{cmd: cmd, stderr: capped.Head(1000), namespace: namespace}
	cmd.Stderr = p.stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrWorker, err)
	}
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		_ = in.Close() // Start may have closed it
		return nil, fmt.Errorf("%w: %w", ErrWorker, err)
	}
	p.in, p.out = gob.NewEncoder(in), gob.NewDecoder(out)
	return p, nil
}

// exchange sends a Template or a readResponse and returns the worker's next message.
func (p *process) exchange(v any) (m message, err error) {
	if err = p.in.Encode(v); err == nil {
		err = p.out.Decode(&m)
	}
	return m, err
}

func (p *process) kill() { _ = p.cmd.Process.Kill() } // it may have exited

// stop kills the process and waits for it. If the process had already exited, the error explains why.
func (p *process) stop() error {
	p.kill()
	waitErr := p.cmd.Wait()
	stderr := p.stderr.String()
	switch code := p.cmd.ProcessState.ExitCode(); {
	case code == exitCPULimit:
		return limitErrorf("rendering used more than %s of CPU time", maxCPU)
	case strings.Contains(stderr, "stack overflow"), strings.Contains(stderr, "stack exceeds"):
		return limitErrorf("template is nested too deeply or creates a value that contains itself")
	// Go's garbage collector segfaults when one of its own allocations fails.
	case strings.Contains(stderr, "out of memory"), strings.Contains(stderr, "cannot allocate memory"),
		strings.HasPrefix(stderr, "SIGSEGV"):
		return limitErrorf("rendering used more than %d MiB of memory", maxMemory>>20)
	case code == exitWorkerError, stderr == "":
		return fmt.Errorf("%w: %s", ErrWorker, strings.TrimSpace(fmt.Sprint(waitErr, " ", stderr)))
	}
	first, _, _ := strings.Cut(stderr, "\n")
	return fmt.Errorf("rendering failed: %s", first)
}
