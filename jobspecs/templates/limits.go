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

// Limits that apply in any process. A Pool adds hard limits on memory and time.
const (
	MaxOutput = 8 << 20 // bytes

	maxSteps        = 200_000  // loop iterations and template calls
	maxExecuteDepth = 100      // nested executeTemplate calls
	maxDepth        = 1000     // nesting of templates, and of lists and maps
	maxValue        = 32 << 20 // bytes in the result of a function
	elementSize     = 16       // bytes charged for each element of a value

	maxDelimiter = 256         // bytes
	maxBlocks    = 10_000      // if, else, range, with, block and define actions in one template
	maxLookups   = 100_000_000 // variables times uses; the parser does a linear search for each use
)

// limitError is returned when a template exceeds a limit.
type limitError struct{ message string }

func (e limitError) Error() string { return e.message }

func limitErrorf(format string, args ...any) error { return limitError{fmt.Sprintf(format, args...)} }

// limitedBuffer is a buffer that rejects writes beyond MaxOutput.
type limitedBuffer struct{ text bytes.Buffer }

func (b *limitedBuffer) Write(p []byte) (int, error) {
	if b.text.Len()+len(p) > MaxOutput {
		return 0, limitErrorf("output is more than %d MiB", MaxOutput>>20)
	}
	return b.text.Write(p)
}

var (
	blockKeyword = regexp.MustCompile(`^-?\s*(if|else|range|with|block|define)\b`)
	assignment   = regexp.MustCompile(`\$[\pL\p{Nd}_]*\s*[:=,]`)
)

// checkSize rejects a template that would take too much stack or time to parse. It does not tokenize the text, so
// strings and comments may cause overcounting, but never undercounting.
func (t Template) checkSize() error {
	left := t.Left
	if left == "" {
		left = "{{"
	}
	if len(left) > maxDelimiter || len(t.Right) > maxDelimiter {
		return limitErrorf("delimiter is longer than %d bytes", maxDelimiter)
	}
	blocks, scanned := 0, 0
	for pos := 0; blocks <= maxBlocks; pos++ { // delimiters may overlap: {{{if
		i := strings.Index(t.Text[pos:], left)
		if i < 0 {
			break
		}
		pos += i
		if from := pos + len(left); from >= scanned { // avoid rescanning whitespace when the delimiter is a space
			action := strings.TrimLeft(t.Text[from:], "- \t\r\n")
			scanned = len(t.Text) - len(action)
			if blockKeyword.MatchString(action) {
				blocks++
			}
		}
	}
	if blocks > maxBlocks {
		return limitErrorf("template has more than %d blocks such as if, range and with", maxBlocks)
	}
	uses := strings.Count(t.Text, "$")
	if limit := maxLookups / max(1, uses); uses > limit && len(assignment.FindAllStringIndex(t.Text, limit+1)) > limit {
		return limitErrorf("template has too many variables")
	}
	return nil
}

// Names of the functions that instrument inserts into a template. They are defined after parsing, so users cannot call
// them.
const (
	stepName  = "_step"
	enterName = "_enter"
	leaveName = "_leave"
	rangeName = "_range"
)

// instrument modifies a template to count loop iterations, template calls and call depth, and to range over
// the visible data of a secret.
func (r *rendering) instrument(tmpl *template.Template) error {
	counters := template.FuncMap{stepName: r.step, enterName: r.enter, leaveName: r.leave, rangeName: visible}
	text := "{{" + strings.Join([]string{stepName, enterName, leaveName, rangeName}, "}}{{") + "}}"
	trees, err := parse.Parse("counters", text, "", "", counters)
	if err != nil {
		return err
	}
	calls := trees["counters"].Root.Nodes
	step := calls[:1]
	enter := calls[1:2]
	leave := calls[2:3]
	var filter []*parse.CommandNode
	if action, ok := calls[3].(*parse.ActionNode); ok && r.funcs["secret"] != nil {
		filter = action.Pipe.Cmds
	}
	for _, t := range tmpl.Templates() {
		walk(t.Root, func(n parse.Node) {
			if loop, ok := n.(*parse.RangeNode); ok {
				loop.List.Nodes = slices.Concat(step, loop.List.Nodes)
				loop.Pipe.Cmds = slices.Concat(loop.Pipe.Cmds, filter)
			}
		})
		t.Root.Nodes = slices.Concat(enter, t.Root.Nodes, leave)
	}
	tmpl.Funcs(counters)
	return nil
}

func (r *rendering) step() (string, error) {
	r.steps++
	if r.steps > maxSteps {
		return "", limitErrorf("loops run for more than %d iterations", maxSteps)
	}
	if r.ctx.Err() != nil {
		return "", limitErrorf("rendering took too long: %v", context.Cause(r.ctx))
	}
	return "", nil
}

func (r *rendering) enter() (string, error) {
	r.depth++
	if r.depth > maxDepth {
		return "", limitErrorf("exceeded maximum template depth (%d); check for infinite recursion", maxDepth)
	}
	return r.step()
}

func (r *rendering) leave() string {
	r.depth--
	return ""
}

// checkValue rejects a value that is too large or too deeply nested to print, such as a map that contains itself.
func checkValue(v any) error {
	remaining := maxValue
	return measure(reflect.ValueOf(v), 0, &remaining)
}

func measure(v reflect.Value, depth int, remaining *int) (err error) {
	if v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	*remaining -= elementSize
	if v.Kind() == reflect.String {
		*remaining -= v.Len()
	}
	switch {
	case *remaining < 0:
		return limitErrorf("template creates a value of more than %d MiB", maxValue>>20)
	case depth > maxDepth:
		return limitErrorf("template creates a value that contains itself or is nested more than %d levels deep",
			maxDepth)
	case v.Kind() == reflect.Slice:
		for i := 0; i < v.Len() && err == nil; i++ {
			err = measure(v.Index(i), depth+1, remaining)
		}
	case v.Kind() == reflect.Map:
		for it := v.MapRange(); err == nil && it.Next(); {
			err = measure(it.Value(), depth+1, remaining)
		}
	}
	return err
}

// withValueLimit wraps f so that its result must pass checkValue.
func withValueLimit(f any) any {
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

// set implements sprig_set. It checks only the new value, so that filling a map takes linear time. This is sufficient,
// because any new cycle passes through the new value.
func set(m map[string]any, key string, value any) (map[string]any, error) {
	m[key] = value
	if err := checkValue(value); err != nil {
		return nil, err
	}
	return m, nil
}

// builtinFuncs returns replacements for the text/template builtins that produce strings, so that their results can be
// limited, and for len.
func builtinFuncs() map[string]any {
	return map[string]any{
		"print": fmt.Sprint, "printf": fmt.Sprintf, "println": fmt.Sprintln, "len": length,
		"html": template.HTMLEscaper, "js": template.JSEscaper, "urlquery": template.URLQueryEscaper,
	}
}
