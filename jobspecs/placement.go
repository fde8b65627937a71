package jobspecs

import (
	"errors"

	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/state"
)

// milliCores is a cpu value such as "500m". It cannot be converted to MHz, because that depends on the node.
type milliCores int64

// parseMilliCores parses a value such as "500m".
func parseMilliCores(s string) (any, error) {
	n, err := values.MilliCores().Parse(s)
	if err == nil && n < 1 {
		err = errors.New("must be at least 1m")
	}
	return milliCores(n), err
}

// placement normalizes the constraints, affinities, spreads and resources of a block.
func (c *collector) placement(n *node) {
	c.conditions(n)
	for _, s := range n.all("spread") {
		c.checkRequired(s)
	}
	r := n.child("resources")
	if r == nil {
		return
	}
	for _, d := range r.all("device") {
		c.conditions(d)
	}
	if m, ok := r.attrs["cpu"].value.(milliCores); ok {
		r.attrs["MilliCores"] = attr{value: int64(m), at: r.attrs["cpu"].at}
		delete(r.attrs, "cpu")
	}
	if m := r.attrs["memory_max"]; m.value == int64(-1) {
		r.attrs["memory_max"] = attr{value: int64(state.AllMemoryMB), at: m.at}
	}
	if (r.has("cores") || r.has("MilliCores")) && !r.has("cpu") {
		r.attrs["cpu"] = attr{value: int64(0), at: r.at} // the default applies only if no CPU is requested
	}
}

// unsetAmount reports whether a JSON member has the value that programs write for an unset amount, usually 0.
func unsetAmount(f *Field, m member, object *jsonValue) bool {
	if !isZero(m.value) {
		return f.Path == "update.stagger" && isNomadDefaultStagger(m.value)
	}
	switch f.Path {
	case "resources.cores", "resources.MilliCores", "resources.memory_max":
		return true
	case "resources.cpu":
		for _, other := range []string{"Cores", "MilliCores"} {
			if v := object.member(other); v != nil && !isZero(v) {
				return true
			}
		}
	}
	return false
}
