package jobspecs

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/state"
)

// secretFiles converts the secret blocks of a task, its group and its job to templates. Each secret yields one template
// for its JSON file, and one for ${secret.LABEL.ITEM} and its environment variables.
func (c *collector) secretFiles(task, job, group *node) {
	all := map[string]*node{}
	for _, at := range []*node{job, group, task} { // the innermost block with a label wins
		for _, s := range at.all("secret") {
			all[s.label] = s
		}
	}
	for _, label := range slices.Sorted(maps.Keys(all)) {
		s := all[label]
		c.checkRequired(s)
		path := s.attrs["path"]
		if path.invalid || !s.has("path") {
			continue
		}
		read := fmt.Sprintf("nomadVar %q", path.value)
		c.secretFile(task, s, s.label+".json", fmt.Sprintf("{{ %s | toJSON }}", read), false)
		var env strings.Builder
		fmt.Fprintf(&env, "{{ range $item, $value := %s }}%s%s.{{ $item }}={{ $value | toJSON }}\n{{ end }}", read,
			state.SecretPrefix, s.label)
		names, _ := values.Map(s.attrs["env"].value) // already converted, or absent
		for _, name := range slices.Sorted(maps.Keys(names)) {
			fmt.Fprintf(&env, "%s={{ index (%s) %q | toJSON }}\n", name, read, names[name])
		}
		c.secretFile(task, s, "."+s.label+".env", env.String(), true)
	}
	task.drop("secret")
}

func (c *collector) secretFile(task, s *node, name, text string, env bool) {
	t := newNode(task.schema.blocks["template"], "", s.at)
	for key, value := range map[string]any{
		"data": text, "destination": "secrets/" + name, "perms": "0400", "env": env,
	} {
		t.attrs[key] = attr{value: value, at: s.at}
	}
	c.adopt(task, t)
}
