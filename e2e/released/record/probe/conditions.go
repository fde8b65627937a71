package probe

// Branch is one outcome of a numbered condition.
type Branch struct {
	Condition int
	Value     bool
}

// Tracer observes conditions. It is not safe for concurrent use.
type Tracer struct {
	taken   []Branch
	lastRun [maxConditions][2]int // the run in which each outcome was last added to taken
	run     int
	forced  *Branch
}

const maxConditions = 1 << 16

// Conditions is the Tracer that instrumented code calls.
var Conditions = new(Tracer)

// Eval replaces a condition in instrumented code.
func (t *Tracer) Eval(condition int, value bool) bool {
	if t.forced != nil && t.forced.Condition == condition {
		return t.forced.Value
	}

	outcome := 0
	if value {
		outcome = 1
	}
	if last := &t.lastRun[condition][outcome]; *last != t.run {
		*last = t.run
		t.taken = append(t.taken, Branch{condition, value})
	}
	return value
}

// Trace returns the branches that f takes.
func (t *Tracer) Trace(f func()) []Branch {
	t.run++
	t.taken = nil
	f()
	return t.taken
}

// Force runs f as if a condition had been replaced by a constant.
func (t *Tracer) Force(b Branch, f func()) {
	t.forced = &b
	defer func() { t.forced = nil }()
	f()
}
