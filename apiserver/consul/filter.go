package consul

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/hashicorp/go-bexpr"
	"github.com/hashicorp/go-bexpr/grammar"
)

// Limits for filter expressions.
const (
	maxFilterLength = 4096
	maxFilterSteps  = 500_000 // of the parser, which backtracks at nested parentheses
	maxFilterLoops  = 2       // nesting of "any" and "all"
	maxFilterTime   = 5 * time.Second
)

// filter is the filter expression of one request.
type filter struct {
	eval  *bexpr.Evaluator
	spent time.Duration
	err   error // the first failure; nothing matches after it
}

// newFilter parses an expression, and tries it on the zero value of the rows so that a misspelled field is an error
// even if there are no rows.
func newFilter(text string, zero any) (f *filter, err error) {
	if len(text) > maxFilterLength {
		return nil, fmt.Errorf("it has %d bytes, the limit is %d", len(text), maxFilterLength)
	}
	if _, hasChecks := zero.(serviceEntry); hasChecks {
		text, zero = selectThroughChecks(text), serviceEntry{Checks: make([]check, 1)}
	}

	defer recoverInto(&err)
	ast, err := grammar.Parse("", []byte(text), grammar.MaxExpressions(maxFilterSteps))
	if err != nil {
		return nil, err
	}
	if loopDepth(ast) > maxFilterLoops {
		return nil, fmt.Errorf("it nests any and all more than %d levels deep", maxFilterLoops)
	}
	f = &filter{}
	if f.eval, err = bexpr.CreateEvaluator(text, bexpr.WithMaxExpressions(maxFilterSteps)); err != nil {
		return nil, err
	}
	f.matches(zero)
	return f, f.err
}

var (
	// stringOrSelector matches a string literal, or a selector with its subscripts.
	stringOrSelector = regexp.MustCompile("`[^`]*`" + `|"[^"]*"|[\w./]+(\[\s*"[^"]*"\s*])?`)
	fieldOfChecks    = regexp.MustCompile(`^Checks(\.|\[\s*")[A-Za-z]`)
)

// selectThroughChecks rewrites selectors such as Checks.Status, which in Consul match if any check does. The library
// needs an index, and every instance has exactly one check.
func selectThroughChecks(text string) string {
	return stringOrSelector.ReplaceAllStringFunc(text, func(word string) string {
		if fieldOfChecks.MatchString(word) {
			return strings.Replace(word, "Checks", "Checks.0", 1)
		}
		return word
	})
}

// recoverInto turns a panic into an error, because the library panics for some expressions. It must be deferred.
func recoverInto(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("%v", p)
	}
}

func loopDepth(e any) int {
	switch e := e.(type) {
	case *grammar.UnaryExpression:
		return loopDepth(e.Operand)
	case *grammar.BinaryExpression:
		return max(loopDepth(e.Left), loopDepth(e.Right))
	case *grammar.CollectionExpression:
		return 1 + loopDepth(e.Inner)
	}
	return 0
}

// matches reports whether a row matches. Every row matches a nil filter.
func (f *filter) matches(row any) (match bool) {
	if f == nil || f.err != nil {
		return f == nil
	}
	defer recoverInto(&f.err)
	start := time.Now()
	match, f.err = f.eval.Evaluate(row)
	if f.spent += time.Since(start); f.spent > maxFilterTime {
		f.err = errors.New("it takes too long; simplify it")
	}
	return match
}

// keep returns the rows that match f. The result is not nil.
func keep[T any](f *filter, rows []T) []T {
	out := []T{}
	for _, row := range rows {
		if f.matches(row) {
			out = append(out, row)
		}
	}
	return out
}
