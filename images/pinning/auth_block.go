package pinning

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/varref"
)

// MaxPassword limits a password, in bytes. Those of cloud registries are tokens or key files.
const MaxPassword = 16 << 10

// maxExpressions keeps a small job from expanding to a huge password on the leader.
const maxExpressions = 4

// expression matches ${name} and ${name["item"]}.
var expression = regexp.MustCompile(`\$?\$\{\s*([A-Za-z_][\w.-]*)\s*(?:\[\s*"([^"\]]*)"\s*\])?\s*\}`)

var errOnlyOnNode = errors.New("only the task's node can read this")

// taskScope evaluates the expressions of a task that do not depend on its node. A value is either the one that package
// runtime computes, or "".
type taskScope struct {
	*Resolver
	job      *state.Job
	task     *state.Task
	static   map[string]string
	access   *state.TemplateAccess
	rendered map[int]map[string]string // by template; nil if it has failed
}

// auth evaluates a task's auth block. It reports false if a value is missing, or known only on a node. Nothing of such
// a block may be sent, because registries lock accounts after wrong logins.
func (r *Resolver) auth(j *state.Job, g *state.TaskGroup, t *state.Task) (_ taskconfig.Credentials, complete bool) {
	s := &taskScope{
		Resolver: r, job: j, task: t, static: j.StaticEnv(g, t), access: r.Snapshot.TemplateAccess(j, g, t),
		rendered: map[int]map[string]string{},
	}

	auth := taskconfig.AuthOf(t.Config)
	for _, field := range []*string{&auth.Username, &auth.Password} {
		if *field == "" {
			continue
		}
		if *field = s.expand(*field, s.inConfig); *field == "" {
			return taskconfig.Credentials{}, false
		}
	}
	return auth, true
}

// expand replaces the expressions in text. It returns "" unless all have a value.
func (s *taskScope) expand(text string, lookup func(name string) string) string {
	hasCodePoints := !s.expandsEnv() && strings.Contains(text, "${U+")
	if hasCodePoints || strings.Count(text, "${") > maxExpressions {
		return ""
	}

	complete := true
	text = expression.ReplaceAllStringFunc(text, func(m string) string {
		parts := expression.FindStringSubmatch(m)
		name := strings.TrimSuffix(parts[1]+"."+parts[2], ".")
		escaped, bare := strings.HasPrefix(m, "$$"), !strings.Contains(name, ".") && !isBuiltin(name)
		if bare && (escaped || !s.expandsEnv()) {
			return m
		}

		value := lookup(strings.TrimPrefix(name, "env."))
		complete = complete && value != "" && !escaped
		return value
	})
	if !complete || len(text) > MaxPassword {
		return ""
	}
	return text
}

func (s *taskScope) expandsEnv() bool { return s.task.ExpandEnv == nil || *s.task.ExpandEnv }

func isBuiltin(name string) bool {
	return strings.HasPrefix(name, "NOMAD_") || strings.HasPrefix(name, "DROVER_")
}

// inConfig looks up a name for the config block. Templates take precedence over the env block, and that over env_all.
func (s *taskScope) inConfig(name string) string {
	if value, set := s.fromTemplates(name); set {
		return value
	}
	if text, set := s.task.Env[name]; set {
		return s.expand(text, s.inEnv)
	}
	if value, set := s.fromTemplates(templates.SecretEnvAll + name); set {
		return value
	}
	return s.static[name]
}

// inEnv looks up a name for the env block, which sees only secrets and built-in variables.
func (s *taskScope) inEnv(name string) (value string) {
	if strings.HasPrefix(name, state.SecretPrefix) {
		value, _ = s.fromTemplates(name)
	} else if _, own := s.task.Env[name]; !own {
		value = s.static[name]
	}
	return value
}

// fromTemplates returns the value from the last template that sets a name, or may set it on the node.
func (s *taskScope) fromTemplates(name string) (value string, set bool) {
	for i, tpl := range slices.Backward(s.task.Templates) {
		if !tpl.Envvars || !canProvide(tpl.DestPath, name) {
			continue
		}
		if _, done := s.rendered[i]; !done {
			s.rendered[i] = s.render(&tpl)
		}

		computesNames := tpl.SourcePath != "" || strings.Contains(tpl.EmbeddedTmpl, "}}=")
		maySet := s.rendered[i] == nil && (computesNames || strings.Contains(tpl.EmbeddedTmpl, name))
		if value, set = s.rendered[i][name]; set || maySet {
			return value, true
		}
	}
	return "", false
}

// canProvide reports whether an environment file can set a name. The item of a secret is only in its block's file, so
// the task's other variables need not be read for it.
func canProvide(file, name string) bool {
	item, isSecret := strings.CutPrefix(name, state.SecretPrefix)
	if label, _, _ := strings.Cut(item, "."); isSecret && label != "" {
		return file == "secrets/."+label+".env"
	}
	return !isSecret || templates.IsSecretEnvFile(file)
}

// render returns the environment that a template sets, or nil if it fails. The node reports the error, which may quote
// secrets.
func (s *taskScope) render(tpl *state.Template) map[string]string {
	if tpl.SourcePath != "" {
		return nil
	}

	text := templates.Template{
		Text: tpl.EmbeddedTmpl, Left: tpl.LeftDelim, Right: tpl.RightDelim, Strict: tpl.ErrMissingKey,
	}
	out, err := s.Render(s.job, text, s.read)
	if err != nil {
		return nil
	}
	env, _ := templates.ParseEnv(out.Text, tpl.DestPath) // nil with an error
	return env
}

// read gives a template the job's own values, and the single variables that its node would receive.
func (s *taskScope) read(function string, args ...string) (any, error) {
	if len(args) != 1 {
		return nil, errOnlyOnNode
	}

	switch namespace, path := varref.Split(args[0], s.job.Namespace); {
	case function == "env" && s.static[args[0]] != "":
		return s.static[args[0]], nil
	case function == "variable" && s.access.Reads(namespace, path):
		if items := s.Variable(namespace, path); items != nil {
			return &templates.Variable{Namespace: namespace, Path: path, Items: items}, nil
		}
		return nil, nil
	}
	return nil, errOnlyOnNode
}
