package pinning

import (
	"bytes"
	"cmp"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/hashicorp/go-envparse"

	"github.com/drover-io/drover/internal/feature"
	"github.com/drover-io/drover/internal/task/taskconfig"
	"github.com/drover-io/drover/internal/task/templates"
	"github.com/drover-io/drover/state"
)

var (
	// expression matches ${name} and ${name["item"]}.
	expression = regexp.MustCompile(`\$?\$\{\s*([A-Za-z_][\w.-]*)\s*(?:\[\s*"([^"\]]*)"\s*\])?\s*\}`)
	// secretRead matches the call with which the template of a secret block reads its variable.
	secretRead = regexp.MustCompile(`(?:nomadVar|droverSecretEnv) ("(?:[^"\\]|\\.)*")`)
)

// MaxPassword limits a password, in bytes. Those of cloud registries are tokens or key files.
const MaxPassword = 16 << 10

// maxExpressions keeps a small job from expanding to a huge password on the leader.
const maxExpressions = 4

// auth evaluates a task's auth block. It reports false if a value is missing, or known only on a node. Nothing of such
// a block may be sent, because registries lock accounts after wrong logins.
func (r *Resolver) auth(j *state.Job, g *state.TaskGroup, t *state.Task) (_ taskconfig.Credentials, complete bool) {
	complete = true
	rendered := sync.OnceValue(func() map[string]string { return r.renderEnv(j, g, t) })
	fromEnv := func(m string) string { // its values may refer to secrets
		name := expression.FindStringSubmatch(m)[1]
		if value, ok := t.Env[name]; ok && rendered()[name] == "" && !strings.HasPrefix(m, "$$") {
			return value
		}
		return m
	}
	replace := func(m string) string {
		parts := expression.FindStringSubmatch(m)
		name, isSecret := strings.CutPrefix(strings.TrimSuffix(parts[1]+"."+parts[2], "."), state.SecretPrefix)
		var value string
		if isSecret {
			value = r.secret(j, g, t, name)
		} else {
			value = cmp.Or(rendered()[name], j.StaticEnv(g, t)[name])
		}
		complete = complete && value != "" && !strings.HasPrefix(m, "$$")
		return value
	}

	auth := taskconfig.AuthOf(t.Config)
	for _, field := range []*string{&auth.Username, &auth.Password} {
		for _, step := range []func(string) string{fromEnv, replace} {
			if strings.Count(*field, "${") > maxExpressions {
				return taskconfig.Credentials{}, false
			}
			*field = expression.ReplaceAllStringFunc(*field, step)
		}
		complete = complete && len(*field) <= MaxPassword
	}
	if !complete {
		return taskconfig.Credentials{}, false
	}
	return auth, true
}

// secret returns the value of LABEL.ITEM, or "".
func (r *Resolver) secret(j *state.Job, g *state.TaskGroup, t *state.Task, name string) string {
	label, item, _ := strings.Cut(name, ".")
	path := secretPath(t, label)
	if path == "" || !r.Snapshot.TemplateAccess(j, g, t).Reads(j.Namespace, path) {
		return ""
	}
	return r.Variable(j.Namespace, path)[item]
}

var errOnlyOnNode = errors.New("only the task's node can read this")

// renderEnv returns the environment that a task's templates set from the job and the variables of its namespace. It
// skips templates that fail: the node reports their errors, which may quote secrets.
func (r *Resolver) renderEnv(j *state.Job, g *state.TaskGroup, t *state.Task) map[string]string {
	static, access := j.StaticEnv(g, t), r.Snapshot.TemplateAccess(j, g, t)
	read := func(function string, args ...string) (any, error) {
		switch {
		case len(args) != 1:
		case function == "env" && static[args[0]] != "":
			return static[args[0]], nil
		case function == "variable" && access.Reads(j.Namespace, args[0]):
			if items := r.Variable(j.Namespace, args[0]); items != nil {
				return &templates.Variable{Namespace: j.Namespace, Path: args[0], Items: items}, nil
			}
			return nil, nil
		}
		return nil, errOnlyOnNode
	}

	env := map[string]string{}
	for _, tpl := range t.Templates {
		if !tpl.Envvars {
			continue
		}
		text := templates.Template{Text: tpl.EmbeddedTmpl, Left: tpl.LeftDelim, Right: tpl.RightDelim}
		text.Strict = tpl.ErrMissingKey
		if out, err := r.Render(j, text, read); err == nil {
			own, _ := envparse.Parse(bytes.NewReader(out.Text))
			maps.Copy(env, own)
		}
	}
	return env
}

// secretPath returns the variable of a task's secret block, or "".
func secretPath(t *state.Task, label string) string {
	for _, tpl := range t.Templates {
		if tpl.DestPath != "secrets/."+label+".env" {
			continue
		}
		if call := secretRead.FindStringSubmatch(tpl.EmbeddedTmpl); call != nil {
			path, _ := strconv.Unquote(call[1]) // "" if it is invalid
			return path
		}
	}
	return ""
}

// UsesRegistry reports whether a task of a group may pull from a registry. j may be nil.
func UsesRegistry(j *state.Job, group, host string) bool {
	if j == nil || j.Group(group) == nil {
		return false
	}

	return slices.ContainsFunc(j.Group(group).Tasks, func(t state.Task) bool {
		image, _ := t.Config["image"].(string)
		fixed, _, interpolated := strings.Cut(taskconfig.ImageName(image), "${")
		if !interpolated {
			return taskconfig.RegistryOf(image) == host
		}
		first, _, hostIsFixed := strings.Cut(fixed, "/")
		return !hostIsFixed || taskconfig.RegistryOf(first+"/image") == host
	})
}

// maxNodes limits the nodes that receive one query.
const maxNodes = 3

// Nodes returns the nodes that may query a registry for a job, and so receive its credentials: those that could run
// it. The ones that already do come first. older is set if such a node's agent does not support that.
func Nodes(snap *state.Snapshot, j *state.Job, suits func(*state.Node) bool) (nodes []*state.Node, older bool) {
	running := map[string]int{}
	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		if a.IsToRun() {
			running[a.NodeID]++
		}
	}

	for n := range snap.Nodes() {
		switch {
		case !n.TakesWork() || !suits(n):
		case n.Level < feature.RegistryLogins:
			older = true
		default:
			nodes = append(nodes, n)
		}
	}

	slices.SortStableFunc(nodes, func(a, b *state.Node) int { return cmp.Compare(running[b.ID], running[a.ID]) })
	return nodes[:min(len(nodes), maxNodes)], older
}
