package jobspecs

import (
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/values"
)

// javaTasks converts the tasks of Nomad's java driver to exec tasks that run the node's java command.
func (c *collector) javaTasks(g *node) {
	for _, t := range g.all("task") {
		if t.str("driver") != "java" {
			continue
		}
		driver, config := t.attrs["driver"], t.attrs["config"]
		t.attrs["driver"] = attr{value: "exec", at: driver.at}
		c.warnf(driver.at, "the task runs the command java with the exec driver; install Java on every node that the "+
			"job's constraints allow, or add a constraint on ${attr.driver.java}")
		options, _ := config.value.(map[string]any)
		if options["jar_path"] == nil && options["class"] == nil {
			if !config.invalid {
				c.errorf(t.at, "%s needs config.jar_path or config.class", t.title())
			}
			config.invalid, config.keys = true, nil
		} else {
			config.value = c.javaCommand(config, options)
		}
		t.attrs["config"] = config
	}
}

// javaCommand returns the exec driver's options for those of the java driver. The options that both have are kept.
func (c *collector) javaCommand(config attr, java map[string]any) map[string]any {
	options := maps.Clone(java)
	var args []any
	for _, option := range []struct {
		key, flag string
		list      bool
	}{
		{key: "jvm_options", list: true}, {key: "class_path", flag: "-cp"}, {key: "jar_path", flag: "-jar"},
		{key: "class"}, {key: "args", list: true},
	} {
		v := options[option.key]
		delete(options, option.key)
		if v == nil || v == "" {
			continue
		}
		if !option.list {
			v = []any{v}
		}
		words, err := values.List(v)
		if err != nil {
			c.errorf(driverConfig{attr: config}.rangeOf(option.key), "%s has an invalid value: %v", option.key, err)
			continue
		}
		if option.flag != "" {
			words = []string{option.flag, inTaskDir(words[0])}
		}
		for _, word := range words {
			args = append(args, word)
		}
	}
	options["command"], options["args"] = "java", args
	return options
}

// inTaskDir rewrites the entries of a class path that refer to /local and /secrets in Nomad's chroot.
func inTaskDir(classPath string) string {
	entries := strings.Split(classPath, ":")
	for i, entry := range entries {
		dir, _, _ := strings.Cut(strings.TrimPrefix(entry, "/"), "/")
		if strings.HasPrefix(entry, "/") && slices.Contains([]string{"local", "secrets"}, dir) {
			entries[i] = entry[1:]
		}
	}
	return strings.Join(entries, ":")
}
