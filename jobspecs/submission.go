package jobspecs

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"

	"github.com/drover-io/drover/jobspecs/internal/hclfuncs"
	"github.com/drover-io/drover/state"
)

// Submission returns the source of a job file that Parse has accepted, with the values of its input variables, to be
// stored with the job. It omits values from the environment and those of sensitive variables.
func Submission(src Source, in Inputs) *state.Submission {
	c := newCollector()
	f := jobFile(cmp.Or(src.Name, "job"))
	data, ok := c.decodeText(f, src.Data)
	if !ok {
		return nil
	}
	out := &state.Submission{Source: string(data), Format: state.FormatHCL}
	var body *hclsyntax.Body
	if !isJSON(data) {
		body = c.parseHCL(f, data)
	} else {
		out.Format = state.FormatJSON
		if v := c.parseJSONText(f.Name, data); v != nil && inHCLForm(v) {
			body = c.bodyOf(v, f.Name)
		}
	}
	if body == nil {
		return out
	}
	declared := map[string]*declaration{}
	for _, d := range c.splitFile(body, f).variables {
		declared[d.name] = &d
	}
	in.Env, in.Strict = nil, false
	ev := &evaluator{collector: c, meter: hclfuncs.NewMeter(MaxWork)}
	supplied := ev.inputs(declared, in)
	var file strings.Builder
	for _, name := range slices.Sorted(maps.Keys(supplied)) {
		switch g := supplied[name]; {
		case declared[name].sensitive:
		case g.expr != nil:
			file.WriteString(name + " = " + string(c.files[g.at.Filename][g.at.Start.Byte:g.at.End.Byte]) + "\n")
		case g.json != nil:
			file.WriteString(name + " = " + string(hclwrite.TokensForValue(fromPlain(g.json.value())).Bytes()) + "\n")
		default:
			if out.VariableFlags == nil {
				out.VariableFlags = map[string]string{}
			}
			out.VariableFlags[name] = g.text
		}
	}
	out.Variables = file.String()
	return out
}

// SubmissionParser returns a function that parses a stored job file with its input variables. The file cannot read
// other files or the environment. Errors have no positions. check may be nil.
func SubmissionParser(check Check) func(*state.Submission) (*state.Job, error) {
	return func(s *state.Submission) (*state.Job, error) {
		in := Inputs{Check: check}
		if s.Variables != "" {
			in.VarFiles = []Source{{Name: "variables", Data: []byte(s.Variables)}}
		}
		for name, value := range s.VariableFlags {
			in.Vars = append(in.Vars, name+"="+value)
		}

		job, diags := Parse(Source{Data: []byte(s.Source)}, in)
		var problems []error
		for _, d := range diags {
			if d.Severity == Error {
				problems = append(problems, errors.New(d.Message))
			}
		}
		return job, errors.Join(problems...)
	}
}
