package jobspecs

import (
	"bytes"
	"encoding/json"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/drover-io/drover/jobspecs/hcltext"
	"github.com/drover-io/drover/jobspecs/internal/hclfuncs"
	"github.com/drover-io/drover/state"
)

// Source is the content of a file and its name for diagnostics.
type Source struct {
	Name string
	Data []byte
}

// Inputs holds the external inputs of a job file. The sources of an input variable's value are, from lowest to highest
// precedence: the default in the file, Env, VarFiles and Vars.
type Inputs struct {
	VarFiles []Source // variable files in HCL or JSON; later ones take precedence
	Vars     []string // name=value pairs from the command line; later ones take precedence
	// Env is the environment, in the format of os.Environ. DROVER_VAR_name takes precedence over NOMAD_VAR_name. The
	// env function also reads it, and fails if it is nil.
	Env []string
	// Strict makes a value for an undeclared variable in VarFiles or Vars an error. Otherwise it is ignored.
	Strict bool
	// Shared lists variables that other files of the same set declare. Strict accepts values for them.
	Shared  []string
	BaseDir string // base of relative paths in file functions; empty disables those functions
	Check   Check  // optional additional validation, such as that of task drivers
	// WorkDir, if set, is the base of relative paths that do not exist below BaseDir. Job files written for Nomad name
	// their files relative to the working directory.
	WorkDir string
	// Sensitive, if set, is called for each string and number in the value of a sensitive variable.
	Sensitive func(name, value string)
}

// Check performs additional validation of a job. Its findings are reported at the source positions of the fields that
// they name.
type Check func(j *state.Job) (problems, warnings []*state.FieldError)

// Parse parses a job file. If the first character is "{", the file is JSON, in either HCL's JSON syntax or the API's
// format; otherwise it is HCL. The job is nil if and only if the diagnostics contain errors. Size, nesting and
// evaluation work are limited, but the caller must limit wall time.
func Parse(src Source, in Inputs) (*state.Job, Diagnostics) {
	c := newCollector()
	c.extraCheck, c.handwritten = in.Check, true
	if src.Name == "" {
		src.Name = "job"
	}
	return c.finish(c.read(jobFile(src.Name), src.Data, in))
}

func jobFile(name string) hcltext.File {
	return hcltext.File{Name: name, Kind: hcltext.JobFile,
		Help: "Jobs are written in HCL; `drover job init` writes an example."}
}

// read parses a job file into a tree. It returns nil if no job could be read.
func (c *collector) read(f hcltext.File, data []byte, in Inputs) *node {
	data, ok := c.decodeText(f, data)
	if !ok {
		return nil
	}
	if !isJSON(data) {
		return c.evaluate(c.parseHCL(f, data), f, in)
	}
	v := c.parseJSONText(f.Name, data)
	switch {
	case v == nil:
		return nil
	case inHCLForm(v):
		return c.evaluate(c.bodyOf(v, f.Name), f, in)
	case v.member("ID") == nil && v.member("Job") == nil && hcltext.Kind(data) != "":
		c.addHCL(f.WrongKind(hcltext.Kind(data)), hcl.Range{})
		return nil
	}
	c.rejectVariables(in)
	return c.apiJob(v, data)
}

// decodeText decodes a file to UTF-8. It returns false after reporting an error.
func (c *collector) decodeText(f hcltext.File, data []byte) ([]byte, bool) {
	data, diags := f.Decode(data)
	c.files[f.Name] = data
	c.addHCL(diags, hcl.Range{Filename: f.Name})
	return data, !diags.HasErrors()
}

// isJSON reports whether text is meant to be JSON. HCL never starts with a brace, but text that starts with a bracket
// may be TOML.
func isJSON(text []byte) bool {
	text = bytes.TrimSpace(text)
	return bytes.HasPrefix(text, []byte("{")) || bytes.HasPrefix(text, []byte("[")) && json.Valid(text)
}

// ParseJSON parses a job in the API's JSON format, either bare or wrapped as {"Job": …}, and fills in defaults. A
// state.Job survives a round trip through json.Marshal and ParseJSON. Unknown names are errors.
func ParseJSON(data []byte) (*state.Job, Diagnostics) {
	const name = "job.json"
	c := newCollector()
	data, ok := c.decodeText(jobFile(name), data)
	if !ok {
		return c.finish(nil)
	}
	return c.finish(c.apiJob(c.parseJSONText(name, data), data))
}

// apiJob reads a job in the API's JSON format. It returns nil if no job could be read.
func (c *collector) apiJob(v *jsonValue, text []byte) *node {
	if v == nil {
		return nil
	}
	return (&jsonReader{collector: c, src: text}).job(v)
}

// finish turns a tree into a job.
func (c *collector) finish(n *node) (*state.Job, Diagnostics) {
	var j *state.Job
	if n != nil && !c.aborted {
		c.normalize(n)
	}
	if n != nil && !c.aborted {
		j = c.build(n)
	}
	return j, c.diagnostics()
}

// rejectVariables reports an error for each -var, because the API's JSON format has no input variables.
func (c *collector) rejectVariables(in Inputs) {
	for _, v := range in.Vars {
		if name, _, _ := cutVar(v); in.rejects(name) {
			file := "-var " + name
			c.files[file] = []byte(v)
			c.errorf(hcl.Range{Filename: file, End: hcl.Pos{Byte: len(v)}}, "a job in JSON has no variables")
		}
	}
}

// evaluate evaluates the syntax tree of a job file into a tree of nodes. It returns nil if no job could be read.
func (c *collector) evaluate(body *hclsyntax.Body, source hcltext.File, in Inputs) *node {
	if body == nil {
		return nil
	}
	f := c.splitFile(body, source)
	ev := &evaluator{collector: c, meter: hclfuncs.NewMeter(MaxWork), warned: map[string]bool{},
		invalid:  map[string]struct{}{},
		declared: map[string][]string{}}
	ev.meter.Instrument(body)
	funcs := hclfuncs.All(hclfuncs.Config{Env: in.Env, BaseDir: in.BaseDir, WorkDir: in.WorkDir,
		Render: ev.renderTemplate, Warn: func(text string) { c.warnf(ev.current, "%s", text) }})
	ev.base = &hcl.EvalContext{Functions: funcs}
	ev.variables(f.variables, in)
	ev.evalLocals(f.locals)
	if f.job == nil {
		return nil
	}
	r := &hclReader{evaluator: ev}
	s := rootSchema().blocks["job"]
	label, ok := r.label(s, f.job)
	if !ok {
		return nil
	}
	return r.block(s, label, f.job.DefRange(), f.job.Body, ev.base)
}

// parseHCL checks the limits of HCL text and parses it. It returns nil after an error, because later errors would be
// misleading.
func (c *collector) parseHCL(f hcltext.File, text []byte) *hclsyntax.Body {
	top := hcl.Range{Filename: f.Name, Start: hcl.InitialPos, End: hcl.InitialPos}
	if len(text) > MaxSource {
		c.errorf(top, "the file is larger than %d bytes", MaxSource)
		return nil
	}
	tokens, _ := hclsyntax.LexConfig(text, f.Name, hcl.InitialPos)
	if at, message := checkHCL(tokens); message != "" {
		c.errorf(at, "%s", message)
		return nil
	}
	body, diags := f.Parse(text)
	c.addHCL(diags, top)
	return body
}

// fileParts is the top level of a job file.
type fileParts struct {
	variables []declaration
	locals    []*hclsyntax.Attribute
	job       *hclsyntax.Block
}

func (c *collector) splitFile(body *hclsyntax.Body, source hcltext.File) fileParts {
	var f fileParts
	root := rootSchema()
	if c.rejectOtherKind(body, source) {
		return f
	}
	for _, a := range sortedAttributes(body) {
		c.errorf(a.NameRange, "unknown name %q at the top of the file; it may have job, variable, variables and locals",
			a.Name)
	}
	unknown := false
	for _, b := range body.Blocks {
		switch b.Type {
		case "variable":
			if d, ok := c.declaration(b); ok {
				f.variables = append(f.variables, d)
			}
		case "variables":
			f.variables = append(f.variables, c.shortDeclarations(b)...)
		case "locals":
			f.locals = append(f.locals, c.onlyAttributes(b)...)
		case "job":
			if f.job != nil {
				c.errorf(b.DefRange(), "a file may define only one job; the first is on line %d",
					f.job.TypeRange.Start.Line)
				continue
			}
			f.job = b
		default:
			unknown = true // it may be a misspelled job block
			c.errorf(b.TypeRange, "unknown block %q at the top of the file%s", b.Type, didYouMean(b.Type, root.names))
		}
	}
	if f.job == nil && !unknown {
		top := hcl.Range{Filename: source.Name, Start: hcl.InitialPos, End: hcl.InitialPos}
		if len(bytes.TrimSpace(c.files[source.Name])) == 0 {
			c.error(top, source.Help, "the file is empty")
		} else {
			c.extraErrorf(top, `the file has no job "name" { … }`)
		}
	}
	return f
}

// rejectOtherKind reports whether an HCL file is something other than a job file. If so, it adds an error that names
// the file's kind.
func (c *collector) rejectOtherKind(body *hclsyntax.Body, source hcltext.File) bool {
	kind := hcltext.KindOf(body)
	if len(body.Blocks) == 0 && len(body.Attributes) > 0 && kind == "" {
		kind = "a variable file"
		source.Help = "Pass it with --var-file, together with a job file."
	}
	if kind == "" || kind == hcltext.JobFile {
		return false
	}
	c.addHCL(source.WrongKind(kind), hcl.Range{})
	return true
}

// onlyAttributes returns the attributes of a block, and reports errors for labels and nested blocks.
func (c *collector) onlyAttributes(b *hclsyntax.Block) []*hclsyntax.Attribute {
	if len(b.Labels) > 0 {
		c.errorf(b.LabelRanges[0], "%s takes no label", b.Type)
	}
	for _, inner := range b.Body.Blocks {
		c.errorf(inner.TypeRange, "%s may contain only names and values, not blocks; write %s = …", b.Type, inner.Type)
	}
	return sortedAttributes(b.Body)
}
