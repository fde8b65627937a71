package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"strings"
	"testing"
)

// TestNoFixedLimitsOnRealTime finds the usual form of such a limit, time.Since(start) > 2*time.Second. A limit in
// minutes only detects a hang, and a named one usually refers to a timer of the code under test.
func TestNoFixedLimitsOnRealTime(t *testing.T) {
	fset, all := sources(t)
	packages := map[string][]*ast.File{}
	for _, s := range all {
		if s.test {
			packages[s.dir] = append(packages[s.dir], s.ast)
		}
	}

	for _, files := range packages {
		for _, pos := range fixedLimits(files...) {
			t.Errorf("%s: fixed limit on real time: use internal/testing/speed, or simtime.Test", fset.Position(pos))
		}
	}
}

func TestFixedLimitsAreRecognized(t *testing.T) {
	const limit, bubble = "if time.Since(s) > 2*time.Second {}", "; func run() { simtime.Test() }"
	for text, want := range map[string]int{
		"func TestA() { " + limit + " }" + bubble:        1,
		"func TestA() { run(); " + limit + " }" + bubble: 0,
		"func step() { " + limit + " }":                  1,
		"func step() { " + limit + " }" + bubble:         0,

		"func TestA() { if d := time.Since(s); failed || d >= time.Millisecond {} }": 1,
		"func TestA() { if time.Since(s) < time.Second {} }":                         0,
		"func TestA() { if time.Since(s) > time.Minute {} }":                         0,
		"func TestA() { if time.Since(s) > speed.Scale(time.Second) {} }":            0,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; "+text, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(fixedLimits(file)); got != want {
			t.Errorf("%s: found %d, want %d", text, got, want)
		}
	}
}

// fixedLimits checks the test files of a package. If any test starts a bubble, all helpers are assumed to run in one.
func fixedLimits(files ...*ast.File) (found []token.Pos) {
	var funcs []*ast.FuncDecl
	for _, file := range files {
		for _, d := range file.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok {
				funcs = append(funcs, fn)
			}
		}
	}

	bubbles := bubbleStarters(funcs)
	for _, fn := range funcs {
		name := fn.Name.Name
		isTest := strings.HasPrefix(name, "Test") || strings.HasPrefix(name, "Fuzz")
		testsInRealTime := isTest && !bubbles[name]
		if testsInRealTime || len(bubbles) == 0 {
			found = append(found, fixedLimitsIn(fn)...)
		}
	}
	return found
}

// bubbleStarters returns the names of the functions that start a bubble, directly or through other functions.
func bubbleStarters(funcs []*ast.FuncDecl) map[string]bool {
	callers := map[string][]string{}
	for _, fn := range funcs {
		ast.Inspect(fn, func(n ast.Node) bool {
			if name := callee(n); name != "" {
				callers[name] = append(callers[name], fn.Name.Name)
			}
			return true
		})
	}

	starters := map[string]bool{}
	for queue := []string{"simtime.Test", "rapid.SyncTest"}; len(queue) > 0; queue = queue[1:] {
		for _, name := range callers[queue[0]] {
			if !starters[name] {
				starters[name] = true
				queue = append(queue, name)
			}
		}
	}
	return starters
}

var literalSeconds = regexp.MustCompile(`^([\d_]+ \* )?time\.(Second|Millisecond|Microsecond)$`)

func fixedLimitsIn(fn *ast.FuncDecl) (found []token.Pos) {
	elapsed := map[string]bool{} // variables that hold a result of time.Since
	ast.Inspect(fn, func(n ast.Node) bool {
		switch x := n.(type) {
		case *ast.AssignStmt:
			elapsed[types.ExprString(x.Lhs[0])] = callee(x.Rhs[0]) == "time.Since"
		case *ast.BinaryExpr:
			if x.Op != token.GTR && x.Op != token.GEQ {
				break
			}
			measured := callee(x.X) == "time.Since" || elapsed[types.ExprString(x.X)]
			if measured && literalSeconds.MatchString(types.ExprString(x.Y)) {
				found = append(found, x.Pos())
			}
		}
		return true
	})
	return found
}

// callee returns the function that a node calls, or "" if it is not a call.
func callee(n ast.Node) string {
	if call, ok := n.(*ast.CallExpr); ok {
		return types.ExprString(call.Fun)
	}
	return ""
}
