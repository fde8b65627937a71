package arch

import (
	"go/ast"
	"go/token"
	"strings"
	"testing"
	"unicode/utf8"
)

// maxWidth is the maximum number of columns in a line of Go. A tab counts as four.
const maxWidth = 120

// TestLinesFit checks the line width. Raw strings are exempt, because they cannot be wrapped.
func TestLinesFit(t *testing.T) {
	fset, all := sources(t)
	for _, s := range all {
		raw := rawLines(fset, s.ast)
		for i, line := range strings.Split(s.text, "\n") {
			width := utf8.RuneCountInString(line) + 3*strings.Count(line, "\t")
			if width > maxWidth && !raw[i+1] {
				t.Errorf("%s:%d: %d columns, limit %d", s.path, i+1, width, maxWidth)
			}
		}
	}
}

// rawLines returns the numbers of the lines that contain part of a raw string.
func rawLines(fset *token.FileSet, file *ast.File) map[int]bool {
	lines := map[int]bool{}
	ast.Inspect(file, func(n ast.Node) bool {
		if lit, ok := n.(*ast.BasicLit); ok && strings.HasPrefix(lit.Value, "`") {
			for at := fset.Position(lit.Pos()).Line; at <= fset.Position(lit.End()).Line; at++ {
				lines[at] = true
			}
		}
		return true
	})
	return lines
}
