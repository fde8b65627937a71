package cli

import (
	"fmt"
	"time"
)

// BackupTimeFlag is the value of --at: the ID of a backup, a point in time or an age.
type BackupTimeFlag struct {
	Time time.Time // the latest start of a backup that it selects; zero if the flag is not set
}

// Set implements pflag.Value.
func (b *BackupTimeFlag) Set(text string) error {
	at, err := time.Parse("20060102-150405", text)
	if err != nil {
		var since SinceFlag
		err = since.Set(text)
		at = since.At
		if since.Ago > 0 {
			at = time.Now().Add(-since.Ago)
		}
	}
	if err != nil || at.Year() < 2000 || at.Year() > 2200 {
		return fmt.Errorf("%q is not an ID from `drover backup list`, a time such as 2026-01-02T15:04:05 or an age "+
			"such as 2h", text)
	}

	b.Time = at
	if at.Nanosecond() == 0 { // IDs and printed times omit the fraction of their second
		b.Time = at.Add(time.Second - 1)
	}
	return nil
}

// String implements pflag.Value.
func (b *BackupTimeFlag) String() string {
	if b.Time.IsZero() {
		return ""
	}
	return b.Time.Format(time.RFC3339Nano)
}

// Type implements pflag.Value.
func (b *BackupTimeFlag) Type() string { return "time" }
