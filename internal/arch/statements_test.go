package arch

import (
	"go/ast"
	"go/parser"
	"go/types"
	"testing"
)

const maxAssignedValues = 3

// TestStatementsAreNotCrammed rejects statements that save lines at the cost of readability.
func TestStatementsAreNotCrammed(t *testing.T) {
	fset, all := sources(t)
	for _, s := range all {
		ast.Inspect(s.ast, func(n ast.Node) bool {
			if problem := crammed(n); problem != "" {
				t.Errorf("%s: %s", fset.Position(n.Pos()), problem)
			}
			return true
		})
	}
}

func TestCrammed(t *testing.T) {
	for statement, want := range map[string]bool{
		"a, b, c := 1, 2, 3":                 false,
		"a, b, c, d := f()":                  false,
		"a, b, c, d := 1, 2, 3, 4":           true,
		"if v, err := f(); err != nil {}":    false,
		"if a, b := f(), g(); a != b {}":     false,
		"if a, b := f(), g(); a != 0 {}":     true,
		"if s.done = true; s.err != nil {}":  true,
		"if flush(); len(s.pending) == 0 {}": true,
	} {
		expr, err := parser.ParseExpr("func() {" + statement + "}")
		if err != nil {
			t.Fatal(err)
		}
		if got := crammed(expr.(*ast.FuncLit).Body.List[0]); (got != "") != want {
			t.Errorf("crammed(%s) = %q, want a problem: %v", statement, got, want)
		}
	}
}

// crammed describes what is wrong with a statement, or returns "".
func crammed(n ast.Node) string {
	switch stmt := n.(type) {
	case *ast.AssignStmt:
		if len(stmt.Rhs) > maxAssignedValues {
			return "the assignment has more than three values: split it"
		}
	case *ast.IfStmt:
		if stmt.Init != nil && !conditionReadsInit(stmt) {
			return "the condition does not read what the if statement assigns: move that statement before it"
		}
	}
	return ""
}

// conditionReadsInit reports whether the condition reads every value that the init statement assigns. Of the results of
// a single call, one is enough.
func conditionReadsInit(stmt *ast.IfStmt) bool {
	assign, ok := stmt.Init.(*ast.AssignStmt)
	if !ok {
		return false
	}
	read := map[string]bool{}
	ast.Inspect(stmt.Cond, func(n ast.Node) bool {
		if expr, ok := n.(ast.Expr); ok {
			read[types.ExprString(expr)] = true
		}
		return true
	})
	count := 0
	for _, target := range assign.Lhs {
		if read[types.ExprString(target)] {
			count++
		}
	}
	return count >= len(assign.Rhs)
}
