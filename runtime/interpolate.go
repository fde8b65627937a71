package runtime

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/drover-io/drover/internal/nearest"
	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/state"
)

// expression is ${name}, ${root.name} or ${root["name"]}; two dollars in front keep it as it is, without the first.
// What looks otherwise, such as the shell's ${NAME:-default}, is no expression of ours.
var expression = regexp.MustCompile(`\$?\$\{\s*([A-Za-z_][A-Za-z0-9_.\-]*)\s*(?:\[\s*"([^"\]]*)"\s*\])?\s*\}`)

// scope is what expressions can refer to, by full name: "attr.cpu.arch", "node.unique.name", "meta.rack", "env.PATH",
// "NOMAD_PORT_http".
type scope map[string]string

func newScope(node *state.Node, env map[string]string) scope {
	s := scope{
		"node.unique.id":   node.ID,
		"node.unique.name": node.Name,
		"node.datacenter":  node.Datacenter,
		"node.region":      node.Region,
		"node.pool":        node.NodePool,
		"node.class":       node.NodeClass,
	}
	for k, v := range node.Attributes {
		s["attr."+k] = v
	}
	for k, v := range node.Meta {
		s["meta."+k] = v
	}
	for k, v := range env {
		s["env."+k] = v
		if ours(k) {
			s[k] = v
		}
	}
	return s
}

// ours reports whether a variable is one that we set.
func ours(name string) bool {
	return strings.HasPrefix(name, envPrefixes[0]) || strings.HasPrefix(name, envPrefixes[1])
}

// known reports whether a name begins like something that must resolve. Anything else is left to the program it is
// meant for.
func known(name string) bool {
	root, _, dotted := strings.Cut(name, ".")
	switch root {
	case "node", "attr", "meta", "env":
		return dotted
	}
	return ours(name)
}

// expand replaces the expressions in a string. An expression that should resolve and does not is an error that names it
// and the nearest name there is: starting again here cannot help.
func (s scope) expand(in string) (string, error) { return s.expansion().replace(in, false) }

// maxExpanded bounds the bytes that expressions insert into one block. Without it, a config that repeats an env that
// repeats a meta value multiplies their sizes.
const maxExpanded = 8 << 20

// expansion replaces expressions in any number of strings, within maxExpanded.
type expansion struct {
	scope
	left       int
	hasSecrets func() bool
}

func (s scope) expansion() *expansion {
	return &expansion{scope: s, left: maxExpanded, hasSecrets: sync.OnceValue(s.hasSecrets)}
}

// replace is expand. A script's variables are for its shell, which knows what to do with spaces and quotes in them;
// elsewhere a name alone is one of the environment, if that has it.
func (x *expansion) replace(in string, script bool) (string, error) {
	if !strings.Contains(in, "${") {
		return in, nil
	}
	var failed error
	out := expression.ReplaceAllStringFunc(in, func(m string) string {
		if failed != nil {
			return m
		}
		v, err := x.value(m, script)
		if x.left -= len(v); err == nil && x.left < 0 {
			err = fmt.Errorf("its expressions expand to more than %d MiB: %w", maxExpanded>>20, ErrNotRetryable)
		}
		failed = err
		if err != nil {
			return m
		}
		return v
	})
	return out, failed
}

// value is what one expression stands for.
func (x *expansion) value(m string, script bool) (string, error) {
	parts := expression.FindStringSubmatch(m)
	name := parts[1]
	if strings.HasSuffix(strings.TrimRight(m, " \t}"), "]") {
		name += "." + parts[2]
	}
	escaped := strings.HasPrefix(m, "$$")
	if !known(name) {
		v, ok := x.scope["env."+name]
		secret := strings.HasPrefix(name, state.SecretPrefix)
		if ok && !escaped && (secret || !script) {
			return v, nil
		}
		if secret && !escaped && x.hasSecrets() {
			return m, x.unresolved("env." + name)
		}
		return m, nil
	}
	if escaped {
		return m[1:], nil
	}
	if v, ok := x.lookup(name); ok {
		return v, nil
	}
	return m, x.unresolved(name)
}

// hasSecrets reports whether the items of the task's secrets are known, as they are once they were rendered.
func (s scope) hasSecrets() bool {
	for name := range s {
		if strings.HasPrefix(name, "env."+state.SecretPrefix) {
			return true
		}
	}
	return false
}

// lookup finds a value; labels and keys may be written as in the job or as in the environment.
func (s scope) lookup(name string) (string, bool) {
	v, ok := s[name]
	if !ok && ours(name) {
		v, ok = s[cleanName(name)]
	}
	return v, ok
}

func (s scope) unresolved(name string) error {
	if near := nearest.Name(name, slices.Sorted(maps.Keys(s))); near != "" {
		return fmt.Errorf("${%s} is not known on this node, did you mean ${%s}: %w", name, near, ErrNotRetryable)
	}
	return fmt.Errorf("${%s} is not known on this node: %w", name, ErrNotRetryable)
}

// expandConfig replaces the expressions in a task's config block.
func (s scope) expandConfig(config map[string]any) (map[string]any, error) {
	program := []string{"entrypoint", "command", "args"}
	script := slices.ContainsFunc(program, func(key string) bool { return hasScript(config[key]) })
	out, x := make(map[string]any, len(config)), s.expansion()
	for _, k := range slices.Sorted(maps.Keys(config)) {
		v, err := x.replaceAll(config[k], script && slices.Contains(program, k))
		if err != nil {
			return nil, fmt.Errorf("config.%s%w", k, err)
		}
		out[k] = v
	}
	return out, nil
}

// scriptFlag announces a script to a shell: -c, -ec.
var scriptFlag = regexp.MustCompile(`^-[a-z]*c$`)

// hasScript reports whether words run a shell with a script among them.
func hasScript(words any) bool {
	list, _ := values.List(words)
	return slices.ContainsFunc(list, scriptFlag.MatchString)
}

// expandAll replaces the expressions in all strings of a JSON value; at names the place in errors.
func (s scope) expandAll(v any, at string) (any, error) {
	out, err := s.expansion().replaceAll(v, hasScript(v))
	if err != nil {
		return nil, fmt.Errorf("%s%w", at, err)
	}
	return out, nil
}

// replaceAll returns errors that begin with the place below v, such as ".args[1]: ".
func (x *expansion) replaceAll(v any, script bool) (any, error) {
	switch v := v.(type) {
	case string:
		out, err := x.replace(v, script)
		if err != nil {
			return nil, fmt.Errorf(": %w", err)
		}
		return out, nil
	case []string:
		return replaceList(x, v, script)
	case []any:
		return replaceList(x, v, script)
	case []map[string]any:
		return replaceList(x, v, script)
	case map[string]string:
		return replaceMap(x, v, script)
	case map[string]any:
		return replaceMap(x, v, script)
	}
	return v, nil
}

func replaceList[T any](x *expansion, in []T, script bool) (any, error) {
	out := make([]T, len(in))
	for i, e := range in {
		v, err := x.replaceAll(any(e), script)
		if err != nil {
			return nil, fmt.Errorf("[%d]%w", i, err)
		}
		out[i], _ = v.(T)
	}
	return out, nil
}

func replaceMap[T any](x *expansion, in map[string]T, script bool) (any, error) {
	out := make(map[string]T, len(in))
	for _, k := range slices.Sorted(maps.Keys(in)) {
		v, err := x.replaceAll(any(in[k]), script)
		if err != nil {
			return nil, fmt.Errorf(".%s%w", k, err)
		}
		out[k], _ = v.(T)
	}
	return out, nil
}
