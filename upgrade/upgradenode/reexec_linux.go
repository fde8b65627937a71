package upgradenode

import (
	"context"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// reexecVariable tells the next agent that it has inherited the children of this one.
const reexecVariable = "_DROVER_REEXEC"

// CheckReexec returns why an agent would not start after Reexec. Its files may have changed since this one started.
func (in *Installer) CheckReexec(ctx context.Context) error {
	_, _, err := in.cfg.Validate(ctx, in.path)
	return err
}

// Reexec restarts the agent in this process, apart from any upgrade. The agent must be closed. Reexec returns only on
// failure.
func (in *Installer) Reexec() error {
	err := unix.Exec(in.path, in.cfg.Args, append(os.Environ(), reexecVariable+"=1"))
	return fmt.Errorf("execute %s: %w", in.path, err)
}

// takeReexecMark reports whether Reexec has started this program, and hides that from its children.
func takeReexecMark() bool {
	_, marked := os.LookupEnv(reexecVariable)
	_ = os.Unsetenv(reexecVariable) // cannot fail on Linux
	return marked
}
