package jobspecs

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/drover-io/drover/state"
)

// Earlier releases ignored identity blocks, whatever they contained. A block with a mistake therefore is no error: it
// is ignored with a warning.

// readIdentity adds the block that read returns to a task, unless reading it causes errors. Those become warnings.
func (c *collector) readIdentity(task *node, read func() *node) {
	diagnostics, errors := len(c.list), len(c.errors)
	block := read()
	if len(c.errors) == errors && block != nil {
		c.adopt(task, block)
		return
	}
	c.errors = c.errors[:errors]
	for i := diagnostics; i < len(c.list); i++ {
		if d := &c.list[i]; d.Severity == Error {
			d.Severity, d.Message = Warning, "identity is ignored: "+d.Message
		}
	}
}

// identity reads an identity block. Exceeding a limit remains an error, because the rest of the file is then not read.
func (r *hclReader) identity(task *node, s *schema, b *hclsyntax.Block, ctx *hcl.EvalContext) {
	r.readIdentity(task, func() *node {
		r.label(s, b)
		return r.block(s, "", b.DefRange(), b.Body, ctx)
	})
	if (r.limitReported || r.blocks > MaxBlocks) && !r.hasErrors() {
		r.errorf(b.DefRange(), "the job exceeds a limit of the parser in this block")
	}
}

// identities reads Identity, in which Nomad's clients send the default identity, or the list Identities.
func (r *jsonReader) identities(task *node, s *schema, m member, path string) {
	if m.value.kind != '[' {
		if isUnsetMember(m.value, "Env") && isUnsetMember(m.value, "File") {
			return // every task that Nomad exports has this
		}
		r.readIdentity(task, func() *node { return r.node(s, m.value, path+".") })
		return
	}
	for i, e := range m.value.list[:min(len(m.value.list), state.MaxIdentities+1)] {
		r.readIdentity(task, func() *node { return r.node(s, e, fmt.Sprintf("%s[%d].", path, i)) })
	}
}

func isUnsetMember(v *jsonValue, name string) bool {
	return v.member(name) == nil || isZero(v.member(name))
}

// normalizeIdentities removes the identities of a task that are invalid or that give it nothing.
func (c *collector) normalizeIdentities(task *node) {
	seen := map[string]bool{}
	task.children = slices.DeleteFunc(task.children, func(k *node) bool {
		if k.Path != "identity" {
			return false
		}
		w := c.identityOf(k)
		switch err := w.Validate(); {
		case !w.Env && !w.File: // Nomad adds such identities to the jobs that it stores
			if c.handwritten {
				c.warnf(k.at, "identity has no effect: set env = true or file = true to give the task its token")
			}
		case err != nil:
			c.warnf(k.at, "identity is ignored: %s", strings.ReplaceAll(err.Error(), "\n", "; "))
		case seen[w.EnvName()]:
			c.warnf(k.at, "identity is ignored: the task already has one named %q", w.Name)
		case len(seen) == state.MaxIdentities:
			c.warnf(k.at, "identity is ignored: a task can have at most %d", state.MaxIdentities)
		default:
			seen[w.EnvName()] = true
			c.warnIdentity(k, w)
			return false
		}
		return true
	})
}

// identityOf returns the identity that a block describes, after it has adjusted the block's lifetime and signal.
func (c *collector) identityOf(k *node) *state.WorkloadIdentity {
	w := &state.WorkloadIdentity{
		Name: cmp.Or(k.str("name"), state.DefaultIdentity), Env: k.attrs["env"].value == true,
		File: k.attrs["file"].value == true, Filepath: k.str("filepath"), ChangeMode: k.str("change_mode"),
		ChangeSignal: strings.ToUpper(k.str("change_signal")),
	}
	w.Audience, _ = k.attrs["aud"].value.([]string)
	if w.ChangeSignal != "" {
		k.attrs["change_signal"] = attr{value: w.ChangeSignal, at: k.attrs["change_signal"].at}
	}
	if ttl, _ := k.attrs["ttl"].value.(int64); ttl > 0 {
		w.TTL = min(max(time.Duration(ttl), state.MinIdentityTTL), state.MaxIdentityTTL)
		if w.TTL != time.Duration(ttl) {
			at := k.attrs["ttl"].at
			c.warnf(at, "identity.ttl is out of range; %s is used instead", w.TTL)
			k.attrs["ttl"] = attr{value: int64(w.TTL), at: at}
		}
	}
	return w
}

// warnIdentity warns about the settings of a valid identity that do not do what their author expects.
func (c *collector) warnIdentity(k *node, w *state.WorkloadIdentity) {
	if w.Name == state.DefaultIdentity {
		if len(w.Audience) > 0 && !slices.Equal(w.Audience, w.Audiences()) {
			c.ignore(k, "aud", "the default identity is for the cluster's API; give the identity a name")
		}
		delete(k.attrs, "aud")
	} else if len(w.Audience) == 0 && c.handwritten {
		c.warnf(k.at, "identity %q has no aud, so services cannot tell whether its token is meant for them", w.Name)
	}
	if !w.File && w.Filepath != "" {
		c.ignore(k, "filepath", "it requires file = true")
	}
	if w.Env && w.TTL > 0 && w.ChangeMode != state.ChangeRestart && c.handwritten {
		c.warnf(k.at, `the token in the environment expires after %s; set change_mode = "restart", or read it from `+
			"its file", w.TTL)
	}
}
