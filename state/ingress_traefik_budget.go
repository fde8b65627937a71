package state

import (
	"errors"
	"slices"

	"github.com/drover-io/drover/internal/rule"
)

// A budget limits the work of converting tags to routes, and the size of the result, in approximate bytes. Without it,
// a few tags could expand without limit: chains refer to chains, and every router of every allocation repeats its
// middlewares.
type budget int

const (
	maxServiceBudget = 2 << 20 // for the tags of all allocations of one service of a job
	maxJobBudget     = 8 << 20 // shared equally by the services of a job

	routeCost = 128
	visitCost = 32  // per middleware reference
	stepCost  = 16  // per instruction of a regular expression
	classCost = 512 // per Unicode class in a regular expression
	errorCost = 2048

	tooLarge = "the tags expand beyond the size limit for routers and middlewares"
)

// tagBudget returns the budget for each service of the job.
func (j *Job) tagBudget() *budget {
	n := 0
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		n += len(g.Services)
		for k := range g.Tasks {
			n += len(g.Tasks[k].Services)
		}
	}
	return new(budget(min(maxServiceBudget, maxJobBudget/max(n, 1))))
}

func (b *budget) exhausted() bool { return *b < 0 }

// spend deducts cost and reports whether the budget covered it.
func (b *budget) spend(cost int) bool {
	*b -= budget(cost)
	return !b.exhausted()
}

// parse calls rule.Parse and charges the budget for it.
func (b *budget) parse(text string) (*rule.Rule, error) {
	if !b.spend(len(text) + classCost*rule.CountUnicodeClasses(text)) {
		return nil, errors.New(tooLarge)
	}
	r, err := rule.Parse(text)
	if err != nil {
		b.spend(errorCost)
		return nil, err
	}
	b.spend(stepCost * r.Steps())
	return r, nil
}

// checkRegexps validates the regular expressions of a middleware and charges the budget for them.
func (b *budget) checkRegexps(m *Middleware) error {
	var all []string
	switch {
	case m.Redirect != nil:
		all = []string{m.Redirect.Regex}
	case m.ReplacePath != nil:
		all = []string{m.ReplacePath.Regex}
	case m.Headers != nil:
		all = m.Headers.Origins
	}
	for _, text := range all {
		if !b.spend(classCost * rule.CountUnicodeClasses(text)) {
			return errors.New(tooLarge)
		}
		steps, err := rule.ProgramSize(text)
		b.spend(routeCost + stepCost*steps)
		if err != nil {
			return err
		}
	}
	return nil
}

// size returns the total size of the options in bytes. o may be nil.
func (o *tagObject) size() (n int) {
	if o == nil {
		return 0
	}
	for option, value := range o.options {
		n += len(option) + len(value)
	}
	return n
}

// closeAll makes routes reject all requests. It is used when the budget is exhausted, because an omitted router may
// have protected a path.
func closeAll(routes []serviceRoute) []serviceRoute {
	routes = slices.Clone(routes)
	for i := range routes {
		routes[i].Middlewares = []Middleware{{Missing: tooLarge}}
	}
	return routes
}
