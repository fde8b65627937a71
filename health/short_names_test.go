package health

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestShortNameWarnings(t *testing.T) {
	warnings := func(c *st.Cluster) (text string) {
		o := newOverview(Input{Snap: c.Snapshot()})
		o.out, o.visible = &state.Overview{}, func(namespace string) bool { return namespace != "bank" }
		o.checkShortNames()
		for _, p := range o.out.Warnings {
			text += p.Subject.Name
			if len(p.Suggestions) > 0 {
				text += ": " + p.Suggestions[0].Command
			}
		}
		return text
	}

	restricted := state.RestrictedCapabilities()
	withService := func(n state.Namespace) st.Change {
		service := &state.ServiceName{Namespace: n.Name, Name: "db", Number: 1, Jobs: []string{"db"}}
		return st.All(st.Row(&n), st.Row(service))
	}
	existing := withService(state.Namespace{Name: "shop", Capabilities: restricted})
	created := withService(state.Namespace{Name: "com", Origin: "user"})

	st.Check(t, nil, warnings, st.Cases[string]{
		"shop: drover namespace apply --short-names shop": {
			"upgraded": existing,
		},
		"QA: drover namespace apply --short-names QA": {
			"ambiguous": st.All(withService(state.Namespace{Name: "QA", Origin: "user"}),
				st.Row(&state.Namespace{Name: "qa"})),
		},
		"": {
			"new":          created,
			"unrestricted": withService(state.Namespace{Name: "prod"}),
			"no domain":    withService(state.Namespace{Name: "staging", Capabilities: restricted}),
			"not visible":  withService(state.Namespace{Name: "bank", Capabilities: restricted}),
			"declined":     withService(state.Namespace{Name: "shop", ShortNames: new(false)}),
			"no services":  st.Row(&state.Namespace{Name: "shop", Capabilities: restricted}),
		},
	})
}
