package agent

import (
	"context"

	"github.com/drover-io/drover/agent/internal/datadir"
)

// exitIfReplaced terminates the process if the data directory is replaced before Close. An orderly stop would save this
// agent's state over that of the other directory. Tasks keep running, as after a crash.
func (a *Agent) exitIfReplaced() {
	if _, isHost := a.network.(hostNetwork); !isHost || a.opts.Drivers != nil {
		return // the machine is simulated
	}

	ctx, cancel := context.WithCancel(context.Background())
	a.closers = append(a.closers, func() error {
		cancel()
		return nil
	})

	go func() { // ends shortly after Close; a hanging disk must not block shutdown
		if datadir.AwaitReplaced(ctx, a.self.dir.lock) {
			a.log.Error("exiting to leave the data directory unchanged; start the agent again to use it",
				"data_dir", a.self.dir.Path(), "error", datadir.ErrReplaced)
			a.opts.Exit(1)
		}
	}()
}

// checkInPlace returns an error if the directory has been replaced. It protects the identity and the keys, which cannot
// be recreated, until exitIfReplaced acts.
func (d *DataDir) checkInPlace() error {
	if datadir.Replaced(d.lock) {
		return datadir.ErrReplaced
	}
	return nil
}
