package arch

import (
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// TestLimitsPage compares each figure of the form 16 KiB<!--api.MaxHeaderBytes--> with the constant that it names.
func TestLimitsPage(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(root(t), "docs/reference/limits.md"))
	if err != nil {
		t.Fatal(err)
	}
	figures := regexp.MustCompile(`([\d,]+)(?: (.)iB)?<!--([\w/]+)\.(\w+)-->`).FindAllStringSubmatch(string(page), -1)
	if n := strings.Count(string(page), "<!--"); n != len(figures) {
		t.Errorf("%d of %d comments follow a figure", len(figures), n)
	}

	scopes := map[string]*types.Scope{}
	for _, m := range figures {
		dir := m[3]
		if scopes[dir] == nil {
			scopes[dir] = constantsOf(t, filepath.Join(root(t), dir))
		}

		n, _ := strconv.ParseInt(strings.ReplaceAll(m[1], ",", ""), 10, 64)
		want := constant.MakeInt64(n << (10 * strings.Index(" KMGT", m[2])))
		if c, ok := scopes[dir].Lookup(m[4]).(*types.Const); !ok {
			t.Errorf("%s: no such constant", m[0])
		} else if !constant.Compare(c.Val(), token.EQL, want) {
			t.Errorf("%s: the constant is %s", m[0], c.Val())
		}
	}
}

// constantsOf evaluates the constants of a package that do not depend on its imports.
func constantsOf(t *testing.T, dir string) *types.Scope {
	names, _ := filepath.Glob(filepath.Join(dir, "*.go"))
	fset := token.NewFileSet()
	var files []*ast.File
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		f, err := parser.ParseFile(fset, name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, f)
	}

	p, _ := (&types.Config{IgnoreFuncBodies: true, Error: func(error) {}}).Check(dir, fset, files, nil)
	return p.Scope()
}
