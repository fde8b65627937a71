package kubernetes

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/jobspecs/internal/hclgen"
)

// maxSecretBlocks is what fits into the templates of a task.
const maxSecretBlocks = 50

// source is a reference to a Secret or a ConfigMap.
type source struct {
	kind, name string
	path       string // of the variable
	optional   bool

	values map[string]string // nil if the input lacks the object
	inline *configMap        // set if the values are copied into the job
}

func (t *task) source(at position, kind string, name dnsName, optional bool) source {
	s := source{kind: kind, name: string(name), optional: optional}
	if kind == "Secret" {
		s.path = secretsPrefix + s.name
		if found := t.findSecret(name); found != nil {
			s.values = found.values
			t.noteReplaces(t.w, found.object.root, "a change of a value that pods use")
			if len(found.StringData) > 0 && !found.object.decrypted {
				t.note(found.field("stringData"), "--update-secrets deletes a key that you remove, which kubectl keeps")
			}
		}
	} else {
		s.path = configMapsPrefix + s.name
		if found := refer[configMap](t.converter, t.w, kind, name); found != nil {
			s.values = t.configValues(found)
			t.noteReplaces(t.w, found.object.root, "a change of a value that pods use")
			if !found.object.decrypted {
				s.inline = found
			}
		}
	}

	if s.values == nil {
		t.noteAbsent(at, s)
	}
	return s
}

func (t *task) noteAbsent(at position, s source) {
	effect := "the job waits for the variable " + s.path
	if s.optional {
		effect = "the job reads the variable " + s.path +
			" if it exists (--prune keeps it, `drover var purge` deletes it)"
	}

	hint := t.namespaceHint(t.w.object)
	t.note(at.object.root, fmt.Sprintf("%s/%s is not in the input%s: %s", s.kind, s.name, hint, effect),
		fmt.Sprintf("kubectl get %s %s -n %s -o yaml | drover var import -", strings.ToLower(s.kind), s.name,
			wording.ShellQuote(t.w.namespace)))
}

// checkKey reports whether a task may get a value for a key. A variable can get further items later.
func (t *task) checkKey(at position, s source, key string) bool {
	_, found := s.values[key]
	switch {
	case !isKey(key):
		t.fail(at, "invalid key", "use letters, digits, and the characters - _ .")
		return false
	case found || s.values == nil || s.optional:
	case s.inline != nil:
		t.fail(at, fmt.Sprintf("ConfigMap/%s has no key %s", s.name, key), "add it, or set optional: true")
	default:
		t.note(at, fmt.Sprintf("%s/%s has no key %s: the job needs it in the variable %s", s.kind, s.name, key,
			s.path))
	}
	return found || s.inline == nil
}

// secretBlock is a secret block of a task.
type secretBlock struct {
	source
	label string

	env       map[string]string
	envAll    bool
	envPrefix string

	directory string
	files     map[string]string
	mode      int
}

// newSecret adds a block whose label is derived from name.
func (t *task) newSecret(s source, name string) *secretBlock {
	base := dnsLabel(name, 63)
	block := &secretBlock{source: s, label: base, env: map[string]string{}, files: map[string]string{}}
	if len(t.secrets) == maxSecretBlocks {
		t.fail(t.ct.position, fmt.Sprintf("uses more than %d Secrets", maxSecretBlocks), "merge some of them")
		return block
	}

	// Of two blocks that write the same file, the one whose label sorts last wins.
	taken := func(other *secretBlock) bool { return other.label == block.label }
	for n := 2; slices.ContainsFunc(t.secrets, taken); n++ {
		block.label = fmt.Sprintf("%s_%02d", base, n)
	}

	t.secrets = append(t.secrets, block)
	return block
}

// secretFor returns a block that provides the items of a source.
func (t *task) secretFor(s source) *secretBlock {
	for _, block := range t.secrets {
		if block.path == s.path && block.optional == s.optional {
			return block
		}
	}
	return t.newSecret(s, s.name)
}

func (s *secretBlock) item(key string) text { return variable("secret." + s.label + "." + key) }

func (s *secretBlock) write(b *hclgen.Body) {
	b.Set("path", s.path)

	// Only a block with one of these attributes makes the task wait for a missing item.
	if s.optional || !s.envAll && s.directory == "" {
		b.Set("optional", s.optional)
	}
	b.SetNonEmpty("env_all", s.envAll)
	b.SetNonEmpty("env_prefix", s.envPrefix)
	if s.directory != "" {
		b.Set("directory", s.directory)
		b.Set("perms", permissions(s.mode))
	}

	b.SetNonEmpty("files", s.files)
	b.SetNonEmpty("env", s.env)
}
