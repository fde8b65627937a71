package server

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
	"github.com/drover-io/drover/api/server/internal/openapi"
)

const routesPage = "../../docs/reference/routes.md"

// TestRoutesPage keeps docs/reference/routes.md what the code says. -rewrite writes it.
func TestRoutesPage(t *testing.T) {
	want := "# Routes and errors of the API\n\nWritten from the code; [the API](../api.md) has the conventions.\n\n" +
		"## Routes\n\nAgents talk to each other below `/v1/node-protocol/`, on the peer port (4647) alone.\n\n" +
		"*Blocking* routes take `?index` and `?wait`, *stale* ones `?stale`, and *lists* `?prefix`, `?filter`,\n" +
		"`?reverse`, `?per_page` and `?next_token`. Do not retry a *once* route.\n\n" +
		"A caller needs the capability in the *cluster*, in the *namespace* that the query names, or in that of the\n" +
		"*object*; *filter* leaves out what is where it is missing. Routes between agents are open to anyone\n" +
		"*invited*, to every *member*, to a member for its own node (*self*), to the *receiver* of a move, or\n" +
		"to a *server*.\n\n" +
		routeTable() +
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
	b.WriteString("| route | | capability | in | answered by | kind |\n|---|---|---|---|---|---|\n")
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

// errorTable is made of the Code constants and their comments.
func errorTable(t *testing.T) string {
	t.Helper()
	var b strings.Builder
	b.WriteString("| code | status | meaning |\n|---|---|---|\n")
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

// codes are the constants whose names begin with Code, as errors.go documents them.
func codes(t *testing.T) []documentedCode {
	t.Helper()
	file, err := goparser.ParseFile(token.NewFileSet(), "../errors.go", nil, goparser.ParseComments)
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
			t.Fatalf("%s: want a comment such as \"404: there is no such path\"", spec.Names[0].Name)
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

// TestEveryCodeHasItsStatus: what the comments say is what goes over the wire.
func TestEveryCodeHasItsStatus(t *testing.T) {
	all := codes(t)
	if len(all) < 15 {
		t.Fatalf("found %d codes only", len(all))
	}
	for _, c := range all {
		if got := (&api.Error{Code: c.code}).Status(); got != c.status {
			t.Errorf("%s: status %d, its comment says %d", c.code, got, c.status)
		}
	}
}
