package subprocess

import (
	"os/exec"
	"sync"

	"github.com/drover-io/drover/internal/capped"
)

// Options describe the input of a program and the limits on its output.
type Options struct {
	// Stdin is written to the program's standard input.
	Stdin []byte
	// KeepStdinOpen leaves the standard input open until the program exits. The program can then treat the end of its
	// input as the sign that its parent has died.
	KeepStdinOpen bool
	// MaxStdout and MaxStderr are the numbers of bytes to keep. The rest is read and discarded.
	MaxStdout, MaxStderr int
}

// Result is the output of a program.
type Result struct {
	// Started reports whether the program was started. If it was not, the error of Run is that of [exec.Cmd.Start].
	Started bool
	// Stdout and Stderr hold the first bytes of each stream.
	Stdout, Stderr []byte
	// Truncated reports whether the standard output exceeded MaxStdout.
	Truncated bool
}

// Run starts cmd and waits for it to exit. It sets the standard streams of cmd; the caller configures everything else,
// including the context that stops the program. The result is valid even if there is an error.
func Run(cmd *exec.Cmd, opts Options) (Result, error) {
	stdout := capped.Head(opts.MaxStdout)
	stderr := capped.Head(opts.MaxStderr)
	cmd.Stdout, cmd.Stderr = stdout, stderr
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return Result{}, err
	}
	if err := cmd.Start(); err != nil {
		return Result{}, err
	}

	// The write runs concurrently so that a program that does not read its input cannot block Run: Wait closes the
	// pipe. A write error means that the program has exited, which Wait reports.
	var writer sync.WaitGroup
	writer.Go(func() {
		_, _ = stdin.Write(opts.Stdin)
		if !opts.KeepStdinOpen {
			_ = stdin.Close()
		}
	})
	err = cmd.Wait()
	writer.Wait()
	return Result{Started: true, Stdout: stdout.Bytes(), Stderr: stderr.Bytes(), Truncated: stdout.Truncated()}, err
}
