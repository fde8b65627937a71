package jobspecs

import (
	"bytes"
	"encoding/json"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/drover-io/drover/internal/hcltext"
	"github.com/drover-io/drover/state"
)

// Source is a text with the name that diagnostics call it by.
type Source struct {
	Name string
	Data []byte
}

// Inputs is what a job file gets from outside. Of several values for one variable the last of this order wins: the
// default in the file, Env, VarFiles, Vars.
type Inputs struct {
	VarFiles []Source // files of name = value, HCL or JSON; later ones win
	Vars     []string // name=value, as on a command line; later ones win
	// the environment as os.Environ returns it: DROVER_VAR_name, then NOMAD_VAR_name; read by env() too, which is
	// refused where this is nil
	Env []string
	// a value in VarFiles or Vars for a variable that the file does not declare is an error, otherwise ignored
	Strict  bool
	BaseDir string // what relative paths of file functions start from; "" forbids those functions
	Check   Check  // what others have to say about the job, such as its drivers; nil means nothing
}

// Check looks at a job that is valid as far as this package knows. What it finds is reported at the place in the file
// that the fields name.
type Check func(j *state.Job) (problems, warnings []*state.FieldError)

// Parse reads a job file: HCL, or, when its first character is "{", JSON in the form of HCL or of the API. The job is
// nil exactly when the diagnostics have errors. Sizes, nesting and the work of evaluation are bounded; wall time is the
// caller's to bound.
func Parse(src Source, in Inputs) (*state.Job, Diagnostics) {
	c := newCollector()
	c.examine, c.byHand = in.Check, true
	if src.Name == "" {
		src.Name = "job"
	}
	return c.finish(c.read(jobFile(src.Name), src.Data, in))
}

func jobFile(name string) hcltext.File {
	return hcltext.File{Name: name, What: hcltext.JobFile,
		Help: "Jobs are written in HCL; `drover job init` writes an example."}
}

// read reads a job file into the tree of its job; nil when there is none.
func (c *collector) read(f hcltext.File, data []byte, in Inputs) *node {
	data, ok := c.text(f, data)
	if !ok {
		return nil
	}
	if !isJSON(data) {
		return c.evaluate(c.syntax(f, data), f, in)
	}
	v := c.parseJSONText(f.Name, data)
	switch {
	case v == nil:
		return nil
	case inHCLForm(v):
		return c.evaluate(c.bodyOf(v, f.Name), f, in)
	case v.member("ID") == nil && v.member("Job") == nil && hcltext.Kind(data) != "":
		c.hcl(f.Is(hcltext.Kind(data)), hcl.Range{})
		return nil
	}
	c.noVariables(in)
	return c.apiJob(v, data)
}

// text decodes a file. It is false when that is impossible, which has been said.
func (c *collector) text(f hcltext.File, data []byte) ([]byte, bool) {
	data, diags := f.Decode(data)
	c.files[f.Name] = data
	c.hcl(diags, hcl.Range{Filename: f.Name})
	return data, !diags.HasErrors()
}

// isJSON reports whether text is meant as JSON. HCL never begins with a brace; what begins with a bracket may be TOML.
func isJSON(text []byte) bool {
	text = bytes.TrimSpace(text)
	return bytes.HasPrefix(text, []byte("{")) || bytes.HasPrefix(text, []byte("[")) && json.Valid(text)
}

// ParseJSON reads a job in the JSON of the API, alone or as the member Job of an object. Defaults are filled in; what
// json.Marshal makes of a state.Job comes back as an equal one. Names that the table does not have are errors.
func ParseJSON(data []byte) (*state.Job, Diagnostics) {
	const name = "job.json"
	c := newCollector()
	data, ok := c.text(jobFile(name), data)
	if !ok {
		return c.finish(nil)
	}
	return c.finish(c.apiJob(c.parseJSONText(name, data), data))
}

// apiJob reads a job in the JSON of the API; nil when there is none.
func (c *collector) apiJob(v *jsonValue, text []byte) *node {
	if v == nil {
		return nil
	}
	return (&jsonReader{collector: c, src: text}).job(v)
}

// finish turns a tree into a job.
func (c *collector) finish(n *node) (*state.Job, Diagnostics) {
	var j *state.Job
	if n != nil {
		c.shape(n)
		j = c.build(n)
	}
	return j, c.take()
}

// noVariables refuses variables for a job that cannot have any.
func (c *collector) noVariables(in Inputs) {
	if in.Strict {
		for _, v := range in.Vars {
			name, _, _ := cutVar(v)
			file := "-var " + name
			c.files[file] = []byte(v)
			c.errorf(hcl.Range{Filename: file, End: hcl.Pos{Byte: len(v)}}, "a job in JSON has no variables")
		}
	}
}

// evaluate turns the syntax of a job file into the tree of its job; nil when there is none.
func (c *collector) evaluate(body *hclsyntax.Body, source hcltext.File, in Inputs) *node {
	if body == nil {
		return nil
	}
	f := c.file(body, source)
	ev := &evaluator{collector: c, meter: &meter{left: MaxWork}, warnedOf: map[string]bool{},
		bad:   map[string]struct{}{},
		known: map[string][]string{}}
	ev.meter.watch(body)
	ev.base = &hcl.EvalContext{Functions: functions(in, ev)}
	ev.variables(f.variables, in)
	ev.localValues(f.locals)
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

// syntax parses HCL text after it has passed the bounds; nil after an error, because what follows from one says
// nothing.
func (c *collector) syntax(f hcltext.File, text []byte) *hclsyntax.Body {
	top := hcl.Range{Filename: f.Name, Start: hcl.InitialPos, End: hcl.InitialPos}
	if len(text) > MaxSource {
		c.errorf(top, "the file has more than %d bytes", MaxSource)
		return nil
	}
	tokens, _ := hclsyntax.LexConfig(text, f.Name, hcl.InitialPos)
	if at, message := checkHCL(tokens); message != "" {
		c.errorf(at, "%s", message)
		return nil
	}
	body, diags := f.Parse(text)
	c.hcl(diags, top)
	return body
}

// fileParts is the top level of a job file.
type fileParts struct {
	variables []declaration
	locals    []*hclsyntax.Attribute
	job       *hclsyntax.Block
}

func (c *collector) file(body *hclsyntax.Body, source hcltext.File) fileParts {
	var f fileParts
	root := rootSchema()
	if c.isOther(body, source) {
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
				c.errorf(b.DefRange(), "a file has one job; the first is on line %d", f.job.TypeRange.Start.Line)
				continue
			}
			f.job = b
		default:
			unknown = true // it may have been the job
			c.errorf(b.TypeRange, "unknown block %q at the top of the file%s", b.Type, didYouMean(b.Type, root.names))
		}
	}
	if f.job == nil && !unknown {
		top := hcl.Range{Filename: source.Name, Start: hcl.InitialPos, End: hcl.InitialPos}
		if len(bytes.TrimSpace(c.files[source.Name])) == 0 {
			c.error(top, source.Help, "the file is empty")
		} else {
			c.also(top, `the file has no job "name" { … }`)
		}
	}
	return f
}

// isOther reports whether a file in HCL is no job file, and says what it is.
func (c *collector) isOther(body *hclsyntax.Body, source hcltext.File) bool {
	what := hcltext.KindOf(body)
	if len(body.Blocks) == 0 && len(body.Attributes) > 0 && what == "" {
		what = "a file of variables"
		source.Help = "Pass it with -var-file, beside a job file."
	}
	if what == "" || what == hcltext.JobFile {
		return false
	}
	c.hcl(source.Is(what), hcl.Range{})
	return true
}

// onlyAttributes returns the attributes of a block that may have nothing else.
func (c *collector) onlyAttributes(b *hclsyntax.Block) []*hclsyntax.Attribute {
	if len(b.Labels) > 0 {
		c.errorf(b.LabelRanges[0], "%s takes no label", b.Type)
	}
	for _, inner := range b.Body.Blocks {
		c.errorf(inner.TypeRange, "%s holds names and values only, not blocks; write %s = …", b.Type, inner.Type)
	}
	return sortedAttributes(b.Body)
}
