package state

import (
	"errors"
	"slices"

	"github.com/drover-io/drover/internal/rule"
)

// A budget bounds the work of turning tags into routes, and the size of the result, in about bytes. A few tags can
// otherwise expand without limit: chains name chains, and every router of every allocation repeats what it names.
type budget int

const (
	maxServiceBudget = 2 << 20 // for the tags of all allocations of one service of a job
	maxJobBudget     = 8 << 20 // shared equally by the services of a job

	routeCost = 128
	visitCost = 32  // of each name of a middleware
	stepCost  = 16  // of an instruction of a regular expression
	classCost = 512 // of a Unicode class in one
	errorCost = 2048

	tooLarge = "the tags expand to too many or too large routers and middlewares"
)

// tagBudget is the budget of each service of the job.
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

// spend reports whether the cost was within the budget.
func (b *budget) spend(cost int) bool {
	*b -= budget(cost)
	return !b.exhausted()
}

// parse is rule.Parse within the budget.
func (b *budget) parse(text string) (*rule.Rule, error) {
	if !b.spend(len(text) + classCost*rule.Classes(text)) {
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

// regexps checks the regular expressions of a middleware, within the budget.
func (b *budget) regexps(m *Middleware) error {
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
		if !b.spend(classCost * rule.Classes(text)) {
			return errors.New(tooLarge)
		}
		steps, err := rule.Steps(text)
		b.spend(routeCost + stepCost*steps)
		if err != nil {
			return err
		}
	}
	return nil
}

// size is the number of bytes in the options; 0 for nil.
func (g *tagged) size() (n int) {
	if g == nil {
		return 0
	}
	for option, value := range g.options {
		n += len(option) + len(value)
	}
	return n
}

// closeAll refuses all requests of routes that were cut short by the budget: a router that was left out may have been
// the one that guards a path.
func closeAll(routes []serviceRoute) []serviceRoute {
	routes = slices.Clone(routes)
	for i := range routes {
		routes[i].Middlewares = []Middleware{{Missing: tooLarge}}
	}
	return routes
}
