package templates

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"text/template"
	"text/template/parse"
)

// analysis is what can be known about a template without rendering it. It follows the types of values, and the text of
// those that are constant, through pipelines and variables. Whatever it cannot follow is unknown, and never a problem.
type analysis struct {
	funcs template.FuncMap
	env   func(name string) (string, bool) // the environment variables that are known; may be nil

	variables  []binding       // in scope, innermost last
	reassigned map[string]bool // variables that are assigned with =, and therefore unknown
	guarded    int             // number of enclosing blocks that may be skipped because data is missing
	tolerant   int             // number of enclosing expressions that handle a missing item
	existence  int             // number of calls of nomadVarExists and keyExists so far

	findings []finding
	reads    []*variableUse
	// itemFields is set if the template may use more of a variable's items than their values.
	itemFields bool
	// nodeAddress is set if the template uses the NodeAddress of a service instance.
	nodeAddress bool
}

// value is what is known about the result of an expression.
type value struct {
	typ      reflect.Type // nil if unknown
	constant any          // nil if unknown
	use      *variableUse // the read of the variable whose items the value holds
}

type binding struct {
	name string
	value
}

// finding is a Problem whose line is not yet known.
type finding struct {
	pos parse.Pos
	Problem
}

func analyze(tmpl *template.Template, funcs template.FuncMap, env func(string) (string, bool)) *analysis {
	a := &analysis{funcs: funcs, env: env, reassigned: map[string]bool{}}
	for _, t := range tmpl.Templates() {
		walk(t.Root, func(n parse.Node) {
			if p, ok := n.(*parse.PipeNode); ok && p.IsAssign {
				for _, v := range p.Decl {
					a.reassigned[v.Ident[0]] = true
				}
			}
		})
	}
	for _, t := range tmpl.Templates() {
		a.list(t.Root, value{})
	}
	return a
}

func (a *analysis) warnf(n parse.Node, name, format string, args ...any) {
	p := Problem{Name: name, Message: fmt.Sprintf(format, args...), Warning: true}
	a.findings = append(a.findings, finding{n.Position(), p})
}

func (a *analysis) list(l *parse.ListNode, dot value) {
	if l == nil {
		return
	}
	defer a.leaveScope(len(a.variables))
	for _, n := range l.Nodes {
		switch n := n.(type) {
		case *parse.ActionNode:
			a.pipeline(n.Pipe, dot)
		case *parse.TemplateNode:
			a.pipeline(n.Pipe, dot)
		case *parse.IfNode:
			a.conditional(&n.BranchNode, dot)
		case *parse.WithNode:
			a.conditional(&n.BranchNode, dot)
		case *parse.RangeNode:
			a.loop(n, dot)
		}
	}
}

func (a *analysis) leaveScope(variables int) { a.variables = a.variables[:variables] }

func (a *analysis) conditional(b *parse.BranchNode, dot value) {
	defer a.leaveScope(len(a.variables))
	before := a.existence
	a.tolerant++
	condition := a.pipeline(b.Pipe, dot)
	a.tolerant--
	guard := a.existence > before || condition.typ == reflect.TypeFor[existence]()
	holds, _ := template.IsTrue(condition.constant)
	known := condition.constant != nil
	inner := dot
	if b.NodeType == parse.NodeWith {
		inner = condition
	}
	a.branch(b.List, inner, guard || known && !holds)
	a.branch(b.ElseList, dot, guard || known && holds)
}

func (a *analysis) branch(l *parse.ListNode, dot value, guarded bool) {
	if guarded {
		a.guarded++
		defer func() { a.guarded-- }()
	}
	a.list(l, dot)
}

func (a *analysis) loop(n *parse.RangeNode, dot value) {
	defer a.leaveScope(len(a.variables))
	element := value{typ: elementType(a.commands(n.Pipe.Cmds, dot).typ)}
	for i, v := range n.Pipe.Decl {
		b := binding{name: v.Ident[0]}
		if i == len(n.Pipe.Decl)-1 {
			b.value = element
		}
		a.variables = append(a.variables, b)
	}
	a.list(n.List, element)
	a.list(n.ElseList, dot)
}

// elementType returns the type of the elements of a list or map, or nil if it is unknown.
func elementType(t reflect.Type) reflect.Type {
	if t == nil || t.Kind() != reflect.Slice && t.Kind() != reflect.Map {
		return nil
	}
	return concrete(t.Elem())
}

func concrete(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Interface {
		return nil
	}
	return t
}

func (a *analysis) pipeline(p *parse.PipeNode, dot value) value {
	if p == nil {
		return value{}
	}
	v := a.commands(p.Cmds, dot)
	for _, declared := range p.Decl {
		a.variables = append(a.variables, binding{declared.Ident[0], v})
	}
	return v
}

func (a *analysis) commands(cmds []*parse.CommandNode, dot value) (result value) {
	if slices.ContainsFunc(cmds, suppliesDefault) {
		a.tolerant++
		defer func() { a.tolerant-- }()
	}
	for i, cmd := range cmds {
		var args []value
		for _, arg := range cmd.Args[1:] {
			args = append(args, a.operand(arg, dot))
		}
		if i > 0 {
			args = append(args, result)
		}
		if id, ok := cmd.Args[0].(*parse.IdentifierNode); ok {
			result = a.call(id, args)
		} else {
			result = a.operand(cmd.Args[0], dot)
		}
	}
	return result
}

func suppliesDefault(cmd *parse.CommandNode) bool {
	id, ok := cmd.Args[0].(*parse.IdentifierNode)
	return ok && slices.Contains([]string{"or", "default", "coalesce"}, strings.TrimPrefix(id.Ident, sprigPrefix))
}

func (a *analysis) operand(n parse.Node, dot value) value {
	switch n := n.(type) {
	case *parse.DotNode:
		return dot
	case *parse.StringNode:
		return value{constant: n.Text}
	case *parse.BoolNode:
		return value{constant: n.True}
	case *parse.NumberNode:
		if n.IsInt {
			return value{constant: n.Int64}
		}
	case *parse.PipeNode:
		return a.pipeline(n, dot)
	case *parse.IdentifierNode:
		return a.call(n, nil)
	case *parse.FieldNode:
		return a.fields(n, dot, n.Ident)
	case *parse.ChainNode:
		return a.fields(n, a.operand(n.Node, dot), n.Field)
	case *parse.VariableNode:
		return a.fields(n, a.variable(n.Ident[0]), n.Ident[1:])
	}
	return value{}
}

func (a *analysis) variable(name string) value {
	for _, b := range slices.Backward(a.variables) {
		if b.name == name && !a.reassigned[name] {
			return b.value
		}
	}
	return value{}
}

func (a *analysis) fields(n parse.Node, v value, names []string) value {
	for _, name := range names {
		v = a.field(n, v, name)
	}
	return v
}

// field returns the value of a field, method or map key, and reports one that does not exist.
func (a *analysis) field(n parse.Node, of value, name string) value {
	a.noteField(of.typ, name)
	if of.typ == nil {
		return value{}
	}
	if m, ok := of.typ.MethodByName(name); ok && m.Type.NumOut() > 0 {
		return value{typ: concrete(m.Type.Out(0))}
	}
	t := of.typ
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch t.Kind() {
	case reflect.Map:
		return a.mapElement(of, name)
	case reflect.Struct:
		if f, ok := t.FieldByName(name); ok && f.IsExported() {
			return value{typ: concrete(f.Type), use: of.use}
		}
		a.warnf(n, name, "the field .%s does not exist, so the template cannot be rendered; the fields are %s", name,
			strings.Join(fieldNames(t), ", "))
	case reflect.Slice:
		a.warnf(n, name, "a list has no field .%s, so the template cannot be rendered; use range or index", name)
	default:
		a.warnf(n, name, "a %s has no field .%s, so the template cannot be rendered", t.Kind(), name)
	}
	return value{}
}

// noteField records the use of a field that changes what functions have to return.
func (a *analysis) noteField(of reflect.Type, name string) {
	item := of == nil || of == reflect.TypeFor[entry]()
	switch name {
	case "Key":
		a.itemFields = a.itemFields || item
	case "Parent", "Metadata":
		a.itemFields = a.itemFields || item || of == reflect.TypeFor[entries]()
	case "NodeAddress":
		a.nodeAddress = true
	}
}

func (a *analysis) mapElement(of value, key string) value {
	if of.typ == reflect.TypeFor[secretV1]() {
		switch key {
		case "data":
			return value{typ: reflect.TypeFor[map[string]any](), use: of.use}
		case "metadata":
			return value{}
		}
	}
	if of.use != nil {
		of.use.optional[key] = of.use.optional[key] || a.tolerant > 0
	}
	return value{typ: elementType(of.typ)}
}

func fieldNames(t reflect.Type) (names []string) {
	for _, f := range reflect.VisibleFields(t) {
		if f.IsExported() && !f.Anonymous {
			names = append(names, f.Name)
		}
	}
	return names
}
