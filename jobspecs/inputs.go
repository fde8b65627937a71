package jobspecs

import (
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/jobspecs/hcltext"
	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// inputValue is an externally supplied value of an input variable.
type inputValue struct {
	at   hcl.Range
	text string               // from the command line or the environment
	expr hclsyntax.Expression // from an HCL variable file
	json *jsonValue           // from a JSON variable file
}

// rejects reports whether a value for a variable that the file does not declare is an error.
func (in Inputs) rejects(name string) bool { return in.Strict && !slices.Contains(in.Shared, name) }

// InputVariables returns the names of the input variables that a job file declares. It returns nil for a file that
// cannot be parsed.
func InputVariables(src Source) (names []string) {
	c, f := newCollector(), jobFile(src.Name)
	data, ok := c.decodeText(f, src.Data)
	if !ok {
		return nil
	}
	var body *hclsyntax.Body
	if !isJSON(data) {
		body = c.parseHCL(f, data)
	} else if v := c.parseJSONText(f.Name, data); v != nil && inHCLForm(v) {
		body = c.bodyOf(v, f.Name)
	}
	if body == nil {
		return nil
	}
	for _, d := range c.splitFile(body, f).variables {
		names = append(names, d.name)
	}
	return names
}

// cutVar splits name=value.
func cutVar(s string) (name, value string, ok bool) {
	name, value, ok = strings.Cut(s, "=")
	return strings.TrimSpace(name), value, ok
}

// inputs returns the supplied value of each input variable from the source with the highest precedence.
func (ev *evaluator) inputs(declared map[string]*declaration, in Inputs) map[string]*inputValue {
	supplied := map[string]*inputValue{}
	for _, prefix := range []string{"NOMAD_VAR_", "DROVER_VAR_"} {
		for _, kv := range in.Env {
			key, value, _ := strings.Cut(kv, "=")
			if name, ok := strings.CutPrefix(key, prefix); ok && declared[name] != nil {
				supplied[name] = ev.fromText(key, value, 0)
			}
		}
	}
	for _, f := range in.VarFiles {
		ev.varFile(f, declared, in, supplied)
	}
	for _, kv := range in.Vars {
		name, value, ok := cutVar(kv)
		file := "-var " + name
		g := ev.fromText(file, kv, len(kv)-len(value))
		switch {
		case !ok || name == "":
			ev.files["-var"] = []byte(kv)
			g.at.Filename, g.at.Start.Byte = "-var", 0
			ev.errorf(g.at, "%q is not name=value", values.Truncate(kv))
		case declared[name] != nil:
			g.text = value
			supplied[name] = g
		case in.rejects(name): // point at the name, not the value
			g.at.Start.Byte = strings.Index(kv, name)
			g.at.End.Byte = g.at.Start.Byte + len(name)
			ev.errorf(g.at, "the file declares no variable %q%s", name,
				didYouMean(name, slices.Sorted(maps.Keys(declared))))
		}
	}
	return supplied
}

// fromText registers text from the command line or the environment as a file, so that diagnostics can point into it.
func (ev *evaluator) fromText(file, text string, from int) *inputValue {
	ev.files[file] = []byte(text)
	return &inputValue{at: hcl.Range{Filename: file, Start: hcl.Pos{Byte: from}, End: hcl.Pos{Byte: len(text)}},
		text: text}
}

// varFile reads a variable file into supplied.
func (ev *evaluator) varFile(f Source, declared map[string]*declaration, in Inputs, supplied map[string]*inputValue) {
	set := func(name string, at hcl.Range, g *inputValue) {
		if declared[name] != nil {
			supplied[name] = g
		} else if in.rejects(name) {
			ev.errorf(at, "the job file declares no variable %q%s", name,
				didYouMean(name, slices.Sorted(maps.Keys(declared))))
		}
	}
	file := hcltext.File{Name: f.Name, Kind: "a variable file", Help: "Write one name = value per line."}
	data, ok := ev.decodeText(file, f.Data)
	if !ok {
		ev.varFileFailed = true
		return
	}
	if isJSON(data) {
		v := ev.parseJSONText(f.Name, data)
		if v == nil {
			ev.varFileFailed = true
			return
		}
		for _, m := range v.members {
			set(m.name, m.nameAt, &inputValue{at: m.value.at, json: m.value})
		}
		return
	}
	body := ev.parseHCL(file, data)
	if body == nil {
		ev.varFileFailed = true
		return
	}
	ev.meter.Instrument(body)
	if kind := hcltext.KindOf(body); len(body.Blocks) > 0 && kind != "" {
		ev.varFileFailed = true
		ev.addHCL(file.WrongKind(kind), hcl.Range{})
		return
	}
	for _, b := range body.Blocks {
		ev.varFileFailed = true
		ev.errorf(b.TypeRange, "a variable file may contain only names and values, not blocks; write %s = …", b.Type)
	}
	for _, a := range sortedAttributes(body) {
		set(a.Name, a.NameRange, &inputValue{at: a.Expr.Range(), expr: a.Expr})
	}
}

// evalInput evaluates a supplied value. Text is used verbatim if the variable has a primitive type or no type.
// Otherwise it is parsed as an expression, so that lists and maps can be supplied.
func (ev *evaluator) evalInput(d *declaration, g *inputValue) (cty.Value, bool) {
	switch {
	case g.expr != nil:
		return ev.literal(g.expr)
	case g.json != nil:
		return fromPlain(g.json.value()), true
	case d.ty.IsPrimitiveType() || d.ty == cty.DynamicPseudoType && d.defaultExpr == nil:
		return cty.StringVal(strings.ToValidUTF8(g.text, "�")), true
	}
	name := g.at.Filename
	start := hcl.Pos{Line: 1, Column: g.at.Start.Byte + 1, Byte: g.at.Start.Byte}
	tokens, _ := hclsyntax.LexExpression([]byte(g.text), name, start)
	at, message := checkHCL(tokens)
	if len(g.text) > MaxSource {
		at = g.at
		message = fmt.Sprintf("the value is larger than %d bytes", MaxSource)
	}
	if message != "" {
		ev.errorf(at, "%s", message)
		return cty.NilVal, false
	}
	expr, diags := hclsyntax.ParseExpression([]byte(g.text), name, start)
	if diags.HasErrors() {
		ev.addHCL(diags, g.at)
		return cty.NilVal, false
	}
	ev.meter.Instrument(expr)
	return ev.literal(expr)
}

// fromPlain converts a plain JSON value to a cty.Value.
func fromPlain(v any) cty.Value {
	switch v := v.(type) {
	case string:
		return cty.StringVal(v)
	case bool:
		return cty.BoolVal(v)
	case *big.Float:
		return cty.NumberVal(v)
	case []any:
		list := make([]cty.Value, len(v))
		for i, e := range v {
			list[i] = fromPlain(e)
		}
		return cty.TupleVal(list)
	case map[string]any:
		m := make(map[string]cty.Value, len(v))
		for k, e := range v {
			m[k] = fromPlain(e)
		}
		return cty.ObjectVal(m)
	}
	return cty.NullVal(cty.DynamicPseudoType)
}
