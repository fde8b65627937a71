package cron

import (
	"fmt"
	"strings"
	"time"
)

// IntervalPrefix starts a schedule such as "@every 90m".
const IntervalPrefix = "@every "

// maxInterval keeps the next slot within the range of Unix nanoseconds.
const maxInterval = 100 * 365 * 24 * time.Hour

// ParseInterval parses a schedule that starts with IntervalPrefix. The zone only determines how its times are shown.
func ParseInterval(text, zone string) (*Schedule, error) {
	loc, err := Zone(zone)
	if err != nil {
		return nil, err
	}

	d, err := time.ParseDuration(strings.TrimPrefix(text, IntervalPrefix))
	if err != nil || d < time.Second || d > maxInterval || d%time.Second != 0 {
		return nil, fmt.Errorf(`%q needs a duration in whole seconds, from 1s to 100 years, such as "@every 1h30m"`, text)
	}
	return &Schedule{zone: loc, interval: int64(d / time.Second)}, nil
}

// CountFrom sets the Unix time from which intervals are counted. It has no effect on cron expressions.
func (s *Schedule) CountFrom(origin int64) { s.origin = origin }

func (s *Schedule) nextInterval(after time.Time) time.Time {
	elapsed := max(0, after.Unix()-s.origin) / s.interval
	return time.Unix(s.origin+(elapsed+1)*s.interval, 0).In(s.zone)
}
