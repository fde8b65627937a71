package templates

import (
	"bytes"
	"context"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"text/template"
	"text/template/parse"
)

// Limits that hold in any process. A Pool adds hard limits on memory and time.
const (
	MaxOutput = 8 << 20 // bytes

	maxSteps        = 200_000  // iterations of loops and calls of templates
	maxExecuteDepth = 100      // of executeTemplate within itself
	maxDepth        = 1000     // of templates within each other, and of lists and maps
	maxValue        = 32 << 20 // bytes of the result of a function
	elementSize     = 16       // bytes that each element of a value counts

	maxDelimiter = 256         // bytes
	maxBlocks    = 10_000      // if, else, range, with, block and define in one text
	maxLookups   = 100_000_000 // variables times their uses: the parser searches a list for each use
)

// bound is the error of a template that exceeds a limit.
type bound struct{ message string }

func (b bound) Error() string { return b.message }

func boundf(format string, args ...any) error { return bound{fmt.Sprintf(format, args...)} }

// bounded is a buffer that refuses more than MaxOutput.
type bounded struct{ text bytes.Buffer }

func (b *bounded) Write(p []byte) (int, error) {
	if b.text.Len()+len(p) > MaxOutput {
		return 0, boundf("it writes more than %d MiB", MaxOutput>>20)
	}
	return b.text.Write(p)
}

var (
	blockKeyword = regexp.MustCompile(`^-?\s*(if|else|range|with|block|define)\b`)
	assignment   = regexp.MustCompile(`\$[\pL\p{Nd}_]*\s*[:=,]`)
)

// checkSize refuses a text that the parser would need too much stack or time for. It does not tokenize the text, so
// strings and comments can only raise its counts.
func (t Template) checkSize() error {
	left := t.Left
	if left == "" {
		left = "{{"
	}
	if len(left) > maxDelimiter || len(t.Right) > maxDelimiter {
		return boundf("a delimiter has more than %d bytes", maxDelimiter)
	}
	blocks, scanned := 0, 0
	for at := 0; blocks <= maxBlocks; at++ { // delimiters may overlap: {{{if
		i := strings.Index(t.Text[at:], left)
		if i < 0 {
			break
		}
		at += i
		if from := at + len(left); from >= scanned { // a delimiter of spaces must not rescan them
			action := strings.TrimLeft(t.Text[from:], "- \t\r\n")
			scanned = len(t.Text) - len(action)
			if blockKeyword.MatchString(action) {
				blocks++
			}
		}
	}
	if blocks > maxBlocks {
		return boundf("it has more than %d blocks such as if, range and with", maxBlocks)
	}
	uses := strings.Count(t.Text, "$")
	if most := maxLookups / max(1, uses); uses > most && len(assignment.FindAllStringIndex(t.Text, most+1)) > most {
		return boundf("it has too many variables")
	}
	return nil
}

// Functions that instrument adds to a template. They are defined after parsing, so no user can call them.
const (
	stepName  = "_step"
	enterName = "_enter"
	leaveName = "_leave"
)

// instrument makes a template count the iterations of its loops, and the calls of its templates with their depth.
func (r *rendering) instrument(tmpl *template.Template) error {
	counters := template.FuncMap{stepName: r.step, enterName: r.enter, leaveName: r.leave}
	trees, err := parse.Parse("counters", "{{"+stepName+"}}{{"+enterName+"}}{{"+leaveName+"}}", "", "", counters)
	if err != nil {
		return err
	}
	calls := trees["counters"].Root.Nodes
	step := calls[:1]
	enter := calls[1:2]
	leave := calls[2:]
	for _, one := range tmpl.Templates() {
		walk(one.Root, func(n parse.Node) {
			if loop, ok := n.(*parse.RangeNode); ok {
				loop.List.Nodes = slices.Concat(step, loop.List.Nodes)
			}
		})
		one.Root.Nodes = slices.Concat(enter, one.Root.Nodes, leave)
	}
	tmpl.Funcs(counters)
	return nil
}

func (r *rendering) step() (string, error) {
	r.steps++
	if r.steps > maxSteps {
		return "", boundf("its loops take more than %d turns", maxSteps)
	}
	if r.ctx.Err() != nil {
		return "", boundf("rendering it takes too long: %v", context.Cause(r.ctx))
	}
	return "", nil
}

func (r *rendering) enter() (string, error) {
	r.depth++
	if r.depth > maxDepth {
		return "", boundf("it exceeded maximum template depth (%d): a template calls itself without an end", maxDepth)
	}
	return r.step()
}

func (r *rendering) leave() string {
	r.depth--
	return ""
}

// checkValue refuses a value that is too large or too deep to be printed, such as a map that contains itself.
func checkValue(v any) error {
	left := maxValue
	return measure(reflect.ValueOf(v), 0, &left)
}

func measure(v reflect.Value, depth int, left *int) (err error) {
	if v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	*left -= elementSize
	if v.Kind() == reflect.String {
		*left -= v.Len()
	}
	switch {
	case *left < 0:
		return boundf("it makes a value of more than %d MiB", maxValue>>20)
	case depth > maxDepth:
		return boundf("it makes a value that contains itself, or is nested more than %d levels deep", maxDepth)
	case v.Kind() == reflect.Slice:
		for i := 0; i < v.Len() && err == nil; i++ {
			err = measure(v.Index(i), depth+1, left)
		}
	case v.Kind() == reflect.Map:
		for it := v.MapRange(); err == nil && it.Next(); {
			err = measure(it.Value(), depth+1, left)
		}
	}
	return err
}

// measured is a function whose results must pass checkValue.
func measured(f any) any {
	v := reflect.ValueOf(f)
	call := v.Call
	if v.Type().IsVariadic() {
		call = v.CallSlice
	}
	return reflect.MakeFunc(v.Type(), func(args []reflect.Value) []reflect.Value {
		result := call(args)
		if err := checkValue(result[0].Interface()); err != nil {
			panic(err) // text/template returns it as the error of the call
		}
		return result
	}).Interface()
}

// set is sprig_set. It checks only the new value, so that filling a map takes linear time. A new cycle includes it.
func set(m map[string]any, key string, value any) (map[string]any, error) {
	m[key] = value
	if err := checkValue(value); err != nil {
		return nil, err
	}
	return m, nil
}

// builtins replace those functions of text/template that make strings, so that they can be measured.
func builtins() map[string]any {
	return map[string]any{
		"print": fmt.Sprint, "printf": fmt.Sprintf, "println": fmt.Sprintln,
		"html": template.HTMLEscaper, "js": template.JSEscaper, "urlquery": template.URLQueryEscaper,
	}
}
