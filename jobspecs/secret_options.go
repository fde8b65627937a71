package jobspecs

import (
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/state"
)

// secretOptions returns the attributes of a secret block that need feature.Pods. The templates of a block without them
// must not change, or an unchanged job file would replace its allocations.
func secretOptions() []string {
	return []string{"directory", "files", "perms", "optional", "env_all", "env_prefix"}
}

var secretLabel = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[\w-]{1,200}$`)
})

// secretWithOptions converts a secret block that has one of the secretOptions to templates.
func (c *collector) secretWithOptions(task, s *node) {
	c.checkSecretOptions(s)

	optional, _ := s.attrs["optional"].value.(bool)
	call := func(function string, args ...string) string {
		for i := range args {
			args[i] = strconv.Quote(args[i])
		}
		return fmt.Sprintf("{{ %s %q %t %s }}", function, s.str("path"), optional, strings.Join(args, " "))
	}

	object := fmt.Sprintf("{{ nomadVar %q | toJSON }}", s.str("path"))
	if optional {
		object = fmt.Sprintf("{{ if nomadVarExists %q }}%s{{ else }}{}{{ end }}", s.str("path"), object)
	}
	env := call("droverSecretEnv", withPairs(s.label, s.attrs["env"], strings.Clone)...)
	if all, _ := s.attrs["env_all"].value.(bool); all {
		env += call("droverSecretEnvAll", s.str("env_prefix"))
	}
	if !c.grow(s.at, len(object)+len(env)) {
		return
	}
	c.secretFile(task, s, s.label+".json", object, false)
	c.secretFile(task, s, "."+s.label+".env", env, true)

	directory := c.secretDirectory(s)
	files := call("droverSecretFiles", withPairs("./"+directory, s.attrs["files"], path.Clean)...)
	if directory == "" || !c.grow(s.at, len(files)) {
		return
	}
	t := c.secretFile(task, s, "."+s.label+".files", files, false)
	t.attrs["Directory"] = attr{value: true, at: s.at}
	if s.has("perms") {
		t.attrs["perms"] = s.attrs["perms"]
	}
}

// withPairs returns first, followed by each normalized key of a map attribute and its value.
func withPairs(first string, a attr, normalize func(string) string) []string {
	list := []string{first}
	m, _ := values.Map(a.value) // already converted, or absent
	for _, key := range slices.Sorted(maps.Keys(m)) {
		list = append(list, normalize(key), m[key])
	}
	return list
}

func (c *collector) checkSecretOptions(s *node) {
	if !secretLabel().MatchString(s.label) {
		c.errorf(s.at, "the label of a secret must be 1 to 200 letters, digits, '-' and '_'")
	}
	for _, name := range []string{"files", "perms"} {
		if s.has(name) && !s.has("directory") {
			c.errorf(s.attrs[name].at, `%s requires a directory, such as directory = "secrets/tls"`, name)
		}
	}
	if _, err := strconv.ParseUint(s.str("perms"), 8, 9); err != nil && s.has("perms") {
		c.errorf(s.attrs["perms"].at, `perms must be an octal number up to 0777, such as "0440"`)
	}

	all, _ := s.attrs["env_all"].value.(bool)
	switch prefix := s.str("env_prefix"); {
	case prefix == "":
	case !all:
		c.errorf(s.attrs["env_prefix"].at, "env_prefix requires env_all = true")
	case !templates.IsEnvName(prefix):
		c.errorf(s.attrs["env_prefix"].at, "env_prefix must not contain spaces, '=' or '#'")
	}

	names, _ := values.Map(s.attrs["env"].value)
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if !templates.IsEnvName(name) {
			c.errorf(s.attrs["env"].at, "env: the name %.80q must not be empty or contain spaces, '=' or '#'", name)
		}
	}
}

// secretDirectory returns a secret block's directory relative to secrets/, or "" if it has no valid one.
func (c *collector) secretDirectory(s *node) string {
	if !s.has("directory") || s.attrs["directory"].invalid {
		return ""
	}

	dir, rest, _ := state.TaskDir(s.str("directory")) // both are empty for an invalid path
	list := templates.FileList{Directory: rest, Files: map[string][]byte{}}
	if dir != "secrets" || strings.Contains(rest, "${") || list.Check() != nil {
		c.errorf(s.attrs["directory"].at, "directory must be a fixed path below secrets/, such as secrets/tls")
		return ""
	}

	files, _ := values.Map(s.attrs["files"].value)
	for name := range files {
		list.Files[path.Clean(name)] = nil
	}
	if err := list.Check(); err != nil {
		c.errorf(s.attrs["files"].at, "files: %v", err)
	}
	return rest
}
