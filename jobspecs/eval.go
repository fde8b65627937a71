package jobspecs

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/jobspecs/internal/hclfuncs"
)

// evaluator evaluates the expressions of a job file and its inputs.
type evaluator struct {
	*collector
	meter         *hclfuncs.Meter
	base          *hcl.EvalContext // functions, var and local
	vars          map[string]cty.Value
	locals        map[string]cty.Value
	limitReported bool                // the work limit error has been reported
	warned        map[string]bool     // unknown names that have had a warning
	declared      map[string][]string // declared names under "var" and "local"
	invalid       map[string]struct{} // references such as "var.x" and "local.x" whose value has an error
	varFileFailed bool                // a variable file could not be read
	freeText      bool                // the expression is a value of env or meta, where any text is valid
	current       hcl.Range           // the expression that is being evaluated
}

// runtimeRoots matches the root names whose values only the node knows, including NOMAD_… and DROVER_….
var runtimeRoots = regexp.MustCompile(`^(attr|node|meta|env|device|secret|(NOMAD|DROVER)_[\w-]+)$`)

// shellName matches names that are more likely shell variables than typos.
var shellName = regexp.MustCompile(`^[A-Z_][A-Z0-9_]*$`)

// eval returns the value of expr. If it returns false, the error has already been reported.
func (ev *evaluator) eval(expr hclsyntax.Expression, ctx *hcl.EvalContext) (cty.Value, bool) {
	at := expr.Range()
	traversals := references(expr)
	if !ev.meter.Charge(hclfuncs.BaseCost+at.End.Byte-at.Start.Byte) || ev.meter.Exhausted() {
		return ev.failExhausted(at)
	}
	if !ev.checkNames(traversals) {
		return cty.NilVal, false
	}
	ctx, ok := ev.withRuntime(expr, traversals, ctx)
	if !ok {
		return cty.NilVal, false
	}
	ev.current = at
	v, diags := expr.Value(ctx)
	if ev.meter.Exhausted() || !ev.meter.ChargeValue(v) {
		return ev.failExhausted(at)
	}
	if diags.HasErrors() {
		ev.addHCL(diags, at)
		return cty.NilVal, false
	}
	if v, _ = v.UnmarkDeep(); !v.IsWhollyKnown() {
		if !ev.hasErrors() {
			ev.errorf(at, "this value is not known when the job file is parsed")
		}
		return cty.NilVal, false
	}
	return v, true
}

// failExhausted reports, once, that the work limit was exceeded.
func (ev *evaluator) failExhausted(at hcl.Range) (cty.Value, bool) {
	if !ev.limitReported {
		ev.limitReported = true
		ev.error(at, fmt.Sprintf("A value is limited to %d MiB, and evaluating the whole file may process %d MiB.",
			MaxValue>>20, MaxWork>>20),
			"evaluation limit exceeded; use smaller lists, loops, strings or numbers")
	}
	return cty.NilVal, false
}

// checkNames reports whether all references to var and local are declared and valid.
func (ev *evaluator) checkNames(traversals []hcl.Traversal) bool {
	ok := true
	for _, t := range traversals {
		names, found := ev.declared[t.RootName()]
		if !found {
			continue
		}
		root, at := t.RootName(), t.SourceRange()
		if len(t) < 2 {
			continue
		}
		name := stepName(t[1])
		if _, bad := ev.invalid[root+"."+name]; bad {
			ok = false
		} else if !slices.Contains(names, name) {
			kind := map[string]string{"var": "variable", "local": "local"}[root]
			ev.errorf(at, "undefined %s %q%s", kind, name, didYouMean(name, names))
			ok = false
		}
	}
	return ok
}

// withRuntime returns ctx with a placeholder for every name that only the node knows. A placeholder evaluates to its
// own source text, such as "${attr.cpu.arch}".
func (ev *evaluator) withRuntime(expr hclsyntax.Expression, traversals []hcl.Traversal,
	ctx *hcl.EvalContext) (*hcl.EvalContext, bool) {
	placeholders := map[string]*placeholder{}
	ok := true
	for _, t := range traversals {
		root := t.RootName()
		if hasRoot(ctx, root) {
			continue
		}
		at := t.SourceRange()
		if strings.HasPrefix(root, "${") { // renamed in an earlier evaluation
			placeholders[root] = &placeholder{text: root}
			continue
		}
		if !ev.allowPlaceholder(expr, t, ctx) {
			ok = false
			continue
		}
		if placeholders[root] == nil {
			placeholders[root] = &placeholder{}
		}
		text := "${" + string(ev.files[at.Filename][at.Start.Byte:at.End.Byte]) + "}"
		if !placeholders[root].put(t[1:], text) {
			rename(expr, at, text)
			placeholders[text] = &placeholder{text: text}
		}
	}
	if len(placeholders) == 0 || !ok {
		return ctx, ok
	}
	child := ctx.NewChild()
	child.Variables = make(map[string]cty.Value, len(placeholders))
	for root, s := range placeholders {
		child.Variables[root] = s.value()
	}
	return child, true
}

// rename replaces the reference at a range with a single name. An expression needs this to refer to both a.b and a.b.c,
// because a.b cannot be a string and an object at the same time.
func rename(expr hclsyntax.Expression, at hcl.Range, name string) {
	hclsyntax.VisitAll(expr, func(n hclsyntax.Node) hcl.Diagnostics {
		if e, ok := hclfuncs.Unwrap(n).(*hclsyntax.ScopeTraversalExpr); ok && e.Traversal.SourceRange() == at {
			e.Traversal = hcl.Traversal{hcl.TraverseRoot{Name: name, SrcRange: at}}
		}
		return nil
	})
}

// allowPlaceholder reports whether an unknown name can be left for the node to interpolate. It adds an error if not,
// and a warning if the name looks like a typo.
func (ev *evaluator) allowPlaceholder(expr hclsyntax.Expression, t hcl.Traversal, ctx *hcl.EvalContext) bool {
	root, at := t.RootName(), t.SourceRange()
	use := usageOf(expr, at)
	runtime := runtimeRoots.MatchString(root)
	near := ""
	if !runtime && (len(t) > 1 || use == usedBare) {
		near = wording.Nearest(root, rootNames(ctx))
	}
	asText := use == usedInTemplate || use == usedBare && ev.freeText && (near == "" || len(t) == 1)
	switch {
	case near != "" && (!asText || len(t) > 1 && slices.Contains(ev.declared[near], stepName(t[1]))):
		ev.errorf(at, "unknown name %q; did you mean %q?", root, near)
		return false
	case use == usedInComparison && runtime:
		ev.warnf(at, "%s is known only on the node, so the text \"${%[1]s}\" is compared instead of its value",
			traversalText(t))
	case use == usedAsOperand && runtime:
		ev.errorf(at, "%s is known only on the node; it cannot be evaluated when the job file is parsed",
			traversalText(t))
		return false
	case runtime:
	case !asText:
		ev.errorf(at, "unknown name %q; strings must be quoted", root)
		return false
	default:
		ev.warnLeftAsText(t, use, near)
	}
	return true
}

// warnLeftAsText warns about an unknown name, unless it looks like a shell variable. near is a similar name, or "".
func (ev *evaluator) warnLeftAsText(t hcl.Traversal, use usage, near string) {
	root, at := t.RootName(), t.SourceRange()
	switch {
	case use == usedBare:
		ev.warnf(at, "unknown name %q, so the value is the text \"${%s}\"; strings must be quoted", root,
			traversalText(t))
	case ev.warned[root], len(t) == 1 && shellName.MatchString(root):
	case near != "":
		ev.warned[root] = true
		ev.warnf(at, "unknown name %q is left as text; did you mean %q?", root, near)
	default:
		ev.warned[root] = true
		ev.warnf(at, "unknown name %q; it is left as text", root)
	}
}

// usage is the way in which an expression uses a name.
type usage int

const (
	usedBare         usage = iota // foo = name, [name], f(name)
	usedInTemplate                // "…${name}…"
	usedAsOperand                 // name + 1, name ? a : b, name[x], [for x in name : x]
	usedInComparison              // name == "a"
)

// usageOf returns how expr uses the traversal at the given range.
func usageOf(expr hclsyntax.Expression, at hcl.Range) usage {
	result := usedBare
	raise := func(u usage, es ...hclsyntax.Expression) {
		for _, e := range es {
			if r := e.Range(); u > result && r.Start.Byte <= at.Start.Byte && at.End.Byte <= r.End.Byte {
				result = u
			}
		}
	}
	hclsyntax.VisitAll(expr, func(n hclsyntax.Node) hcl.Diagnostics {
		n = hclfuncs.Unwrap(n)
		switch e := n.(type) {
		case *hclsyntax.TemplateExpr:
			raise(usedInTemplate, e.Parts...)
		case *hclsyntax.TemplateWrapExpr:
			raise(usedInTemplate, e.Wrapped)
		case *hclsyntax.BinaryOpExpr:
			raise(usedAsOperand, e.LHS, e.RHS)
			if e.Op == hclsyntax.OpEqual || e.Op == hclsyntax.OpNotEqual {
				raise(usedInComparison, e.LHS, e.RHS)
			}
		case *hclsyntax.UnaryOpExpr:
			raise(usedAsOperand, e.Val)
		case *hclsyntax.ConditionalExpr:
			raise(usedAsOperand, e.Condition)
		case *hclsyntax.IndexExpr:
			raise(usedAsOperand, e.Collection, e.Key)
		case *hclsyntax.ForExpr:
			raise(usedAsOperand, e.CollExpr)
		case *hclsyntax.SplatExpr:
			raise(usedAsOperand, e.Source)
		}
		return nil
	})
	return result
}

// placeholder represents a name that only the node knows. It is either text or an object of placeholders.
type placeholder struct {
	text     string
	children map[string]*placeholder
}

func (p *placeholder) put(steps hcl.Traversal, text string) bool {
	for _, st := range steps {
		name := stepName(st)
		if p.text != "" || name == "" {
			return false
		}
		if p.children == nil {
			p.children = map[string]*placeholder{}
		}
		if p.children[name] == nil {
			p.children[name] = &placeholder{}
		}
		p = p.children[name]
	}
	if p.children != nil {
		return false
	}
	p.text = text
	return true
}

func (p *placeholder) value() cty.Value {
	if p.children == nil {
		return cty.StringVal(p.text)
	}
	vals := make(map[string]cty.Value, len(p.children))
	for k, child := range p.children {
		vals[k] = child.value()
	}
	return cty.ObjectVal(vals)
}

// stepName returns the name in a traversal step such as .name, ["name"] or [0]. It returns "" for a splat.
func stepName(st hcl.Traverser) string {
	switch st := st.(type) {
	case hcl.TraverseAttr:
		return st.Name
	case hcl.TraverseIndex:
		if st.Key.Type() == cty.String {
			return st.Key.AsString()
		}
		if st.Key.Type() == cty.Number {
			return st.Key.AsBigFloat().Text('g', 10)
		}
	}
	return ""
}

func traversalText(t hcl.Traversal) string {
	s := t.RootName()
	for _, st := range t[1:] {
		s += "." + stepName(st)
	}
	return s
}

func hasRoot(ctx *hcl.EvalContext, root string) bool {
	for ; ctx != nil; ctx = ctx.Parent() {
		if _, ok := ctx.Variables[root]; ok {
			return true
		}
	}
	return false
}

func rootNames(ctx *hcl.EvalContext) []string {
	names := []string{"attr", "node", "meta"}
	for ; ctx != nil; ctx = ctx.Parent() {
		names = slices.AppendSeq(names, maps.Keys(ctx.Variables))
	}
	slices.Sort(names)
	return names
}

// renderTemplate evaluates a template file. Errors include their position, because they are in another file than the
// call.
func (ev *evaluator) renderTemplate(name string, data []byte, ctx *hcl.EvalContext) (cty.Value, error) {
	failed := cty.UnknownVal(cty.String)
	tokens, _ := hclsyntax.LexTemplate(data, name, hcl.InitialPos)
	if at, message := checkHCL(tokens); message != "" {
		return failed, fmt.Errorf("%s: %s", at, message)
	}
	expr, diags := hclsyntax.ParseTemplate(data, name, hcl.InitialPos)
	if diags.HasErrors() {
		return failed, diags
	}
	if ctx.Variables == nil {
		ctx.Variables = map[string]cty.Value{}
	}
	inner := &evaluator{collector: newCollector(), meter: ev.meter, warned: map[string]bool{},
		declared: map[string][]string{}}
	inner.files[name] = data
	inner.meter.Instrument(expr)
	v, ok := inner.eval(expr, ctx)
	if !ok {
		return failed, errors.New(inner.diagnostics().Error())
	}
	p, err := values.FromHCL(v)
	if err != nil {
		return failed, err
	}
	s, err := values.String(p)
	return cty.StringVal(s), err
}
