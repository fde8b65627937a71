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

// ErrWorker says that a worker could not start or was ended from outside. Rendering again may succeed.
var ErrWorker = errors.New("the process that renders templates is not available")

// process is a worker as its Pool sees it.
type process struct {
	cmd    *exec.Cmd
	in     *gob.Encoder
	out    *gob.Decoder
	stderr *capped.Buffer

	namespace string      // the only one whose templates it renders
	expiry    *time.Timer // while it is idle
}

func startProcess(namespace string) (*process, error) {
	cmd := exec.Command("/proc/self/exe", Command) //nolint:noctx // it serves many renderings
	cmd.Args[0] = "drover"
	cmd.Dir = "/"
	cmd.Env = []string{"GOMAXPROCS=1", "GOTRACEBACK=none"}
	if zone, ok := os.LookupEnv("TZ"); ok {
		cmd.Env = append(cmd.Env, "TZ="+zone)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C is for the agent; a worker ends with its input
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

// exchange sends a Template or an answer and returns the worker's next message.
func (p *process) exchange(v any) (m message, err error) {
	if err = p.in.Encode(v); err == nil {
		err = p.out.Decode(&m)
	}
	return m, err
}

func (p *process) kill() { _ = p.cmd.Process.Kill() } // it may have ended

// stop ends the process and returns the reason that it had ended for, if it had.
func (p *process) stop() error {
	p.kill()
	ended := p.cmd.Wait()
	said := p.stderr.String()
	switch code := p.cmd.ProcessState.ExitCode(); {
	case code == codeCPU:
		return boundf("rendering it takes more than %s of CPU time", maxCPU)
	case strings.Contains(said, "stack overflow"), strings.Contains(said, "stack exceeds"):
		return boundf("it is nested too deeply, or makes a value that contains itself")
	// Go's collector faults when it does not get the memory that it asks for.
	case strings.Contains(said, "out of memory"), strings.Contains(said, "cannot allocate memory"),
		strings.HasPrefix(said, "SIGSEGV"):
		return boundf("rendering it takes more than %d MiB of memory", maxMemory>>20)
	case code == codeBroken, said == "":
		return fmt.Errorf("%w: %s", ErrWorker, strings.TrimSpace(fmt.Sprint(ended, " ", said)))
	}
	first, _, _ := strings.Cut(said, "\n")
	return fmt.Errorf("rendering it failed: %s", first)
}
