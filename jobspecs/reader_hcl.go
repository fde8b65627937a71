package jobspecs

import (
	"cmp"
	"fmt"
	"math/big"
	"slices"

	"github.com/drover-io/drover/internal/values"
	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// hclReader reads the job block of a file into a tree of nodes.
type hclReader struct {
	*evaluator
	blocks int // number of blocks read so far
}

// block reads one block.
func (r *hclReader) block(s *schema, label string, at hcl.Range, body *hclsyntax.Body, ctx *hcl.EvalContext) *node {
	n := newNode(s, label, at)
	attrs := sortedAttributes(body)
	if i := slices.Index(attrs, body.Attributes["cores"]); i > 0 { // the meaning of cpu = 0 depends on it
		attrs[0], attrs[i] = attrs[i], attrs[0]
	}
	for _, a := range attrs {
		r.attribute(n, a, ctx)
	}
	for _, b := range body.Blocks {
		r.expand(b, ctx, func(b *hclsyntax.Block, ctx *hcl.EvalContext) { r.child(n, b, ctx) })
	}
	return n
}

func sortedAttributes(body *hclsyntax.Body) []*hclsyntax.Attribute {
	attrs := make([]*hclsyntax.Attribute, 0, len(body.Attributes))
	for _, a := range body.Attributes {
		attrs = append(attrs, a)
	}
	slices.SortFunc(attrs, func(a, b *hclsyntax.Attribute) int {
		return cmp.Compare(a.SrcRange.Start.Byte,
			b.SrcRange.Start.Byte)
	})
	return attrs
}

func (r *hclReader) attribute(n *node, a *hclsyntax.Attribute, ctx *hcl.EvalContext) {
	f := n.schema.attrs[a.Name]
	switch {
	case f == nil && n.blocks[a.Name] != nil:
		n.incomplete = true
		r.errorf(a.NameRange, "%s is a block; write %s { … } without an equals sign", a.Name, a.Name)
	case f == nil || f.JSONOnly():
		r.errorf(a.NameRange, "unknown name %q in %s%s", a.Name, n.title(), n.hint(a.Name))
	case f.Status != Works && f.isNoOpExpr(a.Expr):
	case r.unsupported(f, a.NameRange):
	default:
		r.set(n, f, a.Expr, ctx)
	}
}

// isNoOpExpr reports whether expr is a constant that equals the field's zero or default value, as in canary = 0.
func (f *Field) isNoOpExpr(expr hclsyntax.Expression) bool {
	v, diags := expr.Value(nil)
	if diags.HasErrors() {
		return false
	}
	p, err := values.FromHCL(v)
	return err == nil && f.isZeroOrDefault(p)
}

// set evaluates an attribute. A null value is treated as unset.
func (r *hclReader) set(n *node, f *Field, expr hclsyntax.Expression, ctx *hcl.EvalContext) {
	at := expr.Range()
	n.attrs[f.Name()] = attr{at: at, invalid: true}
	v, ok := r.eval(expr, ctx)
	if !ok {
		return
	}
	p, err := values.FromHCL(v)
	if err == nil && (p == nil || f.meansUnset(p) || replacedByCores(n, f, p)) {
		delete(n.attrs, f.Name())
		return
	}
	if err == nil {
		p, err = f.convert(r.adjust(f, p, at))
	}
	if err != nil {
		r.errorf(at, "%s %v", f.Name(), err)
		return
	}
	n.attrs[f.Name()] = attr{value: p, at: at}
}

// replacedByCores reports whether v is cpu = 0 in a block that sets cores.
func replacedByCores(n *node, f *Field, v any) bool {
	if f.Path != "resources.cpu" || !n.has("cores") {
		return false
	}
	amount, err := values.Int(v)
	return err == nil && amount == 0
}

// adjust replaces a value that Nomad accepts but the field does not with its equivalent, and warns about it.
func (r *hclReader) adjust(f *Field, v any, at hcl.Range) any {
	if n, ok := v.(*big.Float); ok && f.Type == TypeDuration {
		return r.nanoseconds(n, at, f.Name())
	}
	return r.clamped(f, v, at)
}

// clamped returns v, or with a warning the nearest valid value if the field is clamped to its range.
func (c *collector) clamped(f *Field, v any, at hcl.Range) any {
	n, clamped := f.clamp(v)
	if !clamped {
		return v
	}
	c.warnf(at, "%s is out of range; %d is used instead", f.Path, n)
	return n
}

// child reads one block within n.
func (r *hclReader) child(n *node, b *hclsyntax.Block, ctx *hcl.EvalContext) {
	r.blocks++
	if r.blocks > MaxBlocks {
		if r.blocks == MaxBlocks+1 {
			r.errorf(b.TypeRange, "the job has more than %d blocks", MaxBlocks)
		}
		return
	}
	at := b.DefRange()
	s, f := n.blocks[b.Type], n.schema.attrs[b.Type]
	if b.Type == "reserved_ports" && n.Path == "network" { // Nomad's name for a static port
		s = n.blocks["port"]
	}
	switch {
	case s != nil:
		if r.unsupported(&s.Field, at) {
			return
		}
		if s.Path == "identity" {
			r.identity(n, s, b, ctx)
		} else if label, ok := r.label(s, b); ok {
			r.adopt(n, r.block(s, label, at, b.Body, ctx))
		} else {
			n.incomplete = true
		}
	case f == nil || f.JSONOnly():
		n.incomplete = true
		r.errorf(b.TypeRange, "unknown block %q in %s%s", b.Type, n.title(), n.hint(b.Type))
	case r.unsupported(f, at):
	case f.Type != TypeMap && f.Type != TypeObject:
		r.errorf(b.TypeRange, "%s is an attribute; write %s = …", b.Type, b.Type)
	case len(b.Labels) > 0:
		r.errorf(b.LabelRanges[0], "%s takes no label", b.Type)
	case n.has(b.Type):
		r.errorf(at, "%s may be written only once in %s", b.Type, n.title())
	default:
		r.mapBlock(n, f, b, ctx)
	}
}

// label checks the labels of a block against its schema.
func (r *hclReader) label(s *schema, b *hclsyntax.Block) (string, bool) {
	switch {
	case b.Type == "scaling" && (s.Type == TypeLabelled) != (len(b.Labels) > 0): // groups and tasks both have one
		r.errorf(b.TypeRange, `write scaling { … } in a group to scale its count, and scaling "cpu" { … } or `+
			`scaling "mem" { … } in a task to resize it`)
	case s.Type != TypeLabelled && len(b.Labels) > 0:
		r.errorf(b.LabelRanges[0], "%s takes no label", b.Type)
	case s.Type == TypeLabelled && len(b.Labels) == 0:
		r.errorf(b.TypeRange, "%s needs a label: %s \"name\" { … }", b.Type, b.Type)
	case s.Type == TypeLabelled && len(b.Labels) > 1:
		r.errorf(b.LabelRanges[1], "%s takes one label only", b.Type)
	case s.Type == TypeLabelled && b.Labels[0] == "":
		r.errorf(b.LabelRanges[0], "the label of %s may not be empty", b.Type)
	case s.Type == TypeLabelled:
		return b.Labels[0], true
	default:
		return "", true
	}
	return "", false
}

// mapBlock reads env, meta and config written as a block.
func (r *hclReader) mapBlock(n *node, f *Field, b *hclsyntax.Block, ctx *hcl.EvalContext) {
	at := b.DefRange()
	m, ok := r.freeForm(f, b.Body, ctx)
	n.attrs[f.Name()] = attr{value: m, at: at, invalid: !ok, keys: keyRanges(b.Body)}
}

// keyRanges returns the source ranges of the names in a schemaless body, and of the elements of lists and repeated
// blocks.
func keyRanges(body *hclsyntax.Body) map[string]hcl.Range {
	keys, count := map[string]hcl.Range{}, map[string]int{}
	for name, a := range body.Attributes {
		keys[name] = a.Expr.Range()
		if list, ok := hcl.UnwrapExpression(a.Expr).(*hclsyntax.TupleConsExpr); ok {
			for i, e := range list.Exprs {
				keys[fmt.Sprintf("%s[%d]", name, i)] = e.Range()
			}
		}
	}
	for _, b := range body.Blocks {
		if _, known := keys[b.Type]; !known {
			keys[b.Type] = b.DefRange()
		}
		keys[fmt.Sprintf("%s[%d]", b.Type, count[b.Type])] = b.DefRange()
		count[b.Type]++
	}
	return keys
}

// freeForm reads a schemaless body. Nested blocks become lists of maps, and are an error in a map of strings.
func (r *hclReader) freeForm(f *Field, body *hclsyntax.Body, ctx *hcl.EvalContext) (map[string]any, bool) {
	m, ok := map[string]any{}, true
	var bad []string // types of invalid blocks
	for _, a := range sortedAttributes(body) {
		r.freeText = f.Type == TypeMap
		v, evaluated := r.eval(a.Expr, ctx)
		r.freeText = false
		if !evaluated {
			ok = false
			continue
		}
		p, err := values.FromHCL(v)
		if p == nil && err == nil { // null is treated as unset
			continue
		}
		if err == nil && f.Type == TypeMap {
			p, err = values.String(p)
		} else if err == nil {
			p, err = values.JSON(p)
		}
		if err != nil {
			r.errorf(a.Expr.Range(), "%s %v", a.Name, err)
			ok = false
		}
		m[a.Name] = p
	}
	for _, b := range body.Blocks {
		r.expand(b, ctx, func(b *hclsyntax.Block, ctx *hcl.EvalContext) {
			if !r.freeFormBlock(f, m, body, b, ctx) {
				bad = append(bad, b.Type)
			}
		})
	}
	for _, name := range bad { // partial results would cause misleading errors
		delete(m, name)
	}
	return m, ok && len(bad) == 0
}

func (r *hclReader) freeFormBlock(f *Field, m map[string]any, body *hclsyntax.Body, b *hclsyntax.Block,
	ctx *hcl.EvalContext) bool {
	r.blocks++
	if r.blocks > MaxBlocks {
		if r.blocks == MaxBlocks+1 {
			r.errorf(b.TypeRange, "the job has more than %d blocks", MaxBlocks)
		}
		return false
	}
	if f.Type == TypeMap {
		r.errorf(b.TypeRange, "%s may contain only names and strings, not blocks; write %s = …", f.Name(), b.Type)
		return false
	}
	if a := body.Attributes[b.Type]; a != nil {
		r.errorf(b.TypeRange, "%s is already set as an attribute on line %d", b.Type, a.NameRange.Start.Line)
		return false
	}
	inner, ok := r.freeForm(f, b.Body, ctx)
	var v any = inner
	for _, l := range slices.Backward(b.Labels) { // mount "x" { … } is mount = [{x = [{…}]}]
		v = map[string]any{l: []any{v}}
	}
	list, _ := m[b.Type].([]any)
	m[b.Type] = append(list, v)
	return ok
}

// expand calls visit for b or, if b is a dynamic block, for each block that it generates.
func (r *hclReader) expand(b *hclsyntax.Block, ctx *hcl.EvalContext, visit func(*hclsyntax.Block, *hcl.EvalContext)) {
	if b.Type != "dynamic" {
		visit(b, ctx)
		return
	}
	d, ok := r.dynamic(b)
	if !ok {
		return
	}
	items, ok := r.eval(d.forEach, ctx)
	if !ok || !r.iterable(items, d.forEach.Range()) {
		return
	}
	for it := items.ElementIterator(); it.Next() && r.blocks <= MaxBlocks && !r.meter.Exhausted(); {
		k, v := it.Element()
		if items.Type().IsSetType() {
			k = v
		}
		inner := ctx.NewChild()
		inner.Variables = map[string]cty.Value{d.iterator: cty.ObjectVal(map[string]cty.Value{"key": k, "value": v})}
		generated := *d.content
		generated.Type, generated.TypeRange = b.Labels[0], b.LabelRanges[0]
		if generated.Labels, generated.LabelRanges, ok = r.dynamicLabels(d, inner); ok {
			visit(&generated, inner)
		}
	}
}

func (r *hclReader) iterable(v cty.Value, at hcl.Range) bool {
	if v.IsNull() || !v.CanIterateElements() {
		r.errorf(at, "for_each must be a list, a set or a map")
		return false
	}
	if n := v.LengthInt(); n > MaxDynamic {
		r.errorf(at, "for_each has %d elements; a dynamic block may generate at most %d blocks", n, MaxDynamic)
		return false
	}
	return true
}

// dynamicBlock holds the parts of a dynamic block.
type dynamicBlock struct {
	forEach, labels hclsyntax.Expression
	iterator        string
	content         *hclsyntax.Block
}

func (r *hclReader) dynamic(b *hclsyntax.Block) (d dynamicBlock, ok bool) {
	if len(b.Labels) != 1 {
		r.errorf(b.TypeRange, `dynamic needs the type of block to generate: dynamic "port" { … }`)
		return d, false
	}
	d.iterator = b.Labels[0]
	for _, a := range sortedAttributes(b.Body) {
		switch a.Name {
		case "for_each":
			d.forEach = a.Expr
		case "labels":
			d.labels = a.Expr
		case "iterator":
			if d.iterator = hcl.ExprAsKeyword(a.Expr); d.iterator == "" {
				r.errorf(a.Expr.Range(), "iterator must be a name without quotes")
				return d, false
			}
		default:
			r.errorf(a.NameRange, "unknown name %q in dynamic; the block's own attributes go into content { … }",
				a.Name)
			return d, false
		}
	}
	for _, inner := range b.Body.Blocks {
		if inner.Type != "content" || len(inner.Labels) > 0 || d.content != nil {
			r.errorf(inner.TypeRange, "dynamic takes one block named content, without a label")
			return d, false
		}
		d.content = inner
	}
	if d.forEach == nil || d.content == nil {
		r.errorf(b.DefRange(), "dynamic needs for_each = … and content { … }")
		return d, false
	}
	return d, true
}

func (r *hclReader) dynamicLabels(d dynamicBlock, ctx *hcl.EvalContext) (labels []string, ranges []hcl.Range, ok bool) {
	if d.labels == nil {
		return nil, nil, true
	}
	v, ok := r.eval(d.labels, ctx)
	if !ok {
		return nil, nil, false
	}
	p, err := values.FromHCL(v)
	if err == nil {
		labels, err = values.List(p)
	}
	if err != nil {
		r.errorf(d.labels.Range(), "labels %v", err)
		return nil, nil, false
	}
	return labels, slices.Repeat([]hcl.Range{d.labels.Range()}, len(labels)), true
}
