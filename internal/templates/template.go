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

	"github.com/drover-io/drover/internal/nearest"
)

// maxProblems bounds what Check reports.
const maxProblems = 100

// Template is the text of a template and how it is to be read.
type Template struct {
	Text        string
	Left, Right string // delimiters; "" means {{ and }}
	Strict      bool   // a key that is missing in a map is an error
}

// Problem is something that is wrong with a template.
type Problem struct {
	Line    int    // from 1
	Word    string // what is meant, "" when it is not one word
	Message string
}

// Check says what is wrong with a template, as far as that can be said without rendering it.
func Check(t Template) []Problem {
	r := &rendering{}
	tmpl, err := r.parse(t)
	if err != nil {
		return []Problem{explain(err, r.functions())}
	}
	var calls []*parse.IdentifierNode
	not := absent()
	for _, one := range tmpl.Templates() {
		walk(one.Root, func(n parse.Node) {
			if id, ok := n.(*parse.IdentifierNode); ok && not[id.Ident] != "" {
				calls = append(calls, id)
			}
		})
	}
	slices.SortFunc(calls, func(a, b *parse.IdentifierNode) int { return cmp.Compare(a.Pos, b.Pos) })
	var found []Problem
	for _, id := range calls[:min(len(calls), maxProblems)] {
		found = append(found, Problem{
			Line: 1 + strings.Count(t.Text[:int(id.Pos)], "\n"), Word: id.Ident,
			Message: id.Ident + " " + not[id.Ident],
		})
	}
	slices.SortFunc(found, func(a, b Problem) int {
		return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Word, b.Word))
	})
	return slices.Compact(found)
}

var (
	atLine   = regexp.MustCompile(`^template: template:(\d+)(?::\d+)?: (?:executing "[^"]*" at )?`)
	noSuch   = regexp.MustCompile(`^function "([^"]*)" not defined$`)
	ownNames = strings.NewReplacer(`template: `, ``)
)

// explain turns an error of text/template into a problem.
func explain(err error, known template.FuncMap) Problem {
	text := err.Error()
	p := Problem{Line: 1, Message: ownNames.Replace(text)}
	if m := atLine.FindStringSubmatch(text); m != nil {
		p.Line, _ = strconv.Atoi(m[1])
		p.Message = text[len(m[0]):]
	}
	if m := noSuch.FindStringSubmatch(p.Message); m != nil {
		p.Word = m[1]
		p.Message = fmt.Sprintf("there is no function %s", m[1])
		if near := nearest.Name(m[1], slices.Sorted(maps.Keys(known))); near != "" {
			p.Message += ", did you mean " + near + "?"
		}
	}
	return p
}

// Rendered is the result of a rendering.
type Rendered struct {
	Text []byte
	// Digest is of the template and of everything that it read. While it stays the same nothing has changed, though a
	// template that writes the time would give another text.
	Digest string
}

// rendering is one execution of a template.
type rendering struct {
	ctx   context.Context //nolint:containedctx // functions of templates get none
	read  Read
	sum   hash.Hash
	tmpl  *template.Template
	steps int
	depth int // of templates
	notes scratch

	executing int // depth of executeTemplate
}

// Render executes a template in this process. ctx bounds the time of its loops.
func (t Template) Render(ctx context.Context, read Read) (Rendered, error) {
	r := &rendering{ctx: ctx, read: read, sum: sha256.New(), notes: scratch{}}
	tmpl, err := r.parse(t)
	if err != nil {
		p := explain(err, r.functions())
		return Rendered{}, fmt.Errorf("line %d: %s", p.Line, p.Message)
	}
	if err := r.instrument(tmpl); err != nil {
		return Rendered{}, err
	}
	if err := note(r.sum, t); err != nil {
		return Rendered{}, err
	}
	r.tmpl = tmpl
	var out bounded
	if err := tmpl.Execute(&out, nil); err != nil {
		if own := (bound{}); errors.As(err, &own) {
			return Rendered{}, own
		}
		p := explain(err, nil)
		return Rendered{}, &failure{fmt.Sprintf("line %d: %s", p.Line, p.Message), err}
	}
	return Rendered{Text: out.text.Bytes(), Digest: hex.EncodeToString(r.sum.Sum(nil)[:16])}, nil
}

// failure says in short what its cause says at length.
type failure struct {
	message string
	cause   error
}

func (f *failure) Error() string { return f.message }
func (f *failure) Unwrap() error { return f.cause }

func (r *rendering) parse(t Template) (*template.Template, error) {
	if err := t.checkSize(); err != nil {
		return nil, err
	}
	missing := "missingkey=zero"
	if t.Strict {
		missing = "missingkey=error"
	}
	return template.New("template").Delims(t.Left, t.Right).Option(missing).Funcs(r.functionsOf(t.Text)).Parse(t.Text)
}

// execute is the function executeTemplate: a template that was defined, as text.
func (r *rendering) execute(name string, data ...any) (string, error) {
	r.executing++
	if r.executing > maxExecuteDepth {
		return "", bound{"executeTemplate calls itself without an end"}
	}
	defer func() { r.executing-- }()
	var with any
	if len(data) > 0 {
		with = data[0]
	}
	var out bounded
	err := r.tmpl.ExecuteTemplate(&out, name, with)
	return out.text.String(), err
}

// walk visits a node and everything below it.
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
		for _, kid := range n.Nodes {
			walk(kid, visit)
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
