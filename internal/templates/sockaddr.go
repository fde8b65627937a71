package templates

import (
	"errors"
	"fmt"
	"slices"
	"text/template/parse"

	sockaddr "github.com/hashicorp/go-sockaddr/template"
)

const (
	maxSockaddr = 1024 // bytes of an expression
	maxJoins    = 2    // each multiplies the size of a text by the number of addresses
)

// Sockaddr evaluates the argument of the function sockaddr. That is a template itself, and it needs the node's
// interfaces, which a confined process cannot list. So it is limited to one pipeline of functions that stay small.
func Sockaddr(expression string) (string, error) {
	if len(expression) > maxSockaddr {
		return "", fmt.Errorf("the expression has more than %d bytes", maxSockaddr)
	}
	text := "{{ " + expression + " }}"
	tree := parse.New("sockaddr")
	defined := map[string]*parse.Tree{}
	tree.Mode = parse.SkipFuncCheck
	if _, err := tree.Parse(text, "", "", defined); err != nil {
		return "", err
	}
	simple, joins := len(defined) == 1, 0
	walk(tree.Root, func(n parse.Node) {
		switch n := n.(type) {
		case *parse.RangeNode, *parse.TemplateNode, *parse.VariableNode:
			simple = false
		case *parse.IdentifierNode:
			if n.Ident == "join" {
				joins++
			}
			simple = simple && !slices.Contains([]string{"printf", "html", "js", "urlquery"}, n.Ident)
		}
	})
	if !simple || joins > maxJoins {
		return "", errors.New(`the expression must be a pipeline of address functions, such as ` +
			`GetPrivateInterfaces | attr "address", without loops, variables or printf`)
	}
	return sockaddr.Parse(text)
}
