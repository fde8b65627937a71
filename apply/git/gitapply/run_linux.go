package gitapply

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/subprocess"
)

const (
	timeout   = 5 * time.Minute
	maxResult = 1 << 20
	exitCrash = 2 // of the Go runtime, after a panic or when memory runs out
)

// Run applies the files of req. It never runs apply unconfined: if the agent cannot create the sandbox, the outcome is
// Rejected.
func Run(ctx context.Context, req Request) Result {
	if err := CheckArgs(req.Args); err != nil {
		return Result{Outcome: Rejected, Error: err.Error()}
	}
	if len(req.Files) == 0 { // the child would wait for them
		return Result{Outcome: Rejected, Error: "the files were not fetched"}
	}
	header, err := json.Marshal(req)
	if err != nil {
		return Result{Outcome: Rejected, Error: err.Error()}
	}

	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("it did not finish within %s", timeout))
	defer cancel()
	p := subprocess.Sandbox{Args: []string{Command}, Input: slices.Concat(header, []byte("\n"), req.Files),
		MaxOutput: maxResult, Offline: true}
	out, err := p.Run(ctx)

	var res Result
	if json.Unmarshal(out.Stdout, &res) == nil {
		return res
	}
	reason, _, _ := strings.Cut(string(out.Stderr), "\n") // a stack trace follows
	var exit interface{ ExitCode() int }
	if errors.As(err, &exit) && exit.ExitCode() == exitCrash {
		return Result{Outcome: Rejected, Error: "apply crashed or exceeded its memory limit: " + reason}
	}
	return Result{Outcome: Rejected, Error: strings.TrimSuffix(fmt.Sprintf("run apply: %v: %s", err, reason), ": ")}
}
