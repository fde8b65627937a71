package templates

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"text/template"
	"text/template/parse"

	"github.com/drover-io/drover/internal/wording"
)

// maxProblems is the maximum number of errors, and of warnings, that Check returns.
const maxProblems = 100

// Template is the text of a template and its parsing options.
type Template struct {
	Text        string
	Left, Right string // delimiters; "" means {{ and }}
	Strict      bool   // whether a missing map key is an error
}

// Problem is an error found in a template.
type Problem struct {
	Line    int    // 1-based
	Name    string // the offending identifier, if any
	Message string
	Warning bool // the template parses, so a job that contains it is accepted
}

// Check returns the problems that can be found in a template without rendering it.
func Check(t Template) []Problem {
	r := &rendering{available: uncalledFunctions()}
	tmpl, err := r.parse(t)
	if err != nil {
		return []Problem{toProblem(err, r.available)}
	}
	findings := analyze(tmpl, r.funcs, nil).findings
	slices.SortStableFunc(findings, func(a, b finding) int { return cmp.Compare(a.pos, b.pos) })
	var found []Problem
	count := map[bool]int{} // warnings must not displace errors
	for _, f := range findings {
		count[f.Warning]++
		if count[f.Warning] <= maxProblems {
			f.Line = 1 + strings.Count(t.Text[:int(f.pos)], "\n")
			found = append(found, f.Problem)
		}
	}
	slices.SortStableFunc(found, func(a, b Problem) int {
		return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Name, b.Name))
	})
	return slices.Compact(found)
}

var (
	linePrefix    = regexp.MustCompile(`^template: template:(\d+)(?::\d+)?: (?:executing "[^"]*" at )?`)
	undefinedFunc = regexp.MustCompile(`^function "([^"]*)" not defined$`)
	callPrefix    = regexp.MustCompile(`^<.*?>: error calling \w+: `)
	stripPrefix   = strings.NewReplacer(`template: `, ``)
)

// toProblem converts a text/template error to a Problem.
func toProblem(err error, known template.FuncMap) Problem {
	text := err.Error()
	p := Problem{Line: 1, Message: stripPrefix.Replace(text)}
	if m := linePrefix.FindStringSubmatch(text); m != nil {
		p.Line, _ = strconv.Atoi(m[1])
		p.Message = text[len(m[0]):]
	}
	if m := undefinedFunc.FindStringSubmatch(p.Message); m != nil {
		p.Name = m[1]
		p.Message = fmt.Sprintf("unknown function %s", m[1])
		if suggestion := wording.Nearest(m[1], slices.Sorted(maps.Keys(known))); suggestion != "" {
			p.Message += ", did you mean " + suggestion + "?"
		}
	}
	return p
}

// Rendered is the result of a rendering.
type Rendered struct {
	Text []byte
	// Digest is a hash of the template and all data that it read. An unchanged digest means that the inputs are
	// unchanged, even if Text differs, as it does for a template that prints the time.
	Digest string
}

// rendering is one execution of a template.
type rendering struct {
	ctx     context.Context // template functions take no context
	read    Read
	sum     hash.Hash
	tmpl    *template.Template
	steps   int
	depth   int // depth of template calls
	scratch scratch

	funcs    template.FuncMap // the functions whose names occur in the text
	analysis *analysis

	executing int // depth of executeTemplate

	available template.FuncMap // nil means functions()
}

// Render executes the template in this process. Its loops stop when ctx is done.
func (t Template) Render(ctx context.Context, read Read) (Rendered, error) {
	r := &rendering{ctx: ctx, read: read, sum: sha256.New(), scratch: scratch{}}
	tmpl, err := r.parse(t)
	if err != nil {
		p := toProblem(err, r.functions())
		return Rendered{}, fmt.Errorf("line %d: %s", p.Line, p.Message)
	}
	r.analysis = analyze(tmpl, r.funcs, nil)
	if err := r.instrument(tmpl); err != nil {
		return Rendered{}, err
	}
	if err := addToDigest(r.sum, t); err != nil {
		return Rendered{}, err
	}
	r.tmpl = tmpl
	var out limitedBuffer
	if err := tmpl.Execute(&out, nil); err != nil {
		if limitErr := (limitError{}); errors.As(err, &limitErr) {
			return Rendered{}, limitErr
		}
		p := toProblem(err, nil)
		if errors.Is(err, ErrMissing) {
			p.Message = callPrefix.ReplaceAllString(p.Message, "")
		}
		return Rendered{}, &renderError{fmt.Sprintf("line %d: %s", p.Line, p.Message), err}
	}
	return Rendered{Text: out.text.Bytes(), Digest: hex.EncodeToString(r.sum.Sum(nil)[:16])}, nil
}

// renderError wraps an error with a shorter message.
type renderError struct {
	message string
	cause   error
}

func (e *renderError) Error() string { return e.message }
func (e *renderError) Unwrap() error { return e.cause }

func (r *rendering) parse(t Template) (*template.Template, error) {
	if err := t.checkSize(); err != nil {
		return nil, err
	}
	missing := "missingkey=zero"
	if t.Strict {
		missing = "missingkey=error"
	}
	r.funcs = r.functionsOf(t)
	return template.New("template").Delims(t.Left, t.Right).Option(missing).Funcs(r.funcs).Parse(t.Text)
}

// execute implements executeTemplate, which returns the output of a named template.
func (r *rendering) execute(name string, data ...any) (string, error) {
	r.executing++
	if r.executing > maxExecuteDepth {
		return "", limitError{"executeTemplate is nested too deeply; check for infinite recursion"}
	}
	defer func() { r.executing-- }()
	var dot any
	if len(data) > 0 {
		dot = data[0]
	}
	var out limitedBuffer
	err := r.tmpl.ExecuteTemplate(&out, name, dot)
	return out.text.String(), err
}

// walk calls visit for n and all its descendants.
func walk(n parse.Node, visit func(parse.Node)) {
	visit(n)
	branch := func(b *parse.BranchNode) {
		walk(b.Pipe, visit)
		walk(b.List, visit)
		if b.ElseList != nil {
			walk(b.ElseList, visit)
		}
	}
	switch n := n.(type) {
	case *parse.ListNode:
		for _, child := range n.Nodes {
			walk(child, visit)
		}
	case *parse.ActionNode:
		walk(n.Pipe, visit)
	case *parse.TemplateNode:
		if n.Pipe != nil {
			walk(n.Pipe, visit)
		}
	case *parse.PipeNode:
		for _, cmd := range n.Cmds {
			walk(cmd, visit)
		}
	case *parse.CommandNode:
		for _, arg := range n.Args {
			walk(arg, visit)
		}
	case *parse.ChainNode:
		walk(n.Node, visit)
	case *parse.IfNode:
		branch(&n.BranchNode)
	case *parse.WithNode:
		branch(&n.BranchNode)
	case *parse.RangeNode:
		branch(&n.BranchNode)
	}
}
