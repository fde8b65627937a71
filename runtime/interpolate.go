package runtime

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/varref"
)

// expression matches ${name}, ${root.name} and ${root["name"]}. A doubled dollar sign escapes an expression. Other
// forms, such as the shell's ${NAME:-default}, are not interpolated.
var expression = regexp.MustCompile(`\$?\$\{\s*([A-Za-z_][A-Za-z0-9_.\-]*)\s*(?:\[\s*"([^"\]]*)"\s*\])?\s*\}`)

// codePoint matches ${U+0301}, which stands for a character in a task with expand_env = false. It preserves text that
// HCL would convert to Unicode normalization form C.
var codePoint = regexp.MustCompile(`\$\{U\+(10|[0-9A-F])?[0-9A-F]{4}\}`)

// literal returns the text between expressions.
func (s scope) literal(text string) string {
	if s.expandsEnv() {
		return text
	}
	return codePoint.ReplaceAllStringFunc(text, func(m string) string {
		r, _ := strconv.ParseInt(strings.Trim(m, "${U+}"), 16, 32) // the pattern allows only valid numbers
		return string(rune(r))
	})
}

// scope maps full names, such as "attr.cpu.arch", "node.unique.name", "meta.rack", "env.PATH" or "NOMAD_PORT_http", to
// the values that expressions can use.
type scope map[string]string

func newScope(node *state.Node, env map[string]string) scope {
	s := scope{
		"node.unique.id":   node.ID,
		"node.unique.name": node.Name,
		"node.datacenter":  node.Datacenter,
		"node.region":      node.Region,
		"node.pool":        node.NodePool,
		"node.class":       node.NodeClass,

		"attr." + state.AttrDockerBridge: node.HostIP,
	}
	for k, v := range node.Attributes {
		s["attr."+k] = v
	}
	delete(s, "attr."+state.AttrCertificates) // it names the hosts of other namespaces
	for k, v := range node.Meta {
		s["meta."+k] = v
	}
	for k, v := range env {
		s["env."+k] = v
		if isBuiltinEnv(k) {
			s[k] = v
		}
	}
	return s
}

// literalEnvKey is in the scope of a task with expand_env = false. No expression can refer to it.
const literalEnvKey = "\x00expand_env"

// forTask adds a task's interpolation settings to the scope, and returns it.
func (s scope) forTask(t *state.Task) scope {
	if t.ExpandEnv != nil && !*t.ExpandEnv {
		s[literalEnvKey] = ""
	}
	return s
}

// expandsEnv reports whether a bare ${NAME} refers to an environment variable.
func (s scope) expandsEnv() bool {
	_, literal := s[literalEnvKey]
	return !literal
}

// isBuiltinEnv reports whether name has the prefix of a built-in environment variable.
func isBuiltinEnv(name string) bool {
	return strings.HasPrefix(name, envPrefixes[0]) || strings.HasPrefix(name, envPrefixes[1])
}

// mustResolve reports whether name is in a namespace that Drover interpolates. Other unresolved names are left for the
// task's program.
func mustResolve(name string) bool {
	root, _, dotted := strings.Cut(name, ".")
	switch root {
	case "node", "attr", "meta", "env":
		return dotted
	}
	return isBuiltinEnv(name)
}

// expand interpolates a string. If a name must resolve but does not, it returns ErrNotRetryable and suggests the
// closest known name.
func (s scope) expand(in string) (string, error) { return s.expansion().replace(in, false) }

// maxExpanded limits the bytes that expressions insert into one block. Without it, a config that repeats an env that
// repeats a meta value multiplies their sizes.
const maxExpanded = 8 << 20

// expansion interpolates any number of strings within a shared budget of maxExpanded bytes.
type expansion struct {
	scope
	left       int
	hasSecrets func() bool

	keepUndefined bool // undefined variables are left as text, as Nomad does in env and meta
	keys          bool // the keys of maps are interpolated too
}

func (s scope) expansion() *expansion {
	return &expansion{scope: s, left: maxExpanded, hasSecrets: sync.OnceValue(s.hasSecrets)}
}

// replace interpolates one string. A bare name resolves to the environment variable, if that is set. In a script it is
// left to the shell instead, which handles spaces and quotes correctly, unless single quotes hide it from the shell.
func (x *expansion) replace(in string, script bool) (string, error) {
	if !strings.Contains(in, "${") {
		return in, nil
	}
	var out strings.Builder
	var quote byte
	end := 0
	for _, at := range expression.FindAllStringIndex(in, -1) {
		before, m := in[end:at[0]], in[at[0]:at[1]]
		quote, end = openQuote(quote, before), at[1]
		hidden := script && quote == '\'' && x.expandsEnv()
		v, err := x.value(m, script && !hidden)
		if x.left -= len(v); err == nil && x.left < 0 {
			err = fmt.Errorf("interpolation produces more than %d MiB: %w", maxExpanded>>20, ErrNotRetryable)
		}
		if err != nil {
			return in, err
		}
		if hidden {
			v = strings.ReplaceAll(v, "'", `'\''`)
		}
		out.WriteString(x.literal(before) + v)
	}
	return out.String() + x.literal(in[end:]), nil
}

// openQuote returns the quote that is open after a part of a shell script, given the one that is open before it. 0
// means none.
func openQuote(quote byte, text string) byte {
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\' && quote != '\'':
			i++
		case c == quote:
			quote = 0
		case quote != 0:
		case c == '\'' || c == '"':
			quote = c
		case c == '#' && (i == 0 || text[i-1] <= ' '): // a comment may contain an apostrophe
			for i < len(text) && text[i] != '\n' {
				i++
			}
		}
	}
	return quote
}

// value returns the replacement for one expression.
func (x *expansion) value(m string, script bool) (string, error) {
	parts := expression.FindStringSubmatch(m)
	name := parts[1]
	if strings.HasSuffix(strings.TrimRight(m, " \t}"), "]") {
		name += "." + parts[2]
	}
	escaped := strings.HasPrefix(m, "$$")
	if strings.HasPrefix(name, state.SecretPrefix) {
		return x.secret(m, name, escaped)
	}
	if !mustResolve(name) {
		if v, ok := x.scope["env."+name]; ok && !escaped && !script && x.expandsEnv() {
			return v, nil
		}
		return m, nil
	}
	if escaped {
		return m[1:], nil
	}
	if v, ok := x.lookup(name); ok {
		return v, nil
	}
	if x.keepUndefined {
		return m, nil
	}
	return m, x.unresolved(name)
}

// secret returns the replacement for the expression m, which has the form ${secret.LABEL.ITEM}.
func (x *expansion) secret(m, name string, escaped bool) (string, error) {
	if escaped && !x.expandsEnv() {
		return m[1:], nil
	}
	if escaped || !x.hasSecrets() {
		return m, nil
	}

	label, _, _ := strings.Cut(strings.TrimPrefix(name, state.SecretPrefix), ".")
	block := "env." + state.SecretPrefix + label
	if v, ok := x.scope["env."+name]; ok {
		return v, nil
	}
	if _, binary := x.scope["env."+name+varref.BinarySuffix]; binary {
		return m, fmt.Errorf("${%s}: %w: %w", name, templates.ErrBinary, ErrNotRetryable)
	}
	if x.scope[block] == templates.SecretOptional {
		return "", nil
	}
	return m, x.missingSecret(name)
}

// hasSecrets reports whether the scope contains the items of the task's secrets, which it does once they are rendered.
func (s scope) hasSecrets() bool {
	for name := range s {
		if strings.HasPrefix(name, "env."+state.SecretPrefix) {
			return true
		}
	}
	return false
}

// lookup returns the value of a name. Port labels and meta keys can be spelled as in the job or as in the environment.
func (s scope) lookup(name string) (string, bool) {
	v, ok := s[name]
	if !ok && isBuiltinEnv(name) {
		v, ok = s[state.EnvName(name)]
	}
	return v, ok
}

func (s scope) unresolved(name string) error {
	if near := wording.Nearest(name, slices.Sorted(maps.Keys(s))); near != "" {
		return fmt.Errorf("${%s} is not defined on this node, did you mean ${%s}: %w", name, near, ErrNotRetryable)
	}
	return fmt.Errorf("${%s} is not defined on this node: %w", name, ErrNotRetryable)
}

// expandConfig replaces the expressions in a task's config block.
func (s scope) expandConfig(config map[string]any) (map[string]any, error) {
	program := []string{"entrypoint", "command", "args"}
	var words []string
	for _, key := range program {
		words = append(words, wordsOf(config[key])...)
	}
	out, x := make(map[string]any, len(config)), s.expansion()
	for _, k := range slices.Sorted(maps.Keys(config)) {
		script := ""
		if slices.Contains(program, k) {
			script = scriptIn(words)
		}
		x.keys = k == "labels" // other keys select options, which the servers have checked
		v, err := x.replaceAll(config[k], script)
		if err != nil {
			return nil, fmt.Errorf("config.%s%w", k, err)
		}
		out[k] = v
	}
	return out, nil
}

// scriptFlag matches the shell flags that introduce a script, such as -c and -ec.
var scriptFlag = regexp.MustCompile(`^-[a-z]*c$`)

// shellName matches the path of a shell.
var shellName = regexp.MustCompile(`(^|/)(a|ba|da|k|z)?sh$`)

// wordsOf returns a string or a list of strings as a list.
func wordsOf(v any) []string {
	if word, ok := v.(string); ok {
		return []string{word}
	}
	list, _ := values.List(v)
	return list
}

// scriptIn returns the script that a command line passes to a shell, or "". Other programs have a flag -c too. If the
// image's entrypoint is the program, an argument of several words is taken for a script.
func scriptIn(words []string) string {
	flag := slices.IndexFunc(words, scriptFlag.MatchString)
	if flag < 0 {
		return ""
	}
	at := slices.IndexFunc(words[flag:], func(w string) bool { return !strings.HasPrefix(w, "-") })
	if at < 0 {
		return ""
	}
	script := words[flag+at]
	if slices.ContainsFunc(words[:flag], shellName.MatchString) || flag == 0 && strings.ContainsAny(script, " \n") {
		return script
	}
	return ""
}

// expandAll interpolates all strings and keys in a JSON value. Errors are prefixed with location.
func (s scope) expandAll(v any, location string) (any, error) {
	x := s.expansion()
	x.keys = true
	out, err := x.replaceAll(v, scriptIn(wordsOf(v)))
	if err != nil {
		return nil, fmt.Errorf("%s%w", location, err)
	}
	return out, nil
}

// replaceAll interpolates v recursively. A string that equals script is a shell script. Errors start with the
// location within v, such as ".args[1]: ".
func (x *expansion) replaceAll(v any, script string) (any, error) {
	switch v := v.(type) {
	case string:
		out, err := x.replace(v, v == script)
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

func replaceList[T any](x *expansion, in []T, script string) (any, error) {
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

func replaceMap[T any](x *expansion, in map[string]T, script string) (any, error) {
	out := make(map[string]T, len(in))
	for _, k := range slices.Sorted(maps.Keys(in)) {
		v, err := x.replaceAll(any(in[k]), script)
		if err != nil {
			return nil, fmt.Errorf(".%s%w", k, err)
		}
		key := k
		if x.keys {
			if key, err = x.replace(k, false); err != nil {
				return nil, fmt.Errorf(".%s: %w", k, err)
			}
		}
		out[key], _ = v.(T)
	}
	return out, nil
}
