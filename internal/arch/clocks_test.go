package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const wallClockList = "testdata/wall_clock.txt"

// TestWallClockUsesAreListed keeps new code to the rule in docs/operate/clocks.md.
func TestWallClockUsesAreListed(t *testing.T) {
	text, err := os.ReadFile(wallClockList)
	if err != nil {
		t.Fatal(err)
	}
	listed := map[string]int{}
	for line := range strings.Lines(string(text)) {
		if words := strings.Fields(line); len(words) == 2 && words[0] != "#" {
			listed[words[0]], _ = strconv.Atoi(words[1]) // a malformed number allows nothing
		}
	}

	_, all := sources(t)
	for _, s := range all {
		if s.test || isTestHelper(s.dir) || slices.Contains([]string{"cmd", "e2e", "examples"}, topFolder(s.dir)) {
			continue
		}
		if got := wallClockUses(s.ast); got != listed[s.path] {
			t.Errorf("%s has %d uses of the wall clock, want %d: use cluster time, the accepted date or the "+
				"monotonic clock, or update %s", s.path, got, listed[s.path], wallClockList)
		}
		delete(listed, s.path)
	}
	for path := range listed {
		t.Errorf("%s lists %s, which does not exist", wallClockList, path)
	}
}

func TestWallClockUsesAreRecognized(t *testing.T) {
	for body, want := range map[string]int{
		"row.At = time.Now().UnixNano()":                1,
		"now := time.Now(); row.At = now.Add(d).Unix()": 1,
		"_ = func(now time.Time) { now.UnixNano() }":    1,
		"_ = time.Since(time.Unix(0, row.At))":          1,
		"_ = info.ModTime().Before(limit)":              1,
		"_ = s.cfg.Clock()":                             1,
		"row.At = t.next.Date(t.now)":                   1,
		"type record struct{ At, seen time.Time }":      1,
		"start := time.Now(); _ = time.Since(start)":    0,
		"_ = t.date().UnixNano()":                       0,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; func f() { "+body+" }", 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := wallClockUses(file); got != want {
			t.Errorf("%s: found %d, want %d", body, got, want)
		}
	}
}

var (
	readsDate   = regexp.MustCompile(`\.(ModTime|Clock|next\.Date)$`)
	convertsNow = regexp.MustCompile(`^(time\.Now\(\)|\w+)(\.Add\(.*\))?\.(Unix\w*|UTC|Round|Truncate|Format)$`)
)

// wallClockUses counts the places that drop the monotonic reading of the current time, compare it with a stored date,
// or can store one.
func wallClockUses(file *ast.File) (count int) {
	current := map[string]bool{"time.Now()": true, "now": true}
	ast.Inspect(file, func(n ast.Node) bool {
		switch x := n.(type) {
		case *ast.AssignStmt:
			for i, value := range x.Rhs {
				if callee(value) == "time.Now" {
					current[types.ExprString(x.Lhs[i])] = true
				}
			}
		case *ast.Field:
			if types.ExprString(x.Type) == "time.Time" && slices.ContainsFunc(x.Names, (*ast.Ident).IsExported) {
				count++
			}
		case *ast.CallExpr:
			if usesWallClock(x, current) {
				count++
			}
		}
		return true
	})
	return count
}

func usesWallClock(call *ast.CallExpr, current map[string]bool) bool {
	name := callee(call)
	if name == "time.Since" || name == "time.Until" {
		return strings.HasPrefix(callee(call.Args[0]), "time.Unix")
	}
	if m := convertsNow.FindStringSubmatch(name); m != nil {
		return current[m[1]]
	}
	return readsDate.MatchString(name)
}
