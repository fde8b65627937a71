package cron

import (
	"errors"
	"fmt"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // for servers that have no time zones

	"github.com/hashicorp/cronexpr"
)

// Schedule is a set of cron expressions in one time zone. It is for one goroutine at a time.
type Schedule struct {
	lines []line
	zone  *time.Location
}

type line struct {
	expr   *cronexpr.Expression
	hourly bool // due in every hour of its days
}

// Parse reads expressions. The zone is a name of the IANA database; "" is UTC.
func Parse(exprs []string, zone string) (*Schedule, error) {
	loc, err := Zone(zone)
	if err != nil {
		return nil, err
	}
	s := &Schedule{zone: loc}
	for _, text := range exprs {
		l, err := parseLine(text)
		if err != nil {
			return nil, err
		}
		s.lines = append(s.lines, l)
	}
	return s, nil
}

// Zone finds a time zone by its name in the IANA database; "" is UTC.
func Zone(name string) (*time.Location, error) {
	if name == "Local" { // each server has its own
		return nil, errors.New(`"Local" is not a time zone; name it, for example "Europe/Berlin"`)
	}
	loc, err := time.LoadLocation(name)
	if err != nil {
		return nil, fmt.Errorf(`%q is not a time zone; write "UTC", or a name such as "Europe/Berlin"`, name)
	}
	return loc, nil
}

func parseLine(text string) (line, error) {
	fields := len(strings.Fields(text))
	word := strings.HasPrefix(strings.TrimSpace(text), "@")
	if !word && (fields < 5 || fields > 7) {
		return line{}, fmt.Errorf("%q has %d fields; write 5: minute hour day month weekday, 6 with a year at the "+
			"end, 7 with seconds in front as well, or a word such as @daily", text, fields)
	}
	expr, err := cronexpr.Parse(text)
	switch {
	case word && (err != nil || fields > 1):
		return line{}, fmt.Errorf("%q is not known; there are @hourly, @daily, @weekly, @monthly and @yearly", text)
	case err != nil:
		return line{}, fmt.Errorf("%q: %w", text, err)
	}
	if field := emptyField(strings.Fields(strings.ToLower(text))); field != "" {
		return line{}, fmt.Errorf("%q is never due: the range %s runs backwards; write two ranges", text, field)
	}
	first := expr.Next(time.Unix(0, 0).UTC())
	if first.IsZero() {
		return line{}, fmt.Errorf("%q is never due", text)
	}
	l := line{expr: expr, hourly: true}
	for hour := first.Truncate(24 * time.Hour); l.hourly && hour.Day() == first.Day(); hour = hour.Add(time.Hour) {
		l.hourly = expr.Next(hour.Add(-time.Second)).Before(hour.Add(time.Hour))
	}
	return l, nil
}

// emptyField returns a field of seconds, minutes, hours or months that has only ranges that run backwards, such as
// 22-2. cronexpr would search every second of a century for it, or panic.
func emptyField(fields []string) string {
	if len(fields) < 5 {
		return ""
	}
	checked := []string{fields[0], fields[1], fields[3]}
	if len(fields) == 7 {
		checked = []string{fields[0], fields[1], fields[2], fields[4]}
	}
	for _, field := range checked {
		entries := strings.FieldsFunc(field, func(r rune) bool { return r == ',' })
		if !slices.ContainsFunc(entries, hasValues) {
			return field
		}
	}
	return ""
}

func hasValues(entry string) bool {
	entry, _, _ = strings.Cut(entry, "/")
	first, last, isRange := strings.Cut(entry, "-")
	return !isRange || number(first) <= number(last)
}

// number is the value of a number or of the name of a month.
func number(word string) int {
	for month := time.January; month <= time.December; month++ {
		if strings.HasPrefix(word, strings.ToLower(month.String()[:3])) {
			return int(month)
		}
	}
	n, _ := strconv.Atoi(word) // cronexpr has accepted it
	return n
}

// Next is the first time after one at which the schedule is due; zero if there is none.
func (s *Schedule) Next(after time.Time) time.Time {
	after = after.Truncate(time.Second).In(s.zone)
	var next time.Time
	for _, l := range s.lines {
		if at := l.next(after); !at.IsZero() && (next.IsZero() || at.Before(next)) {
			next = at
		}
	}
	return next
}

// Last is the last time after one and up to another at which the schedule was due; zero if there is none.
func (s *Schedule) Last(after, until time.Time) time.Time {
	due := func(from time.Time) bool { // between from and until
		at := s.Next(from)
		return !at.IsZero() && !at.After(until)
	}
	if !due(after) {
		return time.Time{}
	}
	seconds := int(until.Sub(after) / time.Second)
	from := sort.Search(seconds, func(n int) bool { return !due(after.Add(time.Duration(n+1) * time.Second)) })
	return s.Next(after.Add(time.Duration(from) * time.Second))
}

// next looks through the spans between changes of the clock.
func (l line) next(after time.Time) time.Time {
	start, end := zoneBounds(after)
	shown := clock(after)
	if !l.hourly && !start.IsZero() {
		if before := clock(start.Add(-time.Second)); before.After(shown) {
			shown = before // the clock was set back: all up to this was there
		}
	}
	for {
		due := l.expr.Next(shown)
		if due.IsZero() {
			return due
		}
		at := after.Add(due.Sub(clock(after)))
		if at.Before(start) {
			at = start // the clock skipped it
		}
		if end.IsZero() || at.Before(end) {
			return at
		}
		if l.hourly {
			shown = clock(end).Add(-time.Second)
		}
		after, start = end, end
		_, end = zoneBounds(end)
	}
}

// zoneBounds is Time.ZoneBounds with an end that is after the time. In years that a zone's rule stands for, Go ends the
// last span after 365 days, also in a leap year.
func zoneBounds(at time.Time) (start, end time.Time) {
	start, end = at.ZoneBounds()
	if !end.IsZero() && !end.After(at) {
		end = end.Add(24 * time.Hour)
	}
	return start, end
}

// clock is what a clock shows at a time, as if that were UTC.
func clock(at time.Time) time.Time {
	_, offset := at.Zone()
	return at.UTC().Add(time.Duration(offset) * time.Second)
}
