package arch

import (
	"flag"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"slices"
	"strings"
	"testing"
)

// unbracketedList names the files that had unbracketed mixes before they were refused. It may only shrink.
const unbracketedList = "testdata/unbracketed.txt"

var rewrite = flag.Bool("rewrite", false, "remove the files that need no exemption from "+unbracketedList)

// TestMixedConditionsAreBracketed refuses a && b || c in all files but the listed ones.
func TestMixedConditionsAreBracketed(t *testing.T) {
	list, err := os.ReadFile(unbracketedList)
	if err != nil {
		t.Fatal(err)
	}

	fset, all := sources(t)
	review := reviewMixes(all, string(list))
	for _, pos := range review.refused {
		t.Errorf("%s: && and || are mixed: add parentheses, or name the parts of the condition", fset.Position(pos))
	}

	if *rewrite {
		if err := os.WriteFile(unbracketedList, []byte(review.trimmed), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	for _, path := range review.stale {
		t.Errorf("%s lists %s, which is gone or has no unbracketed mix: run go test ./internal/arch -run Bracketed "+
			"-rewrite", unbracketedList, path)
	}
}

func TestUnbracketedMixesAreRecognized(t *testing.T) {
	for condition, want := range map[string]int{
		"a && b && c":        0,
		"a || b || c":        0,
		"(a && b) || c":      0,
		"a && (b || c)":      0,
		"a || !(b && c)":     0,
		"a || f(b && c)":     0,
		"a && b || c":        1,
		"a || b && c":        1,
		"a && b || c && d":   1,
		"a || b && c || d":   1,
		"f(a && (b || c))":   0,
		"f((a || b && c))":   1,
		"(a && b) || c && d": 1,
	} {
		if got := len(unbracketedMixes(fileWithCondition(t, "a.go", condition).ast)); got != want {
			t.Errorf("%s: found %d, want %d", condition, got, want)
		}
	}
}

func TestOnlyListedFilesMayMix(t *testing.T) {
	review := reviewMixes([]source{
		fileWithCondition(t, "old.go", "a && b || c"),
		fileWithCondition(t, "corrected.go", "(a && b) || c"),
		fileWithCondition(t, "new.go", "a && b || c"),
		fileWithCondition(t, "plain.go", "a || b"),
	}, "# A comment.\n\ncorrected.go\ngone.go\nold.go\n")

	if len(review.refused) != 1 {
		t.Errorf("refused %d conditions, want the one in new.go", len(review.refused))
	}
	if want := []string{"corrected.go", "gone.go"}; !slices.Equal(review.stale, want) {
		t.Errorf("the stale entries are %q, want %q", review.stale, want)
	}
	if want := "# A comment.\n\nold.go\n"; review.trimmed != want {
		t.Errorf("the trimmed list is %q, want %q", review.trimmed, want)
	}
}

func fileWithCondition(t *testing.T, path, condition string) source {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), path, "package p; var _ = "+condition, 0)
	if err != nil {
		t.Fatal(err)
	}
	return source{path: path, ast: file}
}

// mixReview is the result of comparing the source files with the list of exempt files.
type mixReview struct {
	refused []token.Pos // mixes in files that are not listed
	stale   []string    // listed files that need no exemption
	trimmed string      // the list without them
}

func reviewMixes(all []source, list string) (review mixReview) {
	listed := strings.Split(list, "\n")
	hasMix := map[string]bool{}
	for _, s := range all {
		mixes := unbracketedMixes(s.ast)
		hasMix[s.path] = len(mixes) > 0
		if !slices.Contains(listed, s.path) {
			review.refused = append(review.refused, mixes...)
		}
	}

	for line := range strings.Lines(list) {
		path := strings.TrimSpace(line)
		isEntry := path != "" && !strings.HasPrefix(path, "#")
		if isEntry && !hasMix[path] {
			review.stale = append(review.stale, path)
		} else {
			review.trimmed += line
		}
	}
	return review
}

// unbracketedMixes returns the position of each || that has an && without parentheses as an operand.
func unbracketedMixes(file *ast.File) (found []token.Pos) {
	isAnd := func(operand ast.Expr) bool {
		binary, ok := operand.(*ast.BinaryExpr)
		return ok && binary.Op == token.LAND
	}

	ast.Inspect(file, func(n ast.Node) bool {
		if or, ok := n.(*ast.BinaryExpr); ok && or.Op == token.LOR && (isAnd(or.X) || isAnd(or.Y)) {
			found = append(found, or.OpPos)
		}
		return true
	})
	return found
}
