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
		"end := time.Now().Add(d); row.At = end.Unix()": 1,
		"row.At = s.now().UnixNano()":                   1,
		"row.At = time.Now()":                           1,
		"_ = record{At: time.Now()}":                    1,
		"_ = time.Now().AddDate(0, 0, -90)":             1,
		"_ = time.Since(row.At)":                        1,
		"_ = now.Sub(time.Unix(0, row.At))":             1,
		"_ = row.At.Before(time.Now())":                 1,
		"type record struct{ At *time.Time }":           1,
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
	readsDate    = regexp.MustCompile(`\.(ModTime|Clock|next\.Date)$`)
	toNumber     = regexp.MustCompile(`\.Unix(Nano|Micro|Milli)?$`)
	converts     = regexp.MustCompile(`^(.*)\.(UTC|In|AddDate|Round|Truncate|Format|String|Marshal\w+)$`)
	compares     = regexp.MustCompile(`^(.*)\.(Sub|Before|After|Compare)$`)
	storedDate   = regexp.MustCompile(`^time\.Unix|\.[A-Z]\w*(\.Add\(.*\))?$`)
	acceptedDate = regexp.MustCompile(`\.[dD]ate\(\)`)
	holdsTime    = regexp.MustCompile(`^(\*|\[.*\]|map\[.*\])*time\.Time$`)
)

// wallClockUses counts the places that turn a time into a number, drop the monotonic reading of the current time,
// compare it with a stored date, or can store one.
func wallClockUses(file *ast.File) (count int) {
	current := currentTimes{"time.Now()": true, "now": true}
	assign := func(to, value ast.Expr) {
		if current.has(types.ExprString(value)) {
			name := types.ExprString(to)
			current[name] = true
			if storedDate.MatchString("." + name) {
				count++
			}
		}
	}

	ast.Inspect(file, func(n ast.Node) bool {
		switch x := n.(type) {
		case *ast.AssignStmt:
			for i, value := range x.Rhs {
				if types.ExprString(value) != "now" { // often cluster time
					assign(x.Lhs[i], value)
				}
			}
		case *ast.KeyValueExpr:
			if types.ExprString(x.Value) != "now" {
				assign(x.Key, x.Value)
			}
		case *ast.Field:
			exported := slices.ContainsFunc(x.Names, (*ast.Ident).IsExported)
			if exported && holdsTime.MatchString(types.ExprString(x.Type)) {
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

// currentTimes has the expressions that hold a reading of the clock.
type currentTimes map[string]bool

func (c currentTimes) has(expr string) bool {
	base, _, _ := strings.Cut(expr, ".Add(")
	return c[base]
}

func usesWallClock(call *ast.CallExpr, current currentTimes) bool {
	name := callee(call)
	if name == "time.Since" || name == "time.Until" {
		return storedDate.MatchString(types.ExprString(call.Args[0]))
	}
	if m := compares.FindStringSubmatch(name); m != nil && len(call.Args) == 1 {
		a, b := m[1], types.ExprString(call.Args[0])
		return current.has(a) && storedDate.MatchString(b) || current.has(b) && storedDate.MatchString(a)
	}
	if m := converts.FindStringSubmatch(name); m != nil {
		return current.has(m[1])
	}
	if toNumber.MatchString(name) {
		return len(call.Args) == 0 && !acceptedDate.MatchString(name)
	}
	return readsDate.MatchString(name)
}
