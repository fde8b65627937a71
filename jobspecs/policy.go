package jobspecs

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	hcljson "github.com/hashicorp/hcl/v2/json"
	"github.com/zclconf/go-cty/cty"

	"github.com/drover-io/drover/jobspecs/hcltext"
	"github.com/drover-io/drover/state"
)

// ParsePolicy parses an ACL policy in Nomad's HCL syntax, its JSON equivalent, or the API's JSON format. capabilities
// lists those that a namespace rule may grant. The policy is nil if and only if the diagnostics contain errors. A
// policy file has no name, so the caller must set it.
func ParsePolicy(src Source, capabilities []string) (*state.ACLPolicy, Diagnostics) {
	newReader := func() *policyReader {
		return &policyReader{collector: newCollector(), capabilities: capabilities, policy: &state.ACLPolicy{},
			lines: map[string]int{}}
	}
	f := hcltext.File{Name: src.Name, Kind: hcltext.PolicyFile,
		Help: `Policies are written in HCL: namespace "shop" { policy = "read" }`}

	r := newReader()
	r.read(f, src.Data)
	if r.hasErrors() { // of two failures, that of HCL 2 is more precise, unless it is about the syntax
		legacy := newReader()
		if legacy.readHCL1(f, src.Data) && (!legacy.hasErrors() || r.invalidSyntax) {
			r = legacy
		}
	}

	if r.hasErrors() {
		return nil, r.diagnostics()
	}
	return r.policy, r.diagnostics()
}

// policyReader fills in a policy while it reads the file.
type policyReader struct {
	*collector
	capabilities  []string
	policy        *state.ACLPolicy
	lines         map[string]int // line of each block by type, to detect duplicates
	invalidSyntax bool           // the file is not HCL 2
}

// readHCL1 reads a file in HCL 1, and reports whether it has that syntax.
func (r *policyReader) readHCL1(f hcltext.File, data []byte) bool {
	text, ok := r.decodeText(f, data)
	if !ok {
		return false
	}
	body := f.ParseHCL1(text)
	if body != nil {
		r.body(body)
	}
	return body != nil
}

func (r *policyReader) read(f hcltext.File, data []byte) {
	text, ok := r.decodeText(f, data)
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
		r.addHCL(diags, top)
		body = file.Body
	} else if parsed := r.parseHCL(f, text); parsed != nil {
		if kind := hcltext.KindOf(parsed); kind != "" && kind != f.Kind {
			r.addHCL(f.WrongKind(kind), top)
			return
		}
		body = parsed
	}
	r.invalidSyntax = body == nil
	if !r.hasErrors() {
		r.body(body)
	}
}

// apiPolicy reads the output of `drover acl policy info --json`.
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

// policyBlocks returns the schema of a policy's top-level blocks.
func policyBlocks() *hcl.BodySchema {
	s := &hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "semantics"}}}
	for _, name := range []string{"node", "agent", "operator", "image", "volume", "quota", "plugin", "sentinel"} {
		s.Blocks = append(s.Blocks, hcl.BlockHeaderSchema{Type: name})
	}
	for _, name := range []string{"namespace", "host_volume", "node_pool"} {
		s.Blocks = append(s.Blocks, hcl.BlockHeaderSchema{Type: name, LabelNames: []string{"name"}})
	}
	return s
}

func (r *policyReader) body(body hcl.Body) {
	content, diags := body.Content(policyBlocks())
	r.addHCL(diags, body.MissingItemRange())
	r.policy.Semantics = r.enum(content.Attributes["semantics"], []string{state.SemanticsNomad, state.SemanticsDrover})
	for _, b := range content.Blocks {
		if line := r.lines[b.Type]; line > 0 {
			r.errorf(b.DefRange, "%s is already defined on line %d: merge the two blocks", b.Type, line)
			continue
		}
		if len(b.Labels) == 0 { // rules with the same label add up
			r.lines[b.Type] = r.line(b.DefRange)
		}
		switch b.Type {
		case "namespace":
			r.namespace(b)
		case "host_volume":
			r.hostVolume(b)
		case "operator":
			r.operator(b)
		default:
			r.area(b)
		}
	}
	if len(content.Blocks) == 0 {
		r.errorf(body.MissingItemRange(), `the policy allows nothing: write namespace "name" { policy = "read" }`)
	}
}

// area reads a cluster-wide block such as node or agent.
func (r *policyReader) area(b *hcl.Block) {
	target := map[string]*string{"node": &r.policy.Node, "agent": &r.policy.Agent,
		"image": &r.policy.Image, "volume": &r.policy.Volume}[b.Type]
	schema := &hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "policy", Required: target != nil}}}
	allowed := []string{state.AccessRead, state.AccessWrite, state.AccessDeny}
	if target == nil {
		schema.Attributes = append(schema.Attributes, hcl.AttributeSchema{Name: "capabilities"})
		allowed = append(allowed, "list")
	}
	content, diags := b.Body.Content(schema)
	r.addHCL(diags, b.DefRange)
	word := r.enum(content.Attributes["policy"], allowed)
	if target != nil {
		*target = word
		return
	}
	r.warnf(b.DefRange, "%s has no effect: %s", b.Type, map[string]string{
		"quota":     `all users can read the quotas of their namespaces; operator { policy = "write" } can change them`,
		"sentinel":  "Sentinel is not supported",
		"plugin":    "whoever may read volumes may also read plugins",
		"node_pool": `node pools are covered by the node block: node { policy = "write" }`,
	}[b.Type])
}

// operator reads the operator block, which in Nomad can also list capabilities.
func (r *policyReader) operator(b *hcl.Block) {
	content, diags := b.Body.Content(&hcl.BodySchema{
		Attributes: []hcl.AttributeSchema{{Name: "policy"}, {Name: "capabilities"}}})
	r.addHCL(diags, b.DefRange)
	r.policy.Operator = r.enum(content.Attributes["policy"],
		[]string{state.AccessRead, state.AccessWrite, state.AccessDeny})

	r.eachString(content.Attributes["capabilities"], func(word string, at hcl.Range) {
		if word == state.AccessDeny {
			r.policy.Operator = word
			r.warnf(at, `deny revokes all operator access, like policy = "deny"`)
		} else {
			r.warnf(at, `%s has no effect: operator has only policy = "read" or "write"`, word)
		}
	})
}

func (r *policyReader) namespace(b *hcl.Block) {
	content, diags := b.Body.Content(&hcl.BodySchema{
		Attributes: []hcl.AttributeSchema{{Name: "policy"}, {Name: "capabilities"}},
		Blocks:     []hcl.BlockHeaderSchema{{Type: "variables"}},
	})
	r.addHCL(diags, b.DefRange)
	rule := state.NamespaceRule{Name: b.Labels[0], Access: r.enum(content.Attributes["policy"],
		[]string{state.AccessRead, state.AccessWrite, state.AccessScale, state.AccessDeny})}
	r.eachString(content.Attributes["capabilities"], func(word string, at hcl.Range) {
		if r.checkCapability(word, at) {
			rule.Capabilities = append(rule.Capabilities, word)
		}
	})
	for _, v := range content.Blocks {
		rule.Variables = append(rule.Variables, r.variables(v)...)
	}
	r.policy.Namespaces = append(r.policy.Namespaces, rule)
}

// hostVolume reads a host_volume block, which controls how jobs may mount the volumes that match its label.
func (r *policyReader) hostVolume(b *hcl.Block) {
	content, diags := b.Body.Content(&hcl.BodySchema{
		Attributes: []hcl.AttributeSchema{{Name: "policy"}, {Name: "capabilities"}}})
	r.addHCL(diags, b.DefRange)
	granted := []string{r.enum(content.Attributes["policy"],
		[]string{state.AccessRead, state.AccessWrite, state.AccessDeny})}
	r.eachString(content.Attributes["capabilities"], func(word string, at hcl.Range) {
		r.checkOneOf("a capability of host_volume", word, []string{"mount-readonly", "mount-readwrite", "deny"}, at)
		granted = append(granted, word)
	})
	rule := state.HostVolumeRule{Name: b.Labels[0]}
	switch has := func(word string) bool { return slices.Contains(granted, word) }; {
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

// checkCapability reports whether a capability exists. If not, it adds an error or a warning.
func (r *policyReader) checkCapability(name string, at hcl.Range) bool {
	known := append(slices.Clone(r.capabilities), state.AccessDeny)
	if slices.Contains(known, name) {
		return true
	}
	if reason := nomadOnlyReason(name); reason != "" {
		r.warnf(at, "%s has no effect: %s", name, reason)
		return false
	}
	r.error(at, "Valid capabilities are "+strings.Join(known, ", ")+".", "unknown capability %q%s", name,
		didYouMean(name, known))
	return false
}

// nomadOnlyReason explains why a Nomad capability has no effect in Drover. It returns "" for other names.
func nomadOnlyReason(word string) string {
	switch word {
	case "register-job", "deregister-job", "purge-job", "revert-job", "plan-job", "evaluate-job", "stable-job",
		"tag-job-version", "fail-deployment", "pause-deployment", "promote-deployment", "unblock-deployment",
		"cancel-deployment", "set-alloc-health-deployment":
		return "changing jobs and deployments requires submit-job"
	case "force-periodic-job":
		return "starting a run requires dispatch-job"
	case "gc-allocation", "pause-allocation", "delete-service-registration":
		return "the operation is not supported"
	}

	for _, entry := range [][2]string{
		{"host-volume-", `policy = "read" or "write" covers the volumes of the namespace`},
		{"sentinel-override", "Sentinel is not supported"},
		{"list-scaling-policies", "read-job already covers it"}, {"read-scaling-policy", "read-job already covers it"},
		{"read-job-scaling", "read-job already covers it"},
		{"submit-recommendation", "recommendations are not supported"},
	} {
		if word == entry[0] || strings.HasSuffix(entry[0], "-") && strings.HasPrefix(word, entry[0]) {
			return entry[1]
		}
	}
	return ""
}

// variables reads a variables block: path "…" { capabilities = […] }.
func (r *policyReader) variables(b *hcl.Block) []state.VariableRule {
	content, diags := b.Body.Content(&hcl.BodySchema{
		Blocks: []hcl.BlockHeaderSchema{{Type: "path", LabelNames: []string{"pattern"}}}})
	r.addHCL(diags, b.DefRange)
	allowed := []string{state.VariableList, state.VariableRead, state.VariableWrite, state.VariableDestroy,
		state.VariableDeny}
	var rules []state.VariableRule
	for _, p := range content.Blocks {
		inner, diags := p.Body.Content(&hcl.BodySchema{
			Attributes: []hcl.AttributeSchema{{Name: "capabilities"}}})
		r.addHCL(diags, p.DefRange)
		rule := state.VariableRule{Path: p.Labels[0], Capabilities: []string{}}
		r.eachString(inner.Attributes["capabilities"], func(word string, at hcl.Range) {
			r.checkOneOf("a capability of variables", word, allowed, at)
			rule.Capabilities = append(rule.Capabilities, word)
		})
		rules = append(rules, rule)
	}
	return rules
}

// enum reads an attribute that must have one of the allowed values. It returns "" if the attribute is absent or not a
// string.
func (r *policyReader) enum(a *hcl.Attribute, allowed []string) string {
	if a == nil {
		return ""
	}
	v, diags := a.Expr.Value(nil)
	r.addHCL(diags, a.Expr.Range())
	if diags.HasErrors() {
		return ""
	}
	if v.IsNull() || v.Type() != cty.String {
		r.errorf(a.Expr.Range(), `%s must be a quoted string: %s = "%s"`, a.Name, a.Name, allowed[0])
		return ""
	}
	r.checkOneOf(a.Name, v.AsString(), allowed, a.Expr.Range())
	return v.AsString()
}

func (r *policyReader) checkOneOf(subject, word string, allowed []string, at hcl.Range) {
	if !slices.Contains(allowed, word) {
		r.errorf(at, "%s must be one of %s, is %q%s", subject, strings.Join(allowed, ", "), word,
			didYouMean(word, allowed))
	}
}

// eachString calls fn for every string in a list attribute.
func (r *policyReader) eachString(a *hcl.Attribute, fn func(word string, at hcl.Range)) {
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
		r.addHCL(diags, e.Range())
		switch {
		case diags.HasErrors():
		case v.IsNull() || v.Type() != cty.String:
			r.errorf(e.Range(), "%s must contain only quoted strings", a.Name)
		default:
			fn(v.AsString(), e.Range())
		}
	}
}
