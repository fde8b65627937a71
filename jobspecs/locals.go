package jobspecs

import (
	"strings"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// evalLocals evaluates the locals in dependency order and adds them to the context.
func (ev *evaluator) evalLocals(attrs []*hclsyntax.Attribute) {
	ev.locals = map[string]cty.Value{}
	ev.declared["local"] = []string{}
	if len(attrs) > MaxNames {
		ev.errorf(attrs[MaxNames].NameRange, "the file has more than %d locals", MaxNames)
		attrs = attrs[:MaxNames]
	}
	byName := map[string]*hclsyntax.Attribute{}
	for _, a := range attrs {
		if first := byName[a.Name]; first != nil {
			ev.errorf(a.NameRange, "local %q is declared twice; the first is on line %d", a.Name,
				first.NameRange.Start.Line)
			continue
		}
		byName[a.Name] = a
		ev.declared["local"] = append(ev.declared["local"], a.Name)
	}
	for _, name := range ev.declared["local"] {
		ev.evalLocal(name, byName, nil)
	}
	ev.base.Variables["local"] = cty.ObjectVal(ev.locals)
}

// evalLocal evaluates one local. path is the chain of locals that refer to it, and is used to detect cycles.
func (ev *evaluator) evalLocal(name string, byName map[string]*hclsyntax.Attribute, path []string) {
	a := byName[name]
	if _, done := ev.locals[name]; done || a == nil {
		return
	}
	for i, p := range path {
		if p == name {
			ev.errorf(a.NameRange, "local %q refers to itself: %s", name, strings.Join(append(path[i:], name), " → "))
			ev.failLocal(name)
			return
		}
	}
	vals := map[string]cty.Value{}
	for _, t := range references(a.Expr) {
		if t.RootName() != "local" {
			continue
		}
		if len(t) < 2 {
			ev.errorf(t.SourceRange(), "write local.NAME")
			ev.failLocal(name)
			return
		}
		other := stepName(t[1])
		ev.evalLocal(other, byName, append(path, name))
		if v, ok := ev.locals[other]; ok {
			vals[other] = v
		}
	}
	if _, done := ev.locals[name]; done { // part of a cycle, which has been reported
		return
	}
	ctx := ev.base.NewChild()
	ctx.Variables = map[string]cty.Value{"local": cty.ObjectVal(vals)}
	v, ok := ev.eval(a.Expr, ctx)
	if !ok {
		ev.failLocal(name)
		return
	}
	ev.locals[name] = v
}

// failLocal marks a local as invalid, which suppresses errors in the expressions that use it.
func (ev *evaluator) failLocal(name string) {
	ev.locals[name] = cty.DynamicVal
	ev.invalid["local."+name] = struct{}{}
}
