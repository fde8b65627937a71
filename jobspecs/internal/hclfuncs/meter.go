package hclfuncs

import (
	"math/big"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// Meter limits the work of an evaluation. A short file can require exponential work through locals that double in size,
// nested for expressions, or numbers such as 1e999999999 converted to strings. The Meter counts bytes instead of time,
// so that the result for a file is deterministic.
type Meter struct {
	left      int
	exhausted bool
}

// NewMeter returns a meter with a budget in bytes.
func NewMeter(budget int) *Meter { return &Meter{left: budget} }

// Exhausted reports whether the budget was exceeded or a value was too large.
func (m *Meter) Exhausted() bool { return m.exhausted }

// BaseCost is the cost of any evaluation, in addition to the size of its value.
const BaseCost = 128

// Charge deducts n from the budget and reports whether the budget sufficed.
func (m *Meter) Charge(n int) bool {
	if m.left -= n; m.left < 0 {
		m.left, m.exhausted = 0, true
	}
	return !m.exhausted
}

// ChargeValue charges for v. It returns false if v is too large or the budget is exhausted.
func (m *Meter) ChargeValue(v cty.Value) bool {
	n := sizeOf(v, MaxValue)
	if n > MaxValue {
		m.exhausted = true
		return false
	}
	return m.Charge(BaseCost + n)
}

// metered wraps an expression in the syntax tree and charges for each evaluation.
type metered struct {
	hclsyntax.Expression
	m *Meter
}

// Value evaluates the expression unless the meter is exhausted. It does not report exhaustion; the caller that
// evaluates the attribute does so once.
func (e *metered) Value(ctx *hcl.EvalContext) (cty.Value, hcl.Diagnostics) {
	if e.m.exhausted {
		return cty.DynamicVal, nil
	}
	v, diags := e.Expression.Value(ctx)
	if !e.m.ChargeValue(v) {
		return cty.DynamicVal, nil
	}
	return v, diags
}

// UnwrapExpression lets the HCL library find keywords, calls and traversals inside the wrapper.
func (e *metered) UnwrapExpression() hcl.Expression { return e.Expression }

// Unwrap returns the expression inside a node that Instrument has wrapped, or n itself.
func Unwrap(n hclsyntax.Node) hclsyntax.Node {
	if w, ok := n.(*metered); ok {
		return w.Expression
	}
	return n
}

// Instrument wraps every expression below n whose value another expression uses, so that evaluating it is charged to m.
func (m *Meter) Instrument(n hclsyntax.Node) {
	hclsyntax.VisitAll(n, func(n hclsyntax.Node) hcl.Diagnostics {
		n = Unwrap(n)
		m.wrapOperands(n)
		m.wrapCollections(n)
		return nil
	})
}

func (m *Meter) wrap(e *hclsyntax.Expression) {
	if *e == nil {
		return
	}
	if l, ok := (*e).(*hclsyntax.LiteralValueExpr); ok && l.Val.Type() != cty.Number {
		return // limited by the source size, and the parser recognizes literals by type
	}
	if _, ok := (*e).(*metered); !ok {
		*e = &metered{Expression: *e, m: m}
	}
}

func (m *Meter) wrapAll(es []hclsyntax.Expression) {
	for i := range es {
		m.wrap(&es[i])
	}
}

func (m *Meter) wrapOperands(n hclsyntax.Node) {
	switch e := n.(type) {
	case *hclsyntax.FunctionCallExpr:
		m.wrapAll(e.Args)
	case *hclsyntax.TemplateExpr:
		m.wrapAll(e.Parts)
	case *hclsyntax.TemplateWrapExpr:
		m.wrap(&e.Wrapped)
	case *hclsyntax.TemplateJoinExpr:
		m.wrap(&e.Tuple)
	case *hclsyntax.BinaryOpExpr:
		if e.Op == hclsyntax.OpModulo { // "1e999999999" % 7 would take gigabytes
			e.Op = &hclsyntax.Operation{Impl: guarded(e.Op.Impl, nil), Type: e.Op.Type}
		}
		m.wrap(&e.LHS)
		m.wrap(&e.RHS)
	case *hclsyntax.UnaryOpExpr:
		m.wrap(&e.Val)
	case *hclsyntax.ConditionalExpr:
		m.wrap(&e.Condition)
		m.wrap(&e.TrueResult)
		m.wrap(&e.FalseResult)
	}
}

func (m *Meter) wrapCollections(n hclsyntax.Node) {
	switch e := n.(type) {
	case *hclsyntax.ForExpr:
		for _, x := range []*hclsyntax.Expression{&e.CollExpr, &e.KeyExpr, &e.ValExpr, &e.CondExpr} {
			m.wrap(x)
		}
	case *hclsyntax.IndexExpr:
		m.wrap(&e.Collection)
		m.wrap(&e.Key)
	case *hclsyntax.SplatExpr:
		m.wrap(&e.Source)
	case *hclsyntax.RelativeTraversalExpr:
		m.wrap(&e.Source)
	case *hclsyntax.ObjectConsKeyExpr:
		if _, bare := e.Wrapped.(*hclsyntax.ScopeTraversalExpr); !bare || e.ForceNonLiteral {
			m.wrap(&e.Wrapped)
		}
	case *hclsyntax.ObjectConsExpr:
		for i := range e.Items {
			m.wrap(&e.Items[i].ValueExpr)
		}
	case *hclsyntax.TupleConsExpr:
		m.wrapAll(e.Exprs)
	}
}

// sizeOf estimates the size of v as text, in bytes. It stops as soon as the size exceeds limit, because a value with
// shared parts can be exponentially larger than the memory that it occupies.
func sizeOf(v cty.Value, limit int) int {
	v, _ = v.Unmark()
	if v.IsNull() || !v.IsKnown() {
		return 8
	}
	ty := v.Type()
	switch {
	case ty == cty.String:
		return len(v.AsString())
	case ty == cty.Number:
		return numberSize(v.AsBigFloat())
	case !ty.IsCollectionType() && !ty.IsTupleType() && !ty.IsObjectType():
		return 8
	}
	n := 8
	for it := v.ElementIterator(); it.Next(); {
		key, val := it.Element()
		if key.Type() == cty.String {
			n += len(key.AsString())
		}
		if n += 8 + sizeOf(val, limit-n); n > limit {
			return n
		}
	}
	return n
}

// numberSize estimates the digits of n without an exponent. For infinity it returns more than MaxValue.
func numberSize(n *big.Float) int {
	if n.IsInf() {
		return MaxValue + 1
	}
	return 8 + abs(n.MantExp(nil))/3
}

func abs(n int) int {
	if n < 0 {
		return -n
	}
	return n
}
