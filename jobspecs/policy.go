package jobspecs

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	hcljson "github.com/hashicorp/hcl/v2/json"
	"github.com/zclconf/go-cty/cty"

	"github.com/drover-io/drover/internal/hcltext"
	"github.com/drover-io/drover/state"
)

// ParsePolicy reads an access policy: HCL as Nomad's users write it, the same in JSON, or the JSON of the API.
// capabilities are those that a namespace may grant. The policy is nil exactly when the diagnostics have errors. A file
// names no policy: that is up to the caller.
func ParsePolicy(src Source, capabilities []string) (*state.ACLPolicy, Diagnostics) {
	c := newCollector()
	r := &policyReader{collector: c, capabilities: capabilities, policy: &state.ACLPolicy{}, lines: map[string]int{}}
	r.read(hcltext.File{Name: src.Name, What: hcltext.PolicyFile,
		Help: `Policies are written in HCL: namespace "shop" { policy = "read" }`}, src.Data)
	if c.hasErrors() {
		return nil, c.take()
	}
	return r.policy, c.take()
}

// policyReader fills in a policy while it reads the file.
type policyReader struct {
	*collector
	capabilities []string
	policy       *state.ACLPolicy
	lines        map[string]int // where blocks stand, by their names
}

func (r *policyReader) read(f hcltext.File, data []byte) {
	text, ok := r.text(f, data)
	top := hcl.Range{Filename: f.Name, Start: hcl.InitialPos, End: hcl.InitialPos}
	switch {
	case !ok:
		return
	case len(bytes.TrimSpace(text)) == 0:
		r.error(top, f.Help, "the file is empty")
		return
	}
	var body hcl.Body
	if isJSON(text) {
		if v := r.parseJSONText(f.Name, text); v == nil || v.member("Name") != nil || v.member("Namespaces") != nil {
			r.apiPolicy(v, text, top)
			return
		}
		file, diags := hcljson.Parse(text, f.Name)
		r.hcl(diags, top)
		body = file.Body
	} else if parsed := r.syntax(f, text); parsed != nil {
		if what := hcltext.KindOf(parsed); what != "" && what != f.What {
			r.hcl(f.Is(what), top)
			return
		}
		body = parsed
	}
	if !r.hasErrors() {
		r.body(body)
	}
}

// apiPolicy reads what `drover acl policy info --json` writes.
func (r *policyReader) apiPolicy(v *jsonValue, text []byte, top hcl.Range) {
	if v == nil {
		return
	}
	var in struct {
		state.ACLPolicy
		BuiltIn bool
	}
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&in); err != nil {
		r.errorf(top, "%s", strings.TrimPrefix(err.Error(), "json: "))
		return
	}
	in.CreateIndex, in.ModifyIndex = 0, 0
	*r.policy = in.ACLPolicy
}

// policyBlocks are the blocks of a policy, with whether they have a label.
func policyBlocks() *hcl.BodySchema {
	s := &hcl.BodySchema{}
	for _, name := range []string{"node", "agent", "operator", "image", "volume", "quota", "plugin"} {
		s.Blocks = append(s.Blocks, hcl.BlockHeaderSchema{Type: name})
	}
	for _, name := range []string{"namespace", "host_volume", "node_pool"} {
		s.Blocks = append(s.Blocks, hcl.BlockHeaderSchema{Type: name, LabelNames: []string{"name"}})
	}
	return s
}

func (r *policyReader) body(body hcl.Body) {
	content, diags := body.Content(policyBlocks())
	r.hcl(diags, body.MissingItemRange())
	for _, b := range content.Blocks {
		title := strings.Join(append([]string{b.Type}, b.Labels...), " ")
		if line := r.lines[title]; line > 0 {
			r.errorf(b.DefRange, "%s stands on line %d already: put both into one block", title, line)
			continue
		}
		r.lines[title] = r.line(b.DefRange)
		switch b.Type {
		case "namespace":
			r.namespace(b)
		case "host_volume":
			r.hostVolume(b)
		default:
			r.area(b)
		}
	}
	if len(content.Blocks) == 0 {
		r.errorf(body.MissingItemRange(), `the policy allows nothing: write namespace "name" { policy = "read" }`)
	}
}

// area reads a block that is about something of the whole cluster.
func (r *policyReader) area(b *hcl.Block) {
	own := map[string]*string{"node": &r.policy.Node, "agent": &r.policy.Agent, "operator": &r.policy.Operator,
		"image": &r.policy.Image, "volume": &r.policy.Volume}[b.Type]
	schema := &hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "policy", Required: own != nil}}}
	words := []string{state.AccessRead, state.AccessWrite, state.AccessDeny}
	if own == nil {
		schema.Attributes = append(schema.Attributes, hcl.AttributeSchema{Name: "capabilities"})
		words = append(words, "list")
	}
	content, diags := b.Body.Content(schema)
	r.hcl(diags, b.DefRange)
	word := r.word(content.Attributes["policy"], words)
	if own != nil {
		*own = word
		return
	}
	r.warnf(b.DefRange, "%s has no effect: %s", b.Type, map[string]string{
		"quota":     `everybody reads the quotas of their namespaces; operator { policy = "write" } changes them`,
		"plugin":    "volumes have no plugins",
		"node_pool": `node pools go with the nodes: node { policy = "write" }`,
	}[b.Type])
}

func (r *policyReader) namespace(b *hcl.Block) {
	content, diags := b.Body.Content(&hcl.BodySchema{
		Attributes: []hcl.AttributeSchema{{Name: "policy"}, {Name: "capabilities"}},
		Blocks:     []hcl.BlockHeaderSchema{{Type: "variables"}},
	})
	r.hcl(diags, b.DefRange)
	rule := state.NamespaceRule{Name: b.Labels[0], Access: r.word(content.Attributes["policy"],
		[]string{state.AccessRead, state.AccessWrite, state.AccessScale, state.AccessDeny})}
	r.each(content.Attributes["capabilities"], func(word string, at hcl.Range) {
		if r.grants(word, at) {
			rule.Capabilities = append(rule.Capabilities, word)
		}
	})
	for _, v := range content.Blocks {
		rule.Variables = append(rule.Variables, r.variables(v)...)
	}
	r.policy.Namespaces = append(r.policy.Namespaces, rule)
}

// hostVolume reads how jobs may mount the volumes that match the block's label.
func (r *policyReader) hostVolume(b *hcl.Block) {
	content, diags := b.Body.Content(&hcl.BodySchema{
		Attributes: []hcl.AttributeSchema{{Name: "policy"}, {Name: "capabilities"}}})
	r.hcl(diags, b.DefRange)
	words := []string{r.word(content.Attributes["policy"],
		[]string{state.AccessRead, state.AccessWrite, state.AccessDeny})}
	r.each(content.Attributes["capabilities"], func(word string, at hcl.Range) {
		r.oneOf("a capability of host_volume", word, []string{"mount-readonly", "mount-readwrite", "deny"}, at)
		words = append(words, word)
	})
	rule := state.HostVolumeRule{Name: b.Labels[0]}
	switch has := func(word string) bool { return slices.Contains(words, word) }; {
	case has(state.AccessDeny):
		rule.Access = state.AccessDeny
	case has(state.AccessWrite), has("mount-readwrite"):
		rule.Access = state.AccessWrite
	case has(state.AccessRead), has("mount-readonly"):
		rule.Access = state.AccessRead
	default: // it grants nothing
		rule.Access = state.AccessDeny
	}
	r.policy.HostVolumes = append(r.policy.HostVolumes, rule)
}

// grants reports whether there is a capability, and says so if not.
func (r *policyReader) grants(word string, at hcl.Range) bool {
	known := append(slices.Clone(r.capabilities), state.AccessDeny)
	if slices.Contains(known, word) {
		return true
	}
	if why := foreignCapability(word); why != "" {
		r.warnf(at, "%s has no effect: %s", word, why)
		return false
	}
	r.error(at, "It may be one of "+strings.Join(known, ", ")+".", "there is no capability %q%s", word,
		didYouMean(word, known))
	return false
}

// foreignCapability says why one of Nomad's means nothing here, "" for a word that is none.
func foreignCapability(word string) string {
	for _, of := range [][2]string{
		{"csi-", "there are no CSI volumes"},
		{"host-volume-", `policy = "read" or "write" covers the volumes of the namespace`},
		{"sentinel-override", "there is no Sentinel"},
		{"list-scaling-policies", "there is no autoscaler"}, {"read-scaling-policy", "there is no autoscaler"},
		{"read-job-scaling", "read-job is all that it needs"},
		{"submit-recommendation", "there are no recommendations"},
	} {
		if word == of[0] || strings.HasSuffix(of[0], "-") && strings.HasPrefix(word, of[0]) {
			return of[1]
		}
	}
	return ""
}

// variables reads a variables block: path "…" { capabilities = […] }.
func (r *policyReader) variables(b *hcl.Block) []state.VariableRule {
	content, diags := b.Body.Content(&hcl.BodySchema{
		Blocks: []hcl.BlockHeaderSchema{{Type: "path", LabelNames: []string{"pattern"}}}})
	r.hcl(diags, b.DefRange)
	words := []string{state.VariableList, state.VariableRead, state.VariableWrite, state.VariableDestroy,
		state.VariableDeny}
	var rules []state.VariableRule
	for _, p := range content.Blocks {
		inner, diags := p.Body.Content(&hcl.BodySchema{
			Attributes: []hcl.AttributeSchema{{Name: "capabilities", Required: true}}})
		r.hcl(diags, p.DefRange)
		rule := state.VariableRule{Path: p.Labels[0], Capabilities: []string{}}
		r.each(inner.Attributes["capabilities"], func(word string, at hcl.Range) {
			r.oneOf("a capability of variables", word, words, at)
			rule.Capabilities = append(rule.Capabilities, word)
		})
		rules = append(rules, rule)
	}
	return rules
}

// word reads an attribute that is one of a few words; "" where there is none.
func (r *policyReader) word(a *hcl.Attribute, words []string) string {
	if a == nil {
		return ""
	}
	v, diags := a.Expr.Value(nil)
	r.hcl(diags, a.Expr.Range())
	if diags.HasErrors() {
		return ""
	}
	if v.IsNull() || v.Type() != cty.String {
		r.errorf(a.Expr.Range(), `%s must be text in quotes: %s = "%s"`, a.Name, a.Name, words[0])
		return ""
	}
	r.oneOf(a.Name, v.AsString(), words, a.Expr.Range())
	return v.AsString()
}

func (r *policyReader) oneOf(what, word string, words []string, at hcl.Range) {
	if !slices.Contains(words, word) {
		r.errorf(at, "%s must be one of %s, is %q%s", what, strings.Join(words, ", "), word, didYouMean(word, words))
	}
}

// each calls take for every text of a list.
func (r *policyReader) each(a *hcl.Attribute, take func(word string, at hcl.Range)) {
	if a == nil {
		return
	}
	list, diags := hcl.ExprList(a.Expr)
	if diags.HasErrors() {
		r.errorf(a.Expr.Range(), `%s must be a list: %s = ["read-job"]`, a.Name, a.Name)
		return
	}
	for _, e := range list {
		v, diags := e.Value(nil)
		r.hcl(diags, e.Range())
		switch {
		case diags.HasErrors():
		case v.IsNull() || v.Type() != cty.String:
			r.errorf(e.Range(), "%s must be texts in quotes", a.Name)
		default:
			take(v.AsString(), e.Range())
		}
	}
}
