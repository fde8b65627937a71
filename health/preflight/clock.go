//go:build linux

package preflight

import (
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/api"
)

// Thresholds for clock skew. Leases and elections use monotonic time, so skew only affects user certificates, schedules
// and the order of log lines.
const skewWarning, skewFailure = 2 * time.Second, time.Minute

const enableNTP = "timedatectl set-ntp true"

// Clock is the kernel's view of time synchronization.
type Clock struct {
	Synchronized bool
	Err          error
}

func readClock() Clock {
	status, err := unix.Adjtimex(&unix.Timex{})
	return Clock{Synchronized: status != unix.TIME_ERROR, Err: err}
}

func checkClock(c Clock) api.Finding {
	switch {
	case c.Err != nil:
		return finding(NameClock, api.FindingSkipped, "cannot read the clock's status: %v", c.Err)
	case c.Synchronized:
		return finding(NameClock, api.FindingOK, "synchronized")
	}
	return withFix(finding(NameClock, api.FindingWarning, "the clock is not synchronized and may drift"),
		"Run an NTP client such as systemd-timesyncd or chrony:", enableNTP)
}

// CheckSkew returns the finding for a clock that is ahead of the named reference by offset, plus or minus uncertainty.
func CheckSkew(offset, uncertainty time.Duration, reference string) api.Finding {
	minSkew, direction := offset.Abs()-uncertainty, "ahead of"
	if offset < 0 {
		direction = "behind"
	}
	f := finding(NameSkew, api.FindingWarning, "the clock is %s %s that of %s", offset.Abs().Round(time.Second),
		direction, reference)
	switch {
	case minSkew > skewFailure:
		f.Status = api.FindingFailed
	case minSkew > skewWarning:
	case uncertainty > skewWarning:
		return finding(NameSkew, api.FindingSkipped, "the response was too slow to compare with the clock of %s",
			reference)
	default:
		return finding(NameSkew, api.FindingOK, "the clock agrees with that of %s", reference)
	}
	return withFix(f, "Synchronize the clocks of both machines:", enableNTP)
}
