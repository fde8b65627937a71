package templates

import (
	"errors"
	"fmt"
	"slices"
	"text/template/parse"

	sockaddr "github.com/hashicorp/go-sockaddr/template"
)

const (
	maxSockaddr = 1024 // bytes in an expression
	maxJoins    = 2    // each join multiplies the output size by the number of addresses
)

// Sockaddr evaluates the argument of the sockaddr function. The argument is itself a template, and needs the node's
// interfaces, which a confined worker cannot list. Because it runs unconfined, it is restricted to a single pipeline of
// functions whose output stays small.
func Sockaddr(expression string) (string, error) {
	if len(expression) > maxSockaddr {
		return "", fmt.Errorf("the expression is longer than %d bytes", maxSockaddr)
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
