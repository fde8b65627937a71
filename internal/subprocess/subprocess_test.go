package subprocess

import (
	"errors"
	"os/exec"
	"testing"
)

func shell(t *testing.T, script string) *exec.Cmd {
	return exec.CommandContext(t.Context(), "sh", "-c", script)
}

func TestRunLimitsOutput(t *testing.T) {
	cmd := shell(t, "cat; seq 100000; seq 100000 >&2; exit 3")
	res, err := Run(cmd, Options{Stdin: []byte("in\n"), MaxStdout: 7, MaxStderr: 2})
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.ExitCode() != 3 {
		t.Errorf("err = %v, want exit code 3", err)
	}
	if !res.Started || !res.Truncated || string(res.Stdout) != "in\n1\n2\n" || string(res.Stderr) != "1\n" {
		t.Errorf("result = %+v", res)
	}
}

func TestRunKeepsStdinOpen(t *testing.T) {
	// timeout exits with 124 if cat does not reach the end of its input.
	cmd := shell(t, "read line; echo $line; timeout 0.1 cat; echo $?")
	res, err := Run(cmd, Options{Stdin: []byte("in\n"), KeepStdinOpen: true, MaxStdout: 100})
	if err != nil || string(res.Stdout) != "in\n124\n" {
		t.Errorf("Run() = %q, %v", res.Stdout, err)
	}
}

func TestRunWithUnreadInput(t *testing.T) {
	if _, err := Run(shell(t, "true"), Options{Stdin: make([]byte, 1<<20)}); err != nil {
		t.Error(err)
	}
}

func TestRunReportsFailedStart(t *testing.T) {
	res, err := Run(exec.CommandContext(t.Context(), "no-such-program"), Options{})
	if res.Started || !errors.Is(err, exec.ErrNotFound) {
		t.Errorf("Run() = %+v, %v", res, err)
	}
}
