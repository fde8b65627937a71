package audit

import (
	"encoding/json"
	"fmt"
	"time"
	"unicode/utf8"

	"golang.org/x/time/rate"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

const (
	// actionSuppressed is the action of a line that counts refusals which were not logged individually.
	actionSuppressed = "audit.suppressed"

	// An actor may log a burst of refusals, and then one per refusalInterval. Identical refusals within the interval
	// are dropped, because web pages and programs retry.
	refusalInterval = time.Minute
	anonymousBurst  = 20
	actorBurst      = 50

	// Limits on the JSON size of a line's fields. Clients control much of this text.
	maxObject = 256
	maxError  = 512
)

// refusals is the recent history of one actor.
type refusals struct {
	rate       *rate.Limiter
	recent     map[api.AuditLine]time.Time // when each line was last written; keys have no Time
	suppressed int                         // count since the last summary
	last       time.Time                   // time of the last suppressed refusal
}

// admit reports whether a refusal should be logged, and counts it if it is rate-limited. l.mu must be held.
func (l *Log) admit(line api.AuditLine, now time.Time) bool {
	r := l.refusals[line.Actor]
	if r == nil {
		burst := actorBurst
		if line.Actor == state.PolicyAnonymous {
			burst = anonymousBurst
		}
		r = &refusals{rate: rate.NewLimiter(rate.Every(refusalInterval), burst), recent: map[api.AuditLine]time.Time{}}
		l.refusals[line.Actor] = r
	}
	if l.summaries == nil {
		l.summaries = time.AfterFunc(refusalInterval, l.tick)
	}
	if now.Sub(r.recent[line]) < refusalInterval {
		return false
	}
	if !r.rate.AllowN(now, 1) {
		r.suppressed, r.last = r.suppressed+1, now
		return false
	}
	r.recent[line] = now
	return true
}

// tick writes the summaries and forgets idle actors.
func (l *Log) tick() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.writeSummaries()
	for actor, r := range l.refusals {
		for line, at := range r.recent {
			if time.Since(at) >= refusalInterval {
				delete(r.recent, line)
			}
		}
		if len(r.recent) == 0 && r.rate.Tokens() >= float64(r.rate.Burst()) {
			delete(l.refusals, actor)
		}
	}
	l.summaries = nil
	if len(l.refusals) > 0 {
		l.summaries = time.AfterFunc(refusalInterval, l.tick)
	}
}

// pendingSummaries returns a summary for each actor with unreported suppressed refusals. l.mu must be held.
func (l *Log) pendingSummaries() (lines []api.AuditLine) {
	for actor, r := range l.refusals {
		if r.suppressed > 0 {
			lines = append(lines, api.AuditLine{Time: r.last, Actor: actor, Action: actionSuppressed, Node: l.node,
				Error: fmt.Sprintf("%d more requests were refused", r.suppressed)})
		}
	}
	return lines
}

func (l *Log) writeSummaries() {
	for _, line := range l.pendingSummaries() {
		l.write(l.journalOf(line), encode(line), 1)
		l.refusals[line.Actor].suppressed = 0
	}
}

// journalOf returns the journal for a local event.
func (l *Log) journalOf(line api.AuditLine) *journal {
	switch {
	case line.Error == "":
		return l.notes
	case line.Actor == state.PolicyAnonymous:
		return l.anonymous
	}
	return l.refused
}

// truncate shortens text to at most size bytes of JSON.
func truncate(text string, size int) string {
	const ellipsis = "…"
	for cut, suffix := min(len(text), size), ""; ; cut = cut * 3 / 4 {
		if cut < len(text) {
			suffix = ellipsis
			for cut > 0 && !utf8.RuneStart(text[cut]) {
				cut--
			}
		}
		short := text[:cut] + suffix
		if encoded, _ := json.Marshal(short); len(encoded) <= size+len(`""`+ellipsis) { // a string always encodes
			return short
		}
	}
}
