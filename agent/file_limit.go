package agent

import (
	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"
)

// raiseFileLimit raises the open file limit to the hard limit, because every watcher and every peer holds a socket.
func raiseFileLimit(log hclog.Logger) {
	var lim unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &lim); err != nil {
		log.Warn("cannot read the open file limit", "error", err)
		return
	}
	if lim.Cur >= lim.Max {
		return
	}
	lim.Cur = lim.Max
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &lim); err != nil {
		log.Warn("cannot raise the open file limit", "limit", lim.Max, "error", err)
	}
}
