package health

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/auth/conceal"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// stackRoute is a route with the stack that declares it.
type stackRoute struct {
	stack, entry string
}

// checkSharedRoutes warns about routes that two stacks declare, as two copies of a Compose project do.
func (o *overview) checkSharedRoutes() {
	type ruleKey struct {
		namespace, rule string
		priority        int
	}

	declared, reported := map[ruleKey][]stackRoute{}, map[[3]string]bool{}
	for _, r := range o.routes() {
		if r.Route.Rule == "" || r.Route.SendsOn() || !o.visible(r.Namespace) {
			continue
		}

		key := ruleKey{r.Namespace, r.Route.Rule, r.Route.Priority}
		for _, stack := range o.stacksOf(&r) {
			own := stackRoute{stack, r.Route.Entry}
			if i := slices.IndexFunc(declared[key], own.competesWith); i >= 0 {
				other := declared[key][i].stack
				if pair := [3]string{r.Namespace, min(stack, other), max(stack, other)}; !reported[pair] {
					reported[pair] = true
					o.warnOfSharedRoute(&r, pair[1], pair[2])
				}
			}
			declared[key] = append(declared[key], own)
		}
	}
}

// competesWith reports whether two stacks want the same requests of a rule. No entry point means all of them.
func (r stackRoute) competesWith(o stackRoute) bool {
	return r.stack != o.stack && (r.entry == o.entry || r.entry == "" || o.entry == "")
}

// stacksOf returns the stacks of the running jobs that declare a route.
func (o *overview) stacksOf(r *state.IngressRoute) (stacks []string) {
	row := o.snap.ServiceName(r.Namespace, r.ServiceName)
	if row == nil {
		return nil
	}

	for _, id := range row.Jobs {
		if j := o.snap.Job(r.Namespace, id); j != nil && !j.Stop && j.Stack != "" && r.BelongsTo(id) {
			stacks = append(stacks, j.Stack)
		}
	}
	return stacks
}

func (o *overview) warnOfSharedRoute(r *state.IngressRoute, first, second string) {
	o.warn(state.Problem{
		Kind:    state.ProblemService,
		Subject: state.Subject{Type: "service", ID: r.ServiceName, Name: r.ServiceName, Namespace: r.Namespace},
		What:    "two stacks share a route",
		Why: fmt.Sprintf("The stacks %s and %s both declare %s, so requests may reach the wrong one. Change the "+
			"rule in one of them, or stop it.", first, second, conceal.Rule(r.Route.Rule)),
		Suggestions: []state.Suggested{{
			Text: "List the routes", Command: wording.Command("ingress list", r.Namespace),
		}},
	})
}
