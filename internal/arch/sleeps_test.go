package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"testing"
)

// realTimeMark starts the comment that says why a test has to sleep in real time.
const realTimeMark = "// real time: "

// TestNoSleepsInRealTime finds time.Sleep and a bare <-time.After in test code that no bubble reaches.
func TestNoSleepsInRealTime(t *testing.T) {
	fset, all := sources(t)
	packages := map[string][]*ast.File{}
	for _, s := range all {
		// The tests of simtime start their bubbles with a plain Test, which bubbleStarters does not know.
		if s.test && s.dir != "internal/testing/simtime" {
			packages[s.dir] = append(packages[s.dir], s.ast)
		}
	}

	for _, files := range packages {
		for _, pos := range realSleeps(fset, files...) {
			t.Errorf("%s: sleep outside a synctest bubble: wait for a condition, or use simtime.Test; if neither can "+
				"work, end the line with %q and the reason", fset.Position(pos), realTimeMark)
		}
	}
}

func TestRealSleepsAreRecognized(t *testing.T) {
	const bubble = "\nfunc TestB() { run(func() { step(fake{}) }) }\nfunc run(f func()) { simtime.Test(t, f) }"
	for text, want := range map[string]int{
		"func TestA() { time.Sleep(d) }":                                      1,
		"func TestA() { <-time.After(d) }":                                    1,
		"func TestA() { _ = <-time.After(d) }":                                1,
		"func TestA() { select { case <-done: case <-time.After(d): } }":      0,
		"func TestA() { select { case <-done: <-time.After(d) } }":            1,
		"func TestA() { select { case <-time.After(d): } }":                   1,
		"func TestA() { time.Sleep(d) // real time: a timer of the kernel\n}": 0,
		"func TestA() { time.Sleep(d) // long enough\n}":                      1,
		"func TestA() { run(func() { time.Sleep(d) }) }":                      0,
		"func TestA() { other() }; func other() { time.Sleep(d) }":            1,
		"func step() { other() }; func other() { time.Sleep(d) }":             0,
		"func (f *fake) Read() { time.Sleep(d) }":                             0,
		"func (r *real) Read() { time.Sleep(d) }":                             1,
	} {
		fset := token.NewFileSet()
		file, err := parser.ParseFile(fset, "", "package p; "+text+bubble, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(realSleeps(fset, file)); got != want {
			t.Errorf("%s: found %d, want %d", text, got, want)
		}
	}
}

// realSleeps checks the test files of a package.
func realSleeps(fset *token.FileSet, files ...*ast.File) (found []token.Pos) {
	virtual := reachedByBubbles(files)
	for _, file := range files {
		for _, decl := range file.Decls {
			if virtual[decl] {
				continue
			}
			unexplained := slices.DeleteFunc(sleepsIn(decl), func(pos token.Pos) bool {
				return hasRealTimeMark(fset, file, pos)
			})
			found = append(found, unexplained...)
		}
	}
	return found
}

// reachedByBubbles returns the functions that start a bubble, and the declarations that those name, directly or not.
// Naming a type reaches its methods, because the code under test may call them.
func reachedByBubbles(files []*ast.File) map[ast.Decl]bool {
	var funcs []*ast.FuncDecl
	byName := map[string][]ast.Decl{}
	for _, file := range files {
		for _, decl := range file.Decls {
			if fn, ok := decl.(*ast.FuncDecl); ok {
				funcs = append(funcs, fn)
			}
			for _, name := range namesOf(decl) {
				byName[name] = append(byName[name], decl)
			}
		}
	}

	reached := map[ast.Decl]bool{}
	var reach func(name string)
	reach = func(name string) {
		decls := byName[name]
		delete(byName, name)
		for _, decl := range decls {
			reached[decl] = true
			for n := range ast.Preorder(decl) {
				if id, ok := n.(*ast.Ident); ok {
					reach(id.Name)
				}
			}
		}
	}
	for name := range bubbleStarters(funcs) {
		reach(name)
	}
	return reached
}

// namesOf returns the names that a declaration defines and, for a method, the name of its type.
func namesOf(decl ast.Decl) (names []string) {
	if fn, ok := decl.(*ast.FuncDecl); ok {
		if fn.Recv != nil {
			names = append(names, strings.TrimPrefix(types.ExprString(fn.Recv.List[0].Type), "*"))
		}
		return append(names, fn.Name.Name)
	}

	for _, spec := range decl.(*ast.GenDecl).Specs {
		switch x := spec.(type) {
		case *ast.TypeSpec:
			names = append(names, x.Name.Name)
		case *ast.ValueSpec:
			for _, id := range x.Names {
				names = append(names, id.Name)
			}
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return name == "_" })
}

// sleepsIn returns the waits for a fixed time. A timer that is one of several cases of a select is a timeout instead.
func sleepsIn(decl ast.Decl) (found []token.Pos) {
	timeouts := map[ast.Node]bool{}
	for n := range ast.Preorder(decl) {
		switch x := n.(type) {
		case *ast.SelectStmt:
			for _, clause := range x.Body.List {
				if wait, ok := clause.(*ast.CommClause).Comm.(*ast.ExprStmt); ok {
					timeouts[wait.X] = len(x.Body.List) > 1
				}
			}
		case *ast.UnaryExpr:
			if x.Op == token.ARROW && callee(x.X) == "time.After" && !timeouts[x] {
				found = append(found, x.Pos())
			}
		case *ast.CallExpr:
			if callee(x) == "time.Sleep" {
				found = append(found, x.Pos())
			}
		}
	}
	return found
}

func hasRealTimeMark(fset *token.FileSet, file *ast.File, pos token.Pos) bool {
	return slices.ContainsFunc(file.Comments, func(group *ast.CommentGroup) bool {
		sameLine := fset.Position(group.Pos()).Line == fset.Position(pos).Line
		return sameLine && strings.HasPrefix(group.List[0].Text, realTimeMark)
	})
}
