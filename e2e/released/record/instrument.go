package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// addCaptureHook makes the package state in dir pass each applied command to probe.Capture.
func addCaptureHook(dir string) error {
	const declaration = "func (s *Snapshot) apply("

	store, err := os.ReadFile(filepath.Join(dir, "store.go"))
	if err != nil {
		return err
	}
	if !bytes.Contains(store, []byte(declaration)) {
		return errors.New("state/store.go no longer declares Snapshot.apply; update testdata/capture_hook.go")
	}
	store = bytes.Replace(store, []byte(declaration), []byte("func (s *Snapshot) applyUncaptured("), 1)

	hook, err := os.ReadFile(filepath.Join(recorder, "testdata/capture_hook.go"))
	if err != nil {
		return err
	}
	return errors.Join(os.WriteFile(filepath.Join(dir, "store.go"), store, 0o644),
		os.WriteFile(filepath.Join(dir, "capture_hook.go"), hook, 0o644))
}

// instrumenter numbers the conditions of a package.
type instrumenter struct {
	count       int
	levelChecks map[int]string // the position and text of the conditions that are level checks, by number
}

// instrument passes every condition of the package in dir through probe.Conditions. It lists the level checks in a
// JSON file.
func instrument(dir, listFile string) error {
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		return err
	}

	in := instrumenter{levelChecks: map[int]string{}}
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		if err := in.rewrite(path); err != nil {
			return err
		}
	}

	list, err := json.Marshal(in.levelChecks)
	if err != nil {
		return err
	}
	return os.WriteFile(listFile, list, 0o644)
}

// insertion is text to add to a source file.
type insertion struct {
	at   token.Pos
	text string
}

func (in *instrumenter) rewrite(path string) error {
	source, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, filepath.Base(path), source, parser.SkipObjectResolution)
	if err != nil {
		return err
	}

	var insertions []insertion
	for _, decl := range file.Decls {
		fn, ok := decl.(*ast.FuncDecl)
		if !ok {
			continue
		}
		for _, c := range conditionsOf(fn) {
			in.count++
			if comparesLevel(c) || computesLevel(fn) {
				in.levelChecks[in.count] = fmt.Sprintf("%s: %s", fset.Position(c.Pos()), types.ExprString(c))
			}
			insertions = append(insertions,
				insertion{c.Pos(), fmt.Sprintf("recorderProbe.Conditions.Eval(%d, ", in.count)},
				insertion{c.End(), ")"})
		}
	}
	if len(insertions) == 0 {
		return nil
	}

	// Nothing adds a line, so that positions in a panic are those of the release.
	insertions = append(insertions,
		insertion{file.Name.End(), `; import recorderProbe "github.com/drover-io/drover/` + recorder + `/probe"`})
	slices.SortStableFunc(insertions, func(a, b insertion) int { return cmp.Compare(a.at, b.at) })
	for _, i := range slices.Backward(insertions) {
		source = slices.Insert(source, fset.Position(i.at).Offset, []byte(i.text)...)
	}
	return os.WriteFile(path, source, 0o644)
}

// conditionsOf returns the comparisons of levels, the conditions of branches and the operands of && and ||.
func conditionsOf(fn *ast.FuncDecl) []ast.Expr {
	var conditions []ast.Expr
	add := func(candidates ...ast.Expr) {
		for _, c := range candidates {
			if c = ast.Unparen(c); !isLogical(c) && !slices.Contains(conditions, c) {
				conditions = append(conditions, c)
			}
		}
	}

	ast.Inspect(fn, func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.IfStmt:
			add(n.Cond)
		case *ast.SwitchStmt:
			if n.Tag == nil {
				for _, clause := range n.Body.List {
					add(clause.(*ast.CaseClause).List...)
				}
			}
		case *ast.BinaryExpr:
			if isLogical(n) {
				add(n.X, n.Y)
			} else if comparesLevel(n) {
				add(n)
			}
		}
		return true
	})
	return conditions
}

func isLogical(e ast.Expr) bool {
	binary, ok := e.(*ast.BinaryExpr)
	return ok && (binary.Op == token.LAND || binary.Op == token.LOR)
}

var levelOperand = regexp.MustCompile(`[lL]evel(\(\))?$|^before$`)

// comparesLevel reports whether e has a form such as s.Level() >= 4.
func comparesLevel(e ast.Expr) bool {
	binary, ok := e.(*ast.BinaryExpr)
	if !ok || !slices.Contains([]token.Token{token.LSS, token.LEQ, token.GTR, token.GEQ}, binary.Op) {
		return false
	}
	return levelOperand.MatchString(types.ExprString(binary.X))
}

var levelFunction = regexp.MustCompile(`^info$|^policyLevel$|[nN]eeds?Level`)

// computesLevel reports whether a function is part of finding the level that a command needs.
func computesLevel(fn *ast.FuncDecl) bool { return levelFunction.MatchString(fn.Name.Name) }
