package arch

import (
	"go/ast"
	"slices"
	"testing"
)

// TestApplyDoesNotFollowTheToolchain checks the packages that read the text of users while an entry is applied.
func TestApplyDoesNotFollowTheToolchain(t *testing.T) {
	exempt := []string{
		"state/internal/stabletext",  // pins these functions
		"state/netshare",             // changes the case of its own constants
		"state/node_certificates.go", // reads certificates on the node
	}
	unstable := []string{"strings.ToLower", "strings.ToUpper", "strings.EqualFold", "syntax.Parse", "idna.Lookup"}

	fset, all := sources(t)
	for _, s := range all {
		if s.test || topFolder(s.dir) != "state" || slices.Contains(exempt, s.dir) || slices.Contains(exempt, s.path) {
			continue
		}

		for n := range ast.Preorder(s.ast) {
			x, ok := n.(*ast.SelectorExpr)
			if !ok {
				continue
			}
			if id, ok := x.X.(*ast.Ident); ok && slices.Contains(unstable, id.Name+"."+x.Sel.Name) {
				t.Errorf("%s: %s.%s changes with the version of Go: use package stabletext", fset.Position(x.Pos()),
					id.Name, x.Sel.Name)
			}
		}
	}
}
