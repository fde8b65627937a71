package cli

import (
	"fmt"
	"time"
)

// SinceFlag is the value of --since: a duration or a point in time.
type SinceFlag struct {
	Ago time.Duration
	At  time.Time
}

// Set implements pflag.Value.
func (s *SinceFlag) Set(text string) error {
	if d, err := time.ParseDuration(text); err == nil && d > 0 {
		s.Ago = d
		return nil
	}
	for _, layout := range []string{time.RFC3339Nano, "2006-01-02T15:04:05", "2006-01-02 15:04:05", "2006-01-02"} {
		if at, err := time.ParseInLocation(layout, text, time.Local); err == nil {
			s.At = at
			return nil
		}
	}
	return fmt.Errorf("%q is neither a duration such as 5m nor a time such as 2026-01-02T15:04:05", text)
}

// Duration returns how far back the flag reaches, or 0 if it is not set.
func (s *SinceFlag) Duration() time.Duration {
	if s.At.IsZero() {
		return s.Ago
	}
	return max(time.Since(s.At), time.Second)
}

// String implements pflag.Value.
func (s *SinceFlag) String() string {
	switch {
	case s.Ago > 0:
		return s.Ago.String()
	case !s.At.IsZero():
		return s.At.Format(time.RFC3339)
	}
	return ""
}

// Type implements pflag.Value.
func (s *SinceFlag) Type() string { return "time" }
