package jobspecs

import (
	"math/big"
	"time"
)

// stagger converts update.stagger. In a system job, each allocation must be healthy for at least that long before the
// next is replaced, and default or shorter deadlines are extended to match. Other job types ignore it.
func stagger(g *node, system bool) {
	u := g.child("update")
	if u == nil {
		return
	}
	a := u.attrs["stagger"]
	delete(u.attrs, "stagger")
	pause, _ := a.value.(int64)
	if !system || pause <= 0 {
		return
	}
	value := func(name string) int64 {
		v := u.attrs[name].value
		if !u.has(name) {
			v, _ = u.schema.attrs[name].defaultValue(false)
		}
		n, _ := v.(int64)
		return n
	}
	tooShort := pause >= value("healthy_deadline") && value("min_healthy_time") < value("healthy_deadline")
	for _, name := range []string{"healthy_deadline", "progress_deadline"} {
		if !u.has(name) || tooShort && value(name) > 0 {
			u.attrs[name] = attr{value: value(name) + pause, at: a.at}
		}
	}
	if pause > value("min_healthy_time") {
		u.attrs["min_healthy_time"] = attr{value: pause, at: a.at}
	}
}

// isNomadDefaultStagger reports whether v is the stagger that Nomad's clients write into every job.
func isNomadDefaultStagger(v *jsonValue) bool {
	n, ok := v.value().(*big.Float)
	return ok && n.Cmp(big.NewFloat(float64(30*time.Second))) == 0
}

// rejectMigrate reports an error for a migrate block in a system job, whose allocations never move.
func (c *collector) rejectMigrate(g *node) {
	if m := g.child("migrate"); m != nil {
		c.errorf(m.at, "allocations of a system job stay on their nodes; remove migrate")
	}
}
