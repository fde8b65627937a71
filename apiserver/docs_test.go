package apiserver

import (
	"fmt"
	"go/ast"
	goparser "go/parser"
	"go/token"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver/internal/openapi"
)

const routesPage = "../docs/reference/routes.md"

const routesIntro = "# API routes and errors\n\n" +
	"This page is generated from the route table. See [the API](api.md) for conventions.\n\n" +
	"## Routes\n\n" +
	"Routes under `/v1/node-protocol/` are used between agents and are served only on the peer port (4647).\n\n" +
	"The Kind column lists the query parameters that a route accepts and how it behaves:\n\n" +
	"- *blocking* routes accept `?index` and `?wait`.\n" +
	"- *stale* routes accept `?stale`.\n" +
	"- *list* routes accept `?prefix`, `?filter`, `?reverse`, `?per_page` and `?next_token`.\n" +
	"- *once* routes are not safe to retry.\n\n" +
	"The Scope column shows where the caller needs the capability:\n\n" +
	"- *cluster*: in the whole cluster.\n" +
	"- *namespace*: in the namespace given in the query.\n" +
	"- *object*: in the namespace of the requested object.\n" +
	"- *filter*: the response omits items in namespaces where the caller lacks the capability.\n\n" +
	"For routes between agents, the Scope column shows who may call the route:\n\n" +
	"- *invited*: any machine with an invitation.\n" +
	"- *member*: any member of the cluster.\n" +
	"- *self*: a member, for its own node only.\n" +
	"- *receiver*: the node that the data is being moved to.\n" +
	"- *server*: servers only.\n\n"

// TestRoutesPage checks that docs/reference/routes.md matches the route table. -rewrite regenerates it.
func TestRoutesPage(t *testing.T) {
	want := routesIntro + routeTable() +
		"\n## Errors\n\n" + errorTable(t)
	if *rewrite {
		if err := os.WriteFile(routesPage, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	got, err := os.ReadFile(routesPage)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(got), want); diff != "" {
		t.Errorf("%s is stale; run the test with -rewrite:\n%s", routesPage, diff)
	}
}

func routeTable() string {
	var b strings.Builder
	b.WriteString("| Route | Description | Capability | Scope | Served by | Kind |\n|---|---|---|---|---|---|\n")
	for _, r := range api.Routes() {
		var kind []string
		for name, on := range map[string]bool{
			"write": r.Write, "stale": r.Stale, "blocking": r.Blocking, "list": r.List, "stream": r.Stream,
			"once": !r.Retry,
		} {
			if on {
				kind = append(kind, name)
			}
		}
		slices.Sort(kind)
		for _, q := range r.Query {
			kind = append(kind, "`?"+q+"`")
		}
		scope := string(r.Scope)
		if r.Peer != "" {
			scope = string(r.Peer)
		}
		fmt.Fprintf(&b, "| %s `%s` | %s | `%s` | %s | %s | %s |\n",
			r.Method, r.Path, r.Doc, r.Capability, scope, openapi.ServedBy()[r.Where], strings.Join(kind, " "))
	}
	return b.String()
}

// errorTable builds the table of errors from the Code constants and their comments.
func errorTable(t *testing.T) string {
	t.Helper()
	var b strings.Builder
	b.WriteString("| Code | HTTP status | Meaning |\n|---|---|---|\n")
	for _, c := range codes(t) {
		fmt.Fprintf(&b, "| `%s` | %d | %s |\n", c.code, c.status, c.meaning)
	}
	return b.String()
}

type documentedCode struct {
	code    string
	status  int
	meaning string
}

// codes returns the Code constants as documented in api/errors.go.
func codes(t *testing.T) []documentedCode {
	t.Helper()
	file, err := goparser.ParseFile(token.NewFileSet(), "../api/errors.go", nil, goparser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	comment := regexp.MustCompile(`^(\d{3}): (.+)`)
	var out []documentedCode
	ast.Inspect(file, func(n ast.Node) bool {
		spec, ok := n.(*ast.ValueSpec)
		if !ok || !strings.HasPrefix(spec.Names[0].Name, "Code") {
			return true
		}
		m := comment.FindStringSubmatch(strings.TrimSpace(spec.Comment.Text()))
		if m == nil {
			t.Fatalf("%s: want a comment such as \"404: the path does not exist\"", spec.Names[0].Name)
		}
		code, err := strconv.Unquote(spec.Values[0].(*ast.BasicLit).Value)
		if err != nil {
			t.Fatal(err)
		}
		status, _ := strconv.Atoi(m[1])
		out = append(out, documentedCode{code, status, m[2]})
		return true
	})
	return out
}

// TestEveryCodeHasItsStatus checks that each error code has the HTTP status in its comment.
func TestEveryCodeHasItsStatus(t *testing.T) {
	all := codes(t)
	if len(all) < 15 {
		t.Fatalf("found only %d codes", len(all))
	}
	for _, c := range all {
		if got := (&api.Error{Code: c.code}).Status(); got != c.status {
			t.Errorf("%s: status %d, documented as %d", c.code, got, c.status)
		}
	}
}
