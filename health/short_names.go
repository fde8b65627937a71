package health

import (
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/netview"
)

const namesWithheld = "DNS names no longer resolve outside the namespace"

// checkShortNames warns about the namespaces that lost their short DNS names in an upgrade, until an operator decides.
func (o *overview) checkShortNames() {
	for n := range o.snap.Namespaces() {
		hadShortNames := n.Origin == "" // it was created before they were restricted
		if hadShortNames && n.ShortNames == nil && o.visible(n.Name) && netview.ShortNamesWithheld(o.snap, n) {
			o.warn(state.Problem{
				Kind: state.ProblemUpgrade, Subject: state.Subject{Type: "namespace", ID: n.Name, Name: n.Name},
				What: "short " + namesWithheld, Why: wording.Sentence(netview.DescribeWithheld(n)),
				Suggestions: shortNameChoices(n),
			})
		}
	}

	o.checkAmbiguousNamespaces()
}

// checkAmbiguousNamespaces warns about the namespaces whose DNS names belong to another, until an operator decides.
func (o *overview) checkAmbiguousNamespaces() {
	for _, name := range o.snap.AmbiguousNamespaces() {
		if n := o.snap.Namespace(name); o.visible(name) && n.ShortNames == nil {
			o.warn(state.Problem{
				Kind: state.ProblemNetwork, Subject: state.Subject{Type: "namespace", ID: name, Name: name},
				What:        namesWithheld,
				Why:         "Its name differs from another only in case, or joins two others with a dot.",
				Suggestions: shortNameChoices(n),
			})
		}
	}
}

func shortNameChoices(n *state.Namespace) []state.Suggested {
	return []state.Suggested{
		{Text: "Allow them", Command: netview.AllowShortNamesCommand(n)},
		{Text: "Or leave them off", Command: wording.Command("namespace apply --short-names=false", "", n.Name)},
	}
}
