package kubernetes

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/cron"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/jobspecs/internal/hclgen"
)

func (c *converter) writePeriodic(spec *cronJobSpec, b *hclgen.Body) {
	at, schedule, zone := spec.field("schedule"), strings.TrimSpace(spec.Schedule), spec.TimeZone
	if rest, hasZone := strings.CutPrefix(strings.TrimPrefix(schedule, "CRON_"), "TZ="); hasZone {
		zone, schedule, _ = strings.Cut(rest, " ")
	}

	written := schedule
	schedule, occurs := translateSchedule(written)
	if occurs && schedule != written && schedule[0] != '@' && isCron(written) {
		c.note(at, "becomes "+strconv.Quote(schedule)+", which is what it means in Kubernetes")
	}
	if !occurs {
		c.note(at, "matches no date, so the schedule is disabled; start runs with `drover job periodic force`")
	}

	b.Set("cron", schedule)
	b.SetNonEmpty("time_zone", zone)
	b.SetNonEmpty("prohibit_overlap", spec.ConcurrencyPolicy == "Forbid")
	if spec.ConcurrencyPolicy == "Replace" {
		b.Set("overlap", "replace")
	}
	setUnless(b, "enabled", occurs && !spec.Suspend, true)

	if zone != "" && !strings.HasSuffix(zone, "UTC") && runsAtNight(schedule) {
		c.note(at, "a time that daylight saving skips or repeats runs once; Kubernetes skips or repeats it")
	}
}

// runsAtNight reports whether a schedule selects one of the hours in which most zones change their clocks.
func runsAtNight(schedule string) bool {
	fields := strings.Fields(schedule)
	if len(fields) != len(cronFields) {
		return false
	}

	hours, _ := cronFields[1].values(fields[1])
	return len(hours) < 24 && slices.ContainsFunc(hours, func(hour int) bool { return hour >= 1 && hour <= 3 })
}

// translateSchedule returns a schedule to which Drover gives the meaning that Kubernetes gives to text. It keeps a text
// on which both agree, or that Kubernetes rejects. If the text matches no date, the result is a placeholder.
func translateSchedule(text string) (schedule string, occurs bool) {
	fields := strings.Fields(text)
	switch {
	case slices.Equal(fields, []string{"@midnight"}):
		return "@daily", true
	case len(fields) == 2 && fields[0] == "@every":
		if d, err := time.ParseDuration(fields[1]); err == nil {
			text = cron.IntervalPrefix + wording.Duration(max(d.Truncate(time.Second), time.Second))
		}
		return text, true
	case len(fields) != len(cronFields):
		return text, true
	}

	translated := make([]string, len(fields))
	for i, f := range cronFields {
		if translated[i] = f.translate(i, fields[i]); translated[i] == "" {
			return text, true
		}
	}
	if !slices.Equal(translated, fields) {
		text = strings.Join(translated, " ")
	}

	if !isCron(text) { // each field is valid, so no month has the day
		return "@yearly", false
	}
	return text, true
}

func isCron(text string) bool {
	_, err := cron.Parse([]string{text}, "")
	return err == nil
}

// cronField describes a field of a cron expression in Kubernetes.
type cronField struct {
	first, last int
	names       string
	isDay       bool // if neither day field has a wildcard, it suffices that one of them matches
}

var (
	cronFields = [...]cronField{
		{last: 59}, {last: 23}, {first: 1, last: 31, isDay: true},
		{first: 1, last: 12, names: "jan feb mar apr may jun jul aug sep oct nov dec"},
		{last: 6, names: "sun mon tue wed thu fri sat", isDay: true},
	}
	cronRange = regexp.MustCompile(`^(?:([*?])(?:-[^/]*)?|([+\w]+)(?:-([+\w]+))?)(?:/(\+?\d+))?$`)
	// In job files, the weekday 03 is Sunday, and 0-0 is the whole week.
	misreadWeekday = regexp.MustCompile(`(?i)0\d|-(0|sun)`)
)

// translate returns the field at an index in Drover's syntax, or "" if Kubernetes rejects it.
func (f cronField) translate(index int, text string) string {
	const maxKeptBytes = 400

	alone := slices.Repeat([]string{"*"}, len(cronFields))
	alone[index] = text

	values, wildcard := f.values(text)
	switch {
	case values == nil:
		return ""
	case wildcard && f.isDay && text != "?":
		return "*"
	case index == len(cronFields)-1 && misreadWeekday.MatchString(text):
	case len(text) <= maxKeptBytes && isCron(strings.Join(alone, " ")):
		return text
	}

	list := make([]string, len(values))
	for i, v := range values {
		list[i] = strconv.Itoa(v)
	}
	return strings.Join(list, ",")
}

// values returns the sorted values that a field selects, or nil if it is invalid.
func (f cronField) values(text string) (values []int, wildcard bool) {
	for entry := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' }) {
		m := cronRange.FindStringSubmatch(entry)
		if m == nil {
			return nil, false
		}

		from, to, step := f.number(m[2], f.first), f.number(m[3], f.last), f.number(m[4], 1)
		if entry == m[2] {
			to = from
		}
		if from < f.first || from > to || to > f.last || step < 1 {
			return nil, false
		}

		wildcard = wildcard || m[1] != "" && step == 1
		for v := from; v <= to; v++ {
			if (v-from)%step == 0 && !slices.Contains(values, v) {
				values = append(values, v)
			}
		}
	}

	slices.Sort(values)
	return values, wildcard
}

// number returns the value of a number or a name, or -1.
func (f cronField) number(word string, ifEmpty int) int {
	if word == "" {
		return ifEmpty
	}
	if i := slices.Index(strings.Fields(f.names), strings.ToLower(word)); i >= 0 {
		return f.first + i
	}
	if n, err := strconv.Atoi(word); err == nil {
		return n
	}
	return -1
}
