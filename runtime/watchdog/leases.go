package watchdog

import (
	"encoding/json"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

const leasesFile = "leases.json"

// lease holds the deadlines of one allocation.
type lease struct {
	Cgroup         cgroup
	Renewed        time.Duration // when the last successful renewal was sent
	StopAt, KillAt time.Duration
}

// leases is the content of the file, by allocation ID.
type leases map[string]lease

func readLeases(dir string) (leases, error) {
	data, err := os.ReadFile(filepath.Join(dir, leasesFile))
	if err != nil {
		return nil, err
	}
	var all leases
	return all, json.Unmarshal(data, &all)
}

// Now returns the time since boot, including time spent suspended.
func Now() time.Duration {
	var ts unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts) // every supported kernel has this clock
	return time.Duration(ts.Nano())
}

// killExpired kills the processes of the leases that had expired at now. It reports whether any had.
func (all leases) killExpired(now time.Duration) (expired bool) {
	for _, l := range all {
		if now >= l.KillAt {
			expired = true
			l.Cgroup.kill()
		}
	}
	return expired
}
