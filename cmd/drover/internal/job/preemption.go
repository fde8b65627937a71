package job

import (
	"strings"

	"github.com/spf13/pflag"

	"github.com/drover-io/drover/state"
)

// FormatPreemption returns the list of job types that may preempt other allocations.
func FormatPreemption(c *state.PreemptionConfig) string {
	var types []string
	for _, t := range []string{state.JobTypeSystem, state.JobTypeSysBatch, state.JobTypeService, state.JobTypeBatch} {
		if c.Allows(t) {
			types = append(types, t)
		}
	}
	if types == nil {
		return "off"
	}
	return strings.Join(types, ", ") + " jobs"
}

// PreemptionFlags holds the flags that select which job types may preempt.
type PreemptionFlags struct{ values state.PreemptionConfig }

// preemptionSettings returns pointers to the fields of c, keyed by flag name.
func preemptionSettings(c *state.PreemptionConfig) map[string]*bool {
	return map[string]*bool{
		"preempt-system-scheduler":   &c.SystemSchedulerEnabled,
		"preempt-sysbatch-scheduler": &c.SysBatchSchedulerEnabled,
		"preempt-batch-scheduler":    &c.BatchSchedulerEnabled,
		"preempt-service-scheduler":  &c.ServiceSchedulerEnabled,
	}
}

// AddFlags registers the flags on fs.
func (p *PreemptionFlags) AddFlags(fs *pflag.FlagSet) {
	for name, value := range preemptionSettings(&p.values) {
		kind := strings.TrimSuffix(strings.TrimPrefix(name, "preempt-"), "-scheduler")
		fs.BoolVar(value, name, false, "allow "+kind+" jobs to preempt lower-priority allocations")
	}
}

// Changed reports whether any of the flags was set.
func (p *PreemptionFlags) Changed(changed func(flag string) bool) bool {
	for name := range preemptionSettings(&p.values) {
		if changed(name) {
			return true
		}
	}
	return false
}

// Apply returns the current configuration overridden by the flags that were set, or nil if none was.
func (p *PreemptionFlags) Apply(current *state.PreemptionConfig,
	changed func(flag string) bool) *state.PreemptionConfig {
	if !p.Changed(changed) {
		return nil
	}
	next := state.PreemptionConfig{}
	if current != nil {
		next = *current
	}
	for name, value := range preemptionSettings(&next) {
		if changed(name) {
			*value = *preemptionSettings(&p.values)[name]
		}
	}
	return &next
}
