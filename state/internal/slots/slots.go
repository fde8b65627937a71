package slots

import (
	"cmp"
	"slices"
)

// maxSpans limits a set, which grows whenever the date jumps.
const maxSpans = 32

// Span is the dates after From, up to and including To. An empty span marks a date at which the schedule has started.
type Span struct{ From, To int64 }

// Set is a list of separate spans, earliest first.
type Set []Span

// With returns the set with another span. A full set closes the smallest of its earlier gaps, but never the one after
// the new span. A large gap may hold the correct date.
func (s Set) With(added Span) Set {
	var out Set
	for _, old := range s {
		if old.To < added.From || old.From > added.To {
			out = append(out, old)
		} else {
			added = Span{min(old.From, added.From), max(old.To, added.To)}
		}
	}
	out = append(out, added)
	slices.SortFunc(out, func(a, b Span) int { return cmp.Compare(a.From, b.From) })
	if len(out) <= maxSpans {
		return out
	}

	i, gap := -1, func(i int) int64 { return out[i+1].From - out[i].To }
	for k := range maxSpans / 2 {
		if out[k] != added && (i < 0 || gap(k) < gap(i)) {
			i = k
		}
	}
	return slices.Replace(out, i, i+2, Span{out[i].From, out[i+1].To})
}

// Covers reports whether a date has been processed, and returns the end of its span.
func (s Set) Covers(date int64) (end int64, covered bool) {
	for _, span := range s {
		if span.From < date && date <= span.To {
			return span.To, true
		}
	}
	return 0, false
}

// Resume returns the position from which a schedule continues after the date has jumped. It never goes back behind a
// span that has begun, so a corrected clock does not make old times look missed.
func (s Set) Resume(position, date int64) int64 {
	position = min(position, date)
	for _, span := range s {
		if span.From <= date {
			position = max(position, span.To)
		}
	}
	return position
}

// Reopen returns the set for a changed schedule. Of the dates after the given one, it keeps only the end of each span.
func (s Set) Reopen(date int64) (out Set) {
	for _, span := range s {
		if span.From <= date {
			out = out.With(Span{span.From, min(span.To, date)})
		}
		out = out.With(Span{max(span.From, span.To-1), span.To})
	}
	return out
}
