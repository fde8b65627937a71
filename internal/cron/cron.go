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

// Schedule is a set of cron expressions in one time zone. It is not safe for concurrent use.
type Schedule struct {
	exprs []expression
	zone  *time.Location

	interval, origin int64 // in seconds, instead of exprs; see ParseInterval
}

type expression struct {
	cron   *cronexpr.Expression
	hourly bool // whether the expression matches in every hour of the days that it selects
}

// Parse parses cron expressions. zone is an IANA time zone name; "" means UTC.
func Parse(exprs []string, zone string) (*Schedule, error) {
	loc, err := Zone(zone)
	if err != nil {
		return nil, err
	}
	s := &Schedule{zone: loc}
	for _, text := range exprs {
		e, err := cachedExpression(text)
		if err != nil {
			return nil, err
		}
		s.exprs = append(s.exprs, e)
	}
	return s, nil
}

// Zone returns the time zone with the given IANA name; "" means UTC.
func Zone(name string) (*time.Location, error) {
	if name == "Local" { // the local zone may differ between servers
		return nil, errors.New(`"Local" is not a valid time zone; use a name such as "Europe/Berlin"`)
	}
	loc, err := time.LoadLocation(name)
	if err != nil {
		return nil, fmt.Errorf(`unknown time zone %q; use "UTC" or a name such as "Europe/Berlin"`, name)
	}
	return loc, nil
}

func parseExpression(text string) (expression, error) {
	fields := len(strings.Fields(text))
	shorthand := strings.HasPrefix(strings.TrimSpace(text), "@")
	if !shorthand && (fields < 5 || fields > 7) {
		return expression{}, fmt.Errorf("%q has %d fields; use 5 (minute hour day month weekday), 6 (with a trailing "+
			"year), 7 (with leading seconds and a trailing year), or a shorthand such as @daily", text, fields)
	}
	expr, err := cronexpr.Parse(text)
	switch {
	case shorthand && (err != nil || fields > 1):
		return expression{}, fmt.Errorf("unknown shorthand %q; use @hourly, @daily, @weekly, @monthly or @yearly", text)
	case err != nil:
		return expression{}, fmt.Errorf("%q: %w", text, err)
	}
	if field := emptyField(strings.Fields(strings.ToLower(text))); field != "" {
		return expression{}, fmt.Errorf("%q never matches: the range %s is reversed; split it into two ranges", text,
			field)
	}
	first := expr.Next(time.Unix(0, 0).UTC())
	if first.IsZero() {
		return expression{}, fmt.Errorf("%q never matches any date", text)
	}
	e := expression{cron: expr, hourly: true}
	for hour := first.Truncate(24 * time.Hour); e.hourly && hour.Day() == first.Day(); hour = hour.Add(time.Hour) {
		e.hourly = expr.Next(hour.Add(-time.Second)).Before(hour.Add(time.Hour))
	}
	return e, nil
}

// emptyField returns a seconds, minutes, hours or months field that consists only of reversed ranges such as 22-2, or
// "" if there is none. For such a field, cronexpr would search every second of a century, or panic.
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
	return !isRange || fieldValue(first) <= fieldValue(last)
}

// fieldValue returns the numeric value of a number or a month name.
func fieldValue(word string) int {
	for month := time.January; month <= time.December; month++ {
		if strings.HasPrefix(word, strings.ToLower(month.String()[:3])) {
			return int(month)
		}
	}
	n, _ := strconv.Atoi(word) // already validated by cronexpr
	return n
}

// Next returns the first scheduled time that is later than after, or the zero time if there is none.
func (s *Schedule) Next(after time.Time) time.Time {
	if s.interval > 0 {
		return s.nextInterval(after)
	}

	after = after.Truncate(time.Second).In(s.zone)
	var next time.Time
	for _, e := range s.exprs {
		if at := e.next(after); !at.IsZero() && (next.IsZero() || at.Before(next)) {
			next = at
		}
	}
	return next
}

// Last returns the latest scheduled time in the interval (after, until], or the zero time if there is none.
func (s *Schedule) Last(after, until time.Time) time.Time {
	due := func(from time.Time) bool { // whether a scheduled time lies in (from, until]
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

// next returns the first time later than after that matches the expression. It searches each period between zone
// transitions in turn.
func (e expression) next(after time.Time) time.Time {
	start, end := zoneBounds(after)
	wall := wallClock(after)
	if !e.hourly && !start.IsZero() {
		if before := wallClock(start.Add(-time.Second)); before.After(wall) {
			wall = before // the clock was set back: skip the repeated times
		}
	}
	for {
		due := e.cron.Next(wall)
		if due.IsZero() {
			return due
		}
		at := after.Add(due.Sub(wallClock(after)))
		if at.Before(start) {
			at = start // the clock skipped this time
		}
		if end.IsZero() || at.Before(end) {
			return at
		}
		if e.hourly {
			wall = wallClock(end).Add(-time.Second)
		}
		after, start = end, end
		_, end = zoneBounds(end)
	}
}

// zoneBounds is like Time.ZoneBounds but guarantees that end is later than at. For years covered by a zone's recurring
// rule, Go ends the last period of the year after 365 days, even in a leap year.
func zoneBounds(at time.Time) (start, end time.Time) {
	start, end = at.ZoneBounds()
	if !end.IsZero() && !end.After(at) {
		end = end.Add(24 * time.Hour)
	}
	return start, end
}

// wallClock returns the wall clock reading of at, expressed as a UTC time.
func wallClock(at time.Time) time.Time {
	_, offset := at.Zone()
	return at.UTC().Add(time.Duration(offset) * time.Second)
}
