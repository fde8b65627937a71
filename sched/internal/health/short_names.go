package health

import (
	"github.com/drover-io/drover/internal/feature"
	"github.com/drover-io/drover/internal/network/shortnames"
	"github.com/drover-io/drover/internal/sentence"
	"github.com/drover-io/drover/internal/suggest"
	"github.com/drover-io/drover/state"
)

// checkShortNames warns about the namespaces that lose their short DNS names at level 6, until an operator decides.
func (o *overview) checkShortNames() {
	enforced, withheld := o.snap.Level() >= feature.ShortNames, false
	what, allow := "DNS names no longer resolve outside the namespace", "Allow them"
	if !enforced {
		what, allow = "DNS names will stop resolving outside the namespace", "After finalizing, allow them"
	}

	for n := range o.snap.Namespaces() {
		if !o.visible(n.Name) || !shortnames.Withheld(o.snap, n) {
			continue
		}
		withheld = true

		if predatesLevel := n.Origin == ""; predatesLevel && n.ShortNames == nil {
			o.warn(state.Problem{
				Kind: state.ProblemUpgrade, Subject: state.Subject{Type: "namespace", ID: n.Name, Name: n.Name},
				What: "short " + what, Why: sentence.From(shortnames.Describe(o.snap, n)),
				Suggestions: shortNameChoices(n, allow),
			})
		}
	}

	if enforced && withheld {
		o.checkOldDNSServers()
	}
	o.checkAmbiguousNamespaces(what, allow)
}

// checkAmbiguousNamespaces warns about the namespaces whose DNS names belong to another, until an operator decides.
func (o *overview) checkAmbiguousNamespaces(what, allow string) {
	for _, name := range o.snap.AmbiguousNamespaces() {
		if n := o.snap.Namespace(name); o.visible(name) && n.ShortNames == nil {
			o.warn(state.Problem{
				Kind: state.ProblemNetwork, Subject: state.Subject{Type: "namespace", ID: name, Name: name},
				What:        what,
				Why:         "Its name differs from another only in case, or joins two others with a dot.",
				Suggestions: shortNameChoices(n, allow),
			})
		}
	}
}

func shortNameChoices(n *state.Namespace, allow string) []state.Suggested {
	return []state.Suggested{
		{Text: allow, Command: shortnames.AllowCommand(n)},
		{Text: "Or leave them off", Command: suggest.Command("namespace apply --short-names=false", "", n.Name)},
	}
}

// checkOldDNSServers warns about one of the nodes that resolve all short names.
func (o *overview) checkOldDNSServers() {
	if old := o.agentsBelow(feature.ShortNames); len(old) > 0 {
		o.warn(state.Problem{
			Kind: state.ProblemNetwork, Subject: nodeSubject(old[0]), What: "services can take over public DNS names",
			Why: "Older agents resolve the short names of every namespace. Upgrade this agent.",
		})
	}
}
